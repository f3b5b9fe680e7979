//! DNS questions and answers (RFC 1035, section 4), for the records that lead to addresses.

use core::net::IpAddr;

// The numbers of the record types.
pub const A: u16 = 1;
pub const NS: u16 = 2;
const CNAME: u16 = 5;
const SOA: u16 = 6;
pub const MX: u16 = 15;
pub const TXT: u16 = 16;
pub const AAAA: u16 = 28;
pub const HTTPS: u16 = 65;
/// The keys of the parameters of an HTTPS record that hold addresses.
const IPV4_HINT: u16 = 4;
const IPV6_HINT: u16 = 6;
/// A name is encoded as labels, and as pointers to labels elsewhere in the message. This is the most of both that are
/// followed in one name, so that a loop of pointers ends. A name has at most 127 labels, and each may follow a pointer.
const STEPS_MAX: usize = 256;

/// A decoded reply.
#[derive(Clone, Default)]
pub struct Reply {
    /// Whether the reply comes from the zone itself, and not from a cache or from a server that lacks the zone.
    pub is_authoritative: bool,
    /// The records of the name in the question.
    pub records: Vec<Record>,
    /// The name's records in the authority section, where a parent zone lists a child's servers.
    pub referral: Vec<Record>,
    /// The zone that an SOA record in the reply belongs to, in lower case and without the final dot. A reply that
    /// denies a name has such a record.
    pub zone: Option<String>,
}

impl Reply {
    /// The addresses among the records, each with its TTL.
    pub fn addresses(&self) -> impl Iterator<Item = (IpAddr, u32)> {
        self.records.iter().filter_map(|record| match record.data {
            Data::Address(addr) => Some((addr, record.ttl)),
            _ => None,
        })
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    pub ttl: u32,
    pub data: Data,
}

/// The content of a record.
#[derive(Clone, Debug, PartialEq)]
pub enum Data {
    Address(IpAddr),
    NameServer(String),
    /// The target of a CNAME.
    Alias(String),
    MailServer(String),
    Text(String),
    /// The addresses in an HTTPS record.
    Hints(Vec<IpAddr>),
}

/// Encodes a question. It asks for recursion, which a zone's own servers ignore.
pub fn question(id: [u8; 2], name: &str, kind: u16) -> Vec<u8> {
    // The header has the ID, the flag for recursion, and the count of one question.
    let mut bytes = vec![id[0], id[1], 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.').chain([""]) {
        bytes.push(label.len() as u8);
        bytes.extend_from_slice(label.as_bytes());
    }
    bytes.extend_from_slice(&kind.to_be_bytes());
    bytes.extend_from_slice(&[0, 1]); // the class IN
    bytes
}

/// Whether the reply has the flag TC, which says that it did not fit into a datagram.
pub fn is_truncated(reply: &[u8]) -> bool {
    reply.get(2).is_some_and(|flags| flags & 2 != 0)
}

/// Decodes the reply to `question`. Returns `None` if it is malformed, a refusal, or for another question.
pub fn reply(question: &[u8], reply: &[u8]) -> Option<Reply> {
    // Reads the 16-bit number at an offset of the reply.
    let number = |at: usize| Some(u16::from_be_bytes([*reply.get(at)?, *reply.get(at + 1)?]));
    // The first two bytes are the ID, which must be that of the question. In the flags that follow, 0x8000 marks a
    // reply, and the lowest four bits are its code. That must be 0 for success, or 3, which says that the name does not
    // exist.
    if reply.get(..2) != question.get(..2) || !matches!(number(2)? & 0x800f, 0x8000 | 0x8003) {
        return None;
    }
    // The header has 12 bytes. The counts of answer and authority records are at 6 and 8, and the flag 0x0400 marks
    // authority.
    let (asked, _) = name_at(question, 12)?;
    let (answers, authorities) = (usize::from(number(6)?), usize::from(number(8)?));

    let mut parsed = Reply { is_authoritative: number(2)? & 0x0400 != 0, ..Reply::default() };
    // The reply repeats the question, and the records follow.
    let mut at = question.len();
    for index in 0..answers + authorities {
        // After the name come the type (2 bytes), the class (2), the TTL (4), the length of the data (2) and the data.
        let (owner, head) = name_at(reply, at)?;
        let ttl = u32::from(number(head + 4)?) << 16 | u32::from(number(head + 6)?);
        at = head + 10 + usize::from(number(head + 8)?);
        let bytes = reply.get(head + 10..at)?;
        let data = match number(head)? {
            SOA => {
                parsed.zone = Some(owner.trim_end_matches('.').to_ascii_lowercase());
                continue;
            }
            _ if !owner.eq_ignore_ascii_case(&asked) => continue,
            A => Data::Address(<[u8; 4]>::try_from(bytes).ok()?.into()),
            AAAA => Data::Address(<[u8; 16]>::try_from(bytes).ok()?.into()),
            NS => Data::NameServer(name_at(reply, head + 10)?.0),
            CNAME => Data::Alias(name_at(reply, head + 10)?.0),
            // The name follows a priority of 2 bytes.
            MX => Data::MailServer(name_at(reply, head + 12)?.0),
            TXT => Data::Text(text(bytes)?),
            HTTPS => Data::Hints(hints(bytes)?),
            _ => continue,
        };
        let section = if index < answers { &mut parsed.records } else { &mut parsed.referral };
        section.push(Record { ttl, data });
    }
    Some(parsed)
}

/// Joins the strings of a TXT record, as SPF does (RFC 7208, 3.3).
fn text(mut data: &[u8]) -> Option<String> {
    let mut text = String::new();
    while let Some((&length, rest)) = data.split_first() {
        let (part, rest) = rest.split_at_checked(length.into())?;
        text += &String::from_utf8_lossy(part);
        data = rest;
    }
    Some(text)
}

/// The addresses in an HTTPS record, whose parameters follow a priority and a name (RFC 9460, 2.2).
fn hints(data: &[u8]) -> Option<Vec<IpAddr>> {
    let mut parameters = data.get(name_at(data, 2)?.1..)?;
    let mut addrs = Vec::new();
    while let Some((key, rest)) = parameters.split_first_chunk() {
        let (length, rest) = rest.split_first_chunk()?;
        let (value, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        match u16::from_be_bytes(*key) {
            IPV4_HINT => addrs.extend(value.as_chunks::<4>().0.iter().copied().map(IpAddr::from)),
            IPV6_HINT => addrs.extend(value.as_chunks::<16>().0.iter().copied().map(IpAddr::from)),
            _ => {}
        }
        parameters = rest;
    }
    Some(addrs)
}

/// Decodes the name at the offset `at`. Returns it with its final dot, and the offset of the field after it.
fn name_at(message: &[u8], mut at: usize) -> Option<(String, usize)> {
    let (mut name, mut next) = (String::new(), None);
    for _ in 0..STEPS_MAX {
        match usize::from(*message.get(at)?) {
            0 => return Some((name, next.unwrap_or(at + 1))),
            // The two top bits mark a pointer. The other 14 give the offset at which the name goes on.
            high @ 0xc0.. => {
                next.get_or_insert(at + 2);
                at = (high - 0xc0) << 8 | usize::from(*message.get(at + 1)?);
            }
            length => {
                name += str::from_utf8(message.get(at + 1..at + 1 + length)?).ok()?;
                name.push('.');
                at += 1 + length;
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(question: &[u8], code: u8, records: &[&[u8]]) -> Vec<u8> {
        let mut bytes = [question, &records.concat()].concat();
        bytes[2..8].copy_from_slice(&[0x84, code, 0, 1, 0, records.len() as u8]);
        bytes
    }

    fn answers(question: &[u8], reply: &[u8]) -> Option<Vec<Record>> {
        super::reply(question, reply).map(|reply| reply.records)
    }

    #[test]
    fn only_the_records_of_the_asked_name_count_and_damage_is_no_answer() {
        let asked = question([1, 2], "www.a.test", A);
        let own = b"\xc0\x0c\0\x01\0\x01\0\x01\x51\x80\0\x04\xc0\0\x02\x01";
        let of_parent = b"\xc0\x10\0\x01\0\x01\0\0\0\x3c\0\x04\xc0\0\x02\x02";
        let server = b"\x03WWW\xc0\x10\0\x02\0\x01\0\0\0\x3c\0\x05\x02ns\xc0\x10";
        let whole = reply(&asked, 0, &[own, of_parent, server]);
        let address = Record { ttl: 86_400, data: Data::Address([192, 0, 2, 1].into()) };
        let server = Record { ttl: 60, data: Data::NameServer("ns.a.test.".into()) };
        assert_eq!(answers(&asked, &whole), Some(vec![address, server]));
        assert!((0..whole.len()).all(|length| answers(&asked, &whole[..length]).is_none()));
        assert_eq!(answers(&question([1, 3], "www.a.test", A), &whole), None, "another question");
        assert_eq!(answers(&asked, &reply(&asked, 3, &[])), Some(vec![]), "no such name");
        assert_eq!(answers(&asked, &reply(&asked, 5, &[])), None, "refused");
        assert_eq!(answers(&asked, &reply(&asked, 0, &[&[0xc0, asked.len() as u8]])), None, "a loop");
    }
}

//! DNS questions and answers (RFC 1035, section 4), for the records that lead to addresses.

use core::net::IpAddr;

use domain::base::iana::Rcode;
use domain::base::name::ParsedName;
use domain::base::{Message, MessageBuilder, Name, ParsedRecord, Rtype};
use domain::rdata::svcb::value::{Ipv4Hint, Ipv6Hint};
use domain::rdata::{self, Aaaa, Cname, Https, Mx, Ns, Txt};

pub const A: Rtype = Rtype::A;
pub const NS: Rtype = Rtype::NS;
pub const MX: Rtype = Rtype::MX;
pub const TXT: Rtype = Rtype::TXT;
pub const AAAA: Rtype = Rtype::AAAA;
pub const HTTPS: Rtype = Rtype::HTTPS;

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

/// Encodes a question, unless the name is invalid. It asks for recursion, which a zone's own servers ignore.
pub fn question(id: u16, name: &str, kind: Rtype) -> Option<Vec<u8>> {
    let mut message = MessageBuilder::new_vec().question();
    message.header_mut().set_id(id);
    message.header_mut().set_rd(true);
    message.push((Name::vec_from_str(name).ok()?, kind)).ok()?;
    Some(message.finish())
}

/// Whether the reply says that it did not fit into a datagram.
pub fn is_truncated(reply: &[u8]) -> bool {
    Message::from_slice(reply).is_ok_and(|reply| reply.header().tc())
}

/// Decodes the reply to `question`. Returns `None` if it is malformed, a refusal, or for another question.
pub fn reply(question: &[u8], reply: &[u8]) -> Option<Reply> {
    let (question, reply) = (Message::from_slice(question).ok()?, Message::from_slice(reply).ok()?);
    if !reply.is_answer(question) || ![Rcode::NOERROR, Rcode::NXDOMAIN].contains(&reply.header().rcode()) {
        return None;
    }
    let asked = question.first_question()?.into_qname();

    let (mut records, mut referral, mut zone) = (Vec::new(), Vec::new(), None);
    for (section, found) in [(reply.answer(), &mut records), (reply.authority(), &mut referral)] {
        for record in section.ok()? {
            let record = record.ok()?;
            if record.rtype() == Rtype::SOA {
                zone = Some(plain(record.owner()));
            } else if record.owner() == asked {
                found.extend(data_of(&record).map(|data| Record { ttl: record.ttl().as_secs(), data }));
            }
        }
    }
    Some(Reply { is_authoritative: reply.header().aa(), records, referral, zone })
}

/// The name in lower case, without the final dot.
pub fn plain(name: impl ToString) -> String {
    name.to_string().trim_suffix('.').to_ascii_lowercase()
}

/// The record's content. `None` if it is malformed, or of a type that picored does not read.
pub fn data_of(record: &ParsedRecord<'_, [u8]>) -> Option<Data> {
    let with_dot = |name: &ParsedName<&[u8]>| format!("{}.", name.to_string().trim_suffix('.'));
    Some(match record.rtype() {
        Rtype::A => Data::Address(record.to_record::<rdata::A>().ok()??.data().addr().into()),
        Rtype::AAAA => Data::Address(record.to_record::<Aaaa>().ok()??.data().addr().into()),
        Rtype::NS => Data::NameServer(with_dot(record.to_record::<Ns<_>>().ok()??.data().nsdname())),
        Rtype::CNAME => Data::Alias(with_dot(record.to_record::<Cname<_>>().ok()??.data().cname())),
        Rtype::MX => Data::MailServer(with_dot(record.to_record::<Mx<_>>().ok()??.data().exchange())),
        // SPF joins the strings of a record (RFC 7208, 3.3).
        Rtype::TXT => {
            Data::Text(String::from_utf8_lossy_owned(record.to_record::<Txt<_>>().ok()??.data().text()))
        }
        Rtype::HTTPS => {
            let service = record.to_record::<Https<_, _>>().ok()??.into_data();
            let v4: Option<Ipv4Hint<_>> = service.params().first();
            let v6: Option<Ipv6Hint<_>> = service.params().first();
            let v4 = v4.iter().flat_map(|hint| hint.iter()).map(IpAddr::from);
            Data::Hints(v4.chain(v6.iter().flat_map(|hint| hint.iter()).map(IpAddr::from)).collect())
        }
        _ => return None,
    })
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
        let asked = question(2, "www.a.test", A).unwrap();
        let own = b"\xc0\x0c\0\x01\0\x01\0\x01\x51\x80\0\x04\xc0\0\x02\x01";
        let of_parent = b"\xc0\x10\0\x01\0\x01\0\0\0\x3c\0\x04\xc0\0\x02\x02";
        let server = b"\x03WWW\xc0\x10\0\x02\0\x01\0\0\0\x3c\0\x05\x02ns\xc0\x10";
        let whole = reply(&asked, 0, &[own, of_parent, server]);
        let address = Record { ttl: 86_400, data: Data::Address([192, 0, 2, 1].into()) };
        let server = Record { ttl: 60, data: Data::NameServer("ns.a.test.".into()) };
        assert_eq!(answers(&asked, &whole), Some(vec![address, server]));
        assert!((0..whole.len()).all(|length| answers(&asked, &whole[..length]).is_none()));
        assert_eq!(answers(&question(3, "www.a.test", A).unwrap(), &whole), None, "another question");
        assert_eq!(answers(&asked, &reply(&asked, 3, &[])), Some(vec![]), "no such name");
        assert_eq!(answers(&asked, &reply(&asked, 5, &[])), None, "refused");
        assert_eq!(answers(&asked, &reply(&asked, 0, &[&[0xc0, asked.len() as u8]])), None, "a loop");
    }
}

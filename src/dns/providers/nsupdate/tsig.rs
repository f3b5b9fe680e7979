//! Signs a request with a shared key, and verifies the reply (RFC 8945).
//!
//! The crate `domain` has that too, but not with HMAC-MD5 and HMAC-SHA224, which `tsig-keygen` also makes keys for.

use domain::base::iana::{Class, TsigRcode};
use domain::base::{HeaderCounts, Message, Name, Record, ToName, Ttl};
use domain::rdata::tsig::{Time48, Tsig};

use super::key::Key;

/// How far the clocks may differ, in seconds. RFC 8945 recommends this.
const FUDGE: u16 = 300;

/// What a reply's signature says.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict {
    Valid,
    /// It is missing, or was not made with our key for our request.
    Invalid,
    /// The server has not accepted the signature of the request.
    Rejected(TsigRcode),
}

/// Appends a signature to the message. Returns its MAC, which that of the reply covers.
pub fn sign(key: &Key, message: &mut Vec<u8>, unix_secs: u64) -> Vec<u8> {
    let time = Time48::from_u64(unix_secs);
    let mac = key.mac(&[message, &variables(key, time, FUDGE)[..]].concat());
    let id = domain::base::Header::for_message_slice(message).id();

    let signature = Tsig::new(key.algorithm_name(), time, FUDGE, &mac[..], id, TsigRcode::NOERROR, &[][..]);
    let Ok(()) =
        Record::new(&key.name, Class::ANY, Ttl::ZERO, signature.expect("a MAC is short")).compose(message);
    HeaderCounts::for_message_slice_mut(message).inc_arcount().expect("a request has few records");
    mac
}

/// Judges the reply to the request that had this MAC.
pub fn verify(key: &Key, request_mac: &[u8], reply: &Message<[u8]>) -> Verdict {
    let Some(record) = reply.get_last_additional::<Tsig<_, _>>() else { return Verdict::Invalid };
    let signature = record.data();
    if signature.error() != TsigRcode::NOERROR {
        return Verdict::Rejected(signature.error());
    }

    let Some(unsigned) = without_last_record(reply) else { return Verdict::Invalid };
    let length = (request_mac.len() as u16).to_be_bytes();
    let covered =
        [&length, request_mac, &unsigned, &variables(key, signature.time_signed(), signature.fudge())]
            .concat();
    if key.mac(&covered) == signature.mac_slice() { Verdict::Valid } else { Verdict::Invalid }
}

fn without_last_record(message: &Message<[u8]>) -> Option<Vec<u8>> {
    let mut section = message.additional().ok()?;
    for _ in 1..message.header_counts().arcount() {
        section.next()?.ok()?;
    }
    let mut bytes = message.as_slice()[..section.pos()].to_vec();
    HeaderCounts::for_message_slice_mut(&mut bytes).dec_arcount();
    Some(bytes)
}

/// The fields of a signature without an error that its MAC covers (RFC 8945, 4.3.3).
fn variables(key: &Key, time: Time48, fudge: u16) -> Vec<u8> {
    let (ttl, error_and_other_length) = ([0; 4], [0; 4]);
    [
        key.name.to_canonical_name::<Vec<u8>>().as_slice(),
        &Class::ANY.to_int().to_be_bytes(),
        &ttl,
        Name::as_slice(&key.algorithm_name()),
        &time.into_octets(),
        &fudge.to_be_bytes(),
        &error_and_other_length,
    ]
    .concat()
}

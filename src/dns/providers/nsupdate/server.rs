//! Sends signed queries and updates to the primary name server, and words its refusals.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::net::ToSocketAddrs;
use std::sync::OnceLock;

use domain::base::iana::{Class, Opcode, Rcode, TsigRcode};
use domain::base::message_builder::QuestionBuilder;
use domain::base::{Message, MessageBuilder, Name, Rtype, TreeCompressor, UnknownRecordData};

use super::key::Key;
use super::{rtype, tsig};
use crate::dns::account;
use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::records::Family;
use crate::dns::settings::{is_host_name, number, quoted};
use crate::tools::lookup::message::{Record, data_of, plain};
use crate::tools::lookup::{exchange, random_id};

/// The size of reply that a query allows over UDP, as in dig.
const REPLY_SIZE: u16 = 1_232;

pub struct NameServer {
    /// The setting `DNS_SERVER`.
    pub name: String,
    port: u16,
    key: Option<Key>,
    timeout: Duration,
    /// The first of its addresses that has answered. If none has, the run waits for no further timeout.
    address: OnceLock<Result<SocketAddr>>,
}

/// The answer to a query.
pub struct Answer {
    pub is_authoritative: bool,
    /// The records of the name in the question.
    pub records: Vec<Record>,
    /// The owners of the SOA and NS records in it, at each of which a zone begins.
    pub zones: Vec<String>,
}

/// One line of an update, with the name that it is about.
#[derive(Clone, Copy, PartialEq)]
pub enum Instruction<'a> {
    /// The update fails unless the name has a record of this type.
    Require(&'a str, Rtype),
    /// The update fails if the name has a record of this type.
    Forbid(&'a str, Rtype),
    /// Deletes all records of this type.
    Clear(&'a str, Rtype),
    Remove(&'a str, IpAddr),
    /// The number is the TTL.
    Add(&'a str, IpAddr, u32),
}

/// A reply, with what its signature says.
struct Reply {
    message: Message<Vec<u8>>,
    signature: tsig::Verdict,
}

/// The name, class, TTL and data.
type UpdateRecord = (Name<Vec<u8>>, Class, u32, UnknownRecordData<Vec<u8>>);
type Builder = QuestionBuilder<TreeCompressor<Vec<u8>>>;

impl NameServer {
    pub fn new(environment: &Environment, timeout: Duration) -> Result<Self> {
        let name = environment.get("DNS_SERVER").unwrap_or_default();
        if name.parse::<IpAddr>().is_err() && !is_host_name(name) {
            let text =
                format!("DNS_SERVER must be the primary server's address or name, not {}", quoted(name));
            return Err(Error::setting(text));
        }
        let port = number(environment, "DNS_PORT", 1..=65_535, "1 to 65535")?.unwrap_or(53) as u16;
        Ok(Self { name: name.into(), port, key: Key::read(environment)?, timeout, address: OnceLock::new() })
    }

    /// How messages name this client.
    pub fn sender(&self) -> &str {
        self.key.as_ref().map_or("clients without a TSIG key", |key| &key.description)
    }

    pub fn query(&self, name: &str, kind: Rtype) -> Result<Answer> {
        let mut query = begin(Opcode::QUERY, name, kind)?.additional();
        query
            .opt(|options| {
                options.set_udp_payload_size(REPLY_SIZE);
                Ok(())
            })
            .map_err(too_large)?;
        let reply = self.ask(query.finish().into_target())?;

        let server = &self.name;
        match reply.message.header().rcode() {
            Rcode::NOERROR | Rcode::NXDOMAIN => answer_in(reply.message.for_slice(), name).ok_or_else(|| {
                Error::new(ErrorClass::Unavailable, format!("{server} gives a malformed answer for {name}"))
            }),
            Rcode::SERVFAIL => Err(Error::new(
                ErrorClass::Unavailable,
                format!("{server} answers SERVFAIL for {name}: check that it has loaded the zone"),
            )),
            Rcode::REFUSED => Err(Error::refused(format!(
                "{server} answers REFUSED for {name}: it has no zone for it, or does not allow queries from this machine"
            ))),
            code => Err(self.bad_key(&reply).unwrap_or_else(|| {
                // PowerDNS answers a wrong signature with NOTAUTH, and does not say why.
                Error::refused(format!("{server} answers {code} for {name} to {}", self.sender()))
            })),
        }
    }

    /// Sends one transaction. The error has a `status` if the server has answered.
    pub fn update(&self, zone: &str, instructions: &[Instruction<'_>]) -> Result<()> {
        let (mut prerequisites, changes): (Vec<Instruction<'_>>, Vec<_>) = instructions
            .iter()
            .partition(|line| matches!(line, Instruction::Require(..) | Instruction::Forbid(..)));
        prerequisites.dedup();

        // An update has its prerequisites where a reply has its answer, and its changes in the next section.
        let mut message = begin(Opcode::UPDATE, zone, Rtype::SOA)?.answer();
        for line in prerequisites {
            message.push(line.record()?).map_err(too_large)?;
        }
        let mut message = message.authority();
        for line in changes {
            message.push(line.record()?).map_err(too_large)?;
        }

        let reply = self.ask(message.finish().into_target())?;
        match reply.message.header().rcode() {
            Rcode::NOERROR if self.key.is_none() || reply.signature == tsig::Verdict::Valid => Ok(()),
            Rcode::NOERROR => {
                let text = format!("the answer of {} is not signed with {}", self.name, self.sender());
                Err(Error::new(ErrorClass::Unavailable, text))
            }
            code => Err(Error { status: Some(code.to_int().into()), ..self.refusal(zone, &reply) }),
        }
    }

    /// Signs the message, sends it, and returns the reply.
    fn ask(&self, mut message: Vec<u8>) -> Result<Reply> {
        let mac = self.key.as_ref().map(|key| tsig::sign(key, &mut message, account::now().as_secs()));

        let mut first_reply = None;
        let address = self.address.get_or_init(|| {
            let (address, reply) = self.find_address(&message)?;
            first_reply = Some(reply);
            Ok(address)
        });
        let address = address.clone()?;
        let reply = first_reply.or_else(|| self.send(address, &message)).ok_or_else(|| self.silence())?;

        let signed = self.key.as_ref().zip(mac);
        let signature =
            signed.map_or(tsig::Verdict::Invalid, |(key, mac)| tsig::verify(key, &mac, reply.for_slice()));
        Ok(Reply { message: reply, signature })
    }

    fn find_address(&self, message: &[u8]) -> Result<(SocketAddr, Message<Vec<u8>>)> {
        let mut addresses = (&*self.name, self.port).to_socket_addrs().map_err(|_| {
            Error::new(ErrorClass::Unavailable, format!("DNS gives no address for {}", self.name))
        })?;
        addresses
            .find_map(|address| Some((address, self.send(address, message)?)))
            .ok_or_else(|| self.silence())
    }

    fn send(&self, address: SocketAddr, message: &[u8]) -> Option<Message<Vec<u8>>> {
        let reply = Message::from_octets(exchange(address, message, self.timeout)?).ok()?;
        let id = Message::from_slice(message).ok()?.header().id();
        (reply.header().qr() && reply.header().id() == id).then_some(reply)
    }

    fn silence(&self) -> Error {
        Error::new(ErrorClass::Unavailable, format!("{} port {} does not answer", self.name, self.port))
    }

    /// The error if the server has not accepted the request's signature.
    fn bad_key(&self, reply: &Reply) -> Option<Error> {
        let (server, key) = (&self.name, self.sender());
        let tsig::Verdict::Rejected(code) = reply.signature else { return None };
        let (kind, text) = match code {
            TsigRcode::BADTIME => (
                ErrorClass::Unavailable,
                format!(
                    "the clocks differ by more than 5 minutes (BADTIME). Correct the clock on this machine or on {server}"
                ),
            ),
            TsigRcode::BADKEY => (
                ErrorClass::Unauthorized,
                format!(
                    "unknown key (BADKEY): {server} does not know {key}. Check the key's name and algorithm. With Knot, \
                     an acl of the zone must also list the key"
                ),
            ),
            TsigRcode::BADSIG => (
                ErrorClass::Unauthorized,
                format!("wrong key (BADSIG): {key} has a different secret on {server}"),
            ),
            other => (ErrorClass::Unauthorized, format!("{server} refuses {key} ({other})")),
        };
        Some(Error::new(kind, text))
    }

    /// Why the server has refused an update.
    fn refusal(&self, zone: &str, reply: &Reply) -> Error {
        // The server has answered queries with this key. So BADKEY now is Knot saying that no acl lets it write.
        if reply.signature != tsig::Verdict::Rejected(TsigRcode::BADKEY)
            && let Some(error) = self.bad_key(reply)
        {
            return error;
        }

        let (server, key) = (&self.name, self.sender());
        Error::refused(match reply.message.header().rcode() {
            Rcode::SERVFAIL => {
                return Error::new(ErrorClass::Busy, format!("{server} did not accept the update: SERVFAIL"));
            }
            Rcode::NOTZONE => format!("{server} says NOTZONE: the name is not in its zone {zone}"),
            Rcode::NOTAUTH => format!(
                "{server} says NOTAUTH: it is not the primary server of {zone}, or (Knot) no acl lets {key} write these records"
            ),
            Rcode::REFUSED => format!(
                "{server} says REFUSED: its policy does not let {key} write these records (BIND: allow-update or \
                 update-policy; PowerDNS: dnsupdate, allow-dnsupdate-from, TSIG-ALLOW-DNSUPDATE), or the zone is frozen, or \
                 {server} is a secondary server: DNS_SERVER must be the primary"
            ),
            Rcode::YXRRSET => "there is a CNAME: a name with a CNAME cannot have A or AAAA records".into(),
            Rcode::NOTIMP | Rcode::FORMERR => {
                format!("{server} does not accept dynamic updates: the zone is {zone}")
            }
            code => format!("{server} refused the update: {code}"),
        })
    }
}

/// Whether the server has refused an update with this code.
pub fn has_code(error: &Error, code: Rcode) -> bool {
    error.status == Some(code.to_int().into())
}

/// A message with its one question, which in an update names the zone.
fn begin(opcode: Opcode, name: &str, kind: Rtype) -> Result<Builder> {
    let Ok(message) = MessageBuilder::from_target(TreeCompressor::new(Vec::new()));
    let mut message = message.question();
    message.header_mut().set_id(random_id());
    message.header_mut().set_opcode(opcode);
    message.push((parse_name(name)?, kind)).map_err(too_large)?;
    Ok(message)
}

fn answer_in(reply: &Message<[u8]>, name: &str) -> Option<Answer> {
    let mut answer = Answer { is_authoritative: reply.header().aa(), records: Vec::new(), zones: Vec::new() };
    for record in reply.answer().ok()?.chain(reply.authority().ok()?) {
        let record = record.ok()?;
        if [Rtype::SOA, Rtype::NS].contains(&record.rtype()) {
            answer.zones.push(plain(record.owner()));
        } else if plain(record.owner()) == name {
            answer.records.extend(data_of(&record).map(|data| Record { ttl: record.ttl().as_secs(), data }));
        }
    }
    Some(answer)
}

impl Instruction<'_> {
    /// The record that stands for this line (RFC 2136, 2.4 and 2.5).
    fn record(self) -> Result<UpdateRecord> {
        let with_data = |address| match address {
            IpAddr::V4(v4) => (rtype(Family::A), v4.octets().to_vec()),
            IpAddr::V6(v6) => (rtype(Family::Aaaa), v6.octets().to_vec()),
        };
        let (name, class, ttl, (kind, data)) = match self {
            Self::Require(name, kind) | Self::Clear(name, kind) => (name, Class::ANY, 0, (kind, Vec::new())),
            Self::Forbid(name, kind) => (name, Class::NONE, 0, (kind, Vec::new())),
            Self::Remove(name, address) => (name, Class::NONE, 0, with_data(address)),
            Self::Add(name, address, ttl) => (name, Class::IN, ttl, with_data(address)),
        };
        Ok((parse_name(name)?, class, ttl, UnknownRecordData::from_octets(kind, data).map_err(too_large)?))
    }
}

fn parse_name(name: &str) -> Result<Name<Vec<u8>>> {
    Name::vec_from_str(name)
        .map_err(|_| Error::setting(format!("DNS_NAME: {} is not a host name", quoted(name))))
}

fn too_large<E>(_: E) -> Error {
    Error::refused("the update is too large for one message")
}

//! Looks up a name's other records that can contain the servers' addresses, and that no handler updates.

use serde::Serialize;

use super::message::{A, AAAA, Data, HTTPS, MX, TXT};
use super::{DnsClient, Managed};

/// How many of a domain's mail servers are looked up.
const MAIL_SERVERS_MAX: usize = 4;

/// The records of a name that no handler updates.
#[derive(Default, Serialize)]
pub struct Others {
    /// The name's AAAA records if the handler writes only A records (`DNS_TYPES=A`), or the other way round.
    pub other_family: Vec<String>,
    /// The addresses in `ipv4hint` and `ipv6hint` of the HTTPS records.
    pub hints: Vec<String>,
    /// The targets of the MX records.
    pub mail_servers: Vec<MailServer>,
    /// The text of the SPF record, or empty.
    pub spf: String,
}

#[derive(Serialize)]
pub struct MailServer {
    /// The mail server's host name, after following any CNAME.
    pub name: String,
    pub addresses: Vec<String>,
}

impl DnsClient {
    /// Looks up the name's records of all the types that its handler does not write.
    pub fn others(&mut self, name: &Managed<'_>) -> Others {
        let servers = self.servers_of(name);
        let kinds = [A, AAAA, HTTPS, MX, TXT].into_iter().filter(|&kind| !name.kinds().has(kind));

        let mut others = Others::default();
        for kind in kinds {
            let mut replies = self.ask(&servers, &name.name, kind).into_iter().map(|(_, reply)| reply);
            for record in replies.find(|reply| reply.is_authoritative).unwrap_or_default().records {
                match record.data {
                    Data::Address(addr) => others.other_family.push(addr.to_string()),
                    Data::Hints(addrs) => others.hints.extend(addrs.iter().map(ToString::to_string)),
                    Data::Text(text) if text.starts_with("v=spf1") => others.spf = text,
                    Data::MailServer(host) if others.mail_servers.len() < MAIL_SERVERS_MAX => {
                        others.mail_servers.extend(self.mail_server(&name.renamed(&host)));
                    }
                    _ => {}
                }
            }
        }
        others
    }

    /// Looks up the addresses of the host that an MX record names.
    fn mail_server(&mut self, host: &Managed<'_>) -> Option<MailServer> {
        // An MX record with an empty target says that the domain takes no mail (RFC 7505).
        if host.name.is_empty() {
            return None;
        }
        let answer = self.look_up(host)?;
        Some(MailServer { name: answer.alias.unwrap_or(host.name.clone()), addresses: answer.addresses })
    }
}

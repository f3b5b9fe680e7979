//! Compares what visitors get for a name with what picored has published.
//!
//! An answer can differ without any fault. A *proxy* such as Cloudflare's answers with its own addresses. And a name server
//! with several *views* gives different records to different clients, for example to those that sign with the handler's key.
//! `DNS_SERVER` is the handler's setting for the name server that it sends its updates to.

use core::fmt;
use core::net::{IpAddr, SocketAddr};

use super::message::{A, AAAA};
use super::{DnsClient, Managed, NameAnswer, variable};
use crate::collections::sorted_set;

/// What the name servers answer for one name, beside what picored has published.
pub struct Comparison {
    name: String,
    pub(super) answer: NameAnswer,
    /// The published addresses, but only of the types that the handler manages.
    published: Vec<String>,
    /// How many types of address the handler manages: 1 or 2.
    kinds: usize,
    pub agreement: Agreement,
    /// Whether the answer looks like that of any proxy: it has addresses, and none of them is a server's.
    /// `answer.is_proxied` is narrower, and is set only for Cloudflare's proxy.
    pub is_proxied: bool,
}

/// How the answer relates to the published addresses.
#[derive(Clone, Copy, PartialEq)]
pub enum Agreement {
    Same,
    /// The answer has only some of the published addresses. Some name servers give each visitor only a few.
    Subset,
    Differs,
    /// The answer comes from a proxy or from another DNS view, so it says nothing about the handler's work.
    Hidden,
}

impl DnsClient {
    /// Looks the name up as a visitor would, and compares the answer with `published`. `known` has the addresses of all
    /// the app's servers. Returns `None` unless each type of address gets an answer.
    pub fn compare(
        &mut self,
        name: &Managed<'_>,
        published: &[IpAddr],
        known: &[IpAddr],
    ) -> Option<Comparison> {
        let answer = self.look_up_at(name, Self::visitors_servers_of).filter(|answer| !answer.is_partial)?;
        let has_ours = known.iter().chain(published).any(|&addr| answer.has(addr));

        let managed = published.iter().filter(|addr| name.kinds().has(if addr.is_ipv4() { A } else { AAAA }));
        let published: Vec<String> = managed.map(ToString::to_string).collect();

        let mut comparison = Comparison {
            name: name.name.clone(),
            is_proxied: !has_ours && !answer.addresses.is_empty(),
            answer,
            published,
            kinds: name.kinds().numbers().count(),
            // A placeholder. The real value is worked out below, with the methods of the comparison.
            agreement: Agreement::Same,
        };
        let Comparison { answer, published, .. } = &comparison;

        comparison.agreement = if comparison.wrong_hosts().is_empty() {
            if is_same(answer, published) { Agreement::Same } else { Agreement::Subset }
        } else if comparison.is_proxied || self.is_other_view(name, published) {
            Agreement::Hidden
        } else {
            Agreement::Differs
        };
        Some(comparison)
    }

    /// Whether `DNS_SERVER` has several views, which is assumed if even its own answer differs from what was published.
    ///
    /// The handler's successful run has confirmed the records at that server, with signed requests. This look-up is not
    /// signed. So if it gets other records, they must come from another view.
    fn is_other_view(&mut self, name: &Managed<'_>, published: &[String]) -> bool {
        !variable(name.handler, "DNS_SERVER").is_empty()
            && self.look_up(name).is_some_and(|primary| !is_same(&primary, published))
    }
}

impl Comparison {
    /// Whether the answer has none of the published addresses.
    pub fn lacks_all_published(&self) -> bool {
        !self.published.iter().any(|addr| self.answer.addresses.contains(addr))
    }

    /// The sorted addresses of the answer, unless a name server that has answered for every type lacks one of them.
    pub fn unanimous_addresses(&self) -> Option<Vec<IpAddr>> {
        let sources = &self.answer.sources;
        let addresses = sorted_set(sources.iter().map(|(_, addr)| *addr).collect());
        let lacking = self.hosts(|server| {
            self.answers_of(server) == self.kinds
                && addresses.iter().any(|&addr| !sources.contains(&(server, addr)))
        });
        lacking.is_empty().then_some(addresses)
    }

    /// Describes the difference, as in `DNS still has 192.0.2.1 for example.com (at ns.example.net)`.
    pub fn difference(&self) -> String {
        let extra = without(&self.answer.addresses, &self.published);
        let fault =
            if extra.is_empty() { "has no address".into() } else { format!("still has {}", extra.join(" ")) };
        format!("DNS {fault} for {} (at {})", self.name, self.wrong_hosts())
    }

    /// The host names of the name servers that give no address, or one that is not published. It is empty if there are
    /// none.
    fn wrong_hosts(&self) -> String {
        self.hosts(|server| {
            let given = self.answer.sources.iter().filter(|(source, _)| *source == server);
            let given = Vec::from_iter(given.map(|(_, addr)| addr.to_string()));
            // A server that gave no address lacks the name only if it has answered for every type. Otherwise the reply with
            // its addresses may have been lost.
            let has_answered_all = self.answers_of(server) == self.kinds;
            let lacks_name = given.is_empty() && !self.published.is_empty() && has_answered_all;
            lacks_name || !without(&given, &self.published).is_empty()
        })
    }

    /// For how many types of address this name server has answered.
    fn answers_of(&self, server: SocketAddr) -> usize {
        self.answer.answered.iter().filter(|addr| **addr == server).count()
    }

    /// Lists the host names of the name servers that have answered, and for which `counts` is true.
    fn hosts(&self, counts: impl Fn(SocketAddr) -> bool) -> String {
        let answering =
            self.answer.asked.iter().filter(|server| self.answers_of(server.addr) > 0 && counts(server.addr));
        let mut hosts: Vec<&str> = answering.map(|server| server.host.as_str()).collect();
        hosts.sort_unstable();
        hosts.dedup();
        hosts.join(" ")
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        if let Some(target) = &self.answer.alias {
            write!(f, ", a CNAME of {target},")?;
        }

        let mut addresses = self.answer.addresses.clone();
        addresses.sort();
        let addresses = if addresses.is_empty() { "no address".into() } else { addresses.join(" ") };
        let remark = match self.agreement {
            Agreement::Same => "as published",
            Agreement::Subset => "a part of what is published",
            Agreement::Hidden if self.answer.is_proxied => "from Cloudflare's proxy",
            Agreement::Hidden | Agreement::Differs => "which DIFFERS",
        };
        write!(f, " has {addresses}, {remark}")?;

        let (asked, wrong) = (self.hosts(|_| true), self.wrong_hosts());
        if !wrong.is_empty() && wrong != asked {
            write!(f, " at {wrong}")?;
        }
        write!(f, " (asked: {asked})")
    }
}

/// Whether the answer has exactly the published addresses.
fn is_same(answer: &NameAnswer, published: &[String]) -> bool {
    without(&answer.addresses, published).is_empty() && without(published, &answer.addresses).is_empty()
}

/// The addresses that are not among `others`.
fn without<'a>(addresses: &'a [String], others: &[String]) -> Vec<&'a str> {
    addresses.iter().filter(|address| !others.contains(address)).map(String::as_str).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::lookup::answer::NameServer;

    /// Each name server gives the addresses with these last bytes, of which 1 and 2 are published.
    fn comparison(given: [&[u8]; 2]) -> Comparison {
        let mut answer = NameAnswer::default();
        for (number, lasts) in (1..).zip(given) {
            let addr = SocketAddr::from(([198, 51, 100, number], 53));
            answer.asked.push(NameServer { host: format!("ns{number}"), addr });
            answer.answered.push(addr);
            answer.sources.extend(lasts.iter().map(|&last| (addr, IpAddr::from([192, 0, 2, last]))));
        }

        let published = vec!["192.0.2.1".into(), "192.0.2.2".into()];
        Comparison {
            name: String::new(),
            answer,
            published,
            kinds: 1,
            agreement: Agreement::Same,
            is_proxied: false,
        }
    }

    #[test]
    fn name_servers_that_disagree_give_no_addresses() {
        assert_eq!(comparison([&[2, 1], &[1, 2]]).unanimous_addresses().map(|all| all.len()), Some(2));
        assert_eq!(comparison([&[], &[]]).unanimous_addresses(), Some(Vec::new()));
        assert_eq!(comparison([&[1, 2], &[1]]).unanimous_addresses(), None);
    }

    #[test]
    fn a_name_server_is_wrong_with_an_old_address_or_with_none_but_not_with_a_subset() {
        let wrong_hosts = |given| comparison(given).wrong_hosts();
        assert_eq!(wrong_hosts([&[1, 2], &[1, 2, 3]]), "ns2");
        assert_eq!(wrong_hosts([&[], &[1, 2]]), "ns1");
        assert_eq!(wrong_hosts([&[1], &[1]]), "");
    }
}

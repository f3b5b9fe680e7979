//! Compares what visitors get for a name with what picored has published.

use core::fmt;
use core::net::IpAddr;

use super::message::{A, AAAA};
use super::{Answer, Client, Managed, variable};

pub struct Comparison {
    name: String,
    answer: Answer,
    /// Those of the types that the handler manages.
    published: Vec<String>,
    pub agreement: Agreement,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Agreement {
    Same,
    Differs,
    /// The answer is a proxy's, or that of another view. It says nothing about the handler's work.
    Hidden,
}

impl Client {
    /// `known` has the addresses of all the app's servers. Returns `None` unless each type of address gets an answer.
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

        let agreement = if is_same(&answer, &published) {
            Agreement::Same
        } else if !has_ours || self.is_other_view(name, &published) {
            Agreement::Hidden
        } else {
            Agreement::Differs
        };
        Some(Comparison { name: name.name.clone(), answer, published, agreement })
    }

    /// A successful run has confirmed the records at `DNS_SERVER`, with its key. Without the key, that server may answer
    /// from another view.
    fn is_other_view(&mut self, name: &Managed<'_>, published: &[String]) -> bool {
        !variable(name.handler, "DNS_SERVER").is_empty()
            && self.look_up(name).is_some_and(|primary| !is_same(&primary, published))
    }
}

impl Comparison {
    /// Such as `DNS still has 192.0.2.1 for example.com (asked: ns.example.net)`.
    pub fn difference(&self) -> String {
        let extra = without(&self.answer.addresses, &self.published);
        let missing = without(&self.published, &self.answer.addresses);
        let (verb, addresses) = if extra.is_empty() { ("lacks", missing) } else { ("still has", extra) };
        format!("DNS {verb} {} for {} (asked: {})", addresses.join(" "), self.name, self.hosts())
    }

    fn hosts(&self) -> String {
        let answering = self.answer.asked.iter().filter(|server| self.answer.answered.contains(&server.addr));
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
            Agreement::Hidden if self.answer.is_proxied => "from Cloudflare's proxy",
            Agreement::Hidden | Agreement::Differs => "which DIFFERS",
        };
        write!(f, " has {addresses}, {remark} (asked: {})", self.hosts())
    }
}

fn is_same(answer: &Answer, published: &[String]) -> bool {
    without(&answer.addresses, published).is_empty() && without(published, &answer.addresses).is_empty()
}

fn without<'a>(addresses: &'a [String], others: &[String]) -> Vec<&'a str> {
    addresses.iter().filter(|address| !others.contains(address)).map(String::as_str).collect()
}

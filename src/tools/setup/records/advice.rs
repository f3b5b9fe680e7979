//! Warns about DNS records that would spoil a failover, even if picored itself works.
//!
//! For example, picored updates www.example.com, but example.com points to the same servers and has no handler. `install` and
//! deploy show the warnings with their plan. Each `warn_of_*` method returns a text in which `{name}` and `{handler}` are still
//! to be filled in, so that names with the same problem can share one warning.

use crate::collections::sorted_set;
use crate::membership::Cidr;
use crate::tools::lookup::NameAnswer;
use crate::tools::lookup::others::Others;

/// The longest TTL in seconds that gets no warning. It is the default of the DNS handlers, and many providers allow no
/// less.
pub const TTL_GOOD: u64 = 60;
/// The advice on how to give a name failover.
const HOW_TO_ADD: &str = "Add it to DNS_NAME in the handler {handler} or to its line in \"sites\", after a space, or \
    give it to picored init as a further name.";

/// What DNS has for one name. `__records` prints each as a line of JSON.
#[derive(Default, serde::Serialize)]
pub struct Record {
    pub name: String,
    /// Whether a handler writes this name. It is false for a related bare domain, `www` name or wildcard.
    pub managed: bool,
    /// The handler that writes this name, or else the one that writes the related name.
    pub handler: String,
    /// The handler's `DNS_TYPES`, or empty.
    pub types: String,
    /// The handler's `DNS_TTL`, or empty.
    pub new_ttl: String,
    /// How long a slow provider's name servers may take to show a change, or 0.
    pub patience_secs: u64,
    /// The name's addresses, or `None` if no name server has answered.
    pub answer: Option<NameAnswer>,
    /// The name's other records: the addresses of the IP family that the handler leaves alone, the address hints of its
    /// HTTPS record, its mail servers and its SPF record.
    #[serde(flatten)]
    pub others: Others,
    /// The addresses that the file's servers publish.
    pub servers: Vec<String>,
    /// The warnings about this name. One that fits several names is listed only with the first of them.
    pub advice: Vec<String>,
}

/// Fills in each record's `advice`.
pub fn add(records: &mut [Record]) {
    // The names whose addresses the handlers write. For a managed name that is a CNAME, it is the target.
    let written_names =
        Vec::from_iter(records.iter().filter(|record| record.managed).map(Record::target_name));
    let warnings = Vec::from_iter(records.iter().map(|record| record.warnings(&written_names)));

    for index in 0..records.len() {
        for text in &warnings[index] {
            // A warning goes to the first name that has it, and lists the later ones.
            if warnings[..index].iter().any(|earlier| earlier.contains(text)) {
                continue;
            }
            let later = (index + 1..records.len()).filter(|&later| warnings[later].contains(text));
            let later_names = Vec::from_iter(later.map(|later| &*records[later].name)).join(", ");

            let record = &mut records[index];
            let mut advice = text.replace("{name}", &record.name).replace("{handler}", &record.handler);
            if !later_names.is_empty() {
                advice += &format!(" The same goes for {later_names}.");
            }
            record.advice.push(advice);
        }
    }
}

impl Record {
    /// The name that has the addresses, after any CNAME.
    fn target_name(&self) -> &str {
        self.answer.as_ref().and_then(|answer| answer.alias.as_ref()).unwrap_or(&self.name)
    }

    /// The warnings about this name, with `{name}` and `{handler}` left to fill in. `written_names` has the names whose
    /// addresses the handlers write.
    fn warnings(&self, written_names: &[&str]) -> Vec<String> {
        // Behind a proxy such as Cloudflare's, DNS shows the proxy's records, so their TTL and family do not matter.
        let is_proxied = self.answer.as_ref().is_some_and(|answer| answer.is_proxied);
        let mut found = Vec::new();

        if !self.managed {
            found.extend(self.warn_of_unlisted_name(written_names));
        } else if !is_proxied {
            found.extend(self.warn_of_answer());
            found.extend(self.warn_of_new_ttl());
        }
        if written_names.contains(&&*self.name) && !is_proxied {
            found.extend(self.warn_of_other_family());
        }
        if let Some(hints) = self.server_addresses_among(&self.others.hints) {
            found.push(format!(
                "The HTTPS record of {{name}} has {hints} as a hint, which gets no failover, so browsers may try a dead \
                 server. Remove its ipv4hint and ipv6hint."
            ));
        }
        for server in &self.others.mail_servers {
            found.extend(self.warn_of_mail_server(&server.name, &server.addresses, written_names));
        }
        found.extend(self.warn_of_spf());
        found
    }

    /// Warns if no name server answers for the name, or if its current TTL is long.
    fn warn_of_answer(&self) -> Option<String> {
        let Some(NameAnswer { ttl, .. }) = self.answer else {
            return Some(
                "No name server answers for {name}, so only the handler {handler} can confirm its records."
                    .into(),
            );
        };
        (ttl > TTL_GOOD).then(|| {
            format!(
                "{{name}} has a TTL of {ttl} s, so visitors can keep a dead address for that long. Unless the handler \
                 changes it, lower it to {TTL_GOOD} s at your DNS provider."
            )
        })
    }

    /// Warns if the handler is configured to set a long TTL.
    fn warn_of_new_ttl(&self) -> Option<String> {
        let ttl: u64 = self.new_ttl.parse().ok().filter(|ttl| *ttl > TTL_GOOD)?;
        Some(format!("DNS_TTL gives {{name}} a TTL of {ttl} s, which slows a failover by that much."))
    }

    /// The warning for a name that no handler has. If it is a CNAME of a name that a handler writes, it fails over with that one.
    fn warn_of_unlisted_name(&self, written_names: &[&str]) -> Option<String> {
        if !written_names.contains(&self.target_name()) {
            // A name that points elsewhere needs no failover.
            self.server_addresses_among(&self.answer.as_ref()?.addresses)?;
            return Some(format!("{{name}} points to these servers too, but has no failover. {HOW_TO_ADD}"));
        }
        let text = "{name} fails over too because of a CNAME, but the daemon does not watch its certificate.";
        if self.name.starts_with('*') { None } else { Some(format!("{text} {HOW_TO_ADD}")) }
    }

    /// Warns if the name has addresses of the IP family that the handler does not update.
    fn warn_of_other_family(&self) -> Option<String> {
        let addresses = &self.others.other_family;
        let (kind, family) = if addresses.first()?.contains(':') { ("AAAA", "IPv6") } else { ("A", "IPv4") };
        Some(format!(
            "{{name}} also has {kind} {}, which picored leaves alone, so visitors with {family} get no failover. Delete \
             that record, or list the servers' {family} addresses in \"nodes\" and remove DNS_TYPES.",
            listed(addresses.iter())?
        ))
    }

    /// Warns if the name's mail server `host` is a name that fails over, or if it runs on one of the servers.
    fn warn_of_mail_server(
        &self,
        host: &str,
        addresses: &[String],
        written_names: &[&str],
    ) -> Option<String> {
        if written_names.contains(&host) {
            return Some(format!(
                "The MX record of {{name}} points to {host}, so its mail goes to any server that is published. Unless \
                 all of them take mail, give the mail server a name of its own."
            ));
        }
        let shared = self.server_addresses_among(addresses)?;
        Some(format!("The MX record of {{name}} points to {host} at {shared}, which gets no failover."))
    }

    /// Warns if the SPF record lists some of the servers, but not all.
    fn warn_of_spf(&self) -> Option<String> {
        let spf = self.others.spf.to_ascii_lowercase();
        let mut networks = Vec::new();
        for entry in spf.split_whitespace() {
            if let Some(("ip4" | "ip6", network)) = entry.trim_start_matches('+').split_once(':') {
                networks.extend(spf_network(network));
            }
        }

        let is_allowed =
            |addr: &&String| addr.parse().is_ok_and(|ip| networks.iter().any(|net| net.contains(ip)));
        Some(format!(
            "The SPF record of {{name}} lists {}, but not {}. If the site sends mail, allow all servers there.",
            listed(self.servers.iter().filter(is_allowed))?,
            listed(self.servers.iter().filter(|addr| !is_allowed(addr)))?
        ))
    }

    /// Lists those of the `addresses` that belong to the file's servers. `None` if there are none.
    fn server_addresses_among(&self, addresses: &[String]) -> Option<String> {
        listed(addresses.iter().filter(|addr| self.servers.contains(addr)))
    }
}

/// Parses a network of an SPF record. Unlike in our own file, the address may have bits beyond the prefix.
fn spf_network(text: &str) -> Option<Cidr> {
    // A bare address stands for itself alone, so it gets the longest prefix.
    let (addr, prefix) = text.split_once('/').unwrap_or((text, "128"));
    Some(Cidr { addr: addr.parse().ok()?, prefix: prefix.parse().ok()? })
}

/// The addresses, sorted and separated by commas. `None` if there are none.
fn listed<'a>(addresses: impl Iterator<Item = &'a String>) -> Option<String> {
    Some(sorted_set(addresses.cloned().collect()).join(", ")).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::lookup::others::MailServer;

    fn record(name: &str, change: impl Fn(&mut NameAnswer)) -> Record {
        let mut answer = NameAnswer::default();
        answer.addresses.push("192.0.2.1".into());
        change(&mut answer);
        let servers = vec!["192.0.2.1".into(), "192.0.2.2".into()];
        Record { name: name.into(), managed: true, answer: Some(answer), servers, ..Record::default() }
    }

    fn advice<const N: usize>(mut records: [Record; N]) -> Vec<String> {
        add(&mut records);
        records.into_iter().flat_map(|record| record.advice).collect()
    }

    #[test]
    fn many_names_share_one_warning() {
        let said = advice(["a", "b", "c"].map(|name| record(name, |answer| answer.ttl = 300)));
        assert!(said.len() == 1 && said[0].starts_with("a has a TTL of 300 s"), "{said:?}");
        assert!(said[0].ends_with(" The same goes for b, c."));
    }

    #[test]
    fn a_proxy_gets_no_advice() {
        for (is_proxied, count) in [(true, 0), (false, 3)] {
            let mut record = record("a.test", |answer| (answer.ttl, answer.is_proxied) = (300, is_proxied));
            record.new_ttl = "300".into();
            record.others.other_family.push("2001:db8::1".into());
            assert_eq!(advice([record]).len(), count);
        }
    }

    #[test]
    fn records_of_other_hosts_get_no_advice() {
        for (spf, count) in [
            ("v=spf1 ip4:192.0.2.0/24 -all", 0),
            ("v=spf1 ip4:198.51.100.1 ip6:nonsense -ip4:192.0.2.1", 0),
            ("v=spf1 +IP4:192.0.2.1/31", 1),
        ] {
            let mut record = record("a.test", |_| {});
            let addresses = vec!["198.51.100.1".into()];
            record.others.hints = addresses.clone();
            record.others.mail_servers.push(MailServer { name: "mx.b.test".into(), addresses });
            record.others.spf = spf.into();
            assert_eq!(advice([record]).len(), count, "{spf}");
        }
    }

    #[test]
    fn a_cname_has_the_failover_of_its_target() {
        let www = record("www.a.test", |answer| answer.alias = Some("a.test".into()));
        let said = advice([record("a.test", |_| {}), Record { managed: false, ..www }]);
        assert!(said.len() == 1 && said[0].starts_with("www.a.test fails over too"), "{said:?}");
    }
}

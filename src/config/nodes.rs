//! The `nodes` object: what differs between the servers that share one file.
//!
//! Each server has an *entry* there, under its node name. The addresses in an entry replace the *common* ones at the top
//! level of the file. A server has two kinds: the one for gossip, at which the other nodes reach it, and those in
//! `publish`, which go into DNS. If the entry gives none for gossip, a published one serves for both.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints (`show`, `hide`). A *spot* is a
//! value with its place in the file.

use core::net::{IpAddr, SocketAddr};

use super::field::{AnyField, Field};
use super::gossip_address::{self, GossipAddresses, first_reachable};
use super::report::{Report, quoted};
use super::schema::node::{self, NodeEntry};
use super::schema::top::{self, Top};
use super::section::Section;
use super::setting::List;
use super::{address, hosts, publish};
use crate::membership::Target;

/// The entries of `nodes`. There are none if the file lacks that key.
pub struct Nodes<'v>(Vec<ListedNode<'v>>);

/// An entry of `nodes`.
pub struct ListedNode<'v> {
    pub name: &'v str,
    pub section: Section<'v, NodeEntry>,
    /// The address at which the other nodes reach this one, if its entry gives one.
    pub gossip: Option<SocketAddr>,
    /// The fixed addresses in the entry's `publish`.
    publish: Vec<IpAddr>,
    /// The host name in the entry's `publish`.
    pub host: Option<&'v str>,
    /// The port for gossip.
    port: u16,
}

impl<'v> Nodes<'v> {
    /// Reads the entries. Warns of an entry that shares an address with another, or that has no address to be joined
    /// at.
    pub fn read(report: &mut Report, root: &Section<'v, Top>) -> Self {
        let mut nodes: Vec<ListedNode<'v>> = Vec::new();
        for (name, at, spot) in root.field(&top::NODES).members(report) {
            if let Err(why) = address::node_name(name) {
                report.problem(at, &spot.path, why);
                continue;
            }
            let node = ListedNode::new(name, Section::open(report, &spot), root);
            // `ssh` is only checked here. scripts/deploy uses it.
            node.section.get(&node::SSH, report);
            report.hide(&node::SSH);
            if let Some(other) = nodes.iter().find(|other| other.shares_address_with(&node)) {
                let text = format!("shares an address with {}; list only each server's own", other.name);
                report.note(at, &node.section.field(&node::PUBLISH).path(), text);
            }
            if let Some(other) = nodes.iter().find(|other| other.shares_host_with(&node)) {
                let text =
                    format!("is the host name of {} too; each server needs a name of its own", other.name);
                report.problem(at, &node.section.field(&node::PUBLISH).path(), text);
            }
            if node.target().is_none() && !root.is_set(&top::JOIN) {
                let text = "has no address, so the others cannot join it; set its \"publish\", or \"join\"";
                report.note(at, &spot.path, text);
            }
            nodes.push(node);
        }
        if root.get(&top::POOL, report) && nodes.is_empty() {
            root.field(&top::POOL)
                .warn(report, "needs \"nodes\", with a few steady servers that the others can join");
        }
        let nodes = Self(nodes);
        // A file with `node` is for that one server only.
        if !root.is_set(&top::NODE) {
            nodes.warn_of_top_level_addresses(report, root);
        }
        nodes
    }

    /// Warns at each top-level key that gives all servers the same address.
    fn warn_of_top_level_addresses(&self, report: &mut Report, root: &Section<'v, Top>) {
        if root.is_set(&top::ADVERTISE) {
            self.note_common(report, &root.field(&top::ADVERTISE));
        } else if gossip_address::read_written(&mut Report::default(), root).advertise.is_some() {
            // `bind` is a specific address, and not a wildcard.
            self.note_common(report, &root.field(&top::BIND));
        }
        // An unlisted member of a pool has its own addresses there.
        if !root.get(&top::POOL, &mut Report::default()) {
            self.note_common(report, &root.field(&top::PUBLISH));
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &ListedNode<'v>> {
        self.0.iter()
    }

    pub fn names(&self) -> impl Iterator<Item = &'v str> {
        self.0.iter().map(|node| node.name)
    }

    pub fn find(&self, name: &str) -> Option<&ListedNode<'v>> {
        self.iter().find(|node| node.name == name)
    }

    /// The error for a machine called `name`, if the file has entries but none for it.
    pub fn unlisted(&self, name: &str, is_pool: bool) -> Option<String> {
        if self.0.is_empty() || self.find(name).is_some() {
            return None;
        }
        let advice = match self.names().find(|other| Target::are_alike(other, name)).map(quoted) {
            Some(alike) => {
                format!(
                    "if this is {alike}, set \"node\" in this machine's copy, or rename the entry {alike}"
                )
            }
            None if is_pool => {
                "run `picored install` to join the pool, or set \"publish\" in this machine's copy".into()
            }
            None => "add it, change the host name, or set \"node\" in this machine's copy".into(),
        };
        Some(format!(
            "does not list this machine, {}, so picored would not start here; {advice}",
            quoted(name)
        ))
    }

    /// Warns if `field` is set and there are several servers. `field` is an address outside the entries, so every
    /// server would take it for its own.
    pub fn note_common(&self, report: &mut Report, field: &AnyField<'_, '_>) {
        if self.0.len() > 1 {
            field.warn(report, "is one server's address, but applies to all in \"nodes\"");
        }
    }

    /// The default of `join`: the gossip addresses of all entries.
    pub fn join(&self) -> Vec<Target> {
        let mut targets = Vec::new();
        for target in self.iter().filter_map(ListedNode::target) {
            if !targets.contains(&target) {
                targets.push(target);
            }
        }
        targets
    }

    /// Reports the names in a list that have no entry.
    pub fn check_names(&self, report: &mut Report, field: Field<'_, '_, List>) {
        if self.0.is_empty() {
            return;
        }
        // The report is discarded, because the list's own reader reports a value of the wrong type.
        for spot in field.list(&mut Report::default()) {
            if let Some(name) = spot.value.text().filter(|name| self.find(name).is_none()) {
                let text = format!("there is no node {} in \"nodes\"", quoted(name));
                report.unknown(spot.value.at, &spot.path, &text, name, &Vec::from_iter(self.names()));
            }
        }
    }
}

impl<'v> ListedNode<'v> {
    /// Reads an entry's addresses. Errors in them are reported later, when the file is read for this node.
    fn new(name: &'v str, section: Section<'v, NodeEntry>, root: &Section<'v, Top>) -> Self {
        let quiet = &mut Report::default();
        let publish = publish::of_server(quiet, section.field(&node::PUBLISH));
        let host = hosts::host_in(section.field(&node::PUBLISH));
        // `overlaid` is the top level with this entry's addresses in place of the common ones.
        let GossipAddresses { bind, advertise } =
            gossip_address::read_written(quiet, &root.overlaid(&section));
        // An address from the top level is the same for all entries, so it does not locate this node.
        let has_own_address = section.is_set(&node::ADVERTISE) || section.is_set(&node::BIND);
        let advertise = if has_own_address { advertise } else { None };
        let gossip = advertise.or_else(|| first_reachable(&publish, &bind).filter(|_| host.is_none()));
        let port = bind.first().map_or(address::GOSSIP_PORT, SocketAddr::port);
        Self { name, gossip, publish, host, port, section }
    }

    /// Where the other nodes join this one: at its gossip address, or else at its host name.
    fn target(&self) -> Option<Target> {
        self.gossip
            .map(Target::Addr)
            .or_else(|| Some(Target::Name { host: self.host?.into(), port: self.port }))
    }

    fn shares_host_with(&self, other: &Self) -> bool {
        self.host.zip(other.host).is_some_and(|(one, other)| one.eq_ignore_ascii_case(other))
    }

    fn shares_address_with(&self, other: &Self) -> bool {
        self.publish.iter().any(|addr| other.publish.contains(addr))
    }

    /// The first of this node's published addresses that is also in `join`, so that the other nodes contact it there.
    /// It is the default of `advertise`, because a node behind NAT could not detect that address by itself.
    pub fn joined_at(&self, join: &[Target], port: u16) -> Option<SocketAddr> {
        let mut addrs = self.publish.iter().map(|&ip| SocketAddr::new(ip, port));
        addrs.find(|&addr| join.contains(&Target::Addr(addr)))
    }

    /// The apps that this node serves; `None` means all. Reports names that are not among `known`.
    pub fn apps(&self, report: &mut Report, known: &[&str]) -> Option<Vec<&'v str>> {
        let (mut names, name_max) = (Vec::new(), node::APPS.of.element().length_max());
        for spot in self.section.spot(&node::APPS)?.list(report)? {
            let Some(name) = spot.text(report, name_max) else { continue };
            if !known.contains(&name) {
                let text = format!("there is no app {}", quoted(name));
                report.unknown(spot.value.at, &spot.path, &text, name, known);
            }
            names.push(name);
        }
        Some(names)
    }
}

#[cfg(test)]
mod tests {
    use crate::config::Config;
    use crate::config::address::show_target;

    const FILE: &str = r#"{ "insecure": true, "safety": { "quorum": "off" }, "tags": { "dc": "eu", "os": "debian" },
        "nodes": {
            "fra1": { "publish": ["203.0.113.10", "2001:db8::10"], "tags": { "dc": "fra" } },
            "par1": { "publish": ["198.51.100.7"], "bind": "10.0.0.2:7000", "apps": ["web"] },
            "nyc1": { "advertise": "192.0.2.5", "apps": [] } },
        "apps": { "web": { "checks": [{ "tcp": "127.0.0.1:80" }] },
                  "db": { "checks": [{ "exec": ["/db-ok"] }], "verify": "off", "publish_max": 1, "prefer": ["fra1"] } } }"#;

    fn parse(text: &str, host: &str) -> Result<Config, Vec<String>> {
        let parsed = Config::parse(text, host, Ok(()), &mut |_| Err("no file".into()));
        parsed.map_err(|problems| problems.iter().map(|it| format!("{}: {}", it.path, it.text)).collect())
    }

    fn served(config: &Config) -> Vec<&str> {
        config.agent.apps.iter().filter(|app| app.check.is_served()).map(|app| &*app.check.name).collect()
    }

    #[test]
    fn each_node_gets_its_own_values_and_expects_the_others() {
        let [fra1, par1, nyc1] = ["fra1", "par1", "nyc1"].map(|host| parse(FILE, host).unwrap());
        assert_eq!(fra1.agent.tags, [("os".into(), "debian".into()), ("dc".into(), "fra".into())]);
        assert_eq!([&fra1, &par1, &nyc1].map(|it| it.agent.publish.len()), [2, 1, 0]);
        assert_eq!([&fra1, &par1, &nyc1].map(served), [vec!["db", "web"], vec!["web"], vec![]]);
        assert_eq!((fra1.programs.len(), par1.programs.len()), (1, 0), "par1 needs no /db-ok");
        assert_eq!(nyc1.agent.apps[1].policy, fra1.agent.apps[1].policy, "nyc1 can still verify web");
        let gossip = ["203.0.113.10:7946", "10.0.0.2:7000", "192.0.2.5:7946"];
        for (config, own) in [&fra1, &par1, &nyc1].into_iter().zip(gossip) {
            let membership = &config.agent.membership;
            assert_eq!((config.advertise, membership.advertise), (own.parse().ok(), own.parse().unwrap()));
            assert_eq!(membership.join.iter().map(show_target).collect::<Vec<_>>(), gossip);
            assert_eq!(membership.members, ["fra1".into(), "par1".into(), "nyc1".into()]);
            assert_eq!((&config.notes, &config.unlisted), (&vec![], &None));
        }
    }

    #[test]
    fn a_published_address_is_advertised_only_if_the_others_join_it() {
        let with = |join: &str| parse(&FILE.replacen('{', &format!(r#"{{ "join": [{join}],"#), 1), "fra1");
        assert_eq!(with(r#""10.0.0.1", "10.0.0.2""#).unwrap().advertise, None);
        assert_eq!(with(r#""2001:db8::10", "par1""#).unwrap().advertise, "[2001:db8::10]:7946".parse().ok());
    }

    #[test]
    fn an_address_that_all_servers_would_share_is_noted() {
        for (before, leftover, path) in [
            (r#""insecure""#, r#""advertise": "192.0.2.9""#, "advertise"),
            (r#""insecure""#, r#""bind": "192.0.2.9""#, "bind"),
            (r#""insecure""#, r#""publish": ["192.0.2.9"]"#, "publish"),
            (r#""prefer""#, r#""publish": ["192.0.2.9"]"#, "apps.db.publish"),
        ] {
            let notes = parse(&FILE.replace(before, &format!("{leftover}, {before}")), "fra1").unwrap().notes;
            assert_eq!(notes.iter().map(|note| &*note.path).collect::<Vec<_>>(), [path]);
        }
    }

    #[test]
    fn a_mistake_is_reported_once_on_every_node() {
        let long = format!(r#""dc": "{}""#, "x".repeat(450));
        for (right, wrong, problem) in [
            ("2001:db8::10", "fra1", "nodes.fra1.publish[1]: "),
            (r#"["web"]"#, r#"["wep"]"#, r#"nodes.par1.apps[0]: there is no app "wep"; did you mean "web"?"#),
            (
                r#"["fra1"]"#,
                r#"["fra2"]"#,
                r#"apps.db.prefer[0]: there is no node "fra2" in "nodes"; did you"#,
            ),
            (r#""advertise""#, r#""advertize""#, "nodes.nyc1.advertize: unknown key"),
            (r#""dc": "fra""#, r#""v": "1""#, "nodes.fra1.tags.v: is a tag reserved"),
            (r#""dc": "fra""#, &long, "nodes.fra1: this node's gossip metadata could reach"),
            ("true", r#"true, "allow": ["10.0.0.2", "192.0.2.5"]"#, "allow: 203.0.113.10 is not in"),
            (r#""off" }"#, r#""no" }"#, "safety.quorum: "),
        ] {
            for host in ["fra1", "nyc1", "laptop"] {
                let problems = parse(&FILE.replace(right, wrong), host).err().expect(wrong);
                assert!(problems.len() == 1 && problems[0].starts_with(problem), "{host}: {problems:?}");
            }
        }
    }

    #[test]
    fn a_server_that_is_not_listed_is_told_what_to_do() {
        let text = parse(FILE, "vps-17").unwrap().unlisted.expect("it is not listed").text;
        assert!(text.contains(r#""vps-17""#) && text.contains(r#"set "node""#), "{text}");
        let text = parse(FILE, "fra1.example.net").unwrap().unlisted.expect("it is not listed").text;
        assert!(text.ends_with(r#"rename the entry "fra1""#), "{text}");
        let named = parse(&FILE.replacen('{', r#"{ "node": "par1","#, 1), "vps-17").unwrap();
        assert_eq!(
            (&*named.agent.membership.node, served(&named), named.unlisted.is_some()),
            ("par1", vec!["web"], false)
        );
    }
}

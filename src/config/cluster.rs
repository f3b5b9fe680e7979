//! Reads the settings of the gossip that all servers share, and the name of this node.
//!
//! `keys`, `peers` and `profile` read the larger parts, and `gossip_address` reads what differs between the servers.
//! `report` collects errors and warnings, and the values that `check-config --show` prints (`show`, `hide`).

use core::net::Ipv6Addr;

use super::report::Report;
use super::schema::top::{self, Peers, Top};
use super::section::Section;
use super::{NodeContext, address, keys, peers, profile};
use crate::membership::Config;

/// Reads the settings of the membership layer. The advertised address is filled in later.
pub fn read(report: &mut Report, root: &Section<'_, Top>, context: &mut NodeContext<'_>) -> Config {
    let keys = keys::read(report, root, context);
    // `insecure` allows gossip without keys. It is read here only to report an invalid value. `--show` prints it as
    // true if there are no keys, and otherwise leaves it out.
    root.get(&top::INSECURE, report);
    match root.is_set(&top::KEYS) || root.is_set(&top::KEYS_FILE) {
        true => report.hide(&top::INSECURE),
        false => report.show(&top::INSECURE, true),
    }
    let allow = peers::allow(report, root);
    let join = peers::join(report, root, context, &allow);
    report.show(&top::NODE, context.name);
    Config {
        cluster: cluster_name(report, root),
        advertise: (Ipv6Addr::UNSPECIFIED, 0).into(),
        label: label(report, root),
        keys,
        // The lowest, highest and current version of the protocol on top of memberlist. Plain memberlist has none.
        delegate_versions: match root.get(&top::PEERS, report) {
            Peers::Serf => [2, 5, 5],
            Peers::Memberlist => [0, 0, 0],
        },
        timing: profile::read(report, root),
        join,
        members: peers::members(report, root, context),
        node: context.name.into(),
        allow,
        forget_after: root.get(&top::FORGET_AFTER, report),
    }
}

/// The value of `node`, or else the host name.
pub fn node_name<'a>(report: &mut Report, root: &Section<'a, Top>, host_name: &'a str) -> &'a str {
    let node = root.get(&top::NODE, report);
    match address::node_name(node.unwrap_or(host_name)) {
        // The file's `node` is not a valid name.
        Err(why) if node.is_some() => root.field(&top::NODE).reject(report, &why),
        // The file has no `node`, and the host name is not a valid name.
        Err(why) if !root.is_set(&top::NODE) => {
            report.problem(root.at, top::NODE.name(), format!("the host name {why}; set \"node\""))
        }
        // The name is valid, or `node` is no usable string, which `get` has already reported.
        _ => {}
    }
    node.unwrap_or(host_name)
}

/// Reads the cluster's name, which becomes a tag's value. It may contain the characters of node names and `_`.
fn cluster_name(report: &mut Report, root: &Section<'_, Top>) -> Box<str> {
    let name = root.get(&top::CLUSTER, report);
    // `plain_name` has the right rules, except that it refuses dots. So they are replaced for this test.
    if address::plain_name(&name.replace('.', "-")).is_err() {
        root.field(&top::CLUSTER).reject(report, "may contain letters, digits, -, _ and . only, at most 64");
    }
    name
}

/// Reads `label`, memberlist's prefix for every packet of the cluster. An empty string means no label.
fn label(report: &mut Report, root: &Section<'_, Top>) -> Box<[u8]> {
    let spot = root.spot(&top::LABEL).filter(|spot| spot.value.text() != Some(""));
    let label = spot.and_then(|spot| spot.text(report, top::LABEL.of.length_max())).unwrap_or_default();
    report.show(&top::LABEL, label);
    label.as_bytes().into()
}

#[cfg(test)]
mod tests {
    use crate::config::Config;

    /// The notes of a file with these settings, on fra1.
    fn notes(settings: &str) -> String {
        let text = format!("{{ \"insecure\": true, \"safety\": {{ \"quorum\": \"off\" }}, {settings} }}");
        let config = Config::parse(&text, "fra1", Ok(()), &mut |_| Err("no file".into()));
        let config = config.unwrap_or_else(|problems| panic!("{problems:?}"));
        config.notes.iter().map(|note| format!("{}: {}\n", note.path, note.text)).collect()
    }

    #[test]
    fn likely_mistakes_cause_warnings() {
        for (settings, noted) in [
            (
                r#""bind": "::1:7946""#,
                "bind: is read as an address without a port; an IPv6 address with a port is written [::1]:7946",
            ),
            (r#""join": ["2001:db8::1:7946"]"#, "[2001:db8::1]:7946"),
            (r#""allow": ["2001:db8::1:7946"]"#, "[2001:db8::1]:7946"),
            (r#""publish": ["2001:db8::1:443"]"#, "publish[0]: is read as an address without a port"),
            (r#""allow": ["0.0.0.0"]"#, "write 0.0.0.0/0"),
            (
                r#""bind": "127.0.0.1", "join": ["[fe80::1]:7946", "par1"]"#,
                "join[0]: fe80::1 is a link-local address",
            ),
            (
                r#""members": ["fra1", "par1", "FRA1"]"#,
                r#"members[2]: "FRA1" and "fra1" count as two servers"#,
            ),
            (
                r#""members": ["fra1.example.com", "par1"]"#,
                r#""fra1", is not in the list; "fra1.example.com" does not count"#,
            ),
            (r#""join": ["fra1"]"#, "join: lists only this server"),
            (r#""join": ["par1", "PAR1.", "fra1"]"#, r#"join[1]: is the same host as "par1""#),
            (
                r#""join": ["192.0.2.1", "192.0.2.2"], "publish": ["192.0.2.1", "192.0.2.2"]"#,
                "publish: lists several servers from \"join\"",
            ),
        ] {
            assert!(notes(settings).contains(noted), "{settings}: {}", notes(settings));
        }
        for well in [
            r#""join": ["fra1", "par1", "2001:db8::10"], "members": ["fra1", "par1", "fra10"]"#,
            r#""join": ["192.0.2.1", "192.0.2.2"], "publish": ["192.0.2.1", "2001:db8::1"]"#,
        ] {
            assert_eq!(notes(well), "", "{well}");
        }
    }
}

//! A host name in `publish`, which stands for an address that changes, as on a home connection.
//!
//! This server's own name is replaced with its current address before the file is read, so all other settings see an
//! ordinary address. The names of other servers stay. The daemon joins those servers by name, and learns their addresses
//! by gossip.

use core::net::IpAddr;

use super::address::{self, Host};
use super::field::Field;
use super::file::{Kind, Value};
use super::report::Report;
use super::schema::top;
use super::setting::List;

/// Returns `text` if it is a host name with a domain. A single word is more likely a mistake.
pub fn host_name(text: &str) -> Option<&str> {
    match address::host_port(text) {
        Ok((Host::Name(name), None)) if name.trim_end_matches('.').contains('.') => Some(name),
        _ => None,
    }
}

/// The host name in a list of addresses to publish.
pub fn host_in<'v>(field: Field<'_, 'v, List>) -> Option<&'v str> {
    // The list's own reader reports its mistakes.
    field.list(&mut Report::default()).iter().find_map(|spot| host_name(spot.value.text()?))
}

/// Replaces `host` with `addr` in the top-level `publish`, and in that of each entry of `nodes`.
pub fn replace(file: &mut Value<'_>, host: &str, addr: IpAddr) {
    let Kind::Object(settings) = &mut file.kind else { return };
    for setting in settings {
        match &mut setting.value.kind {
            Kind::List(items) if setting.key == top::PUBLISH.name() => {
                if let Some(item) = items.iter_mut().find(|item| item.text() == Some(host)) {
                    item.kind = Kind::Text(addr.to_string().into());
                }
            }
            Kind::Object(entries) if setting.key == top::NODES.name() => {
                entries.iter_mut().for_each(|entry| replace(&mut entry.value, host, addr));
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use core::net::IpAddr;

    use crate::config::Config;
    use crate::config::address::show_target;

    const FILE: &str = r#"{ "insecure": true, "safety": { "quorum": "off" },
        "nodes": { "fra1": { "publish": ["203.0.113.10"] }, "par1": { "publish": ["home.example.net", "2001:db8::7"] } },
        "apps": { "web": { "checks": [{ "http": "http://{addr}/" }] } } }"#;

    fn parse(text: &str, node: &str, addr: Option<&str>) -> Result<Config, String> {
        let addr = addr.map(|addr| ("home.example.net", addr.parse().unwrap()));
        let parsed = Config::parse_at(text, node, addr, Ok(()), &mut |_| Err("no file".into()));
        parsed.map_err(|problems| format!("{}: {}", problems[0].path, problems[0].text))
    }

    #[test]
    fn the_others_join_a_server_by_its_name() {
        let fra1 = parse(FILE, "fra1", None).unwrap();
        let join = Vec::from_iter(fra1.agent.membership.join.iter().map(show_target));
        assert_eq!(join, ["203.0.113.10:7946", "home.example.net:7946"]);
        assert_eq!((fra1.host, fra1.notes), (None, vec![]));
        assert_eq!(
            (fra1.servers[1].host.as_deref(), fra1.servers[1].gossip),
            (Some("home.example.net"), None)
        );
    }

    #[test]
    fn the_server_itself_advertises_and_publishes_its_current_address() {
        assert_eq!(parse(FILE, "par1", None).unwrap().host.as_deref(), Some("home.example.net"));

        let par1 = parse(FILE, "par1", Some("198.51.100.7")).unwrap();
        let addr: IpAddr = "198.51.100.7".parse().unwrap();
        assert_eq!((par1.advertise, par1.agent.publish[0]), (Some((addr, 7946).into()), addr));
        assert_eq!(
            (par1.host.as_deref(), par1.agent.changing_address),
            (Some("home.example.net"), Some(addr))
        );
    }

    #[test]
    fn a_changed_address_is_no_difference_in_the_set_up() {
        let setup = |node, addr| parse(FILE, node, addr).unwrap().agent.setup;
        assert_eq!(setup("fra1", None), setup("par1", Some("198.51.100.7")));
    }

    #[test]
    fn a_name_must_be_the_first_address_of_one_server() {
        for (right, wrong, problem) in [
            ("2001:db8::7", "other.example.net", "nodes.par1.publish[1]: a host name must be the first"),
            ("203.0.113.10", "HOME.example.net", "nodes.par1.publish: is the host name of fra1 too"),
            (
                r#""checks""#,
                r#""publish": ["home.example.net"], "checks""#,
                "apps.web.publish[0]: \"home.example",
            ),
        ] {
            let error = parse(&FILE.replace(right, wrong), "fra1", None).err().expect(wrong);
            assert!(error.starts_with(problem), "{error}");
        }
    }
}

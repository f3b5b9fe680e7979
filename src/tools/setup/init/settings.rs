//! The JSON text of the settings that `init` writes for the servers and for the site's app.
//!
//! It is put together as text, and not serialized, so that the file has the layout that a person would give it. Words in
//! braces, such as `{addr}`, are the configuration's own placeholders.

use super::nodes::Node;
use super::site::SiteUrl;
use super::{InitOptions, families, quote};
use crate::config::data::{self, Data};
use crate::text::typed;

/// The lines inside `"nodes": { }`.
pub fn node_entries(nodes: &[Node]) -> String {
    Vec::from_iter(nodes.iter().map(|node| node_entry(node, nodes))).join(",\n    ")
}

/// One server's line in `nodes`. It gets `advertise` only if its gossip address is not its first address.
fn node_entry(node: &Node, nodes: &[Node]) -> String {
    let Node { name, ssh, .. } = node;
    let advertise = families::advertise(node, nodes)
        .map(|addr| format!(", \"advertise\": \"{addr}\""))
        .unwrap_or_default();
    let ssh = ssh.as_ref().map(|login| format!(", \"ssh\": {}", quote(login))).unwrap_or_default();
    let addrs: Vec<String> = node.publish().iter().map(|addr| quote(addr)).collect();
    format!("\"{name}\": {{ \"publish\": [{}]{advertise}{ssh} }}", addrs.join(", "))
}

/// The settings of the app whose health check requests `site`.
pub fn app_settings(site: &SiteUrl, options: &InitOptions) -> String {
    let (name, port, path) = (&site.name, site.port_suffix(), &site.path);
    // Both kinds of check connect to `{addr}`, this server's own address, and ask for the site's name. An HTTPS check
    // has the name in its URL, and an HTTP check in `host`.
    let origin = if site.is_https { &format!("https://{name}") } else { "http://{addr}" };
    let url = quote(&format!("{origin}{port}{path}"));
    let check = match site.is_https {
        true => format!(r#""https": {url}, "address": "{{addr}}""#),
        false => format!(r#""http": {url}, "host": "{name}{port}""#),
    };

    let mut more = String::new();
    if let Some(text) = &options.body_contains {
        more += &format!(r#", "body_contains": {}"#, quote(text));
    }
    for (key, value) in &options.check_settings {
        more += &format!(r#", "{key}": {value}"#);
    }
    // `port` is empty for 80 and 443. Only another port gets a `verify`, the request with which the peers test this
    // server from outside.
    let verify =
        if port.is_empty() { String::new() } else { format!(r#", "verify": "tcp://{{addr}}{port}""#) };
    format!(r#""checks": [{{ {check}{more} }}]{verify}, "outside": "auto""#)
}

/// The further settings of the app for `--primary` and `--copy`, beginning with a comma. Without those options it is
/// empty.
pub fn standby_settings(options: &InitOptions) -> Result<String, String> {
    let Some(primary) = &options.primary else {
        return if options.copy.is_empty() {
            Ok(String::new())
        } else {
            Err("--copy needs --primary".into())
        };
    };
    if let Some(entry) = options.copy.iter().find(|entry| Data::parse(entry).is_none()) {
        return Err(format!("{} {}", typed(entry), data::FORMS));
    }
    let names = Vec::from_iter(options.nodes.iter().map(|node| &*node.name));
    if !names.contains(&&**primary) {
        return Err(format!(
            "the primary {} is not one of the servers: {}",
            typed(primary),
            names.join(", ")
        ));
    }

    let mut text =
        format!(",\n      \"publish_max\": 1, \"prefer\": [{}], \"standby\": \"read-only\"", quote(primary));
    if !options.copy.is_empty() {
        let entries = Vec::from_iter(options.copy.iter().map(|entry| quote(entry)));
        text += &format!(",\n      \"copy\": [{}]", entries.join(", "));
    }
    if let Some(command) = &options.role_command {
        text += &format!(",\n      \"role_command\": {}", quote(command));
    }
    Ok(text)
}

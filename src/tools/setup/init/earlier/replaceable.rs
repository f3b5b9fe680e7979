//! The settings that `init --output` may replace even in a file that the operator has edited.
//!
//! Those are the servers, and the values that init has derived from them. Each function removes such settings from the
//! `old` file's JSON. The caller then requires that the `new` file has all settings that are left.
//!
//! For example, `"DNS_TYPES": "A"` is removed if init would have written that for the old servers. If init would have
//! written something else, the operator must have chosen it, and it stays.

use serde_json::{Value, json};

use super::remove;
use crate::delivery::inputs::line::FIRST_FEW;
use crate::encoding::json::{self, is_comment, members};
use crate::tools::setup::advice::PROPOSED_PUBLISH_MAX;
use crate::tools::setup::init::families;
use crate::tools::setup::init::nodes::Node;

/// The only comment that the last release has worded differently.
const RELEASED_COMMENT: &str = "If /etc/picored/handlers is missing: to install the shipped handlers and checks, run \
    scripts/install-handlers from picored's sources as root (after `cargo install --git`, they are below \
    ~/.cargo/git/checkouts).";

/// Removes from `old` what `--nodes` or `--join` may replace. If a server stays but would lose an address or its login,
/// that setting is kept, so that the loss is reported.
pub fn drop_servers(old: &mut Value, new: &Value) {
    if new.get("join").is_some_and(|join| *join != json!([])) {
        remove(old, "", "join");
    }
    let Some(nodes) = old.get_mut("nodes").and_then(Value::as_object_mut) else { return };
    // A server that the new file lacks may go. Comments stay, so that their loss is reported.
    nodes.retain(|name, _| is_comment(name) || new["nodes"].get(name).is_some());

    let address_count = |node: &Value| node["publish"].as_array().map_or(1, Vec::len);
    for (name, node) in nodes {
        let given = &new["nodes"][name];
        if address_count(given) >= address_count(node) {
            remove(node, "", "publish");
        }
        if given.get("ssh").is_some() {
            remove(node, "", "ssh");
        }
    }
}

/// Removes from `old` the values that init has derived from the file's servers.
pub fn drop_derived(old: &mut Value) {
    let nodes = nodes_of(old);
    for node in &nodes {
        let advertise = json!(families::advertise(node, &nodes));
        remove_if_equal(old, &format!("/nodes/{}", node.name), "advertise", &advertise);
    }

    if nodes.len() > FIRST_FEW {
        for app in ["/apps/web", "/apps/{site}"] {
            remove_if_equal(old, app, "publish_max", &PROPOSED_PUBLISH_MAX.into());
        }
    }

    // The handler is called `dns`, or `dns-{site}` with `--each`. Its `DNS_SERVER` is noted, because init makes it a
    // witness.
    let mut name_server = None;
    for handler in ["dns", "dns-{site}"] {
        let server = old["handlers"][handler]["env"]["DNS_SERVER"].as_str();
        name_server = name_server.or(server.and_then(|server| server.parse().ok()));
        let types = families::record_types(&nodes).into();
        remove_if_equal(old, &format!("/handlers/{handler}/env"), "DNS_TYPES", &types);
    }

    remove_if_equal(old, "", "// handlers", &RELEASED_COMMENT.into());

    // `//witness` is the setting as a comment, in the file that init prints for editing.
    let list = |entries: String| json::read(&format!("[{entries}]")).unwrap_or_default();
    remove_if_equal(old, "/safety", "//witness", &list(families::witnesses(&nodes, None)));
    remove_if_equal(old, "/safety", "witness", &list(families::witnesses(&nodes, name_server)));
}

/// The servers in the file's `nodes`, with their addresses.
fn nodes_of(file: &Value) -> Vec<Node> {
    let mut nodes = Vec::new();
    for (name, node) in members(&file["nodes"]) {
        let addrs = node["publish"].as_array().into_iter().flatten();
        let addrs = addrs.filter_map(|addr| addr.as_str()?.parse().ok()).collect();
        nodes.push(Node { name: name.into(), addrs, host: None, ssh: None });
    }
    nodes
}

/// Removes `key` from the object at the JSON pointer `parent`, if it has this value.
fn remove_if_equal(file: &mut Value, parent: &str, key: &str, value: &Value) {
    if file.pointer(parent).is_some_and(|object| object[key] == *value) {
        remove(file, parent, key);
    }
}

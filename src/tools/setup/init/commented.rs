//! The file that `init` prints if no site is given: a configuration to edit, with a comment for each setting.
//!
//! It is `template.txt`, with the words between `@` signs filled in.

use super::settings::node_entries;
use super::{InitOptions, families, quote};

/// The file's text. `keys` is the JSON list with the gossip key.
pub fn text(options: &InitOptions, keys: &str) -> String {
    let node = match &options.node {
        Some(node) => format!("\"node\": {},", quote(node)),
        // JSON has no comments, but the configuration ignores a key that begins with `//`.
        None => "\"//node\": \"fra1\",".into(),
    };
    let join: Vec<String> = options.join.iter().map(|peer| quote(peer)).collect();
    let servers = match options.nodes.is_empty() {
        true => JOIN.replace("@JOIN@", &join.join(", ")),
        false => NODES.replace("@NODES@", &node_entries(&options.nodes)),
    };
    let text = TEMPLATE.replace("@KEY@", keys);
    let text = text.replace("@WITNESSES@", &families::witnesses(&options.nodes, None));
    let publish_max = options.chosen_publish_max().map(|count| format!("{PUBLISH_MAX}{count}"));
    let text = text.replace("@PUBLISH_MAX@", &publish_max.unwrap_or_default());
    text.replace("@NODE@", &node).replace("@SERVERS@", &servers)
}

/// The app's further setting in a large group, without its value.
const PUBLISH_MAX: &str = r#",
      "// publish_max": "How many servers are in DNS at a time. The others are spares. Raise it if the load needs more.",
      "publish_max": "#;

/// The part about the servers if `--nodes` is not given.
const JOIN: &str = r#""// join": "The addresses or host names of all servers, including this one. A server missing from this list can lose its DNS record.",
  "join": [@JOIN@],

  "// publish": "This server's addresses in DNS. Default: the address at which the other servers reach it. If no server lists an IPv6 address, the DNS handlers delete the name's AAAA records; set \"DNS_TYPES\": \"A\" in their env to keep them.",
  "//publish": ["203.0.113.10", "2001:db8::10"],"#;

/// The part about the servers if `--nodes` is given.
const NODES: &str = r#""// nodes": "All servers by host name, with their addresses in DNS. The others reach a server at its first one. If no server lists an IPv6 address, the DNS handlers delete the name's AAAA records; set \"DNS_TYPES\": \"A\" in their env to keep them.",
  "nodes": {
    @NODES@
  },"#;

const TEMPLATE: &str = include_str!("template.txt");

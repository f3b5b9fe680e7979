//! `init` without a site: a starter configuration to edit. `keygen`: a gossip key.

use core::net::IpAddr;

use crate::config::{Config, address};
use crate::driver::disk::files::INSTALL_HANDLERS;
use crate::text::typed;
use crate::wire::base64;

/// The servers of `--nodes`, with their addresses.
pub type Nodes = Vec<(String, Vec<IpAddr>)>;

/// Parses entries such as `fra1=203.0.113.10`. A name may come again with another address.
pub fn nodes(entries: &[String]) -> Result<Nodes, String> {
    let mut nodes = Nodes::new();
    for entry in entries {
        let wrong = |why: String| format!("--nodes {}: {why}", typed(entry));
        let (name, addr) = entry
            .split_once('=')
            .ok_or_else(|| wrong("write NAME=ADDRESS, and repeat the name for a second address".into()))?;
        address::node_name(name).map_err(wrong)?;
        let addr = address::public_ip(addr).map_err(wrong)?;
        if nodes.iter().any(|(_, addrs)| addrs.contains(&addr)) {
            return Err(wrong("this address is listed twice".into()));
        }
        match nodes.iter_mut().find(|(known, _)| known == name) {
            Some((_, addrs)) => addrs.push(addr),
            None => nodes.push((name.into(), vec![addr])),
        }
    }
    Ok(nodes)
}

/// Returns a valid, commented configuration with a fresh key, or says which options would make it invalid. `node`
/// defaults to the host name.
pub fn init(node: Option<&str>, join: &[String], nodes: &Nodes) -> Result<String, String> {
    valid(file(node, join, nodes, &keygen(None)?))
}

pub fn quote(text: &str) -> String {
    serde_json::to_string(&serde_json::Value::from(text)).unwrap_or_default()
}

/// The lines inside `"nodes": { }`.
pub fn entries(nodes: &Nodes) -> String {
    let entry = |(name, addrs): &(String, Vec<IpAddr>)| {
        let addrs: Vec<String> = addrs.iter().map(|addr| format!("\"{addr}\"")).collect();
        format!("\"{name}\": {{ \"publish\": [{}] }}", addrs.join(", "))
    };
    nodes.iter().map(entry).collect::<Vec<_>>().join(",\n    ")
}

/// Returns `text` if it is a valid configuration.
pub fn valid(text: String) -> Result<String, String> {
    let Err(problems) = Config::parse(&text, "fra1", Ok(()), &mut |_| Ok(String::new())) else {
        return Ok(text);
    };
    let lines: Vec<String> = problems.iter().map(|it| format!("\n  {}: {}", it.path, it.text)).collect();
    Err(format!("these options would make an invalid file:{}", lines.concat()))
}

fn file(node: Option<&str>, join: &[String], nodes: &Nodes, key: &str) -> String {
    let node = match node {
        Some(node) => format!("\"node\": {},", quote(node)),
        None => "\"//node\": \"fra1\",".into(),
    };
    let join: Vec<String> = join.iter().map(|peer| quote(peer)).collect();
    let servers = match nodes.is_empty() {
        true => JOIN.replace("@JOIN@", &join.join(", ")),
        false => NODES.replace("@NODES@", &entries(nodes)),
    };
    TEMPLATE
        .replace("@INSTALL@", INSTALL_HANDLERS)
        .replace("@NODE@", &node)
        .replace("@SERVERS@", &servers)
        .replace("@KEY@", &quote(key))
}

const JOIN: &str = r#""// join": "The addresses or host names of all servers, including this one. A server missing from this list can lose its DNS record.",
  "join": [@JOIN@],

  "// publish": "This server's addresses in DNS. Default: the address at which the other servers reach it. If no server lists an IPv6 address, the DNS handlers delete the name's AAAA records; set \"DNS_TYPES\": \"A\" in their env to keep them.",
  "//publish": ["203.0.113.10", "2001:db8::10"],"#;

const NODES: &str = r#""// nodes": "All servers by host name, with their addresses in DNS. The others reach a server at its first one. If no server lists an IPv6 address, the DNS handlers delete the name's AAAA records; set \"DNS_TYPES\": \"A\" in their env to keep them.",
  "nodes": {
    @NODES@
  },"#;

const TEMPLATE: &str = r#"{
  "// picored": "Keys that begin with // are comments. Test this file with `picored check-config`. It contains a secret key: chmod 600.",

  "// node": "This server's name in the cluster. Default: the host name.",
  @NODE@

  @SERVERS@

  "// keys": "Gossip keys, the same on all servers. The first one encrypts; all of them decrypt.",
  "keys": [@KEY@],

  "apps": {
    "web": {
      "// checks": "All must pass. This one requests the page from the local web server, whatever DNS says. A redirect counts as a failure. Other kinds: {\"tcp\": \"127.0.0.1:5432\"}, {\"unix\": \"/run/app.sock\"}, {\"exec\": [\"/path/program\", \"argument\"]}",
      "checks": [{ "https": "https://www.example.com/" }],
      "// verify": "If picored stops answering on a server, the others repeat the check at this port. The server stays in DNS as long as it answers.",
      "verify": "tcp://{addr}:443",
      "// without HTTPS": "Remove checks and verify above, and remove the // from the next two lines.",
      "//checks": [{ "http": "http://127.0.0.1:80/", "host": "www.example.com" }],
      "//verify": "tcp://{addr}:80",
      "// outside": "The other servers test the verify endpoint at this interval, and take this server out of DNS if they cannot reach it. \"warn\" only reports that.",
      "//outside": "60s",
      "// fastinter": "Checks run every 10s, and at this pace once one has failed. Three failures in a row take the server out, so a restart may last twice this long. Raise it if restarts take longer.",
      "fastinter": "3s",
      "timeout": "5s",
      "rise": 2
    }
  },

  "safety": {
    "// witness": "Endpoints outside the cluster, such as public resolvers. A server that is left alone changes DNS only if it can reach one, because otherwise it may be cut off itself. Two servers need a witness, and so does the last of three.",
    "//witness": ["tcp://1.1.1.1:53", "tcp://9.9.9.9:53"]
  },

  "// handlers": "If /etc/picored/handlers is missing: @INSTALL@.",
  "handlers": {
    "dns": {
      "// run": "One node runs this with the addresses to publish whenever they change. Also shipped: cloudflare, desec, digitalocean, gandi, hetzner, powerdns, and lexicon for others.",
      "run": ["/etc/picored/handlers/nsupdate"],
      "mode": "sync",
      "apps": ["web"],
      "retest": "1d",
      "env": { "DNS_SERVER": "192.0.2.53", "DNS_ZONE": "example.com", "DNS_NAME": "www.example.com." },
      "// env_file": "NAME=value lines for secrets, such as a TSIG key; chmod 600.",
      "//env_file": "/etc/picored/dns.env"
    },
    "//mail": {
      "run": ["/etc/picored/handlers/mail", "root"],
      "mode": "event",
      "quorum": "off",
      "group": "20s",
      "remind": "1d"
    }
  },

  "// log": "Without a file the log goes to stderr, which is discarded under cron. One old file is kept.",
  "log": { "file": "/var/log/picored.log", "level": "info", "max_size": "1MiB" }
}
"#;

/// A key in base64: 32 random bytes, or the bytes of `from_raw`, as the original PicoRed's
/// configuration had them (16, 24 or 32 characters).
pub fn keygen(from_raw: Option<&str>) -> Result<String, String> {
    if let Some(raw) = from_raw {
        return match raw.len() {
            16 | 24 | 32 => Ok(base64::encode(raw.as_bytes())),
            n => Err(format!("the raw key is {n} bytes long; keys have 16, 24 or 32")),
        };
    }
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| format!("the kernel gave no random bytes: {error}"))?;
    Ok(base64::encode(&bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Config {
        let parsed = Config::parse(text, "host1", Ok(()), &mut |_| Err("no file".into()));
        parsed.unwrap_or_else(|problems| panic!("{problems:?}\n{text}"))
    }

    /// Returns the starter file with the example domain replaced.
    fn init(node: Option<&str>, join: &[String]) -> String {
        super::init(node, join, &Nodes::new()).unwrap().replace("example.com", "tiny.test")
    }

    #[test]
    fn init_prints_a_valid_configuration_with_placeholders() {
        let config = parse(&super::init(None, &[], &Nodes::new()).unwrap());
        let [note] = config.notes.as_slice() else { panic!("{:?}", config.notes) };
        assert_eq!(note.path, "apps.web.checks[0].https");
        assert!(note.text.contains("example.com, and so do 2 more places: write your own"), "{}", note.text);
        let config = parse(&init(None, &[]));
        assert_eq!(config.agent.membership.node.as_ref(), "host1");
        assert_eq!((config.agent.apps.len(), config.agent.handlers.len()), (1, 1));
        assert_eq!(config.notes, []);
        // The two alternative lines are for sites without HTTPS.
        let plain = init(None, &[]).replace("\"checks\"", "\"// c\"").replace("\"verify\"", "\"// v\"");
        let plain = parse(&plain.replace("\"//checks\"", "\"checks\"").replace("\"//verify\"", "\"verify\""));
        assert_eq!((plain.agent.apps[0].check.checks.len(), plain.notes), (1, vec![]));
        // With the suggested witness, a cluster of two causes no warning.
        let text = init(None, &["198.51.100.7".into()]);
        let notes = |text: &str| parse(text).notes.into_iter().map(|note| note.path).collect::<Vec<_>>();
        assert_eq!(notes(&text), ["safety.witness"]);
        assert_eq!(notes(&text.replace("\"//witness\"", "\"witness\"")), [""; 0]);
        assert_eq!(config.log.file.as_deref(), Some("/var/log/picored.log"));
        let config = parse(&init(Some("fra1"), &["198.51.100.7".into(), "par1.example.net".into()]));
        assert_eq!(config.agent.membership.node.as_ref(), "fra1");
        assert_eq!(config.agent.membership.join.len(), 2);
    }

    #[test]
    fn init_writes_one_file_for_all_nodes() {
        let list = |text: &str| nodes(&text.split(',').map(str::to_owned).collect::<Vec<_>>());
        let all = list("host1=203.0.113.10,par1=198.51.100.7,host1=2001:db8::10").unwrap();
        let config = parse(&super::init(None, &[], &all).unwrap());
        assert_eq!((config.agent.publish, config.agent.membership.join.len()), (all[0].1.clone(), 2));
        assert_eq!((all[0].1.len(), config.advertise), (2, "203.0.113.10:7946".parse().ok()));
        for wrong in
            ["203.0.113.10", "a b=203.0.113.10", "fra1=fra1", "a=192.0.2.1,b=192.0.2.1", "=192.0.2.1"]
        {
            assert!(list(wrong).unwrap_err().starts_with("--nodes "), "{wrong}");
        }
    }

    #[test]
    fn options_that_would_make_an_invalid_file_are_refused() {
        let twice = ["192.0.2.1".to_owned(), "192.0.2.1".to_owned()];
        for (node, join, key) in [
            (Some("a b"), &[][..], "node:"),
            (None, &["a b".to_owned()], "join[0]:"),
            (None, &twice, "join[1]:"),
        ] {
            let error = super::init(node, join, &Nodes::new()).unwrap_err();
            assert!(error.contains(key), "{error}");
        }
    }

    #[test]
    fn keys_are_fresh_or_the_raw_ones() {
        let (a, b) = (keygen(None).unwrap(), keygen(None).unwrap());
        assert_ne!(a, b);
        assert_eq!(base64::decode(&a).map(|key| key.len()), Some(32));
        assert_eq!(keygen(Some("0123456789abcdef")).unwrap(), "MDEyMzQ1Njc4OWFiY2RlZg==");
        assert!(keygen(Some("short")).unwrap_err().contains("5 bytes"));
    }
}

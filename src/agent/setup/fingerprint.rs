//! The tag `t.file`: short hashes of the settings that decide what is published, so that nodes notice a file that differs.
//!
//! The tag is a list of words: `h/HANDLER/HASH` for a shared handler, `n/HANDLER/HASH` for its DNS names, and
//! `a/APP/HASH` for an app. Other versions compare them, so what goes into a hash must never change. No secret goes
//! into one.

use core::net::Ipv4Addr;

use crate::agent::OwnApp;
use crate::delivery::{Config, Delivery};
use crate::encoding::hash::Fnv;
use crate::encoding::names::names;
use crate::membership::Member;
use crate::safety::{AllDown, AppPolicy, MinUp};
use crate::tags::Name;

names! {
    /// What a hash covers.
    #[derive(PartialOrd, Ord)]
    pub enum HashedPart {
        /// A handler's program, mode and apps.
        Handler = "h",
        /// The DNS names that a handler writes.
        DnsNames = "n",
        /// The settings that decide which of an app's servers are published.
        Policy = "a",
    }
}

/// Nodes whose settings differ from those of most others.
pub struct SettingDifference<'a> {
    pub part: HashedPart,
    /// The handler or the app.
    pub name: &'a str,
    /// The nodes that differ.
    pub nodes: Vec<&'a str>,
    /// One of the nodes that have the most common settings.
    pub other: &'a str,
}

/// The value of this node's tag. It is empty if the node has no shared job and no app with spares.
pub fn tag(apps: &[OwnApp], delivery: &Delivery) -> String {
    let mut words = String::new();
    let mut add = |part: HashedPart, name: &str, text: String| {
        words += &format!("{part}/{name}/{:x} ", short_hash(&text));
    };
    let shared = || delivery.configs().filter(|config| config.mode.publishes() && config.place.is_one());
    for config in shared() {
        let program = config.run.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
        add(
            HashedPart::Handler,
            &config.name,
            format!("{program} {} {}", config.mode, config.apps.join(" ")),
        );
        if let Some(text) = dns_names(config) {
            add(HashedPart::DnsNames, &config.name, text);
        }
    }
    for own in apps {
        let name = own.name();
        if own.policy.publish_limit.is_some() || shared().any(|config| config.has_app(name)) {
            add(HashedPart::Policy, name, policy(&own.policy));
        }
    }
    // Remove the last space.
    words.pop();
    words
}

/// A hash of 16 bits.
fn short_hash(text: &str) -> u32 {
    let hash = Fnv::start().write(text.as_bytes()).hash();
    (hash ^ (hash >> 16)) & 0xffff
}

/// Whether the member writes this handler's DNS names with a handler of another name.
pub fn has_names_of(member: &Member, config: &Config) -> bool {
    // The text begins with `;` if the handler has no `DNS_NAME`.
    let Some(names) = dns_names(config).filter(|names| !names.starts_with(';')) else { return false };
    let hash = format!("{:x}", short_hash(&names));

    member.tags().get(Name::Fingerprint).unwrap_or_default().split(' ').any(|word| {
        let mut fields = word.split('/');
        // Look for a word `n/HANDLER/HASH` with another handler and the same hash.
        fields.next() == Some(HashedPart::DnsNames.as_str())
            && fields.next() != Some(&config.name)
            && fields.next() == Some(&hash)
    })
}

/// The handler's `DNS_NAME`, `DNS_ZONE` and `DNS_TYPES`, each followed by `;`. The words of each are sorted, in lower
/// case and without a final dot. `None` if one of the three is in `env_file`, whose values are secrets.
fn dns_names(config: &Config) -> Option<String> {
    let mut text = String::new();
    for (variable, default) in [("DNS_NAME", ""), ("DNS_ZONE", ""), ("DNS_TYPES", "A AAAA")] {
        if config.secrets.iter().any(|name| **name == *variable) {
            return None;
        }
        let value = config.env.iter().find(|(name, value)| **name == *variable && !value.is_empty());
        let value = value.map_or(default, |(_, value)| value).to_ascii_lowercase();
        let mut words: Vec<&str> = value.split_whitespace().map(|word| word.trim_end_matches('.')).collect();
        words.sort_unstable();
        text = text + &words.join(" ") + ";";
    }
    Some(text)
}

/// The text that is hashed for an app's settings.
fn policy(policy: &AppPolicy) -> String {
    let min_up = match policy.min_up {
        MinUp::Count(count) => count.to_string(),
        MinUp::Percent(percent) => format!("{percent}%"),
    };
    let all_down = match &policy.all_down {
        // Older versions do not tell these two apart.
        AllDown::Best | AllDown::Keep => "keep".into(),
        AllDown::All => "all".into(),
        AllDown::Empty => "empty".into(),
        AllDown::Fallback(addrs) => addrs.iter().map(|addr| format!("{addr} ")).collect::<String>(),
    };
    // Only the port of `verify` is hashed, because the path of its request may hold a token. Any address will do to get
    // the port.
    let verify = policy.verify.as_ref().and_then(|it| it.target(Ipv4Addr::UNSPECIFIED.into()).addr());
    let port = verify.map_or(0, |addr| addr.port());
    let limit = policy.publish_limit.as_ref().map(|it| format!("{} {}", it.publish_max, it.prefer.join(" ")));
    let (hold_up, outside) = (policy.hold_up.as_millis() as u64, policy.outside.is_some_and(|it| it.removes));
    let standby = if policy.has_read_only_standby() { ";read-only" } else { "" };
    // What is copied to the standbys.
    let copied = policy.copied().join(" ");
    format!("{min_up};{all_down};{port};{hold_up};{outside};{}{standby}{copied}", limit.unwrap_or_default())
}

/// Compares the running members. Each handler and app is compared only among the members that announce a hash for it.
pub fn differences<'a>(members: impl Iterator<Item = &'a Member>) -> Vec<SettingDifference<'a>> {
    let mut all = Vec::new();
    for member in members.filter(|member| member.state.is_running() && member.heard) {
        for word in member.tags().get(Name::Fingerprint).unwrap_or_default().split(' ') {
            if let [part, name, hash] = word.split('/').collect::<Vec<_>>()[..] {
                all.push(AnnouncedHash { part, name, hash, node: &member.name });
            }
        }
    }
    all.sort_unstable();
    all.chunk_by(|a, b| (a.part, a.name) == (b.part, b.name)).filter_map(difference).collect()
}

/// One word of a member's tag. The order of the fields is the sort order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AnnouncedHash<'a> {
    part: &'a str,
    name: &'a str,
    hash: &'a str,
    node: &'a str,
}

/// Finds the nodes that differ from the most common of `hashes`, which are sorted and all cover the same setting.
fn difference<'a>(hashes: &[AnnouncedHash<'a>]) -> Option<SettingDifference<'a>> {
    let usual = &hashes.chunk_by(|a, b| a.hash == b.hash).max_by_key(|group| group.len())?[0];
    let nodes: Vec<&str> = hashes.iter().filter(|one| one.hash != usual.hash).map(|one| one.node).collect();
    if nodes.is_empty() {
        return None;
    }
    Some(SettingDifference {
        part: HashedPart::parse(usual.part)?,
        name: usual.name,
        nodes,
        other: usual.node,
    })
}

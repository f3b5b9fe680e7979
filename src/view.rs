//! Reads the states and addresses of apps from the members' tags.
//!
//! The tag `a.APP` has an app's state, and `p.APP` the addresses to publish for it. If `p.APP` is missing, the node's
//! default addresses in the tag `p` count, and if that is missing too, its gossip address. A member's tag `m.NODE`
//! lists the apps that it has put into maintenance on the node NODE. This file also makes the values of `p` and
//! `p.APP`.

use core::net::IpAddr;

use crate::check::AppState;
use crate::collections::sorted_set;
use crate::limits::ADDRESSES_PER_INSTANCE_MAX;
use crate::membership::Member;
use crate::tags::Name;

/// The nodes on which `member` has put `app` into maintenance, by its `m.NODE` tags. Each item is such a node's name,
/// and then `member`'s own name.
pub fn withdrawn_by<'a>(app: &'a str, member: &'a Member) -> impl Iterator<Item = (&'a str, &'a str)> {
    let covering = member.tags().each(Name::Maint).filter(move |(_, value)| lists_app(value, app));
    covering.map(|(node, _)| (node, &*member.name))
}

/// Whether a list of apps with commas, such as the value of `m.NODE`, includes `app`. A `*` stands for all apps.
pub fn lists_app(value: &str, app: &str) -> bool {
    value.split(',').map(str::trim).any(|name| name == "*" || name == app)
}

/// The address that a member seems to have moved to: it no longer answers at its advertised one, but its pings come from
/// this one.
///
/// Both must be of the same family, and both public or both private. If a public member's pings come from a private
/// address, that is only a proxy on the way.
pub fn new_address(member: &Member) -> Option<IpAddr> {
    let (new, old) = (member.seen_at?, member.addr.ip().to_canonical());
    let is_alike = new.is_ipv4() == old.is_ipv4() && is_private(new) == is_private(old);
    if is_alike { Some(new) } else { None }
}

/// Returns an app's addresses on a node: `p.APP`, or else the node's default.
pub fn app_addresses(member: &Member, app: &str) -> Vec<IpAddr> {
    let tagged =
        member.tags().get(Name::PublishApp(app)).map(parse_addresses).filter(|addrs| !addrs.is_empty());
    tagged.unwrap_or_else(|| published_by(member))
}

/// Returns a node's default addresses: `p`, or else its gossip address.
pub fn published_by(member: &Member) -> Vec<IpAddr> {
    let tagged = member.tags().get(Name::Publish).map(parse_addresses).filter(|addrs| !addrs.is_empty());
    tagged.unwrap_or_else(|| vec![member.addr.ip().to_canonical()])
}

/// The value of the tag `p` by which a node asks that its private gossip address is not published. A node announces
/// this value if it has no `publish` setting while other servers publish public addresses.
pub const UNSET: &str = "unset";

/// Whether a member has no `publish` setting for `app`. It says so with [`UNSET`].
///
/// A member that has not seen the others yet does not announce that, so one with neither `p` nor `p.APP` needs a guess. `is_published` says
/// whether its address is in DNS already. If so, that is taken as intended. Otherwise the member counts as lacking the
/// setting.
pub fn lacks_publish(member: &Member, app: &str, is_published: bool) -> bool {
    let tags = member.tags();
    !tags.has(Name::PublishApp(app)) && tags.get(Name::Publish).map_or(!is_published, |value| value == UNSET)
}

/// Whether any of the addresses can be reached from the internet.
pub fn has_public(addrs: &[IpAddr]) -> bool {
    !addrs.iter().all(|addr| is_private(*addr))
}

/// The value of `a.APP` while a check cannot be started.
pub const UNTRIED: &str = "untried";

/// Parses the value of an `a.APP` tag. Returns the state, and whether an operator has forced it, as in `down!`. Returns
/// `None` for an unrecognized state.
pub fn parse_state(value: &str) -> Option<(AppState, bool)> {
    if value == UNTRIED {
        return Some((AppState::Unknown, false));
    }
    let state = AppState::parse(value.trim_suffix('!'))?;
    Some((state, value.ends_with('!')))
}

/// Whether the address is unreachable from the internet.
pub fn is_private(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            // 100.64.0.0/10 is for providers' NAT (RFC 6598).
            let shared = ip.octets()[0] == 100 && ip.octets()[1] & 0xC0 == 64;
            ip.is_private() || ip.is_loopback() || ip.is_link_local() || shared
        }
        IpAddr::V6(ip) => ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local(),
    }
}

/// Parses comma-separated addresses and skips invalid ones.
pub fn parse_addresses(value: &str) -> Vec<IpAddr> {
    let parsed = value.split(',').filter_map(|part| part.trim().parse::<IpAddr>().ok());
    let mut addrs =
        sorted_set(parsed.map(|addr| addr.to_canonical()).take(ADDRESSES_PER_INSTANCE_MAX).collect());
    // Spare capacity would add up, because such a list is kept for each instance.
    addrs.shrink_to_fit();
    addrs
}

/// The value of a `p` or `p.APP` tag that announces the addresses in `publish`. `default` has the addresses that the
/// other nodes assume without the tag.
///
/// It is `None` if there are no addresses, or if they equal the default. But a private address other than loopback is
/// always announced, to show that the operator has intended it (see [`lacks_publish`]).
pub fn publish_tag(publish: &[IpAddr], default: &[IpAddr]) -> Option<String> {
    let publish = sorted_set(publish.to_vec());
    let is_explicit = publish.iter().any(|addr| is_private(*addr) && !addr.is_loopback());
    if publish.is_empty() || (!is_explicit && publish == sorted_set(default.to_vec())) {
        return None;
    }
    Some(publish.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(","))
}

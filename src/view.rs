//! Reads the states and addresses of apps from the members' tags.
//!
//! The tag `a.APP` has an app's state, and `p.APP` the addresses to publish for it. Without that, the node's `p` counts,
//! and without that its gossip address. `m.NODE` lists the apps that the member has put into maintenance on another node.

use core::net::IpAddr;

use crate::check::AppState;
use crate::collections::sorted_set;
use crate::limits::ADDRESSES_PER_INSTANCE_MAX;
use crate::membership::Member;
use crate::tags::Name;

/// Returns the nodes where `member`'s `m.NODE` tags put `app` into maintenance. Each is paired with
/// `member`'s name.
pub fn withdrawn_by<'a>(app: &'a str, member: &'a Member) -> impl Iterator<Item = (&'a str, &'a str)> {
    let covering = member.tags().each(Name::Maint).filter(move |(_, value)| lists_app(value, app));
    covering.map(|(node, _)| (node, &*member.name))
}

/// Whether the value of an `m.NODE` tag covers `app`.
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

/// The value of `p` by which a node asks that its private gossip address is not published. It announces that if it has no
/// `publish` setting, while other servers publish public addresses. Older versions ignore the value, because it is not an
/// address.
pub const UNSET: &str = "unset";

/// Whether a member has no `publish` setting for `app`. It says so with [`UNSET`].
///
/// Older versions do not announce that, so a member with neither tag is judged by `is_published`. If its address is in DNS
/// already, that is taken as intended.
pub fn lacks_publish(member: &Member, app: &str, is_published: bool) -> bool {
    let tags = member.tags();
    !tags.has(Name::PublishApp(app)) && tags.get(Name::Publish).map_or(!is_published, |value| value == UNSET)
}

pub fn has_public(addrs: &[IpAddr]) -> bool {
    !addrs.iter().all(|addr| is_private(*addr))
}

/// The value of `a.APP` while a check cannot be started. Older versions read it as `unknown`.
pub const UNTRIED: &str = "untried";

/// Parses an `a.APP` tag into the state, and whether an operator has forced it, which a `!` at the end shows. Returns
/// `None` for an unrecognized state.
pub fn parse_state(value: &str) -> Option<(AppState, bool)> {
    if value == UNTRIED {
        return Some((AppState::Unknown, false));
    }
    let state = AppState::parse(value.strip_suffix('!').unwrap_or(value))?;
    Some((state, value.ends_with('!')))
}

/// Whether the address is unreachable from the internet.
pub fn is_private(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            let shared = ip.octets()[0] == 100 && ip.octets()[1] & 0xC0 == 64; // RFC 6598
            ip.is_private() || ip.is_loopback() || ip.is_link_local() || shared
        }
        IpAddr::V6(ip) => ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local(),
    }
}

/// Parses comma-separated addresses and skips invalid ones.
fn parse_addresses(value: &str) -> Vec<IpAddr> {
    let parsed = value.split(',').filter_map(|part| part.trim().parse::<IpAddr>().ok());
    let mut addrs =
        sorted_set(parsed.map(|addr| addr.to_canonical()).take(ADDRESSES_PER_INSTANCE_MAX).collect());
    // Each server of each app keeps such a list.
    addrs.shrink_to_fit();
    addrs
}

/// Returns the value of a `p` or `p.APP` tag, or `None` if the default makes it redundant. Private addresses
/// are always announced, to show that they are intended (see [`lacks_publish`]).
pub fn publish_tag(publish: &[IpAddr], default: &[IpAddr]) -> Option<String> {
    let publish = sorted_set(publish.to_vec());
    let is_explicit = publish.iter().any(|addr| is_private(*addr) && !addr.is_loopback());
    if publish.is_empty() || (!is_explicit && publish == sorted_set(default.to_vec())) {
        return None;
    }
    Some(publish.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(","))
}

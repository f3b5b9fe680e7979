//! Finds the servers that can give this one a copy before its promotion: the primary, or a standby with newer data.
//!
//! Each member announces its data in a tag, its *position*: the term and serial, the time of its last copy, and a stage, which
//! says for example that it has no data.

use crate::control::{Member, Role};
use crate::safety::ranking::position::Position;
use crate::tags::Name;
use crate::tools::standby::site::StandbyApp;

/// The name of the primary, if that is another server which runs and has data.
pub fn running_primary<'a>(site: &StandbyApp<'_>, role: &'a Role, members: &[Member]) -> Option<&'a str> {
    let primary = role.primary.as_deref()?;
    let is_usable = members.iter().any(|member| member.name == primary && is_source(site, member));
    if is_usable { Some(primary) } else { None }
}

/// Finds the running server with the newest copy, if that is newer than the one here.
///
/// A standby announces the new serial when a copy begins, but the new time (`copied_at`) only when the copy is
/// complete. A higher serial alone may thus belong to a copy that has broken off. So both the serial and the time must
/// be newer.
pub fn newer_standby<'a>(site: &StandbyApp<'_>, members: &'a [Member]) -> Option<&'a str> {
    let own = position(site, members.iter().find(|member| member.is_self)?);
    let is_newer = |other: Position<'_>| {
        (other.term, other.serial) > (own.term, own.serial) && other.copied_at > own.copied_at
    };

    let newer = members.iter().filter(|member| is_source(site, member) && is_newer(position(site, member)));
    newer.max_by_key(|member| position(site, member).serial).map(|member| &*member.name)
}

/// Whether a member is another server that runs and has data to give.
fn is_source(site: &StandbyApp<'_>, member: &Member) -> bool {
    let is_running = member.state.known().is_some_and(|state| state.is_running());
    is_running && !member.is_self && !position(site, member).stage.lacks_data()
}

/// Reads the member's position for this app from its tags.
fn position<'a>(site: &StandbyApp<'_>, member: &'a Member) -> Position<'a> {
    Position::parse(member.tags.get(&Name::Position(site.app).to_string()).map_or("", String::as_str))
}

//! The outages of whole sites. `safety::ranking::site` judges a site; this file only turns its state into events.
//!
//! A site has at most one open *alarm*, `site-down` or `site-overloaded`, and `site-recovered` ends it. In a large
//! group it can also have the alarm `spares-low`, which `spares-recovered` ends.

use super::Outages;
use super::causes::{Causes, announced_cause, without_count};
use crate::check::attempt::Unexpected;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::{MISSING_TEXT, Occurrence, Outage, UNEXPECTED_STATUS, one_line};
use crate::delivery::inputs::world::{AppDecision, World};
use crate::safety::ranking::site::SiteState;
use crate::safety::ranking::{Instance, Verdict};
use crate::tags::Name;

impl Outages {
    /// Opens or updates the site's outage. Returns its alarm if that says something new.
    pub(super) fn review_site(&mut self, world: &World<'_>, app: &AppDecision) -> Option<Occurrence> {
        let kind = state_of_site(world, app)?;
        let why = match kind {
            EventKind::SiteDown => why_down(world, app),
            EventKind::SiteOverloaded => why_overloaded(world, app).unwrap_or("some checks fail".into()),
            _ => return None,
        };

        // The servers may answer, but not as the check expects. That case has its own *key*, the value
        // that identifies an alarm's cause. If they then stop answering altogether, the key changes, and the alarm is
        // sent again.
        let key = match app.unexpected() {
            Some(Unexpected::Text) => MISSING_TEXT,
            Some(Unexpected::Status) => UNEXPECTED_STATUS,
            None => "",
        };
        let outage =
            Outage { why: one_line(&why), key: key.into(), since: world.unix_now, ..Outage::default() };
        self.raise(world, Occurrence { outage: Some(outage), ..Occurrence::of_site(kind, &app.name) })
    }

    /// Opens the outage of a site that is low on spares. Returns its alarm if that is new.
    pub(super) fn review_spares(&mut self, world: &World<'_>, app: &AppDecision) -> Option<Occurrence> {
        let kind = state_of_spares(world, app).filter(|kind| kind.is_alarm())?;
        let spares = app.spares?;

        let why = format!("healthy spare servers: {} of {}", spares.healthy(), spares.total);
        let outage = Outage { why: why.into(), since: world.unix_now, ..Outage::default() };
        self.raise(world, Occurrence { outage: Some(outage), ..Occurrence::of_site(kind, &app.name) })
    }

    /// What is true now about the site of `subject`: its open alarm, or that alarm's recovery. `None` if this node cannot
    /// tell. The alarm also ends when no running server has the app any more.
    pub(super) fn current_of_site(&self, world: &World<'_>, subject: &Occurrence) -> Option<Occurrence> {
        let name = subject.app_name();
        let is_about_outage = subject.kind.is_about_site_outage();
        let kind = match world.app(name) {
            Some(app) if is_about_outage => state_of_site(world, app)?,
            Some(app) => state_of_spares(world, app)?,
            None if a_peer_has(world, name) => return None,
            None if is_about_outage => EventKind::SiteRecovered,
            None => EventKind::SparesRecovered,
        };

        if kind.is_alarm() {
            self.alarm_about(subject).cloned()
        } else {
            Some(Occurrence::of_site(kind, name))
        }
    }
}

/// The event that describes the site's state. `None` leaves the alarm as it is, so a maintenance of all servers neither
/// raises nor ends one.
fn state_of_site(world: &World<'_>, app: &AppDecision) -> Option<EventKind> {
    match app.site {
        SiteState::Well | SiteState::Degraded => Some(EventKind::SiteRecovered),
        SiteState::Overloaded => Some(EventKind::SiteOverloaded),
        SiteState::Down if has_visitors(world, app) => Some(EventKind::SiteDown),
        SiteState::Down | SiteState::Maintenance | SiteState::Unknown => None,
    }
}

/// The event that describes the site's spares. `None` leaves the alarm as it is. That is so while the spares are neither
/// low nor plenty, while this node may be cut off, and while the site has a worse problem.
fn state_of_spares(world: &World<'_>, app: &AppDecision) -> Option<EventKind> {
    if world.may_act.is_err() || !matches!(app.site, SiteState::Well | SiteState::Degraded) {
        return None;
    }
    match app.spares {
        Some(spares) if spares.are_low() => Some(EventKind::SparesLow),
        Some(spares) if !spares.are_plenty() => None,
        _ => Some(EventKind::SparesRecovered),
    }
}

/// Whether the app is a site with visitors. If handlers publish other apps but not this one, this app only monitors
/// something, such as the free space on the disks.
fn has_visitors(world: &World<'_>, app: &AppDecision) -> bool {
    app.has_jobs || !world.apps.iter().any(|other| other.has_jobs)
}

fn a_peer_has(world: &World<'_>, app: &str) -> bool {
    world.others().any(|member| member.state.is_running() && member.tags().has(Name::App(app)))
}

/// The distinct causes of the site's servers, such as `HTTP 502; not reachable`. Servers that have left or are in
/// maintenance do not count.
fn why_down(world: &World<'_>, app: &AppDecision) -> String {
    let mut causes = Causes::default();
    for server in app.instances.iter().filter(|server| server.is_in_service()) {
        causes.add_once(without_count(&why_server_is_down(world, app, server)));
    }
    causes.text()
}

/// The cause that the server's own checks give, or else `not reachable`.
fn why_server_is_down(world: &World<'_>, app: &AppDecision, server: &Instance) -> String {
    let status = app.status(server);
    // The server's checks explain the failure if its node is still in contact and its verdict is not `Well`. `fault` is
    // set if other nodes have found the server silent or unreachable.
    let is_by_checks = status.is_heard() && status.verdict != Verdict::Well && server.fault.is_none();

    match world.member(&server.node) {
        Some(member) if is_by_checks => Causes::of_app(world, member, &app.name).text(),
        _ => "not reachable".into(),
    }
}

/// The cause of an overload, with one server as an example: `par1 fails 30 % of its checks: HTTP 502`.
fn why_overloaded(world: &World<'_>, app: &AppDecision) -> Option<String> {
    let server = app.instances.iter().find(|server| app.status(server).verdict.fails_some_requests())?;
    let cause = announced_cause(world, world.member(&server.node)?, &app.name)?;
    Some(format!("{} {cause}", server.node))
}

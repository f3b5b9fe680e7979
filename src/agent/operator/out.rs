//! Which servers are out, and since when. `rolling.rs` gives no turn beside such a server.

use std::rc::Rc;

use crate::agent::Agent;
use crate::check::AppState;
use crate::delivery::inputs::tag;
use crate::membership::{Member, State};
use crate::safety::ranking::Fault;
use crate::tags::Name;
use crate::time::Instant;
use crate::view;

/// Since when each server has been out without a break, sorted by name.
pub type OutSince = Vec<(Rc<str>, Instant)>;

/// Why a server is out. A later variant takes precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Out<'a> {
    /// An app has no check result, so the server counts as it did before.
    Unknown,
    /// This app is published by a handler, and is down or unreachable there.
    Down(&'a str),
    Failed,
    /// It has the turn, but no app to put into maintenance.
    Turn,
    Maintenance(&'a str),
}

impl Agent {
    /// The members that run picored and have not left, including this node.
    pub(super) fn servers(&self) -> impl Iterator<Item = &Member> {
        self.membership.members().filter(|it| it.state != State::Left && it.tags().has(Name::Version))
    }

    /// Runs in every pass.
    pub(crate) fn note_servers_out(&mut self, now: Instant) {
        let since_of = |(member, out): (&Member, Out<'_>)| {
            let before = self.out_since(member);
            let since = match out {
                Out::Unknown => before?,
                _ if member.state == State::Dead => before.unwrap_or(now).min(member.since),
                _ => before.unwrap_or(now),
            };
            Some((member.name.clone(), since))
        };
        self.operator.out_since = self.servers_out().into_iter().filter_map(since_of).collect();
    }

    pub(super) fn out_since(&self, member: &Member) -> Option<Instant> {
        let all = &self.operator.out_since;
        Some(all[all.binary_search_by(|(node, _)| node.cmp(&member.name)).ok()?].1)
    }

    /// This reads all members' tags, because other servers may have apps and handlers that are unknown here.
    pub(super) fn servers_out(&self) -> Vec<(&Member, Out<'_>)> {
        let published = self.published_apps();
        let running = self.membership.members().filter(|member| member.state.is_running());
        let withdrawn: Vec<(&str, &str)> =
            running.flat_map(|member| member.tags().each(Name::Maint)).collect();
        let why = |member| self.why_out(member, &published, &withdrawn);
        self.servers().filter_map(|member| Some((member, why(member)?))).collect()
    }

    /// The apps that a handler of any node publishes.
    pub(super) fn published_apps(&self) -> Vec<&str> {
        let mut apps: Vec<&str> = self.delivery.jobs().map(|(_, job)| &*job.app).collect();
        for (_, app) in self.servers().flat_map(tag::jobs_of) {
            apps.extend((!apps.contains(&app)).then_some(app));
        }
        apps
    }

    /// `withdrawn` has the name and the value of each `m.NODE` tag.
    fn why_out<'a>(
        &self,
        member: &'a Member,
        published: &[&str],
        withdrawn: &[(&str, &str)],
    ) -> Option<Out<'a>> {
        let is_withdrawn = |app: &str| {
            withdrawn.iter().any(|(node, apps)| **node == *member.name && view::lists_app(apps, app))
        };
        let is_unreachable = |app: &str| {
            let decision = self.decisions.iter().find(|decision| *decision.name == *app);
            let instance = decision.and_then(|decision| decision.instance(&member.name));
            instance.is_some_and(|instance| instance.fault == Some(Fault::Unreachable))
        };
        let state_of = |value| view::parse_state(value).map_or(AppState::Unknown, |(state, _)| state);
        let of_tag = |(app, value): (&'a str, &'a str)| match state_of(value) {
            state if state == AppState::Maint || is_withdrawn(app) => Some(Out::Maintenance(app)),
            _ if !published.contains(&app) => None,
            AppState::Unknown => Some(Out::Unknown),
            state => (state == AppState::Down || is_unreachable(app)).then_some(Out::Down(app)),
        };
        let of_apps = member.tags().each(Name::App).filter_map(of_tag).max();
        let turn = member.tags().has(Name::Until).then_some(Out::Turn);
        of_apps.max(turn).max((member.state == State::Dead).then_some(Out::Failed))
    }
}

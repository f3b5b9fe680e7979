//! Which servers are out, and since when. `obstacles.rs` makes the other servers wait for their turn while one is out.
//!
//! A server is out if it has failed, has the turn, or has an app in maintenance, or if a published app is down or
//! unreachable there. The time matters because a server that has been out for a day is no longer waited for.

use crate::agent::overriding::Overriding;
use crate::check::AppState;
use crate::delivery::inputs::tag;
use crate::membership::{Member, State};
use crate::safety::ranking::Fault;
use crate::tags::Name;
use crate::time::Instant;
use crate::view;

/// Why a server is out. A later variant takes precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Out<'a> {
    /// A published app has no check result there, as after a restart. The server then counts as out only if it was
    /// before.
    Unknown,
    /// This app is published by a handler, and is down or unreachable there.
    Down(&'a str),
    /// Gossip has declared the server failed.
    Failed,
    /// The server has the turn, but no app to put into maintenance.
    Turn,
    /// This app is in maintenance there.
    Maintenance(&'a str),
}

impl Overriding<'_> {
    /// Updates since when each server has been out. Runs in every pass.
    pub fn note_servers_out(&mut self, now: Instant) {
        let out = self.servers_out().into_iter();
        *self.out_since = out
            .filter_map(|(member, why)| Some((member.name.clone(), self.went_out_at(now, member, why)?)))
            .collect();
    }

    /// Since when a server that is out now counts as out.
    fn went_out_at(&self, now: Instant, member: &Member, why: Out<'_>) -> Option<Instant> {
        let before = self.out_since(member);
        match why {
            Out::Unknown => before,
            // A failed member has been out at least since it was declared failed.
            _ if member.state == State::Dead => Some(before.unwrap_or(now).min(member.since)),
            _ => Some(before.unwrap_or(now)),
        }
    }

    /// Since when `member` has been out, according to the last pass.
    pub fn out_since(&self, member: &Member) -> Option<Instant> {
        let all = &self.out_since;
        Some(all[all.binary_search_by(|(node, _)| node.cmp(&member.name)).ok()?].1)
    }

    /// The servers that are out, each with the reason. This reads all members' tags, because other servers may have
    /// apps and handlers that are unknown here.
    pub fn servers_out(&self) -> Vec<(&Member, Out<'_>)> {
        let published = self.published_apps();
        // The maintenances that nodes have set for other nodes, each as the name of that node and its list of apps.
        let running = self.facts.membership.members().filter(|member| member.state.is_running());
        let withdrawn: Vec<(&str, &str)> =
            running.flat_map(|member| member.tags().each(Name::Maint)).collect();
        let why = |member| self.why_out(member, &published, &withdrawn);
        self.facts.servers().filter_map(|member| Some((member, why(member)?))).collect()
    }

    /// The apps that a handler of any node publishes.
    pub fn published_apps(&self) -> Vec<&str> {
        let mut apps: Vec<&str> = self.facts.delivery.jobs().map(|(_, job)| &*job.app).collect();
        for (_, app) in self.facts.servers().flat_map(tag::jobs_of) {
            if !apps.contains(&app) {
                apps.push(app);
            }
        }
        apps
    }

    /// Why `member` is out, if it is. `published` names the apps that have a handler. `withdrawn` has the maintenances
    /// that nodes have set for other nodes, each as the name of that node and its list of apps.
    fn why_out<'a>(
        &self,
        member: &'a Member,
        published: &[&str],
        withdrawn: &[(&str, &str)],
    ) -> Option<Out<'a>> {
        let mut worst = None;
        for (app, value) in member.tags().each(Name::App) {
            let state = view::parse_state(value).map_or(AppState::Unknown, |(state, _)| state);
            let is_withdrawn =
                withdrawn.iter().any(|(node, apps)| **node == *member.name && view::lists_app(apps, app));

            let why = if state == AppState::Maint || is_withdrawn {
                Out::Maintenance(app)
            } else if !published.contains(&app) {
                continue;
            } else if state == AppState::Unknown {
                Out::Unknown
            } else if state == AppState::Down || self.is_unreachable(member, app) {
                Out::Down(app)
            } else {
                continue;
            };
            worst = worst.max(Some(why));
        }

        // This tag announces a turn.
        if member.tags().has(Name::Until) {
            worst = worst.max(Some(Out::Turn));
        }
        if member.state == State::Dead {
            worst = worst.max(Some(Out::Failed));
        }
        worst
    }

    /// Whether the last pass has found `app` unreachable on `member`.
    fn is_unreachable(&self, member: &Member, app: &str) -> bool {
        let decision = self.facts.decisions.iter().find(|decision| *decision.name == *app);
        let instance = decision.and_then(|decision| decision.instance(&member.name));
        instance.is_some_and(|instance| instance.fault == Some(Fault::Unreachable))
    }
}

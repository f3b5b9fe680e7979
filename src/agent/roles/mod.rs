//! Keeps this server's role up to date in each app that has a primary and read-only standbys, and raises the alarms about
//! it. The rules are in `safety/role/`, and `jobs.rs` starts the children that move the data.
//!
//! `Role::term` is set only while this server considers itself the primary.

pub mod copy_steps;
pub mod jobs;
pub mod own_copy;
pub mod vacancy;

use super::hand_over::alarms::AlarmChange;
use super::{Facts, OwnApp};
use crate::delivery::AppDecision;
use crate::safety::hand_over::takes_writes;
use crate::safety::ranking::publish_limit::Copying;
use crate::safety::role::RoleFacts;
use crate::time::{Instant, earliest};
use jobs::StandbyJobs;
use own_copy::Service;

/// The state of one alarm about an app, with its text for the operator.
pub struct RoleAlarm {
    pub text: String,
    pub change: AlarmChange,
}

/// Updates this server's role in each app. A newly requested promotion makes the next copy due at once.
pub fn review(now: Instant, facts: &Facts, can_save: bool, apps: &mut [OwnApp], jobs: &mut StandbyJobs) {
    for own in apps.iter_mut() {
        // The primary that the configuration names. An app without one, or without a standby, has no roles.
        let named = match own.policy.named_primary() {
            Some(named) if own.has_role() => named,
            _ => {
                own.role.clear();
                continue;
            }
        };
        let app = &*own.checks.config().name;
        let mut runs = facts.delivery.jobs_of(app).map(|(_, job)| job.last_success()).peekable();
        // When the last successful run for the app began here. Without a handler, a decision counts as published at
        // once.
        let published_at = if runs.peek().is_some() { runs.max().flatten() } else { Some(now) };

        let decision = facts.decisions.iter().find(|decision| *decision.name == *app);
        let is_needed = decision.is_some_and(|decision| decision.may_need(&facts.identity.node));
        // A server is called when the configuration has changed to name it as the primary, and its promotion is still
        // to come.
        let was_called = own.role.saved.is_called;
        own.role.update(&RoleFacts {
            now,
            unix_secs: facts.wall.unix_secs(now),
            me: &facts.identity.node,
            app,
            named,
            copying: own.policy.copying(),
            has_role_command: own.policy.role_command().is_some(),
            is_needed,
            membership: &facts.membership,
            may_act: facts.rules.may_act.is_ok(),
            has_majority: facts.rules.votes.has_majority(),
            can_save,
            published_at,
        });
        if own.role.saved.is_called && !was_called {
            jobs.copy_soon(now);
        }
    }
}

/// Raises and clears the alarms about a failing copy, lost writes and a missing primary.
pub fn report(now: Instant, unix_secs: u64, me: &str, own: &mut OwnApp, app: &AppDecision) -> Vec<RoleAlarm> {
    let mut alarms = Vec::new();
    // The alarm that the copy fails. On a server that copies no data, a pretended success ends any earlier
    // alarm.
    if !own.copies_data() {
        own.data_copy.handle_success();
    }
    let has_writes = app.instances.iter().any(takes_writes);
    own.data_copy.note_writes(unix_secs, has_writes);
    own.data_copy.update(now, own.copies_data() && has_writes);

    if !own.copies_data() {
        own.service = Service::default();
    } else if app.instance(me).is_some_and(|local| local.has_turn) {
        own.service.handle_own_turn(now);
    } else {
        own.service.update(now, app.stand_in().is_some_and(|standby| standby.node == me));
    }
    if let Some(change) = own.data_copy.poll_event() {
        let text = if change.kind.is_alarm() { &own.data_copy.cause } else { change.text };
        alarms.push(RoleAlarm { text: text.to_owned(), change });
    }

    // The alarm that this server had writes which the primary lacks. `place` is where it has saved them.
    if let Some((kind, place)) = own.data_copy.poll_lost_writes() {
        let change = AlarmChange { kind, text: "", is_news: kind.is_alarm() };
        alarms.push(RoleAlarm { text: place.to_owned(), change });
    }

    // The alarm that the app has no primary.
    own.vacancy.update(now, me, app);
    if let Some(change) = own.vacancy.poll_event() {
        let text = app.vacancy().map_or(change.text.into(), |vacancy| vacancy.to_string());
        alarms.push(RoleAlarm { text, change });
    }
    alarms
}

/// The next time at which a role or one of the alarms needs a pass.
pub fn deadline(apps: &[OwnApp]) -> Option<Instant> {
    let of_app = |own: &OwnApp| {
        earliest([own.role.next_deadline(), own.data_copy.next_deadline(), own.vacancy.next_deadline()])
    };
    earliest(apps.iter().map(of_app))
}

impl OwnApp {
    /// Whether this server is the app's primary or one of its read-only standbys.
    pub fn has_role(&self) -> bool {
        self.policy.has_read_only_standby() && self.checks.has_instance()
    }

    /// Whether this server is a standby of the app, and the setting `copy` says how it gets the data.
    pub fn copies_data(&self) -> bool {
        self.has_role() && self.role.term.is_none() && self.policy.copying() != Copying::Unknown
    }
}

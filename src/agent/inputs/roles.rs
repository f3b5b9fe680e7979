//! Keeps this server's role up to date in each app that has a primary and read-only standbys, and raises the alarms about
//! it. The rules are in `safety/role/`, and `standby_jobs.rs` starts the children that move the data.
//!
//! `Role::term` is set only while this server considers itself the primary. A *vacancy* is a time in which no server is.

use super::own_copy::Service;
use super::own_hand_over::AlarmChange;
use crate::agent::logging::event_text;
use crate::agent::{Agent, OwnApp};
use crate::safety::hand_over::takes_writes;
use crate::safety::ranking::backup::Copying;
use crate::safety::role::RoleFacts;
use crate::time::{Instant, earliest};

/// The state of one alarm about an app, with its text for the operator.
struct Finding {
    app: Box<str>,
    text: String,
    change: AlarmChange,
}

impl Agent {
    /// Updates this server's role in each app. A newly requested promotion makes the next copy due at once.
    pub(crate) fn review_roles(&mut self, now: Instant) {
        for own in &mut self.apps {
            // The primary that the configuration names. An app without one, or without a standby, has no roles.
            let named = match own.policy.named_primary() {
                Some(named) if own.has_role() => named,
                _ => {
                    own.role.clear();
                    continue;
                }
            };
            let app = &*own.checks.config().name;
            let mut runs = self.delivery.jobs_of(app).map(|(_, job)| job.last_success()).peekable();
            // When the last successful run for the app began here. Without a handler, a decision counts as published at
            // once.
            let published_at = if runs.peek().is_some() { runs.max().flatten() } else { Some(now) };

            let decision = self.decisions.iter().find(|decision| *decision.name == *app);
            let is_needed = decision.is_some_and(|decision| decision.may_need(&self.identity.node));
            // A server is called when the configuration has changed to name it as the primary, and its promotion is still
            // to come.
            let was_called = own.role.saved.is_called;
            own.role.update(&RoleFacts {
                now,
                unix_secs: self.wall.unix_secs(now),
                me: &self.identity.node,
                app,
                named,
                copying: own.policy.copying(),
                has_role_command: own.policy.role_command().is_some(),
                is_needed,
                membership: &self.membership,
                may_act: self.rules.may_act.is_ok(),
                has_majority: self.rules.votes.has_majority(),
                can_save: self.state_file.problem().is_none(),
                published_at,
            });
            if own.role.saved.is_called && !was_called {
                self.standby_jobs.copy_soon(now);
            }
        }
    }

    /// Raises and clears the alarms about a failing copy, lost writes and a missing primary, once this node has settled.
    pub(crate) fn report_roles(&mut self, now: Instant) {
        if !self.rules.has_settled {
            return;
        }

        let mut findings = Vec::new();
        for (own, app) in self.apps.iter_mut().zip(&self.decisions) {
            // The alarm that the copy fails. On a server that copies no data, a pretended success ends any earlier
            // alarm.
            if !own.copies_data() {
                own.data_copy.handle_success();
            }
            let has_writes = app.instances.iter().any(takes_writes);
            own.data_copy.note_writes(self.wall.unix_secs(now), has_writes);
            own.data_copy.update(now, own.copies_data() && has_writes);

            let me = &*self.identity.node;
            if !own.copies_data() {
                own.service = Service::default();
            } else if app.instance(me).is_some_and(|local| local.has_turn) {
                own.service.handle_own_turn(now);
            } else {
                own.service.update(now, app.stand_in().is_some_and(|standby| standby.node == me));
            }
            if let Some(change) = own.data_copy.poll_event() {
                let text = if change.kind.is_alarm() { &own.data_copy.cause } else { change.text };
                findings.push(Finding { app: app.name.clone(), text: text.to_owned(), change });
            }

            // The alarm that this server had writes which the primary lacks. `place` is where it has saved them.
            if let Some((kind, place)) = own.data_copy.poll_lost_writes() {
                let change = AlarmChange { kind, text: "", is_news: kind.is_alarm() };
                findings.push(Finding { app: app.name.clone(), text: place.to_owned(), change });
            }

            // The alarm that the app has no primary.
            own.vacancy.update(now, &self.identity.node, app);
            if let Some(change) = own.vacancy.poll_event() {
                let text = app.vacancy().map_or(change.text.into(), |vacancy| vacancy.to_string());
                findings.push(Finding { app: app.name.clone(), text, change });
            }
        }

        // Tell the event handlers and the log.
        for Finding { app, text, change } in findings {
            self.delivery.handle_own_state(change.kind, Some(&app), &text);
            if change.is_news {
                self.emit(event_text::of_own_app(now, change.kind, &app, &text));
            }
        }
    }

    /// The next time at which a role, one of the alarms or one of the children needs a pass.
    pub(crate) fn roles_deadline(&self) -> Option<Instant> {
        let of_app = |own: &OwnApp| {
            earliest([own.role.next_deadline(), own.data_copy.next_deadline(), own.vacancy.next_deadline()])
        };
        earliest([self.standby_jobs.deadline(), earliest(self.apps.iter().map(of_app))])
    }
}

impl OwnApp {
    /// Whether this server is the app's primary or one of its read-only standbys.
    pub fn has_role(&self) -> bool {
        self.policy.has_read_only_standby() && self.checks.has_instance()
    }

    /// Whether this server is a standby of the app, and the setting `copy` says how it gets the data.
    pub(super) fn copies_data(&self) -> bool {
        self.has_role() && self.role.term.is_none() && self.policy.copying() != Copying::Unknown
    }
}

//! Renews and ends a turn. `tools/release/client.rs` sends the requests.
//!
//! During a turn, each app has a maintenance override. `maint run` has a lease on the turn, and keeps renewing it. Each
//! renewal names the *lapse*, which is what shall happen if no further one comes: `Cancel` before the command has begun,
//! `Fail` while it runs, `Return` after it has ended, and `Nothing` once the work is over.

use core::time::Duration;

use crate::agent::logging::event_text;
use crate::agent::overrides::turn::{RESERVATION_TIME, StateBefore, TurnStage};
use crate::agent::overrides::{Lease, Override};
use crate::agent::overriding::Overriding;
use crate::check::AppState;
use crate::control::{Lapse, TurnKept};
use crate::safety::addresses::has_node;
use crate::safety::ranking::tags::KeptPlace;
use crate::time::Instant;

/// The time from the end of a command to the next checks. `maint run` ignores a result from the first second.
const CHECK_AFTER: Duration = Duration::from_secs(2);
/// The gap between the checks of two apps after a command.
const CHECK_SPACING: Duration = Duration::from_millis(150);

impl Overriding<'_> {
    /// Renews the lease of `maint run`. Returns whether that run still has the turn, and why the site needs this
    /// server, if it does.
    ///
    /// A primary that has left DNS for its turn goes on serving the standby's visitors at first. `serves` is false once
    /// the command is about to begin, which ends that.
    pub fn keep_turn(&mut self, now: Instant, lease: Lease, serves: bool) -> TurnKept {
        let overrides = &mut *self.overrides;
        // Another `maint run` has the turn.
        if overrides.lease.as_ref().is_some_and(|current| current.run != lease.run) {
            return TurnKept { is_held: false, needed: None };
        }

        // The stage in which the turn is saved depends on the lapse.
        if overrides.lease.as_ref().is_none_or(|current| current.lapse != lease.lapse) {
            self.effects.needs_saving = true;
        }

        // The command has ended. Run the checks soon, so that the server does not stay out until their next regular time.
        if lease.lapse == Lapse::Return {
            for (own, position) in self.apps.iter_mut().zip(0..) {
                own.checks.run_checks_by(now + CHECK_AFTER + CHECK_SPACING * position);
            }
        }

        // Extend the reservation with the lease. Once the server stops serving, it only announces that it will return.
        if let Some(reservation) = &mut overrides.reservation {
            reservation.until = lease.until + RESERVATION_TIME;
            if reservation.how == KeptPlace::Serves && !serves {
                reservation.how = KeptPlace::Returns;
                self.effects.needs_pass = true;
            }
        }

        let mut is_held = false;
        for entry in overrides.of_turn(lease.app.as_deref()) {
            is_held = true;
            // A daemon that starts during a turn assumes a reboot, and would end the turn once the app is up. But this
            // `maint run` is still at work, so there was no reboot.
            if lease.lapse != Lapse::Nothing {
                entry.change_stage(TurnStage::without_reboot);
            }
        }

        let needed = self.why_needed(lease.app.as_deref());
        self.overrides.lease = Some(lease);
        TurnKept { is_held, needed }
    }

    /// Carries out the lease's `lapse` if `maint run` has not renewed it in time.
    pub fn expire_lease(&mut self, now: Instant) {
        if self.overrides.lease.as_ref().is_some_and(|lease| now < lease.until) {
            return;
        }
        let Some(lease) = self.overrides.lease.take() else { return };

        // What the tags say about a reservation depends on whether there is a lease.
        self.effects.needs_pass |= self.overrides.reservation.is_some();
        let app = lease.app.as_deref();
        match lease.lapse {
            Lapse::Cancel => self.cancel_turn(now, app),
            Lapse::Fail => self.end_work(now, app, Some("maint run was killed, so its result is unknown")),
            // No failure is known, so each app returns as soon as it is up.
            Lapse::Return => self.end_work(now, app, None),
            Lapse::Nothing => {}
        }
    }

    /// After the reboot or the command, ends the maintenance of each app that is up again or was already down before
    /// the turn.
    pub fn end_turns(&mut self, now: Instant) {
        let is_up = |name: &str| self.apps.iter().any(|own| own.name() == name && own.can_serve());
        let is_back = |entry: &Override| {
            let awaits_checks = entry.turn.is_some_and(|turn| turn.stage.awaits_checks());
            awaits_checks && (entry.was(StateBefore::Down) || entry.app.as_deref().is_none_or(is_up))
        };
        for entry in self.overrides.remove(&is_back) {
            let why = if entry.was(StateBefore::Down) { "the turn is over" } else { "it is up again" };
            self.outbox.emit(event_text::turn_over(now, &entry, &self.facts.identity.node, why));
            self.apply_overrides(now);
        }
    }

    /// Ends the reservation for each app that is up here, and for which this server is published again or has become a
    /// spare.
    pub fn release_reservations(&mut self) {
        let overrides = &mut *self.overrides;
        let Some(mut reservation) = overrides.reservation.take() else { return };

        for (own, app) in self.apps.iter().zip(&self.facts.decisions) {
            let me = &self.facts.identity.node;
            // Without a shared job, there is no published set to wait for. `certain` means that DNS is known to match
            // the record.
            let is_published = own
                .shared_record(&self.facts.delivery)
                .is_none_or(|record| record.certain && has_node(record.addresses(), me));
            if own.state() == AppState::Up && (is_published || app.overall.is_spare(me)) {
                reservation.apps.retain(|name| *name != app.name);
            }
        }
        if !reservation.apps.is_empty() {
            overrides.reservation = Some(reservation);
        }
    }

    /// Records that the command of `maint run` has ended. With a `failure`, the server stays out. Otherwise each app
    /// returns as soon as it is up.
    pub fn end_work(&mut self, now: Instant, app: Option<&str>, failure: Option<&str>) {
        if let Some(lease) = &mut self.overrides.lease {
            lease.lapse = Lapse::Nothing;
        }

        for mut entry in self.overrides.remove(&|entry| entry.is_turn_of(app)) {
            if let Some(failure) = failure {
                entry.fail(now, failure);
                self.outbox.emit(event_text::maint_on(now, &entry, &self.facts.identity.node));
            } else {
                for own in self.apps.iter_mut().filter(|own| entry.is_turn_of(Some(own.name()))) {
                    // The command may have repaired the app, so its earlier failures are forgotten. Unless the app was
                    // down before the turn, its checks count as having passed since the command, which also ends its
                    // hold.
                    let is_tested = !entry.was(StateBefore::Down);
                    own.checks.forget_failures(now, is_tested);
                    own.standing.handle_repair(now, &own.checks, is_tested);
                }
                entry.change_stage(|_| TurnStage::Checking);
            }
            self.overrides.insert(entry);
        }
        self.effects.needs_saving = true;
        self.apply_overrides(now);
    }

    /// Ends the turn at once. An app whose earlier command has failed stays out, even if its repair is cancelled.
    pub fn cancel_turn(&mut self, now: Instant, app: Option<&str>) {
        for entry in self.overrides.remove(&|entry| entry.is_turn_of(app) && !entry.has_failed()) {
            self.outbox.emit(event_text::turn_over(
                now,
                &entry,
                &self.facts.identity.node,
                "it was cancelled",
            ));
        }
        self.effects.needs_saving = true;
        self.apply_overrides(now);
    }
}

//! Begins this server's turn in a rolling maintenance, once nothing is in the way. `turn_end.rs` ends it.
//!
//! Each app gets a maintenance override, which takes it out of DNS. `maint run` also gets a *lease*, which it keeps
//! renewing, so that the daemon notices if that process dies.

use core::time::Duration;

use super::TurnRequest;
use crate::agent::logging::event_text;
use crate::agent::operator::Result;
use crate::agent::operator::overrides::{Lease, Override};
use crate::agent::operator::turn_state::{RESERVATION_TIME, Reservation, StateBefore, Turn, TurnStage, Work};
use crate::agent::{Agent, OwnApp};
use crate::control::{LEASE_SECS, Lapse};
use crate::delivery::AppDecision;
use crate::safety::ranking::tags::KeptPlace;
use crate::text::duration;
use crate::time::Instant;

impl Agent {
    /// Begins the turn, and returns the reply. Each app gets its own override, so that it returns to DNS whether or not
    /// the others do. The server has the turn until the last override ends.
    pub(super) fn begin_turn(&mut self, now: Instant, asked: &TurnRequest) -> Result<String> {
        // Make one override for each app that the turn covers. A server without apps gets a single one, so that it has
        // the turn too.
        let work = Work::new(asked.run.is_some(), asked.release);
        let turn = Turn { work, before: StateBefore::Well, stage: TurnStage::Working };
        let entry = Override { turn: Some(turn), ..self.new_maint(now, &asked.maint) };
        let of_app = |(own, app): (&OwnApp, &AppDecision)| Override {
            app: Some(app.name.clone()),
            turn: Some(Turn { before: self.before_turn(own, asked.force), ..turn }),
            ..entry.clone()
        };
        let mut entries: Vec<Override> = self.served(asked.maint.scope.app).map(of_app).collect();
        if entries.is_empty() {
            entries.push(entry);
        }

        // If an app's earlier turn has failed, that override is not replaced. It stays until the new command succeeds.
        entries.retain(|entry| !self.turn_of(entry.app.as_deref()).is_some_and(Override::has_failed));
        // `None` withdraws the claim by which this node has asked for the turn.
        self.set_overrides(&entries, None)?;
        self.operator.overrides.lease = asked.run.map(|run| Lease {
            run,
            app: asked.maint.scope.app.map(Into::into),
            until: now + Duration::from_secs(LEASE_SECS),
            // The command has not begun. If `maint run` dies now, the turn is simply cancelled.
            lapse: Lapse::Cancel,
        });

        self.reserve_places(now, asked);

        for entry in &entries {
            self.emit(event_text::maint_on(now, entry, &self.identity.node));
        }
        self.apply_overrides(now);
        let time = duration(asked.maint.time);
        Ok(format!(
            "it is this server's turn for {time}, or until it is up after a reboot, or until `picored maint off`"
        ))
    }

    /// How the app is as its turn begins. `is_forced` is set by `--force`.
    ///
    /// If an earlier turn is unfinished, the app counts as down only if it was down before that turn. So if a failed
    /// release has broken the app, the turn that repairs it does not end until the app is up.
    fn before_turn(&self, own: &OwnApp, is_forced: bool) -> StateBefore {
        let was_down =
            self.turn_of(Some(own.name())).map_or(!own.can_serve(), |earlier| earlier.was(StateBefore::Down));
        if was_down {
            StateBefore::Down
        } else if is_forced && self.why_needed(Some(own.name())).is_some() {
            StateBefore::Needed
        } else if own.strain().is_some() {
            StateBefore::Strained
        } else {
            StateBefore::Well
        }
    }

    /// Reserves this server's place in the apps whose only published server it is, so that the turn does not move them
    /// to another server.
    fn reserve_places(&mut self, now: Instant, asked: &TurnRequest) {
        // An unfinished turn may have taken the server out of DNS already. Its reserved apps stay reserved.
        let earlier =
            self.operator.overrides.reservation.take().map(|reserved| reserved.apps).unwrap_or_default();
        let has_place = |(own, app): &(&OwnApp, &AppDecision)| {
            let is_published = app.has_jobs && app.overall.desires(&self.identity.node);
            own.policy.has_primary() && (is_published || earlier.contains(&app.name))
        };
        let apps =
            self.served(asked.maint.scope.app).filter(has_place).map(|(_, app)| app.name.clone()).collect();

        // With `--quick` the server stays in DNS. Otherwise it leaves DNS, but serves until its command begins.
        let how = if asked.quick { KeptPlace::Stays } else { KeptPlace::Serves };
        self.operator.overrides.reservation = Some(Reservation { apps, how, until: now + RESERVATION_TIME });
    }
}

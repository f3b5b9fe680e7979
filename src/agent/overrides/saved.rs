//! The overrides in the state file, and how they are written and restored.
//!
//! A turn is saved in the stage in which the next process should find it. Usually that process is to assume that the
//! machine has rebooted, which ends the work of the turn. The exception is a *restart in place*, in which picored only
//! executes itself again.
//!
//! Two more things belong to a turn.

use core::time::Duration;

use serde::Serialize;

use super::entry::Override;
use super::turn::{Reservation, StateBefore, Turn, TurnStage, Work};
use super::{Lease, Overrides};
use crate::check::AppState;
use crate::control::Lapse;
use crate::encoding::json::objects;
use crate::encoding::names::names;
use crate::encoding::packed::packed;
use crate::safety::ranking::tags::KeptPlace;
use crate::time::{Date, Instant};

impl Overrides {
    /// The overrides for the state file. `date` converts their times to Unix time.
    pub fn saved(&self, date: Date) -> Saved {
        let lease = match &self.lease {
            Some(lease) if self.is_restarting => Some(SavedLease {
                run: lease.run,
                app: lease.app.clone(),
                until: rounded_up(date.unix(lease.until)),
                lapse: lease.lapse,
            }),
            _ => None,
        };
        Saved {
            entries: self
                .entries
                .iter()
                .map(|entry| SavedOverride::new(&self.for_next_process(entry), date))
                .collect(),
            lease,
            places: self.reservation.as_ref().map(|reserved| reserved.apps.clone()).unwrap_or_default(),
            places_until: self.reservation.as_ref().map(|reserved| rounded_up(date.unix(reserved.until))),
        }
    }

    /// The override as the next process should restore it. Unless this is a restart in place, that process assumes a
    /// reboot and ends the turn once the app is up. But a release that has failed or was cut short stays failed.
    fn for_next_process(&self, entry: &Override) -> Override {
        let mut next = entry.clone();
        if self.is_restarting || entry.turn.is_none() {
            return next;
        }

        if entry.is_for(Work::Release) {
            // The lease's `lapse` shows how far the release has come: it is `Fail` while the command runs, and `Return`
            // once the command has ended.
            let lapse = self.lease.as_ref().map(|lease| lease.lapse);
            if matches!(lapse, Some(Lapse::Fail)) {
                // `fail` counts its long duration from the given time, which here is the planned end of the turn.
                next.fail(entry.until.unwrap_or_default().0, "its release was cut short");
                return next;
            }
            // An earlier command has failed, and no later one has repaired that. A reboot does not either.
            if entry.has_failed() && !matches!(lapse, Some(Lapse::Return)) {
                return next;
            }
        }
        next.change_stage(TurnStage::after_reboot);
        next
    }

    /// Restores the overrides from the state file, and skips those that are invalid or over.
    pub fn restore(now: Instant, date: Date, saved: Saved) -> Self {
        let lease = saved.lease.map(|SavedLease { run, app, until, lapse }| Lease {
            run,
            app,
            until: now + date.left(until),
            lapse,
        });
        // After a restart, the reservation only says that this server returns to DNS as soon as it is up.
        let reservation = saved.places_until.filter(|&until| !date.left(until).is_zero()).map(|until| {
            Reservation { apps: saved.places, how: KeptPlace::Returns, until: now + date.left(until) }
        });
        let mut overrides = Self { lease, reservation, ..Self::default() };
        let entries = saved.entries.into_iter().filter_map(|entry| entry.restore(now, date));
        for entry in entries.filter(|entry| !entry.is_over(now)) {
            overrides.insert(entry);
        }
        overrides
    }
}

impl SavedOverride {
    fn new(entry: &Override, date: Date) -> Self {
        Self {
            node: entry.node.clone(),
            app: entry.app.clone(),
            state: entry.state.as_str().into(),
            until: entry.until.map(|(end, _)| rounded_up(date.unix(end))),
            for_secs: entry.until.map(|(_, total)| total.as_secs()),
            at: entry.at,
            by: entry.by.clone(),
            reason: entry.reason.clone(),
            turn: entry.turn.map(|turn| {
                if turn.stage.awaits_checks() { SavedStage::Rebooted } else { SavedStage::Taken }
            }),
            was_down: entry.was(StateBefore::Down),
            failed: entry.has_failed(),
            has_command: entry.is_for(Work::Command) || entry.is_for(Work::Release),
            is_release: entry.is_for(Work::Release),
            is_needed: entry.was(StateBefore::Needed),
        }
    }

    /// Returns `None` if the entry is invalid. The remaining time never exceeds the total duration, even if the clock was
    /// set back.
    fn restore(self, now: Instant, date: Date) -> Option<Override> {
        let state = AppState::parse(&self.state).filter(|state| *state != AppState::Unknown)?;
        // An entry without a total duration gets one that is too long to limit anything.
        let until = self.until.map(|until| {
            let total = Duration::from_secs(self.for_secs.unwrap_or(u64::from(u32::MAX)));
            (now + date.left(until).min(total), total)
        });
        let turn = self.turn();

        let Self { node, app, at, by, reason, .. } = self;
        // Only a maintenance can apply to another node or to all apps.
        let is_valid = state == AppState::Maint || (node.is_none() && app.is_some());
        if is_valid { Some(Override { node, app, state, until, at, by, reason, turn }) } else { None }
    }

    /// The turn that the saved fields describe. `None` if the override belongs to no turn.
    fn turn(&self) -> Option<Turn> {
        let stage = if self.failed { TurnStage::Failed } else { TurnStage::Working };
        let stage = if self.turn? == SavedStage::Rebooted { stage.after_reboot() } else { stage };
        let before = match (self.is_needed, self.was_down) {
            (true, _) => StateBefore::Needed,
            (false, true) => StateBefore::Down,
            (false, false) => StateBefore::Well,
        };
        Some(Turn { work: Work::new(self.has_command, self.is_release), before, stage })
    }
}

/// The time in whole seconds, rounded up.
fn rounded_up(time: Duration) -> u64 {
    time.as_secs() + u64::from(time.subsec_nanos() > 0)
}

objects! {
    /// The overrides in the state file.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Saved {
        entries as "words": Vec<SavedOverride>,
        /// The lease of `maint run`. Only a restart in place saves it.
        #[serde(skip_serializing_if = "Option::is_none")]
        lease: Option<SavedLease>,
        /// The apps of the [`Reservation`].
        #[serde(skip_serializing_if = "Vec::is_empty")]
        places: Vec<Box<str>>,
        /// When the [`Reservation`] ends, in seconds since 1970.
        #[serde(skip_serializing_if = "Option::is_none")]
        places_until: Option<u64>,
    }

    /// A [`Lease`] in the state file.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    struct SavedLease {
        run: u64,
        app: Option<Box<str>>,
        /// Seconds since 1970.
        until: u64,
        lapse: Lapse,
    }

    /// An [`Override`] in the state file.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    struct SavedOverride {
        #[serde(skip_serializing_if = "Option::is_none")]
        node: Option<Box<str>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        app: Option<Box<str>>,
        state: Box<str>,
        /// Seconds since 1970.
        #[serde(skip_serializing_if = "Option::is_none")]
        until: Option<u64>,
        /// The total duration.
        #[serde(skip_serializing_if = "Option::is_none")]
        for_secs: Option<u64>,
        at: u64,
        by: Box<str>,
        #[serde(skip_serializing_if = "str::is_empty")]
        reason: Box<str>,
        /// The stage that the next process assumes, if the override belongs to a turn.
        #[serde(skip_serializing_if = "Option::is_none")]
        turn: Option<SavedStage>,
        /// Set if the app was down when the turn began.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        was_down: bool,
        /// Set if the turn's command has failed.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        failed: bool,
        /// Set if `maint run` has taken the turn.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        has_command: bool,
        /// Set if the turn's command changes the site.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        is_release: bool,
        /// Set if `--force` has taken the turn although too few other servers have the app.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        is_needed: bool,
    }
}

names! {
    /// A [`TurnStage`] in the state file, together with `failed`.
    pub enum SavedStage {
        /// The work of the turn is under way, or has failed.
        Taken = "taken",
        /// The work is over, and the turn ends when the app is up.
        Rebooted = "rebooted",
    }
}

packed! {
    struct Saved { entries, lease, places, places_until }
    struct SavedLease { run, app, until, lapse }
    struct SavedOverride {
        node, app, state, until, for_secs, at, by, reason, turn, was_down, failed, has_command, is_release,
        is_needed,
    }
}

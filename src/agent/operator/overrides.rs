//! Overrides are the forced states and the maintenance that operators set.
//!
//! An override lasts until it expires or is ended, also across restarts. Maintenance takes precedence over a forced
//! state, and a forced state over the checks.
//!
//! A turn is stored as one maintenance override for each app. Three more things belong to it. The *claim* announces that
//! this node wants the turn. The *lease* shows that the `maint run` which has it is still alive. The *reservation* keeps
//! this server's place in DNS for the apps whose only published server it was.

use core::time::Duration;

use serde::Serialize;

use super::turn_state::{Reservation, StateBefore, Turn, TurnStage, Work};
use crate::agent::operator::claim::Claim;
use crate::check::AppState;
use crate::control::{FOR_MAX_SECS, Lapse};
use crate::encoding::json::objects;
use crate::encoding::names::names;
use crate::encoding::packed::packed;
use crate::limits::OVERRIDES_MAX;
use crate::safety::ranking::tags::KeptPlace;
use crate::tags::{Entry, Name};
use crate::time::{Date, Instant, earliest};

#[derive(Clone, Debug, PartialEq)]
pub struct Override {
    /// The node that the override applies to. `None` means this node. Only maintenance can name another node.
    pub node: Option<Box<str>>,
    /// The app that the override applies to. `None` means all apps, which only maintenance can apply to.
    pub app: Option<Box<str>>,
    /// Up, down or maintenance.
    pub state: AppState,
    /// The expiry time and the total duration.
    pub until: Option<(Instant, Duration)>,
    /// When it was set, in Unix seconds; 0 if the date was unknown.
    pub at: u64,
    pub by: Box<str>,
    pub reason: Box<str>,
    /// Set for the maintenance of `maint on --wait`.
    pub turn: Option<Turn>,
}

/// Ties the turn to one `maint run`, which keeps renewing the lease. If that process dies, `lapse` says what becomes of
/// the turn.
#[derive(Clone, Debug)]
pub struct Lease {
    /// Identifies the `maint run`.
    pub run: u64,
    pub app: Option<Box<str>>,
    pub until: Instant,
    /// `Cancel` ends the turn, because the command has not begun. `Fail` keeps the server out, because the result is
    /// unknown. `Return` lets each app return once it is up. `Nothing` means that the work is over.
    pub lapse: Lapse,
}

names! {
    /// A [`TurnStage`] in the state file, together with `failed`.
    pub enum SavedStage {
        Taken = "taken",
        Rebooted = "rebooted",
    }
}

impl Override {
    /// Whether both have the same kind and scope, so that one replaces the other.
    fn is_like(&self, other: &Self) -> bool {
        let kind = |entry: &Self| (entry.state == AppState::Maint, entry.turn.is_some());
        (&self.node, &self.app, kind(self)) == (&other.node, &other.app, kind(other))
    }
    /// Whether the override belongs to the turn of `app`. With `None`, the turn of any app counts.
    pub fn is_turn_of(&self, app: Option<&str>) -> bool {
        self.turn.is_some() && app.is_none_or(|app| self.app.as_deref() == Some(app))
    }
    /// When it expires, in Unix seconds.
    pub fn end(&self) -> Option<u64> {
        Some(self.at.saturating_add(self.until?.1.as_secs()))
    }
    /// Marks the turn as failed. It then lasts as long as any override may, because the checks may not notice a release
    /// that is half done.
    pub fn fail(&mut self, now: Instant, reason: &str) {
        let time = Duration::from_secs(FOR_MAX_SECS);
        self.until = Some((now + time, time));
        self.change_stage(|_| TurnStage::Failed);
        self.reason = reason.into();
    }
    pub fn change_stage(&mut self, change: fn(TurnStage) -> TurnStage) {
        if let Some(turn) = &mut self.turn {
            turn.stage = change(turn.stage);
        }
    }

    /// Whether a command may have changed `app`, and has not succeeded yet.
    pub fn is_unproven(&self, app: &str) -> bool {
        self.is_turn_of(Some(app))
            && self.turn.is_some_and(|turn| turn.work != Work::Manual && !turn.stage.awaits_checks())
    }

    pub fn has_failed(&self) -> bool {
        self.turn.is_some_and(|turn| turn.stage.has_failed())
    }

    /// Whether the override belongs to a turn, and the app was in this state when the turn began.
    pub fn was(&self, before: StateBefore) -> bool {
        self.turn.is_some_and(|turn| turn.before == before)
    }

    /// Whether the override applies to `app` on this node.
    fn covers_own(&self, app: &str) -> bool {
        self.node.is_none() && self.app.as_deref().is_none_or(|name| name == app)
    }

    fn is_for(&self, work: Work) -> bool {
        self.turn.is_some_and(|turn| turn.work == work)
    }

    fn is_over(&self, now: Instant) -> bool {
        self.until.is_some_and(|(at, _)| at <= now)
    }
}

/// What a maintenance applies to. `None` means this node, or all apps.
#[derive(Clone, Copy, Debug)]
pub struct Scope<'a> {
    pub node: Option<&'a str>,
    pub app: Option<&'a str>,
}

/// The active overrides.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    entries: Vec<Override>,
    pub claim: Option<Claim>,
    pub lease: Option<Lease>,
    pub reservation: Option<Reservation>,
    /// Set if this process ends for a restart in place, which the next process must not take for a reboot.
    pub is_restarting: bool,
}

impl Overrides {
    /// Adds or replaces an override. Returns false if the list is full.
    pub fn insert(&mut self, entry: Override) -> bool {
        self.entries.retain(|other| !other.is_like(&entry));
        if self.entries.len() >= OVERRIDES_MAX {
            return false;
        }
        self.entries.push(entry);
        true
    }

    /// Removes and returns the matching overrides.
    pub fn remove(&mut self, matches: &dyn Fn(&Override) -> bool) -> Vec<Override> {
        self.entries.extract_if(.., |entry| matches(entry)).collect()
    }

    /// Removes the forced state of `app`, but not its maintenance. Returns false if it was not forced.
    pub fn unforce(&mut self, app: &str) -> bool {
        !self.remove(&|entry| entry.state != AppState::Maint && entry.app.as_deref() == Some(app)).is_empty()
    }

    /// Ends maintenance and returns the number of removed overrides. A scope without an app also covers the node's
    /// single apps, unless `exact` is set.
    pub fn end_maint(&mut self, of: Scope<'_>, exact: bool) -> usize {
        let has_app = |entry: &Override| of.app.is_none() && !exact || entry.app.as_deref() == of.app;
        let is_covered = |entry: &Override| entry.node.as_deref() == of.node && has_app(entry);
        self.remove(&|entry| entry.state == AppState::Maint && is_covered(entry)).len()
    }

    /// Removes and returns the expired overrides.
    pub fn expire(&mut self, now: Instant) -> Vec<Override> {
        self.remove(&|entry| entry.is_over(now))
    }

    pub fn deadline(&self) -> Option<Instant> {
        let ends = self.entries.iter().map(|entry| entry.until.map(|(at, _)| at));
        let claim = self.claim.as_ref().map(|claim| claim.until);
        let lease = self.lease.as_ref().map(|lease| lease.until);
        let reservation = self.reservation.as_ref().map(|reservation| reservation.until);
        earliest(ends.chain([claim, lease, reservation]))
    }

    /// Returns the override that decides the state of this node's `app`. A turn that was forced although the app needs this
    /// server (`StateBefore::Needed`) does not count, so that the app goes on following its checks.
    pub fn of_own(&self, app: &str) -> Option<&Override> {
        let mut in_effect =
            self.entries.iter().filter(|entry| entry.covers_own(app) && !entry.was(StateBefore::Needed));
        let maintenance = in_effect.clone().find(|entry| entry.state == AppState::Maint);
        maintenance.or_else(|| in_effect.next())
    }

    /// Returns the tags of a rolling maintenance, and the `m.NODE` tags, which announce maintenance of other nodes.
    pub fn tags(&self) -> Vec<Entry> {
        let mut tags: Vec<Entry> = Vec::new();
        if self.claim.is_some() {
            tags.push(Name::Claim.with("1"));
        }
        let turns = self.entries.iter().filter(|entry| entry.turn.is_some());
        if let Some(until) = turns.filter_map(Override::end).max() {
            tags.push(Name::Until.with(&until.to_string()));
        }

        for entry in &self.entries {
            let Some(node) = &entry.node else { continue };
            let (name, app) = (Name::Maint(node).to_string(), entry.app.as_deref().unwrap_or("*"));
            match tags.iter_mut().find(|(known, _)| *known == name) {
                None => tags.push((name, app.into())),
                Some((_, apps)) if app == "*" || apps == "*" => *apps = "*".into(),
                Some((_, apps)) => *apps = format!("{apps},{app}"),
            }
        }
        tags
    }

    /// The overrides that belong to the turn of `app`. With `None`, those of all apps.
    pub fn of_turn(&mut self, app: Option<&str>) -> impl Iterator<Item = &mut Override> {
        self.entries.iter_mut().filter(move |entry| entry.is_turn_of(app))
    }

    pub fn list(&self) -> impl Iterator<Item = &Override> {
        self.entries.iter()
    }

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

        match &self.lease {
            _ if !entry.is_for(Work::Release) => next.change_stage(TurnStage::after_reboot),
            Some(Lease { lapse: Lapse::Fail, .. }) => {
                next.fail(entry.until.unwrap_or_default().0, "its release was cut short")
            }
            Some(Lease { lapse: Lapse::Return, .. }) => next.change_stage(TurnStage::after_reboot),
            _ if entry.has_failed() => {}
            _ => next.change_stage(TurnStage::after_reboot),
        }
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
        let until = self.until.map(|until| {
            let total = Duration::from_secs(self.for_secs.unwrap_or(u64::from(u32::MAX)));
            (now + date.left(until).min(total), total)
        });
        let turn = self.turn();

        let Self { node, app, at, by, reason, .. } = self;
        let is_valid = state == AppState::Maint || (node.is_none() && app.is_some());
        if is_valid { Some(Override { node, app, state, until, at, by, reason, turn }) } else { None }
    }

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

    #[derive(Clone, Debug, PartialEq, Serialize)]
    struct SavedLease {
        run: u64,
        app: Option<Box<str>>,
        /// Seconds since 1970.
        until: u64,
        lapse: Lapse,
    }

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
        #[serde(skip_serializing_if = "Option::is_none")]
        for_secs: Option<u64>,
        at: u64,
        by: Box<str>,
        #[serde(skip_serializing_if = "str::is_empty")]
        reason: Box<str>,
        /// The stage that the next process assumes, if the override belongs to a turn.
        #[serde(skip_serializing_if = "Option::is_none")]
        turn: Option<SavedStage>,
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        was_down: bool,
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        failed: bool,
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        has_command: bool,
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        is_release: bool,
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        is_needed: bool,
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

//! Overrides are the forced states and the maintenance that operators set.
//!
//! An override lasts until it expires or is ended, also across restarts. Maintenance takes precedence over a forced
//! state, and a forced state over the checks.
//!
//! A turn is stored as one maintenance override for each app. Three more things belong to it. The *claim* announces that
//! this node wants the turn. The lease shows that the `maint run` which has it is still alive. The *reservation* keeps this
//! server's place in DNS for the apps whose only published server it was.

mod entry;
mod saved;
pub mod turn;

use crate::check::AppState;
use crate::control::Lapse;
use crate::limits::OVERRIDES_MAX;
use crate::tags::{Entry, Name};
use crate::time::{Instant, earliest};
use turn::{Claim, Reservation, StateBefore};

pub use entry::Override;
pub use saved::Saved;

/// The active overrides.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    entries: Vec<Override>,
    pub claim: Option<Claim>,
    pub lease: Option<Lease>,
    pub reservation: Option<Reservation>,
    /// Set if this process is about to execute picored again. The next process must then not assume that the machine
    /// has rebooted.
    pub is_restarting: bool,
}

impl Overrides {
    /// Adds or replaces an override. Returns false if the list is full.
    pub fn insert(&mut self, entry: Override) -> bool {
        self.entries.retain(|other| !entry.replaces(other));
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

    /// Ends the maintenance in the scope `of`, and returns the number of removed overrides. A scope without an app also
    /// ends the maintenances of the node's single apps, unless `exact` is set.
    pub fn end_maint(&mut self, of: Scope<'_>, exact: bool) -> usize {
        let covers_all_apps = of.app.is_none() && !exact;
        let has_app = |entry: &Override| covers_all_apps || entry.app.as_deref() == of.app;
        let is_covered = |entry: &Override| entry.node.as_deref() == of.node && has_app(entry);
        self.remove(&|entry| entry.state == AppState::Maint && is_covered(entry)).len()
    }

    /// Removes and returns the expired overrides.
    pub fn expire(&mut self, now: Instant) -> Vec<Override> {
        self.remove(&|entry| entry.is_over(now))
    }

    /// When the next override, the claim, the lease or the reservation ends.
    pub fn deadline(&self) -> Option<Instant> {
        let ends = self.entries.iter().map(|entry| entry.until.map(|(at, _)| at));
        let claim = self.claim.as_ref().map(|claim| claim.until);
        let lease = self.lease.as_ref().map(|lease| lease.until);
        let reservation = self.reservation.as_ref().map(|reservation| reservation.until);
        earliest(ends.chain([claim, lease, reservation]))
    }

    /// Returns the override that decides the state of this node's `app`.
    ///
    /// One kind of turn is skipped: that which `--force` has taken although too few other servers have the app
    /// (`StateBefore::Needed`). Such an app stays in DNS and goes on following its checks.
    pub fn of_own(&self, app: &str) -> Option<&Override> {
        let mut in_effect =
            self.entries.iter().filter(|entry| entry.covers_own(app) && !entry.was(StateBefore::Needed));
        let maintenance = in_effect.clone().find(|entry| entry.state == AppState::Maint);
        maintenance.or_else(|| in_effect.next())
    }

    /// Returns the tags that announce the claim and the end of the turn, and the `m.NODE` tags, which announce the
    /// maintenance of other nodes.
    pub fn tags(&self) -> Vec<Entry> {
        let mut tags: Vec<Entry> = Vec::new();
        if self.claim.is_some() {
            tags.push(Name::Claim.with("1"));
        }
        let turns = self.entries.iter().filter(|entry| entry.turn.is_some());
        if let Some(until) = turns.filter_map(Override::end).max() {
            tags.push(Name::Until.with(&until.to_string()));
        }

        // One tag for each node, whose value lists its apps, or is `*` for all.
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
}

/// Ties the turn to one `maint run`, which keeps renewing the lease. If that process dies, the lease ends, and `lapse`
/// says what becomes of the turn.
#[derive(Clone, Debug)]
pub struct Lease {
    /// Identifies the `maint run`.
    pub run: u64,
    /// The app that the turn is for. `None` means all apps.
    pub app: Option<Box<str>>,
    /// When the lease ends, unless it is renewed.
    pub until: Instant,
    /// What happens if the lease ends. `Cancel` ends the turn, because the command has not begun. `Fail` keeps the
    /// server out, because the command's result is unknown. `Return` lets each app return to DNS once it is up.
    /// `Nothing` changes nothing, because the work is over.
    pub lapse: Lapse,
}

/// What a maintenance applies to. `None` means this node, or all apps.
#[derive(Clone, Copy, Debug)]
pub struct Scope<'a> {
    pub node: Option<&'a str>,
    pub app: Option<&'a str>,
}

//! What persons said of apps: forced states and maintenance, with their ends (`interfaces`, section 7).
//!
//! Each word holds until its time has come or a person takes it back, over restarts, too. Maintenance goes before a
//! forced state, a forced state before the checks.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::check::AppState;
use crate::limits::OVERRIDES_MAX;
use crate::time::{Date, Instant, earliest};

/// One person's word.
#[derive(Clone, Debug, PartialEq)]
pub struct Override {
    /// Whose apps; `None`: this node's. Of other nodes only maintenance is said.
    pub node: Option<Box<str>>,
    /// `None`: all of the node's; of these only maintenance is said.
    pub app: Option<Box<str>>,
    /// Up, down or maintenance.
    pub state: AppState,
    /// Its end, and how long it was to hold altogether.
    pub until: Option<(Instant, Duration)>,
    /// When it was said, in seconds since 1970; 0 if the date was not known.
    pub at: u64,
    pub by: Box<str>,
    pub reason: Box<str>,
}

impl Override {
    /// A later word of this kind about the same replaces it.
    fn is_like(&self, other: &Self) -> bool {
        let maint = |entry: &Self| entry.state == AppState::Maint;
        (&self.node, &self.app, maint(self)) == (&other.node, &other.app, maint(other))
    }
    fn is_over(&self, now: Instant) -> bool {
        self.until.is_some_and(|(at, _)| at <= now)
    }
}

/// Of which maintenance is the talk: `None` is oneself, or all apps.
#[derive(Clone, Copy, Debug)]
pub struct Scope<'a> {
    pub node: Option<&'a str>,
    pub app: Option<&'a str>,
}

/// All that is in force.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    entries: Vec<Override>,
}

impl Overrides {
    /// False: there are too many already.
    pub fn insert(&mut self, entry: Override) -> bool {
        self.entries.retain(|other| !other.is_like(&entry));
        if self.entries.len() >= OVERRIDES_MAX {
            return false;
        }
        self.entries.push(entry);
        true
    }

    /// The checks of this node's `app` decide again, unless there is maintenance. False: they did.
    pub fn unforce(&mut self, app: &str) -> bool {
        let before = self.entries.len();
        self.entries.retain(|entry| entry.state == AppState::Maint || entry.app.as_deref() != Some(app));
        self.entries.len() < before
    }

    /// Ends maintenance: of one app, or all that was said of the node (`exact`: of the node as a whole). Gives how many
    /// words that were.
    pub fn end_maint(&mut self, of: Scope<'_>, exact: bool) -> usize {
        let before = self.entries.len();
        self.entries.retain(|entry| {
            let is_match = of.app.is_none() && !exact || entry.app.as_deref() == of.app;
            let same = entry.node.as_deref() == of.node && is_match;
            entry.state != AppState::Maint || !same
        });
        before - self.entries.len()
    }

    /// Takes out what is over.
    pub fn expire(&mut self, now: Instant) -> Vec<Override> {
        let (over, rest) =
            core::mem::take(&mut self.entries).into_iter().partition(|entry| entry.is_over(now));
        self.entries = rest;
        over
    }

    pub fn deadline(&self) -> Option<Instant> {
        earliest(self.entries.iter().map(|entry| entry.until.map(|(at, _)| at)))
    }

    /// What decides about this node's `app`; `None`: its checks.
    pub fn of_own(&self, app: &str) -> Option<&Override> {
        let about =
            |entry: &&Override| entry.node.is_none() && entry.app.as_deref().is_none_or(|about| about == app);
        let entries = || self.entries.iter().filter(about);
        entries().find(|entry| entry.state == AppState::Maint).or_else(|| entries().next())
    }

    /// The tags `m.NODE`: what is said of other nodes.
    pub fn tags(&self) -> Vec<(String, String)> {
        let mut tags: Vec<(String, String)> = Vec::new();
        for entry in &self.entries {
            let Some(node) = &entry.node else { continue };
            let (name, app) = (format!("m.{node}"), entry.app.as_deref().unwrap_or("*"));
            match tags.iter_mut().find(|(known, _)| *known == name) {
                None => tags.push((name, app.into())),
                Some((_, apps)) if app == "*" || apps == "*" => *apps = "*".into(),
                Some((_, apps)) => {
                    apps.push(',');
                    apps.push_str(app);
                }
            }
        }
        tags
    }

    pub fn list(&self) -> impl Iterator<Item = &Override> {
        self.entries.iter()
    }

    /// Takes out what was said of an app of this node that it does not have any more.
    pub fn drop_orphaned(&mut self, has: impl Fn(&str) -> bool) -> Vec<Override> {
        let stays = |entry: &Override| entry.node.is_some() || entry.app.as_deref().is_none_or(&has);
        let (rest, lost) = core::mem::take(&mut self.entries).into_iter().partition(stays);
        self.entries = rest;
        lost
    }

    pub fn saved(&self, date: Date) -> Saved {
        let saved = |entry: &Override| SavedOverride {
            node: entry.node.clone(),
            app: entry.app.clone(),
            state: entry.state.as_str().into(),
            until: entry.until.map(|(at, _)| rounded_up(date.unix(at))),
            for_secs: entry.until.map(|(_, time)| time.as_secs()),
            at: entry.at,
            by: entry.by.clone(),
            reason: entry.reason.clone(),
        };
        Saved { entries: self.entries.iter().map(saved).collect() }
    }

    /// What makes no sense is dropped. A clock that was set back makes nothing longer than it was to be.
    pub fn restore(now: Instant, date: Date, saved: Saved) -> Self {
        let entry = |saved: SavedOverride| {
            let state = AppState::parse(&saved.state).filter(|state| *state != AppState::Unknown)?;
            let until = saved.until.map(|until| {
                let time = Duration::from_secs(saved.for_secs.unwrap_or(u64::from(u32::MAX)));
                let left = date.left(until).min(time);
                (now + left, time)
            });
            let SavedOverride { node, app, at, by, reason, .. } = saved;
            let is_valid = state == AppState::Maint || node.is_none() && app.is_some();
            is_valid.then_some(Override { node, app, state, until, at, by, reason })
        };
        let mut overrides = Self::default();
        for entry in saved.entries.into_iter().filter_map(entry).filter(|entry| !entry.is_over(now)) {
            overrides.insert(entry);
        }
        overrides
    }
}

fn rounded_up(time: Duration) -> u64 {
    time.as_secs() + u64::from(time.subsec_nanos() > 0)
}

/// As the state file keeps them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Saved {
    #[serde(rename = "words")]
    entries: Vec<SavedOverride>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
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
}

//! The setting `retest`: every node makes dry runs of the handler, so that a wrong key for the DNS provider is noticed
//! before a failover needs it.
//!
//! A *round* is one dry run for each of the handler's apps. This file says when the next one is due: `retest` after the
//! last round that passed, or at once if the handler's settings have changed, here or on a peer. `result.rs` judges the
//! results. A failure only *counts*, and raises an alarm, once it has been repeated.

mod result;

use core::time::Duration;

use serde::Serialize;

use super::child::HandlerProcess;
use super::context::{Outbox, Pass};
use super::output::{Action, Signal};
use super::run::Run;
use super::waiting::Waiting;
use crate::delivery::inputs::config::Config;
use crate::encoding::hash::Fnv;
use crate::encoding::json::objects;
use crate::encoding::packed::packed;
use crate::time::Instant;

/// Nodes that start or reload together spread their first dry runs over this time.
const SPREAD: Duration = Duration::from_secs(15);

/// The state of one handler's dry runs on this node.
#[derive(Default)]
pub struct Retest {
    pub child: Option<Box<HandlerProcess>>,
    /// When the next dry run is due. `None` if it is not planned yet.
    due: Option<Instant>,
    /// The position of the app to test next. The handler's apps are tested in turn.
    next_app: usize,
    /// When the last dry run started, in seconds since 1970.
    started_unix: u64,
    /// How many dry runs in a row have failed with the current settings.
    failures: usize,
    /// A hash of the last failure's message, to tell whether the next failure has the same cause.
    cause: u32,
    /// Set while the handler asks for its dry run to be repeated later, as at a rate limit.
    postponed: Option<Box<PostponedDryRun>>,
    /// The result so far, which is kept in the state file.
    pub last: SavedRetest,
    /// When this process has found new settings or secrets, in seconds since 1970.
    pub changed_unix: Option<u64>,
    /// When a peer last found new settings or secrets, in seconds since 1970.
    peers_changed_unix: u64,
}

struct PostponedDryRun {
    /// When the dry run was first postponed.
    since: Instant,
    /// The wait that `status` shows.
    waiting: Waiting,
}

objects! {
    /// The last result of a handler's dry runs.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedRetest {
        /// A hash of the settings and secrets that were tested, or 0 before the first test. It never leaves this node.
        settings: u32,
        /// When all apps passed, in seconds since 1970.
        passed: Option<u64>,
        /// The handler's error message, once the failure counts.
        pub failure: Option<Box<str>>,
    }
}

packed! {
    struct SavedRetest { settings, passed, failure }
}

impl Retest {
    /// Returns the position of the app to test now, if a dry run is due. `peers_changed_unix` is the last Unix time at
    /// which a peer's settings or secrets changed.
    pub fn poll(&mut self, pass: &mut Pass<'_>, config: &Config, peers_changed_unix: u64) -> Option<usize> {
        let every = config.retest?;
        self.follow_own_settings(pass, config);
        self.follow_peers_settings(peers_changed_unix);

        let due = match self.due {
            Some(due) => due,
            None => self.plan_round(pass, every),
        };
        self.due = Some(due);
        if self.child.is_none() && pass.has_reached(due) { Some(self.next_app) } else { None }
    }

    /// When the next round is due: `every` after the last one that passed, which may have been before a restart.
    fn plan_round(&self, pass: &mut Pass<'_>, every: Duration) -> Instant {
        let age_secs = self.last.passed.and_then(|at| pass.world.unix_now.checked_sub(at));
        let left = age_secs.map_or(Duration::ZERO, |secs| every.saturating_sub(Duration::from_secs(secs)));
        pass.now + left + pass.out.rng.duration_below(SPREAD.min(every / 2))
    }

    /// Starts the tests afresh if the handler's settings have changed. A reported failure stays until they pass.
    fn follow_own_settings(&mut self, pass: &mut Pass<'_>, config: &Config) {
        let settings = settings_hash(config);
        if settings == self.last.settings {
            return;
        }
        self.cancel(pass.out);

        let is_first_start = self.last.settings == 0;
        let changed_unix = if is_first_start { None } else { Some(pass.world.unix_now) };
        let failure = self.last.failure.take();
        *self =
            Self { last: SavedRetest { settings, passed: None, failure }, changed_unix, ..Self::default() };
    }

    /// Repeats the test after a peer's settings have changed. A new token on another server may mean that this server's
    /// has been revoked.
    fn follow_peers_settings(&mut self, changed_unix: u64) {
        // Only a change that is new here counts, and only if the last round passed before it.
        if changed_unix > self.peers_changed_unix && self.last.passed.is_some_and(|at| at <= changed_unix) {
            self.last.passed = None;
            self.due = None;
        }
        self.peers_changed_unix = self.peers_changed_unix.max(changed_unix);
    }

    pub fn start(&mut self, pass: &mut Pass<'_>, config: &Config, run: Run) {
        self.child = Some(Box::new(HandlerProcess::start(pass.now, pass.out, config, None, run)));
        self.started_unix = pass.world.unix_now;
    }

    /// The wait of a postponed dry run. The handler is not tested until it is over.
    pub fn waiting(&self) -> Option<&Waiting> {
        Some(&self.postponed.as_ref()?.waiting)
    }

    /// Kills the dry run, if one is under way. It stays due.
    pub fn cancel(&mut self, out: &mut Outbox) {
        if let Some(id) = self.child.take().map(|child| child.id) {
            out.actions.push_back(Action::Signal { id, signal: Signal::Kill });
        }
    }
}

/// A hash of all that a dry run's result depends on. Unlike `Config::settings_hash`, it includes the secrets.
fn settings_hash(config: &Config) -> u32 {
    let mut hash = Fnv::start();
    hash.write(&config.settings_hash().to_be_bytes()).field(config.mode.as_str().as_bytes());
    hash.write(&config.retest.unwrap_or_default().as_secs().to_be_bytes());
    for (name, value) in &config.env {
        hash.field(name.as_bytes()).field(value.as_bytes());
    }
    for text in config.apps.iter().chain(&config.user) {
        hash.field(text.as_bytes());
    }
    hash.hash()
}

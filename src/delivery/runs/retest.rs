//! The setting `retest`: every node makes dry runs of the handler, so that a wrong key shows before the failover.
//!
//! A *round* is one dry run for each of the handler's apps. A failed dry run is first repeated after a pause or two. Only
//! if those fail as well does the failure *count*, which raises an alarm. The alarm ends when a whole round passes. A dry
//! run that asks to be repeated later, as at a rate limit, is *postponed* and has not failed.

use core::time::Duration;

use serde::Serialize;

use super::child::HandlerProcess;
use super::context::{Outbox, Pass};
use super::output::{Action, ReportKind, RunId, Signal};
use super::retry::{RunResult, retry_after};
use super::run::Run;
use super::waiting::Waiting;
use crate::check::attempt::Exit;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::occurrence::one_line;
use crate::encoding::hash::{Fnv, gist};
use crate::encoding::json::objects;
use crate::encoding::packed::packed;
use crate::time::Instant;

/// Nodes that start or reload together spread their first dry runs over this time.
const SPREAD: Duration = Duration::from_secs(15);
/// The pauses before a failure counts, if the provider may just have a temporary problem.
const PAUSES_TEMPORARY: [Duration; 2] = [Duration::from_secs(60), Duration::from_secs(300)];
/// The pauses before a failure counts, if the handler has reported a permanent error.
const PAUSES_REFUSED: [Duration; 1] = [Duration::from_secs(10)];
/// How often a handler is tested while it fails.
const WHILE_FAILING: Duration = Duration::from_secs(600);
/// A dry run that has been postponed for this long counts as failed. Many sites at deSEC need days for one round.
const POSTPONED_MAX: Duration = Duration::from_secs(7 * 86_400);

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
    postponed: Option<Box<PostponedDryRun>>,
    pub last: SavedRetest,
    /// When this process has found new settings or secrets, in seconds since 1970.
    pub changed_unix: Option<u64>,
    /// When a peer last found new settings or secrets, in seconds since 1970.
    peers_changed_unix: u64,
}

struct PostponedDryRun {
    since: Instant,
    waiting: Waiting,
}

objects! {
    /// The last result of a handler's dry runs.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedRetest {
        /// A hash of the settings and secrets. It never leaves this node.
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
    /// Returns the position of the app to test now, if a dry run is due.
    pub fn poll(&mut self, pass: &mut Pass<'_>, config: &Config, peers_changed_unix: u64) -> Option<usize> {
        let every = config.retest?;
        let settings = settings_hash(config);
        // New settings start the tests afresh, but a reported failure stays until they pass. The hash is 0 at first.
        if settings != self.last.settings {
            self.cancel(pass.out);
            let failure = self.last.failure.take();
            let changed_unix = if self.last.settings == 0 { None } else { Some(pass.world.unix_now) };
            *self = Self {
                last: SavedRetest { settings, passed: None, failure },
                changed_unix,
                ..Self::default()
            };
        }
        self.follow_change(peers_changed_unix);

        // The next round is due `retest` after the last one that passed, which may have been before a restart.
        let age =
            self.last.passed.and_then(|at| pass.world.unix_now.checked_sub(at)).map(Duration::from_secs);
        let left = age.map(|age| every.saturating_sub(age)).unwrap_or_default();
        let spread = SPREAD.min(every / 2);
        let due = *self.due.get_or_insert_with(|| pass.now + left + pass.out.rng.duration_below(spread));
        if self.child.is_none() && pass.has_reached(due) { Some(self.next_app) } else { None }
    }

    /// Repeats the test after a peer's settings have changed. A new token on another server may mean that this server's
    /// has been revoked.
    fn follow_change(&mut self, changed_unix: u64) {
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

    /// Repeats the dry run after `wait`. Returns false if it has been postponed for too long. Only the first wait is
    /// logged.
    fn postpone(
        &mut self,
        now: Instant,
        config: &Config,
        wait: Duration,
        why: &str,
        out: &mut Outbox,
    ) -> bool {
        if self.postponed.is_none() {
            out.report(config, None, ReportKind::Postponed { wait, last_line: why.into() });
        }

        let since = self.postponed.as_ref().map_or(now, |postponed| postponed.since);
        let until = now + wait + out.rng.duration_below(SPREAD);
        self.due = Some(until);
        self.postponed = Some(Box::new(PostponedDryRun {
            since,
            waiting: Waiting::Postponed { until, why: one_line(&format!("this server's dry run: {why}")) },
        }));
        now < since + POSTPONED_MAX
    }

    pub fn cancel(&mut self, out: &mut Outbox) {
        if let Some(id) = self.child.take().map(|child| child.id) {
            out.actions.push_back(Action::Signal { id, signal: Signal::Kill });
        }
    }

    /// Takes the result of a child. Does nothing unless `id` is this handler's dry run.
    pub fn handle_exit(
        &mut self,
        now: Instant,
        config: &Config,
        id: RunId,
        exit: &Exit,
        output: &[u8],
        out: &mut Outbox,
    ) {
        let Some(child) = self.child.take_if(|child| child.id == id) else { return };
        let every = config.retest.unwrap_or_default();
        let (result, run) = child.handle_exit(now, exit, output);
        if let Some(wait) = retry_after(exit, &run.output) {
            let is_postponed = self.postpone(now, config, wait.min(every), &run.last_line(), out);
            if is_postponed {
                return;
            }
        } else {
            self.postponed = None;
        }

        if result == RunResult::Success {
            self.handle_success(now, config, out);
            return;
        }
        // A failure only counts once its pauses are used up. Exit code 75 means a temporary problem.
        let pauses: &[Duration] = match (result, exit) {
            (RunResult::Fatal, _) => &[],
            (_, Exit::Code(code)) if *code != 75 && !child.has_timed_out() => &PAUSES_REFUSED,
            _ => &PAUSES_TEMPORARY,
        };
        let pause = pauses.get(self.failures).copied();
        self.failures += 1;
        self.next_app = 0;
        self.last.passed = None;
        self.due = Some(now + pause.unwrap_or(WHILE_FAILING).min(every));
        let words = one_line(&run.last_line());
        // A new cause is only reported when it comes twice in a row, so that one timeout in between raises no alarm.
        let cause = gist(&words);
        let is_repeated = cause == self.cause;
        self.cause = cause;
        let is_news = self.last.failure.as_ref().is_none_or(|told| is_repeated && gist(told) != self.cause);
        if pause.is_none() && is_news {
            self.last.failure = Some(words.clone());
            out.report(config, None, ReportKind::Retested { failure: Some(words) });
        }
    }

    /// Goes on to the next app. Once all have passed, ends the alarm and plans the next round.
    fn handle_success(&mut self, now: Instant, config: &Config, out: &mut Outbox) {
        let apps = if config.mode.publishes() { config.apps.len().max(1) } else { 1 };
        self.next_app = (self.next_app + 1) % apps;
        if self.next_app != 0 {
            return;
        }

        self.failures = 0;
        self.last.passed = Some(self.started_unix);
        // A random part is taken off, so that the nodes drift apart and none is late.
        let every = config.retest.unwrap_or_default();
        self.due = Some(now + (every - out.rng.duration_below(every / 10)));
        if self.last.failure.is_some() {
            self.last.failure = None;
            out.report(config, None, ReportKind::Retested { failure: None });
        }
    }
}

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

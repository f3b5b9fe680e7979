//! A handler's child process: TERM at its timeout, then KILL, and what is kept of its output.

use core::time::Duration;

use super::context::{Outbox, Pass};
use super::output::{Action, LastRun, ReportKind, RunId, Signal};
use super::retry::RunResult;
use super::run::Run;
use super::secrets::Secrets;
use crate::check::attempt::Exit;
use crate::delivery::inputs::config::Config;
use crate::limits::OUTPUT_MAX;
use crate::text::passwords;
use crate::time::{Instant, earliest};

/// The time from TERM to KILL, and from KILL until the run counts as stuck.
const GRACE: Duration = Duration::from_secs(5);

/// The child process of one run or dry run.
pub struct HandlerProcess {
    pub id: RunId,
    /// The app that the run is for, if any.
    pub app: Option<Box<str>>,
    pub started: Instant,
    stage: TimeoutStage,
    /// The secrets that it was started with. A reload may have changed them since.
    secrets: Secrets,
}

/// How far the process is on its way from the timeout to being killed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TimeoutStage {
    /// The process is within its timeout.
    Running { term_at: Instant },
    /// It was sent TERM, and counts as failed whatever its exit code is.
    Terminated { kill_at: Instant },
    /// It was sent KILL, but has not exited yet.
    Killed { stuck_at: Instant },
    /// It has survived KILL, which does not end a program that waits for a dead disk. The handler starts no other run
    /// here, but neither other nodes nor a shutdown wait for it.
    Stuck,
}

impl HandlerProcess {
    /// Asks the driver to start `run`, and schedules a pass for its timeout.
    pub fn start(now: Instant, out: &mut Outbox, config: &Config, app: Option<Box<str>>, run: Run) -> Self {
        let id = out.next_id;
        let term_at = now + config.timeout;
        out.next_id = id.wrapping_add(1);
        out.actions.push_back(Action::Run { id, run: Box::new(run) });
        out.deadline = earliest([out.deadline, Some(term_at)]);
        Self { id, app, started: now, stage: TimeoutStage::Running { term_at }, secrets: Secrets::of(config) }
    }

    /// Goes on to the next stage if its time has come.
    pub fn enforce_timeout(&mut self, pass: &mut Pass<'_>, config: &Config) {
        let next = pass.now + GRACE;
        let app = self.app.as_deref();
        match self.stage {
            TimeoutStage::Running { term_at } if pass.has_reached(term_at) => {
                self.signal(pass, Signal::Term);
                pass.out.report(config, app, ReportKind::TimedOut { after: config.timeout });
                self.stage = TimeoutStage::Terminated { kill_at: next };
            }
            TimeoutStage::Terminated { kill_at } if pass.has_reached(kill_at) => {
                self.signal(pass, Signal::Kill);
                self.stage = TimeoutStage::Killed { stuck_at: next };
            }
            TimeoutStage::Killed { stuck_at } if pass.has_reached(stuck_at) => {
                pass.out.report(config, app, ReportKind::TimedOut { after: pass.now.since(self.started) });
                self.stage = TimeoutStage::Stuck;
            }
            _ => {}
        }
    }

    fn signal(&self, pass: &mut Pass<'_>, signal: Signal) {
        pass.out.actions.push_back(Action::Signal { id: self.id, signal });
        pass.wake_at(Some(pass.now + GRACE));
    }

    pub fn is_stuck(&self) -> bool {
        self.stage == TimeoutStage::Stuck
    }

    /// Judges how the process has ended. Also returns the description of the run for `status`.
    pub fn handle_exit(&self, now: Instant, exit: &Exit, output: &[u8]) -> (RunResult, LastRun) {
        let result = RunResult::of(exit, self.has_timed_out());
        let is_unprintable = |c: char| c.is_control() && c != '\n' && c != '\t';
        let output = self.masked(output).trim_end().replace(is_unprintable, "?").into();
        let ok = result == RunResult::Success;
        (result, LastRun { started: self.started, ended: Some(now), exit: Some(exit.clone()), ok, output })
    }

    pub fn has_timed_out(&self) -> bool {
        !matches!(self.stage, TimeoutStage::Running { .. })
    }

    /// The end of the output, without secrets.
    pub fn masked(&self, output: &[u8]) -> String {
        let masked = self.secrets.mask(output);
        // Besides the known secrets, hide the passwords in URLs, and the value in `NAME=VALUE` if the name suggests a
        // secret.
        passwords::hidden(&String::from_utf8_lossy(&masked[masked.len().saturating_sub(OUTPUT_MAX)..]))
    }
}

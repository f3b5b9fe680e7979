//! Reads a handler's `env_file` before each run, so that a new token works without a reload. If the file is unreadable
//! or invalid, the handler runs with the previous values, and its output says so.

use super::disk_jobs::DiskResult;
use crate::agent::LogEvent;
use crate::delivery::inputs::env_file::{self, Variables};
use crate::delivery::runs::secrets::Secrets;
use crate::delivery::{Run, RunId};
use crate::driver::Driver;
use crate::driver::children::{ChildCommand, DiskJob, OutputFilter};
use crate::driver::disk::whole_output;
use crate::driver::log::{self, Level};
use crate::encoding::packed;
use crate::time::Instant;

/// The runs that wait for their secrets, and what is known about each handler's `env_file`.
#[derive(Default)]
pub struct Preparing {
    /// Runs that wait for their secrets.
    pub runs: Vec<(RunId, Box<Run>)>,
    /// The handlers whose file could not be read the last time, each with the reason.
    problems: Vec<(Box<str>, String)>,
    /// The handlers whose last run failed. Their files are read periodically, because a new secret may repair a handler
    /// that picored has stopped retrying.
    failed: Vec<Box<str>>,
}

impl Preparing {
    fn problem(&self, handler: &str) -> Option<&String> {
        self.problems.iter().find(|(name, _)| **name == *handler).map(|(_, problem)| problem)
    }

    fn set_problem(&mut self, handler: &str, problem: Option<String>) {
        self.problems.retain(|(name, _)| **name != *handler);
        if let Some(problem) = problem {
            self.problems.push((handler.into(), problem));
        }
    }

    pub fn set_failed(&mut self, handler: &str, has_failed: bool) {
        self.failed.retain(|name| **name != *handler);
        if has_failed {
            self.failed.push(handler.into());
        }
    }
}

/// Parses the `env_file` that a child has read. A single invalid line is an error.
fn parse_env_file(path: &str, result: DiskResult<'_>) -> Result<Variables, String> {
    let output = whole_output(result).map_err(|why| format!("{path}: {why}"))?;
    let text =
        packed::read::<Result<String, String>>(output).ok_or("the process that reads the file failed")??;
    let contents = env_file::read(&text);
    match contents.wrong.first() {
        None => Ok(contents.variables),
        Some(why) => Err(format!("{path}: {why}")),
    }
}

impl Driver {
    /// Queues a run. It starts when its secrets have been read and the state has been stored.
    pub fn prepare_run(&mut self, now: Instant, id: RunId, run: Box<Run>) {
        let handler = run.handler.clone();
        self.preparing.runs.push((id, run));
        self.read_secrets(now, &handler);
    }

    fn secrets_path(&self, handler: &str) -> Option<Box<str>> {
        self.agent.handler(handler)?.env_file.clone()
    }

    /// Has a child read the handler's `env_file`, unless one is already doing so. Without such a file, the waiting runs
    /// go on at once.
    fn read_secrets(&mut self, now: Instant, handler: &str) {
        let Some(path) = self.secrets_path(handler) else {
            self.preparing.set_problem(handler, None);
            self.preparing.set_failed(handler, false);
            return self.start_prepared(now, handler);
        };
        let kind = DiskJob::ReadSecrets(handler.into());
        if !self.is_busy(&kind)
            && let Err(why) = self.start_disk_job(now, kind, ChildCommand::secrets(&path))
        {
            self.secrets_read(now, handler, Err(why));
        }
    }

    /// Handles the result of reading a handler's `env_file`, and starts the runs that have waited for it.
    pub fn secrets_read(&mut self, now: Instant, handler: &str, result: DiskResult<'_>) {
        let path = self.secrets_path(handler).unwrap_or_default();
        match parse_env_file(&path, result) {
            Ok(variables) => {
                // The waiting runs were built with the old secrets. Give the agent the new ones, and then replace them
                // in those runs.
                let before =
                    self.agent.handler(handler).map(|config| config.secrets.clone()).unwrap_or_default();
                self.preparing.set_problem(handler, None);
                self.agent.handle_secrets(now, handler, &variables);
                let runs = self.preparing.runs.iter_mut().filter(|(_, run)| *run.handler == *handler);
                if let Some(config) = self.agent.handler(handler) {
                    for (_, run) in runs {
                        run.update_secrets(&before, config);
                    }
                }
            }
            Err(why) => {
                let problem = format!("{why}; using the values read earlier");
                if self.preparing.problem(handler) != Some(&problem) {
                    log::event(Level::Warn, LogEvent::EnvFile, &[("handler", handler)], &problem);
                    self.preparing.set_problem(handler, Some(problem));
                }
            }
        }
        self.start_prepared(now, handler);
    }

    /// Passes the handler's waiting runs on to their next step, in which they wait for the state file to be written.
    fn start_prepared(&mut self, now: Instant, handler: &str) {
        while let Some(at) = self.preparing.runs.iter().position(|(_, run)| *run.handler == *handler) {
            let (id, run) = self.preparing.runs.remove(at);
            self.run_when_stored(now, id, run);
        }
    }

    /// Builds the filter that masks the secrets in the output of a run that starts now. It has a copy of them, because
    /// they may change before the run ends.
    pub fn output_filter(&self, handler: &str) -> OutputFilter {
        OutputFilter {
            handler: handler.into(),
            secrets: self.agent.handler(handler).map(Secrets::of).unwrap_or_default(),
            problem: self.preparing.problem(handler).cloned(),
        }
    }

    /// Reads the `env_file` of some handlers again although no run is due, to notice a new secret. This is called
    /// periodically.
    ///
    /// It covers the handlers whose last run failed, because a new secret may repair them. It also covers those with
    /// the setting `retest`, which makes periodic dry runs, because those should test a new secret.
    pub fn watch_secrets(&mut self, now: Instant) {
        let configs = self.agent.delivery().configs();
        let retested = configs.filter(|config| config.retest.is_some() && config.env_file.is_some());
        let mut handlers: Vec<Box<str>> = retested.map(|config| config.name.clone()).collect();
        handlers.extend(self.preparing.failed.iter().cloned());
        for handler in handlers {
            self.read_secrets(now, &handler);
        }
    }
}

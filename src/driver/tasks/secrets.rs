//! Reads a handler's `env_file` before each run, so that a new token works without a reload. If the file is unreadable
//! or invalid, the handler runs with the previous values, and its output says so.

use super::disk_jobs::DiskResult;
use crate::agent::LogEvent;
use crate::delivery::inputs::env_file;
use crate::delivery::runs::secrets::Secrets;
use crate::delivery::{Run, RunId};
use crate::driver::Driver;
use crate::driver::children::{DiskJob, Job, OutputFilter};
use crate::driver::disk::{Disk, whole_output};
use crate::driver::log::{self, Level};
use crate::time::Instant;

#[derive(Default)]
pub struct Preparing {
    /// Runs that wait for their secrets.
    pub runs: Vec<(RunId, Box<Run>)>,
    /// Why the file of a handler could not be read the last time.
    problems: Vec<(Box<str>, String)>,
    /// Handlers whose last run failed: they may have given up, and a new secret is worth another try.
    failed: Vec<Box<str>>,
}

impl Preparing {
    fn problem(&self, handler: &str) -> Option<&String> {
        self.problems.iter().find(|(name, _)| **name == *handler).map(|(_, problem)| problem)
    }

    fn set_problem(&mut self, handler: &str, problem: Option<String>) {
        self.problems.retain(|(name, _)| **name != *handler);
        self.problems.extend(problem.map(|problem| (handler.into(), problem)));
    }

    pub fn set_failed(&mut self, handler: &str, has_failed: bool) {
        self.failed.retain(|name| **name != *handler);
        self.failed.extend(has_failed.then(|| handler.into()));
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

    fn read_secrets(&mut self, now: Instant, handler: &str) {
        let Some(path) = self.secrets_path(handler) else {
            self.preparing.set_problem(handler, None);
            self.preparing.set_failed(handler, false);
            return self.start_prepared(now, handler);
        };
        let kind = DiskJob::ReadSecrets(handler.into());
        if !self.is_busy(&kind)
            && let Err(why) = self.start_disk_job(now, kind, Job::secrets(&path))
        {
            self.secrets_read(now, handler, Err(why));
        }
    }

    pub fn secrets_read(&mut self, now: Instant, handler: &str, result: DiskResult<'_>) {
        let path = self.secrets_path(handler).unwrap_or_default();
        let disk = whole_output(result).map(Disk::replay).map_err(|why| format!("{path}: {why}"));
        let text = disk.and_then(|mut disk| disk.ask(|| Err(String::new())));
        let variables = text.map(|text| env_file::read(&text)).and_then(|found| match found.wrong.first() {
            None => Ok(found.variables),
            Some(why) => Err(format!("{path}: {why}")),
        });
        match variables {
            Ok(variables) => {
                let before =
                    self.agent.handler(handler).map(|config| config.secrets.clone()).unwrap_or_default();
                self.preparing.set_problem(handler, None);
                self.agent.handle_secrets(now, handler, &variables);
                let runs = self.preparing.runs.iter_mut().filter(|(_, run)| *run.handler == *handler);
                if let Some(config) = self.agent.handler(handler) {
                    runs.for_each(|(_, run)| run.update_secrets(&before, config));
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

    fn start_prepared(&mut self, now: Instant, handler: &str) {
        while let Some(at) = self.preparing.runs.iter().position(|(_, run)| *run.handler == *handler) {
            let (id, run) = self.preparing.runs.remove(at);
            self.run_when_stored(now, id, run);
        }
    }

    /// Captures the secrets of a run that starts now, because they may change before it ends.
    pub fn output_filter(&self, handler: &str) -> OutputFilter {
        OutputFilter {
            handler: handler.into(),
            secrets: self.agent.handler(handler).map(Secrets::of).unwrap_or_default(),
            problem: self.preparing.problem(handler).cloned(),
        }
    }

    /// Looks for new secrets for the handlers that are failing, and for those whose `retest` must try them.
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

//! A standby's copy just before the command of `maint run`.
//!
//! The primary may have had its turn already, and the release may have migrated its database. A new copy brings those
//! migrations here. If the copy fails, the turn goes on without it. The command then migrates this server's own data, and
//! the next copy replaces that.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use super::turn::Progress;
use crate::config::Config;
use crate::driver::children::trampoline;
use crate::driver::os::console::print;
use crate::tools::standby::{BeforeCommand, before_command};

/// Runs `picored copy` for one app after the other. Each copy is a child process, so that `maint run` can keep telling
/// the daemon meanwhile that it is alive.
pub struct StandbyCopies<'a> {
    /// The path of the configuration.
    file: &'a Path,
    /// The remaining apps in reverse order, each with the decision whether to copy or to skip it.
    waiting: Vec<BeforeCommand>,
    /// The app that is being copied.
    running: Option<(String, Child)>,
}

impl<'a> StandbyCopies<'a> {
    /// Lists the apps of which this server is a standby, or only `app`. It starts no copy yet.
    pub fn new(config: &Config, file: &'a Path, app: Option<&str>) -> Self {
        let mut waiting = before_command(config, file, app);
        waiting.reverse();
        Self { file, waiting, running: None }
    }

    /// Starts the next copy if the last has ended, and says whether all are done. It does not block.
    pub fn progress(&mut self) -> Progress {
        loop {
            if let Some((app, child)) = &mut self.running {
                match child.try_wait() {
                    Ok(None) => return Progress::Pending(format!("the copy of {app} has not finished")),
                    Ok(Some(status)) if status.success() => {}
                    Ok(Some(_)) | Err(_) => go_on_without(app, "it has failed"),
                }
                self.running = None;
            }

            match self.waiting.pop() {
                None => return Progress::Done,
                Some(BeforeCommand::Skip { app, why }) => go_on_without(&app, &why),
                Some(BeforeCommand::Copy { app }) => self.start(app),
            }
        }
    }

    fn start(&mut self, app: String) {
        let mut copy = Command::new(trampoline());
        copy.arg0("picored").args(["copy", "--config"]).arg(self.file).args(["--", &app]);

        match copy.stdin(Stdio::null()).spawn() {
            Ok(child) => self.running = Some((app, child)),
            Err(error) => go_on_without(&app, &format!("it cannot start: {error}")),
        }
    }
}

fn go_on_without(app: &str, why: &str) {
    print(&format!("{app}: going on without a new copy of the data, because {why}\n"));
}

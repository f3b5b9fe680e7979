//! The fourth step of `install`: changes the server.
//!
//! A shell with the functions of `scripts/lib` does the work. Its `remember` saves the old state, and its `go_live` puts the
//! staged files in place and starts or reloads the daemon. This step also adds picored's `include` line to the web server,
//! if the operator agrees.

use super::{Install, Stop};
use crate::tools::host::terminal::say;
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::install::history::History;
use crate::tools::setup::install::shell::command_line;
use crate::tools::setup::install::{include, setup_folder, web};
use crate::tools::setup::{apply, survey};
use crate::tools::web::SiteEdit;

impl Install<'_> {
    /// Installs the program and the files. After an error before `go_live` has ended, the shell takes everything back.
    pub fn change(&mut self) -> Result<(), Stop> {
        // The plan was made from the configuration as it was before the tests, so it must not have changed since.
        let installed_now = survey::read_text(CONFIG.as_ref()).ok();
        if installed_now.as_ref() != self.server.facts.files.get(CONFIG) {
            return Err(Stop::Unchanged(format!("{CONFIG} was edited during the tests; install again")));
        }
        let work = &self.work;
        self.server.stage(&work.files)?;

        // Save the old program and files, so that the shell can restore them.
        let paths = Vec::from_iter(work.files.keys().map(String::as_str));
        let shell = &mut self.server.shell;
        shell.begin_changes();
        shell.call(&[&["remember", &work.prefix], &paths[..]].concat())?;

        // Stage the web server's files, which gives the shell command that activates them. Then install the program.
        let apply_web_files = self.web.stage(shell)?;
        if !work.installer.is_empty() {
            say(&shell.call(&Vec::from_iter(work.installer.iter().map(String::as_str)))?);
        }
        // Create the folder of the status page, and store what a later run must finish if this one is interrupted.
        shell.call(&["make_page_folder", &work.page_folder])?;
        apply::note(work)?;

        // `go_live` and the web server's files are one step of the shell, so that no interruption comes between them.
        let go_live = command_line(&[&["go_live", &work.supervisor], &paths[..]].concat());
        let applied = match shell.run(&format!("{go_live}; {apply_web_files}")) {
            Ok(output) => web::show_applied(&output),
            // `go_live` has succeeded, so only the web server's files have failed.
            Err(why) if shell.call(&["is_live"]).is_ok() => Err(why),
            Err(why) => return Err(Stop::Unchanged(why)),
        };
        if let Err(why) = applied {
            let next = "Repair that web server, and install again.";
            return Err(Stop::Unfinished(format!("it is installed, but {why}\n{next}")));
        }
        // Give picored's systemd service the rights that the hand-over needs.
        shell.call(&["widen_sandbox"]).map(drop).map_err(Stop::Unfinished)
    }

    /// Records the versions of the installed files, so that a later install notices a file that goes back to an earlier
    /// one. It also records where the operator's copies are, for `uninstall --purge`.
    pub fn record_installed_files(&mut self) {
        let replaced = self.server.facts.settings();
        History::read().record(&mut self.server.shell, &replaced, &self.wanted);
        if let Some(folder) = self.wanted.source.parent() {
            setup_folder::remember(
                &mut self.server.shell,
                folder,
                &self.wanted.files,
                &self.wanted.config.servers,
            );
        }
    }

    /// Offers to add picored's include line to the web server, and returns the agreed edits. `--yes` agrees to no edit of
    /// the operator's own files.
    pub fn offer_include_line(&mut self) -> Vec<SiteEdit> {
        // `sites` is the plan for the hand-over. It is `None` if this server has never shared a site with another.
        match self.web.sites() {
            Some(plan) if self.options.is_interactive() => include::offer(plan),
            _ => Vec::new(),
        }
    }

    /// Makes the agreed `edits` in the web server's own files.
    pub fn add_include_line(&mut self, edits: &[SiteEdit]) -> Result<(), String> {
        let Some(plan) = self.web.sites().filter(|_| !edits.is_empty()) else { return Ok(()) };
        self.web = include::add(&mut self.server.shell, &self.wanted.config, plan, edits)?;
        // Runs `picored reload`, after which the daemon tests the hand-over and the relay again.
        let _ = self.server.shell.call(&["ask", "reload"]);
        say(&format!("{} has the line, and the site answers as before.", edits[0].web_server));
        Ok(())
    }
}

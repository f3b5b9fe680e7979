//! One uninstall: ask, remove picored, take its line out of the web server, and say what stays.

use super::only_server;
use super::remains::Remains;
use super::server::LocalServer;
use super::shell::Shell;
use super::sources::Sources;
use super::{include, setup_folder};
use crate::tools::host::terminal::{self, say};
use crate::tools::setup::daemon;
use crate::tools::web::{LineRemoval, WebServers};

/// The options of `uninstall`: `--yes`, `--leave` and `--purge`.
#[derive(Debug, PartialEq)]
pub struct Removal {
    /// Set by `--yes`: ask no questions.
    pub is_confirmed: bool,
    /// Set by `--leave`: leave the cluster first, so that the other nodes do not report this server as failed.
    pub leaves: bool,
    /// Set by `--purge`: also delete the configuration, keys, state and logs.
    pub purges: bool,
}

/// Uninstalls picored. It writes nothing before picored's own files are deleted, so it also works on a full disk.
/// `sources` has the shell scripts that are embedded in this program.
pub fn run(removal: &Removal, sources: Sources) -> Result<(), String> {
    let mut shell = LocalServer::start_shell(sources)?;
    // This shell function fails if an install or a deploy is running.
    shell.call(&["give_way"])?;
    if shell.call(&["is_package"]).is_ok() {
        return Err("picored is installed as a package here; run `dpkg -r picored`".into());
    }

    // Warn of the consequences first. The only server that works does not leave the cluster even with `--leave`,
    // because nobody would check it any longer. `why_stay` is the note that says so.
    let remains = Remains::read();
    let why_stay = if removal.leaves { only_server::why_stay() } else { None };
    let leaves = removal.leaves && why_stay.is_none();
    let about_renewals = if leaves { None } else { remains.about_renewals() };
    why_stay.iter().chain(&about_renewals).for_each(|note| say(note));

    // Ask for consent. `line` has the edits that take picored's line out of the web server, if they are allowed.
    let may_ask = !removal.is_confirmed && terminal::exists();
    let line = remains.web_servers().line_removal().filter(|line| is_agreed(line, may_ask));
    if may_ask {
        terminal::confirm("Remove picored from this server?")?;
    }

    // A script removes picored. With `--no-advice` it does not say what stays, because this function does that below.
    let script = sources.script(&["uninstall-here"]);
    let mut call = vec!["sh", "-c", &script, "uninstall", "--no-advice"];
    if leaves {
        call.push("--leave");
    }
    if removal.purges {
        call.push("--purge");
    }

    // The operator's copies of the configuration and secrets. Their list must be read before the script deletes it.
    let copies = setup_folder::remembered();
    shell.begin_changes();
    say(&shell.call(&call)?);

    // If a daemon still answers, it was installed in another way, and the script has left it alone. That daemon still
    // needs the web server's files.
    if daemon::status().is_none() {
        if let Some(line) = &line {
            take_out(&mut shell, &remains, line);
        }
        remains.about_files().iter().for_each(|note| say(note));
    }
    if removal.purges {
        copies.iter().try_for_each(|copy| setup_folder::purge(copy))?;
    }
    Ok(())
}

/// Whether picored's include line may be removed. That needs the operator's consent if it changes their own files. As
/// with `install`, `--yes` does not give that consent.
fn is_agreed(line: &LineRemoval, may_ask: bool) -> bool {
    if line.edits.is_empty() {
        return true;
    }
    if !may_ask {
        return false;
    }

    say(&format!("\n{} has picored's line.\n", line.web_server));
    line.edits.iter().for_each(|edit| say(&edit.diff));
    terminal::confirm("Take it out?").is_ok()
}

/// Removes picored's include line from the web server. A failure is only a warning, because picored is already gone.
fn take_out(shell: &mut Shell, remains: &Remains, line: &LineRemoval) {
    let name = &line.web_server;
    let result = LocalServer::begin_without_program(shell)
        .and_then(|()| include::take_out(shell, remains.config.as_ref(), remains.plan.as_ref(), line));

    match result {
        Ok(()) => {
            say(&format!("Took picored's line out of {name}, and reloaded it."));
            if !remains.has_include_line() {
                WebServers::remove_marks();
            }
        }
        Err(why) => {
            say(&format!("\nWARNING: picored's line could not be taken out of {name}: {why}"));
            say("To try again, run `uninstall` with the program that you downloaded.");
        }
    }
}

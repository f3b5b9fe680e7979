//! Adds the line that includes picored's files to the web server's own configuration, or takes it out. Either change is undone
//! if the site answers differently afterwards.
//!
//! The functions of the set-up's shell make the edits. They keep the old files until `keep_edits` drops them, or
//! `undo_edits` puts them back. A `HandOverPlan` lists this server's sites with their names and addresses.

use std::fs;

use super::shell::Shell;
use super::web::WebFiles;
use crate::config::Config;
use crate::tools::host::terminal::{self, say};
use crate::tools::setup::facts::CONFIG;
use crate::tools::visit::SiteAnswers;
use crate::tools::web::{HandOverPlan, LineRemoval, SiteEdit, WebServers};

/// Shows the edits that would add the line, and returns them if the operator agrees.
pub fn offer(plan: &HandOverPlan) -> Vec<SiteEdit> {
    let edits = WebServers::find(plan.addr()).edits(plan);
    let Some(SiteEdit { web_server, obstacle, .. }) = edits.first() else { return Vec::new() };
    // `obstacle` says why the line cannot be added automatically.
    if let Some(obstacle) = obstacle {
        say(&format!("Note: {obstacle}"));
        return Vec::new();
    }

    say(&format!(
        "\nTo renew certificates over HTTP, and to hand visitors over when an application fails, {web_server} needs one line:\n",
    ));
    edits.iter().for_each(|edit| say(&edit.diff));
    if terminal::confirm("Add it?").is_ok() { edits } else { Vec::new() }
}

/// Makes the `edits`, of which there must be at least one, and reloads the web server. Returns picored's files, which are
/// made again for the edited configuration. After an error, the operator's files are as before.
pub fn add(
    shell: &mut Shell,
    config: &Config,
    plan: &HandOverPlan,
    edits: &[SiteEdit],
) -> Result<WebFiles, String> {
    let name = &edits[0].web_server;
    let before = SiteAnswers::of(Some(config), Some(plan));
    let result = write_with_line(shell, config, edits).and_then(|files| before.compare().map(|()| files));

    match result {
        Ok(files) => shell.call(&["keep_edits"]).map(|_| files),
        Err(why) => match shell.call(&["undo_edits"]) {
            Ok(_) => Err(format!("the line was taken out of {name} again: {why}")),
            Err(also) => Err(format!("{why}\nThe line could not be taken out of {name} again: {also}")),
        },
    }
}

/// Removes the line, and reloads the web server. After an error, the operator's files are as before. An earlier uninstall may
/// have deleted the `config` and the `plan`.
pub fn take_out(
    shell: &mut Shell,
    config: Option<&Config>,
    plan: Option<&HandOverPlan>,
    line: &LineRemoval,
) -> Result<(), String> {
    let before = SiteAnswers::of(config, plan);

    match write_without_line(shell, line).and_then(|()| before.compare()) {
        Ok(()) => shell.call(&["keep_edits"]).map(drop),
        Err(why) => match shell.call(&["undo_edits"]) {
            Ok(_) => Err(format!("{why}\nIts files are as they were.")),
            Err(also) => Err(format!("{why}\nPutting the line back has failed too: {also}")),
        },
    }
}

/// Makes the edits, writes picored's files for the web server, and reloads it.
fn write_with_line(shell: &mut Shell, config: &Config, edits: &[SiteEdit]) -> Result<WebFiles, String> {
    write(shell, edits)?;

    // picored's files depend on which of the operator's blocks have the line, so they are made again after the edits.
    let may_ask_operator = false;
    let mut files = WebFiles::plan(config, CONFIG, may_ask_operator)?;
    files.update.add_reload(&edits[0].web_server);
    files.write(shell)?;
    Ok(files)
}

/// Makes the edits and deletions that take the line out, and reloads the web server.
fn write_without_line(shell: &mut Shell, line: &LineRemoval) -> Result<(), String> {
    write(shell, &line.edits)?;
    for path in &line.deletions {
        shell.call(&["delete_site_file", &path.to_string_lossy(), &line.web_server])?;
    }
    shell.call(&["reload_web_server", &line.web_server]).map(drop)
}

/// Replaces each of the operator's files with its edited text. Fails if one has changed since the edit was planned.
fn write(shell: &mut Shell, edits: &[SiteEdit]) -> Result<(), String> {
    for SiteEdit { web_server, path, before, after, .. } in edits {
        if fs::read_to_string(path).ok().as_ref() != Some(before) {
            return Err(format!("{} has changed meanwhile", path.display()));
        }
        // `edit_path` names a temporary file, `stage` fills it with the new text, and `edit_site` puts it in place.
        let staged = shell.call(&["edit_path"])?;
        shell.stage("stage", &staged, after)?;
        shell.call(&["edit_site", &path.to_string_lossy(), web_server])?;
    }
    Ok(())
}

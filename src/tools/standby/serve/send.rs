//! Starts rsync's sender for a standby, on one folder or dump of the app's setting `copy`.
//!
//! The standby's rsync has written the command line, so it is not trusted. The folder is chosen here, from the entry's position in
//! `copy`, and only harmless options are passed on.

use std::os::unix::process::CommandExt;

use super::export::dumps_for;
use crate::config::data::Data;
use crate::tools::host::program;
use crate::tools::standby::database::dump::{INDEX, WHOLE};
use crate::tools::standby::disk;
use crate::tools::standby::site::StandbyApp;

/// The short options of rsync's sender that are passed on. They only say what to compare and to preserve: links,
/// owners, groups, times, permissions, recursion, ignoring times, ACLs and extended attributes.
const HARMLESS_OPTIONS: &str = "logtprIAX";
/// The only long option of rsync's sender that a standby may choose.
const NUMERIC_OWNERS: &str = "--numeric-ids";

/// Replaces this process with rsync's sender for the entry at `position`, and so returns only on failure. `node` is the
/// standby's name. `short_options` and `other_arguments` are what its rsync has asked for.
pub fn run(
    site: &StandbyApp<'_>,
    node: &str,
    position: &str,
    short_options: &str,
    other_arguments: &[&str],
) -> Result<String, String> {
    let position: usize = position.parse().map_err(|_| "the position is no number")?;
    let (_, data) = *site.parts().get(position).ok_or("\"copy\" has no such entry")?;
    let folder = match data {
        Data::Folder(path) => disk::resolve(path)?,
        _ => dumps_for(site, node).join(position.to_string()),
    };
    // A dump is normally a folder with an index. For a standby with picored 0.9, it is only one file, named `WHOLE`.
    let is_one_file = !matches!(data, Data::Folder(_)) && !folder.join(INDEX).exists();
    let source = if is_one_file { WHOLE } else { "." };

    let mut rsync = program::command("rsync");
    rsync.args(["--server", "--sender", &without_harmful(short_options)]);
    if other_arguments.contains(&NUMERIC_OWNERS) {
        rsync.arg(NUMERIC_OWNERS);
    }
    rsync.args([".", source]);
    let error = rsync.current_dir(folder).stdin(std::process::Stdio::inherit()).exec();
    Err(program::not_started(&rsync, &error))
}

/// Filters rsync's short options, which look like `-logtpre.iLsfxC`. The letters after the `e` are not options. They
/// list the client's capabilities, and are kept.
fn without_harmful(options: &str) -> String {
    let (letters, capabilities) = options.split_once('e').unwrap_or((options, ""));
    let mut kept = String::from("-");
    kept.extend(letters.chars().filter(|letter| HARMLESS_OPTIONS.contains(*letter)));
    kept.push('e');
    kept.extend(capabilities.chars().filter(|letter| letter.is_ascii_alphanumeric() || *letter == '.'));
    kept
}

//! Starts rsync's sender for a standby, on one folder or dump of the app's setting `copy`.
//!
//! The standby's rsync has written the command line, so it is not trusted. The folder is chosen here, from the entry's position in
//! `copy`, and only harmless options are passed on.

use std::os::unix::process::CommandExt;

use super::export::dumps_for;
use crate::config::data::Data;
use crate::tools::host::program;
use crate::tools::standby::disk;
use crate::tools::standby::protocol::EXPORT_PREFIX;
use crate::tools::standby::site::StandbyApp;

/// The short options of rsync's sender that are passed on. They only say what to compare and to preserve: links,
/// owners, groups, times, permissions, recursion, ignoring times, ACLs, extended attributes, hard links, holes and checksums.
const HARMLESS_OPTIONS: &str = "logtprIAXHSc";
/// The only long option of rsync's sender that a standby may choose.
const NUMERIC_OWNERS: &str = "--numeric-ids";

/// Replaces this process with rsync's sender for a `protocol::Place`, and so returns only on failure. `node` is the
/// standby's name. `short_options` and `other_arguments` are what its rsync has asked for.
pub fn run(
    site: &StandbyApp<'_>,
    node: &str,
    place: &str,
    short_options: &str,
    other_arguments: &[&str],
) -> Result<String, String> {
    let (is_export, position) = place.strip_prefix(EXPORT_PREFIX).map_or((false, place), |rest| (true, rest));
    let position: usize = position.parse().map_err(|_| "the position is no number")?;
    let folder = match site.parts().get(position) {
        _ if is_export => dumps_for(site, node).join(position.to_string()),
        Some((_, Data::Folder(path))) => disk::resolve(path)?,
        _ => return Err("\"copy\" has no such folder".into()),
    };

    let mut rsync = program::command("rsync");
    rsync.args(["--server", "--sender", &without_harmful(short_options)]);
    if other_arguments.contains(&NUMERIC_OWNERS) {
        rsync.arg(NUMERIC_OWNERS);
    }
    rsync.args([".", "."]);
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

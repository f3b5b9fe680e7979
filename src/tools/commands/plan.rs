//! `sync --dry-run`: shows the desired set of each handler and the changes that it would make.
//!
//! Only a handler knows which records DNS really has. So the daemon is asked to run each one as for `picored
//! test-handler`, with `PICORED_DRY_RUN` set, and its last line of output is shown. A handler whose program does not
//! contain that variable's name is skipped, because it would make real changes.
//!
//! The file also has [`is_shipped`], which recognizes the handler scripts that come with picored.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::render;
use crate::config::effective_values;
use crate::control::{Request, SyncJob, Synced, TestResult};
use crate::delivery;
use crate::driver::disk::files::head_of;
use crate::driver::disk::files::{read_bounded, read_secret};
use crate::driver::os::console::{has_colour, print};
use crate::encoding::json;
use crate::limits::CONFIG_FILE_MAX;
use crate::text::escape_controls;
use crate::tools::client::{Failure, reply_to};

/// The variable that tells a handler to change nothing.
const DRY_RUN: &[u8] = b"PICORED_DRY_RUN";
/// How many bytes of a program are searched for the variable.
const PROGRAM_MAX: usize = 64 << 20;

/// Prints the plan, even if a dry run fails.
pub fn show(socket: &Path, request: &Request, json: bool, config: &Path) -> Result<u8, Failure> {
    let mut reply = reply_to(socket, request)?;
    let plan: Synced = reply.parse()?;
    let result = |job| dry_run(socket, config, job).unwrap_or_else(|why| format!("no dry run: {why}"));
    let results: Vec<String> = plan.jobs.iter().map(result).collect();
    if !json {
        return Ok(print(&render::synced(&plan, &results, has_colour())));
    }
    // Extend the reply itself, so that the fields of a newer daemon are kept.
    let jobs = reply.value.get_mut("jobs").and_then(Value::as_array_mut).into_iter().flatten();
    for (job, result) in jobs.filter_map(Value::as_object_mut).zip(results) {
        job.insert("records".into(), result.into());
    }
    let mut line = serde_json::to_string(&reply.value).unwrap_or_default();
    escape_controls(&mut line);
    Ok(print(&(line + "\n")))
}

/// Returns the handler's summary of its changes, or the reason why it was not run.
fn dry_run(socket: &Path, config: &Path, job: &SyncJob) -> Result<String, String> {
    // `publish` is the desired set.
    if job.publish.is_none() {
        return Err("it is not yet known which addresses to publish".into());
    }
    let program = program_of(config, &job.handler)?;
    if !supports_dry_run(&program) {
        let program = program.display();
        return Err(format!("{program} does not mention PICORED_DRY_RUN and could make real changes"));
    }
    let request = Request::TestHandler {
        send: false,
        handler: job.handler.clone(),
        program: Some(program.to_string_lossy().into_owned()),
        event: None,
        app: Some(job.app.clone()),
        node: None,
    };
    let reply = reply_to(socket, &request).map_err(|failure| failure.text)?;
    let result: TestResult = reply.parse().map_err(|failure| failure.text)?;
    let last = result.output.lines().map(str::trim).rfind(|line| !line.is_empty());
    Ok(match (result.succeeded, last) {
        (true, Some(last)) => last.into(),
        (true, None) => "the handler printed nothing".into(),
        (false, last) => format!("the handler failed ({}): {}", result.exit, last.unwrap_or("no output")),
    })
}

/// Reads the path of the handler's program from the configuration file. The daemon refuses the test if its own
/// configuration has a different one.
fn program_of(config: &Path, handler: &str) -> Result<PathBuf, String> {
    let unreadable = |why: String| format!("{} cannot be read: {why}", config.display());
    let (text, _) = read_bounded(config, CONFIG_FILE_MAX).map_err(|error| unreadable(error.to_string()))?;
    let written = json::read::<Value>(&text).map_err(|error| unreadable(error.to_string()))?;
    let find = |file: Value| file["handlers"][handler]["run"][0].as_str().map(PathBuf::from);
    // The handlers that the setting `sites` implies are not written in the file. They appear only once the defaults are
    // filled in. "host" is a stand-in for the default of the node's name.
    let program = find(written).or_else(|| find(effective_values(&text, "host", &mut read_secret)?));
    program.ok_or_else(|| format!("{} has no such handler, or is not valid", config.display()))
}

/// Whether the program mentions the variable, or is a script that names a neighbouring `.sh` file that does.
fn supports_dry_run(program: &Path) -> bool {
    let text = bytes(program);
    if has(&text, DRY_RUN) {
        return true;
    }
    if !text.starts_with(b"#!") {
        return false;
    }

    let Some(Ok(neighbours)) = program.parent().map(fs::read_dir) else { return false };
    neighbours.flatten().any(|entry| {
        let name = entry.file_name();
        let name = name.as_encoded_bytes();
        name.ends_with(b".sh") && has(&text, name) && has(&bytes(&entry.path()), DRY_RUN)
    })
}

/// Whether the handler is a script that comes with picored, and heeds `PICORED_DRY_RUN`. Such a script has a second
/// line that begins with `# NAME: picored `, where NAME is its file name.
pub fn is_shipped(handler: &delivery::Config) -> bool {
    let Some(path) = handler.run.first() else { return false };
    let Ok(program) = fs::canonicalize(&**path) else { return false };
    let comment = format!("# {}: picored ", program.file_name().unwrap_or_default().display());
    let text = bytes(&program);
    // The first line names the interpreter.
    let second = text.splitn(2, |&byte| byte == b'\n').nth(1).unwrap_or_default();
    second.starts_with(comment.as_bytes()) && supports_dry_run(&program)
}

/// The first bytes of a file. They are empty unless `path` is a readable file.
fn bytes(path: &Path) -> Vec<u8> {
    if path.is_file() { head_of(path, PROGRAM_MAX).unwrap_or_default() } else { Vec::new() }
}

fn has(text: &[u8], word: &[u8]) -> bool {
    text.windows(word.len()).any(|part| part == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dry_run_support_is_detected_in_the_shipped_handlers() {
        let handlers = Path::new(env!("CARGO_MANIFEST_DIR")).join("etc/handlers");
        let dns = ["nsupdate", "cloudflare", "desec", "digitalocean", "gandi", "hetzner", "powerdns"];
        for name in dns.into_iter().chain(["lexicon", "haproxy", "hosts", "records-file", "refuse"]) {
            assert!(supports_dry_run(&handlers.join(name)), "{name}");
        }
        for other in ["/bin/sh", "/nonexistent", "/", "/dev/null"] {
            assert!(!supports_dry_run(Path::new(other)), "{other}");
        }
    }
}

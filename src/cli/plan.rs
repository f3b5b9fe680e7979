//! `sync --dry-run`: what each handler would be told and, where the handler can say it, what that would change outside.
//!
//! The daemon knows which addresses are to be published, and only the handler which records are there. So each is run as
//! `test-handler` does it, with PICORED_DRY_RUN=1, and the last line that it prints stands with the plan. One that does not
//! look at that variable would act in earnest: it is not run.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::cli::client::{Failure, reply_to};
use crate::cli::{has_colour, print, render};
use crate::control::text::escape_controls;
use crate::control::{Rehearsed, Request, SyncJob, Synced};
use crate::driver::files::read_bounded;
use crate::limits::CONFIG_FILE_MAX;

/// The variable that a handler must know.
const DRY_RUN: &[u8] = b"PICORED_DRY_RUN";
/// As much of a program is looked through for it.
const PROGRAM_MAX: u64 = 64 << 20;

/// The plan is shown whatever comes of the rehearsals.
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

/// What the handler says that it would change. The error says why it was not asked.
fn dry_run(socket: &Path, config: &Path, job: &SyncJob) -> Result<String, String> {
    if job.publish.is_none() {
        return Err("it is not yet known which addresses to publish".into());
    }
    let program = program_of(config, &job.handler)?;
    if !knows_dry_run(&program) {
        let program = program.display();
        return Err(format!("{program} does not mention PICORED_DRY_RUN and could make real changes"));
    }
    let request = Request::TestHandler {
        handler: job.handler.clone(),
        program: Some(program.to_string_lossy().into_owned()),
        event: None,
        app: Some(job.app.clone()),
        node: None,
    };
    let reply = reply_to(socket, &request).map_err(|failure| failure.text)?;
    let result: Rehearsed = reply.parse().map_err(|failure| failure.text)?;
    let last = result.output.lines().map(str::trim).rfind(|line| !line.is_empty());
    Ok(match (result.succeeded, last) {
        (true, Some(last)) => last.into(),
        (true, None) => "the handler printed nothing".into(),
        (false, last) => {
            format!("the handler failed ({}): {}", result.exit, last.unwrap_or("no output"))
        }
    })
}

/// As the file says it. The daemon runs it only if it knows the same one.
fn program_of(config: &Path, handler: &str) -> Result<PathBuf, String> {
    let text = read_bounded(config, CONFIG_FILE_MAX).map_err(|error| error.to_string());
    let found = text.and_then(|(text, _)| {
        serde_json::from_slice::<Value>(text.as_bytes()).map_err(|error| error.to_string())
    });
    let found = found.map_err(|why| format!("{} cannot be read: {why}", config.display()))?;
    let program = found["handlers"][handler]["run"][0].as_str().map(PathBuf::from);
    program.ok_or_else(|| format!("{} has no such handler", config.display()))
}

/// Whether the word stands in the program, or in a part of it: a script may read `.sh` files beside it, which it names.
fn knows_dry_run(program: &Path) -> bool {
    let text = bytes(program);
    let is_part = |path: &Path| {
        let name = path.file_name().unwrap_or_default().as_encoded_bytes();
        name.ends_with(b".sh") && has(&text, name)
    };
    let beside =
        || program.parent().and_then(|folder| fs::read_dir(folder).ok()).into_iter().flatten().flatten();
    has(&text, DRY_RUN)
        || text.starts_with(b"#!")
            && beside().map(|entry| entry.path()).any(|path| is_part(&path) && has(&bytes(&path), DRY_RUN))
}

/// Nothing, if it is no file that can be read.
fn bytes(path: &Path) -> Vec<u8> {
    let mut bytes = Vec::new();
    if path.is_file()
        && let Ok(file) = File::open(path)
    {
        let _ = file.take(PROGRAM_MAX).read_to_end(&mut bytes);
    }
    bytes
}

fn has(text: &[u8], word: &[u8]) -> bool {
    text.windows(word.len()).any(|part| part == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shipped_handlers_can_be_asked_and_a_program_without_the_word_cannot() {
        let handlers = Path::new(env!("CARGO_MANIFEST_DIR")).join("etc/handlers");
        for name in ["nsupdate", "cloudflare", "hetzner", "powerdns", "haproxy", "hosts", "records-file"] {
            assert!(knows_dry_run(&handlers.join(name)), "{name}");
        }
        for other in ["/bin/sh", "/nonexistent", "/", "/dev/null"] {
            assert!(!knows_dry_run(Path::new(other)), "{other}");
        }
    }
}

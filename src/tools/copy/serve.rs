//! What sshd runs for the key of the copy. It lets a standby read the data that this server's own file lists.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use serde_json::{Value, json};

use super::disk::{self, Scratch};
use super::key::Key;
use super::kinds::{self, DUMP};
use super::link::{ASK, Manifest, Question, SEND, Step};
use super::site::Site;
use super::{drain, program, record};
use crate::config::Config;
use crate::config::data::Data;
use crate::control::CopyStep;
use crate::encoding::json;
use crate::safety::ranking::backup::Copying;
use crate::wire::base64;

const QUESTION_MAX: u64 = 64 << 10;
/// The short options of rsync's sender that only say what to compare and to keep.
const HARMLESS_OPTIONS: &str = "logtprI";

pub fn run(config: &Config, path: &Path) -> Result<String, String> {
    let keys = Key::all(config)?;
    let find = |app: &str| {
        let site = Site::all(config, path).find(|site| site.app == app && site.copying() == Copying::Made);
        site.ok_or("the file has no \"copy\" for this app; install the same file on all servers".to_owned())
    };

    let command = env::var("SSH_ORIGINAL_COMMAND").unwrap_or_default();
    match command.split(' ').collect::<Vec<_>>()[..] {
        [ASK] => {
            let text = io::read_to_string(io::Read::take(io::stdin(), QUESTION_MAX)).unwrap_or_default();
            let question = json::read::<Question>(&text).map_err(|error| error.to_string());
            let result = question.and_then(|question| answer(&find(&question.app)?, &keys, question));
            Ok(format!("\n{}\n", json::text(&result)))
        }
        [SEND, app, node, position, "--server", "--sender", options, ..] => {
            let node = String::from_utf8(base64::decode(node).unwrap_or_default()).unwrap_or_default();
            send(&find(app)?, &node, position, options)
        }
        _ => Err("this key only copies the site's data".into()),
    }
}

fn answer(site: &Site<'_>, keys: &[Key], Question { node, step, .. }: Question) -> Result<Value, String> {
    let daemon = site.daemon();
    Ok(match step {
        Step::Prove { challenge } => keys.iter().map(|key| key.proof(&challenge)).collect(),
        Step::Export { entries, .. } if entries != site.policy.copied() => {
            return Err("\"copy\" differs; install the same file on all servers".into());
        }
        Step::Export { term, serial, asks_standby, .. } => {
            let _lock = if asks_standby { Some(record::lock(site)?) } else { None };
            json!(export(site, &node, (!asks_standby).then_some((term, serial)))?)
        }
        Step::End => json!(fs::remove_dir_all(dumps_for(site, &node)).is_ok()),
        Step::Drain => json!(drain::run(site, false)?.freeze),
        Step::ForcedDrain => json!(drain::run(site, true)?),
        Step::Resign { freeze } => json!(daemon.step(CopyStep::Resign, 0, freeze)?),
    })
}

/// `position` is the term and the serial of a standby that asks the primary.
fn export(site: &Site<'_>, node: &str, position: Option<(u64, u64)>) -> Result<Manifest, String> {
    let members = site.daemon().members()?;
    if members.iter().all(|member| member.name != node) {
        return Err("the standby is no member here".into());
    }
    let role = site.daemon().role()?;

    // Those of a server that has gone would stay for ever.
    let kept = Vec::from_iter(members.iter().map(|member| dumps_for(site, &member.name)));
    for entry in fs::read_dir(site.folder().join("out")).into_iter().flatten().flatten() {
        if !kept.contains(&entry.path()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }

    let dumps = Scratch::new(dumps_for(site, node))?;
    let mut parts = Vec::new();
    for (index, (_, data)) in site.parts().into_iter().enumerate() {
        parts.push(kinds::export(site, data, &dumps.0.join(index.to_string()))?);
    }

    // The serial comes last, so that no snapshot has it without all that is in the dumps.
    let (term, serial, age_secs) = match position {
        Some((term, serial)) => {
            site.daemon().export(node, term, serial).map(|(term, serial)| (term, Some(serial), 0))?
        }
        None => (role.term, None, role.age_secs.ok_or("there is no copy here")?),
    };
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().into();

    core::mem::forget(dumps); // `Step::End` removes them.
    Ok(Manifest { term, serial, boot, age_secs, parts })
}

fn dumps_for(site: &Site<'_>, node: &str) -> PathBuf {
    site.folder().join("out").join(base64::encode(node.as_bytes()).replace('/', "_") + "-dumps")
}

/// Of the client's command line, only the harmless options and its list of capabilities count.
fn send(site: &Site<'_>, node: &str, position: &str, options: &str) -> Result<String, String> {
    let position: usize = position.parse().map_err(|_| "the position is no number")?;
    let (_, data) = *site.parts().get(position).ok_or("\"copy\" has no such entry")?;
    let (folder, source) = match data {
        Data::Folder(path) => (disk::resolve(path)?, "."),
        _ => (dumps_for(site, node).join(position.to_string()), DUMP),
    };

    let (letters, capabilities) = options.split_once('e').unwrap_or((options, ""));
    let mut options = String::from_iter(letters.chars().filter(|letter| HARMLESS_OPTIONS.contains(*letter)));
    options.push('e');
    options.extend(capabilities.chars().filter(|letter| letter.is_ascii_alphanumeric() || *letter == '.'));

    let mut rsync = program::command("rsync");
    rsync.args(["--server", "--sender", &format!("-{options}"), ".", source]);
    let error = rsync.current_dir(folder).stdin(std::process::Stdio::inherit()).exec();
    Err(program::not_started(&rsync, &error))
}

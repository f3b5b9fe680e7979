//! The far end of a standby's SSH connection. sshd runs this, and nothing else, for a login with the key of the copy.
//!
//! The standby sends one of two commands. `ask` passes a question as JSON, such as "dump your databases". `send` starts
//! rsync's sender for one *entry*, which is a folder or database in the app's setting `copy`. The standby names the entry
//! only by its position, so it can read nothing but the data that this server's own configuration file lists.
//!
//! `export.rs` makes the dumps, and `send.rs` starts rsync.

mod export;
mod send;

use std::path::Path;
use std::{env, fs, io};

use serde_json::{Value, json};

use super::key::SshKey;
use super::protocol::{ASK, Question, SEND, Step};
use super::record::CopyRecord;
use super::rules::DataVersion;
use super::site::StandbyApp;
use super::{drain, jobs, record};
use crate::agent::VERSION;
use crate::config::Config;
use crate::control::copy::CopyStep;
use crate::encoding::json;
use crate::safety::ranking::publish_limit::Copying;
use crate::wire::base64;
use export::dumps_for;

/// The size limit of a [`Question`], in bytes.
const QUESTION_MAX: u64 = 1 << 20;

/// Runs the command that a standby has sent over SSH: answers a question, or starts rsync's sender. `path` is that of
/// the configuration file.
pub fn run(config: &Config, path: &Path) -> Result<String, String> {
    let keys = SshKey::all(config)?;
    let command = env::var("SSH_ORIGINAL_COMMAND").unwrap_or_default();
    match command.split(' ').collect::<Vec<_>>()[..] {
        [ASK] => {
            let text = io::read_to_string(io::Read::take(io::stdin(), QUESTION_MAX)).unwrap_or_default();
            let question = json::read::<Question>(&text).map_err(|_| {
                format!("the copy pauses until the standby runs picored {VERSION} too, because its request is unknown here")
            });
            let result = question.and_then(|question| {
                answer(&find_app(config, path, &question.app, &question.node)?, &keys, question)
            });
            // The answer gets a line of its own, because a login script may have printed something before it.
            Ok(format!("\n{}\n", json::text(&result)))
        }
        // The standby's rsync has appended everything from `--server` on. The standby's name is in Base64.
        [SEND, app, node, position, "--server", "--sender", options, ref others @ ..] => {
            let node = String::from_utf8(base64::decode(node).unwrap_or_default()).unwrap_or_default();
            send::run(&find_app(config, path, app, &node)?, &node, position, options, others)
        }
        _ => Err("this key only copies the site's data".into()),
    }
}

/// Finds the app that the standby `node` asks for. A server that was removed still has the key, but gets nothing.
fn find_app<'a>(config: &'a Config, path: &'a Path, app: &str, node: &str) -> Result<StandbyApp<'a>, String> {
    match StandbyApp::all(config, path).find(|site| site.app == app && site.copying() == Copying::Made) {
        Some(site) if site.lists(node) => Ok(site),
        Some(_) => {
            Err(format!("the file does not list {node} for this app; install the same file on all servers"))
        }
        None => Err("the file has no \"copy\" for this app; install the same file on all servers".into()),
    }
}

/// Carries out one step for the standby `node`, and returns the answer. [`Step`] explains each step.
fn answer(
    site: &StandbyApp<'_>,
    keys: &[SshKey],
    Question { node, step, .. }: Question,
) -> Result<Value, String> {
    let daemon = site.daemon();
    Ok(match step {
        Step::Prove { challenge } => keys.iter().map(|key| key.proof(&challenge)).collect(),
        Step::Offer { entries, .. } if entries != site.policy.copied() => {
            return Err("\"copy\" differs; install the same file on all servers".into());
        }
        Step::Offer { term, serial, asks_standby, known, .. } => {
            // `asks_standby` means that the primary is dead, and this server is asked as a fellow standby. The lock
            // then keeps this server from loading a copy of its own during the dump.
            let _lock = if asks_standby { Some(record::lock(site)?) } else { None };
            let standby = if asks_standby { None } else { Some(DataVersion { term, serial }) };
            json!(export::run(site, &node, standby, &known)?)
        }
        Step::List { position, databases } => json!(export::list_again(site, &node, position, &databases)?),
        Step::Inheritance => json!(CopyRecord::read(site)?.inheritance()),
        Step::End => json!(fs::remove_dir_all(dumps_for(site, &node)).is_ok()),
        // The flag says whether the drain is forced, and so goes on even if a write may still arrive.
        Step::Drain => json!(drain::run(site, false)?.freeze),
        Step::ForcedDrain => json!(drain::run(site, true)?),
        Step::Resign { freeze } => {
            daemon.report_durably(CopyStep::Resign { freeze })?;
            jobs::stop(site);
            Value::Null
        }
    })
}

//! The far end of a standby's SSH connection. sshd runs this, and nothing else, for a login with the key of the copy.
//!
//! The standby sends one of two commands. `ask` passes a question as JSON, such as "dump your databases". `send` starts
//! rsync's sender for one *entry*, which is a folder or database in the app's setting `copy`. The standby names the entry
//! only by its position, so it can read nothing but the data that this server's own configuration file lists.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use serde_json::{Value, json};

use super::database::dump::{INDEX, WHOLE};
use super::disk::{self, Scratch};
use super::folder::survey::Folder;
use super::key::SshKey;
use super::link::{ASK, Manifest, Question, SEND, Step};
use super::record::CopyRecord;
use super::rules::DataVersion;
use super::site::StandbyApp;
use super::state::DataState;
use super::store::SaveStore;
use super::{database, drain, loss, record};
use crate::config::Config;
use crate::config::data::Data;
use crate::control::copy::{CopyStep, Exported};
use crate::encoding::json;
use crate::safety::ranking::backup::Copying;
use crate::tools::host::program;
use crate::wire::base64;

/// The size limit of a [`Question`], in bytes.
const QUESTION_MAX: u64 = 64 << 10;
/// The short options of rsync's sender that only say what to compare and to keep.
const HARMLESS_OPTIONS: &str = "logtprIAX";
/// The only long option of rsync's sender that a standby may choose.
const NUMERIC_OWNERS: &str = "--numeric-ids";

/// Runs the command that a standby has sent over SSH: answers a question, or starts rsync's sender.
pub fn run(config: &Config, path: &Path) -> Result<String, String> {
    let keys = SshKey::all(config)?;
    let command = env::var("SSH_ORIGINAL_COMMAND").unwrap_or_default();
    match command.split(' ').collect::<Vec<_>>()[..] {
        [ASK] => {
            let text = io::read_to_string(io::Read::take(io::stdin(), QUESTION_MAX)).unwrap_or_default();
            let question = json::read::<Question>(&text).map_err(|error| error.to_string());
            let result = question
                .and_then(|question| answer(&find_app(config, path, &question.app)?, &keys, question));
            // The answer gets a line of its own, because a login script may have printed something before it.
            Ok(format!("\n{}\n", json::text(&result)))
        }
        [SEND, app, node, position, "--server", "--sender", options, ref others @ ..] => {
            let node = String::from_utf8(base64::decode(node).unwrap_or_default()).unwrap_or_default();
            send(&find_app(config, path, app)?, &node, position, options, others.contains(&NUMERIC_OWNERS))
        }
        _ => Err("this key only copies the site's data".into()),
    }
}

/// Finds the app that a standby asks for, among those whose data picored copies.
fn find_app<'a>(config: &'a Config, path: &'a Path, app: &str) -> Result<StandbyApp<'a>, String> {
    let site = StandbyApp::all(config, path).find(|site| site.app == app && site.copying() == Copying::Made);
    site.ok_or("the file has no \"copy\" for this app; install the same file on all servers".to_owned())
}

fn answer(
    site: &StandbyApp<'_>,
    keys: &[SshKey],
    Question { node, step, .. }: Question,
) -> Result<Value, String> {
    let daemon = site.daemon();
    Ok(match step {
        Step::Prove { challenge } => keys.iter().map(|key| key.proof(&challenge)).collect(),
        Step::Export { entries, .. } if entries != site.policy.copied() => {
            return Err("\"copy\" differs; install the same file on all servers".into());
        }
        Step::Export { term, serial, asks_standby, takes_pieces, .. } => {
            // `asks_standby` means that the primary is dead, and this server is asked as a fellow standby. The lock keeps its
            // own copy from changing the data during the dump.
            let _lock = if asks_standby { Some(record::lock(site)?) } else { None };
            let standby = if asks_standby { None } else { Some(DataVersion { term, serial }) };
            json!(export(site, &node, standby, takes_pieces)?)
        }
        Step::Inheritance => json!(CopyRecord::read(site).inheritance()),
        Step::End => json!(fs::remove_dir_all(dumps_for(site, &node)).is_ok()),
        Step::Drain => json!(drain::run(site, false)?.freeze),
        Step::ForcedDrain => json!(drain::run(site, true)?),
        Step::Resign { freeze } => json!(daemon.report_durably(CopyStep::Resign { freeze })?),
    })
}

/// Dumps the databases and describes all entries for the standby `node`.
///
/// `standby` says which data that standby has, so that the primary can number the copy. It is `None` if this server is asked
/// as a fellow standby.
fn export(
    site: &StandbyApp<'_>,
    node: &str,
    standby: Option<DataVersion>,
    takes_pieces: bool,
) -> Result<Manifest, String> {
    let members = site.daemon().members()?;
    if members.iter().all(|member| member.name != node) {
        return Err("the standby is no member here".into());
    }
    let (role, store) = (site.daemon().role()?, SaveStore::of(site));

    // The dumps for a server that is no longer a member would stay for ever.
    let kept = Vec::from_iter(members.iter().map(|member| dumps_for(site, &member.name)));
    for folder in disk::children(&site.folder().join("out")).iter().filter(|folder| !kept.contains(folder)) {
        let _ = fs::remove_dir_all(folder);
    }

    let dumps = Scratch::new(dumps_for(site, node))?;
    let mut parts = Vec::new();
    for (position, (_, data)) in site.parts().into_iter().enumerate() {
        let folder = dumps.0.join(position.to_string());
        parts.push(export_part(site, data, &folder, &store, takes_pieces).unwrap_or_else(|why| {
            let _ = fs::remove_dir_all(&folder);
            DataState { trouble: Some(why), ..DataState::default() }
        }));
    }

    // The copy is numbered only after the dumps are made. A snapshot of this server that has the serial then also has all
    // that is in the dumps. Otherwise a server that is restored from it could seem as new as the standby, and yet lack
    // writes.
    let (term, serial, age_secs) = match standby {
        Some(standby) => {
            let DataVersion { term, serial } = number_copy(site, node, standby, role.term, &parts)?;
            (term, Some(serial), 0)
        }
        None => (role.term, None, role.age_secs.ok_or("there is no copy here")?),
    };
    // Version 0.9 would mistake an entry that cannot be read for an empty one.
    if !takes_pieces && let Some(why) = parts.iter().find_map(|part| part.trouble.clone()) {
        return Err(why);
    }
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().into();

    core::mem::forget(dumps); // `Step::End` removes them.
    Ok(Manifest { term, serial, boot, age_secs, parts, has_pieces: takes_pieces })
}

/// Describes an entry, and puts a database's dump into `folder`.
fn export_part(
    site: &StandbyApp<'_>,
    data: Data<'_>,
    folder: &Path,
    store: &SaveStore,
    takes_pieces: bool,
) -> Result<DataState, String> {
    if let Data::Folder(path) = data {
        return Folder::open(site, path)?.describe();
    }
    let database = database::open(data)?;
    let make_room = |path: &_, bytes| store.make_room(path, bytes);
    let dump = database::export(&*database, folder, &make_room)?;
    let mut state = database::describe(&*database, &dump)?;
    if !takes_pieces {
        state.digest = database::join_for_0_9(&*database, &dump, &make_room)?;
    }
    Ok(state)
}

/// Has the daemon number the copy. It refuses if this server has lost the data that a standby has.
fn number_copy(
    site: &StandbyApp<'_>,
    node: &str,
    standby: DataVersion,
    own_term: u64,
    parts: &[DataState],
) -> Result<DataVersion, String> {
    let daemon = site.daemon();
    // `Emptied` tells the daemon that the data here was created anew and is mostly gone. If the daemon numbers the copy
    // anyway, the present data is noted as the one to compare with from now on, and `Intact` takes the report back.
    let is_lost = loss::is_lost(site, own_term) == Ok(true);
    if is_lost {
        daemon.report(CopyStep::Emptied)?;
    }
    let Exported { term, serial } = daemon.export(node, standby.term, standby.serial)?;
    loss::note(site, DataVersion { term, serial }, parts)?;
    if is_lost {
        daemon.report(CopyStep::Intact)?;
    }
    Ok(DataVersion { term, serial })
}

/// The folder with the dumps that the standby `node` is fetching.
fn dumps_for(site: &StandbyApp<'_>, node: &str) -> PathBuf {
    site.folder().join("out").join(base64::encode(node.as_bytes()).replace('/', "_") + "-dumps")
}

/// Replaces this process with rsync's sender for the entry at `position`, and so returns only on failure.
///
/// Of the client's command line, only the harmless options and its list of capabilities are passed on.
fn send(
    site: &StandbyApp<'_>,
    node: &str,
    position: &str,
    options: &str,
    has_numeric_owners: bool,
) -> Result<String, String> {
    let position: usize = position.parse().map_err(|_| "the position is no number")?;
    let (_, data) = *site.parts().get(position).ok_or("\"copy\" has no such entry")?;
    let folder = match data {
        Data::Folder(path) => disk::resolve(path)?,
        _ => dumps_for(site, node).join(position.to_string()),
    };
    // A dump without an index is the single file for a standby of version 0.9.
    let is_one_file = !matches!(data, Data::Folder(_)) && !folder.join(INDEX).exists();
    let source = if is_one_file { WHOLE } else { "." };

    // rsync's options look like `-logtpre.iLsfxC`. What follows the `e` are the client's capabilities, and no options.
    let (letters, capabilities) = options.split_once('e').unwrap_or((options, ""));
    let mut options = String::from_iter(letters.chars().filter(|letter| HARMLESS_OPTIONS.contains(*letter)));
    options.push('e');
    options.extend(capabilities.chars().filter(|letter| letter.is_ascii_alphanumeric() || *letter == '.'));

    let mut rsync = program::command("rsync");
    rsync.args(["--server", "--sender", &format!("-{options}")]);
    if has_numeric_owners {
        rsync.arg(NUMERIC_OWNERS);
    }
    rsync.args([".", source]);
    let error = rsync.current_dir(folder).stdin(std::process::Stdio::inherit()).exec();
    Err(program::not_started(&rsync, &error))
}

//! What sshd runs for the key of the copy. It lets a standby read the data that this server's own file lists.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use serde_json::{Value, json};

use super::database::dump::{INDEX, WHOLE};
use super::disk::{self, Scratch};
use super::folder::survey::Folder;
use super::key::Key;
use super::link::{ASK, Manifest, Question, SEND, Step};
use super::record::Record;
use super::rules::DataAge;
use super::site::Site;
use super::state::State;
use super::store::Store;
use super::{database, drain, loss, record};
use crate::config::Config;
use crate::config::data::Data;
use crate::control::copy::{CopyStep, Exported};
use crate::encoding::json;
use crate::safety::ranking::backup::Copying;
use crate::tools::host::program;
use crate::wire::base64;

const QUESTION_MAX: u64 = 64 << 10;
/// The short options of rsync's sender that only say what to compare and to keep.
const HARMLESS_OPTIONS: &str = "logtprIAX";
/// The only such long option.
const NUMERIC_OWNERS: &str = "--numeric-ids";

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
        [SEND, app, node, position, "--server", "--sender", options, ref others @ ..] => {
            let node = String::from_utf8(base64::decode(node).unwrap_or_default()).unwrap_or_default();
            send(&find(app)?, &node, position, options, others.contains(&NUMERIC_OWNERS))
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
        Step::Export { term, serial, asks_standby, takes_pieces, .. } => {
            let _lock = if asks_standby { Some(record::lock(site)?) } else { None };
            json!(export(site, &node, (!asks_standby).then_some(DataAge { term, serial }), takes_pieces)?)
        }
        Step::Inheritance => json!(Record::read(site).inheritance()),
        Step::End => json!(fs::remove_dir_all(dumps_for(site, &node)).is_ok()),
        Step::Drain => json!(drain::run(site, false)?.freeze),
        Step::ForcedDrain => json!(drain::run(site, true)?),
        Step::Resign { freeze } => json!(daemon.report_durably(CopyStep::Resign { freeze })?),
    })
}

/// `standby` is the data of a standby that asks the primary. It is `None` if that asks another standby.
fn export(
    site: &Site<'_>,
    node: &str,
    standby: Option<DataAge>,
    takes_pieces: bool,
) -> Result<Manifest, String> {
    let members = site.daemon().members()?;
    if members.iter().all(|member| member.name != node) {
        return Err("the standby is no member here".into());
    }
    let (role, store) = (site.daemon().role()?, Store::of(site));

    // Those of a server that has gone would stay for ever.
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
            State { trouble: Some(why), ..State::default() }
        }));
    }

    // The serial comes last, so that no snapshot has it without all that is in the dumps.
    let (term, serial, age_secs) = match standby {
        Some(standby) => {
            let DataAge { term, serial } = number_copy(site, node, standby, role.term, &parts)?;
            (term, Some(serial), 0)
        }
        None => (role.term, None, role.age_secs.ok_or("there is no copy here")?),
    };
    // Version 0.9 would take such an entry for an empty one.
    if let Some(why) = parts.iter().find_map(|part| part.trouble.clone()).filter(|_| !takes_pieces) {
        return Err(why);
    }
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().into();

    core::mem::forget(dumps); // `Step::End` removes them.
    Ok(Manifest { term, serial, boot, age_secs, parts, has_pieces: takes_pieces })
}

/// Describes an entry, and puts a database's dump into `folder`.
fn export_part(
    site: &Site<'_>,
    data: Data<'_>,
    folder: &Path,
    store: &Store,
    takes_pieces: bool,
) -> Result<State, String> {
    if let Data::Folder(path) = data {
        return Folder::open(site, path)?.describe();
    }
    let (database, make_room) = (database::open(data)?, |path: &_, bytes| store.make_room(path, bytes));
    let dump = database::export(&*database, folder, &make_room)?;
    let mut state = database::describe(&*database, &dump)?;
    if !takes_pieces {
        state.digest = database::join_for_0_9(&*database, &dump, &make_room)?;
    }
    Ok(state)
}

/// Has the daemon number the copy. It refuses if this server has lost the data that a standby has.
fn number_copy(
    site: &Site<'_>,
    node: &str,
    standby: DataAge,
    own_term: u64,
    parts: &[State],
) -> Result<DataAge, String> {
    let (daemon, is_lost) = (site.daemon(), loss::is_lost(site, own_term) == Ok(true));
    if is_lost {
        daemon.report(CopyStep::Emptied)?;
    }
    let Exported { term, serial } = daemon.export(node, standby.term, standby.serial)?;
    loss::note(site, DataAge { term, serial }, parts)?;
    if is_lost {
        daemon.report(CopyStep::Intact)?;
    }
    Ok(DataAge { term, serial })
}

fn dumps_for(site: &Site<'_>, node: &str) -> PathBuf {
    site.folder().join("out").join(base64::encode(node.as_bytes()).replace('/', "_") + "-dumps")
}

/// Of the client's command line, only the harmless options and its list of capabilities count.
fn send(
    site: &Site<'_>,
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
    let is_one_file = !matches!(data, Data::Folder(_)) && !folder.join(INDEX).exists();
    let source = if is_one_file { WHOLE } else { "." };

    let (letters, capabilities) = options.split_once('e').unwrap_or((options, ""));
    let mut options = String::from_iter(letters.chars().filter(|letter| HARMLESS_OPTIONS.contains(*letter)));
    options.push('e');
    options.extend(capabilities.chars().filter(|letter| letter.is_ascii_alphanumeric() || *letter == '.'));

    let mut rsync = program::command("rsync");
    rsync.args(["--server", "--sender", &format!("-{options}")]);
    rsync.args(has_numeric_owners.then_some(NUMERIC_OWNERS)).args([".", source]);
    let error = rsync.current_dir(folder).stdin(std::process::Stdio::inherit()).exec();
    Err(program::not_started(&rsync, &error))
}

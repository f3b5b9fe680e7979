//! Keeps the marks about the other servers current: their addresses, the secret, and the leases. `../README.md` has the rules.
//!
//! The daemon's child calls this when the members change, and a set-up before a web server loads new files.

mod book;
mod dead;

use core::time::Duration;
use std::collections::BTreeSet;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::{fs, io, thread};

use rustix::net::sockopt::socket_peercred;

use super::facts::FOLDER;
use super::facts::book::PeerBook;
use super::facts::learned::Learned;
use super::facts::plan::HandOverPlan;
use super::marks::{self, Leases};
use super::render::relay;
use super::servers::command::follow_marks;
use super::servers::{WebServers, systemd};
use crate::config::Config;
use crate::control::Member;
use crate::control::children::upkeep::UpkeepResult;
use crate::driver::disk::files;
use crate::driver::disk::paths::{CONFIG_DEFAULT, HISTORY, beside};
use crate::driver::os::clock;
use crate::history::row::Row;
use crate::tools::{client, roster};
use book::Sighting;

/// How often a set-up asks a daemon that it has just restarted whether that has found the others again, and the pause.
const JOIN_TRIES: usize = 30;
const JOIN_PAUSE: Duration = Duration::from_millis(100);

/// The books before and after a change, and the members that the new one was made from.
struct BookChange {
    former: Option<PeerBook>,
    book: PeerBook,
    members: Vec<Member>,
}

/// The daemon's step: updates the marks, and closes the web server's connections to dead servers. `path` is the
/// configuration file. If no daemon answers, it only ends the leases.
pub fn follow_members(path: &Path) -> Result<UpkeepResult, String> {
    let folder = HandOverPlan::folder_of(path);
    let Some(plan) = plan_with_marks(&folder)? else { return Ok(UpkeepResult::Current) };
    let config = files::load_parts(path).ok().map(|(config, _)| config);
    let control = client::named(path).control;

    // The daemon is asked under the lock, so that an older answer never replaces a newer one.
    let change = marks::as_owner(&plan.marks, || match roster::members_at(&control) {
        Some(members) => write(&plan, config, members, &control, true).map(Some),
        None => end_leases(&plan).map(|()| None),
    });
    let followed = follow_marks(&plan, &folder);

    let Some(BookChange { former, book, members }) = change.map_err(|error| cannot_write(&plan, &error))?
    else {
        return followed.map(|()| UpkeepResult::Postponed);
    };
    // A peer that has gone needs no new test of the hand-over.
    let has_new_peer = former.as_ref().is_none_or(|former| book.has_news_since(former));
    let servers = &former.unwrap_or_default().senders | &book.senders;
    dead::close_connections(&plan, &(&servers - &roster::addresses_of_alive(&members)));
    followed.map(|()| if has_new_peer { UpkeepResult::Updated } else { UpkeepResult::Current })
}

/// The daemon's last step. It does not ask the daemon, which no longer answers.
pub fn release_leases(path: &Path) -> Result<(), String> {
    let folder = HandOverPlan::folder_of(path);
    let Some(plan) = plan_with_marks(&folder)? else { return Ok(()) };
    marks::as_owner(&plan.marks, || end_leases(&plan)).map_err(|error| cannot_write(&plan, &error))?;
    follow_marks(&plan, &folder)
}

/// A set-up's step: updates the marks for the installed plan. The configuration may be older than that, or missing.
pub fn write_for_set_up() -> Result<(), String> {
    let Some(plan) = HandOverPlan::as_written(FOLDER)?.filter(|plan| plan.files_id.is_some()) else {
        return Ok(());
    };
    let config = files::load_parts(CONFIG_DEFAULT.as_ref()).ok().map(|(config, _)| config);
    let control = client::named(CONFIG_DEFAULT.as_ref()).control;

    let written = fs::create_dir_all(&plan.marks).and_then(|()| {
        marks::as_owner(&plan.marks, || {
            // Without a book, only the daemon knows which servers are handing visitors over right now.
            let tries = if plan.had_line() && PeerBook::read(&plan.marks).is_none() { JOIN_TRIES } else { 0 };
            let members = members_after_join(&control, tries);
            let has_joined = roster::has_running_peer(&members);
            write(&plan, config, members, &control, has_joined)
        })
    });
    written.map(drop).map_err(|error| cannot_write(&plan, &error))
}

/// Like [`write_for_set_up`], for files that the web server has loaded already.
pub fn refresh_for_set_up() -> Result<(), String> {
    write_for_set_up()?;
    plan_with_marks(FOLDER)?.iter().try_for_each(|plan| follow_marks(plan, FOLDER))
}

/// Lets a site go on taking writes while its web server loads files that ask for a grant, if no daemon has had a reason to
/// give one. `former` is the plan of the files that it has now.
pub fn grant_first_writes(former: Option<&HandOverPlan>) -> Result<(), String> {
    let Some(plan) = HandOverPlan::as_written(FOLDER)? else { return Ok(()) };
    let known = former.filter(|former| former.files_id.is_some()).map_or(&[][..], |former| &former.sites);

    let writable = plan.sites.iter().filter(|site| plan.seems_to_take_writes(site));
    let mut apps = Vec::from_iter(writable.map(|site| &*site.app));
    apps.retain(|app| known.iter().all(|site| site.app != *app) && !marks::is_granted(&plan, app));
    if apps.is_empty() {
        return Ok(());
    }
    marks::as_owner(&plan.marks, || marks::grant_for_good(&plan, &apps))
        .map_err(|error| cannot_write(&plan, &error))
}

/// Leaves the marks as a web server needs them without picored: it hands nothing over and trusts no address, but it still
/// relays to the servers that show the site's certificate. A primary takes writes for good.
pub fn uninstall() -> Result<(), String> {
    systemd::remove_boot_rules();
    let plan = HandOverPlan::installed();
    let kept =
        plan.as_ref().filter(|plan| plan.files_id.is_some() && plan.marks.exists() && may_be_used(plan));

    if let Some(plan) = kept {
        // The configuration does not count, because it may still name a primary that has been replaced.
        let primary_sites = plan
            .sites
            .iter()
            .filter(|site| marks::is_granted(plan, &site.app) || plan.is_marked_primary(site));
        let apps = Vec::from_iter(primary_sites.map(|site| &*site.app));
        let left = marks::as_owner(&plan.marks, || {
            marks::keep_only_relay(plan)?;
            marks::grant_for_good(plan, &apps)
        });
        left.map_err(|error| cannot_write(plan, &error))?;
    } else {
        let _ = fs::remove_dir_all(marks::MARKS);
    }
    let _ = fs::remove_dir_all(marks::MARKS_IN_MEMORY);
    plan.iter().try_for_each(|plan| follow_marks(plan, FOLDER))
}

/// Whether a web server has picored's files, or has had them and cannot be read now.
fn may_be_used(plan: &HandOverPlan) -> bool {
    let web_servers = WebServers::find(plan.addr());
    web_servers.includes(FOLDER)
        || web_servers.includes(relay::FOLDER)
        || (plan.had_line() && !web_servers.is_fully_read())
}

/// The plan, unless the web server's files are from version 0.10, which have their addresses in them.
fn plan_with_marks(folder: &str) -> Result<Option<HandOverPlan>, String> {
    Ok(HandOverPlan::as_written(folder)?.filter(|plan| plan.files_id.is_some() && plan.marks.exists()))
}

/// The daemon's members. While they show no other server running, it asks again, at most `tries` times.
fn members_after_join(control: &Path, tries: usize) -> Vec<Member> {
    for _ in 0..tries {
        if roster::members_at(control).is_none_or(|members| roster::has_running_peer(&members)) {
            break;
        }
        thread::sleep(JOIN_PAUSE);
    }
    roster::members_at(control).unwrap_or_default()
}

/// Makes the next book, and the marks for it. `is_complete` says that `members` has all that the daemon will learn of.
fn write(
    plan: &HandOverPlan,
    mut config: Option<Config>,
    members: Vec<Member>,
    control: &Path,
    is_complete: bool,
) -> io::Result<BookChange> {
    if let Some(config) = &mut config {
        // What a host name stands for proves nothing, so only the members' own addresses count.
        roster::complete(config, &members, &|_| None);
    }
    let former = PeerBook::read(&plan.marks);
    let sighting = Sighting {
        plan,
        config: config.as_ref(),
        members: &members,
        is_complete,
        learned: &Learned::stored().unwrap_or_default(),
        has_history: &|name| config.as_ref().is_some_and(|config| has_history(config, name)),
        now: clock::unix_now().as_secs(),
    };
    let (book, heard) = sighting.next_book(former.as_ref());

    // The leases come first, because they may end even while the disk cannot be written.
    let advanced = book.advances.keys().copied().collect();
    marks::write_leases(plan, &Leases { heard, daemon: process_at(control), advanced })?;
    let mut current = plan.clone();
    current.adopt(&book);
    marks::write_book(&current, &book)?;
    Ok(BookChange { former, book, members })
}

/// Ends the leases that the daemon has given for hearing a member.
fn end_leases(plan: &HandOverPlan) -> io::Result<()> {
    let mut advances = PeerBook::read(&plan.marks).unwrap_or_default().advances;
    advances.retain(|_, advance| advance.until > clock::unix_now().as_secs());
    let advanced = BTreeSet::from_iter(advances.into_keys());
    marks::write_leases(plan, &Leases { advanced, ..Leases::default() })
}

/// The ID of the process that listens at this socket.
fn process_at(socket: &Path) -> Option<i32> {
    Some(socket_peercred(UnixStream::connect(socket).ok()?).ok()?.pid.as_raw_pid())
}

/// Whether the history of uptime, which the servers share, has a server of this name.
fn has_history(config: &Config, name: &str) -> bool {
    let rows = fs::read_to_string(beside(Path::new(&*config.state), HISTORY)).unwrap_or_default();
    rows.split_inclusive('\n').filter_map(Row::parse).any(|row| row.node == name)
}

fn cannot_write(plan: &HandOverPlan, error: &io::Error) -> String {
    format!("cannot write to {}: {}", plan.marks.display(), files::reason(error))
}

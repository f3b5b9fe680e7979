//! Tells which marks are set now, by looking at the same files as the web server.
//!
//! The hand-over's test, `picored holds --writes` and Traefik's adapter ask here. A *peer* is another server of the site. A
//! server is *out* while it refuses the visitors that other servers hand over to it.

use core::net::IpAddr;
use std::fs;
use std::path::Path;

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

use super::{
    MARKS, MARKS_IN_MEMORY, OUT, PASS, PRIMARY_FOLDER, READ_ONLY_FOLDER, WRITES, is_granted, links_folder,
};
use crate::text::typed;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};

/// The marks that are in effect for one name, for a web server that cannot look at the files itself.
pub struct NameMarks {
    /// Set if writes must be refused.
    pub is_read_only: bool,
    /// Set if the visitors of other servers must be refused.
    pub is_out: bool,
    /// Set if writes are handed over to a peer.
    pub passes_writes: bool,
    /// Set if all requests of visitors are handed over to a peer.
    pub passes_all: bool,
    /// The first peer that may get the name's visitors, by its place in the site's list.
    pub peer: Option<usize>,
}

/// Reads the marks of one host name of the site.
pub fn of_name(plan: &HandOverPlan, site: &SharedSite, name: &str) -> NameMarks {
    let has = |entry: &str| links_folder(plan, name).join(entry).is_file();
    let peer = plan.peers_of(site).into_iter().find(|(_, peer)| has(&peer.addr.to_string()));
    NameMarks {
        is_read_only: plan.is_marked_read_only(site)
            || (site.only_writer.is_some() && !is_granted(plan, &site.app)),
        is_out: has(OUT),
        passes_writes: has(WRITES),
        passes_all: has(PASS),
        peer: peer.map(|(number, _)| number),
    }
}

/// Whether this server is out for the host name, passes all its visitors on, and may send them to this peer.
pub fn passes_to(plan: &HandOverPlan, name: &str, peer: IpAddr) -> bool {
    [OUT, PASS, &peer.to_string()].iter().all(|entry| links_folder(plan, name).join(entry).is_file())
}

/// Whether this server is out, and has not chosen this peer for its visitors.
pub fn is_out_without(plan: &HandOverPlan, site: &SharedSite, peer: IpAddr) -> bool {
    let has = |entry: &str| plan.marks.join("apps").join(&site.app).join(entry).is_file();
    has(OUT) && !has(&peer.to_string())
}

impl HandOverPlan {
    /// Whether the daemon has told the web server to refuse this site's writes.
    pub fn is_marked_read_only(&self, site: &SharedSite) -> bool {
        site.names.iter().any(|name| self.marks.join("apps").join(READ_ONLY_FOLDER).join(name).is_file())
    }

    /// Whether the daemon has marked this server as the site's primary.
    pub fn is_marked_primary(&self, site: &SharedSite) -> bool {
        self.marks.join("apps").join(PRIMARY_FOLDER).join(&site.app).is_file()
    }

    /// Whether the site has no read-only standbys, or the configuration or the daemon makes this server its primary.
    pub fn seems_to_take_writes(&self, site: &SharedSite) -> bool {
        site.only_writer.as_ref().is_none_or(|writer| *writer == self.node) || self.is_marked_primary(site)
    }
}

/// Whether this server is the app's primary. Any user can call this, even one who can read neither the configuration
/// nor `plan.json`.
///
/// It reads the marks in memory. Those on the disk outlast a reboot, and so may be out of date.
pub fn is_primary_for_anyone(app: &str) -> Result<bool, String> {
    let memory = Path::new(MARKS_IN_MEMORY);
    if !is_daemon_running() || !memory.join(PRIMARY_FOLDER).is_dir() {
        return Err("no primary is known, because picored is not running or has just started".into());
    }
    if app.contains('/') || app.starts_with('.') || !memory.join(app).is_dir() {
        return Err(format!("there is no app {}", typed(app)));
    }
    Ok(memory.join(PRIMARY_FOLDER).join(app).is_file())
}

/// Whether the daemon that has set the marks still exists. The link `running` points to its `/proc/PID/stat`.
fn is_daemon_running() -> bool {
    let target = fs::read_link(Path::new(MARKS).join("running")).unwrap_or_default();
    // The parts of the path are `/`, `proc` and the PID.
    let daemon = target.iter().nth(2).and_then(|pid| Pid::from_raw(pid.to_str()?.parse().ok()?));
    // Only ESRCH means that the process is gone. A user who may not signal it gets another error.
    daemon.is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH))
}

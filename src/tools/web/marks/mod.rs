//! The marks: the files that a web server looks for to decide whether it hands a request over.
//!
//! A mark has two parts, a link and an empty file. For the mark X, the host name NAME and its app APP, the link
//! `sites/NAME/X` leads to the file `apps/APP/X`. The hand-over's test makes the link once it has seen the hand-over
//! work (`links`). The daemon's child creates the file while the mark is to be set (`setting`). The web server follows
//! the link, so it finds the mark only if both parts exist. picored's tools look in the same way (`reading`).
//!
//! For example, the marks `pass` and `192.0.2.2` together send all visitors to the peer with that address.
//!
//! The web server also reads the other servers' addresses from marks (`addresses`). Leases and grants are marks that lapse
//! (`lapsing`).

mod addresses;
mod files;
mod lapsing;
mod links;
mod reading;
mod setting;

use core::net::IpAddr;
use std::path::PathBuf;

use super::facts::plan::HandOverPlan;
use crate::safety::hand_over::Mark;
pub use addresses::{SPELLING_PATTERN, SPELLINGS, in_url, keep_only_relay, write_book};
pub use files::as_owner;
pub use lapsing::{
    ANY_APP, Leases, grant_for_good, grants_in_memory, grants_on_disk, has_lease, is_granted, leases,
    write_leases,
};
pub use links::{had_line, has_ever_worked, link, unlink_unknown_names, was_reached};
pub use reading::{NameMarks, is_out_without, is_primary_for_anyone, of_name, passes_to};
pub use setting::write;

/// The folder of the marks on the disk. It has `sites/` and `apps/`.
pub const MARKS: &str = "/var/lib/picored-web";
/// The folder in which marks can be set even while the disk cannot be written.
pub const MARKS_IN_MEMORY: &str = "/run/picored-web";

/// The mark that makes this server refuse the visitors of other servers.
const OUT: &str = "out";
/// The mark that makes this server pass its visitors' writes on.
const WRITES: &str = "writes";
/// The mark that makes this server pass all its visitors' requests on. The remaining marks are named after the addresses of
/// the peers that may get them.
const PASS: &str = "pass";
/// The folder in `apps/` with a file for each host name whose writes are refused. The web server looks there directly.
/// A link would be removed after a failed test of the hand-over, and a standby would then take writes.
pub const READ_ONLY_FOLDER: &str = ".read-only";
/// The file in [`READ_ONLY_FOLDER`] that is set if all sites refuse writes. Then the names that picored does not know
/// refuse them too.
pub const ANY_NAME: &str = "_any";
/// The folder in `apps/` with a file for each app whose primary this server is.
const PRIMARY_FOLDER: &str = ".primary";

/// The names of the files that must exist for a site. `mark` is the daemon's decision on what this server does with the site's
/// visitors, and `peers` are the servers that may take them.
///
/// - `In` (serve the visitors here) has only the peers' addresses.
/// - `Standby` (pass writes on) adds [`WRITES`], if there is a peer.
/// - `Doubt` (pass all requests on) also adds [`PASS`], if there is a peer.
/// - `Out` (refuse other servers' visitors too) also adds [`OUT`], even without a peer. So it gives all possible names.
fn file_names(peers: impl Iterator<Item = IpAddr>, mark: Mark) -> Vec<String> {
    let mut names = Vec::from_iter(peers.map(|addr| addr.to_string()));
    if mark != Mark::In && !names.is_empty() {
        names.push(WRITES.into());
        if mark != Mark::Standby {
            names.push(PASS.into());
        }
    }
    if mark == Mark::Out {
        names.push(OUT.into());
    }
    names
}

/// The folder with the links of this host name.
fn links_folder(plan: &HandOverPlan, name: &str) -> PathBuf {
    plan.marks.join("sites").join(name)
}

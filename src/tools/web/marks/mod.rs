//! The marks: the files that a web server looks for to decide whether it hands a request over.
//!
//! A mark X has two parts. `sites/NAME/X`, where NAME is a host name, is a link to `apps/APP/X`. The hand-over's test makes
//! that link once it has seen the hand-over work (`links`). The daemon's verdict makes the empty file at its end (`setting`).
//! The web server follows the link, so it finds X only if both exist, and so do the tools (`reading`). For example, `pass` and
//! `192.0.2.2` together send all visitors to the *peer* (the other server) with that address.

mod files;
mod links;
mod reading;
mod setting;

use core::net::IpAddr;
use std::path::PathBuf;

use super::facts::plan::HandOverPlan;
use crate::safety::hand_over::Mark;
pub use links::{had_line, has_ever_worked, link, unlink_unknown_names, was_reached};
pub use reading::{NameMarks, is_out_without, is_primary_for_anyone, of_name, passes_to};
pub use setting::write;

pub const MARKS: &str = "/var/lib/picored-web";
pub const MARKS_IN_MEMORY: &str = "/run/picored-web";

/// The mark that makes this server refuse the visitors of other servers.
const OUT: &str = "out";
/// The mark that makes this server pass its visitors' writes on.
const WRITES: &str = "writes";
/// The mark that makes this server pass all its visitors' requests on. The remaining marks are named after the addresses of
/// the peers that may get them.
const PASS: &str = "pass";
/// The folder in `apps/` with a file for each name whose writes are refused. The web server looks there directly, not
/// through a link, so that no failed test can lift the refusal.
pub const READ_ONLY_FOLDER: &str = ".read-only";
/// The file in [`READ_ONLY_FOLDER`] that is set if all sites refuse writes. Then the names that picored does not know
/// refuse them too.
pub const ANY_NAME: &str = "_any";
/// The folder in `apps/` with a file for each app whose primary this server is.
const PRIMARY_FOLDER: &str = ".primary";

/// The names of the files that express this mark, with these peers to take the visitors:
///
/// - `In` has only the peers' addresses.
/// - `Standby` adds [`WRITES`], if there is a peer.
/// - `Doubt` also adds [`PASS`], if there is a peer.
/// - `Out` also adds [`OUT`], even without a peer. So it gives all the names that are possible.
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

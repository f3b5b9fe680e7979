//! The children that the daemon waits for during its start-up, before the event loop runs.
//!
//! These functions block, each with a time limit, so that a hung disk cannot keep the daemon from starting.

use core::time::Duration;
use std::path::Path;

use rustix::process::{WaitOptions, wait};

use super::command::{ChildCommand, store_command, trampoline};
use super::names::TRY;
use super::process::{Child, is_running};
use super::purpose::{DiskJob, Purpose};
use crate::delivery::Signal;
use crate::driver::os::clock::wait_until;

/// How long the start-up waits for a disk before it takes that disk for hung. It is a compromise: starting without the
/// state file loses the operator's overrides, but a long wait makes the peers declare this node failed.
const HANGS_AFTER: Duration = Duration::from_secs(15);
/// How long the start-up waits for a child that it has killed. A hung disk can keep the child alive.
const KILL_MAX: Duration = Duration::from_secs(1);

/// Reaps exited children from before a restart. Call this before starting new ones.
pub fn reap_inherited() {
    while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
}

/// Returns for each file whether its disk hangs (see [`TRY`]). Each file comes with its kind, `log` or `state`. This
/// blocks, so it is for start-up only.
pub fn find_hung_disks<const N: usize>(files: [(&str, &Path); N]) -> [bool; N] {
    let mut children =
        files.map(|(what, path)| store_command(&trampoline(), TRY).arg(what).arg(path).spawn().ok());
    wait_until(HANGS_AFTER, &mut || !children.iter_mut().flatten().any(is_running));
    children.map(|mut child| child.as_mut().is_some_and(is_running))
}

/// Returns what the child prints, or `None` if it cannot be started or does not end within `limit`. This blocks, so it is
/// for start-up only.
pub(in crate::driver) fn output_of(job: ChildCommand<'_>, limit: Duration) -> Option<Vec<u8>> {
    // The purpose is only a stand-in: outside the event loop, it just selects the large limit on the output.
    let mut child = Child::spawn(&trampoline(), job, Purpose::Disk(DiskJob::ReadConfig)).ok()?;
    if child.wait(limit) {
        return Some(child.output().to_vec());
    }

    child.signal(Signal::Kill);
    child.wait(KILL_MAX);
    None
}

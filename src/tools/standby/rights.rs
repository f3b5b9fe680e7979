//! Finds who uses a folder on the primary, and whether the same users could write there on a standby.
//!
//! The *source* is the server that gives the copy. Users and groups are compared by name. A folder that a container
//! writes to is an exception: the host's names mean nothing there, so its owners are copied as numbers, and not
//! compared.

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt;
use std::path::Path;

use super::docker;
use super::state::Rights;
use crate::tools::host::program;
use crate::tools::host::users;

/// How many users, and how many groups, are compared.
const OWNERS_MAX: usize = 16;

/// On the source: describes who uses a folder. `uids` and `gids` are the owners of its files.
pub fn describe(folder: &Path, uids: &BTreeSet<u32>, gids: &BTreeSet<u32>) -> Rights {
    if docker::is_shared(folder) {
        return Rights { is_in_container: true, ..Rights::default() };
    }
    // `range(1..)` leaves out root, which every server has.
    let users = Vec::from_iter(uids.range(1..).take(OWNERS_MAX).filter_map(|uid| users::user_name(*uid)));
    Rights {
        groups: gids.range(1..).take(OWNERS_MAX).filter_map(|gid| users::group_name(*gid)).collect(),
        writers: users.iter().filter(|user| can_write(user, folder)).cloned().collect(),
        users,
        ..Rights::default()
    }
}

/// On a standby: lists what keeps the source's users from using the folder here. Each text includes its remedy.
pub fn lacks(folder: &Path, source: &Rights) -> Vec<String> {
    let (mut lacks, path) = (Vec::new(), folder.display());

    for user in &source.users {
        if users::find(user).is_none() {
            lacks.push(format!(
                "the user {user} owns files in {path}, but is missing here; run `useradd --system {user}`"
            ));
        } else if source.writers.contains(user) && !can_write(user, folder) {
            lacks.push(format!(
                "{user} cannot write to {path} here; compare `namei -l {path}` on both servers"
            ));
        }
    }
    for group in source.groups.iter().filter(|group| users::group_id(group).is_none()) {
        lacks.push(format!(
            "the group {group} owns files in {path}, but is missing here; run `groupadd {group}`"
        ));
    }
    lacks
}

/// Whether this server has all of the source's users and groups. The files of a missing one keep the source's numeric
/// ID.
pub fn has_owners(source: &Rights) -> bool {
    source.users.iter().all(|user| users::find(user).is_some())
        && source.groups.iter().all(|group| users::group_id(group).is_some())
}

/// Whether the user can write to the folder. It asks the kernel, so the rights of all folders on the way count.
fn can_write(name: &str, folder: &Path) -> bool {
    let Some(user) = users::find(name) else { return false };
    program::run(program::command("test").uid(user.uid).gid(user.gid).arg("-w").arg(folder)).is_ok()
}

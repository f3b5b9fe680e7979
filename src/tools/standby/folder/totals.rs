//! Adds up what a walk through a folder finds: its size, its number of files, their owners, and a digest. `survey.rs` walks.
//!
//! The digest covers all names, sizes, times and rights, but no file's content.

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{lgetxattr, llistxattr};

use super::links;
use crate::encoding::json;
use crate::tools::standby::crypto::Digest;
use crate::tools::standby::state::DataState;

/// The name of cache folders. Their files are left out of the number of files, so that clearing a cache does not look
/// like a loss of data, and a standby's own files there are no lost writes. They are still copied.
const CACHE: &str = "cache";
/// The limit of Linux for the value of an extended attribute, and for the list of their names.
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;

pub fn is_in_cache(within: &Path) -> bool {
    within.iter().any(|name| name == CACHE)
}

pub struct FolderTotals {
    /// The size, the number of files and the links so far. Its own `digest` is not filled in here.
    pub state: DataState,
    pub digest: Digest,
    /// The users who own files there.
    pub uids: BTreeSet<u32>,
    /// The groups that own files there.
    pub gids: BTreeSet<u32>,
    /// Room for the names of a file's extended attributes, and for one value.
    buffer: Vec<u8>,
}

impl FolderTotals {
    pub fn new() -> Self {
        Self {
            state: DataState::default(),
            digest: Digest::start(),
            uids: BTreeSet::new(),
            gids: BTreeSet::new(),
            buffer: vec![0; 2 * ATTRIBUTE_BYTES_MAX],
        }
    }

    /// Adds a file, folder or link. `within` is its path below the walk's root, and `listed` has the paths of all that is copied.
    pub fn add(&mut self, path: &Path, within: &Path, found: &Metadata, listed: &[PathBuf]) {
        // A folder's own size and time are left out. Any change in it shows through its files.
        let size_and_time =
            if found.is_dir() { (0, 0, 0) } else { (found.len(), found.mtime(), found.mtime_nsec()) };
        let facts = format!("\0{size_and_time:?} {} {} {}\0", found.mode(), found.uid(), found.gid());
        self.digest.add(path.as_os_str().as_bytes());
        self.digest.add(facts.as_bytes());

        if found.is_file() {
            self.state.bytes += found.len();
            self.state.disk_bytes += found.len().min(found.blocks() * 512) / found.nlink().max(1);
            if !is_in_cache(within) {
                self.state.item_count += 1;
            }
        }
        if found.is_symlink() {
            // This keeps the link only if its target is not copied.
            links::note(&mut self.state.outward_links, path, within, listed);
        } else {
            self.uids.insert(found.uid());
            self.gids.insert(found.gid());
            self.add_attributes(path);
        }
    }

    /// Adds the links whose targets are not copied to the digest. If the operator later adds such a target to the copy,
    /// the digest then changes, and a standby that has left the link out runs rsync again.
    pub fn add_links_to_digest(&mut self) {
        let links = &self.state.outward_links;
        if !links.is_empty() {
            self.digest.add(json::text(links).as_bytes());
        }
    }

    /// Adds a file's ACLs and its attributes in the namespace `user` to the digest.
    ///
    /// Other attributes belong to one server, such as labels of SELinux, or are dangerous, such as capabilities.
    fn add_attributes(&mut self, path: &Path) {
        let (names, value) = self.buffer.split_at_mut(ATTRIBUTE_BYTES_MAX);
        let length = llistxattr(path, &mut *names).unwrap_or(0);

        for name in names[..length].split(|byte| *byte == 0) {
            let (is_acl, is_users) = (name.starts_with(b"system.posix_acl_"), name.starts_with(b"user."));
            if is_acl || is_users {
                self.state.rights.has_acls |= is_acl;
                self.state.rights.has_attributes |= is_users;
                let length = lgetxattr(path, name, &mut *value).unwrap_or(0);
                self.digest.add(name);
                self.digest.add(&value[..length]);
            }
        }
    }
}

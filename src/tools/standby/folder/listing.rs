//! A *listing* is a file that describes each file, folder and link of a copied folder, in the order of their paths.
//!
//! Listings are compared while they are read, so a large folder needs no more memory than a small one.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::tools::standby::crypto;

/// The name of the source's listing, in the folder from which a standby fetches it.
pub const LISTING: &str = "listing";
/// The bits of a file's mode that the copy clears.
const SET_ID_BITS: u32 = 0o6000;

/// One record of a listing.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// The path within the folder.
    pub path: PathBuf,
    /// What rsync makes equal on both servers: the kind, and the size, time and mode of a file, or the target of a link.
    pub facts: String,
    /// When a file's inode last changed. Unlike the time in `facts`, no program can set it.
    pub changed_at: i128,
    pub inode: u64,
    pub device: u64,
}

impl Item {
    /// Returns `None` for a socket, a pipe or a device, which are not copied.
    pub fn of(path: &Path, within: &Path, found: &Metadata) -> Option<Self> {
        let (facts, changed_at) = if found.is_file() {
            let (size, secs, nanos, mode) =
                (found.len(), found.mtime(), found.mtime_nsec(), found.mode() & !SET_ID_BITS);
            (
                format!("f{size},{secs}.{nanos},{mode:o}"),
                i128::from(found.ctime()) * 1_000_000_000 + i128::from(found.ctime_nsec()),
            )
        } else if found.is_dir() {
            (format!("d{:o}", found.mode()), 0)
        } else {
            (format!("l{}", crypto::digest(fs::read_link(path).ok()?.as_os_str().as_bytes())), 0)
        };
        Some(Self { path: within.into(), facts, changed_at, inode: found.ino(), device: found.dev() })
    }

    pub fn is_file(&self) -> bool {
        self.facts.starts_with('f')
    }

    /// Whether a program has written to the file since this Unix time. rsync gives a file the source's time instead.
    pub fn is_written_since(&self, secs: u64) -> bool {
        let modified = self.facts.split([',', '.']).nth(1).and_then(|secs| secs.parse::<u64>().ok());
        // The kernel's clock for files lags by a few milliseconds.
        modified.is_some_and(|modified| {
            modified + 1 >= secs && i128::from(modified) <= self.changed_at / 1_000_000_000
        })
    }

    /// Whether this is the very same file as in another listing of the same server, and nothing has touched it since. A
    /// device's number may change at a boot.
    pub fn is_untouched(&self, earlier: &Self) -> bool {
        (&self.facts, self.inode, self.changed_at) == (&earlier.facts, earlier.inode, earlier.changed_at)
    }

    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        write!(out, "{} {} {} {} ", self.facts, self.changed_at, self.inode, self.device)?;
        out.write_all(self.path.as_os_str().as_bytes())?;
        out.write_all(b"\0")
    }

    fn parse(record: &[u8]) -> Option<Self> {
        let mut fields = record.splitn(5, |byte| *byte == b' ');
        let mut word = || str::from_utf8(fields.next()?).ok();
        let (facts, changed_at) = (word()?.into(), word()?.parse().ok()?);
        let (inode, device) = (word()?.parse().ok()?, word()?.parse().ok()?);
        Some(Self { path: OsStr::from_bytes(fields.next()?).into(), facts, changed_at, inode, device })
    }
}

/// The items of a listing. A missing one has none.
pub fn read(path: &Path) -> impl Iterator<Item = Item> + use<> {
    let records = File::open(path).into_iter().flat_map(|file| BufReader::new(file).split(b'\0'));
    records.map_while(|record| Item::parse(&record.ok()?))
}

/// Goes through several listings at once. For each path it gives what each listing has there.
pub fn align<const N: usize>(
    listings: [impl Iterator<Item = Item>; N],
) -> impl Iterator<Item = [Option<Item>; N]> {
    let mut listings = listings.map(Iterator::peekable);
    core::iter::from_fn(move || {
        let next = listings.iter_mut().filter_map(|listing| Some(&listing.peek()?.path)).min()?.clone();
        Some(listings.each_mut().map(|listing| listing.next_if(|item| item.path == next)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::standby::disk::{self, Scratch};

    #[test]
    fn a_walk_reads_back_in_the_order_of_its_paths() {
        let scratch =
            Scratch::new(std::env::temp_dir().join(format!("picored-listing-{}", std::process::id())))
                .unwrap();
        let root = scratch.0.join("root");
        for name in [&b"a/z"[..], b"a b/c", b"a-", b"a.b/\n\xff", b"B", b"a/y/x"] {
            disk::replace(&root.join(OsStr::from_bytes(name)), "data").unwrap();
        }

        let (mut items, mut listing) = (Vec::new(), Vec::new());
        disk::walk(&root, &[], &mut |path, found| {
            items.extend(Item::of(path, path.strip_prefix(&root).unwrap(), found))
        })
        .unwrap();
        items.iter().try_for_each(|item| item.write(&mut listing)).unwrap();
        fs::write(scratch.0.join(LISTING), listing).unwrap();

        assert_eq!(items.len(), 11);
        assert!(items.is_sorted_by_key(|item| &item.path));
        assert_eq!(Vec::from_iter(read(&scratch.0.join(LISTING))), items);
    }
}

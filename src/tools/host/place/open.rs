//! Opens a file below a container's root, in a way that no symbolic link or `..` can lead out of it.
//!
//! A link to `/etc/shadow` in a container thus opens the container's own file of that name, and never the host's.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags, open, openat, readlinkat};
use rustix::io::Errno;

/// Opens a folder or a regular file below `root`, through at most `links_left` symbolic links. It follows the links
/// itself, because the kernel would resolve an absolute one from the host's root.
pub fn open_below(root: &File, path: &Path, mut links_left: usize) -> io::Result<File> {
    // `opened` has the folders from `root` down to the current one. `rest` has the parts of the path that are still to
    // be opened, as a stack.
    let mut opened = Vec::<File>::new();
    let mut rest = reversed_parts(path);

    while let Some(name) = rest.pop() {
        if name == ".." {
            opened.pop();
            continue;
        }
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let next = File::from(openat(opened.last().unwrap_or(root), &name, flags, Mode::empty())?);
        let kind = next.metadata()?.file_type();

        if kind.is_symlink() {
            links_left = links_left.checked_sub(1).ok_or(Errno::LOOP)?;
            let target = readlinkat(&next, "", Vec::new())?;
            let target = Path::new(OsStr::from_bytes(target.as_bytes()));
            if target.is_absolute() {
                opened.clear();
            }
            rest.extend(reversed_parts(target));
        } else if kind.is_dir() || kind.is_file() {
            opened.push(next);
        } else {
            return Err(ErrorKind::InvalidInput.into());
        }
    }
    // A file that was opened with `PATH` cannot be read, so it is opened again.
    open_without_waiting(&link_to(opened.last().unwrap_or(root)))
}

/// The names and the `..` of a path, with the last one first.
fn reversed_parts(path: &Path) -> Vec<OsString> {
    let parts = path.components().filter(|part| matches!(part, Component::Normal(_) | Component::ParentDir));
    parts.rev().map(|part| part.as_os_str().into()).collect()
}

/// Opens a folder of the host in which a container can write. It fails at any symbolic link, because the container may
/// have put it there.
pub fn open_shared_folder(path: &Path) -> io::Result<File> {
    open_below(&File::open("/")?, path, 0)
}

/// Opens a file for reading, without blocking if it is a named pipe.
pub fn open_without_waiting(path: &Path) -> io::Result<File> {
    Ok(open(path, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())?.into())
}

/// A path that leads to this very file, whatever is renamed meanwhile.
pub fn link_to(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

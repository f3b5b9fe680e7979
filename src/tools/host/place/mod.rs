//! Where a web server runs: on the host, or in a container. A container is not trusted, so picored runs none of its
//! programs, and follows its links only within its root.

pub mod front;
pub mod mounts;
pub mod network;
mod open;
mod pattern;
pub mod process;
pub mod sockets;

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

pub use open::{link_to, open_shared_folder};
use open::{open_below, open_without_waiting};
pub use pattern::is_pattern;
use pattern::matches;

/// The largest file that [`Place::text`] reads.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// The most paths that a pattern may match.
const ENTRIES_MAX: usize = 20_000;
/// The most symbolic links that one path may lead through, as in Linux.
const LINKS_MAX: usize = 40;

/// The file system that a web server sees. All paths given to its methods are paths as that web server would write
/// them.
#[derive(Clone, Default)]
pub enum Place {
    #[default]
    Host,
    /// A container, with its open root folder.
    Container(Rc<File>),
}

impl Place {
    /// The place whose root is this folder.
    pub fn at(root: &Path) -> io::Result<Self> {
        let root = File::open(root)?;
        Ok(if is_same(&root, "/".as_ref()) { Self::Host } else { Self::Container(root.into()) })
    }

    pub fn is_container(&self) -> bool {
        matches!(self, Self::Container(_))
    }

    /// Opens a file or a folder for reading.
    pub fn open(&self, path: &Path) -> io::Result<File> {
        match self {
            Self::Host => open_without_waiting(path),
            Self::Container(root) => open_below(root, path, LINKS_MAX),
        }
    }

    /// Whether the path may exist. Any error other than "not found" counts as yes.
    pub fn has(&self, path: impl AsRef<Path>) -> bool {
        !self.open(path.as_ref()).is_err_and(|error| error.kind() == ErrorKind::NotFound)
    }

    /// Whether `folder` is the same folder in this place as on the host, as with a bind mount at the same path.
    pub fn shares(&self, folder: &str) -> bool {
        self.open(folder.as_ref()).is_ok_and(|own| is_same(&own, folder.as_ref()))
    }

    /// Reads a file, up to the size that it reports. So the kernel's own files, whose size is 0, read as empty.
    pub fn text(&self, path: &Path) -> io::Result<String> {
        let file = self.open(path)?;
        let size = file.metadata()?.len();
        if size > FILE_BYTES_MAX {
            return Err(ErrorKind::FileTooLarge.into());
        }

        let mut bytes = Vec::new();
        file.take(size).read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into())
    }

    /// The paths that match a shell pattern, sorted. A component without wildcards is appended without testing that it
    /// exists.
    pub fn matching(&self, pattern: &Path) -> io::Result<Vec<PathBuf>> {
        let mut paths = vec![PathBuf::new()];
        for part in pattern {
            let mut longer = Vec::new();
            for folder in paths {
                if is_pattern(part) {
                    longer.extend(self.entries(&folder, part)?.iter().map(|name| folder.join(name)));
                } else {
                    longer.push(folder.join(part));
                }
                if longer.len() > ENTRIES_MAX {
                    return Err(ErrorKind::FileTooLarge.into());
                }
            }
            paths = longer;
        }
        paths.sort();
        Ok(paths)
    }

    /// The names in `folder` that match `pattern`, except hidden ones. It returns one more than [`ENTRIES_MAX`] if
    /// there are too many, so that the caller notices.
    fn entries(&self, folder: &Path, pattern: &OsStr) -> io::Result<Vec<OsString>> {
        let entries = match self.open(folder).and_then(|folder| fs::read_dir(link_to(&folder))) {
            Err(error) if is_missing(&error) => return Ok(Vec::new()),
            entries => entries?,
        };
        let names = entries.flatten().map(|entry| entry.file_name());
        let is_wanted = |name: &OsString| {
            !name.as_bytes().starts_with(b".") && matches(pattern.as_bytes(), name.as_bytes())
        };
        Ok(names.filter(is_wanted).take(ENTRIES_MAX + 1).collect())
    }
}

/// Whether the error says that the path does not exist.
pub fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// Whether the path leads to this open file.
fn is_same(file: &File, path: &Path) -> bool {
    let identity = |facts: io::Result<fs::Metadata>| facts.ok().map(|facts| (facts.dev(), facts.ino()));
    identity(file.metadata()).is_some_and(|own| Some(own) == identity(fs::metadata(path)))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use rustix::fs::{CWD, FileType, mknodat};

    use rustix::fs::Mode;

    use super::*;

    #[test]
    fn no_link_leads_out_of_a_container_and_no_special_file_is_opened() {
        let host = std::env::temp_dir().join(format!("picored-place-{}", std::process::id()));
        let root = host.join("root");
        fs::create_dir_all(root.join("etc")).unwrap();
        fs::write(host.join("secret"), "host").unwrap();
        fs::write(root.join("secret"), "container").unwrap();
        mknodat(CWD, root.join("pipe"), FileType::Fifo, Mode::RUSR, 0).unwrap();
        File::create(root.join("huge")).unwrap().set_len(FILE_BYTES_MAX + 1).unwrap();

        let place = Place::at(&root).unwrap();
        let through_link = |target: &Path| {
            let _ = fs::remove_file(root.join("etc/link"));
            symlink(target, root.join("etc/link")).unwrap();
            place.text("/etc/link".as_ref()).ok()
        };
        for target in ["/secret", "../../secret", "/../etc/../../secret"] {
            assert_eq!(through_link(target.as_ref()).as_deref(), Some("container"), "{target}");
        }
        for target in [&*host.join("secret"), "link".as_ref(), "/pipe".as_ref(), "/huge".as_ref()] {
            assert_eq!(through_link(target), None, "{target:?}");
        }

        through_link(&host);
        assert!(place.matching("/etc/link/*".as_ref()).unwrap().is_empty());
        assert!(open_shared_folder(&root.join("etc/link")).is_err());
        fs::remove_dir_all(host).unwrap();
    }

    #[test]
    fn patterns_match_as_in_a_shell() {
        for (pattern, name, expected) in [
            ("*.conf", "a.conf.conf", true),
            ("*.conf", "a.conf~", false),
            ("*a*b", "xaxxb", true),
            ("0?-*", "01-site", true),
            ("[^.#]*", "#site#", false),
            ("[0-9]*[!~]", "5x", true),
            ("[", "[", true),
            ("[]", "a", false),
        ] {
            assert_eq!(matches(pattern.as_bytes(), name.as_bytes()), expected, "{pattern} {name}");
        }
    }
}

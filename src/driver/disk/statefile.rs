//! Reads the state file at start-up and replaces it atomically. The previous version is kept as a fallback.
//!
//! A file that cannot be used is never just overwritten. It is *damaged* if its content is invalid, and is renamed at once.
//! It is *unread* if an I/O error or a hung disk has kept it from being read. It may be intact then, so it stays in place
//! until the first write keeps it under another name.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::files::{read_bounded, reason};
use super::paths::{beside, folder, give_to_owner, make_folder, remove, temp_path};
use crate::agent::state::Saved;
use crate::limits::STATE_FILE_MAX;

/// The kernel's limit on nested links.
const LINKS_MAX: usize = 40;

/// How many times a read is tried if it fails with an I/O error.
const READS_MAX: u32 = 5;
const READ_PAUSE: Duration = Duration::from_millis(200);

/// Where the state is kept.
#[derive(Debug)]
pub struct StateFile {
    path: PathBuf,
    /// The file could not be read but may be intact, so it must not be overwritten.
    unread: bool,
    /// The last write had a warning, which is not logged again.
    had_warning: bool,
    disk: FileOperations,
}

/// File operations that tests replace to inject failures.
#[derive(Clone, Copy, Debug)]
struct FileOperations {
    read: fn(&Path) -> io::Result<String>,
    pause: Duration,
    link: fn(&Path, &Path) -> io::Result<()>,
    copy: fn(&Path, &Path) -> io::Result<()>,
    sync_folder: fn(&Path) -> io::Result<()>,
}

const REAL_OPERATIONS: FileOperations = FileOperations {
    read: |path| Ok(read_bounded(path, STATE_FILE_MAX)?.0),
    pause: READ_PAUSE,
    link: |old, new| fs::hard_link(old, new),
    copy: |old, new| fs::copy(old, new).and_then(|_| File::open(new)?.sync_all()),
    sync_folder: |folder| File::open(folder)?.sync_all(),
};

/// The result of reading the state file at start-up.
#[derive(Debug, Default)]
pub struct LoadedState {
    /// `None` if there is no usable state.
    pub saved: Option<Saved>,
    pub warnings: Vec<String>,
}

/// Does the work of [`Saved::parse`], possibly in another process.
type Parse<'a> = &'a dyn Fn(&str) -> Result<Saved, String>;

enum ReadError {
    /// The content is invalid.
    Damaged(String),
    /// An I/O error occurred. The content may be intact.
    Unread(String),
}

impl StateFile {
    pub fn new(path: PathBuf) -> Self {
        Self { path, unread: false, had_warning: false, disk: REAL_OPERATIONS }
    }

    /// Creates a state file whose disk hangs. It is not read, and the first write sets it aside.
    pub fn hanging(path: PathBuf) -> Self {
        Self { unread: true, ..Self::new(path) }
    }

    /// Creates the state file for the writer process. The writer prints an empty line as soon as it has replaced the
    /// file. If it is killed during the slow directory sync after that, the daemon knows that the state was written.
    pub fn found(path: PathBuf, unread: bool) -> Self {
        let sync_folder = |folder: &Path| {
            let _ = io::stdout().write_all(b"\n");
            (REAL_OPERATIONS.sync_folder)(folder)
        };
        Self { unread, disk: FileOperations { sync_folder, ..REAL_OPERATIONS }, ..Self::new(path) }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns an error message if the path exists and is not a regular file.
    pub fn problem(&self) -> Option<String> {
        if self.unread {
            return None;
        }
        let path = target(&self.path).ok()?;
        check_file_type(&path).err().map(|error| format!("state: {}: {}", path.display(), reason(&error)))
    }

    pub fn is_unread(&self) -> bool {
        self.unread
    }

    /// Reads the state, falling back to `NAME.previous`. A damaged file is renamed to `NAME.damaged`. An unreadable
    /// file stays until the first write keeps it as `NAME.unread`. If the path is a link, these files are beside its
    /// target.
    pub fn read(&mut self, parse: Parse<'_>) -> LoadedState {
        let mut found = LoadedState::default();
        if self.unread {
            return found;
        }
        let path = match target(&self.path) {
            Ok(path) => path,
            Err(error) => {
                let path = self.path.display();
                found.warnings.push(format!("{path}: {}; starting without saved state", reason(&error)));
                return found;
            }
        };
        remove_temp_files(&path);
        if path != self.path && matches!(folder(&path).try_exists(), Ok(false)) {
            // The disk may be mounted later, and its state must not be overwritten then.
            self.unread = true;
            found.warnings.push(format!(
                "{}: the link points into a missing directory; starting without saved state. A state file \
                 that appears there later is renamed to {}",
                path.display(),
                beside(&path, "unread").display()
            ));
            return found;
        }
        self.read_current(&path, parse, &mut found);
        if found.saved.is_none() {
            self.read_previous(&beside(&path, "previous"), parse, &mut found);
        }
        found
    }

    fn read_current(&mut self, path: &Path, parse: Parse<'_>, found: &mut LoadedState) {
        match self.read_one(path, parse) {
            Ok(saved) => found.saved = saved,
            Err(ReadError::Damaged(why)) => {
                let damaged = beside(path, "damaged");
                let kept = match fs::rename(path, &damaged) {
                    Ok(()) => format!("it was set aside as {}", damaged.display()),
                    Err(error) => format!("it could not be set aside: {}", reason(&error)),
                };
                found.warnings.push(format!("{}: {why}; {kept}", path.display()));
            }
            Err(ReadError::Unread(why)) => {
                self.unread = true;
                let kept = beside(path, "unread");
                found.warnings.push(format!(
                    "{}: cannot be read: {why}; it will be renamed to {} when the state is next saved",
                    path.display(),
                    kept.display()
                ));
            }
        }
    }

    fn read_previous(&self, previous: &Path, parse: Parse<'_>, found: &mut LoadedState) {
        match self.read_one(previous, parse) {
            Ok(Some(saved)) => {
                found.saved = Some(saved);
                found.warnings.push(format!("the previous state is used instead, {}", previous.display()));
            }
            Ok(None) if found.warnings.is_empty() => {}
            Ok(None) => found.warnings.push("there is no previous state; starting without one".into()),
            Err(ReadError::Damaged(why) | ReadError::Unread(why)) => {
                found.warnings.push(format!("{}: {why}; starting without saved state", previous.display()));
            }
        }
    }

    /// Reads and parses one file, retrying after I/O errors. Returns `None` if it does not exist.
    fn read_one(&self, path: &Path, parse: Parse<'_>) -> Result<Option<Saved>, ReadError> {
        let mut reads = 0;
        loop {
            reads += 1;
            match (self.disk.read)(path) {
                Ok(text) => return parse(&text).map(Some).map_err(ReadError::Damaged),
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                // The file is too long or is not UTF-8.
                Err(error) if error.raw_os_error().is_none() => {
                    return Err(ReadError::Damaged(reason(&error)));
                }
                Err(error) if reads >= READS_MAX => return Err(ReadError::Unread(reason(&error))),
                // A lack of memory or descriptors may be temporary.
                Err(_) => std::thread::sleep(self.disk.pause),
            }
        }
    }

    /// Replaces the file atomically, even across a power cut, and keeps the old one as `NAME.previous`. Follows links.
    ///
    /// Returns a warning if the backup or the directory sync failed, unless the last write had a warning too.
    pub fn write(&mut self, text: &str) -> Result<Option<String>, String> {
        let named = |path: &Path, error: &io::Error| format!("{}: {}", path.display(), reason(error));
        let file = target(&self.path).map_err(|error| named(&self.path, &error))?;
        check_file_type(&file).map_err(|error| named(&file, &error))?;
        // Recreate a removed directory, but not behind a link, which may point to an unmounted disk.
        if file == self.path {
            make_folder(folder(&file)).map_err(|error| named(&file, &error))?;
        }
        let new = temp_path(&file);
        let warnings = self.replace(&file, &new, text).map_err(|error| {
            let _ = fs::remove_file(&new);
            named(&file, &error)
        })?;
        let warning = (!warnings.is_empty())
            .then(|| format!("{}: written, but {}", file.display(), warnings.join("; ")));
        Ok(self.written(warning))
    }

    /// Records a successful write, possibly by a child. Returns the warning unless the last write had one too.
    pub fn written(&mut self, warning: Option<String>) -> Option<String> {
        self.unread = false;
        let had_warning = core::mem::replace(&mut self.had_warning, warning.is_some());
        if had_warning { None } else { warning }
    }

    /// Writes `text` to the temporary file `new`, and renames that to `path`. Returns warnings about the optional steps
    /// that failed.
    fn replace(&mut self, path: &Path, new: &Path, text: &str) -> io::Result<Vec<String>> {
        if text.len() > STATE_FILE_MAX {
            return Err(io::Error::other(format!("would be longer than {STATE_FILE_MAX} bytes")));
        }
        remove(new)?;
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(new)?;
        give_to_owner(&file, path);
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        let mut warnings = Vec::new();
        if let Err(error) = self.keep_format1(path, text) {
            warnings.push(format!("the state in format 1 could not be kept: {}", reason(&error)));
        }
        if self.unread {
            self.keep_unread(path)?;
        } else if let Err(error) = self.keep(path, &beside(path, "previous")) {
            warnings.push(format!("the previous state could not be kept: {}", reason(&error)));
        }
        fs::rename(new, path)?;
        // Make the rename durable. Not every file system supports this.
        if let Err(error) = (self.disk.sync_folder)(folder(path)) {
            warnings.push(format!("its directory could not be synced to the disk: {}", reason(&error)));
        }
        Ok(warnings)
    }

    /// Keeps the last file in format 1 as `NAME.format1`. An operator needs it to go back to version 0.1.
    fn keep_format1(&self, path: &Path, new_text: &str) -> io::Result<()> {
        let is_format1 = |text: &str| Saved::format_of(text).is_ok_and(|format| format == 1);
        if (self.disk.read)(path).is_ok_and(|old| is_format1(&old)) && !is_format1(new_text) {
            self.keep(path, &beside(path, "format1"))?;
        }
        Ok(())
    }

    /// Atomically replaces `kept_as` with a hard link to `path`, or with a copy if the file system has no links.
    fn keep(&self, path: &Path, kept_as: &Path) -> io::Result<()> {
        let temporary = temp_path(kept_as);
        remove(&temporary)?;
        let kept = (self.disk.link)(path, &temporary).or_else(|_| (self.disk.copy)(path, &temporary));
        let kept = match kept {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()), // nothing to keep yet
            other => other.and_then(|()| fs::rename(&temporary, kept_as)),
        };
        // The temporary file remains after a failed copy, or if both names already were the same file.
        let removed = remove(&temporary);
        kept.and(removed)
    }

    /// Keeps a state file that could not be read as `NAME.unread`. `NAME.previous` stays, because that is the last
    /// state known to be good.
    fn keep_unread(&self, path: &Path) -> io::Result<()> {
        let unread = beside(path, "unread");
        // An unreadable file cannot be copied, so without hard links it must be renamed.
        self.keep(path, &unread).or_else(|_| fs::rename(path, &unread))
    }
}

/// Removes the temporary files of interrupted writes. The daemon holds the lock, so no other process uses them.
fn remove_temp_files(path: &Path) {
    let _ = fs::remove_file(temp_path(path));
    for suffix in ["previous", "unread", "format1"] {
        let _ = fs::remove_file(temp_path(&beside(path, suffix)));
    }
}

/// Resolves links. Unlike `canonicalize`, this also works if the target does not exist.
fn target(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        match fs::read_link(&path) {
            Ok(next) => path = folder(&path).join(next),
            Err(_) => return Ok(path), // not a link, or missing
        }
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

/// Fails for a directory, a device, a socket or a pipe.
fn check_file_type(path: &Path) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other("not a regular file; name a regular file or a new path"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt;
    use std::sync::atomic::{AtomicU32, Ordering};

    fn test_folder(name: &str) -> PathBuf {
        let folder = std::env::temp_dir().join(format!("picored-state-{name}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&folder);
        folder
    }

    fn state(node: &str) -> String {
        r#"{"v":1,"node":"NODE","membership":{"incarnation":4,"at":1798012800,"members":[],"forgotten":[]},
            "delivery":{"handlers":[]},"safety":{"voters":[],"seen":[]},"overrides":{"words":[]},"verdicts":[]}"#
            .replace("NODE", node)
    }

    fn read(path: &Path) -> LoadedState {
        StateFile::new(path.to_owned()).read(&Saved::parse)
    }

    fn write(path: &Path, text: &str) -> Result<Option<String>, String> {
        StateFile::new(path.to_owned()).write(text)
    }

    fn node(found: &LoadedState) -> Option<&str> {
        found.saved.as_ref().map(|saved| &*saved.node)
    }

    #[test]
    fn a_state_is_replaced_as_a_whole_and_the_previous_one_is_kept() {
        let folder = test_folder("replace");
        let path = folder.join("state.json");
        assert!(read(&path).saved.is_none() && read(&path).warnings.is_empty());
        for name in ["a", "b", "b", "c"] {
            write(&path, &state(name)).unwrap();
            assert_eq!(node(&read(&path)), Some(name));
        }
        assert_eq!(fs::read_to_string(beside(&path, "previous")).unwrap(), state("b"));
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2, "nothing else is left behind");
        for file in [path.clone(), beside(&path, "previous")] {
            assert_eq!(fs::metadata(file).unwrap().mode() & 0o777, 0o600);
        }
        assert_eq!(fs::metadata(&folder).unwrap().mode() & 0o777, 0o700);
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn the_last_state_in_format_1_is_kept_for_a_downgrade() {
        let folder = test_folder("format1");
        let (path, kept) = (folder.join("state.json"), folder.join("state.json.format1"));
        let newer = r#"{"v":2}"#;
        write(&path, newer).unwrap();
        write(&path, newer).unwrap();
        assert!(!kept.exists());
        // The second round is another upgrade after a downgrade.
        for name in ["a", "b"] {
            for text in [&state(name), newer, newer, newer] {
                assert_eq!(write(&path, text), Ok(None));
            }
            assert_eq!(fs::read_to_string(&kept).unwrap(), state(name));
            assert_eq!(fs::metadata(&kept).unwrap().mode() & 0o777, 0o600);
        }
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_damaged_state_is_set_aside_and_the_previous_one_used() {
        let folder = test_folder("damaged");
        let path = folder.join("state.json");
        let whole = state("b");
        let too_long = "x".repeat(STATE_FILE_MAX + 1);
        for bad in ["", "\0\0\0", whole.split_at(20).0, "{\"v\": 99, \"node\": \"b\"}", &too_long] {
            write(&path, &state("a")).unwrap();
            write(&path, &whole).unwrap();
            fs::write(&path, bad).unwrap();
            let found = read(&path);
            assert_eq!((node(&found), found.warnings.len()), (Some("a"), 2), "{:?}", found.warnings);
            assert_eq!(fs::read_to_string(beside(&path, "damaged")).unwrap(), bad);
            // And again, with nothing written since.
            assert_eq!(node(&read(&path)), Some("a"));
            // The next write keeps the good backup.
            write(&path, &state("c")).unwrap();
            assert_eq!(fs::read_to_string(beside(&path, "previous")).unwrap(), state("a"));
        }
        fs::write(&path, "[").unwrap();
        fs::write(beside(&path, "previous"), "{").unwrap();
        let found = read(&path);
        assert_eq!((node(&found), found.warnings.len()), (None, 2), "{:?}", found.warnings);
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn the_state_and_its_backups_are_at_the_target_of_a_link() {
        let folder = test_folder("link");
        let (disk, etc) = (folder.join("disk"), folder.join("etc"));
        fs::create_dir_all(&disk).unwrap();
        fs::create_dir_all(&etc).unwrap();
        let (file, link) = (disk.join("state.json"), etc.join("state.json"));
        std::os::unix::fs::symlink("../disk/state.json", &link).unwrap();
        // The link is dangling at first.
        for name in ["a", "b"] {
            assert_eq!(write(&link, &state(name)), Ok(None));
            assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
            assert_eq!(fs::read_to_string(&file).unwrap(), state(name));
        }
        fs::write(&file, "{").unwrap();
        let found = read(&link);
        assert_eq!((node(&found), found.warnings.len()), (Some("a"), 2), "{:?}", found.warnings);
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read_to_string(beside(&file, "damaged")).unwrap(), "{");
        assert_eq!(fs::read_dir(&etc).unwrap().count(), 1, "nothing is beside the link");
        // A disk that is not mounted.
        fs::remove_dir_all(&disk).unwrap();
        assert!(write(&link, &state("c")).unwrap_err().contains("no such file"));
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink() && !disk.exists());
        // The disk is mounted later, and its state is kept.
        let mut early = StateFile::new(link.clone());
        let found = early.read(&Saved::parse);
        assert_eq!((node(&found), found.warnings.len()), (None, 1), "{:?}", found.warnings);
        assert!(
            found.warnings[0].contains("the link points into a missing directory"),
            "{:?}",
            found.warnings
        );
        assert!(early.write(&state("c")).is_err() && !disk.exists());
        fs::create_dir(&disk).unwrap();
        fs::write(&file, state("b")).unwrap();
        for name in ["c", "d"] {
            early.write(&state(name)).unwrap();
            assert_eq!(fs::read_to_string(&file).unwrap(), state(name));
        }
        assert_eq!(fs::read_to_string(beside(&file, "unread")).unwrap(), state("b"));
        // A loop of links is an error.
        let circle = etc.join("circle");
        std::os::unix::fs::symlink("circle", &circle).unwrap();
        assert!(write(&circle, &state("c")).unwrap_err().contains("too many levels"));
        assert_eq!((node(&read(&circle)), read(&circle).warnings.len()), (None, 1));
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_state_that_cannot_be_read_for_a_moment_is_not_lost() {
        static READS: AtomicU32 = AtomicU32::new(0);
        let folder = test_folder("moment");
        let path = folder.join("state.json");
        write(&path, &state("a")).unwrap();
        write(&path, &state("b")).unwrap();
        let read = |path: &Path| match READS.fetch_add(1, Ordering::Relaxed) {
            0 => Err(rustix::io::Errno::MFILE.into()),
            1 => Err(rustix::io::Errno::NOMEM.into()),
            _ => fs::read_to_string(path),
        };
        let mut file = StateFile::new(path.clone());
        file.disk = FileOperations { read, pause: Duration::ZERO, ..REAL_OPERATIONS };
        let found = file.read(&Saved::parse);
        assert_eq!((node(&found), found.warnings.len()), (Some("b"), 0), "{:?}", found.warnings);
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_state_that_cannot_be_read_stays_and_is_not_written_over() {
        let folder = test_folder("unread");
        let path = folder.join("state.json");
        write(&path, &state("a")).unwrap();
        write(&path, &state("b")).unwrap();
        let read = |path: &Path| match path.ends_with("state.json") {
            true => Err(rustix::io::Errno::IO.into()),
            false => fs::read_to_string(path),
        };
        let mut file = StateFile::new(path.clone());
        file.disk = FileOperations { read, pause: Duration::ZERO, ..REAL_OPERATIONS };
        let found = file.read(&Saved::parse);
        assert_eq!((node(&found), found.warnings.len()), (Some("a"), 2), "{:?}", found.warnings);
        assert!(found.warnings[0].contains("cannot be read"), "{:?}", found.warnings);
        assert_eq!(fs::read_to_string(&path).unwrap(), state("b"));
        assert!(!beside(&path, "damaged").exists());
        assert!(file.is_unread());
        // A failed write changes nothing.
        fs::create_dir(beside(&path, "unread")).unwrap();
        assert!(file.write(&state("c")).is_err() && file.is_unread());
        assert_eq!(fs::read_to_string(&path).unwrap(), state("b"));
        fs::remove_dir(beside(&path, "unread")).unwrap();
        // The state file exists at every moment.
        file.keep_unread(&path).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), state("b"), "it has both names");
        for name in ["c", "d"] {
            file.write(&state(name)).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), state(name));
        }
        assert!(!file.is_unread());
        assert_eq!(fs::read_to_string(beside(&path, "unread")).unwrap(), state("b"));
        assert_eq!(fs::read_to_string(beside(&path, "previous")).unwrap(), state("c"));
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_failed_directory_sync_warns_once() {
        let folder = test_folder("sync");
        let path = folder.join("state.json");
        let mut file = StateFile::new(path.clone());
        let fails =
            FileOperations { sync_folder: |_| Err(rustix::io::Errno::INVAL.into()), ..REAL_OPERATIONS };
        for (disk, name, is_doubtful) in
            [(fails, "a", true), (fails, "b", false), (REAL_OPERATIONS, "c", false), (fails, "d", true)]
        {
            file.disk = disk;
            let warning = file.write(&state(name)).unwrap();
            assert_eq!(
                warning.is_some_and(|text| text.contains("could not be synced")),
                is_doubtful,
                "{name}"
            );
            assert_eq!(fs::read_to_string(&path).unwrap(), state(name));
        }
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn without_hard_links_the_backup_is_never_a_partial_copy() {
        let folder = test_folder("no-links");
        let path = folder.join("state.json");
        let previous = || fs::read_to_string(beside(&path, "previous")).unwrap_or_default();
        let mut file = StateFile::new(path.clone());
        file.disk.link = |_, _| Err(rustix::io::Errno::PERM.into());
        for name in ["a", "b", "c"] {
            assert_eq!(file.write(&state(name)), Ok(None));
        }
        assert_eq!(previous(), state("b"));
        // The disk is full: half a copy.
        file.disk.copy = |_, new| {
            fs::write(new, "{")?;
            Err(rustix::io::Errno::NOSPC.into())
        };
        let warning = file.write(&state("d")).unwrap().unwrap();
        assert!(warning.contains("could not be kept"), "{warning}");
        assert_eq!((fs::read_to_string(&path).unwrap(), previous()), (state("d"), state("b")));
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2, "no half copy is left");
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn only_a_regular_file_is_replaced() {
        let folder = test_folder("no-file");
        let path = folder.join("state.json");
        fs::create_dir_all(&folder).unwrap();
        assert_eq!(StateFile::new(path.clone()).problem(), None, "nothing is there yet");
        write(&path, &state("a")).unwrap();
        assert_eq!(StateFile::new(path.clone()).problem(), None);
        let (socket, link) = (folder.join("socket"), folder.join("link"));
        let _listens = std::os::unix::net::UnixListener::bind(&socket).unwrap();
        std::os::unix::fs::symlink("socket", &link).unwrap();
        for path in [&folder, &socket, &link] {
            let problem = StateFile::new(path.clone()).problem().unwrap_or_default();
            assert!(problem.contains("not a regular file"), "{path:?}: {problem}");
            assert!(write(path, &state("b")).unwrap_err().contains("not a regular file"), "{path:?}");
            assert!(!fs::metadata(path).unwrap().is_file());
        }
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_failed_write_leaves_the_old_state() {
        let folder = test_folder("unwritable");
        let path = folder.join("state.json");
        write(&path, &state("a")).unwrap();
        let error = write(&path, &"x".repeat(STATE_FILE_MAX + 1)).unwrap_err();
        assert!(error.contains("state.json: would be longer"), "{error}");
        // A directory blocks the temporary file.
        fs::create_dir(temp_path(&path)).unwrap();
        assert!(write(&path, &state("b")).is_err());
        assert_eq!(node(&read(&path)), Some("a"));
        fs::remove_dir_all(&folder).unwrap();
    }
}

//! Tests reading and replacing the state file, also on a failing disk.

use super::*;
use crate::agent::state::Saved;
use crate::driver::disk::paths::{beside, temp_path};
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicU32, Ordering};

fn test_folder(name: &str) -> PathBuf {
    let folder = std::env::temp_dir().join(format!("picored-state-{name}-{}", std::process::id()));
    let _ = fs::remove_dir_all(&folder);
    folder
}

fn state(node: &str) -> String {
    r#"{"v":2,"node":"NODE","membership":{"incarnation":4,"at":1798012800,"members":[],"forgotten":[]},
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
    assert!(found.warnings[0].contains("the link points into a missing directory"), "{:?}", found.warnings);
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
    file.operations = FileOperations { read, pause: Duration::ZERO, ..REAL_OPERATIONS };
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
    file.operations = FileOperations { read, pause: Duration::ZERO, ..REAL_OPERATIONS };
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
    let fails = FileOperations { sync_folder: |_| Err(rustix::io::Errno::INVAL.into()), ..REAL_OPERATIONS };
    for (disk, name, is_doubtful) in
        [(fails, "a", true), (fails, "b", false), (REAL_OPERATIONS, "c", false), (fails, "d", true)]
    {
        file.operations = disk;
        let warning = file.write(&state(name)).unwrap();
        assert_eq!(warning.is_some_and(|text| text.contains("could not be synced")), is_doubtful, "{name}");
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
    file.operations.link = |_, _| Err(rustix::io::Errno::PERM.into());
    for name in ["a", "b", "c"] {
        assert_eq!(file.write(&state(name)), Ok(None));
    }
    assert_eq!(previous(), state("b"));
    // The disk is full: half a copy.
    file.operations.copy = |_, new| {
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

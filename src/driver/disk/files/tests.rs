//! Tests the loading of the configuration, and the checks of permissions.

use std::fs::DirBuilder;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::sync::atomic::{AtomicU32, Ordering};

use std::fs;
use std::path::{Path, PathBuf};

use super::loading::writable_by_others;
use super::programs::{ProgramFlaw, inspect_program};
use super::scripts::sourced_files;
use super::*;
use crate::config::Problem;
use crate::limits::CONFIG_FILE_MAX;

/// A temporary folder that is removed on drop.
struct Folder(PathBuf);

impl Folder {
    fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("picored-files-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let path = std::env::temp_dir().join(name);
        DirBuilder::new().mode(0o700).create(&path).unwrap();
        Self(path)
    }
    fn file(&self, name: &str, content: &str, mode: u32) -> PathBuf {
        let path = self.0.join(name);
        fs::write(&path, content).unwrap();
        self.set_mode(name, mode);
        path
    }
    fn set_mode(&self, name: &str, mode: u32) {
        fs::set_permissions(self.0.join(name), fs::Permissions::from_mode(mode)).unwrap();
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[test]
fn a_missing_configuration_says_what_to_do() {
    let said = load(Path::new("/nonexistent/picored.json")).err().unwrap().to_string();
    let want = "picored: /nonexistent/picored.json: there is no such file; run `picored install`, or \
         create one with: (umask 077; \
                picored init > picored.json), edit it, then: mv picored.json /nonexistent/picored.json";
    assert_eq!(said, want);
}

#[test]
fn all_problems_are_reported_at_once() {
    let folder = Folder::new();
    let path = folder.file("c.json", "{\"insecure\": true,\n \"nodee\": 1,\n \"apps\": []}", 0o644);
    let said = load(&path).err().unwrap().to_string();
    let want = format!(
        "picored: {}: 2 problems\n  2:2 nodee: unknown key; did you mean \"node\"?\n  \
         3:10 apps: must be an object, not a list",
        path.display()
    );
    assert_eq!(said, want);
}

#[test]
fn keys_in_a_file_that_others_read_are_refused() {
    let folder = Folder::new();
    let text = "{\"node\": \"a\", \"keys\": [\"AAAAAAAAAAAAAAAAAAAAAA==\"]}";
    let path = folder.file("c.json", text, 0o644);
    assert!(load(&path).err().unwrap().to_string().contains("can be read by other users"));
    folder.set_mode("c.json", 0o600);
    assert!(load(&path).is_ok());
}

#[test]
fn a_secrets_file_must_be_private_and_small() {
    let folder = Folder::new();
    let path = folder.file("s", "A=1\n", 0o600);
    let read = |path: &Path| read_secret(path.to_str().unwrap());
    assert_eq!(read(&path).as_deref(), Ok("A=1\n"));
    for mode in [0o640, 0o604] {
        folder.set_mode("s", mode);
        assert!(read(&path).unwrap_err().contains("can be read by other users"), "{mode:o}");
    }
    let big = folder.file("big", &"x".repeat(CONFIG_FILE_MAX + 1), 0o600);
    assert!(read(&big).unwrap_err().contains("longer than"));
    assert!(read(&folder.0).unwrap_err().contains("regular file"));
    assert!(read(Path::new("/nonexistent")).unwrap_err().contains("no such file"));
}

#[test]
fn a_program_must_be_executable_and_root_refuses_one_that_others_can_write() {
    let folder = Folder::new();
    let path = folder.file("p", "#!/bin/sh\n", 0o755);
    let path = path.as_path();
    assert_eq!(check_program(path), Ok(()));
    folder.set_mode("p", 0o644);
    assert!(check_program(path).unwrap_err().contains("not executable"));
    assert!(check_program(&folder.0).unwrap_err().contains("regular file"));
    assert!(check_program(Path::new("/nonexistent")).unwrap_err().contains("no such file"));
    folder.set_mode("p", 0o757);
    assert!(matches!(inspect_program(path, true), Err(ProgramFlaw::Unsafe(_))));
    assert!(inspect_program(path, false).is_ok());
    folder.set_mode("p", 0o755);
    folder.set_mode("", 0o1777);
    assert!(matches!(inspect_program(path, true), Err(ProgramFlaw::Unsafe(_))), "a sticky folder");
}

#[test]
fn root_refuses_a_script_that_sources_a_writable_file() {
    if !rustix::process::geteuid().is_root() {
        return crate::skip::skip("only root can make files that root owns");
    }
    let folder = Folder::new();
    let script = "#!/bin/sh\nlib=${0%/*}/dns-api-2.sh\n. \"$lib\"\n. /none/there.sh\n";
    let path = folder.file("p", script, 0o755);
    folder.file("other.sh", "", 0o666);
    let why = |path: &Path| check_program(path).err();
    assert_eq!(why(&path), None, "the script itself reports a missing file");
    folder.file("dns-api-2.sh", "", 0o644);
    assert_eq!(why(&path), None);
    folder.set_mode("dns-api-2.sh", 0o646);
    let said = why(&path).expect("refused");
    assert!(said.contains("dns-api-2.sh can be written by others (mode 0646)"), "{said}");
    let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("etc/handlers/hosts");
    // An edited handler names only the first, and a link has none beside it.
    let edited = folder.file("edited", "#!/bin/sh\n. outer.sh\n", 0o755);
    let parts =
        [folder.file("outer.sh", "#!/bin/sh\n. inner.sh\n", 0o644), folder.file("inner.sh", "", 0o644)];
    assert_eq!(sourced_files(&edited), parts);
    let elsewhere = Folder::new();
    let copy = elsewhere.file("edited", "#!/bin/sh\n. outer.sh\n", 0o755);
    std::os::unix::fs::symlink(&parts[0], copy.with_file_name("outer.sh")).unwrap();
    assert!(sourced_files(&copy).contains(&parts[1]), "a linked library sources the one beside its target");
    std::os::unix::fs::symlink(&shipped, edited.with_file_name("link")).unwrap();
    assert_eq!(
        sourced_files(&edited.with_file_name("link")),
        ["addresses-1.sh", "file-1.sh"].map(|name| shipped.with_file_name(name))
    );
}

#[test]
fn a_world_writable_configuration_is_noted() {
    let folder = Folder::new();
    assert_eq!(writable_by_others(&folder.file("a", "", 0o644)), None);
    assert!(writable_by_others(&folder.file("b", "", 0o646)).unwrap().contains("mode 0646"));
}

#[test]
fn an_unknown_user_is_reported() {
    let folder = Folder::new();
    let text = r#"{"node": "a", "insecure": true, "handlers": {
        "m": {"mode": "event", "run": ["/bin/true"], "user": "nobodyatall"},
        "n": {"mode": "event", "run": ["/bin/true"], "user": "root"}}}"#;
    let config = load(&folder.file("c.json", text, 0o644)).ok().unwrap();
    let notes: Vec<String> = config.notes.iter().map(Problem::to_string).collect();
    assert_eq!(notes, ["  handlers.m.user: there is no user nobodyatall in /etc/passwd"]);
}

#[test]
fn a_missing_program_is_a_note() {
    let folder = Folder::new();
    let text = "{\"node\": \"a\", \"insecure\": true, \"handlers\": {\"m\": {\"mode\": \"event\", \"run\": [\"/nonexistent\"]}}}";
    let config = load(&folder.file("c.json", text, 0o644)).ok().unwrap();
    let notes: Vec<String> = config.notes.iter().map(Problem::to_string).collect();
    let column = text.find("\"/non").unwrap() + 1;
    assert_eq!(notes, [format!("  1:{column} handlers.m.run[0]: /nonexistent: no such file or directory")]);
}

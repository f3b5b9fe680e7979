//! What holds for all shipped handlers, and for their libraries.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

use crate::support::{Folder, Shell, code, executable, inode, run, shells, skip, text, which};

#[test]
fn every_handler_is_executable_and_parses_in_every_shell_or_in_python() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("etc/handlers");
    for file in fs::read_dir(&folder).expect("etc/handlers") {
        let path = file.expect("an entry").path();
        let mode = fs::metadata(&path).expect("metadata").permissions().mode();
        assert_eq!(mode & 0o111, 0o111, "{} is not executable", path.display());
        if fs::read_to_string(&path).expect("a script").starts_with("#!/usr/bin/env python3\n") {
            parses_in_python(&path);
            continue;
        }
        for shell in shells() {
            let output = shell.command().arg("-n").arg(&path).output().expect("the shell starts");
            assert!(output.status.success(), "{}: {}", shell.name, text(&output));
        }
    }
}

fn parses_in_python(path: &Path) {
    let Some(python) = which("python3") else {
        return skip("python3 is not installed; scripts/dev/setup does it");
    };
    let (exit, said) = run(Command::new(python).args(["-m", "ast"]).arg(path));
    assert_eq!(exit, 0, "{said}");
}

/// Runs a script without settings. It complains of those only once it has found its libraries.
fn complaint(shell: &Shell, script: &Path) -> (i32, String) {
    run(shell.command().arg(script))
}

#[test]
fn every_handler_finds_its_libraries_through_links_and_names_a_missing_one() {
    let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("etc/handlers");
    let files = fs::read_dir(&shipped).expect("etc/handlers").map(|file| file.expect("an entry").path());
    let shells = shells();
    for handler in files.filter(|path| path.extension().is_none()) {
        let script = fs::read_to_string(&handler).expect("a script");
        if !script.starts_with("#!/bin/sh\n") {
            assert!(!script.contains("__file__"), "{handler:?} may need files beside it");
            continue;
        }
        for shell in &shells {
            let folder = Folder::public();
            let expected = complaint(shell, &handler);
            symlink(&handler, folder.file("absolute")).expect("a link");
            symlink("absolute", folder.file("relative")).expect("a link");
            assert_eq!(complaint(shell, &folder.file("relative")), expected, "{handler:?}");

            fs::copy(&handler, folder.file("copy")).expect("a copy");
            let (exit, said) = complaint(shell, &folder.file("copy"));
            let misses_one = exit == 78 && said.contains(".sh is missing");
            assert_eq!(misses_one, script.contains("\n. \""), "{handler:?}: {said}");
        }
    }
}

#[test]
fn the_records_file_is_replaced_only_by_a_different_set_and_never_emptied() {
    for shell in shells() {
        let folder = Folder::public();
        let file = folder.path.join("records");
        let run = |set: &str, dry: &str| {
            let mut handler = shell.handler("records-file");
            handler.env("RECORDS_FILE", &file).env("PICORED_UP_ADDRS", set).env("PICORED_DRY_RUN", dry);
            let output = handler.output().expect("starts");
            (code(&output), text(&output))
        };
        assert_eq!(run("192.0.2.1", "1").0, 0);
        assert!(!file.exists(), "a dry run writes nothing");
        assert_eq!(run("203.0.113.10 192.0.2.1 2001:db8::1", "").0, 0);
        assert_eq!(fs::read_to_string(&file).expect("written"), "192.0.2.1\n2001:db8::1\n203.0.113.10\n");
        assert_eq!(fs::metadata(&file).expect("written").permissions().mode() & 0o777, 0o644);

        let before = inode(&file);
        assert!(run("192.0.2.1 2001:db8::1 203.0.113.10", "").1.contains("unchanged"));
        assert_eq!(inode(&file), before, "an equal set must not be written");
        assert_eq!(run("", "").0, 65);
        assert_eq!(inode(&file), before, "an empty set is refused");
        assert_eq!(run("192.0.2.1", "").0, 0);
        assert_ne!(inode(&file), before, "a new file takes the old one's place at once");
        assert_eq!(fs::read_dir(&folder.path).expect("the folder").count(), 1, "nothing is left behind");

        let mut handler = shell.handler("records-file");
        handler.env("RECORDS_FILE", "relative").env("PICORED_UP_ADDRS", "192.0.2.1");
        assert_eq!(code(&handler.output().expect("starts")), 78);
        let mut handler = shell.handler("records-file");
        handler.env("RECORDS_FILE", "/does/not/exist").env("PICORED_UP_ADDRS", "192.0.2.1");
        assert_eq!(code(&handler.output().expect("starts")), 73);
    }
}

#[test]
fn a_mail_has_one_subject_even_if_a_value_holds_a_line_break() {
    for shell in shells() {
        let folder = Folder::public();
        executable(&folder.path.join("sendmail"), "#!/bin/sh\necho \"$@\"; cat\nexit 75\n");
        let mut handler = shell.handler("mail");
        handler.args(["root", "ops@example.com"]);
        handler.env("PATH", format!("{}:{}", folder.path.display(), shell.path()));
        handler
            .env("PICORED_EVENT", "app-down")
            .env("PICORED_APP", "web")
            .env("PICORED_NODE", "nyc1\nBcc: x@y.z")
            .env("PICORED_SELF", "fr\u{e0}1\n~!id");
        let output = handler.output().expect("starts");
        assert_eq!(code(&output), 75, "sendmail's own exit code is passed on");
        let mail = text(&output);
        assert!(mail.starts_with("-i -- root ops@example.com\nTo: root, ops@example.com\n"), "{mail}");
        assert!(mail.contains("\nSubject: picored: app-down web nyc1 Bcc: x@y.z\n"), "{mail}");
        let head = mail.split("\n\n").next().expect("a head");
        assert_eq!(head.lines().filter(|line| line.starts_with("Bcc")).count(), 0, "{mail}");
        assert!(mail.contains("\nsent by:    fr\u{e0}1 ~!id in cluster"), "the text keeps its lines: {mail}");

        handler.env("PICORED_NODE", format!("fr\u{e0}{}", "a".repeat(2000)));
        let mail = text(&handler.output().expect("starts"));
        let subject = mail.lines().find(|line| line.starts_with("Subject:")).expect("a subject");
        assert!(subject.is_ascii() && subject.len() < 250, "{subject}");

        // The mail for a node event names no app, and says where to look.
        handler
            .env("PICORED_EVENT", "witness-failing")
            .env("PICORED_NODE", "nyc1")
            .env("PICORED_STATE", "down")
            .env("PICORED_NEXT_STEPS", "Run `picored doctor` on nyc1.");
        let mail = text(&handler.env("PICORED_APP", "").output().expect("starts"));
        assert!(!mail.contains("app:") && !mail.contains("published:"), "{mail}");
        assert!(mail.contains("\nnext step:  Run `picored doctor` on nyc1.\n"), "{mail}");

        let mut handler = shell.handler("mail");
        assert_eq!(code(&handler.arg("-oQ/tmp").output().expect("starts")), 78, "an option is no recipient");
        assert_eq!(code(&shell.handler("mail").output().expect("starts")), 78, "nobody to mail to");
    }
}

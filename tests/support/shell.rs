//! The shells that the shipped scripts run in, and tools that fail on demand.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};

use super::{Folder, executable, skip, which};

/// The BusyBox tools that the handlers use.
const BUSYBOX_TOOLS: [&str; 21] = [
    "awk", "cat", "chmod", "cmp", "cp", "cut", "date", "grep", "head", "id", "ls", "mktemp", "mv",
    "readlink", "rm", "sed", "sleep", "sort", "sync", "tail", "tr",
];

/// A shell to run the handlers with, and a folder of tools that come first in its PATH.
pub struct Shell {
    pub name: &'static str,
    argv: &'static [&'static str],
    tools: Option<Folder>,
    /// Whether `tools` is the whole PATH.
    is_bare: bool,
}

impl Shell {
    pub fn path(&self) -> String {
        let system = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
        match &self.tools {
            Some(folder) if self.is_bare => folder.path.display().to_string(),
            Some(folder) => format!("{}:{system}", folder.path.display()),
            None => system.into(),
        }
    }

    /// Returns a command with a clean environment, as picored provides it.
    pub fn command(&self) -> Command {
        let mut command = Command::new(self.argv[0]);
        command.args(&self.argv[1..]).env_clear().env("PATH", self.path()).env("LANG", "C").env("HOME", "/");
        command.env("PICORED_DNS_PROGRAM", super::picored_dns());
        command.stdin(Stdio::null()).current_dir("/");
        command
    }

    pub fn handler(&self, name: &str) -> Command {
        let mut command = self.command();
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("etc/handlers").join(name));
        command
    }
}

impl Shell {
    /// Returns this shell with only the basic tools, and so without curl.
    pub fn bare(&self) -> Self {
        Self { name: self.name, argv: self.argv, tools: Some(self.only(&[])), is_bare: true }
    }

    /// Returns a folder with the basic tools and `programs`. Use it as the whole PATH to hide all other programs.
    pub fn only(&self, programs: &[&str]) -> Folder {
        let folder = Folder::public();
        // Include the shell if it is found through PATH.
        let itself = self.argv.first().filter(|program| !program.starts_with('/'));
        let path = self.path();
        for tool in BUSYBOX_TOOLS.iter().chain(programs).chain(itself) {
            let places = path.split(':').map(|place| Path::new(place).join(tool));
            let found = places.into_iter().find(|place| place.is_file());
            symlink(found.unwrap_or_else(|| panic!("{tool} is not installed")), folder.path.join(tool))
                .expect("a link");
        }
        folder
    }
}

pub fn shells() -> Vec<Shell> {
    let mut shells = vec![Shell { name: "sh", argv: &["/bin/sh"], tools: None, is_bare: false }];
    if let Some(busybox) = which("busybox") {
        let folder = Folder::public();
        for tool in BUSYBOX_TOOLS {
            symlink(&busybox, folder.path.join(tool)).expect("a link");
        }
        shells.push(Shell {
            name: "busybox sh",
            argv: &["busybox", "sh"],
            tools: Some(folder),
            is_bare: false,
        });
    } else {
        skip("without busybox the handlers are tried with this system's tools only");
    }
    shells
}

/// Wraps `tools` so that call number `FAIL_AT`, counted across all of them, exits with 99. Each call leaves a file in
/// the folder `CALLS`.
pub fn failing(tools: &[&str]) -> Folder {
    let bin = Folder::public();
    for tool in tools {
        let real = which(tool).unwrap_or_else(|| panic!("{tool} is not installed")).display().to_string();
        // Tools in a pipeline run at once, so each claims its number by creating a file exclusively.
        let counts = r#"set -C; n=0; until true 2>/dev/null >"$CALLS/$n"; do n=$((n + 1)); done"#;
        let fails = r#"[ "$n" != "$FAIL_AT" ] || exit 99"#;
        executable(&bin.path.join(tool), &format!("#!/bin/sh\n{counts}\n{fails}\nexec {real} \"$@\"\n"));
    }
    bin
}

/// Returns the environment that controls the [`failing`] tools.
pub fn fail_at(number: usize, bin: &Folder, calls: &Folder) -> [(&'static str, String); 3] {
    [
        ("PATH", format!("{}:/usr/bin:/bin", bin.path.display())),
        ("CALLS", calls.path.display().to_string()),
        ("FAIL_AT", number.to_string()),
    ]
}

/// How many programs ran.
pub fn called(calls: &Folder) -> usize {
    fs::read_dir(&calls.path).expect("a folder").count()
}

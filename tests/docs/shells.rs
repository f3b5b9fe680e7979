//! The completions in real shells, with a real daemon and without.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::facts::{program, root};
use crate::support::{Folder, free_port};

/// A daemon with applications and handlers, and a folder of its own.
struct Daemon {
    folder: Folder,
    child: Option<Child>,
}

impl Daemon {
    /// Not started yet.
    fn new() -> Self {
        let folder = Folder::new();
        let at = folder.path.display();
        let port = free_port();
        let config = format!(
            r#"{{ "node": "fra1", "bind": "127.0.0.1:{port}", "control": "{at}/s", "state": "{at}/state/state.json",
            "apps": {{ "web": {{ "checks": [{{ "exec": ["/bin/true"] }}] }}, "db": {{ "checks": [] }} }},
            "handlers": {{ "dns": {{ "run": ["/bin/true"] }}, "mail": {{ "run": ["/bin/true"], "mode": "event" }} }} }}"#
        );
        fs::write(folder.path.join("c.json"), config).expect("own folder");
        fs::create_dir(folder.path.join("bin")).expect("own folder");
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_picored"), folder.path.join("bin/picored"))
            .expect("own folder");
        Self { folder, child: None }
    }

    fn start(&mut self) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_picored"));
        command.arg("-c").arg(self.folder.path.join("c.json")).arg("run").stdin(Stdio::null());
        self.child = Some(command.stderr(Stdio::null()).spawn().expect("the binary was built"));
        let began = Instant::now();
        while std::os::unix::net::UnixStream::connect(self.folder.path.join("s")).is_err() {
            assert!(began.elapsed() < Duration::from_secs(20), "it does not listen");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Makes each command take four seconds longer, where completion waits for one.
    fn delay_commands(&self) {
        let path = self.folder.path.join("bin/picored");
        let script = format!("#!/bin/sh\nsleep 4\nexec '{}' \"$@\"\n", env!("CARGO_BIN_EXE_picored"));
        fs::remove_file(&path).expect("own folder");
        fs::write(&path, script).expect("own folder");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("own folder");
    }

    /// The words that `shell` completes the last word of `line` to, sorted; `@` in it is this daemon's folder.
    fn completed(&self, shell: &Shell, line: &str) -> Vec<String> {
        let at = self.folder.path.to_str().expect("UTF-8");
        let line = line.replace('@', at);
        let path = format!("{at}/bin:{}", std::env::var("PATH").unwrap_or_default());
        let mut command = Command::new(&shell.program);
        command.args(shell.arguments).arg(root().join("etc/completions")).arg(line.as_str());
        let output =
            command.env("PATH", path).current_dir(at).stdin(Stdio::null()).output().expect("it was there");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && said.is_empty(), "{line}: {said}");
        let text = String::from_utf8_lossy(&output.stdout).replace('\r', "");
        let mut words: Vec<String> = text
            .lines()
            .map(|line| line.trim().replace(&format!("{at}/"), "@/"))
            .filter(|line| !line.is_empty())
            .collect();
        words.sort();
        words
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            drop(child.kill());
            drop(child.wait());
        }
    }
}

struct Shell {
    program: std::path::PathBuf,
    arguments: &'static [&'static str],
}

/// Imitates readline: splits the line into words, with `=` as a word, and calls the completion function.
const BASH: &str = r#"
source "$0/picored.bash"
complete -p picored | grep -q -- '-F _picored' || { echo "not registered" >&2; exit 1; }
line=${1//=/ = }
read -r -a COMP_WORDS <<<"$line"
[[ $line == *' ' ]] && COMP_WORDS+=('')
COMP_CWORD=$((${#COMP_WORDS[@]} - 1)) COMP_LINE=$line COMP_POINT=${#line}
compopt() { :; } # outside of a completion it complains
_picored picored "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
printf '%s\n' "${COMPREPLY[@]}"
"#;

/// Types the line and a tab into an interactive zsh and prints the candidates.
const ZSH: &str = r#"
zmodload zsh/zpty
zpty z zsh -f -i
zpty -w z "fpath=($0 \$fpath) PS1= PS2= ; stty -echo"
zpty -w z 'source '$0/../../tests/docs/capture.zsh
zpty -r z line '*READY*' || exit 1
zpty -w -n z "$1"$'\t'
zpty -r z line '*THE END*'
zpty -d z
line=${${line##*THE BEGINNING}%%THE END*}
print -r -- $line
"#;

fn check(shell: &Shell, daemon: &mut Daemon) {
    let all_begin = |found: &[String], with: &str| found.iter().all(|word| word.starts_with(with));
    // On a busy machine the daemon may miss the completion's one-second timeout.
    let expect = |daemon: &Daemon, line: &str, wanted: &[&str]| {
        let began = Instant::now();
        let mut found = daemon.completed(shell, line);
        while found != wanted && began.elapsed() < Duration::from_secs(20) {
            found = daemon.completed(shell, line);
        }
        assert_eq!(found, wanted, "{line}");
    };
    let commands = daemon.completed(shell, "picored ");
    let mut wanted: Vec<&str> = picored::cli::usage::commands().map(|help| help.name).collect();
    wanted.push("help");
    wanted.sort_unstable();
    assert_eq!(commands, wanted);
    expect(daemon, "picored re", &["reload", "restart"]);
    expect(daemon, "picored -c @/c.json ma", &["maint"]);
    let options = daemon.completed(shell, "picored maint on --");
    for option in ["--app", "--config", "--for", "--help", "--node", "--reason", "--socket"] {
        assert!(options.iter().any(|found| found == option), "{option} of {options:?}");
    }
    assert!(all_begin(&options, "--") && !options.iter().any(|option| option == "--cron"), "{options:?}");
    expect(daemon, "picored app web ", &["auto", "down", "up"]);
    expect(daemon, "picored log-level i", &["info"]);
    expect(
        daemon,
        "picored test-handler dns --event node-",
        &["node-address", "node-failed", "node-joined", "node-left"],
    );
    let files = daemon.completed(shell, "picored -c @/c");
    assert!(files.len() == 1 && files[0].ends_with("c.json"), "{files:?}");

    // Without a daemon, completion is silent.
    expect(daemon, "picored -c @/c.json ping ", &[]);
    daemon.start();
    expect(daemon, "picored -c @/c.json ping ", &["fra1"]);
    expect(daemon, "picored --config=@/c.json forget f", &["fra1"]);
    expect(daemon, "picored -c @/c.json why ", &["db", "web"]);
    expect(daemon, "picored app -c @/c.json w", &["web"]);
    expect(daemon, "picored -c @/c.json sync ", &["dns", "mail"]);
    expect(daemon, "picored --socket @/s test-handler ", &["dns", "mail"]);
    expect(daemon, "picored -c @/c.json maint on --app ", &["db", "web"]);
    expect(daemon, "picored -c @/c.json maint on --node ", &["fra1"]);
    // Completion does not wait for a slow answer.
    daemon.delay_commands();
    assert_eq!(daemon.completed(shell, "picored -c @/c.json ping "), [""; 0]);
}

#[test]
fn bash_completes_commands_options_names_and_files() {
    let Some(program) = program("bash", &["--version"], "bash") else { return };
    check(&Shell { program, arguments: &["--norc", "-c", BASH] }, &mut Daemon::new());
}

#[test]
fn zsh_completes_commands_options_names_and_files() {
    let Some(program) = program("zsh", &["--version"], "zsh") else { return };
    assert!(Path::new(&root().join("tests/docs/capture.zsh")).exists());
    check(&Shell { program, arguments: &["-f", "-c", ZSH] }, &mut Daemon::new());
}

//! Configures, starts and queries a picored process for a test.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::LazyLock;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::{Folder, free_addr, wait_for};

pub struct Daemon {
    pub folder: Folder,
    pub addr: SocketAddr,
    child: Option<Child>,
}

impl Daemon {
    /// Creates a node on loopback with fast settings. The keys of `extra` replace the defaults.
    pub fn new(name: &str, extra: Value) -> Self {
        Self::at(name, free_addr(), extra)
    }

    pub fn at(name: &str, addr: SocketAddr, extra: Value) -> Self {
        let folder = Folder::new();
        let mut config = json!({
            "node": name,
            "bind": addr.to_string(),
            "profile": "local",
            "control": folder.file("picored.sock"),
            "state": folder.file("state/state.json"),
            "safety": { "settle": "3s" },
            "log": { "level": "info" },
        });
        for (key, value) in extra.as_object().expect("an object") {
            config[key] = value.clone();
        }
        let daemon = Self { folder, addr, child: None };
        daemon.configure(&config);
        daemon
    }

    pub fn config_path(&self) -> PathBuf {
        self.folder.file("picored.json")
    }

    pub fn configure(&self, config: &Value) {
        let path = self.config_path();
        fs::write(&path, serde_json::to_string_pretty(config).expect("JSON")).expect("own folder");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("own file");
    }

    /// Starts it and waits until it answers.
    pub fn start(&mut self) {
        self.start_as(Command::new(picored()));
    }

    /// Like [`Daemon::start`], with a command that executes picored. The arguments are appended to it.
    pub fn start_as(&mut self, command: Command) {
        self.spawn_as(command);
        wait_for("the daemon to answer", Duration::from_secs(30), || {
            assert!(self.is_running(), "it ended at once; its log:\n{}", self.log());
            self.ask("status").is_some()
        });
    }

    /// Starts it and waits for nothing.
    pub fn spawn(&mut self) {
        self.spawn_as(Command::new(picored()));
    }

    /// As [`Daemon::start_as`], and waits for nothing.
    pub fn spawn_as(&mut self, mut command: Command) {
        let log = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.folder.file("log"))
            .expect("own folder");
        let child = command
            .arg("-c")
            .arg(self.config_path())
            .arg("run")
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a file descriptor"))
            .stderr(log)
            .spawn()
            .unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
        self.child = Some(child);
    }

    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("it was started").id()
    }

    pub fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Waits for the daemon to exit and returns its exit code.
    pub fn wait(&mut self, limit: Duration) -> Option<i32> {
        wait_for("the daemon to end", limit, || !self.is_running());
        self.child.as_mut().and_then(|child| child.wait().ok()).and_then(|status| status.code())
    }

    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            drop(child.kill());
            drop(child.wait());
        }
    }

    pub fn signal(&self, which: Signal) {
        signal(self.pid(), which);
    }

    /// Runs a command of the command line with this node's configuration.
    pub fn run(&self, args: &[&str]) -> Output {
        Command::new(picored())
            .arg("-c")
            .arg(self.config_path())
            .args(args)
            .output()
            .expect("the binary was built")
    }

    /// The `--json` answer of a reading command, if there was one.
    pub fn ask(&self, command: &str) -> Option<Value> {
        let mut args: Vec<&str> = command.split(' ').collect();
        args.push("--json");
        serde_json::from_slice(&self.run(&args).stdout).ok()
    }

    pub fn status(&self) -> Value {
        self.ask("status -v").expect("the daemon answers")
    }

    /// What this node says of a member: `alive`, `suspect`, `failed`, `left`, or `""`.
    pub fn member_state(&self, name: &str) -> String {
        let members = self.ask("members").unwrap_or_default();
        let found = members["members"].as_array().into_iter().flatten().find(|m| m["name"] == name);
        found.and_then(|m| m["state"].as_str()).unwrap_or_default().to_owned()
    }

    /// A tag of a member as this node knows it, or `""`.
    pub fn tag(&self, member: &str, tag: &str) -> String {
        let members = self.ask("members").unwrap_or_default();
        let found = members["members"].as_array().into_iter().flatten().find(|m| m["name"] == member);
        found.and_then(|m| m["tags"][tag].as_str()).unwrap_or_default().to_owned()
    }

    pub fn log(&self) -> String {
        self.logged("log")
    }

    /// Reads a log in this node's folder, after pending lines have been written.
    pub fn logged(&self, name: &str) -> String {
        self.wait_for_log();
        self.folder.read(name)
    }

    /// Waits until the log writer is idle.
    pub fn wait_for_log(&self) {
        let began = Instant::now();
        while began.elapsed() < Duration::from_secs(5) && self.child.is_some() && self.writes_log() {
            thread::sleep(Duration::from_millis(1));
        }
    }

    fn writes_log(&self) -> bool {
        self.children().into_iter().any(|(pid, state, _)| {
            let command = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            state != 'S' && (command.contains("__store\0log") || state == 'Z')
        })
    }

    /// Resident memory in KiB, and its part that is not backed by files.
    pub fn memory(&self) -> (u64, u64) {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap_or_default();
        let field = |name: &str| {
            let line = status.lines().find(|line| line.starts_with(name));
            line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok()).unwrap_or(0)
        };
        (field("VmRSS:"), field("RssAnon:"))
    }

    pub fn descriptors(&self) -> usize {
        fs::read_dir(format!("/proc/{}/fd", self.pid())).map_or(0, |entries| entries.count())
    }

    /// Its children: (process id, state letter, command).
    pub fn children(&self) -> Vec<(u32, char, String)> {
        let mut children = Vec::new();
        for entry in fs::read_dir("/proc").expect("Linux").flatten() {
            let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else {
                continue;
            };
            let Ok(stat) = fs::read_to_string(format!("/proc/{pid}/stat")) else { continue };
            let Some((head, tail)) = stat.rsplit_once(") ") else { continue };
            let mut fields = tail.split(' ');
            let state = fields.next().and_then(|field| field.chars().next()).unwrap_or('?');
            if fields.next() == Some(&self.pid().to_string()) {
                children.push((pid, state, head.split('(').nth(1).unwrap_or_default().to_owned()));
            }
        }
        children
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        if thread::panicking() {
            let log = self.log();
            let tail: Vec<&str> = log.lines().rev().take(40).collect();
            eprintln!("end of the log of {}:", self.folder.path.display());
            tail.iter().rev().for_each(|line| eprintln!("  {line}"));
        }
        self.kill();
    }
}

/// Sends a signal without `kill`, which a minimal system may lack.
pub fn signal(pid: u32, which: Signal) {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw).expect("a process id");
    kill_process(pid, which).expect("the process is there");
}

/// The program of this build, or the one that `PICORED_PROGRAM` names: the static one, where its memory matters.
pub fn picored() -> &'static str {
    static PROGRAM: LazyLock<String> = LazyLock::new(|| {
        picored_dns();
        std::env::var("PICORED_PROGRAM").unwrap_or_else(|_| env!("CARGO_BIN_EXE_picored").into())
    });
    &PROGRAM
}

/// The link `picored-dns` beside the program that cargo has built, as the installer makes it.
pub fn picored_dns() -> &'static str {
    static LINK: LazyLock<&str> = LazyLock::new(|| {
        let link = concat!(env!("CARGO_BIN_EXE_picored"), "-dns");
        let own = format!("{link}.{}", std::process::id());
        let made = std::os::unix::fs::symlink("picored", &own).and_then(|()| std::fs::rename(&own, link));
        // A test that has given up root finds the link that its parent has made.
        assert!(std::path::Path::new(link).is_symlink(), "{link}: {made:?}");
        link
    });
    &LINK
}

/// Waits until all handlers are idle and all nodes agree on the tags. A node can then be killed without leaving a run
/// whose result its peers do not know.
pub fn wait_for_quiet(nodes: &[Daemon]) {
    wait_for("no run and equal knowledge", Duration::from_secs(30), || {
        let idle = |node: &Daemon| {
            node.status()["handlers"].as_array().into_iter().flatten().all(|h| h["phase"] == "idle")
        };
        let tags = |node: &Daemon| {
            let members = node.ask("members").unwrap_or_default();
            let of = |m: &Value| (m["name"].to_string(), m["tags"].to_string());
            let running =
                members["members"].as_array().into_iter().flatten().filter(|m| m["state"] == "alive");
            running.map(of).collect::<BTreeMap<_, _>>()
        };
        let first = tags(&nodes[0]);
        first.len() == nodes.len() && nodes.iter().all(idle) && nodes.iter().all(|node| tags(node) == first)
    });
}

/// The arguments of `init` in first-cluster.md, with the page's variants for the home page and for mail, and without `-o`.
pub fn init_arguments() -> String {
    let page = include_str!("../../etc/docs/first-cluster.md");
    let (site, mail) = ("www.example.com", "--mail you@example.com");
    assert!(page.contains(&format!("write `{site}`")) && page.contains(&format!("add `{mail}`")));

    let (_, command) = page.split_once("picored-x86_64 init ").expect("the page has it");
    let (arguments, _) = command.split_once(" -o ").expect("it writes a file");
    let arguments = arguments.replace("\\\n", "").replace("https://www.example.com/health.php", site);
    format!("{arguments} {mail}")
}

/// The file that the manual's `init` command writes.
pub fn readme_configuration() -> String {
    let arguments = init_arguments();
    let words = arguments.split_whitespace();
    let output = Command::new(picored()).arg("init").args(words).output().expect("the binary was built");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

//! Serf's command line, and its agents on loopback.

use std::fs::OpenOptions;
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::Value;

use super::{Folder, Server, free_addr, skip, wait_for, which};

/// Reports the test as skipped if Serf is not installed.
pub fn is_missing() -> bool {
    let missing = which("serf").is_none();
    if missing {
        skip("serf is not installed; scripts/dev/setup does it");
    }
    missing
}

/// Runs `serf COMMAND…` against the agent at `rpc`.
pub fn command(rpc: &str, args: &[&str]) -> Output {
    let (command, rest) = args.split_first().expect("a command");
    // Options must precede the other arguments.
    Command::new("serf").arg(command).args(["-rpc-addr", rpc]).args(rest).output().expect("serf starts")
}

/// The output of `serf members -format=json`, or null if the agent does not answer.
pub fn members(rpc: &str) -> Value {
    serde_json::from_slice(&command(rpc, &["members", "-format=json"]).stdout).unwrap_or_default()
}

/// An agent on loopback. It is killed when dropped.
pub struct Agent {
    pub name: String,
    pub addr: String,
    rpc: String,
    process: Option<Server>,
    folder: Folder,
}

impl Agent {
    /// Waits until it answers.
    pub fn start(name: &str, addr: &str, profile: &str, args: &[&str]) -> Self {
        let (rpc, folder) = (free_addr().to_string(), Folder::new());
        let log = OpenOptions::new().create(true).append(true).open(folder.file("log")).expect("own folder");
        let mut command = Command::new("serf");
        command
            .args(["agent", "-node", name, "-profile", profile, "-bind", addr, "-rpc-addr", &rpc])
            .args(args);
        command.stdout(log.try_clone().expect("a file")).stderr(log);
        let process = Some(Server(command.spawn().expect("serf starts")));
        let agent = Self { name: name.into(), addr: addr.into(), rpc, process, folder };
        wait_for("the agent to answer", Duration::from_mins(1), || agent.state(name) == "alive");
        agent
    }

    pub fn run(&self, args: &[&str]) -> Output {
        command(&self.rpc, args)
    }

    /// Whether the command succeeds.
    pub fn ask(&self, args: &[&str]) -> bool {
        self.run(args).status.success()
    }

    /// What this agent says of a member: `alive`, `failed`, `left`, or `""`.
    pub fn state(&self, name: &str) -> String {
        let members = members(&self.rpc);
        let found = members["members"].as_array().into_iter().flatten().find(|member| member["name"] == name);
        found.and_then(|member| member["status"].as_str()).unwrap_or_default().to_owned()
    }

    /// Runs `serf keys` and checks that all nodes succeeded.
    pub fn keys(&self, what: &str, key: &str) {
        let output = self.run(&["keys", &format!("-{what}={key}")]);
        assert!(output.status.success(), "-{what}: {}", super::text(&output));
    }

    pub fn log(&self) -> String {
        self.folder.read("log")
    }

    pub fn kill(&mut self) {
        self.process = None;
    }
}

//! A standby's SSH connection to another server, and what the two say to each other. `serve.rs` is the other end.
//!
//! One ssh process, the *master*, logs in and holds the connection. Each question and each run of rsync is a session over it.
//! The other server is the *source* of the copy. It is trusted once it has given its *proof*: it signs a random challenge
//! with a key that is derived from the gossip key. An *entry* is a folder or database in the app's setting `copy`.

use core::net::SocketAddr;
use core::time::Duration;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::disk::Scratch;
use super::key::SshKey;
use super::site::StandbyApp;
use super::sshd;
use super::state::DataState;
use crate::encoding::json;
use crate::text::shortened;
use crate::tools::host::program;
use crate::wire::base64;

/// The first word of the remote command that reads a [`Question`] and answers it.
pub const ASK: &str = "ask";
/// The first word of the remote command that starts rsync's sender.
pub const SEND: &str = "send";
const POLL: Duration = Duration::from_millis(20);
/// The most polls while waiting for the login, which make a minute. ssh's own timeout does not cover a login that hangs.
const LOGIN_POLLS_MAX: u32 = 3_000;
/// ssh's options for the master connection.
///
/// `SshLink::open` knows the server by its proof instead of its host key, which changes when a server is reinstalled. A man in
/// the middle cannot get that proof, because a login's signature is valid for one session.
const LOGIN: &str = "-F /dev/null -M -N -l root -o BatchMode=yes -o IdentitiesOnly=yes -o LogLevel=ERROR \
    -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o GlobalKnownHostsFile=/dev/null -o Compression=yes \
    -o ConnectTimeout=10 -o ServerAliveInterval=10 -o KexAlgorithms=^curve25519-sha256";
/// ssh's options for a session over the master connection. It must never open a connection of its own, which would lack the
/// proof.
const SESSION: &str = "-F /dev/null -o ProxyCommand=false -o LogLevel=ERROR";

/// A standby's request to another server, which is sent as JSON.
#[derive(Serialize, Deserialize)]
pub struct Question {
    pub app: String,
    /// The asking server.
    pub node: String,
    pub step: Step,
}

/// What a [`Question`] asks the other server to do.
#[derive(Serialize, Deserialize)]
pub enum Step {
    /// Asks the server to prove that it has the cluster's key. The answer has a proof for each key.
    Prove { challenge: String },
    /// Makes the dumps. The answer is a [`Manifest`]. `term` and `serial` say which data the asking standby has.
    Export {
        entries: Vec<Box<str>>,
        term: u64,
        serial: u64,
        /// Set if the source is asked as a fellow standby, because the primary is dead.
        asks_standby: bool,
        /// Set if the asking server can fetch a dump in pieces, with a file for each table. Version 0.9 lacks the field, and
        /// gets each dump as one file.
        #[serde(default)]
        takes_pieces: bool,
    },
    /// Asks a promoted server what it had copied last. The answer is an [`Inheritance`](super::record::Inheritance).
    Inheritance,
    /// Removes the dumps.
    End,
    /// Waits until the primary's writes have ended. The answer is the number of that freeze.
    Drain,
    /// Like `Drain`, but goes on even if a write may still arrive. The answer is a `drain::Drained`. Version 0.9 does not
    /// know this step.
    ForcedDrain,
    /// Has the primary give up its role, if it is still in the freeze with this number.
    Resign { freeze: u64 },
}

/// The source's description of one copy.
#[derive(Serialize, Deserialize)]
pub struct Manifest {
    pub term: u64,
    /// The number of this copy. `None` from a standby, because only the primary numbers its copies.
    pub serial: Option<u64>,
    /// The source's boot ID.
    pub boot: String,
    /// The age of the source's data. It is 0 if the source is the primary.
    pub age_secs: u64,
    /// The description of each entry, in the order of `copy`.
    pub parts: Vec<DataState>,
    /// Set if the source sends dumps in pieces. Version 0.9 lacks the field. It sends each dump as one file, and accepts no
    /// other options of rsync than its own.
    #[serde(default)]
    pub has_pieces: bool,
}

/// An open SSH connection to a server that has proven that it has the cluster's key.
pub struct SshLink<'a> {
    pub site: &'a StandbyApp<'a>,
    pub server: String,
    /// The ssh process that holds the connection.
    master: Child,
    /// The folder with the connection's socket. ssh runs in it, because a socket's path must be short.
    scratch: Scratch,
}

impl<'a> SshLink<'a> {
    pub fn open(site: &'a StandbyApp<'a>, server: &str) -> Result<Self, String> {
        let members = site.daemon().members()?;
        let member = members.iter().find(|member| member.name == server);
        let addr: SocketAddr =
            member.and_then(|member| member.address.parse().ok()).ok_or(format!("{server} is no member"))?;

        let key = SshKey::all(site.config)?.remove(0);
        let scratch = Scratch::new(site.folder().join("tmp"))?;
        let mut ssh = program::command("ssh");
        ssh.args(LOGIN.split_whitespace()).args([
            "-S",
            "socket",
            "-p",
            &sshd::port_of(site, server).to_string(),
            "-i",
        ]);
        ssh.arg(key.write()?).arg(addr.ip().to_canonical().to_string());
        let master = ssh.current_dir(&scratch.0).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();

        let master = master.map_err(|error| program::not_started(&ssh, &error))?;
        let mut link = Self { site, server: server.into(), master, scratch };
        link.wait_for_login()?;

        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|error| error.to_string())?;
        let challenge = base64::encode(&random);
        let proofs: Vec<String> = link.ask(Step::Prove { challenge: challenge.clone() })?;
        if !proofs.contains(&key.proof(&challenge)) {
            return Err(format!("the server at the address of {server} does not have the cluster's key"));
        }
        Ok(link)
    }

    fn wait_for_login(&mut self) -> Result<(), String> {
        for _ in 0..LOGIN_POLLS_MAX {
            if self.scratch.0.join("socket").exists() {
                return Ok(());
            }
            if !matches!(self.master.try_wait(), Ok(None)) {
                let mut said = Vec::new();
                let _ = self.master.stderr.take().map(|mut stderr| stderr.read_to_end(&mut said));
                let (server, cause) = (&self.server, program::cause(&said).unwrap_or_default());
                return Err(format!(
                    "no SSH login at {server}; run `picored doctor` there ({})",
                    shortened(&cause, 120)
                ));
            }
            thread::sleep(POLL);
        }
        Err(format!("the SSH login at {} hangs", self.server))
    }

    pub fn ask<T: DeserializeOwned>(&self, step: Step) -> Result<T, String> {
        let question = Question { app: self.site.app.into(), node: self.site.node().into(), step };
        let mut ssh = self.command("ssh");
        ssh.args(SESSION.split(' ')).args(["-S", "socket", "source", ASK]);

        let mut exchange = || {
            let mut child =
                ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
            let _ = child.stdin.take().expect("it is piped").write_all(json::text(&question).as_bytes());
            child.wait_with_output()
        };
        let output = exchange().map_err(|error| program::not_started(&ssh, &error))?;

        // A login script may have printed something before the answer.
        let said = String::from_utf8_lossy(&output.stdout);
        match json::read::<Result<T, String>>(said.lines().next_back().unwrap_or_default()) {
            Ok(answer) => answer.map_err(|why| format!("on {}: {why}", self.server)),
            Err(_) => {
                let cause = program::cause(&output.stderr).unwrap_or("the connection was lost".into());
                Err(format!("no answer from {}: {cause}", self.server))
            }
        }
    }

    /// Builds an rsync command whose source is the entry of `copy` at this position. The caller adds the options and the
    /// destination.
    pub fn rsync(&self, position: usize) -> Command {
        let mut rsync = self.command("rsync");
        let node = base64::encode(self.site.node().as_bytes());
        rsync.arg(format!("--rsh=ssh {SESSION} -S socket"));
        // The far end gets `--rsync-path` as its command, so that carries our arguments. The host name `source` is a dummy,
        // because ssh uses the master's socket.
        rsync.arg(format!("--rsync-path={SEND} {} {node} {position}", self.site.app)).arg("source:.");
        rsync
    }

    /// A folder for files that end with this connection.
    pub fn scratch(&self) -> &PathBuf {
        &self.scratch.0
    }

    fn command(&self, name: &str) -> Command {
        let mut command = program::command(name);
        command.current_dir(&self.scratch.0);
        command
    }
}

impl Drop for SshLink<'_> {
    fn drop(&mut self) {
        let _ = self.master.kill();
        let _ = self.master.wait();
    }
}

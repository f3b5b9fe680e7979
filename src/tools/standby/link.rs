//! A standby's SSH connection to another server. `protocol.rs` has what the two say, and `serve/` is the other end.
//!
//! One ssh process, the *master*, logs in and keeps the connection open. Each question and each run of rsync is a session over it.
//! The other server is trusted once it has given its *proof*: it signs a random challenge with a key that is derived from the
//! gossip key.

use core::net::SocketAddr;
use core::time::Duration;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::thread;

use serde::de::DeserializeOwned;

use super::disk::Scratch;
use super::key::SshKey;
use super::protocol::{ASK, EXPORT_PREFIX, Place, Question, SEND, Step};
use super::site::StandbyApp;
use super::sshd;
use crate::encoding::json;
use crate::text::shortened;
use crate::tools::host::program;
use crate::wire::base64;

/// The pause between two looks at whether the login has succeeded.
const POLL: Duration = Duration::from_millis(20);
/// The most polls while waiting for the login, which make a minute. ssh's own timeout does not cover a login that hangs.
const LOGIN_POLLS_MAX: u32 = 3_000;
/// ssh's options for the master connection.
///
/// Host keys are not checked, because they change when a server is reinstalled. `SshLink::open` checks the server's
/// proof instead. A man in the middle cannot fetch that proof from the real server: he would have to log in there, and
/// our login's signature is valid only for our own session.
const LOGIN: &str = "-F /dev/null -M -N -l root -o BatchMode=yes -o IdentitiesOnly=yes -o LogLevel=ERROR \
    -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o GlobalKnownHostsFile=/dev/null -o Compression=yes \
    -o ConnectTimeout=10 -o ServerAliveInterval=10";
/// ssh's options for a session over the master connection. It must never open a connection of its own, which would lack the
/// proof.
const SESSION: &str = "-F /dev/null -o ProxyCommand=false -o LogLevel=ERROR";

/// An open SSH connection to a server that has proven that it has the cluster's key.
pub struct SshLink<'a> {
    /// The app whose data is copied.
    pub site: &'a StandbyApp<'a>,
    /// The name of the other server.
    pub server: String,
    /// The ssh process that keeps the connection open.
    master: Child,
    /// The folder with the connection's socket. ssh runs in it, because a socket's path must be short.
    scratch: Scratch,
}

impl<'a> SshLink<'a> {
    /// Logs in to the member `server`, and checks its proof.
    pub fn open(site: &'a StandbyApp<'a>, server: &str) -> Result<Self, String> {
        let members = site.daemon().members()?;
        let member = members.iter().find(|member| member.name == server);
        let addr: SocketAddr =
            member.and_then(|member| member.address.parse().ok()).ok_or(format!("{server} is no member"))?;

        let key = SshKey::all(site.config)?.remove(0);
        let scratch = Scratch::new(site.folder().join("tmp"))?;
        let master = start_master(addr, sshd::port_of(site, server), &key, &scratch.0)?;
        let mut link = Self { site, server: server.into(), master, scratch };
        link.wait_for_login()?;
        link.require_proof(&key)?;
        Ok(link)
    }

    /// Fails unless the other server can sign a random challenge with the cluster's key.
    fn require_proof(&self, key: &SshKey) -> Result<(), String> {
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|error| error.to_string())?;
        let challenge = base64::encode(&random);
        let proofs: Vec<String> = self.ask(Step::Prove { challenge: challenge.clone() })?;
        if !proofs.contains(&key.proof(&challenge)) {
            return Err(format!(
                "the server at the address of {} does not have the cluster's key",
                self.server
            ));
        }
        Ok(())
    }

    /// Waits until the master has created its socket, which it does once it has logged in.
    fn wait_for_login(&mut self) -> Result<(), String> {
        for _ in 0..LOGIN_POLLS_MAX {
            if self.scratch.0.join("socket").exists() {
                return Ok(());
            }
            if !matches!(self.master.try_wait(), Ok(None)) {
                let mut said = Vec::new();
                let _ = self.master.stderr.take().map(|mut stderr| stderr.read_to_end(&mut said));
                // The master has exited. Quote the start of its message.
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

    /// Sends one question, and reads the answer. The documentation of each [`Step`] says which type `T` must be.
    pub fn ask<T: DeserializeOwned>(&self, step: Step) -> Result<T, String> {
        let question = Question { app: self.site.app.into(), node: self.site.node().into(), step };
        let mut ssh = self.command("ssh");
        ssh.args(SESSION.split(' ')).args(["-S", "socket", "source", ASK]);
        let output = exchange(&mut ssh, &question).map_err(|error| program::not_started(&ssh, &error))?;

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

    /// Builds an rsync command that fetches one folder or dump. The caller adds the options and the destination.
    pub fn rsync(&self, place: Place) -> Command {
        let mut rsync = self.command("rsync");
        let node = base64::encode(self.site.node().as_bytes());
        let place = match place {
            Place::Folder(position) => position.to_string(),
            Place::Export(position) => format!("{EXPORT_PREFIX}{position}"),
        };
        rsync.arg(format!("--rsh=ssh {SESSION} -S socket"));
        // The far end gets `--rsync-path` as its command, so that carries our arguments. The host name `source` is a dummy,
        // because ssh uses the master's socket.
        rsync.arg(format!("--rsync-path={SEND} {} {node} {place}", self.site.app)).arg("source:.");
        rsync
    }

    /// A folder for temporary files. It is removed when the connection is dropped.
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

/// Starts the ssh process that logs in at the IP address of `addr`, and then listens at the file `socket` in `folder`.
fn start_master(addr: SocketAddr, ssh_port: u16, key: &SshKey, folder: &Path) -> Result<Child, String> {
    let mut ssh = program::command("ssh");
    ssh.args(LOGIN.split_whitespace()).args(["-S", "socket", "-p", &ssh_port.to_string()]);
    ssh.args(key_exchanges().map(|list| format!("-oKexAlgorithms={list}")));
    ssh.arg("-i").arg(key.write()?).arg(addr.ip().to_canonical().to_string());
    let master = ssh.current_dir(folder).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    master.map_err(|error| program::not_started(&ssh, &error))
}

/// ssh's own key exchanges, with Curve25519 first. The default of newer versions takes most of the CPU time of a small copy.
fn key_exchanges() -> Option<String> {
    let settings = program::run(program::command("ssh").args(["-F", "/dev/null", "-G", "source"])).ok()?;
    let mut names =
        Vec::from_iter(settings.lines().find_map(|line| line.strip_prefix("kexalgorithms "))?.split(','));
    names.sort_by_key(|name| !name.starts_with("curve25519-sha256"));
    Some(names.join(","))
}

/// Runs `ssh` with the question as its input.
fn exchange(ssh: &mut Command, question: &Question) -> io::Result<Output> {
    let mut child = ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let _ = child.stdin.take().expect("it is piped").write_all(json::text(question).as_bytes());
    child.wait_with_output()
}

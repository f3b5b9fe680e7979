//! Starts, feeds, reads, signals and reaps a child process: a handler, a check, a DNS look-up or file I/O.
//!
//! Every child starts as picored itself (`tools/workers/`). Handlers and checks get their own session
//! there, so a signal also reaches their descendants. The driver waits for the process to exit, not for the end of its
//! output, which a grandchild may hold open.
//!
//! A *turn* is one round of the event loop here. A *recording* is the list of results of a child's file reads, from which
//! the daemon can repeat the parsing without touching the disk. A *packed* result is already parsed, but only the same
//! build can read it.

use core::net::IpAddr;
use core::time::Duration;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use mio::unix::pipe::{Receiver, Sender};
use mio::{Interest, Registry, Token};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{
    Pid, WaitId, WaitIdOptions, WaitOptions, kill_process, kill_process_group, wait, waitid,
};

use super::disk::files::PATH;
use super::disk::paths::HISTORY;
use super::disk::statefile::StateFile;
use super::os::clock::wait_until;
use super::os::nonblocking::{Unsent, read_some};
use crate::agent::{AttemptId, HandOverJob, HistoryJob, StandbyJob};
use crate::check::attempt::{Exit, Outcome, Target, exec_outcome};
use crate::check::https;
use crate::check::version;
use crate::config::keys;
use crate::delivery::runs::secrets::Secrets;
use crate::delivery::{Run, RunId, Signal};
use crate::limits::{CONFIG_FILE_MAX, HANDLERS_MAX, MEMBERS_MAX, OUTPUT_MAX};
use crate::membership::ResolveId;
use crate::time::Instant;
use crate::wire::crypt::KeyRing;

/// The internal command that executes a program: `__exec [--check] [--user NAME] -- PROGRAM [ARGUMENT…]`.
pub const EXEC: &str = "__exec";
/// The internal command that resolves a host name: `__resolve HOST`.
pub const RESOLVE: &str = "__resolve";
/// The internal command that parses a file at start-up: `__parse config FILE`, or `__parse state LENGTH` with the text on
/// stdin.
pub const PARSE: &str = "__parse";
/// The internal command that compares DNS with the published sets: `__audit CONFIG`.
pub const AUDIT: &str = "__audit";
/// The internal command that tests the hand-over or writes its marks: `__hand-over STEP CONFIG`.
pub const HAND_OVER: &str = "__hand-over";
/// The internal command that copies a primary's data: `__copy STEP CONFIG`.
pub const COPY: &str = "__copy";
/// The internal command for file I/O. Subcommands such as [`READ`] handle the other files.
///
/// `__store DAEMON LENGTH UNREAD PATH` writes the state from stdin. `DAEMON` is the daemon's process id, and `LENGTH` the
/// size of the state. `UNREAD` says that the old file could not be read, so it must be set aside and not overwritten.
pub const STORE: &str = "__store";

/// How many bytes are kept of the output of a check, or of a child that writes the state or the keys.
const SHORT_OUTPUT_MAX: usize = 1024;
/// How long the start-up waits for a disk. Starting without the state loses the operator's overrides, but a long wait
/// makes the peers declare this node failed.
const HANGS_AFTER: Duration = Duration::from_secs(15);
/// How long the start-up waits for a child that it has killed. A hung disk can keep the child alive.
const KILL_MAX: Duration = Duration::from_secs(1);
/// How many bytes are kept of the output of a child that prints data. This leaves room for the configuration, each
/// handler's secrets, the key file and /etc/passwd.
const LONG_OUTPUT_MAX: usize = (HANDLERS_MAX + 3) * CONFIG_FILE_MAX;
/// Limits the output read in one turn, so that a child that prints endlessly cannot delay the loop.
const READ_PER_TURN: usize = 256 * 1024;
/// The most output that can remain in the pipe after an exit. This is the kernel's limit.
const REST_MAX: usize = 1024 * 1024;

/// Why a child was started.
pub enum Purpose {
    Check { id: AttemptId, target: Target },
    Run { id: RunId, filter: OutputFilter },
    Resolve { id: ResolveId },
    Disk(DiskJob),
}

/// File I/O that a child does for the loop. Each kind has a deadline, and at most one child at a time.
#[derive(Clone, PartialEq)]
pub enum DiskJob {
    WriteState,
    /// Reads the `env_file` of the handler with this name.
    ReadSecrets(Box<str>),
    ReadConfig,
    WriteKeys,
    History(HistoryJob),
    /// Reads the configuration, and asks the name servers which records they have.
    Audit,
    HandOver(HandOverJob),
    Standby(StandbyJob),
}

/// Prepares a handler's output for display.
#[derive(Default)]
pub struct OutputFilter {
    pub(super) handler: Box<str>,
    pub(super) secrets: Secrets,
    /// Why the handler's `env_file` could not be read for this run.
    pub(super) problem: Option<String>,
}

impl OutputFilter {
    /// Masks the secrets, and appends any problem with their file.
    pub fn output(&self, output: &[u8]) -> Vec<u8> {
        let mut shown = self.secrets.mask(output);
        if let Some(problem) = &self.problem {
            let end = if shown.last().is_none_or(|&byte| byte == b'\n') { "" } else { "\n" };
            shown.extend(format!("{end}picored: {problem}\n").into_bytes());
        }
        shown
    }
}

/// The arguments, environment and input of a child.
pub struct ChildCommand<'a> {
    /// The arguments for picored itself, through which every child starts (see [`trampoline`]).
    args: Vec<OsString>,
    env: &'a [(Box<str>, Box<str>)],
    pub stdin: Vec<u8>,
}

impl<'a> ChildCommand<'a> {
    pub fn run(run: &'a mut Run) -> Self {
        let stdin = core::mem::take(&mut run.stdin);
        Self { args: exec_args(run.user.as_deref(), &run.argv), env: &run.env, stdin }
    }

    pub(super) fn command(&self, trampoline: &Path) -> Command {
        let mut command = Command::new(trampoline);
        command.arg0("picored").args(&self.args);
        command.env_clear().env("PATH", PATH).env("LANG", "C");
        // A member's name may contain a NUL, but a variable may not. Such a member must not stop handlers from running.
        command.envs(self.env.iter().map(|(name, value)| (&**name, value.replace('\0', "\u{fffd}"))));
        command
    }

    /// Builds the command for one attempt of a check. Returns `None` for a target that needs no child.
    pub fn check(target: &'a Target, timeout: Duration, trusted: &https::Trusted) -> Option<Self> {
        let mut stdin = Vec::new();
        let mut args = match target {
            Target::Exec(exec) if *exec.argv[0] == *version::READ_FILE => {
                return Some(Self::internal(&[&version::READ_FILE, &&*exec.argv[1]], String::new()));
            }
            Target::Exec(exec) => exec_args(None, &exec.argv),
            Target::Http(http) => {
                stdin = https::request(http, http.tls.as_deref()?, timeout, trusted);
                exec_args(None, &[https::PROGRAM.into()])
            }
            _ => return None,
        };
        args.insert(1, "--check".into());
        Some(Self { args, env: &[], stdin })
    }

    /// Builds one of picored's internal commands.
    fn internal(args: &[&dyn AsRef<OsStr>], stdin: String) -> Self {
        Self { args: args.iter().map(OsString::from).collect(), env: &[], stdin: stdin.into_bytes() }
    }

    pub fn resolve(host: &str) -> Self {
        Self::internal(&[&RESOLVE, &host], String::new())
    }

    pub fn parse_config(path: &Path) -> Self {
        Self::internal(&[&PARSE, &CONFIG, &path], String::new())
    }

    pub fn parse_state(text: &str) -> Self {
        Self::internal(&[&PARSE, &STATE, &text.len().to_string()], text.into())
    }

    /// Builds the command that loads the configuration for a reload. See [`READ`].
    pub fn read(config: &Path, open_log: &str, trampoline: &Path, build: &str) -> Self {
        Self::internal(&[&STORE, &READ, &config, &open_log, &trampoline, &build], String::new())
    }

    pub fn secrets(path: &str) -> Self {
        Self::internal(&[&STORE, &SECRETS, &path], String::new())
    }

    /// Builds the command that writes `ring` to the key file. `known` is what the file should hold now.
    pub fn keys(path: &str, ring: &KeyRing, known: &KeyRing) -> Self {
        Self::internal(&[&STORE, &KEYS, &path], [keys::file_text(ring), keys::file_text(known)].join("\0"))
    }

    pub fn history(job: HistoryJob, config: &Path, input: String) -> Self {
        let step = if job == HistoryJob::Write { WRITE } else { "answer" };
        Self::internal(&[&STORE, &HISTORY, &step, &config], input)
    }

    pub fn audit(config: &Path, questions: String) -> Self {
        Self::internal(&[&AUDIT, &config], questions)
    }

    pub fn hand_over(job: HandOverJob, config: &Path, input: String) -> Self {
        Self::internal(&[&HAND_OVER, &job.as_str(), &config], input)
    }

    pub fn standby(job: StandbyJob, config: &Path) -> Self {
        Self::internal(&[&COPY, &job.as_str(), &config], String::new())
    }

    /// Builds the command that writes `text` to the state file.
    pub fn store(state: &StateFile, text: String) -> Self {
        let daemon = std::process::id().to_string();
        let length = text.len().to_string();
        Self::internal(&[&STORE, &daemon, &length, &state.is_unread().to_string(), &state.path()], text)
    }
}

/// The subcommand of [`PARSE`] for the configuration.
pub const CONFIG: &str = "config";
/// The subcommand of [`PARSE`] for the state file.
pub const STATE: &str = "state";

/// `__store read FILE OPEN_LOG PROGRAM BUILD` loads the configuration for a reload. It prints the packed result if
/// `PROGRAM` is still the daemon's build, and otherwise a recording ([`super::disk`]), which other builds can read too.
pub const READ: &str = "read";
/// `__store try log|state FILE` opens the file, to find out whether its disk hangs.
pub const TRY: &str = "try";
/// `__store secrets FILE` reads a handler's secrets and prints a recording.
pub const SECRETS: &str = "secrets";
/// `__store keys FILE` replaces the key file. Stdin holds the new keys, a NUL, and the keys expected in the file.
pub const KEYS: &str = "keys";
/// `__store history write CONFIG` does [`HistoryJob::Write`].
pub const WRITE: &str = "write";

fn exec_args(user: Option<&str>, argv: &[Box<str>]) -> Vec<OsString> {
    let user = user.into_iter().flat_map(|user| ["--user", user]);
    let args = core::iter::once(EXEC).chain(user).chain(["--"]).chain(argv.iter().map(|arg| &**arg));
    args.map(OsString::from).collect()
}

/// Returns the path of the running program, through which all children start.
pub fn trampoline() -> PathBuf {
    // The link names the running program even if its file was replaced or removed by an upgrade.
    let link = Path::new("/proc/self/exe");
    if std::fs::metadata(link).is_ok() {
        return link.to_owned();
    }
    std::env::current_exe().unwrap_or_else(|_| std::env::args_os().next().unwrap_or_default().into())
}

/// Returns for each file whether its disk hangs (see [`TRY`]). This blocks, so it is for start-up only.
pub fn find_hung_disks<const N: usize>(files: [(&str, &Path); N]) -> [bool; N] {
    let mut children =
        files.map(|(what, path)| store_command(&trampoline(), TRY).arg(what).arg(path).spawn().ok());
    wait_until(HANGS_AFTER, &mut || !children.iter_mut().flatten().any(is_running));
    children.map(|mut child| child.as_mut().is_some_and(is_running))
}

/// Returns what the child prints, or `None` if it cannot be started or does not end within `limit`. This blocks, so it is
/// for start-up only.
pub(super) fn output_of(job: ChildCommand<'_>, limit: Duration) -> Option<Vec<u8>> {
    // Outside the loop, the purpose decides only how much output is kept.
    let mut child = Child::spawn(&trampoline(), job, Purpose::Disk(DiskJob::ReadConfig)).ok()?;
    if child.wait(limit) {
        return Some(child.output().to_vec());
    }

    child.signal(Signal::Kill);
    child.wait(KILL_MAX);
    None
}

/// Builds a subcommand of [`STORE`] for a child that has no slot in the loop.
pub(super) fn store_command(trampoline: &Path, subcommand: &str) -> Command {
    let mut command = Command::new(trampoline);
    command.arg0("picored").env_clear().args([STORE, subcommand]);
    command
}

/// Reaps the process if it has exited.
pub(super) fn is_running(process: &mut std::process::Child) -> bool {
    matches!(process.try_wait(), Ok(None))
}

/// A running child.
pub struct Child {
    pub purpose: Purpose,
    /// When the driver gives up on the child. `None` for checks and runs, whose deadlines the agent keeps.
    pub deadline: Option<Instant>,
    /// Whether the child has missed its deadline.
    pub is_late: bool,
    process: std::process::Child,
    input: Option<PendingInput>,
    output: Option<Receiver>,
    kept: KeptOutput,
}

/// What is still to be written to stdin.
struct PendingInput {
    pipe: Sender,
    bytes: Unsent,
}

impl Child {
    /// Starts the child. An error leaves no process or descriptor behind.
    pub fn spawn(trampoline: &Path, job: ChildCommand<'_>, purpose: Purpose) -> io::Result<Self> {
        let (read, write) = pipe_with(PipeFlags::CLOEXEC)?;
        let mut command = job.command(trampoline);
        if let Purpose::Resolve { .. } = purpose {
            // glibc waits 5 s per name server by default, so two dead ones would use up the whole deadline.
            command.env("RES_OPTIONS", "timeout:2");
        }
        command.stdout(write.try_clone()?).stderr(write);
        // Use a closed pipe for empty input, because a minimal container may have no /dev/null.
        command.stdin(match job.stdin.is_empty() {
            true => Stdio::from(pipe_with(PipeFlags::CLOEXEC)?.0),
            false => Stdio::piped(),
        });
        let output = Receiver::from(read);
        output.set_nonblocking(true)?;
        let mut process = command.spawn()?;
        let input = process.stdin.take().map(Sender::from).and_then(|pipe| {
            // Drop the input rather than block the loop.
            pipe.set_nonblocking(true).ok()?;
            Some(PendingInput { pipe, bytes: job.stdin.into() })
        });
        let kept = match purpose {
            Purpose::Run { .. } => KeptOutput::End(Vec::new()),
            Purpose::Disk(
                DiskJob::ReadConfig
                | DiskJob::ReadSecrets(_)
                | DiskJob::History(_)
                | DiskJob::Audit
                | DiskJob::HandOver(_)
                | DiskJob::Standby(_),
            )
            | Purpose::Resolve { .. } => KeptOutput::Start(Vec::new(), LONG_OUTPUT_MAX),
            _ => KeptOutput::Start(Vec::new(), SHORT_OUTPUT_MAX),
        };
        Ok(Self { purpose, deadline: None, is_late: false, process, input, output: Some(output), kept })
    }

    /// Registers both pipes with the same token.
    pub fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        if let Some(output) = &mut self.output {
            registry.register(output, token, Interest::READABLE)?;
        }
        if let Some(input) = &mut self.input {
            registry.register(&mut input.pipe, token, Interest::WRITABLE)?;
        }
        Ok(())
    }

    /// Writes and reads without blocking. Output beyond one turn's budget raises another event.
    pub fn handle_ready(&mut self, registry: &Registry, token: Token, scratch: &mut [u8]) {
        self.write();
        let may_have_more = self.read(scratch, READ_PER_TURN);
        if may_have_more && let Some(output) = &mut self.output {
            // Cannot fail for a descriptor that is registered.
            let _ = registry.reregister(output, token, Interest::READABLE);
        }
    }

    /// Feeds and reads the child until it exits or `limit` has passed. Returns whether it has exited.
    fn wait(&mut self, limit: Duration) -> bool {
        let mut scratch = [0; 1024];
        wait_until(limit, &mut || {
            self.write();
            self.read(&mut scratch, READ_PER_TURN);
            self.reap(&mut scratch).is_some()
        })
    }

    /// Writes pending input without blocking, and closes the child's stdin after the last byte.
    fn write(&mut self) {
        let Some(input) = &mut self.input else { return };
        // An error means that the child has closed its stdin, which is fine.
        let is_done = input.bytes.write_to(&mut input.pipe).unwrap_or(true);
        if is_done {
            self.input = None;
        }
    }

    /// Reads about `budget` bytes of output at most, and closes the pipe at its end. Returns whether the budget is used
    /// up.
    fn read(&mut self, scratch: &mut [u8], mut budget: usize) -> bool {
        while budget > 0
            && let Some(output) = &mut self.output
        {
            match read_some(output, scratch) {
                Ok(None) => break,
                Ok(Some([])) | Err(_) => self.output = None,
                Ok(Some(data)) => {
                    budget = budget.saturating_sub(data.len());
                    self.kept.push(data);
                }
            }
        }
        budget == 0
    }

    /// Signals the child's process group.
    pub fn signal(&self, signal: Signal) {
        let signal = match signal {
            Signal::Term => rustix::process::Signal::TERM,
            Signal::Kill => rustix::process::Signal::KILL,
        };
        let pid = Pid::from_child(&self.process);
        // A child that has just started has no group yet, and no descendants either.
        if kill_process_group(pid, signal).is_err() {
            let _ = kill_process(pid, signal);
        }
    }

    /// If the child has exited, kills the rest of its group, reads the remaining output and returns the status.
    pub fn reap(&mut self, scratch: &mut [u8]) -> Option<Exit> {
        let pid = Pid::from_child(&self.process);
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        if let Ok(None) = waitid(WaitId::Pid(pid), options) {
            return None;
        }
        // Kill before reaping, while the process id cannot be reused.
        let _ = kill_process_group(pid, rustix::process::Signal::KILL);
        let exit = match self.process.try_wait() {
            Ok(Some(status)) => exit(status),
            Ok(None) => return None,
            Err(error) => Exit::NotStarted(format!("lost: {}", error.kind()).into()),
        };
        self.read(scratch, REST_MAX);
        self.input = None;
        self.output = None;
        Some(exit)
    }

    /// Returns the end of a handler's output, or the start of any other child's.
    pub fn output(&mut self) -> &[u8] {
        self.kept.bytes()
    }
}

/// Reaps exited children from before a restart. Call this before starting new ones.
pub fn reap_inherited() {
    while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
}

/// Kills the child, because nothing would enforce its timeout any more.
impl Drop for Child {
    fn drop(&mut self) {
        if is_running(&mut self.process) {
            self.signal(Signal::Kill);
        }
    }
}

/// The part of the output that is kept.
enum KeptOutput {
    /// The first bytes, up to this limit.
    Start(Vec<u8>, usize),
    /// The last [`OUTPUT_MAX`] bytes. Up to twice as many are held, so that not every read moves them.
    End(Vec<u8>),
}

impl KeptOutput {
    fn push(&mut self, data: &[u8]) {
        match self {
            Self::Start(kept, max) => {
                let room = max.saturating_sub(kept.len());
                kept.extend_from_slice(data.get(..room).unwrap_or(data));
            }
            Self::End(kept) => {
                if data.len() >= OUTPUT_MAX {
                    kept.clear();
                } else if kept.len() + data.len() > 2 * OUTPUT_MAX {
                    trim(kept);
                }
                let skipped = data.len().saturating_sub(OUTPUT_MAX);
                kept.extend_from_slice(data.get(skipped..).unwrap_or_default());
            }
        }
    }

    fn bytes(&mut self) -> &[u8] {
        match self {
            Self::Start(kept, _) => kept,
            Self::End(kept) => {
                trim(kept);
                kept
            }
        }
    }
}

/// Drops all but the last [`OUTPUT_MAX`] bytes.
fn trim(kept: &mut Vec<u8>) {
    let surplus = kept.len().saturating_sub(OUTPUT_MAX);
    kept.drain(..surplus);
}

pub fn exit(status: ExitStatus) -> Exit {
    match (status.code(), status.signal()) {
        (Some(code), _) => Exit::Code(code),
        (None, signal) => Exit::Signal(signal.unwrap_or(0)),
    }
}

pub(super) fn not_started(error: &io::Error) -> Exit {
    Exit::NotStarted(format!("cannot start: {error}").into())
}

/// Parses the result of [`ChildCommand::check`].
pub fn check_outcome(target: &Target, exit: &Exit, output: &[u8]) -> Outcome {
    match target {
        Target::Exec(exec) => exec_outcome(exec, exit, output),
        _ => https::outcome(exit, output),
    }
}

/// Parses the result of a look-up.
pub fn resolved(exit: &Exit, output: &[u8]) -> Result<Vec<IpAddr>, String> {
    let text = String::from_utf8_lossy(output);
    if *exit != Exit::Code(0) {
        let line = text.lines().next().unwrap_or_default();
        return Err(match exit {
            Exit::Signal(_) => "no answer from the resolver within 10 s".to_owned(),
            Exit::NotStarted(why) => why.to_string(),
            Exit::Code(_) if line.is_empty() => "look-up failed".to_owned(),
            Exit::Code(_) => line.to_owned(),
        });
    }
    Ok(text.lines().filter_map(|line| line.parse().ok()).take(MEMBERS_MAX).collect())
}

/// Parses the result of a child that wrote a file. `Ok` may hold a warning (see [`StateFile::write`]).
pub fn stored(exit: &Exit, output: &[u8]) -> Result<Option<String>, String> {
    let text = String::from_utf8_lossy(output).trim_end().to_owned();
    match exit {
        Exit::Code(0) if text.is_empty() => Ok(None),
        Exit::Code(0) => Ok(Some(text)),
        Exit::Code(_) if !text.is_empty() => Err(text),
        Exit::NotStarted(why) => Err(why.to_string()),
        // The state's writer prints an empty line as soon as it has replaced the file. So any output shows that it got that
        // far.
        Exit::Signal(signal) if !output.is_empty() => Ok(Some(format!(
            "the state was written, but the writer was killed by signal {signal} before it was synced to disk"
        ))),
        Exit::Code(code) => Err(format!("its writer ended with exit code {code}")),
        Exit::Signal(signal) => Err(format!("its writer was killed by signal {signal}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_counts_as_stored_once_the_writer_confirms_it() {
        assert_eq!(stored(&Exit::Code(0), b"\n"), Ok(None));
        assert!(stored(&Exit::Signal(9), b"\n").is_ok_and(|warning| warning.is_some()));
        assert!(stored(&Exit::Signal(9), b"").is_err());
        assert_eq!(stored(&Exit::Code(1), b"no room\n"), Err("no room".into()));
    }

    #[test]
    fn the_end_of_a_handlers_output_is_kept() {
        let mut kept = KeptOutput::End(Vec::new());
        for n in 0..10_000u32 {
            kept.push(format!("line {n}\n").as_bytes());
        }
        assert_eq!(kept.bytes().len(), OUTPUT_MAX);
        assert!(kept.bytes().ends_with(b"line 9998\nline 9999\n"));
        kept.push(&[b'x'; 3 * OUTPUT_MAX]);
        assert_eq!(kept.bytes(), [b'x'; OUTPUT_MAX]);
    }

    #[test]
    fn the_start_of_a_checks_output_is_kept() {
        let mut kept = KeptOutput::Start(Vec::new(), SHORT_OUTPUT_MAX);
        kept.push(b"DISK CRITICAL\n");
        kept.push(&[b'x'; 5000]);
        assert_eq!(kept.bytes().len(), SHORT_OUTPUT_MAX);
        assert!(kept.bytes().starts_with(b"DISK CRITICAL\nxxx"));
    }

    #[test]
    fn a_look_up_returns_addresses_or_a_reason() {
        let found = resolved(&Exit::Code(0), b"192.0.2.1\n2001:db8::1\nrubbish\n").unwrap();
        assert_eq!(found, ["192.0.2.1".parse::<IpAddr>().unwrap(), "2001:db8::1".parse().unwrap()]);
        assert_eq!(resolved(&Exit::Code(1), b"no such name\n").unwrap_err(), "no such name");
        assert!(resolved(&Exit::Signal(9), b"").is_err());
    }
}

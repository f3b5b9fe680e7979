//! The shell that changes the server, with the same functions that deploy calls over SSH.
//!
//! It has its own process group, and cleans up when its input ends. So the clean-up happens however this process dies.

use std::fs::OpenOptions;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::process::{self, Child, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mio::{Events, Interest, Poll, Token};
use rustix::fs::OFlags;
use rustix::process::{Pid, Signal, kill_process_group};
use signal_hook_mio::v1_0::Signals;

use crate::driver::disk::files;
use crate::driver::os::console::complain;
use crate::tools::host::terminal;

/// The exit code after a signal. A shell reports SIGINT with the same code.
const INTERRUPTED: i32 = 130;

/// A running `/bin/sh` that reads commands from this process.
pub struct Shell {
    /// The shell's process. It is shared with the thread that handles signals.
    process: Arc<Mutex<ShellProcess>>,
    output: BufReader<ChildStdout>,
}

struct ShellProcess {
    child: Child,
    /// Whether the shell has begun to change the server. An interruption then lets the current step finish.
    is_changing: bool,
}

impl Shell {
    /// Starts the shell, and sends it `functions`, the script that defines its functions.
    pub fn start(functions: &str) -> io::Result<Self> {
        // Another install or deploy recognizes this shell by the argument `picored-deploy`.
        let mut command = Command::new("/bin/sh");
        command.args(["-s", "picored-deploy"]).env("PATH", files::PATH).current_dir("/").process_group(0);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;

        let output = BufReader::new(child.stdout.take().expect("it is piped"));
        let shell =
            Self { process: Arc::new(Mutex::new(ShellProcess { child, is_changing: false })), output };
        end_at_signal(shell.process.clone())?;
        shell.send(functions)?;
        Ok(shell)
    }

    /// Notes that the next steps change the server. From here on, a signal lets the current step finish.
    pub fn begin_changes(&self) {
        locked(&self.process).is_changing = true;
    }

    /// Calls a shell function. Returns what it has printed, as an error if it has failed.
    pub fn call(&mut self, words: &[&str]) -> Result<String, String> {
        self.run(&command_line(words))
    }

    /// Runs lines of shell as one step.
    pub fn run(&mut self, script: &str) -> Result<String, String> {
        let lost = |_| {
            "another deploy has taken over, or the installer's shell was killed; install again".to_owned()
        };
        // The script runs in a subshell without input. The reply is its exit code and its output, each ended by a NUL.
        let line =
            format!("said=$(exec </dev/null 2>&1; set -eu; {script}); printf '%s\\0%s\\0' $? \"$said\"\n");
        self.send(&line).map_err(lost)?;

        let code = self.receive().map_err(lost)?;
        match self.receive().map_err(lost)? {
            said if code == "0" => Ok(said),
            said if said.is_empty() => Err(format!("the step {script} failed with exit code {code}")),
            said => Err(said),
        }
    }

    /// Lets the shell `function` create `PATH.new`, and writes `content` into it from here. That keeps secrets out of
    /// the commands.
    pub fn stage(&mut self, function: &str, path: &str, content: &str) -> Result<(), String> {
        self.call(&[function, path])?;

        let flags = OFlags::NOFOLLOW.bits().cast_signed();
        let file = OpenOptions::new().write(true).custom_flags(flags).open(format!("{path}.new"));
        let written =
            file.and_then(|mut file| file.write_all(content.as_bytes()).and_then(|()| file.sync_all()));
        written.map_err(|error| format!("cannot write {path}: {}", files::reason(&error)))
    }

    fn send(&self, text: &str) -> io::Result<()> {
        locked(&self.process)
            .child
            .stdin
            .as_ref()
            .ok_or(io::ErrorKind::BrokenPipe)?
            .write_all(text.as_bytes())
    }

    /// Reads the shell's output up to the next NUL.
    fn receive(&mut self) -> io::Result<String> {
        let mut bytes = Vec::new();
        self.output.read_until(0, &mut bytes)?;
        // After a signal, the thread of `end_at_signal` holds this lock until it ends the process. Blocking here keeps
        // the install from going on in the meantime.
        drop(locked(&self.process));

        let bytes = bytes.strip_suffix(&[0]).ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(String::from_utf8_lossy(bytes).into())
    }
}

impl Drop for Shell {
    /// Closes the shell's input, which `wait` does, and waits until the shell has cleaned up.
    fn drop(&mut self) {
        let _ = locked(&self.process).child.wait();
    }
}

/// Starts a thread that ends this process at SIGINT or SIGTERM. It first waits for the shell, so that the prompt
/// returns only after the clean-up.
fn end_at_signal(shared: Arc<Mutex<ShellProcess>>) -> io::Result<()> {
    let mut signals = Signals::new([Signal::INT.as_raw(), Signal::TERM.as_raw()])?;
    let mut poll = Poll::new()?;
    poll.registry().register(&mut signals, Token(0), Interest::READABLE)?;

    let wait_and_exit = move || {
        while signals.pending().next().is_none() {
            let _ = poll.poll(&mut Events::with_capacity(1), None);
        }
        let mut shell = locked(&shared);
        terminal::show_typing();
        complain("interrupted. Unless the change is complete by now, the server stays as it was");

        // A step that changes nothing can be killed. If the shell's input is closed, it has been waited for already.
        if !shell.is_changing && shell.child.stdin.is_some() {
            let _ = kill_process_group(Pid::from_child(&shell.child), Signal::TERM);
        }
        let _ = shell.child.wait();
        process::exit(INTERRUPTED)
    };
    std::thread::Builder::new().spawn(wait_and_exit).map(drop)
}

fn locked(process: &Mutex<ShellProcess>) -> MutexGuard<'_, ShellProcess> {
    process.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Quotes each word for the shell, and joins them into one command.
pub fn command_line(words: &[&str]) -> String {
    Vec::from_iter(words.iter().map(|word| format!("'{}'", word.replace('\'', r"'\''")))).join(" ")
}

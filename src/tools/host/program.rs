//! Runs other programs to their end, and says why one has failed.

use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::thread;

use crate::driver::disk::files::{self, PATH};

pub(super) const PIPE_BUFFER: usize = 64 << 10;

/// Writes a program's standard input. It runs in a thread of its own.
pub type Input<'a> = &'a (dyn Fn(&mut dyn Write) -> io::Result<()> + Sync);

/// Whether a program of this name is in picored's fixed `PATH`.
pub fn is_installed(name: &str) -> bool {
    PATH.split(':').any(|folder| Path::new(folder).join(name).is_file())
}

/// A command with a fixed environment, so that it behaves the same under the daemon, sshd and the operator's shell.
pub fn command(name: &str) -> Command {
    let mut command = Command::new(name);
    let home = crate::tools::host::users::find("root").map_or("/".into(), |root| root.home);
    command.env_clear().env("PATH", PATH).env("HOME", home).env("LC_ALL", "C.UTF-8");
    command.current_dir("/").stdin(Stdio::null());
    command
}

/// Runs a program, and returns its standard output.
pub fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| not_started(command, &error))?;
    result(command, &output)
}

/// Runs a program with a short input, and returns its standard output followed by its standard error. After a failure, the
/// error is that same text.
pub fn all_output(command: &mut Command, input: &str) -> Result<String, String> {
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.map_err(|error| not_started(command, &error))?;
    // A program need not read its input.
    let _ = child.stdin.take().expect("it is piped").write_all(input.as_bytes());
    let output = child.wait_with_output().map_err(|error| not_started(command, &error))?;

    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned();
    if output.status.success() { Ok(said) } else { Err(said) }
}

/// Runs a shell script, and returns its standard output, whatever its exit code is.
pub fn script_output(script: &str) -> String {
    let done = Command::new("/bin/sh").args(["-c", script]).current_dir("/").output();
    String::from_utf8_lossy(&done.map(|done| done.stdout).unwrap_or_default()).into()
}

/// Runs a program with this input, and returns all that it has printed. A bad exit code is not an error here, so the
/// caller must check it.
pub fn feed(command: &mut Command, input: Input<'_>) -> Result<Output, String> {
    let mut stdout = Vec::new();
    let output = stream(command, input, &mut |printed| {
        printed.read_to_end(&mut stdout).map(drop).map_err(|error| error.to_string())
    })?;
    Ok(Output { stdout, ..output })
}

/// Runs a program with this input, and passes its standard output to `read` as it comes. The result has its exit code
/// and its standard error. A bad exit code is not an error here, so the caller must check it.
pub fn stream(
    command: &mut Command,
    input: Input<'_>,
    read: &mut dyn FnMut(&mut dyn BufRead) -> Result<(), String>,
) -> Result<Output, String> {
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.map_err(|error| not_started(command, &error))?;
    let mut stdin = BufWriter::with_capacity(PIPE_BUFFER, child.stdin.take().expect("it is piped"));
    let mut stdout = BufReader::with_capacity(PIPE_BUFFER, child.stdout.take().expect("it is piped"));

    thread::scope(|scope| {
        // Input, output and standard error are served at the same time, so that no full pipe can block the program.
        let writer = scope.spawn(move || input(&mut stdin).and_then(|()| stdin.flush()));
        let waiter = scope.spawn(move || child.wait_with_output());
        let was_read = read(&mut stdout);
        // If `read` has stopped early, closing the pipe keeps the program from waiting for it.
        drop(stdout);

        let output = waiter.join().expect("it only waits").map_err(|error| not_started(command, &error))?;
        was_read?;
        // A failed write matters only if the program has succeeded. Otherwise its own error says more.
        match writer.join().expect("it only writes") {
            Err(error) if output.status.success() => Err(not_started(command, &error)),
            _ => Ok(output),
        }
    })
}

/// The standard output of a program that has succeeded, or else the reason why it has failed.
pub fn result(command: &Command, output: &Output) -> Result<String, String> {
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into());
    }
    Err(failure(&command.get_program().to_string_lossy(), output))
}

/// Says why the program of this name has failed.
pub fn failure(name: &str, output: &Output) -> String {
    match cause(&output.stderr) {
        None => format!("{name} has failed ({})", output.status),
        Some(cause) if cause.starts_with(name) => cause,
        Some(cause) => format!("{name}: {cause}"),
    }
}

/// The line of standard error that names the cause: the first with `ERROR`, or else the first that is not a warning.
/// Neither the first nor the last line would do, because MariaDB prints the statement before the cause, and rsync
/// prints a summary after it.
pub fn cause(said: &[u8]) -> Option<String> {
    let said = String::from_utf8_lossy(said);
    let mut lines =
        said.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("Warning"));
    let line = lines.clone().find(|line| line.contains("ERROR")).or(lines.next())?;
    Some(line.trim_start_matches("picored: ").into())
}

/// Says why a program could not be started.
pub fn not_started(command: &Command, error: &io::Error) -> String {
    let name = command.get_program().to_string_lossy();
    if is_installed(&name) || name.starts_with('/') {
        format!("{name}: {}", files::reason(error))
    } else {
        format!("{name} is not installed")
    }
}

/// Chooses between two names of one program: `name`, unless only `other` is installed.
pub fn either(name: &'static str, other: &'static str) -> &'static str {
    if !is_installed(name) && is_installed(other) { other } else { name }
}

/// Fails with advice to install `package` unless the program `name` is installed.
pub fn require(name: &str, package: &str) -> Result<(), String> {
    if is_installed(name) {
        Ok(())
    } else {
        Err(format!("{name} is not installed; install the package {package}"))
    }
}

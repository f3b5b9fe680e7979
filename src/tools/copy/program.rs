//! Runs the programs that move the data.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::driver::disk::files::{self, PATH};

pub fn is_installed(name: &str) -> bool {
    PATH.split(':').any(|folder| Path::new(folder).join(name).is_file())
}

/// The environment is the same under the daemon, sshd and the operator's shell.
pub fn command(name: &str) -> Command {
    let mut command = Command::new(name);
    let home = crate::tools::users::find("root").map_or("/".into(), |root| root.home);
    command.env_clear().env("PATH", PATH).env("HOME", home).env("LC_ALL", "C.UTF-8");
    command.current_dir("/").stdin(Stdio::null());
    command
}

/// Returns its standard output.
pub fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| not_started(command, &error))?;
    result(command, &output)
}

pub fn result(command: &Command, output: &Output) -> Result<String, String> {
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into());
    }
    let name = command.get_program().display();
    Err(cause(&output.stderr).map_or_else(
        || format!("{name} has failed ({})", output.status),
        |cause| {
            if cause.starts_with(&name.to_string()) { cause } else { format!("{name}: {cause}") }
        },
    ))
}

/// The first line that calls itself an error, or else the first. MariaDB repeats the statement before it, and rsync
/// follows it with a summary.
pub fn cause(said: &[u8]) -> Option<String> {
    let said = String::from_utf8_lossy(said);
    let mut lines =
        said.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("Warning"));
    let line = lines.clone().find(|line| line.contains("ERROR")).or(lines.next())?;
    Some(line.trim_start_matches("picored: ").into())
}

pub fn not_started(command: &Command, error: &std::io::Error) -> String {
    let name = command.get_program().to_string_lossy();
    if is_installed(&name) || name.starts_with('/') {
        format!("{name}: {}", files::reason(error))
    } else {
        format!("{name} is not installed")
    }
}

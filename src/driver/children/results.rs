//! Turns a child's exit status and output into the result that the agent expects.

use core::net::IpAddr;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use crate::check::attempt::{Exit, Outcome, Target, exec_outcome};
use crate::check::https;
use crate::limits::MEMBERS_MAX;

/// Converts a process's exit status to the agent's type.
pub fn exit(status: ExitStatus) -> Exit {
    match (status.code(), status.signal()) {
        (Some(code), _) => Exit::Code(code),
        (None, signal) => Exit::Signal(signal.unwrap_or(0)),
    }
}

/// The result for a child that could not be started.
pub(in crate::driver) fn not_started(error: &io::Error) -> Exit {
    Exit::NotStarted(format!("cannot start: {error}").into())
}

/// Parses the result of a check's child.
pub fn check_outcome(target: &Target, exit: &Exit, output: &[u8]) -> Outcome {
    match target {
        Target::Exec(exec) => exec_outcome(exec, exit, output),
        _ => https::outcome(exit, output),
    }
}

/// Parses the result of a child that has looked up a host name. It prints one address on each line.
pub fn resolved(exit: &Exit, output: &[u8]) -> Result<Vec<IpAddr>, String> {
    let text = String::from_utf8_lossy(output);
    if *exit != Exit::Code(0) {
        let line = text.lines().next().unwrap_or_default();
        return Err(match exit {
            // The driver kills a look-up after 10 s.
            Exit::Signal(_) => "no answer from the resolver within 10 s".to_owned(),
            Exit::NotStarted(why) => why.to_string(),
            Exit::Code(_) if line.is_empty() => "look-up failed".to_owned(),
            Exit::Code(_) => line.to_owned(),
        });
    }
    Ok(text.lines().filter_map(|line| line.parse().ok()).take(MEMBERS_MAX).collect())
}

/// Parses the result of a child that wrote a file. `Ok` may contain a warning.
pub fn stored(exit: &Exit, output: &[u8]) -> Result<Option<String>, String> {
    let text = String::from_utf8_lossy(output).trim_end().to_owned();
    match exit {
        Exit::Code(0) if text.is_empty() => Ok(None),
        Exit::Code(0) => Ok(Some(text)),
        Exit::Code(_) if !text.is_empty() => Err(text),
        Exit::NotStarted(why) => Err(why.to_string()),
        // The child that writes the state file prints an empty line once it has replaced the file, and then syncs the
        // directory. So if it was killed after printing anything, the new file is in place.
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
    fn a_look_up_returns_addresses_or_a_reason() {
        let found = resolved(&Exit::Code(0), b"192.0.2.1\n2001:db8::1\nrubbish\n").unwrap();
        assert_eq!(found, ["192.0.2.1".parse::<IpAddr>().unwrap(), "2001:db8::1".parse().unwrap()]);
        assert_eq!(resolved(&Exit::Code(1), b"no such name\n").unwrap_err(), "no such name");
        assert!(resolved(&Exit::Signal(9), b"").is_err());
    }
}

//! The commands that end the daemon's process: `stop`, `leave` and `restart`. They return only once that has happened.

use core::time::Duration;
use std::path::Path;

use crate::control::Request;
use crate::driver::os::console::print;
use crate::driver::os::exit;
use crate::tools::client::{Connection, END_TIMEOUT, Failure, RESTART_POLL, Reply, reply_to};
use crate::tools::commands::render;

/// How long `restart` waits for the new process to respond.
pub const RESTART_TIMEOUT: Duration = Duration::from_secs(10);

/// Prints the daemon's messages until it closes the connection.
pub fn wait_for_exit(socket: &Path, request: &Request) -> Result<u8, Failure> {
    let (mut connection, mut reply) = match Connection::begin(socket, request) {
        // Another client has just stopped the daemon.
        Err(failure) if failure.is_gone && *request == Request::Stop => return Ok(print("stopped\n")),
        begun => begun?,
    };
    connection.set_timeout(Some(END_TIMEOUT))?;
    loop {
        print(&render::done(&reply.parse()?));
        // The reply to `leave` lists this server's addresses that stay published. The command fails if there are any,
        // because the operator has to remove them by hand.
        let code = exit::done_if(reply.value["published"].as_array().is_none_or(Vec::is_empty));
        // Both the end of the stream and a reset mean that the daemon has exited.
        match connection.line() {
            Ok(Some(next)) => reply = Reply::new(next)?,
            Ok(None) => return Ok(code),
            Err(failure) if failure.code == exit::NO_DAEMON => return Ok(code),
            Err(failure) => return Err(failure),
        }
    }
}

/// Restarts the daemon. It succeeds only once the new process responds, because that may fail to start.
pub fn restart(socket: &Path, request: &Request, timeout: Duration) -> Result<u8, Failure> {
    wait_for_exit(socket, request)?;
    let start = std::time::Instant::now();
    loop {
        match reply_to(socket, &Request::Ping) {
            Ok(_) => return Ok(print("restarted\n")),
            Err(failure) if failure.code == exit::NO_DAEMON && start.elapsed() < timeout => {
                std::thread::sleep(RESTART_POLL);
            }
            // The new process is running, but refuses requests while it waits for its network address to become
            // available.
            Err(failure) if failure.code == exit::REFUSED => return Err(failure),
            Err(Failure { text, .. }) => {
                let secs = timeout.as_secs();
                let text = format!("the daemon stopped and is not back after {secs} s (see its log): {text}");
                return Err(Failure::new(exit::SYSTEM, text));
            }
        }
    }
}

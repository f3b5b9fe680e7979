//! Turns an I/O error into a check's outcome.
//!
//! A refused connection counts against the app. A problem of this machine, such as a lack of descriptors or its own
//! firewall, says nothing about the app, and gets an outcome of its own.

use std::io;

use crate::check::attempt::Outcome;
use crate::driver::net;

/// Classifies an immediate error of `connect`.
pub(super) fn connect_failure(error: &io::Error) -> Outcome {
    match net::is_without_route(error) {
        true => Outcome::NotTried(net::error_text(error).into()),
        false => failure(error),
    }
}

/// Classifies an error. A local problem says nothing about the target.
pub(super) fn failure(error: &io::Error) -> Outcome {
    // An error with a message of its own was made by picored, such as "too many checks under way".
    let (is_own_error, text) = match error.get_ref() {
        Some(message) => (true, message.to_string()),
        None => (false, net::error_text(error)),
    };
    match error.kind() {
        // EAGAIN from a Unix socket means that the app's backlog is full.
        io::ErrorKind::WouldBlock => Outcome::Fail(text.into()),
        // This machine lacks processes, memory or descriptors, or picored has reached a limit.
        _ if is_own_error || net::lacks_resources(error) => Outcome::NoResources(text.into()),
        // This machine's firewall or addresses prevent the connection.
        _ if net::is_local_error(error) => Outcome::NotTried(text.into()),
        // Nothing listens at the port, or the Unix socket's file is missing.
        io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound => Outcome::Closed(text.into()),
        _ => Outcome::Fail(text.into()),
    }
}

//! Makes one HTTPS request in a child process, because the daemon itself runs no TLS. `check/https/` has the input and
//! the output.
//!
//! The *request* comes on standard input, and the *reply* with the check's outcome goes to standard output. The *answer*
//! is what the web server has sent. `connection.rs` talks to the server, `trust.rs` judges its certificate, and
//! `advice.rs` adds to the outcome what the operator should know.

mod advice;
pub(crate) mod certificate;
pub(crate) mod certificate_text;
mod client_cert;
mod connection;
mod errors;
mod file;
pub(crate) mod file_contents;
pub(crate) mod provider;
mod refused;
mod trust;
mod trust_store;

use std::io::{self, Read, Write};
use std::sync::Arc;

use crate::check::attempt::Outcome;
use crate::check::https::{Trusted, parse_request, reply};
use crate::check::redirect;
use crate::driver::os::exit;
use crate::limits::CONFIG_FILE_MAX;
use crate::tools::host::page::WITH_ANSWER;
use advice::with_certificate_advice;
use client_cert::ClientCert;
use connection::{RequestEnd, TimeLimit, new_session, send_request};
use trust::Trust;

/// Reads the request from standard input, makes it, and prints the reply. Returns the exit code.
pub fn serve() -> u8 {
    let mut answer = None;
    let text = run(&mut answer).unwrap_or_else(|failure| reply(&failure, None));

    let mut out = io::stdout();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.write_all(&answer.unwrap_or_default()));
    exit::DONE
}

/// Reads the request, makes it, and returns the reply. An error means that the request was not begun. If the caller
/// asks for the server's raw answer ([`WITH_ANSWER`]), that is put into `answer`.
fn run(answer: &mut Option<Vec<u8>>) -> Result<String, Outcome> {
    let mut text = String::new();
    // The request consists of settings from the configuration file, so a few times that file's limit is enough.
    let _ = io::stdin().take(4 * CONFIG_FILE_MAX as u64).read_to_string(&mut text);
    if text.starts_with(WITH_ANSWER) {
        // A NUL separates the reply from the answer.
        *answer = Some(vec![0]);
    }
    // `trusted` has the hashes of the certificate chains that earlier checks have verified.
    let (mut target, timeout, trusted) =
        parse_request(text.trim_start_matches(WITH_ANSWER)).ok_or_else(unreadable_request)?;
    let tls = &target.tls.clone().ok_or_else(unreadable_request)?;

    let provider = provider::provider();
    let client_cert = Arc::new(ClientCert::load(tls.client_cert.as_deref(), &provider).map_err(untried)?);
    let algorithms = provider.signature_verification_algorithms;
    let limit = TimeLimit::starting_now(timeout);

    // Each redirect takes a new connection.
    loop {
        // A redirect leads to another name, which may have another certificate chain. A `Trust` verifies only one
        // chain, so each connection gets a new one.
        let trust = Arc::new(Trust::open(tls, Trusted(trusted.0.clone()), algorithms).map_err(untried)?);
        let mut session = new_session(&target, provider.clone(), trust.clone(), client_cert.clone())?;
        match send_request(&mut session, &target, limit, answer.as_mut()) {
            Ok(RequestEnd::Redirect(next)) => target = next,
            Ok(RequestEnd::Final(outcome)) | Err(outcome) => {
                // If the outcome was reached through a redirect, say so in it. The next check then goes straight to
                // that name.
                let outcome = redirect::noted(&target, outcome);
                let outcome = with_certificate_advice(outcome, tls, &session, &client_cert);
                return Ok(reply(&outcome, trust.newly_trusted()));
            }
        }
    }
}

fn unreadable_request() -> Outcome {
    untried("the program was replaced by one that cannot read the request; run `picored restart`".into())
}

/// The outcome for a failure of the server.
fn fail(text: String) -> Outcome {
    Outcome::Fail(text.into())
}

/// The outcome for a local problem, which proves nothing about the server.
fn untried(text: String) -> Outcome {
    Outcome::NoResources(text.into())
}

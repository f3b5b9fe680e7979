//! The commands that only send one [`Request`] to the daemon and print its reply, such as `status` and `join`.

use super::raw::{RawArgs, wrong_words};
use crate::config::address::{join_target, unclear_port};
use crate::control::{self, ForceTo, Request, target_text};
use crate::driver::os::console::complain;
use crate::limits::JOIN_ONCE_MAX;
use crate::text::typed;

/// The longest host name (RFC 1035, 2.3.4).
const HOST_MAX: usize = 253;

/// Builds the request for the command `name`. `words` are the arguments after its name that are not options.
pub fn request(name: &str, words: &[String], args: &RawArgs) -> Result<Request, String> {
    let first = words.first().cloned();
    Ok(match (name, words) {
        ("status", []) => Request::Status { verbose: args.has("verbose") },
        ("members", []) => Request::Members,
        ("caught-up", []) => Request::CaughtUp,
        ("leave", []) => Request::Leave,
        ("stop", []) => Request::Stop,
        ("restart", []) => Request::Restart,
        ("reload", []) => Request::Reload,
        ("events", []) => {
            let n = match args.value("lines") {
                Some(n) => Some(n.parse().map_err(|_| format!("-n {}: not a number", typed(&n)))?),
                None => None,
            };
            Request::Events { n, follow: args.has("follow") }
        }
        ("app", [app, to]) => app_override(app, to, args)?,
        ("why", [] | [_]) => Request::Why { app: first },
        ("sync", [] | [_]) => {
            Request::Sync { handler: first, dry_run: args.has("dry-run"), force: args.has("force") }
        }
        ("log-level", [level]) => {
            Request::LogLevel { level: control::level(level)?.as_str().to_ascii_lowercase() }
        }
        // `program` would restrict the test to a handler that runs that program. The command line has no such option.
        ("test-handler", [handler]) => Request::TestHandler {
            handler: handler.clone(),
            program: None,
            event: checked_event(args)?,
            app: args.value("app"),
            node: args.value("node"),
            send: args.has("send"),
        },
        ("ping", [] | [_]) => Request::PingMembers { node: first },
        ("forget", [node]) => Request::Forget { node: node.clone() },
        ("join", [_, ..]) => Request::Join { targets: join_targets(words)? },
        _ => return Err(wrong_words(name, &first.unwrap_or_default())),
    })
}

/// Builds the request of `picored app APP up|down|auto`.
fn app_override(app: &str, to: &str, args: &RawArgs) -> Result<Request, String> {
    let to = ForceTo::parse(to).ok_or_else(|| format!("{}: must be up, down or auto", typed(to)))?;
    if args.has("for") && to == ForceTo::Auto {
        return Err("--for cannot be used with auto".into());
    }
    // `by`, the operator's name, is added later.
    Ok(Request::App { app: app.into(), to, for_secs: args.seconds("for")?, by: None })
}

/// The value of `--event`, which must be the name of an event.
fn checked_event(args: &RawArgs) -> Result<Option<String>, String> {
    let Some(name) = args.value("event") else { return Ok(None) };
    control::event(&name)?;
    Ok(Some(name))
}

/// Checks the addresses of `picored join`, and returns them in their normal form.
fn join_targets(words: &[String]) -> Result<Vec<String>, String> {
    if words.len() > JOIN_ONCE_MAX {
        return Err(format!("at most {JOIN_ONCE_MAX} addresses at once"));
    }
    // This is only a rough limit, with room for a port. `join_target` checks the exact length.
    if let Some(long) = words.iter().find(|word| word.len() > 2 * HOST_MAX) {
        return Err(format!("{}: a host name has at most {HOST_MAX} characters", typed(long)));
    }
    for word in words {
        // Warn if the last group of an IPv6 address may have been meant as a port.
        if let Some(warning) = unclear_port(word) {
            complain(&format!("{word} {warning}"));
        }
    }
    words.iter().map(|word| join_target(word).map(|target| target_text(&target))).collect()
}

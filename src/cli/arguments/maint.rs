//! The arguments of `picored maint`, which takes a server out of DNS for maintenance. It has three forms:
//!
//! - `maint on` and `maint off` switch the maintenance at once.
//! - `maint on --wait TIME` waits for this server's *turn*, the time in which it is the one server that is out.
//! - `maint run -- COMMAND` waits for the turn, runs the command, and puts the server back.

use core::time::Duration;

use super::raw::{RawArgs, wrong_words};
use crate::control::{Request, Switch};
use crate::driver::os::console::complain;
use crate::limits::REASON_MAX;
use crate::text::{parse_duration, shortened};
use crate::tools::dispatch::Command;
use crate::tools::release;

/// The options that only `maint run` takes.
const RUN_OPTIONS: &[&str] = &["drain", "quick", "reboot", "any-page", "force"];

/// Builds one of the three forms. `words` are the arguments after `maint` that are not options.
pub fn command(words: &[String], args: &RawArgs) -> Result<Command, String> {
    if let [first, program @ ..] = words
        && first == "run"
        && !program.is_empty()
    {
        return run(program, SharedOptions::read(Switch::On, args)?, args);
    }

    // The only word must be `on` or `off`. Otherwise the error is the usage line of `maint`.
    let to = Switch::parse(&words.join(" ")).ok_or_else(|| wrong_words("maint", ""))?;
    let shared = SharedOptions::read(to, args)?;
    if args.has_any(RUN_OPTIONS) {
        return Err(
            "--drain, --quick, --reboot, --any-page and --force are for `picored maint run -- COMMAND`"
                .into(),
        );
    }
    match shared.wait {
        Some(wait) => wait_for_turn(wait, shared, args),
        None => switch(to, shared),
    }
}

/// `maint on` or `maint off`.
fn switch(to: Switch, shared: SharedOptions) -> Result<Command, String> {
    let SharedOptions { app, node, for_secs, reason, skip, .. } = shared;
    if skip.is_some() {
        return Err("--skip is for `maint run` and `maint on --wait`".into());
    }
    // `exact` would limit `off` to the override with exactly this app and node. `by`, the operator's name, is added
    // later.
    Ok(Command::Ask(Request::Maint { to, exact: false, app, node, for_secs, reason, by: None }))
}

/// `maint on --wait TIME`.
fn wait_for_turn(wait: Duration, shared: SharedOptions, args: &RawArgs) -> Result<Command, String> {
    if shared.node.is_some() {
        return Err("--wait cannot be used with --node; run the command on that server".into());
    }
    Ok(Command::TakeTurn { request: shared.into_turn_request(args), wait })
}

/// `maint run -- COMMAND`.
fn run(command: &[String], mut shared: SharedOptions, args: &RawArgs) -> Result<Command, String> {
    if shared.node.is_some() {
        return Err("run cannot be used with --node; run the command on that server".into());
    }
    let options = release::TurnOptions {
        command: command.into(),
        app: shared.app.clone(),
        wait: shared.wait.unwrap_or(release::WAIT_DEFAULT),
        drain: drain(args)?,
        is_quick: args.has("quick"),
        reboots: args.has("reboot") || release::is_reboot(command),
        force: args.has("force"),
        any_page: args.has("any-page"),
    };
    if options.is_quick && options.reboots {
        return Err("--quick needs a running web server, so it cannot be used for a reboot".into());
    }
    if shared.reason.is_none() && !options.reboots {
        shared.reason = Some("its turn to run a command".into());
    }
    Ok(Command::MaintRun { turn: shared.into_turn_request(args), options })
}

/// How long `maint run` *drains* the server: the wait for its last visitors, before the command runs. `None` means that
/// the wait is derived from DNS. Unlike the other options with a duration, `--drain` may be 0.
fn drain(args: &RawArgs) -> Result<Option<Duration>, String> {
    match args.value("drain") {
        None if args.has("quick") => Ok(Some(release::QUICK_DRAIN)),
        None => Ok(None),
        Some(text) if parse_duration(&text) == Some(Duration::ZERO) => Ok(Some(Duration::ZERO)),
        Some(_) => Ok(args.seconds("drain")?.map(Duration::from_secs)),
    }
}

/// The options that more than one form takes.
struct SharedOptions {
    app: Option<String>,
    node: Option<String>,
    /// How long the maintenance lasts (`--for`).
    for_secs: Option<u64>,
    reason: Option<String>,
    /// How long to wait for the turn (`--wait`).
    wait: Option<Duration>,
    /// The servers that may be out without making this turn wait (`--skip`). The list is never empty.
    skip: Option<Vec<String>>,
}

impl SharedOptions {
    /// Reads the options. `to` says whether the maintenance is switched on or off.
    fn read(to: Switch, args: &RawArgs) -> Result<Self, String> {
        let for_secs = args.seconds("for")?;
        let wait = args.seconds("wait")?.map(Duration::from_secs);
        if to == Switch::Off && args.has_any(&["for", "reason", "wait"]) {
            return Err("--for, --reason and --wait cannot be used with off".into());
        }

        let reason = args.value("reason").map(shorten_reason);
        let skip = Some(args.list("skip")).filter(|names| !names.is_empty());
        Ok(Self { app: args.value("app"), node: args.value("node"), for_secs, reason, wait, skip })
    }

    /// Builds the request that asks the daemon for the turn.
    fn into_turn_request(self, args: &RawArgs) -> Request {
        let Self { app, for_secs, reason, skip, .. } = self;
        let (force, quick) = (args.has("force"), args.has("quick"));
        // The command line does not give `by`, `run` and `release`, so they start out unset.
        Request::TakeTurn { app, for_secs, reason, by: None, run: None, skip, force, release: false, quick }
    }
}

/// Cuts a reason that is too long, and tells the operator.
fn shorten_reason(reason: String) -> String {
    if reason.len() <= REASON_MAX {
        return reason;
    }
    complain(&format!("the reason was shortened to {REASON_MAX} bytes"));
    shortened(&reason, REASON_MAX).into()
}

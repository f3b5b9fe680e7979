//! `doctor`'s test of the handlers. In a *dry run*, a handler gets `PICORED_DRY_RUN`, and says what it would change without
//! doing it.
//!
//! A *shipped* handler, one that comes with picored, heeds that variable. Any other is run only if it has `retest`, by which
//! the operator says that dry runs are safe. A handler with the mode `fence` closes the web port while the app fails.

use std::path::Path;

use super::report::{DoctorReport, FAILURES_MAX, Test};
use super::{aliases, dry_run_addresses};
use crate::check::attempt::Exit;
use crate::config::Config;
use crate::control::{Request, Status};
use crate::delivery::runs::secrets::Secrets;
use crate::delivery::{self, Mode, retry_after, test_run};
use crate::driver::blocking;
use crate::driver::children::ChildCommand;
use crate::safety;
use crate::safety::addresses::Address;
use crate::tools::client;
use crate::tools::commands::plan;
use crate::tools::lookup::DnsClient;

#[derive(Clone, Copy)]
pub struct DryRunOptions<'a> {
    /// How many servers make the dry runs at the same time, as they do for deploy. They share the provider's rate
    /// limits.
    pub servers: usize,
    /// Whether a handler for alerts sends a real message.
    pub sends: bool,
    /// The servers whose addresses are left out.
    pub absent_nodes: &'a [String],
}

/// Makes a dry run of each handler, for each of its apps.
pub fn all(report: &mut DoctorReport, config: &Config, options: DryRunOptions<'_>) {
    let mut client = DnsClient::default();
    let reply = client::reply_to(Path::new(&*config.control), &Request::Status { verbose: false });
    let status: Option<Status> = reply.and_then(|reply| reply.parse()).ok();
    for handler in &config.agent.handlers {
        report.begin(Test::Handler, &handler.name);
        if handler.retest.is_none() && !plan::is_shipped(handler) {
            report.note(
                "not tried, because it might make real changes; set \"retest\" if it heeds PICORED_DRY_RUN",
            );
            continue;
        }
        let is_per_app = handler.mode.publishes() || handler.mode == Mode::Fence;
        // Any other handler runs once, with no app's name.
        let apps = if is_per_app { &handler.apps[..] } else { &["".into()] };
        for app in apps {
            let mut set = dry_run_addresses::for_app(config, status.as_ref(), app);
            set.retain(|address| options.absent_nodes.iter().all(|node| **node != *address.node));
            if set.is_empty() && handler.mode.publishes() {
                let advice = "list the servers in \"nodes\"";
                report.note(&format!("not tried for {app}, because no address is known; {advice}"));
                continue;
            }
            if report.failures >= FAILURES_MAX {
                return;
            }

            let failures_before = report.failures;
            dry_run(report, config, handler, app, &set, options);
            aliases::explain(report, &mut client, config, handler, report.failures > failures_before);
        }
    }
}

/// Runs the handler for `app` with the addresses in `set`, and reports the result.
fn dry_run(
    report: &mut DoctorReport,
    config: &Config,
    handler: &delivery::Config,
    app: &str,
    set: &[Address],
    options: DryRunOptions<'_>,
) {
    let own = &config.agent.membership;
    let sends = options.sends && handler.mode == Mode::Event;
    let mut run = test_run::without_daemon(handler, &own.node, &own.cluster, app, set, sends);
    if handler.mode == Mode::Sync {
        // The handler may use only this fraction of the provider's rate limit.
        run.set("PICORED_SHARE", format!("1/{}", options.servers).into());
    }
    if handler.mode == Mode::Fence {
        // Such a handler is told the gossip port and the other apps' ports, which it must not close.
        let others = config.agent.apps.iter().filter(|other| *other.check.name != *app);
        let ports = others.flat_map(|other| safety::fence::ports(&other.check, &other.policy)).collect();
        delivery::fence::set_ports(&mut run, config.bind.first().map_or(0, |addr| addr.port()), ports);
    }

    match blocking::run(ChildCommand::run(&mut run), handler.timeout) {
        Ok((exit, output)) => {
            let output = Secrets::of(handler).mask(&output);
            report_result(report, handler.mode, app, exit, &String::from_utf8_lossy(&output));
        }
        Err(error) => report.fail(&blocking::why(&error, handler.timeout), advice_for(handler.mode)),
    }
}

/// Reports a finished dry run with one line of its `output`. That is the last line, except for a successful alert.
fn report_result(report: &mut DoctorReport, mode: Mode, app: &str, exit: Exit, output: &str) {
    let mut lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
    match exit {
        // A handler for alerts says in its first line what it would do. The message itself follows.
        Exit::Code(0) if mode == Mode::Event => {
            report.ok(lines.next().unwrap_or("passed").trim_end_matches(':'))
        }
        Exit::Code(0) => report.plan(app, lines.next_back().unwrap_or("passed")),
        // The handler has asked to be run later, because of the provider's rate limit.
        exit if retry_after(&exit, output).is_some() => {
            report.untested(app, lines.next_back().unwrap_or_default())
        }
        exit => report.fail(lines.next_back().unwrap_or(&exit.to_string()), advice_for(mode)),
    }
}

/// What to tell the operator if a handler with this mode fails.
fn advice_for(mode: Mode) -> &'static str {
    match mode {
        Mode::Fence => "This server could not refuse visitors. Correct that, or remove the handler.",
        Mode::Event => {
            "This server could send no alert. Correct that, and try `picored test-handler NAME --send`."
        }
        _ => {
            "This server could not take over. Check the handler's \"env\", and the secrets in its \"env_file\"."
        }
    }
}

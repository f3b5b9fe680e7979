//! The tests of the handlers. In a *dry run*, a handler gets `PICORED_DRY_RUN`, and says what it would change without doing
//! it.
//!
//! A *shipped* handler, one that comes with picored, heeds that variable. Any other is run only if it has `retest`, by which
//! the operator says that dry runs are safe. A handler with the mode `fence` closes the web port while the app fails.

use core::net::IpAddr;
use std::path::Path;

use super::aliases;
use super::report::{DoctorReport, FAILURES_MAX, Test};
use crate::check::attempt::Exit;
use crate::config::Config;
use crate::control::{Member, Members, Request, Status};
use crate::delivery::runs::secrets::Secrets;
use crate::delivery::{self, Mode, retry_after, test_run};
use crate::driver::blocking;
use crate::driver::children::ChildCommand;
use crate::membership::{State, Target};
use crate::safety;
use crate::safety::addresses::{self, Address};
use crate::safety::ranking::backup::Backup;
use crate::tags::{Name, to_text};
use crate::tools::commands::{client, plan};
use crate::tools::lookup::DnsClient;
use crate::tools::lookup::limits::slow_failovers;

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
pub fn dry_runs(report: &mut DoctorReport, config: &Config, options: DryRunOptions<'_>) {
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
        let apps = if is_per_app { &handler.apps[..] } else { &["".into()] };
        for app in apps {
            let mut set = addresses_to_publish(config, status.as_ref(), app);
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

/// Reports where the daemons have found that DNS differs from what they published. It does not ask DNS itself, because
/// a single look-up cannot tell a fault from a change that is still spreading.
pub fn name_servers(report: &mut DoctorReport, config: &Config, is_staged: bool) {
    let reply = client::reply_to(Path::new(&*config.control), &Request::Members);
    let Ok(Members { mut members }) = reply.and_then(|reply| reply.parse()) else { return };
    members.retain(|member| member.state.known().is_some_and(State::is_running));

    for handler in &config.agent.handlers {
        report.begin(Test::Handler, &handler.name);
        // This tag names records that get no failover. A staged file is part of a set-up, which has its own notes about
        // those.
        if !is_staged && let Some(records) = announced(&members, Name::Unmanaged(&handler.name)) {
            report.note(&records);
        }

        let Some(fault) = announced(&members, Name::DnsDiffers(&handler.name)) else { continue };
        let text = format!("its runs succeed, but {fault}");
        if is_staged {
            // The new file may be the repair.
            report.note(&text);
        } else {
            report.fail(
                &text,
                "Failover does not work. Check that the handler updates the zone that these servers have.",
            );
        }
    }
}

/// The text of this tag, from the first member that has the tag.
fn announced(members: &[Member], tag: Name<'_>) -> Option<String> {
    let tag = tag.to_string();
    members.iter().find_map(|member| member.tags.get(&tag)).map(|value| to_text(value))
}

/// Warns if a provider's rate limits would slow a failover down.
pub fn limits(report: &mut DoctorReport, config: &Config) {
    report.begin(Test::Limit, "");
    for warning in slow_failovers(config) {
        report.note(&warning);
    }
}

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
        let others = config.agent.apps.iter().filter(|it| *it.check.name != *app);
        let ports = others.flat_map(|it| safety::fence::ports(&it.check, &it.policy)).collect();
        delivery::fence::set_ports(&mut run, config.bind.first().map_or(0, |addr| addr.port()), ports);
    }
    let advice = match handler.mode {
        Mode::Fence => "This server could not refuse visitors. Correct that, or remove the handler.",
        Mode::Event => {
            "This server could send no alert. Correct that, and try `picored test-handler NAME --send`."
        }
        _ => {
            "This server could not take over. Check the handler's \"env\", and the secrets in its \"env_file\"."
        }
    };
    let (exit, output) = match blocking::run(ChildCommand::run(&mut run), handler.timeout) {
        Ok((exit, output)) => (exit, Secrets::of(handler).mask(&output)),
        Err(error) => return report.fail(&blocking::why(&error, handler.timeout), advice),
    };
    let output = String::from_utf8_lossy(&output);
    let mut lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
    match exit {
        // The rest of an alert's output is the message.
        Exit::Code(0) if handler.mode == Mode::Event => {
            report.ok(lines.next().unwrap_or("passed").trim_end_matches(':'))
        }
        Exit::Code(0) => report.plan(app, lines.next_back().unwrap_or("passed")),
        exit if retry_after(&exit, &output).is_some() => {
            report.untested(app, lines.next_back().unwrap_or_default())
        }
        exit => report.fail(lines.next_back().unwrap_or(&exit.to_string()), advice),
    }
}

/// The addresses that this file would publish for `app`: those of its servers, except the ones that the daemon keeps
/// out now.
fn addresses_to_publish(config: &Config, status: Option<&Status>, app: &str) -> Vec<Address> {
    let in_status = status
        .and_then(|status| status.apps.iter().find(|known| known.name == app && known.publish.is_some()));
    let instances = in_status.map_or(&[][..], |app| &app.instances);

    let mut set = Vec::new();
    if !config.servers.is_empty() {
        for server in &config.servers {
            let is_kept_out =
                instances.iter().any(|instance| instance.node == *server.name && !instance.published);
            if !is_kept_out {
                set.extend(server.addresses(app).iter().map(|&addr| address(&server.name, addr)));
            }
        }
    } else if in_status.is_some() {
        for instance in instances.iter().filter(|instance| instance.published) {
            let addrs = instance.addrs.iter().filter_map(|addr| addr.parse().ok());
            set.extend(addrs.map(|addr| address(&instance.node, addr)));
        }
    } else {
        // Neither `nodes` nor a daemon names the servers, so each address is its own server's name.
        let joined = config.agent.membership.join.iter().filter_map(Target::addr).map(|addr| addr.ip());
        let addrs = joined.chain(config.agent.publish.iter().copied());
        set.extend(addrs.map(|addr| address(&addr.to_string(), addr)));
    }

    let configured = config.agent.apps.iter().find(|known| *known.check.name == *app);
    if let Some(backup) = configured.and_then(|app| app.policy.backup.as_ref()) {
        keep_preferred(&mut set, backup);
    }
    addresses::sorted(set)
}

fn address(node: &str, addr: IpAddr) -> Address {
    Address { addr, node: node.into() }
}

/// Keeps the addresses of at most `publish_max` servers, and chooses those in `prefer` first.
fn keep_preferred(set: &mut Vec<Address>, backup: &Backup) {
    let preferred = backup.prefer.iter().map(|node| &**node);
    let mut chosen: Vec<Box<str>> = Vec::new();
    for node in preferred.chain(set.iter().map(|address| &*address.node)) {
        let has_address = set.iter().any(|address| *address.node == *node);
        let is_chosen = chosen.iter().any(|known| **known == *node);
        if has_address && !is_chosen && chosen.len() < backup.publish_max {
            chosen.push(node.into());
        }
    }
    set.retain(|address| chosen.iter().any(|node| **node == *address.node));
}

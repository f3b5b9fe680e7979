//! Reads the `apps` object. `checks` and `target` read an app's checks, `policy` and `spares` what is
//! published, and `dns_names` the names under which it is published.
//!
//! A node *serves* all apps, unless its entry in `nodes` lists only some. `{addr}` in a check stands for the first address
//! that this server publishes for the app.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints (`show`, `hide`). A `Spot` is a
//! value with its place in the file.

mod checks;
mod dns_names;
mod policy;
mod publish_limit;
mod target;

use core::net::{IpAddr, Ipv4Addr};

use super::file::{Kind, Spot};
use super::report::Report;
use super::schema::app::{self, App, ChecksWord, FlakyWord, OverloadWord};
use super::schema::top::{self, Top};
use super::section::Section;
use super::web_check::LocalServer;
use super::{NodeContext, address, hosts, publish, verify, version};
use crate::agent::AppConfig;
use crate::check::{CheckConfig, names};
use crate::safety::{AppPolicy, Verify};
use checks::SharedTiming;
pub use dns_names::add_names;

/// Reads all apps, and sorts them by name. `gossip` is the node's advertised address, if the file gives one.
pub fn read(
    report: &mut Report,
    root: &Section<'_, Top>,
    context: &NodeContext<'_>,
    gossip: Option<IpAddr>,
) -> Vec<AppConfig> {
    // Mistakes in the node's `publish` are reported elsewhere, so this report is discarded.
    let first = publish::of_server(&mut Report::default(), root.field(&top::PUBLISH)).first().copied();
    // The address of a host name is not known here. The checks do not run then, so any address will do.
    let has_host = hosts::host_in(root.field(&top::PUBLISH)).is_some();
    let addr = if has_host { Some(Ipv4Addr::LOCALHOST.into()) } else { first.or(gossip) };
    let members = root.field(&top::APPS).members(report);
    let names: Vec<&str> = members.iter().map(|(name, ..)| *name).collect();
    // The apps that this node's entry lists. `None` means that it serves all apps.
    let served = context.entry.and_then(|entry| entry.apps(report, &names));

    let mut apps = Vec::new();
    for (name, at, spot) in &members {
        if let Err(why) = address::plain_name(name) {
            report.problem(*at, &spot.path, why);
        }
        let is_served = served.as_ref().is_none_or(|served| served.contains(name))
            && !(context.is_pool_member() && has_listed_primary(spot));
        apps.push(report.nested(name, |report| match is_served {
            true => read_app(report, name, spot, context, addr),
            false => read_unserved_app(report, name, spot, context, addr),
        }));
    }
    apps.sort_unstable_by(|a, b| a.check.name.cmp(&b.check.name));
    apps
}

/// Whether the app has a primary with standbys. Only the servers in `nodes` can have those roles.
fn has_listed_primary(spot: &Spot<'_>) -> bool {
    // The app's mistakes are reported when it is read.
    let quiet = &mut Report::default();
    let section = Section::<App>::open(quiet, spot);
    publish_limit::read(quiet, &section).is_some_and(|limit| limit.named_primary().is_some())
}

/// Reads an app that this node does not serve. Its checks never run here. They are still read, because the default of
/// the setting `verify` comes from them. The result has no checks.
fn read_unserved_app(
    report: &mut Report,
    name: &str,
    spot: &Spot<'_>,
    context: &NodeContext<'_>,
    addr: Option<IpAddr>,
) -> AppConfig {
    // Any address will do for `{addr}`. The checks' programs need not exist on this machine, so they are taken off the
    // list of programs that the driver tests.
    let programs_before = report.programs.len();
    let app = read_app(report, name, spot, context, addr.or(Some(Ipv4Addr::LOCALHOST.into())));
    report.programs.truncate(programs_before);

    // Show an empty list of checks.
    report.show_list(&app::CHECKS, [""; 0]);
    AppConfig { check: app.check.unserved(), ..app }
}

/// Reads one app. `addr` replaces `{addr}` in its checks, unless the app has its own `publish`.
fn read_app(
    report: &mut Report,
    name: &str,
    spot: &Spot<'_>,
    context: &NodeContext<'_>,
    addr: Option<IpAddr>,
) -> AppConfig {
    let section = Section::<App>::open(report, spot);
    // The file is read again for each entry of `nodes`. What is the same for all servers is only read the first time.
    // Here that is whether the names in `prefer` have entries in `nodes`.
    if context.is_first_reading {
        context.nodes.check_names(report, section.field(&app::PREFER));
    }
    // Warn if the app's `publish` would give several servers the same address.
    context.nodes.note_common(report, &section.field(&app::PUBLISH));
    let timing = SharedTiming::read(report, &section);
    let always_up = read_always_up(report, spot, &section);
    let publish = publish::addresses(report, section.field(&app::PUBLISH));
    if publish.is_empty() {
        report.hide(&app::PUBLISH);
    }

    // Read the checks, and then the settings that depend on them.
    let server =
        LocalServer { addr: publish.first().copied().or(addr), secrets_allowed: context.secrets_allowed };
    let problems_before = report.problem_count();
    let mut checks = if always_up { Vec::new() } else { checks::read_all(report, &section, server) };
    timing.check_fit(report, &section, &checks);
    let has_valid_checks = !always_up && report.problem_count() == problems_before;

    let verify = read_verify(report, &section, &checks, has_valid_checks);
    // The setting `outside` needs a `verify` endpoint, and reports an error without one. If an earlier error may be the
    // reason why there is none, assume that there is one, so that one mistake gives one message.
    let may_verify = verify.is_some() || report.problem_count() > problems_before;
    for check in &mut checks {
        check.listener = checks::listener(check, verify.as_ref());
    }

    let version = version::read(report, &section, &checks, server);
    let hold_up = section.get(&app::HOLD_UP, report);
    let check = crate::check::Config {
        name: name.into(),
        checks,
        always_up,
        grace: section.get(&app::GRACE, report),
        hold_up,
        removes_flaky: section.get(&app::FLAKY, report) == FlakyWord::Remove,
        keeps_overloaded: section.get(&app::OVERLOAD, report) == OverloadWord::Keep,
        version,
        // `add_names` fills in `published` once the handlers have been read.
        names: names::Config { published: Vec::new(), untested: dns_names::untested_names(report, &section) },
    };
    let policy = AppPolicy {
        min_up: policy::min_up(report, &section),
        all_down: policy::all_down(report, &section),
        outside: policy::outside(report, &section, may_verify),
        publish_limit: if context.is_first_reading {
            publish_limit::read(report, &section).map(Box::new)
        } else {
            None
        },
        verify: verify.map(Into::into),
        hold_up,
    };
    AppConfig { check, policy, publish }
}

/// Whether `checks` is the word `always_up`. Reports an error if the key is missing.
fn read_always_up(report: &mut Report, spot: &Spot<'_>, section: &Section<'_, App>) -> bool {
    if !section.is_set(&app::CHECKS) && matches!(spot.value.kind, Kind::Object(_)) {
        let text = "has no checks; write \"checks\": [] if this node does not serve the app, or \"checks\": \
                    \"always_up\" if there is nothing to check";
        report.at(spot, text);
    }
    section.field(&app::CHECKS).word(report) == Some(ChecksWord::AlwaysUp)
}

/// Reads `verify`, the endpoint at which other nodes test the app. Its default comes from the checks. If the checks are
/// invalid, the default is skipped, so that their mistake causes no second message.
fn read_verify(
    report: &mut Report,
    section: &Section<'_, App>,
    checks: &[CheckConfig],
    has_valid_checks: bool,
) -> Option<Verify> {
    let has_value = has_valid_checks || section.is_set(&app::VERIFY);
    let verify = if has_value { verify::read(report, section, checks) } else { None };
    report.show(&app::VERIFY, verify::show(verify.as_ref()));
    verify
}

//! The `apps` object: apps and their checks.
//!
//! A check *inherits* its timing from its app unless it sets its own. `{addr}` in a check stands for the first address that
//! this server publishes. A node *serves* all apps, unless its entry in `nodes` lists only some.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints (`show`, `hide`). A *spot* is a
//! value with its place in the file. Reading with a fresh `Report` discards its messages, where another reading of the same
//! key reports them.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::collections::BTreeSet;

use super::address::{self, Host, Literal};
use super::field::Field;
use super::file::{Kind, Spot};
use super::key::{PATH_MAX, Range, Variant};
use super::report::Report;
use super::schema::app::{self, AllDownWord, App, ChecksWord, FlakyWord, OverloadWord};
use super::schema::check::{self, Check, CheckKind};
use super::schema::top::{self, Top};
use super::section::Section;
use super::setting::{Command, List};
use super::web_check::LocalServer;
use super::{NodeContext, safety, units, verify, version, web_check};
use crate::agent::AppConfig;
use crate::check::attempt::{ExecTarget, Target};
use crate::check::{CheckConfig, https, names};
use crate::delivery;
use crate::safety::{AllDown, AppPolicy, MinUp, Verify};

/// Reads all apps, and sorts them by name. `gossip` is the node's advertised address, if the file gives one.
pub fn read(
    report: &mut Report,
    root: &Section<'_, Top>,
    context: &NodeContext<'_>,
    gossip: Option<IpAddr>,
) -> Vec<AppConfig> {
    let addr = addresses(&mut Report::default(), root.field(&top::PUBLISH)).first().copied().or(gossip);
    let all = root.field(&top::APPS).members(report);
    let names: Vec<&str> = all.iter().map(|(name, ..)| *name).collect();
    let served = context.entry.and_then(|entry| entry.apps(report, &names));
    let mut read = Vec::new();
    for (name, at, spot) in &all {
        if let Err(why) = address::plain_name(name) {
            report.problem(*at, &spot.path, why);
        }
        read.push(report.nested(name, |report| {
            let programs = report.programs.len();
            let is_served = served.as_ref().is_none_or(|served| served.contains(name));
            // The checks of an app that is not served here never run, so any address will do for `{addr}`.
            let addr = if is_served { addr } else { addr.or(Some(Ipv4Addr::LOCALHOST.into())) };
            let app = app(report, name, spot, context, addr);
            if is_served {
                return app;
            }
            // The checks still give `verify` its default, but their programs need not exist here.
            report.programs.truncate(programs);
            report.show_list(&app::CHECKS, [""; 0]);
            AppConfig { check: app.check.unserved(), ..app }
        }));
    }
    read.sort_unstable_by(|a, b| a.check.name.cmp(&b.check.name));
    read
}

/// Reads one app. `addr` replaces `{addr}` in its checks, unless the app has its own `publish`.
fn app(
    report: &mut Report,
    name: &str,
    spot: &Spot<'_>,
    context: &NodeContext<'_>,
    addr: Option<IpAddr>,
) -> AppConfig {
    let section = Section::<App>::open(report, spot);
    // The apps are read again for each entry of `nodes`. What is the same for all entries is checked only the first time.
    if context.is_first {
        context.nodes.check_names(report, section.field(&app::PREFER));
    }
    context.nodes.note_common(report, &section.field(&app::PUBLISH));
    // These values are shown with each check, not with the app.
    let ((interval, timeout), _) = report.capture(|report| defaults(report, &section));
    if !section.is_set(&app::CHECKS) && matches!(spot.value.kind, Kind::Object(_)) {
        let text = "has no checks; write \"checks\": [] if this node does not serve the app, or \"checks\": \
                    \"always_up\" if there is nothing to check";
        report.at(spot, text);
    }
    let always_up = section.field(&app::CHECKS).word(report) == Some(ChecksWord::AlwaysUp);
    let publish = addresses(report, section.field(&app::PUBLISH));
    let server =
        LocalServer { addr: publish.first().copied().or(addr), secrets_allowed: context.secrets_allowed };
    let problems_before = report.problem_count();
    let mut checks = if always_up { Vec::new() } else { checks(report, &section, server) };
    // The app's timeout and interval only have to fit together if a check uses both.
    if let Some(timeout) = timeout
        && let Some(spot) = section.spot(&app::TIMEOUT)
        && checks.iter().any(|check| check.timeout == timeout && check.interval == interval)
    {
        check_timeout_fits(report, spot, timeout, interval);
    }
    // An invalid check supplies no default for `verify`. That must not be reported as a second mistake.
    let has_default_verify = !always_up && report.problem_count() == problems_before;
    let has_verify = has_default_verify || section.is_set(&app::VERIFY);
    let verify = if has_verify { verify::read(report, &section, &checks) } else { None };
    // After an error, `verify` may be missing only because of that error. `outside` must not complain of it then.
    let may_verify = verify.is_some() || report.problem_count() > problems_before;
    report.show(&app::VERIFY, verify::show(verify.as_ref()));
    for check in &mut checks {
        check.listener = listener(check, verify.as_ref());
    }
    if publish.is_empty() {
        report.hide(&app::PUBLISH);
    }
    let version = version::read(report, &section, &checks, server);
    let hold_up = section.get(&app::HOLD_UP, report);
    let grace = section.get(&app::GRACE, report);
    let removes_flaky = section.get(&app::FLAKY, report) == FlakyWord::Remove;
    let keeps_overloaded = section.get(&app::OVERLOAD, report) == OverloadWord::Keep;
    AppConfig {
        check: crate::check::Config {
            name: name.into(),
            checks,
            always_up,
            grace,
            hold_up,
            removes_flaky,
            keeps_overloaded,
            version,
            names: names::Config { published: Vec::new(), untested: untested_names(report, &section) },
        },
        policy: AppPolicy {
            min_up: min_up(report, &section),
            all_down: all_down(report, &section),
            outside: safety::outside(report, &section, may_verify),
            backup: if context.is_first { safety::backup(report, &section) } else { None },
            verify: verify.map(Into::into),
            hold_up,
        },
        publish,
    }
}

fn untested_names(report: &mut Report, app: &Section<'_, App>) -> Vec<Box<str>> {
    let mut names = Vec::new();
    for (name, _) in app.field(&app::UNTESTED_NAMES).texts(report, "names") {
        names.push(dns_name(name));
    }
    if !names.is_empty() {
        report.show_list(&app::UNTESTED_NAMES, &names);
    }
    names
}

/// Gives each app the names in `DNS_NAME` of the handlers that publish it.
pub fn add_names(apps: &mut [AppConfig], handlers: &[delivery::Config]) {
    for handler in handlers.iter().filter(|handler| handler.mode.publishes() && handler.place.is_one()) {
        let Some((_, names)) = handler.env.iter().find(|(key, _)| **key == *"DNS_NAME") else { continue };
        for app in apps.iter_mut().filter(|app| handler.has_app(&app.check.name)) {
            let published = &mut app.check.names.published;
            for name in names.split_ascii_whitespace().map(dns_name) {
                if !published.contains(&name) {
                    published.push(name);
                }
            }
        }
    }
}

fn dns_name(text: &str) -> Box<str> {
    text.trim_end_matches('.').to_ascii_lowercase().into()
}

fn checks(report: &mut Report, app: &Section<'_, App>, server: LocalServer<'_>) -> Vec<CheckConfig> {
    let spots = match app.spot(&app::CHECKS) {
        Some(spot) if spot.value.text().is_some() => {
            report.wrong_type(spot, "a list of checks, or \"always_up\"");
            Vec::new()
        }
        _ => app.field(&app::CHECKS).otherwise().limited(report, "checks"),
    };
    let (mut checks, mut shown) = (Vec::new(), Vec::new());
    for spot in &spots {
        let (check, values) = report.capture(|report| check(report, spot, app, server));
        checks.extend(check);
        shown.push(values);
    }
    report.show(&app::CHECKS, shown);
    checks
}

/// Reports problems in the app's defaults for its checks. Returns the interval, and the timeout if it is set.
fn defaults(report: &mut Report, app: &Section<'_, App>) -> (Duration, Option<Duration>) {
    app.get(&app::FASTINTER, report);
    app.get(&app::RISE, report);
    app.get(&app::FALL, report);
    (app.get(&app::INTERVAL, report), app.field(&app::TIMEOUT).without_default().get(report))
}

/// Whether the file sets `interval` or `fall` for this check. Their product is how long the operator lets a failure last.
/// The default `fastinter` would shorten that time, so it does not apply then.
fn sets_tolerance(app: &Section<'_, App>, section: &Section<'_, Check>) -> bool {
    app.is_set(&app::INTERVAL)
        || app.is_set(&app::FALL)
        || section.is_set(&check::INTERVAL)
        || section.is_set(&check::FALL)
}

fn check(
    report: &mut Report,
    spot: &Spot<'_>,
    app: &Section<'_, App>,
    server: LocalServer<'_>,
) -> Option<CheckConfig> {
    let section = Section::<Check>::open(report, spot);
    let quiet = &mut Report::default();
    let interval = section.field(&check::INTERVAL).get_or(report, app.get(&app::INTERVAL, quiet));
    let is_fast = app.is_set(&app::FASTINTER) || !sets_tolerance(app, &section);
    let inherited = if is_fast { app.get(&app::FASTINTER, quiet) } else { interval };
    let fastinter = section.field(&check::FASTINTER).get_or(report, inherited).min(interval);
    report.show(&check::FASTINTER, units::show_duration(fastinter));
    // Only the built-in timeout shrinks to fit a short interval.
    let inherited = app
        .field(&app::TIMEOUT)
        .without_default()
        .get(quiet)
        .unwrap_or(app.get(&app::TIMEOUT, quiet).min(interval));
    let timeout = section.field(&check::TIMEOUT).get_or(report, inherited);
    let rise = section.field(&check::RISE).get_or(report, app.get(&app::RISE, quiet)) as u16;
    let fall = section.field(&check::FALL).get_or(report, app.get(&app::FALL, quiet)) as u16;
    if let Some(place) = section.spot(&check::TIMEOUT).or_else(|| section.spot(&check::INTERVAL)) {
        check_timeout_fits(report, place, timeout, interval);
    }
    let target = target(report, spot, &section, server)?;
    // The last error before the check goes down is retried once, unless the operator has chosen the number of failures.
    let confirms_fall = !app.is_set(&app::FALL) && !section.is_set(&check::FALL);
    Some(CheckConfig { target, interval, fastinter, listener: None, timeout, rise, fall, confirms_fall })
}

/// The address at which the daemon watches for a listening socket. When that disappears or returns, the check runs early.
///
/// A check without an address, such as a script, uses the port of `verify` on loopback. A check whose `fastinter` is not
/// shorter than its `interval` gets no address. So an operator who wants a fixed pace needs only that one setting.
fn listener(check: &CheckConfig, verify: Option<&Verify>) -> Option<SocketAddr> {
    if check.fastinter >= check.interval {
        return None;
    }
    check.target.addr().or_else(|| verify?.target(Ipv4Addr::LOCALHOST.into()).addr())
}

fn check_timeout_fits(report: &mut Report, spot: &Spot<'_>, timeout: Duration, interval: Duration) {
    if timeout > interval {
        let (timeout, interval) = (units::show_duration(timeout), units::show_duration(interval));
        report.at(spot, format!("the timeout ({timeout}) must not be longer than the interval ({interval})"));
    }
}

/// Reads what a check connects to or runs, and reports the keys that belong to other kinds of check.
fn target(
    report: &mut Report,
    spot: &Spot<'_>,
    section: &Section<'_, Check>,
    server: LocalServer<'_>,
) -> Option<Target> {
    let mut kinds = section
        .all_fields()
        .filter(|field| field.is_set())
        .filter_map(|field| Some((CheckKind::parse(field.key.name())?, field)));
    let Some((kind, _)) = kinds.next() else {
        if matches!(spot.value.kind, Kind::Object(_)) {
            let text = "checks nothing: one of \"http\", \"https\", \"tcp\", \"unix\" or \"exec\" is needed";
            report.at(spot, text);
        }
        return None;
    };
    for (_, other) in kinds {
        let text = format!("this check already has \"{kind}\"; make it a separate check");
        other.reject(report, &text);
    }
    for field in section.all_fields().filter(|field| !field.key.is_for(kind as Variant) && field.is_set()) {
        let kinds = field.key.only(CheckKind::NAMES).join(" and ");
        field.reject(report, &format!("applies only to {kinds} checks; this one is \"{kind}\""));
    }
    match kind {
        CheckKind::Http => web_check::http(report, section, server),
        CheckKind::Https => {
            report.program(section.spot(&check::HTTPS)?, https::PROGRAM);
            web_check::https(report, section, server)
        }
        CheckKind::Tcp => {
            let text = section.get(&check::TCP, report)?;
            let Literal { addr, is_localhost } = section
                .field(&check::TCP)
                .parsed(report, server.fill(text).and_then(|text| address::tcp(&text)))?;
            let shown = if is_localhost { format!("localhost:{}", addr.port()) } else { addr.to_string() };
            report.show(&check::TCP, shown);
            Some(if is_localhost { Target::Localhost(addr.port()) } else { Target::Tcp(addr) })
        }
        CheckKind::Unix => section.get(&check::UNIX, report).map(|path| Target::Unix(path.into())),
        CheckKind::Exec => {
            let mut argv = argv(report, section.field(&check::EXEC))?;
            for argument in &mut argv[1..] {
                *argument = section.field(&check::EXEC).parsed(report, server.fill(argument))?.into();
            }
            Some(Target::Exec(Box::new(ExecTarget { argv, warn_ok: section.get(&check::WARN_OK, report) })))
        }
    }
}

/// Reads an absolute program path and its arguments. The driver checks the program file later.
pub fn argv(report: &mut Report, field: Field<'_, '_, Command>) -> Option<Vec<Box<str>>> {
    let items = field.spot()?.list(report)?;
    let Some((program, arguments)) = items.split_first() else {
        field.reject(report, "is empty; the first element is the program, the others its arguments");
        return None;
    };
    let mut argv = Vec::with_capacity(items.len());
    if let Some(path) = program.path(report, PATH_MAX as usize) {
        report.program(program, path);
        argv.push(path.into());
    }
    argv.extend(arguments.iter().filter_map(|item| item.argument(report)).map(Box::from));
    report.show_list(field.key, &argv);
    (argv.len() == items.len()).then_some(argv)
}

/// Warns if `publish` seems to list all servers. A dead server's address would then stay published.
pub fn note_others(report: &mut Report, root: &Section<'_, Top>, addresses: &[IpAddr]) {
    let ipv4 = addresses.iter().filter(|ip| ip.is_ipv4()).count();
    if ipv4.max(addresses.len() - ipv4) <= 1 {
        return;
    }

    let joins = root.field(&top::JOIN).list(&mut Report::default());
    let hosts = joins.iter().filter_map(|spot| address::host_port(spot.value.text()?).ok());
    let is_joined = |ip: &&IpAddr| hosts.clone().any(|(host, _)| host == Host::Ip(**ip));
    let joined_ipv4 = addresses.iter().filter(|ip| ip.is_ipv4()).filter(is_joined).count();
    let joined_ipv6 = addresses.iter().filter(|ip| ip.is_ipv6()).filter(is_joined).count();
    // A server usually has one address of each family in `join`. Two of the same family suggest two servers.
    if joined_ipv4 > 1 || joined_ipv6 > 1 {
        let text = "lists several servers from \"join\"; list only this server's own addresses";
        root.field(&top::PUBLISH).warn(report, text);
    }
}

/// Reads a list of addresses to publish.
pub fn addresses(report: &mut Report, field: Field<'_, '_, List>) -> Vec<IpAddr> {
    let (mut addresses, mut known) = (Vec::new(), BTreeSet::new());
    for (text, spot) in field.texts(report, "addresses") {
        let Some(ip) = report.ok(&spot, address::public_ip(text)) else { continue };
        if !known.insert(ip.to_string()) {
            report.at(&spot, "is the same address again; remove it");
            continue;
        }
        if address::is_private(ip) {
            report.warn(&spot, format!("{ip} is a private address"));
        }
        if let Some(how) = address::unclear_port(text) {
            report.warn(&spot, format!("{how}, but no port is allowed here"));
        }
        addresses.push(ip);
    }
    report.show_list(field.key, &addresses);
    addresses
}

fn min_up(report: &mut Report, section: &Section<'_, App>) -> MinUp {
    if let Some(percent) = units::percent(section.field(&app::MIN_UP).written()) {
        report.show(&app::MIN_UP, format!("{percent}%"));
        return MinUp::Percent(percent);
    }
    let Range { min: from, max: to } = app::MIN_UP.of.range();
    if let Some(spot) = section.spot(&app::MIN_UP)
        && !spot.value.whole().is_some_and(|count| (from..=to).contains(&count))
    {
        let wanted = format!("a number of nodes from {from} to {to}, or a share such as \"50%\"");
        report.wrong_bare_type(spot, &wanted);
        return MinUp::Count(0);
    }
    MinUp::Count(section.get(&app::MIN_UP, report) as u32)
}

fn all_down(report: &mut Report, section: &Section<'_, App>) -> AllDown {
    let field = section.field(&app::ALL_DOWN);
    if field.otherwise().is_empty_list() {
        field.reject(report, "is an empty list; to publish nothing, write \"empty\"");
    }
    match (field.word(report), field.spot()) {
        (_, None) | (Some(AllDownWord::Best), _) => AllDown::Best,
        (Some(AllDownWord::Keep), _) => AllDown::Keep,
        (Some(AllDownWord::All), _) => AllDown::All,
        (Some(AllDownWord::Empty), _) => AllDown::Empty,
        (None, Some(spot)) if !matches!(spot.value.kind, Kind::List(_)) => {
            report.wrong_type(spot, "\"best\", \"keep\", \"all\", \"empty\" or a list of addresses");
            AllDown::Keep
        }
        (None, _) => AllDown::Fallback(addresses(report, field.otherwise())),
    }
}

//! The `apps` object: apps and their checks.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::collections::BTreeSet;

use super::address::{self, Host, Literal};
use super::file::{Kind, Spot};
use super::key::Type;
use super::report::Report;
use super::schema::{APP, CHECK};
use super::section::{Section, path};
use super::web_check::Server;
use super::{Reader, safety, units, verify, web_check};
use crate::agent::AppConfig;
use crate::check;
use crate::check::attempt::{ExecTarget, Target};
use crate::check::{CheckConfig, https};
use crate::safety::{AllDown, AppPolicy, MinUp, Verify};

/// The value of `checks` for an app that is up whenever its node runs.
const ALWAYS_UP: &str = "always_up";

/// All apps, sorted by name.
pub fn read(
    report: &mut Report,
    root: &Section<'_>,
    reader: &Reader<'_>,
    gossip: Option<IpAddr>,
) -> Vec<AppConfig> {
    let addr = publish(&mut Report::default(), root).first().copied().or(gossip);
    let all = root.map(report, "apps");
    let names: Vec<&str> = all.iter().map(|(name, ..)| *name).collect();
    let served = reader.entry.and_then(|entry| entry.apps(report, &names));
    let mut read = Vec::new();
    for (name, at, spot) in &all {
        if let Err(why) = address::plain_name(name) {
            report.problem(*at, &spot.path, why);
        }
        read.push(report.nested(name, |report| {
            let programs = report.programs.len();
            let is_served = served.as_ref().is_none_or(|served| served.contains(name));
            let app =
                app(report, name, spot, reader, addr.or((!is_served).then_some(Ipv4Addr::LOCALHOST.into())));
            if is_served {
                return app;
            }
            // The checks still give `verify` its default, but their programs need not exist here.
            report.programs.truncate(programs);
            report.show_list("checks", [""; 0]);
            AppConfig { check: app.check.unserved(), ..app }
        }));
    }
    read.sort_unstable_by(|a, b| a.check.name.cmp(&b.check.name));
    read
}

fn app(
    report: &mut Report,
    name: &str,
    spot: &Spot<'_>,
    reader: &Reader<'_>,
    addr: Option<IpAddr>,
) -> AppConfig {
    let section = Section::open(report, spot, APP);
    if reader.is_first {
        reader.nodes.check_names(report, &section, "prefer");
    }
    reader.nodes.note_common(report, &section, "publish");
    // These values are shown with each check, not with the app.
    let ((interval, timeout), _) = report.capture(|report| defaults(report, &section));
    if !section.is_set("checks") && matches!(spot.value.kind, Kind::Object(_)) {
        let text = "has no checks; write \"checks\": [] if this node does not serve the app, or \"checks\": \
                    \"always_up\" if there is nothing to check";
        report.at(spot, text);
    }
    let always_up = section.written("checks") == ALWAYS_UP;
    report.show("checks", ALWAYS_UP);
    let publish = publish(report, &section);
    let server = Server { addr: publish.first().copied().or(addr), secrets_allowed: reader.secrets_allowed };
    let mut checks = if always_up { Vec::new() } else { checks(report, &section, server) };
    let shared = |check: &CheckConfig| (Some(check.timeout), check.interval) == (timeout, interval);
    if let (Some(check), Some(spot)) = (checks.iter().find(|check| shared(check)), section.spot("timeout")) {
        longer_than_interval(report, &spot, check.timeout, check.interval);
    }
    let has_verify = !always_up || section.is_set("verify");
    let verify = has_verify.then(|| verify::read(report, &section, &checks)).flatten();
    report.show("verify", verify::show(verify.as_ref()));
    checks.iter_mut().for_each(|check| check.listener = listener(check, verify.as_ref()));
    if publish.is_empty() {
        report.hide("publish");
    }
    let hold_up = section.duration(report, "hold_up");
    let grace = section.duration(report, "grace");
    AppConfig {
        check: check::Config { name: name.into(), checks, always_up, grace, hold_up },
        policy: AppPolicy {
            min_up: min_up(report, &section),
            all_down: all_down(report, &section),
            outside: safety::outside(report, &section, verify.is_some()),
            backup: if reader.is_first { safety::backup(report, &section) } else { None },
            verify: verify.map(Into::into),
            hold_up,
        },
        publish,
    }
}

fn checks(report: &mut Report, app: &Section<'_>, server: Server<'_>) -> Vec<CheckConfig> {
    let spots = match app.spot("checks") {
        Some(spot) if spot.value.text().is_some() => {
            report.wrong_type(&spot, "a list of checks, or \"always_up\"");
            Vec::new()
        }
        _ => app.limited(report, "checks", "checks"),
    };
    let (mut checks, mut shown) = (Vec::new(), Vec::new());
    for spot in &spots {
        let (check, values) = report.capture(|report| check(report, spot, app, server));
        checks.extend(check);
        shown.push(values);
    }
    report.show("checks", shown);
    checks
}

/// Reports problems in the app's defaults for its checks. Returns the interval, and the timeout if it is set.
fn defaults(report: &mut Report, app: &Section<'_>) -> (Duration, Option<Duration>) {
    app.duration(report, "fastinter");
    app.whole(report, "rise");
    app.whole(report, "fall");
    (app.duration(report, "interval"), app.configured_duration(report, "timeout"))
}

/// Whether the file says how long a failure may last. The default `fastinter` must not shorten that time.
fn sets_tolerance(section: &Section<'_>) -> bool {
    section.is_set("interval") || section.is_set("fall")
}

fn check(report: &mut Report, spot: &Spot<'_>, app: &Section<'_>, server: Server<'_>) -> Option<CheckConfig> {
    let section = Section::open(report, spot, CHECK);
    let quiet = &mut Report::default();
    let interval = section.duration_or(report, "interval", app.duration(quiet, "interval"));
    let is_fast = app.is_set("fastinter") || !(sets_tolerance(app) || sets_tolerance(&section));
    let inherited = if is_fast { app.duration(quiet, "fastinter") } else { interval };
    let fastinter = section.duration_or(report, "fastinter", inherited).min(interval);
    report.show("fastinter", units::show_duration(fastinter));
    // Only the built-in timeout shrinks to fit a short interval.
    let inherited =
        app.configured_duration(quiet, "timeout").unwrap_or(app.duration(quiet, "timeout").min(interval));
    let timeout = section.duration_or(report, "timeout", inherited);
    let [rise, fall] =
        ["rise", "fall"].map(|key| section.whole_or(report, key, app.whole(quiet, key)) as u16);
    if let Some(place) = section.spot("timeout").or_else(|| section.spot("interval")) {
        longer_than_interval(report, &place, timeout, interval);
    }
    let target = target(report, spot, &section, server)?;
    Some(CheckConfig { target, interval, fastinter, listener: None, timeout, rise, fall })
}

/// The address whose listener makes the check run early. A check without an address, such as `checks/https`, takes the
/// port of `verify`. Only checks with a shorter `fastinter` have one, so that this one setting restores a fixed pace.
fn listener(check: &CheckConfig, verify: Option<&Verify>) -> Option<SocketAddr> {
    let addr = check.target.addr().or_else(|| verify?.target(Ipv4Addr::LOCALHOST.into()).addr());
    addr.filter(|_| check.fastinter < check.interval)
}

fn longer_than_interval(report: &mut Report, spot: &Spot<'_>, timeout: Duration, interval: Duration) {
    if timeout > interval {
        let (timeout, interval) = (units::show_duration(timeout), units::show_duration(interval));
        report.at(spot, format!("the timeout ({timeout}) must not be longer than the interval ({interval})"));
    }
}

/// The keys that say what is checked.
const KINDS: [&str; 5] = ["http", "https", "tcp", "unix", "exec"];

fn target(report: &mut Report, spot: &Spot<'_>, section: &Section<'_>, server: Server<'_>) -> Option<Target> {
    let mut kinds = KINDS.into_iter().filter(|kind| section.is_set(kind));
    let Some(kind) = kinds.next() else {
        if matches!(spot.value.kind, Kind::Object(_)) {
            let text = "checks nothing: one of \"http\", \"https\", \"tcp\", \"unix\" or \"exec\" is needed";
            report.at(spot, text);
        }
        return None;
    };
    for other in kinds {
        let text = format!("this check already has \"{kind}\"; make it a separate check");
        section.reject(report, other, &text);
    }
    for key in CHECK.iter().filter(|key| !key.is_for(kind) && section.is_set(key.name)) {
        let text = format!("applies only to {} checks; this one is \"{kind}\"", key.only.join(" and "));
        section.reject(report, key.name, &text);
    }
    match kind {
        "http" => web_check::http(report, section, server),
        "https" => {
            report.program(&section.spot("https")?, https::PROGRAM);
            web_check::https(report, section, server)
        }
        "tcp" => {
            let text = section.text(report, "tcp")?;
            let Literal { addr, is_localhost } =
                section.parsed(report, "tcp", server.fill(text).and_then(|text| address::tcp(&text)))?;
            let shown = if is_localhost { format!("localhost:{}", addr.port()) } else { addr.to_string() };
            report.show("tcp", shown);
            Some(if is_localhost { Target::Localhost(addr.port()) } else { Target::Tcp(addr) })
        }
        "unix" => section.text(report, "unix").map(|path| Target::Unix(path.into())),
        _ => {
            let mut argv = argv(report, section, "exec")?;
            for argument in &mut argv[1..] {
                *argument = section.parsed(report, "exec", server.fill(argument))?.into();
            }
            Some(Target::Exec(Box::new(ExecTarget { argv, warn_ok: section.flag(report, "warn_ok") })))
        }
    }
}

/// Reads an absolute program path and its arguments. The driver checks the program file later.
pub fn argv(report: &mut Report, section: &Section<'_>, key: &str) -> Option<Vec<Box<str>>> {
    let items = section.spot(key)?.list(report)?;
    let Some((program, arguments)) = items.split_first() else {
        section.reject(report, key, "is empty; the first element is the program, the others its arguments");
        return None;
    };
    let mut argv = Vec::with_capacity(items.len());
    if let Some(path) = path(report, program, section.key(key).of.element().length_max()) {
        report.program(program, path);
        argv.push(path.into());
    }
    argv.extend(arguments.iter().filter_map(|item| item.argument(report)).map(Box::from));
    report.show_list(key, &argv);
    (argv.len() == items.len()).then_some(argv)
}

/// A list of addresses to publish.
pub fn publish(report: &mut Report, section: &Section<'_>) -> Vec<IpAddr> {
    let addresses = addresses(report, section, "publish");
    let ipv4 = addresses.iter().filter(|ip| ip.is_ipv4()).count();
    if ipv4.max(addresses.len() - ipv4) > 1 {
        note_others(report, section, &addresses);
    }
    addresses
}

/// Warns if `publish` seems to list all servers. A dead server's address would then stay published.
fn note_others(report: &mut Report, section: &Section<'_>, addresses: &[IpAddr]) {
    // Only the top-level object has `join`.
    let joins = section.list(&mut Report::default(), "join");
    let hosts = joins.iter().filter_map(|spot| address::host_port(spot.value.text()?).ok());
    let is_joined = |ip: &&IpAddr| hosts.clone().any(|(host, _)| host == Host::Ip(**ip));
    let of = |is_ipv4: bool| addresses.iter().filter(|ip| ip.is_ipv4() == is_ipv4).filter(is_joined).count();
    if of(true).max(of(false)) > 1 {
        let text = "lists several servers from \"join\"; list only this server's own addresses";
        section.warn(report, "publish", text);
    }
}

fn addresses(report: &mut Report, section: &Section<'_>, key: &str) -> Vec<IpAddr> {
    let (mut addresses, mut known) = (Vec::new(), BTreeSet::new());
    for (text, spot) in section.texts(report, key, "addresses") {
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
    report.show_list(key, &addresses);
    addresses
}

fn min_up(report: &mut Report, section: &Section<'_>) -> MinUp {
    if let Some(percent) = units::percent(section.written("min_up")) {
        report.show("min_up", format!("{percent}%"));
        return MinUp::Percent(percent);
    }
    if let (Some(spot), &Type::Whole(from, to)) = (section.spot("min_up"), &section.key("min_up").of)
        && !spot.value.whole().is_some_and(|count| (from..=to).contains(&count))
    {
        let wanted = format!("a number of nodes from {from} to {to}, or a share such as \"50%\"");
        report.wrong_bare_type(&spot, &wanted);
        return MinUp::Count(0);
    }
    MinUp::Count(section.whole(report, "min_up") as u32)
}

fn all_down(report: &mut Report, section: &Section<'_>) -> AllDown {
    if section.is_empty_list("all_down") {
        section.reject(report, "all_down", "is an empty list; to publish nothing, write \"empty\"");
    }
    report.show("all_down", section.written("all_down"));
    match (section.written("all_down"), section.spot("all_down")) {
        ("keep", _) => AllDown::Keep,
        ("all", _) => AllDown::All,
        ("empty", _) => AllDown::Empty,
        (_, Some(spot)) if !matches!(spot.value.kind, Kind::List(_)) => {
            report.wrong_type(&spot, "\"keep\", \"all\", \"empty\" or a list of addresses");
            AllDown::Keep
        }
        _ => AllDown::Fallback(addresses(report, section, "all_down")),
    }
}

//! The `apps` object: apps and their checks.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::collections::BTreeSet;

use super::address::{self, Host, Literal};
use super::file::{Kind, Spot};
use super::report::Report;
use super::schema::{APP, CHECK};
use super::section::{Section, parsed, path};
use super::{Programs, Reader, safety, units, verify, web_check};
use crate::agent::AppConfig;
use crate::check;
use crate::check::attempt::{ExecTarget, Target};
use crate::check::{CheckConfig, https};
use crate::limits::{ADDRESSES_PER_INSTANCE_MAX, APPS_MAX, CHECKS_MAX, MEMBERS_MAX};
use crate::safety::{AllDown, AppPolicy, MinUp, Verify};

/// The value of `checks` for an app that is up whenever its node runs.
const ALWAYS_UP: &str = "always_up";

/// All apps, sorted by name.
pub fn read(
    report: &mut Report,
    root: &Section<'_>,
    reader: &Reader<'_>,
    programs: &mut Programs,
) -> Vec<AppConfig> {
    let apps = root.spot("apps");
    let members = apps.as_ref().and_then(|apps| apps.members(report)).unwrap_or_default();
    if let Some(apps) = apps.filter(|_| members.len() > APPS_MAX) {
        report.at(&apps, format!("there are {} apps; at most {APPS_MAX} are allowed", members.len()));
    }
    let names: Vec<&str> = members.iter().map(|(name, ..)| *name).collect();
    let served = reader.entry.and_then(|entry| entry.apps(report, &names));
    let mut read = Vec::new();
    for (name, at, spot) in members.iter().take(APPS_MAX) {
        if let Err(why) = address::plain_name(name) {
            report.problem(*at, &spot.path, why);
        }
        read.push(report.nested(name, |report| {
            if served.as_ref().is_none_or(|served| served.contains(name)) {
                return app(report, name, spot, reader, programs);
            }
            // The checks still give `verify` its default, but their programs need not exist here.
            let app = app(report, name, spot, reader, &mut Programs(Vec::new()));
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
    programs: &mut Programs,
) -> AppConfig {
    let section = Section::open(report, spot, APP);
    reader.nodes.check_names(report, &section, "prefer");
    reader.nodes.note_common(report, &section, "publish");
    // These values are shown with each check, not with the app.
    let (defaults, _) = report.capture(|report| Defaults::read(report, &section));
    if !section.is_set("checks") && matches!(spot.value.kind, Kind::Object(_)) {
        let text = "has no checks; write \"checks\": [] if this node does not serve the app, or \"checks\": \
                    \"always_up\" if there is nothing to check";
        report.at(spot, text);
    }
    let always_up = section.spot("checks").is_some_and(|spot| spot.value.text() == Some(ALWAYS_UP));
    report.show("checks", ALWAYS_UP);
    let mut checks = if always_up { Vec::new() } else { checks(report, &section, &defaults, programs) };
    let shared =
        |check: &CheckConfig| (Some(check.timeout), check.interval) == (defaults.timeout, defaults.interval);
    if let (Some(check), Some(spot)) = (checks.iter().find(|check| shared(check)), section.spot("timeout")) {
        longer_than_interval(report, &spot, check.timeout, check.interval);
    }
    let has_verify = !always_up || section.is_set("verify");
    let verify = has_verify.then(|| verify::read(report, spot, &section, &checks)).flatten();
    report.show("verify", verify::show(verify.as_ref()));
    checks.iter_mut().for_each(|check| check.listener = listener(check, verify.as_ref()));
    let publish = addresses(report, &section, "publish");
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
            backup: safety::backup(report, &section),
            verify,
            hold_up,
        },
        publish,
    }
}

fn checks(
    report: &mut Report,
    app: &Section<'_>,
    defaults: &Defaults,
    programs: &mut Programs,
) -> Vec<CheckConfig> {
    let spots = match app.spot("checks") {
        Some(spot) if spot.value.text().is_some() => {
            report.wrong_type(&spot, "a list of checks, or \"always_up\"");
            Vec::new()
        }
        _ => app.list(report, "checks"),
    };
    if let Some(spot) = spots.get(CHECKS_MAX) {
        report.at(spot, format!("there are {} checks; at most {CHECKS_MAX} are allowed", spots.len()));
    }
    let (mut checks, mut shown) = (Vec::new(), Vec::new());
    for spot in spots.iter().take(CHECKS_MAX) {
        let (check, values) = report.capture(|report| check(report, spot, defaults, programs));
        checks.extend(check);
        shown.push(values);
    }
    report.show("checks", shown);
    checks
}

/// The app's defaults for its checks.
struct Defaults {
    interval: Duration,
    /// `None` if the app does not set it.
    timeout: Option<Duration>,
    default_timeout: Duration,
    /// `None` if the app does not set it.
    fastinter: Option<Duration>,
    /// `None` if the app sets its own tolerance.
    default_fastinter: Option<Duration>,
    rise: u64,
    fall: u64,
}

impl Defaults {
    fn read(report: &mut Report, section: &Section<'_>) -> Self {
        Self {
            interval: section.duration(report, "interval"),
            timeout: section.configured_duration(report, "timeout"),
            default_timeout: section.default_duration("timeout"),
            fastinter: section.configured_duration(report, "fastinter"),
            default_fastinter: (!sets_tolerance(section)).then(|| section.default_duration("fastinter")),
            rise: section.whole(report, "rise"),
            fall: section.whole(report, "fall"),
        }
    }
}

/// Whether the file says how long a failure may last. The default `fastinter` must not shorten that time.
fn sets_tolerance(section: &Section<'_>) -> bool {
    section.is_set("interval") || section.is_set("fall")
}

fn check(
    report: &mut Report,
    spot: &Spot<'_>,
    defaults: &Defaults,
    programs: &mut Programs,
) -> Option<CheckConfig> {
    let section = Section::open(report, spot, CHECK);
    let interval = section.duration_or(report, "interval", defaults.interval);
    let inherited = defaults.fastinter.or(defaults.default_fastinter.filter(|_| !sets_tolerance(&section)));
    let fastinter = section.configured_duration(report, "fastinter").or(inherited);
    let fastinter = fastinter.map_or(interval, |fastinter| fastinter.min(interval));
    report.show("fastinter", units::show_duration(fastinter));
    // Only the built-in timeout shrinks to fit a short interval.
    let inherited = defaults.timeout.unwrap_or(defaults.default_timeout.min(interval));
    let timeout = section.duration_or(report, "timeout", inherited);
    let rise = section.whole_or(report, "rise", defaults.rise);
    let fall = section.whole_or(report, "fall", defaults.fall);
    if let Some(place) = section.spot("timeout").or_else(|| section.spot("interval")) {
        longer_than_interval(report, &place, timeout, interval);
    }
    let narrow = |n: u64| u16::try_from(n).unwrap_or(u16::MAX);
    let target = target(report, spot, &section, programs)?;
    let (rise, fall) = (narrow(rise), narrow(fall));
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

/// The keys that say what is checked, and the keys that go with each.
const KINDS: [(&str, &[&str]); 5] = [
    ("http", &["host", "status", "body_contains", "body_equals"]),
    (
        "https",
        &["status", "body_contains", "body_equals", "address", "ca_file", "client_cert", "any_certificate"],
    ),
    ("tcp", &[]),
    ("unix", &[]),
    ("exec", &["warn_ok"]),
];

fn target(
    report: &mut Report,
    spot: &Spot<'_>,
    section: &Section<'_>,
    programs: &mut Programs,
) -> Option<Target> {
    let mut kinds = KINDS.iter().map(|(kind, _)| *kind).filter(|kind| section.is_set(kind));
    let Some(kind) = kinds.next() else {
        if matches!(spot.value.kind, Kind::Object(_)) {
            report.at(
                spot,
                "checks nothing: one of \"http\", \"https\", \"tcp\", \"unix\" or \"exec\" is needed",
            );
        }
        return None;
    };
    for other in kinds {
        if let Some(spot) = section.spot(other) {
            report.at(&spot, format!("this check already has \"{kind}\"; make it a separate check"));
        }
    }
    for key in CHECK {
        let owners = KINDS.iter().filter(|(_, options)| options.contains(&key.name));
        let owners: Vec<&str> = owners.map(|(owner, _)| *owner).collect();
        if let Some(spot) = section.spot(key.name).filter(|_| !owners.is_empty() && !owners.contains(&kind)) {
            report.at(
                &spot,
                format!("applies only to {} checks; this one is \"{kind}\"", owners.join(" and ")),
            );
        }
    }
    match kind {
        "http" => web_check::http(report, section),
        "https" => {
            programs.add(&section.spot("https")?, https::PROGRAM);
            web_check::https(report, section)
        }
        "tcp" => {
            let text = section.text(report, "tcp")?;
            let Literal { addr, is_localhost } = parsed(report, section, "tcp", address::tcp(text))?;
            report.show(
                "tcp",
                if is_localhost { format!("localhost:{}", addr.port()) } else { addr.to_string() },
            );
            Some(if is_localhost { Target::Localhost(addr.port()) } else { Target::Tcp(addr) })
        }
        "unix" => section.text(report, "unix").map(|path| Target::Unix(path.into())),
        _ => {
            let argv = argv(report, &section.spot("exec")?, programs)?;
            report.show_list("exec", &argv);
            Some(Target::Exec(Box::new(ExecTarget { argv, warn_ok: section.flag(report, "warn_ok") })))
        }
    }
}

/// Reads an absolute program path and its arguments. The driver checks the program file later.
pub fn argv(report: &mut Report, spot: &Spot<'_>, programs: &mut Programs) -> Option<Vec<Box<str>>> {
    let items = spot.list(report)?;
    let Some(program) = items.first() else {
        report.at(spot, "is empty; the first element is the program, the others its arguments");
        return None;
    };
    let mut argv = Vec::with_capacity(items.len());
    if let Some(path) = path(report, program, 4_095) {
        programs.add(program, path);
        argv.push(path.into());
    }
    for item in items.iter().skip(1) {
        match item.value.text() {
            Some(text) if !text.contains('\0') => argv.push(text.into()),
            Some(_) => report.at(item, "must not contain a NUL character"),
            None => report.wrong_type(item, "a string in double quotes"),
        }
    }
    (argv.len() == items.len()).then_some(argv)
}

/// A list of addresses to publish.
pub fn addresses(report: &mut Report, section: &Section<'_>, name: &str) -> Vec<IpAddr> {
    let mut spots = section.list(report, name);
    if let Some(spot) = spots.get(ADDRESSES_PER_INSTANCE_MAX) {
        let count = spots.len();
        report.at(
            spot,
            format!("there are {count} addresses; at most {ADDRESSES_PER_INSTANCE_MAX} are allowed"),
        );
    }
    spots.truncate(ADDRESSES_PER_INSTANCE_MAX);
    let addresses = address_list(report, &spots);
    note_others(report, section, name, &addresses);
    report.show_list(name, &addresses);
    addresses
}

/// Warns if `publish` seems to list all servers. A dead server's address would then stay published.
fn note_others(report: &mut Report, section: &Section<'_>, name: &str, addresses: &[IpAddr]) {
    // Only the top-level object has `join`.
    let Some(spot) = section.spot(name).filter(|_| section.path.is_empty()) else { return };
    let joins = section.list(&mut Report::default(), "join");
    let joins: Vec<IpAddr> = joins
        .iter()
        .filter_map(|spot| match address::host_port(spot.value.text()?) {
            Ok((Host::Ip(ip), _)) => Some(ip),
            _ => None,
        })
        .collect();
    let of =
        |is_ipv4: bool| addresses.iter().filter(|ip| ip.is_ipv4() == is_ipv4 && joins.contains(ip)).count();
    if of(true).max(of(false)) > 1 {
        let text = "lists several servers from \"join\"; list only this server's own addresses";
        report.note(spot.value.at, &spot.path, text);
    }
}

fn address_list(report: &mut Report, spots: &[Spot<'_>]) -> Vec<IpAddr> {
    let (mut addresses, mut known) = (Vec::new(), BTreeSet::new());
    for spot in spots {
        let Some(text) = spot.text(report, 64) else { continue };
        match address::public_ip(text) {
            Err(why) => report.at(spot, why),
            Ok(ip) if !known.insert(ip.to_string()) => {
                report.at(spot, "is the same address again; remove it")
            }
            Ok(ip) => {
                if address::is_private(ip) {
                    report.note(spot.value.at, &spot.path, format!("{ip} is a private address"));
                }
                if let Some(how) = address::unclear_port(text) {
                    report.note(spot.value.at, &spot.path, format!("{how}, but no port is allowed here"));
                }
                addresses.push(ip);
            }
        }
    }
    addresses
}

fn min_up(report: &mut Report, section: &Section<'_>) -> MinUp {
    let min_up =
        section.spot("min_up").and_then(|spot| count_or_share(report, &spot)).unwrap_or(MinUp::Count(1));
    match min_up {
        MinUp::Count(count) => report.show("min_up", count),
        MinUp::Percent(percent) => report.show("min_up", format!("{percent}%")),
    }
    min_up
}

fn count_or_share(report: &mut Report, spot: &Spot<'_>) -> Option<MinUp> {
    let read = match &spot.value.kind {
        Kind::Number(digits) => units::whole(digits)
            .filter(|n| *n <= MEMBERS_MAX as u64)
            .and_then(|n| u32::try_from(n).ok())
            .map(MinUp::Count),
        Kind::Text(text) => units::percent(text).map(MinUp::Percent),
        _ => None,
    };
    if read.is_none() {
        report.wrong_bare_type(
            spot,
            &format!("a number of nodes from 0 to {MEMBERS_MAX}, or a share such as \"50%\""),
        );
    }
    read
}

fn all_down(report: &mut Report, section: &Section<'_>) -> AllDown {
    let spot = section.spot("all_down");
    report.show("all_down", spot.as_ref().and_then(|spot| spot.value.text()).unwrap_or("keep"));
    let Some(spot) = spot else { return AllDown::Keep };
    match &spot.value.kind {
        Kind::List(items) => {
            if items.is_empty() {
                report.at(&spot, "is an empty list; to publish nothing, write \"empty\"");
            }
            let spots = spot.list(report).unwrap_or_default();
            let fallback = address_list(report, &spots);
            report.show_list("all_down", &fallback);
            return AllDown::Fallback(fallback);
        }
        Kind::Text(text) => match text.as_ref() {
            "keep" => return AllDown::Keep,
            "all" => return AllDown::All,
            "empty" => return AllDown::Empty,
            _ => {}
        },
        _ => {}
    }
    report.wrong_type(&spot, "\"keep\", \"all\", \"empty\" or a list of addresses");
    AllDown::Keep
}

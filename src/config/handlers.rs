//! The `handlers` object.
//!
//! A handler's *mode* decides its defaults and which keys apply. `sync` and `picored1` *publish* addresses, `event` and
//! `serf` are told of events, and a *fence* makes its own server refuse visitors. Its *place* says which nodes run it.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints (`show`, `hide`). A *spot* is a
//! value with its place in the file.

use core::time::Duration;

use super::apps::argv;
use super::file::{Kind, Spot};
use super::key::Variant;
use super::report::{Report, quoted};
use super::schema::handler::{self, Handler};
use super::schema::safety::Quorum;
use super::schema::top::{self, Top};
use super::section::Section;
use super::{ReadSecret, address, environment};
use crate::agent::AppConfig;
use crate::delivery::{Config, EventKind, MemberEvent, Mode, Place, Where};
use crate::encoding::names::Named;
use crate::limits::{PARALLEL_MAX, RUNS_PER_PROGRAM_MAX};

/// Reads all handlers, and sorts them by name.
pub fn read(
    report: &mut Report,
    root: &Section<'_, Top>,
    apps: &[AppConfig],
    read_secret: ReadSecret<'_>,
) -> Vec<Config> {
    let mut read = Vec::new();
    for (name, at, spot) in &root.field(&top::HANDLERS).members(report) {
        if let Err(why) = address::plain_name(name) {
            report.problem(*at, &spot.path, why);
        }
        let mut section = Section::<Handler>::open(report, spot);
        if !section.is_set(&handler::RUN) && matches!(spot.value.kind, Kind::Object(_)) {
            report.at(spot, "has no \"run\": the program and its arguments as a list");
        }
        read.push(report.nested(name, |report| handler(report, name, &mut section, apps, read_secret)));
    }
    read.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    read
}

fn handler(
    report: &mut Report,
    name: &str,
    section: &mut Section<'_, Handler>,
    apps: &[AppConfig],
    read_secret: ReadSecret<'_>,
) -> Config {
    let mode = section.get(&handler::MODE, report);
    section.use_defaults_of(mode);
    let EventFilter { events, member_events } = events(report, section, mode);
    let place = place(report, section, mode);
    if place == Place::One && !section.is_set(&handler::QUORUM) && is_silent_alone(&events) {
        let text = "is not set, so if one of two servers dies, the other sends no alert; set \"off\" if this \
             handler only notifies people, or \"auto\" if it changes something, such as a floating IP";
        report.note(section.at, &section.field(&handler::QUORUM).path(), text);
    }
    let env = environment::variables(report, section);
    let secrets = environment::secrets(report, section, read_secret);
    let debounce = section.get(&handler::DEBOUNCE, report);
    let resync = section.get(&handler::RESYNC, report);
    let run = argv(report, section.field(&handler::RUN)).unwrap_or_default();
    let mut config = Config {
        name: name.into(),
        parallel: section.field(&handler::PARALLEL).get_or(report, default_parallel(&run) as u64) as u8,
        run,
        mode,
        apps: app_names(report, section, apps, mode),
        place,
        events,
        member_events,
        // A fence has a short default. Its refusal must be renewed by the next run, and a slow run would let visitors in
        // meanwhile.
        timeout: section.get(&handler::TIMEOUT, report),
        debounce,
        // By default, a run that removes a broken instance does not wait. A `debounce` in the file applies to it too.
        removal_debounce: if section.is_set(&handler::DEBOUNCE) { debounce } else { Duration::ZERO },
        spacing: section.get(&handler::SPACING, report),
        min_interval: section.get(&handler::MIN_INTERVAL, report),
        resync,
        // The two halves of a split cluster undo each other's runs. By default one of them repeats its runs less often, to
        // stay within a provider's limit on writes.
        later_half_resync: if section.is_set(&handler::RESYNC) { resync } else { resync * 3 / 2 },
        remind: section.get(&handler::REMIND, report),
        group: section.get(&handler::GROUP, report),
        after: section.get(&handler::AFTER, report),
        retest: retest(report, section, mode),
        env: Vec::new(),
        env_file: section.get(&handler::ENV_FILE, &mut Report::default()).map(Into::into), // any error is already reported
        own_env: env,
        secrets: Vec::new(),
        user: user(report, section),
    };
    if mode == Mode::Fence && config.apps.len() != 1 {
        let text = "must name exactly one app for mode \"fence\"; give each app a handler with its own ports";
        report.problem(section.at, &section.field(&handler::APPS).path(), text);
    }
    config.set_secrets(&secrets);
    show(report, &config);
    ignore_unused_keys(report, section, mode);
    config
}

/// Reads `retest`, which a `serf` handler ignores.
fn retest(report: &mut Report, section: &Section<'_, Handler>, mode: Mode) -> Option<Duration> {
    if !section.is_set(&handler::RETEST) || mode == Mode::Serf {
        return None;
    }
    Some(section.get(&handler::RETEST, report).unwrap_or_default())
}

/// The default of `parallel`. It is higher for the shipped handlers that call a provider's API, because they take
/// little memory and mostly wait.
fn default_parallel(run: &[Box<str>]) -> usize {
    match run.first().and_then(|path| path.rsplit('/').next()) {
        Some("cloudflare" | "desec" | "digitalocean" | "gandi" | "hetzner") => PARALLEL_MAX,
        _ => RUNS_PER_PROGRAM_MAX,
    }
}

/// Records the effective values that the getters of `Section` cannot know.
fn show(report: &mut Report, config: &Config) {
    // The values may be secrets.
    report.show_as("// env", config.env.iter().map(|(name, _)| name.to_string()).collect::<Vec<_>>());
    report.hide(&handler::ENV_FILE);
    if !config.apps.is_empty() {
        report.show_list(&handler::APPS, &config.apps);
    }
    if !config.place.is_one() || config.mode.publishes() {
        report.hide(&handler::QUORUM);
    }
}

/// Warns about the keys that have no effect in this mode, and hides them.
fn ignore_unused_keys(report: &mut Report, section: &Section<'_, Handler>, mode: Mode) {
    for field in section.all_fields().filter(|field| !field.key.is_for(mode as Variant)) {
        field.warn(report, &format!("has no effect for mode \"{mode}\""));
        report.hide(field.key);
    }
}

/// Reads `where` and `quorum`, which say which node runs the handler, and whether that takes a quorum.
fn place(report: &mut Report, section: &Section<'_, Handler>, mode: Mode) -> Place {
    let place = read_where(report, section, mode);
    let is_off = section.get(&handler::QUORUM, report) == Quorum::Off;
    if !matches!(mode, Mode::Event | Mode::Serf) {
        let text = "applies only to \"mode\": \"event\" or \"serf\"; other handlers follow \"safety.quorum\"";
        section.field(&handler::QUORUM).reject(report, text);
    } else if place != Place::One {
        let text = "has no effect: each node runs this handler itself, with or without a quorum";
        section.field(&handler::QUORUM).warn(report, text);
    } else if is_off {
        // Without a quorum, each side of a split cluster has its own runner.
        return Place::OnePerSide;
    }
    place
}

/// Reads `where`, and refuses the values that the mode does not allow.
fn read_where(report: &mut Report, section: &Section<'_, Handler>, mode: Mode) -> Place {
    match (section.get(&handler::WHERE, report), mode) {
        (Where::One | Where::All, Mode::Fence) => {
            let text = "must be \"self\" for mode \"fence\", because each server refuses its own visitors; remove it";
            section.field(&handler::WHERE).reject(report, text);
            Place::SelfOnly
        }
        (Where::SelfOnly, Mode::Sync) => {
            let text = "\"self\" is not possible for mode \"sync\", which covers the addresses of all nodes; \
                 use \"one\" or \"all\"";
            section.field(&handler::WHERE).reject(report, text);
            Place::One
        }
        (Where::SelfOnly, _) => Place::SelfOnly,
        (Where::All, _) => Place::All,
        (Where::One, _) => Place::One,
    }
}

fn app_names(
    report: &mut Report,
    section: &Section<'_, Handler>,
    apps: &[AppConfig],
    mode: Mode,
) -> Vec<Box<str>> {
    let all: Vec<&str> = apps.iter().map(|app| &*app.check.name).collect();
    if mode == Mode::Serf {
        return Vec::new();
    }
    if !section.is_set(&handler::APPS) {
        if apps.is_empty() && mode.publishes() {
            report.note(section.at, &section.path, "never runs: there are no apps in this file");
        }
        if let ([first, _, ..], Mode::Sync) = (apps, mode) {
            let site = apps.iter().find(|app| !app.check.always_up).unwrap_or(first);
            let text = format!(
                "is not set, so this handler runs for each of the {} apps, with that app's addresses; if \
                 it updates one DNS name, list only that name's app, such as [{}], otherwise list them all",
                apps.len(),
                quoted(&site.check.name)
            );
            report.note(section.at, &section.field(&handler::APPS).path(), text);
        }
        return all.iter().map(|&name| name.into()).collect();
    }
    let mut names: Vec<Box<str>> = Vec::new();
    for (name, spot) in section.field(&handler::APPS).texts(report, "apps") {
        if names.iter().any(|known| known.as_ref() == name) {
            report.at(&spot, "is the same app again; remove it");
        } else if all.contains(&name) {
            names.push(name.into());
        } else {
            let what = format!("there is no app {} in this file", quoted(name));
            report.unknown(spot.value.at, &spot.path, &what, name, &all);
        }
    }
    if mode.publishes() && section.field(&handler::APPS).is_empty_list() {
        section
            .field(&handler::APPS)
            .reject(report, "names no app, so it would never run; leave it out for all apps");
    }
    names.sort_unstable();
    names
}

/// Whether the survivor of two servers would send no alert. It has no quorum, so it delivers no failures. It does deliver
/// `no-quorum`, but this handler has asked for failures without asking for that.
fn is_silent_alone(events: &[EventKind]) -> bool {
    let has = |kind| events.contains(&kind);
    (has(EventKind::NodeFailed) || has(EventKind::AppDown)) && !has(EventKind::NoQuorum)
}

/// The events that a handler has chosen. An empty list selects all events.
#[derive(Default)]
struct EventFilter {
    /// The choice of an `event` handler.
    events: Vec<EventKind>,
    /// The choice of a `serf` handler.
    member_events: Vec<MemberEvent>,
}

/// Reads the event filter of an `event` or `serf` handler.
fn events(report: &mut Report, section: &Section<'_, Handler>, mode: Mode) -> EventFilter {
    let mut filter = EventFilter::default();
    let Some(spot) = section.spot(&handler::EVENTS) else { return filter };
    match mode {
        Mode::Serf => filter.member_events = chosen(report, spot),
        Mode::Event => filter.events = chosen(report, spot),
        Mode::Sync | Mode::Picored1 | Mode::Fence => {
            report.at(spot, "applies only to handlers with \"mode\": \"event\" or \"serf\"");
        }
    }
    filter
}

/// The events that the list at `spot` names.
fn chosen<E: Named + PartialEq>(report: &mut Report, spot: &Spot<'_>) -> Vec<E> {
    let mut events = Vec::new();
    let items = spot.list(report);
    for spot in items.iter().flatten() {
        match spot.word(report, E::NAMES).map(E::at) {
            Some(event) if events.contains(&event) => report.at(spot, "is the same event again; remove it"),
            Some(event) => events.push(event),
            None => {}
        }
    }
    if items.is_some_and(|items| items.is_empty()) {
        report.at(spot, "names no event, so it would never run; leave it out for all events");
    }
    report.show_list(&handler::EVENTS, events.iter().copied().map(E::name));
    events
}

fn user(report: &mut Report, section: &Section<'_, Handler>) -> Option<Box<str>> {
    let user = section.get(&handler::USER, report)?;
    if user.starts_with('-') || !user.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b)) {
        section.field(&handler::USER).reject(report, &format!("{} is not the name of a user", quoted(user)));
    }
    Some(user.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Where the handler runs, or the problems with it; and the notes.
    fn read_one(handler: &str) -> (Result<Place, String>, Vec<String>) {
        let text = format!(
            r#"{{"insecure": true, "apps": {{"web": {{"checks": [{{"tcp": "127.0.0.1:80"}}]}}}}, "handlers": {{"h": {{"run": ["/x"], {handler}}}}}}}"#
        );
        match crate::config::Config::parse(&text, "host1", Ok(()), &mut |_| Err("none".into())) {
            Ok(config) => {
                let notes = config.notes.iter().map(|note| note.path.clone()).collect();
                (Ok(config.agent.handlers[0].place), notes)
            }
            Err(problems) => (Err(problems.iter().map(ToString::to_string).collect()), Vec::new()),
        }
    }

    #[test]
    fn only_event_and_serf_handlers_can_turn_off_the_quorum() {
        for (handler, place) in [
            (r#""mode": "event", "quorum": "off""#, Place::OnePerSide),
            (r#""mode": "event", "quorum": "auto""#, Place::One),
            (r#""mode": "serf", "where": "one", "quorum": "off""#, Place::OnePerSide),
        ] {
            assert_eq!(read_one(handler), (Ok(place), Vec::new()), "{handler}");
        }
        let notes = vec!["handlers.h.quorum".to_owned()];
        assert_eq!(read_one(r#""mode": "event", "where": "all", "quorum": "off""#), (Ok(Place::All), notes));
        for mode in ["sync", "picored1"] {
            let (read, _) = read_one(&format!(r#""mode": "{mode}", "quorum": "off""#));
            assert!(read.is_err_and(|problem| problem.contains("follow \"safety.quorum\"")), "{mode}");
        }
    }

    #[test]
    fn a_fence_runs_on_its_own_node_for_one_app_and_needs_the_quorum() {
        assert_eq!(read_one(r#""mode": "fence""#), (Ok(Place::SelfOnly), Vec::new()));
        for (more, said) in [
            (r#""where": "one""#, "its own visitors"),
            (r#""apps": []"#, "exactly one app"),
            (r#""quorum": "off""#, "safety.quorum"),
        ] {
            assert!(
                read_one(&format!(r#""mode": "fence", {more}"#)).0.is_err_and(|it| it.contains(said)),
                "{more}"
            );
        }
    }

    #[test]
    fn an_alert_handler_that_needs_a_quorum_causes_a_warning() {
        let notes = |more: &str| read_one(&format!(r#""mode": "event"{more}"#)).1;
        assert_eq!(notes(r#", "events": ["node-failed"]"#), ["handlers.h.quorum"]);
        for more in [
            "",
            r#", "events": ["app-up"]"#,
            r#", "events": ["node-failed", "no-quorum"]"#,
            r#", "events": ["app-down"], "quorum": "auto""#,
            r#", "events": ["app-down"], "where": "all""#,
        ] {
            assert_eq!(notes(more), [""; 0], "{more}");
        }
    }
}

//! Reads the `handlers` object. `place` reads which nodes run a handler, `app_names` for which apps, and `events` for which
//! events.
//!
//! A handler's *mode* decides its defaults and which keys apply. `sync` and `picored1` handlers publish addresses, `event`
//! and `serf` handlers are told of events, and a `fence` makes its own server refuse visitors.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints (`show`, `hide`).

mod app_names;
mod events;
mod place;

use core::time::Duration;

use super::file::Kind;
use super::key::Variant;
use super::report::{Report, quoted};
use super::schema::handler::{self, Handler};
use super::schema::top::{self, Top};
use super::section::Section;
use super::{ReadSecret, address, argv, environment};
use crate::agent::AppConfig;
use crate::delivery::{Config, Mode};
use crate::limits::{PARALLEL_MAX, RUNS_PER_PROGRAM_MAX};
use events::EventFilter;

/// Reads all handlers, and sorts them by name.
pub fn read(
    report: &mut Report,
    root: &Section<'_, Top>,
    apps: &[AppConfig],
    read_secret: ReadSecret<'_>,
) -> Vec<Config> {
    let mut handlers = Vec::new();
    for (name, at, spot) in &root.field(&top::HANDLERS).members(report) {
        if let Err(why) = address::plain_name(name) {
            report.problem(*at, &spot.path, why);
        }
        let mut section = Section::<Handler>::open(report, spot);
        if !section.is_set(&handler::RUN) && matches!(spot.value.kind, Kind::Object(_)) {
            report.at(spot, "has no \"run\": the program and its arguments as a list");
        }
        handlers
            .push(report.nested(name, |report| read_handler(report, name, &mut section, apps, read_secret)));
    }
    handlers.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    handlers
}

/// Reads one handler. `schema/handler.md` describes each key.
fn read_handler(
    report: &mut Report,
    name: &str,
    section: &mut Section<'_, Handler>,
    apps: &[AppConfig],
    read_secret: ReadSecret<'_>,
) -> Config {
    let mode = section.get(&handler::MODE, report);
    section.use_defaults_of(mode);
    let EventFilter { events, member_events } = events::read(report, section, mode);
    let place = place::read(report, section, mode);
    place::warn_of_lost_alerts(report, section, place, &events);

    let env = environment::variables(report, section);
    let secrets = environment::secrets(report, section, read_secret);
    let debounce = section.get(&handler::DEBOUNCE, report);
    let resync = section.get(&handler::RESYNC, report);
    let run = argv::read(report, section.field(&handler::RUN)).unwrap_or_default();
    let mut config = Config {
        name: name.into(),
        parallel: section.field(&handler::PARALLEL).get_or(report, default_parallel(&run) as u64) as u8,
        run: run.into(),
        mode,
        apps: app_names::read(report, section, apps, mode),
        place,
        events,
        member_events,
        timeout: section.get(&handler::TIMEOUT, report),
        debounce,
        // By default, a run that removes a broken instance does not wait. A `debounce` in the file applies to it too.
        removal_debounce: if section.is_set(&handler::DEBOUNCE) { debounce } else { Duration::ZERO },
        spacing: section.get(&handler::SPACING, report),
        min_interval: section.get(&handler::MIN_INTERVAL, report),
        resync,
        // `resync` is how often a run is repeated although nothing has changed. If a cluster splits into equal halves,
        // each half's runs undo the other's. One half therefore uses this longer interval, to stay within the DNS
        // provider's limit on writes. A `resync` that the operator has set applies to both halves.
        later_half_resync: if section.is_set(&handler::RESYNC) { resync } else { resync * 3 / 2 },
        remind: section.get(&handler::REMIND, report),
        group: section.get(&handler::GROUP, report),
        after: section.get(&handler::AFTER, report),
        retest: retest(report, section, mode),
        // `set_secrets` below fills in `env` and `secrets`, from `own_env` and the variables of `env_file`.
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

/// Reads `retest`: how often every node tests the handler with a dry run. A `serf` handler ignores the key.
fn retest(report: &mut Report, section: &Section<'_, Handler>, mode: Mode) -> Option<Duration> {
    if !section.is_set(&handler::RETEST) || mode == Mode::Serf {
        return None;
    }
    Some(section.get(&handler::RETEST, report).unwrap_or_default())
}

/// Reads `user`, the account that runs the handler.
fn user(report: &mut Report, section: &Section<'_, Handler>) -> Option<Box<str>> {
    let user = section.get(&handler::USER, report)?;
    if user.starts_with('-') || !user.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b)) {
        section.field(&handler::USER).reject(report, &format!("{} is not the name of a user", quoted(user)));
    }
    Some(user.into())
}

/// The default of `parallel`, the number of runs that may be under way at once. `run` is the handler's command. The
/// default is higher for the shipped handlers that call a provider's API, because they take little memory and mostly
/// wait.
fn default_parallel(run: &[Box<str>]) -> usize {
    match run.first().and_then(|path| path.rsplit('/').next()) {
        Some("cloudflare" | "desec" | "digitalocean" | "gandi" | "hetzner") => PARALLEL_MAX,
        _ => RUNS_PER_PROGRAM_MAX,
    }
}

/// Adjusts what `check-config --show` prints for the handler, where that differs from the values as they were read.
fn show(report: &mut Report, config: &Config) {
    // Show only the variables' names, under a comment key, because their values may be secrets.
    report.show_as("// env", config.env.iter().map(|(name, _)| name.to_string()).collect::<Vec<_>>());
    report.hide(&handler::ENV_FILE);
    if !config.apps.is_empty() {
        report.show_list(&handler::APPS, &config.apps);
    }
    // `quorum` only matters for a handler that runs on one node and does not publish addresses.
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

#[cfg(test)]
mod tests {
    use crate::delivery::Place;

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

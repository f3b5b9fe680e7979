//! Checks that the manual pages render cleanly and match the code.

use std::collections::BTreeSet;
use std::process::Command;

use picored::cli::usage::commands;
use picored::config::profile;
use picored::config::schema::top::Top;
use picored::config::setting::Object;
use picored::config::units::show_duration;
use picored::driver::os::exit;
use picored::limits::*;

use crate::facts::{code, exit_codes, numbers, options, program, quoted, read, root, variables};

const PAGES: [&str; 2] = ["etc/man/picored.8", "etc/man/picored.json.5"];

/// A section of a page without roff markup.
struct Part {
    heading: String,
    entries: Vec<Entry>,
    /// All of it, entries included.
    text: String,
}

/// A `.TP` entry, with any further `.TQ` headers.
#[derive(Default)]
struct Entry {
    headers: Vec<String>,
    text: String,
}

/// Splits a page at its section and subsection headings.
fn parts(page: &str) -> Vec<Part> {
    let mut parts: Vec<Part> = Vec::new();
    let mut is_header = false;
    let joined = page.replace("\\\n", "");
    for line in joined.lines().filter(|line| !line.starts_with(".\\\"")) {
        if let Some(heading) = line.strip_prefix(".SH ").or_else(|| line.strip_prefix(".SS ")) {
            parts.push(Part { heading: plain(heading), entries: Vec::new(), text: String::new() });
            continue;
        }
        let Some(part) = parts.last_mut() else { continue };
        match line {
            ".TP" => part.entries.push(Entry::default()),
            ".TQ" | ".PP" | ".br" | ".RS" | ".RE" | ".nf" | ".fi" => {}
            _ => {
                let text = plain(line);
                part.text.push_str(&text);
                part.text.push(' ');
                match part.entries.last_mut() {
                    Some(entry) if is_header => entry.headers.push(text),
                    Some(entry) => entry.text.push_str(&format!("{text} ")),
                    None => {}
                }
            }
        }
        is_header = matches!(line, ".TP" | ".TQ");
    }
    parts
}

/// Removes font macros: `.BR a b` becomes `ab`, and `.B a b` becomes `a b`.
fn plain(line: &str) -> String {
    let (request, rest) = match line.strip_prefix('.') {
        Some(request) => request.split_once(' ').unwrap_or((request, "")),
        None => ("", line),
    };
    let text = match request {
        "" => rest.to_owned(),
        "B" | "I" => arguments(rest).join(" "),
        "BR" | "IR" | "RB" | "RI" | "BI" | "IB" => arguments(rest).concat(),
        _ => String::new(),
    };
    let unfonted = ["\\fB", "\\fI", "\\fR", "\\fP"].iter().fold(text, |text, font| text.replace(font, ""));
    unfonted.replace("\\-", "-")
}

fn arguments(line: &str) -> Vec<String> {
    let mut all = Vec::new();
    let mut rest = line.trim();
    while !rest.is_empty() {
        let (one, after) = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
            None => rest.split_once(' ').unwrap_or((rest, "")),
        };
        all.push(one.to_owned());
        rest = after.trim_start();
    }
    all
}

fn part(page: &str, heading: &str) -> Part {
    let found = parts(&read(page)).into_iter().find(|part| part.heading == heading);
    found.unwrap_or_else(|| panic!("{page} has no {heading}"))
}

/// Returns the entries between the headings `from` and `to`.
fn entries_between(page: &str, from: &str, to: &str) -> Vec<Entry> {
    let all = parts(&read(page));
    let section =
        all.into_iter().skip_while(|part| part.heading != from).take_while(|part| part.heading != to);
    section.flat_map(|part| part.entries).collect()
}

/// `found` is what the manual has and `wanted` is what the code has.
fn assert_same(what: &str, found: &BTreeSet<String>, wanted: &BTreeSet<String>) {
    let missing: Vec<_> = wanted.difference(found).collect();
    let strange: Vec<_> = found.difference(wanted).collect();
    assert!(missing.is_empty(), "{what}: not in the manual: {missing:?}");
    assert!(strange.is_empty(), "{what}: in the manual and not in the code: {strange:?}");
}

fn headers(entries: &[Entry]) -> BTreeSet<String> {
    entries.iter().flat_map(|entry| entry.headers.iter().cloned()).collect()
}

fn set<I: IntoIterator<Item = S>, S: Into<String>>(of: I) -> BTreeSet<String> {
    of.into_iter().map(Into::into).collect()
}

#[test]
fn the_pages_are_rendered_without_a_warning() {
    let renderers: [(&str, &[&str], &[&str], &str); 3] = [
        ("mandoc", &["-Tlint", "-Wwarning"], &["-Tutf8", "/dev/null"], "mandoc"),
        ("groff", &["-man", "-ww", "-Tutf8", "-z"], &["--version"], "groff-base"),
        ("man", &["--warnings", "-E", "UTF-8", "-l", "-Tutf8", "-Z"], &["--version"], "man-db"),
    ];
    for (name, options, probe, package) in renderers {
        let Some(program) = program(name, probe, package) else { continue };
        for page in PAGES {
            let output =
                Command::new(&program).args(options).arg(root().join(page)).output().expect("it was there");
            let said =
                String::from_utf8_lossy(if name == "mandoc" { &output.stdout } else { &output.stderr });
            assert!(output.status.success() && said.is_empty(), "{name}: {said}");
        }
    }
}

#[test]
fn every_command_has_its_synopsis_options_and_exit_codes_and_there_is_no_other() {
    let entries = entries_between(PAGES[0], "COMMANDS", "EXIT STATUS");
    let name = |entry: &Entry| entry.headers[0].split(' ').next().unwrap_or("").to_owned();
    assert_same("commands", &entries.iter().map(name).collect(), &set(commands().map(|help| help.name)));
    assert_eq!(entries.len(), commands().count());
    for help in commands() {
        let entry = entries.iter().find(|entry| name(entry) == help.name).expect("compared above");
        let synopsis = format!("{} {}", help.name, help.arguments);
        // The help abbreviates long synopses with [...].
        if !help.arguments.contains("[...]") {
            let said = synopsis.trim_end().replace("[--json]", "").replace("  ", " ");
            let header = entry.headers[0].replace("[--json]", "").replace("  ", " ");
            assert_eq!(header.trim_end(), said.trim_end());
        }
        let said = format!("{} {}", entry.headers[0], entry.text);
        let is_of_option = |c: char| c.is_ascii_alphanumeric() || c == '-';
        let found = said.split(|c| !is_of_option(c)).filter(|word| word.starts_with('-') && word.len() > 1);
        assert_same(help.name, &set(found), &set(options(help.name)));
        let (_, codes) = entry.text.split_once("Exit status:").expect("each entry ends with its codes");
        assert_eq!(numbers(codes), exit_codes(help.text), "{}", help.name);
    }
}

#[test]
fn every_exit_code_is_explained_and_no_other() {
    let mut codes: BTreeSet<u8> = BTreeSet::from([
        exit::DONE,
        exit::REFUSED,
        exit::STATUS_NO_DAEMON,
        exit::USAGE,
        exit::NO_DAEMON,
        exit::CONFIGURATION,
        exit::ALREADY_RUNNING,
        exit::SYSTEM,
    ]);
    assert_eq!(read("src/driver/os/exit.rs").matches("pub const ").count(), codes.len(), "a code is new");
    codes.extend(commands().flat_map(|help| exit_codes(help.text)));
    let found = headers(&part(PAGES[0], "EXIT STATUS").entries);
    assert_same("exit codes", &found, &set(codes.iter().map(u8::to_string)));
}

/// `3s, lan and local 1s, wan 5s`: the value of the profile picored, and of those that differ from it.
#[test]
fn the_defaults_of_each_profile_are_those_of_the_code() {
    let page = part(PAGES[1], "Top level");
    let shown = |key: &str, profile: &'static str| {
        let timing = profile::timing(profile);
        match key {
            "probe_interval" => show_duration(timing.probe_interval),
            "probe_timeout" => show_duration(timing.probe_timeout),
            "gossip_interval" => show_duration(timing.gossip_interval),
            "gossip_nodes" => timing.gossip_nodes.to_string(),
            "suspicion_mult" => timing.suspicion_mult.to_string(),
            "indirect_checks" => timing.indirect_checks.to_string(),
            "push_pull_interval" => show_duration(timing.push_pull_interval),
            "reclaim_after" => show_duration(timing.reclaim_after),
            _ => panic!("{key} is not a profile's"),
        }
    };
    let keys = compared_by("timing");
    assert_eq!(keys.len(), 8, "{keys:?}");
    for key in keys {
        let entry = page.entries.iter().find(|entry| entry.headers[0].starts_with(&format!("{key} ")));
        let header = &entry.expect("a key of the file").headers[0];
        let said = header.split("; default ").nth(1).expect("a default").trim_end_matches(')');
        let (first, others) = said.split_once(", ").unwrap_or((said, ""));
        for profile in ["picored", "lan", "wan", "local"] {
            let own = others.split(", ").find_map(|other| {
                let (names, value) = other.rsplit_once(' ')?;
                names.split(" and ").any(|name| name == profile).then_some(value)
            });
            assert_eq!(own.unwrap_or(first), shown(key, profile), "{key} of the profile {profile}: {header}");
        }
    }
}

/// The top-level keys that a function in `reload.rs` names.
fn compared_by(function: &str) -> Vec<&'static str> {
    let code = read("src/config/reload.rs");
    let rest = code.split(&format!("\nfn {function}(")).nth(1).expect("it is there");
    let body = rest.split("\n}").next().unwrap_or("");

    let names = Top::KEYS.iter().map(|key| key.name());
    names.filter(|name| body.contains(&format!("top::{}.key", name.to_uppercase()))).collect()
}

/// A reload applies all keys except those that need a restart and two that have no effect at run time.
#[test]
fn the_reloadable_keys_are_documented() {
    let at_restart =
        [compared_by("changes_needing_restart"), compared_by("timing"), vec!["insecure", "$schema"]].concat();
    let keys = Top::KEYS.iter().map(|key| key.name()).filter(|name| !at_restart.contains(name));
    let text = part(PAGES[1], "RELOAD").text;
    let names =
        text.split("take effect at once:").nth(1).and_then(|rest| rest.split('.').next()).expect("a list");
    let is_of_key = |c: char| c.is_ascii_lowercase() || c == '_';
    let found = names.split(|c| !is_of_key(c)).filter(|word| !word.is_empty() && *word != "and");
    assert_same("reload", &set(found), &set(keys));
}

#[test]
fn the_pages_are_of_this_version() {
    for page in PAGES {
        let wanted = format!("\"picored {}\"", env!("CARGO_PKG_VERSION"));
        assert!(
            read(page).lines().any(|line| line.starts_with(".TH ") && line.contains(&wanted)),
            "{page}: {wanted}"
        );
    }
}

#[test]
fn every_variable_of_handlers_is_there_and_no_other() {
    let code = code("delivery");
    let page = part(PAGES[1], "HANDLER INTERFACE");
    for prefix in ["PICORED_", "SERF_"] {
        let mut wanted: BTreeSet<String> =
            code.lines().flat_map(quoted).flat_map(|text| variables(text, prefix)).collect();
        // A variable for each tag.
        if wanted.remove("SERF_TAG_") {
            wanted.insert("SERF_TAG_NAME".into());
        }
        let found = headers(&page.entries).into_iter().filter(|name| name.starts_with(prefix)).collect();
        assert!(wanted.len() > 3);
        assert_same("variables", &found, &wanted);
    }
    let guards = code_of_guards();
    assert!(guards.len() == 4 && guards.iter().all(|guard| page.text.contains(guard.as_str())), "{guards:?}");
}

fn code_of_guards() -> BTreeSet<String> {
    let reasons = read("src/safety/reason.rs");
    let guards = reasons.split("pub fn guard(").nth(1).and_then(|rest| rest.split("\n    }\n").next());
    guards
        .expect("the guards")
        .lines()
        .flat_map(quoted)
        .filter(|guard| !guard.is_empty())
        .map(str::to_owned)
        .collect()
}

#[test]
fn events_are_all_named() {
    let page = part(PAGES[1], "Handlers (handlers.NAME)");
    let entry = page.entries.iter().find(|entry| entry.headers[0].starts_with("events ")).expect("events");
    let kinds = picored::delivery::EventKind::ALL.map(|kind| kind.as_str());
    let members = picored::delivery::MemberEvent::ALL.map(|kind| kind.as_str());
    for event in kinds.iter().chain(&members) {
        assert!(entry.text.contains(event), "{event}");
    }
}

#[test]
fn the_documented_environment_matches_the_code() {
    let daemon = ["src/daemon.rs", "src/daemon/own_files.rs", "src/daemon/running.rs"].map(read).concat();
    let code = [code("cli"), code("tools"), code("driver"), daemon].concat();
    let mut wanted = BTreeSet::new();
    for line in code.lines().filter(|line| line.contains("env::var") || line.contains("var_os")) {
        wanted.extend(quoted(line).map(str::to_owned));
        // The name may be a constant from any file.
        let arguments = line.split("env::var").skip(1).filter_map(|rest| rest.split(['(', ')']).nth(1));
        for name in arguments.filter(|name| !name.is_empty()) {
            let constant = format!("const {name}: &str = \"");
            let values = code.split(&constant).skip(1);
            wanted.extend(values.filter_map(|rest| rest.split('"').next()).map(str::to_owned));
        }
    }
    wanted.retain(|name| name.chars().all(|c| c.is_ascii_uppercase() || c == '_'));
    assert_same("environment", &headers(&part(PAGES[0], "ENVIRONMENT").entries), &wanted);
}

#[test]
fn every_signal_is_there_and_no_other() {
    let code = code("driver");
    let (_, handled) = code.split_once("fn handle_signals(&mut self, now").expect("the signals");
    let handled = handled.split("\n    }\n").next().unwrap_or("");
    let named: BTreeSet<String> = handled
        .split("UnixSignal::")
        .skip(1)
        .map(|rest| rest.chars().take_while(char::is_ascii_uppercase).collect::<String>())
        .filter(|name| !name.is_empty() && name != "CHILD")
        .collect();
    assert_same("signals", &headers(&part(PAGES[0], "SIGNALS").entries), &named);
}

#[test]
fn every_file_is_there() {
    let page = part(PAGES[0], "FILES");
    use picored::config::schema::{CONTROL_DEFAULT, STATE_DEFAULT};
    let files = headers(&page.entries);
    for file in ["/etc/picored.json", CONTROL_DEFAULT, STATE_DEFAULT] {
        assert!(files.contains(file), "{file}");
    }
    let code = code("driver");
    let beside = code.split("beside(").skip(1).filter_map(|rest| {
        let argument = rest.split(')').next()?;
        argument.split('"').nth(1)
    });
    let suffixes: BTreeSet<&str> = beside.chain(["lock", "1", "picored-tmp"]).collect();
    assert_eq!(suffixes.len(), 6, "{suffixes:?}");
    for suffix in suffixes {
        assert!(page.text.contains(&format!(".{suffix}")), "{suffix}");
    }
}

/// The limits that operators can reach, with the manual's wording. `{}` stands for the value.
fn limits() -> Vec<(&'static str, u64, &'static str)> {
    let n = |n: usize| n as u64;
    vec![
        ("MEMBERS_MAX", n(MEMBERS_MAX), "{} members"),
        ("APPS_MAX", n(APPS_MAX), "{} apps"),
        ("NODES_MAX", n(NODES_MAX), "{} entries in nodes"),
        ("CHECKS_MAX", n(CHECKS_MAX), "{} checks each"),
        ("HANDLERS_MAX", n(HANDLERS_MAX), "{} handlers"),
        ("WITNESSES_MAX", n(WITNESSES_MAX), "{} witnesses"),
        ("ADDRESSES_PER_INSTANCE_MAX", n(ADDRESSES_PER_INSTANCE_MAX), "{} addresses to publish"),
        ("META_MAX", n(META_MAX), "{} bytes of metadata"),
        ("LONG_TAGS_MAX", n(LONG_TAGS_MAX), "{} bytes of long tags"),
        ("LONG_TAGS_COUNT_MAX", n(LONG_TAGS_COUNT_MAX), "in {} tags"),
        ("LONG_TAGS_NODES_MAX", n(LONG_TAGS_NODES_MAX), "{} servers in a file that needs long tags"),
        ("INSTANCES_MAX", n(INSTANCES_MAX), "{} servers times apps"),
        ("RUNS_MAX", n(RUNS_MAX), "{} runs of sync and picored1 handlers"),
        ("RUNS_PER_PROGRAM_MAX", n(RUNS_PER_PROGRAM_MAX), "{} of one program"),
        ("PARALLEL_MAX", n(PARALLEL_MAX), "up to {} with parallel"),
        ("NAME_MAX", n(NAME_MAX), "{} bytes for a node's name"),
        ("KEYS_MAX", n(KEYS_MAX), "{} gossip keys"),
        ("PACKET_OUT_MAX", n(PACKET_OUT_MAX), "{} bytes in an outgoing packet"),
        ("PACKET_IN_MAX", n(PACKET_IN_MAX), "{} bytes in an incoming packet"),
        ("STREAM_MAX", n(STREAM_MAX), "{} bytes in a TCP exchange"),
        ("STREAMS_MAX", n(STREAMS_MAX), "{} TCP exchanges at once"),
        ("CHILDREN_MAX", n(CHILDREN_MAX), "{} child processes"),
        ("ATTEMPTS_MAX", n(ATTEMPTS_MAX), "{} checks at once"),
        ("LATE_REQUESTS_MAX", n(LATE_REQUESTS_MAX), "{} requests that wait for a late answer"),
        ("HTTP_HEAD_MAX", n(HTTP_HEAD_MAX), "{} bytes of HTTP response headers"),
        ("HTTP_BODY_MAX", n(HTTP_BODY_MAX), "{} bytes of an HTTP body"),
        ("REASON_MAX", n(REASON_MAX), "{} bytes of a check's output"),
        ("OUTAGES_MAX", n(OUTAGES_MAX), "{} outages at once"),
        ("OUTPUT_MAX", n(OUTPUT_MAX), "{} bytes of a handler's output"),
        ("HANDLER_QUEUE_MAX", n(HANDLER_QUEUE_MAX), "{} events queued"),
        ("ALERT_AGE_MAX", ALERT_AGE_MAX.as_secs(), "at most, or {} s with"),
        ("GROUP_MAX", n(GROUP_MAX), "{} events in one run"),
        ("HANDLER_QUEUE_AGE_MAX", HANDLER_QUEUE_AGE_MAX.as_secs(), "handler, for {} s"),
        ("HISTORY_ROWS_MAX", n(HISTORY_ROWS_MAX), "{} apps on servers"),
        ("HISTORY_SPANS_MAX", n(HISTORY_SPANS_MAX), "{} changes of each"),
        ("EVENTS_MAX", n(EVENTS_MAX), "{} events shown by events"),
        ("CLIENTS_MAX", n(CLIENTS_MAX), "{} connections to the control socket"),
        ("JOIN_ONCE_MAX", n(JOIN_ONCE_MAX), "{} addresses in one join"),
        ("PING_TIME_MAX", PING_TIME_MAX.as_secs(), "{} s for a ping"),
        ("JOIN_TIME_MAX", JOIN_TIME_MAX.as_secs(), "{} s for a join"),
        ("TRYING_TIME_MAX", TRYING_TIME_MAX.as_secs(), "{} s for a whole ping or join command"),
        ("CONFIG_FILE_MAX", n(CONFIG_FILE_MAX), "{} bytes in the configuration"),
        ("STATE_FILE_MAX", n(STATE_FILE_MAX), "{} bytes in the state file"),
        ("OVERRIDES_MAX", n(OVERRIDES_MAX), "{} forced states and maintenance requests"),
        ("OBSERVED_MAX", n(OBSERVED_MAX), "{} servers that one node observes"),
        ("TOMBSTONES_MAX", n(TOMBSTONES_MAX), "{} forgotten names"),
    ]
}

/// Internal limits, which the manual need not list.
const INSIDE: [&str; 45] = [
    "JOINS_MAX",
    "SENT_ALERTS_MAX",
    "SENT_RECOVERIES_MAX",
    "INCARNATION_MAX",
    "LAMPORT_MAX",
    "USER_MESSAGES_MAX",
    "NESTING_MAX",
    "COMPOUND_PARTS_MAX",
    "MESSAGES_PER_PACKET_MAX",
    "OWN_STREAMS",
    "STREAMS_TOTAL_MAX",
    "BROADCASTS_MAX",
    "INTENTS_MAX",
    "SERF_SEEN_MAX",
    "SERF_PASSED_ON_MAX",
    "QUERY_RESPONSE_MAX",
    "KEY_QUERIES_MAX",
    "RELAYS_MAX",
    "WATCHES_MAX",
    "REPLIES_MAX",
    "RESOLVES_MAX",
    "TRIES_MAX",
    "TRYING_CLIENTS_MAX",
    "VERIFY_TRIES_MAX",
    "SERF_LINES_MAX",
    "SERF_KNOWN_MAX",
    "REQUEST_MAX",
    "CLIENT_BACKLOG_MAX",
    "REPLY_MAX",
    "PACKETS_PER_TURN",
    "LOG_REPEAT",
    "LATE",
    "INFLATED_PARTS_MAX",
    "STREAM_NODES_MAX",
    "STREAM_VALUES_MAX",
    "FETCH_PEERS_MAX",
    "PEER_RUNS_MAX",
    "RECORD_RUNS_MAX",
    "REMOVAL_HISTORY_MAX",
    "RUN_NUMBER_JUMP_MAX",
    "HISTORY_SUMS_MAX",
    "HISTORY_DNS_CHANGES_MAX",
    "HISTORY_ANSWER_MAX",
    "HISTORY_JOURNAL_MAX",
    "BODY_TEXT_MAX",
];

#[test]
fn every_limit_that_can_be_met_is_there_with_its_value() {
    let text = part(PAGES[0], "LIMITS").text;
    for (name, value, said) in limits() {
        let wanted = said.replace("{}", &value.to_string());
        assert!(text.contains(&wanted), "{name}: not in the manual: {wanted}");
    }
    let code = read("src/limits.rs");
    let names =
        code.lines().filter_map(|line| line.strip_prefix("pub const ")?.split(':').next().map(str::to_owned));
    let known = limits().into_iter().map(|(name, ..)| name.to_owned()).chain(INSIDE.map(str::to_owned));
    assert_eq!(
        names.collect::<BTreeSet<_>>(),
        known.collect::<BTreeSet<_>>(),
        "say where a new limit belongs"
    );
    // And each number in the page is one of these.
    let values: BTreeSet<String> = limits().iter().map(|(_, value, _)| value.to_string()).collect();
    let said = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| word.len() > 1);
    let strange: Vec<_> =
        said.filter(|word| word.bytes().all(|b| b.is_ascii_digit()) && !values.contains(*word)).collect();
    assert!(strange.is_empty(), "{strange:?}");
}

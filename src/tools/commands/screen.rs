//! Formats the replies to `status`, `members`, `events`, `ping` and `join`.

use core::time::Duration;

use super::table::{Table, Tone, WIDTH, wrap};
use crate::control::{
    App, Counters, EventLine, Handler, Joined, Members, NOT_SERVED, Pinged, Status, Word, by,
};
use crate::delivery::{Phase, Where};
use crate::membership::State;
use crate::safety::hand_over::Protection;
use crate::text::{alike, columns, duration, shortened, visible};

/// The most servers, apps and handlers together that plain `status` lists. If there are more, it only counts them.
const ROWS_MAX: usize = 16;
/// The columns that are left for the names of a site's servers, beside the longest name of an app.
const NAMES_WIDTH_MAX: usize = 30;

/// Lists the members. A star marks this node.
pub fn members(members: &Members, colour: bool) -> String {
    let mut table = Table::new(&["NAME", "ADDRESS", "STATE", "SINCE", "APPS, TAGS", "VERSION"]);
    let mut blocked: Vec<String> = Vec::new();
    for member in &members.members {
        let (name, address, state) = (&member.name, &member.address, &member.state);
        let mut runs: Vec<String> = Vec::new();
        for app in &member.apps {
            runs.push([&app.name, "=", &state_text(&app.state, app.forced)].concat());
        }
        if runs.len() > alike::LISTED_MAX {
            runs = vec![counted(&runs)];
        }
        for maint in &member.maint {
            runs.push([&maint.apps, "=maint by ", &maint.held_by].concat());
        }
        // A Serf agent has tags instead.
        if member.version.is_none() {
            for (name, value) in member.tags.iter() {
                runs.push([name, "=", value].concat());
            }
        }
        table.row(&[&[name.as_str(), if member.is_self { " *" } else { "" }].concat(), address]);
        if member.udp_blocked {
            table.toned(&[&**state, " (no UDP)"].concat(), Tone::Warning);
            blocked.push([name, " (", address, ")"].concat());
        } else {
            table.word(state);
        }
        let version = member.version.as_deref().unwrap_or("-");
        table.row(&[&secs(member.since_secs), or_dash(&runs.join(" ")), version]);
    }
    let mut out = table.render(colour);
    if !blocked.is_empty() {
        let text = format!(
            "UDP to or from {} is blocked. Open that UDP port in all firewalls between the two servers, in \
             both directions, and test with `picored ping`.",
            blocked.join(", ")
        );
        paragraph(&mut out, &text);
    }
    out
}

/// Lists the ping results, followed by advice for each problem.
pub fn pinged(all: &[Pinged], colour: bool) -> String {
    if all.is_empty() {
        return "there is no other member to ping\n".into();
    }
    let mut table = Table::new(&["NAME", "STATE", "UDP", "INDIRECT", "TCP"]);
    for pinged in all {
        let via = pinged.via.as_deref().map_or(String::new(), |via| [" via ", via].concat());
        table.cell(&pinged.node);
        table.word(&pinged.state);
        answer(&mut table, pinged.udp_ms, "");
        // Without relays, no indirect ping was sent.
        match pinged.relays[..] {
            [] => table.cell("-"),
            _ => answer(&mut table, pinged.indirect_ms, &via),
        }
        answer(&mut table, pinged.tcp_ms, "");
    }
    let mut out = table.render(colour);
    let problems = all.iter().filter_map(|pinged| pinged.problem.as_deref());
    problems.for_each(|problem| paragraph(&mut out, problem));
    out
}

fn answer(table: &mut Table, ms: Option<f64>, via: &str) {
    match ms {
        Some(ms) => table.toned(&[&three_digits(ms), " ms", via].concat(), Tone::Good),
        None => table.toned("no answer", Tone::Bad),
    }
}

/// Formats a time with about three significant digits.
fn three_digits(ms: f64) -> String {
    // Integer arithmetic avoids linking several kilobytes of float formatting.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let whole = |times: f64| (ms * times).round_ties_even() as u64;
    match ms {
        ..10.0 => format!("{}.{:02}", whole(100.0) / 100, whole(100.0) % 100),
        10.0..100.0 => format!("{}.{}", whole(10.0) / 10, whole(10.0) % 10),
        _ => whole(1.0).to_string(),
    }
}

pub fn joined(tried: &Joined) -> String {
    let target = visible(&tried.target);
    match tried.why.as_deref() {
        _ if tried.joined => [&*target, ": joined\n"].concat(),
        why => [&*target, ": not joined: ", &*visible(why.unwrap_or("no answer")), "\n"].concat(),
    }
}

/// Formats an event. It is wrapped between words on a terminal, and is otherwise one line, for programs such as grep.
pub fn event(event: &EventLine, is_terminal: bool, colour: bool) -> String {
    let tone = Tone::from(&event.level);
    let (time, name) = (visible(or_dash(&event.time)), visible(&event.event));
    let level = tone.paint(&padded(&visible(&event.level), 5), colour);
    let message = visible(&event.message);
    if !is_terminal {
        return [&time, " ", &level, " ", &padded(&name, 16), " ", &message, "\n"].concat();
    }
    let time = time.split_once('.').map_or(time.to_string(), |(seconds, _)| [seconds, "Z"].concat());
    let indent = columns(&time) + " error ".len();
    let lines = wrap(&[&name, ": ", &*message].concat(), WIDTH.saturating_sub(indent));
    [&time, " ", &level, " ", &lines.join(&["\n", &" ".repeat(indent)].concat()), "\n"].concat()
}

/// Formats `status`, with the most urgent information first. The first line is the summary for Nagios.
pub fn status(status: &Status, verbose: bool, colour: bool) -> String {
    let mut out = String::new();
    let tone = match status.code {
        0 => Tone::Good,
        1 => Tone::Warning,
        _ => Tone::Bad,
    };
    push_line(&mut out, &tone.paint(&first_line(&status.summary), colour));
    // An older daemon lists no servers.
    let is_healthy = status.problems.is_empty() && !status.servers.is_empty();
    if !verbose && is_healthy && status.apps.len() <= alike::LISTED_MAX {
        return healthy(out, status, colour);
    }
    if !verbose && status.servers.len() + status.apps.len() + status.handlers.len() > ROWS_MAX {
        return overview(out, status);
    }
    let problems = &status.problems;
    if problems.len() > 1 {
        problems.iter().for_each(|problem| labelled(&mut out, "  !", problem));
    }
    servers(&mut out, status, colour);
    apps(&mut out, status, verbose, colour);
    overrides(&mut out, status, colour);
    handlers(&mut out, status, verbose, colour);
    cluster(&mut out, status);
    if verbose && let Some(counters) = &status.counters {
        traffic(&mut out, counters);
    }
    process(&mut out, status, verbose);
    out
}

/// Appends the short form for a cluster without problems: one line for each site, and a few for the cluster.
fn healthy(mut out: String, status: &Status, colour: bool) -> String {
    let mut table = Table::new(&["APP", "HERE", "SITE", "PUBLISHED"]);
    for app in &status.apps {
        table.cell(&app.name);
        table.word(&app.state);
        table.toned(or_dash(&app.site), Tone::from(&app.site));
        table.cell(&published_text(status, app));
    }
    if !status.apps.is_empty() {
        add(&mut out, &table, colour);
    }

    push_line(&mut out, "");
    node(&mut out, status);
    let checks: Vec<String> = status.apps.iter().map(|app| [&app.name, " ", &app.summary].concat()).collect();
    labelled(&mut out, "checks", &counted(&checks));
    hand_over(&mut out, status);
    copies(&mut out, status);
    labelled(&mut out, "servers", &takeover_text(status));
    let witnesses = status.witness.as_ref().map(|count| format!("; {count} witnesses answer"));
    labelled(&mut out, "quorum", &(quorum_text(status) + &witnesses.unwrap_or_default()));
    footer(&mut out, status);
    out
}

/// Names the published servers, or counts them if that would take a second line. Then names those that are held out.
fn published_text(status: &Status, app: &App) -> String {
    let published = status.servers.iter().filter(|server| server.published.contains(&app.name));
    let names: Vec<&str> = published.map(|server| &*server.node).collect();
    let mut text = or_dash(&names.join(", ")).to_owned();
    if columns(&text) > NAMES_WIDTH_MAX {
        text = format!("{} of {} servers", names.len(), app.instances.len());
    }

    let held = app.instances.iter().filter(|instance| instance.held_out);
    let held: Vec<String> = held.map(|instance| instance.node.clone()).collect();
    if held.is_empty() { text } else { format!("{text}; held out: {}", alike::few(&held)) }
}

fn takeover_text(status: &Status) -> String {
    let mut entries = Vec::new();
    for server in &status.servers {
        let ability = match server.takes_over {
            Some(true) if server.is_retested => "can take over",
            Some(true) => "can take over (not tested)",
            Some(false) => "cannot take over",
            None => &server.state,
        };
        entries.push([&server.node, " ", ability].concat());
    }
    counted(&entries)
}

/// Lists what is wrong in a large cluster, and counts the rest. Overrides and safety rules are among the problems.
fn overview(mut out: String, status: &Status) -> String {
    if status.problems.len() > 1 {
        list(&mut out, "  !", &problem_groups(status), 9);
    }
    cluster(&mut out, status);
    let sites: Vec<String> =
        status.apps.iter().map(|app| [&app.name, " ", or_dash(&app.site)].concat()).collect();
    labelled(&mut out, "sites", &counted(&sites));
    list(&mut out, "server", &server_groups(status), 19);
    footer(&mut out, status);
    out
}

/// Groups the servers that are in the same state.
fn server_groups(status: &Status) -> Vec<alike::Group> {
    let mut groups = Vec::new();
    for server in &status.servers {
        let mut state =
            format!("{}; {}; {} published", &*server.state, counted(&server.apps), server.published.len());
        if server.obstacle.is_some() {
            state += "; cannot take over: ";
        }
        let obstacle = server.obstacle.as_deref().unwrap_or_default();
        alike::add(&mut groups, &state, &server.node, &[&server.node, ": ", &state, obstacle].concat());
    }
    groups
}

/// Groups the problems that differ only in a name. A group is about many apps on one server, or many servers with one app.
fn problem_groups(status: &Status) -> Vec<alike::Group> {
    let nodes = Vec::from_iter(status.servers.iter().map(|server| &*server.node));
    let mut names = Vec::from_iter(status.apps.iter().map(|app| &*app.name));
    names.extend(status.handlers.iter().map(|handler| &*handler.name));
    // Problems that differ only in one of the `merged` names form a group, unless they name different ones of `kept_apart`.
    // With many apps, "shop is down on par1" and "blog is down on par1" share a line. With few, the servers are merged.
    let (merged, kept_apart) =
        if status.apps.len() > alike::LISTED_MAX { (names, nodes) } else { (nodes, names) };

    let mut groups = Vec::new();
    for problem in &status.problems {
        let first_of = |names: &[&str]| alike::words(problem).into_iter().find(|word| names.contains(word));
        match first_of(&merged) {
            Some(name) => {
                let key = alike::pattern(problem, &merged) + first_of(&kept_apart).unwrap_or_default();
                alike::add(&mut groups, &key, name, problem);
            }
            None => alike::add(&mut groups, problem, "-", problem),
        }
    }
    groups
}

/// Counts the handlers, and points to `-v`.
fn footer(out: &mut String, status: &Status) {
    let phase = |handler: &Handler| [&handler.name, " ", phase_text(&handler.phase)].concat();
    let phases: Vec<String> = status.handlers.iter().map(phase).collect();

    labelled(out, "handlers", &counted(&phases));
    labelled(out, "picored", &[&status.version, "; `picored status -v` lists everything"].concat());
}

/// Appends a line for each group. Once `out` has `lines` lines, it ends with "and more".
fn list(out: &mut String, label: &str, groups: &[alike::Group], lines: usize) {
    for group in groups {
        if out.lines().count() >= lines {
            return labelled(out, label, "and more");
        }
        labelled(out, label, &alike::line(group));
    }
}

/// Sums up entries that consist of a name and a state, as in `63 up, shop down`.
fn counted(entries: &[String]) -> String {
    let (mut states, mut parts) = (Vec::new(), Vec::new());
    for entry in entries {
        let (name, state) = entry.split_once([' ', '=']).unwrap_or_default();
        alike::add(&mut states, &alike::pattern(state, &[name]), name, state);
    }
    for alike::Group { names, text, .. } in states {
        let name_or_count = if names.len() == 1 { names.concat() } else { names.len().to_string() };
        parts.push(format!("{name_or_count} {text}"));
    }
    shortened(or_dash(&parts.join(", ")), 2 * WIDTH).into()
}

/// Makes the text safe as a plugin's first line. It replaces `|`, which Nagios would read as the start of performance
/// data.
pub fn first_line(text: &str) -> String {
    visible(text).replace('|', "¦")
}

fn servers(out: &mut String, status: &Status, colour: bool) {
    let mut table = Table::new(&["SERVER", "STATE", "APPS", "PUBLISHED", "CAN TAKE OVER"]);
    for server in &status.servers {
        table.cell(&server.node);
        table.word(&server.state);
        table.cell(or_dash(&server.apps.join(", ")));
        match &server.published[..] {
            [] => table.cell("no"),
            [_] if server.apps.len() == 1 => table.toned("yes", Tone::Good),
            apps => table.toned(&apps.join(", "), Tone::Good),
        }
        match (server.takes_over, &server.obstacle) {
            (_, Some(obstacle)) => table.toned(&["no: ", obstacle].concat(), Tone::Bad),
            (Some(_), None) if server.is_retested => table.toned("yes", Tone::Good),
            (Some(_), None) => table.cell("yes (not tested)"),
            (None, None) => table.cell("-"),
        }
    }
    // An older daemon lists none.
    if !status.servers.is_empty() {
        add(out, &table, colour);
    }
}

fn cluster(out: &mut String, status: &Status) {
    push_line(out, "");
    node(out, status);
    let members = &status.members;
    let mut counts = Vec::new();
    for (state, count) in members.by_state() {
        if count > 0 || state == State::Alive {
            counts.push(format!("{count} {state}"));
        }
    }
    labelled(out, "members", &format!("{} known: {}", members.known, counts.join(", ")));
    labelled(out, "quorum", &quorum_text(status));
    if let Some(witness) = &status.witness {
        labelled(out, "witness", &[witness, " answer"].concat());
    }
    hand_over(out, status);
    copies(out, status);
    safety(out, status.waiting.as_deref());
}

/// Appends the line about the hand-over. It is left out while no site's web server includes picored's file.
fn hand_over(out: &mut String, status: &Status) {
    let any = |protection: Protection| status.apps.iter().any(|app| app.hand_over == protection);
    let has_fault = any(Protection::Partly) || any(Protection::Broken);

    if has_fault || any(Protection::On) {
        let sites = Vec::from_iter(status.apps.iter().map(|app| [&app.name, " ", &*app.hand_over].concat()));
        let advice = if has_fault { "; see `picored doctor`" } else { "" };
        labelled(out, "visitors", &format!("hand-over: {}{advice}", counted(&sites)));
    }
}

/// Appends the ages of the standbys' copies, the oldest first.
fn copies(out: &mut String, status: &Status) {
    let mut ages = Vec::new();
    for app in &status.apps {
        ages.extend(app.instances.iter().filter_map(|one| Some((one.copy_age_secs?, &app.name, &one.node))));
    }
    ages.sort_unstable_by(|a, b| b.cmp(a));

    let texts =
        Vec::from_iter(ages.iter().map(|(age, app, node)| format!("{app} on {node} is {} old", secs(*age))));
    if !texts.is_empty() {
        labelled(out, "copy", &alike::few(&texts));
    }
}

fn node(out: &mut String, status: &Status) {
    labelled(out, "node", &[&status.node, " at ", &status.address, ", cluster ", &status.cluster].concat());
}

fn quorum_text(status: &Status) -> String {
    let Some(quorum) = &status.quorum else { return "not checked".into() };
    let has = if quorum.has { "yes" } else { "no" };
    format!("{has}: {} of {} alive", quorum.alive, quorum.electorate)
}

fn process(out: &mut String, status: &Status, verbose: bool) {
    push_line(out, "");
    let uptime = secs(status.uptime_secs);
    labelled(out, "picored", &[&status.version, ", ", &status.phase, " for ", &uptime].concat());
    if !verbose {
        return;
    }
    let rss = match status.rss_kib {
        0 => "RSS not known".into(),
        rss => format!("RSS {rss} KiB"),
    };
    labelled(out, "process", &format!("{rss}, {} descriptors", status.descriptors));
    let late = &status.loop_late;
    let often = match late.count {
        0 => String::new(),
        count => format!("; {count} times more than 2 s"),
    };
    let (recent, most) = (late.recent_max_ms, late.max_ms);
    let late = format!("longest delay {recent} ms in the last minutes, {most} ms since the start{often}");
    labelled(out, "loop", &late);
    if status.health_score > 0 {
        labelled(out, "health", &format!("{} of 7 (0 is best)", status.health_score));
    }
}

/// Appends a line that says whether the safety rules let this node make changes.
pub fn safety(out: &mut String, waiting: Option<&str>) {
    match waiting {
        Some(why) => labelled(out, "safety", &["this node makes no changes: ", why].concat()),
        None => labelled(out, "safety", "this node may make changes"),
    }
}

/// Marks a forced state with `!`.
fn state_text(state: &str, forced: bool) -> String {
    [state, if forced { "!" } else { "" }].concat()
}

fn apps(out: &mut String, status: &Status, verbose: bool, colour: bool) {
    if status.apps.is_empty() {
        return;
    }
    let mut table = Table::new(&["APP", "HERE", "FOR", "CHECKS", "SITE", "WANTED ADDRESSES"]);
    for app in &status.apps {
        table.cell(&app.name);
        table.toned(&state_text(&app.state, app.forced), Tone::from(&app.state));
        let age = if app.state == NOT_SERVED { "-".into() } else { secs(app.since_secs) };
        table.row(&[&age, &app.summary]);
        table.toned(or_dash(&app.site), Tone::from(&app.site));
        table.cell(&match app.publish.as_deref() {
            None => "-".into(),
            Some([]) => "nothing".into(),
            Some(addresses) => addresses.join(" "),
        });
    }
    add(out, &table, colour);
    for app in &status.apps {
        if let Some(guard) = &app.guard {
            labelled(out, "  safety", &[&app.name, ": ", guard].concat());
        }
    }
    if verbose {
        instances(out, status, colour);
        checks(out, status, colour);
    }
}

fn overrides(out: &mut String, status: &Status, colour: bool) {
    let mut table = Table::new(&["OVERRIDE", "NODE", "STATE", "ENDS IN", "SET BY", "REASON"]);
    for entry in &status.overrides {
        let set_by = [by::name(&entry.by).unwrap_or("-"), ", ", &secs(entry.since_secs), " ago"].concat();
        table.row(&[entry.app.as_deref().unwrap_or("all apps"), &entry.node]);
        table.word(&entry.state);
        let ends_in = match entry.for_secs {
            Some(left) if !entry.failed => secs(left),
            _ => "never".into(),
        };
        table.row(&[&ends_in, &set_by, &entry.reason]);
    }
    if !status.overrides.is_empty() {
        add(out, &table, colour);
    }
}

fn instances(out: &mut String, status: &Status, colour: bool) {
    let mut table = Table::new(&["APP", "NODE", "MEMBER", "STATE", "VERDICT", "WANTED", "ADDRESSES"]);
    for app in &status.apps {
        for instance in &app.instances {
            let mut state = state_text(&instance.state, instance.forced);
            if let Some(strain) = &instance.strain {
                state = [&state, " (", strain, ")"].concat();
            }
            if let Some(by) = &instance.withdrawn_by {
                state = [&state, " (maint by ", by, ")"].concat();
            }
            table.row(&[&app.name, &instance.node]);
            table.word(&instance.member);
            table.toned(&state, Tone::from(&instance.state));
            table.row(&[if instance.verdict.is_empty() { "-" } else { &instance.verdict }]);
            table.row(&[if instance.published { "yes" } else { "no" }, &instance.addrs.join(" ")]);
        }
    }
    add(out, &table, colour);
}

fn checks(out: &mut String, status: &Status, colour: bool) {
    let mut table = Table::new(&["APP", "CHECK", "STATE", "IN A ROW", "LAST", "AGE"]);
    for app in &status.apps {
        for check in &app.checks {
            let row = match (check.passes, check.fails) {
                (0, 0) => "-".to_owned(),
                (0, fails) => format!("{fails} failed"),
                (passes, _) => format!("{passes} passed"),
            };
            let age = check.last_secs_ago.map_or("-".into(), secs);
            table.row(&[&app.name, &check.target]);
            table.word(&check.state);
            table.row(&[&row, check.last.as_deref().unwrap_or("-"), &age]);
        }
    }
    add(out, &table, colour);
}

fn handlers(out: &mut String, status: &Status, verbose: bool, colour: bool) {
    if status.handlers.is_empty() {
        return;
    }
    let mut table = Table::new(match verbose {
        true => &["HANDLER", "APP", "MODE", "RUNS ON", "PHASE", "LAST RUN HERE"],
        false => &["HANDLER", "APP", "RUNS ON", "PHASE", "LAST OUTPUT"],
    });
    for handler in &status.handlers {
        let nobody = if handler.place == Where::One { "nobody" } else { "each" };
        table.row(&[&handler.name, handler.app.as_deref().unwrap_or("-")]);
        if verbose {
            table.cell(&[&*handler.mode, "/", &handler.place].concat());
        }
        table.cell(handler.runner.as_deref().unwrap_or(nobody));
        table.toned(phase_text(&handler.phase), Tone::from(&handler.phase));
        match verbose {
            true => last_run(&mut table, handler),
            false => table.cell(handler.said.as_deref().unwrap_or("-")),
        }
    }
    add(out, &table, colour);
    for handler in &status.handlers {
        let job = match &handler.app {
            Some(app) => format!("{} for {app}", handler.name),
            None => handler.name.clone(),
        };
        if verbose && let Some(said) = &handler.said {
            labelled(out, "  output", &format!("{job}: {said}"));
        }
        if let Some(waits) = &handler.waits {
            labelled(out, "  note", &format!("{job}: {waits}"));
        }
    }
    if !verbose {
        return;
    }
    for handler in &status.handlers {
        let output = handler.last_run.as_ref().and_then(|run| run.output.as_deref()).unwrap_or_default();
        if !output.is_empty() {
            push_line(out, "");
            push_line(out, &[&visible(&handler.name), " printed:"].concat());
            output.lines().for_each(|line| indented(out, line));
        }
    }
}

pub fn phase_text(phase: &Word<Phase>) -> &str {
    if *phase == Phase::StandsBack { "failed here" } else { phase }
}

fn last_run(table: &mut Table, handler: &Handler) {
    let Some(run) = &handler.last_run else { return table.cell("never") };
    let Some(ended) = run.ended_secs_ago else {
        return table.cell(&["for ", &secs(run.started_secs_ago)].concat());
    };
    let mut when = format!("{} ago", secs(ended));
    if let Some(ms) = run.took_ms {
        when += &format!(", took {}", duration(Duration::from_millis(ms)));
    }
    if run.ok {
        return table.toned(&format!("ok {when}"), Tone::Good);
    }
    let row = match handler.failures_in_a_row {
        0 | 1 => String::new(),
        times => format!(", {times} in a row"),
    };
    let exit = run.exit.as_deref().unwrap_or("failed");
    table.toned(&format!("{exit} {when}{row}"), Tone::Bad);
}

fn traffic(out: &mut String, counters: &Counters) {
    push_line(out, "");
    let Counters { packets_in, packets_out, bytes_in, bytes_out, .. } = counters;
    let packets = format!("{packets_in} in ({bytes_in} bytes), {packets_out} out ({bytes_out} bytes)");
    labelled(out, "packets", &packets);
    labelled(out, "streams", &format!("{} in, {} out", counters.streams_in, counters.streams_out));
    let bad: Vec<String> = counters.bad.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    labelled(out, "bad", &bad.join(", "));
    let refused = format!("source not allowed {}, at a limit {}", counters.not_allowed, counters.refused);
    labelled(out, "refused", &refused);
    labelled(out, "not sent", &counters.send_errors.to_string());
}

/// Appends a label and its wrapped text.
pub fn labelled(out: &mut String, mut label: &str, text: &str) {
    const LABEL: usize = 10;
    for line in wrap(&visible(text), WIDTH - LABEL) {
        push_line(out, [&padded(label, LABEL), &*line].concat().trim_end());
        label = "";
    }
}

/// Like [`labelled`], if there is a text.
pub fn optional(out: &mut String, label: &str, text: Option<&String>) {
    if let Some(text) = text {
        labelled(out, label, text);
    }
}

/// Pads `text` with spaces to `width` columns.
pub fn padded(text: &str, width: usize) -> String {
    let missing = width.saturating_sub(columns(text));
    [text, &" ".repeat(missing)].concat()
}

pub fn push_line(out: &mut String, line: &str) {
    out.push_str(line);
    out.push('\n');
}

/// Appends an indented line of untrusted text.
pub fn indented(out: &mut String, line: &str) {
    out.push_str("  ");
    push_line(out, &visible(line));
}

/// Appends an empty line and the table.
fn add(out: &mut String, table: &Table, colour: bool) {
    out.push('\n');
    out.push_str(&table.render(colour));
}

/// Appends an empty line and the wrapped text.
fn paragraph(out: &mut String, text: &str) {
    out.push('\n');
    wrap(&visible(text), WIDTH).iter().for_each(|line| push_line(out, line));
}

/// Returns `-` for an empty cell.
pub fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

fn secs(secs: u64) -> String {
    duration(Duration::from_secs(secs))
}

#[cfg(test)]
mod tests;

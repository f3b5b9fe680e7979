//! Formats the replies to `why`, `sync`, `test-handler`, `reload` and the simple commands.

use core::time::Duration;

use super::screen::{indented, labelled, optional, or_dash, padded, phase_text, push_line, safety};
use super::table::{Table, Tone};
use crate::control::{Done, Reloaded, Synced, TestResult, Why, WhyApp, WhyJob};
use crate::text::{duration, visible};

/// Lists each app with its addresses, its active safety rule and its handlers. `answers` has what DNS says, for each app.
pub fn why(why: &Why, answers: &[Vec<String>], colour: bool) -> String {
    let mut out = String::new();
    // `waiting` says why this node may make no changes, and `short` what the daemon has left out of a long reply.
    safety(&mut out, why.waiting.as_deref());
    optional(&mut out, "note", why.short.as_ref());
    for (index, app) in why.apps.iter().enumerate() {
        why_app(&mut out, app, answers.get(index).map_or(&[], Vec::as_slice), colour);
    }
    if why.apps.is_empty() {
        push_line(&mut out, "there is no app in the configuration");
    }
    out
}

/// Appends one app's part of `why`: the table of its addresses, and the labelled lines below it.
fn why_app(out: &mut String, app: &WhyApp, answers: &[String], colour: bool) {
    push_line(out, "");
    push_line(out, &[&*visible(&app.name), if app.not_served { " (not served here)" } else { "" }].concat());
    labelled(out, "  site", &app.site);
    let mut table = Table::new(&["ADDRESS", "NODE", "WANTED", "PUBLISHED", "WHY"]);
    for address in &app.addresses {
        table.row(&[&address.address, or_dash(&address.node)]);
        // `publish` says whether the address is in the desired set, and `shown` whether it is in the published set.
        yes_or_no(&mut table, address.publish);
        yes_or_no(&mut table, address.shown);
        table.cell(&address.why);
    }
    if app.addresses.is_empty() {
        push_line(out, "no member serves this app");
    } else {
        out.push_str(&table.render(colour));
    }
    for answer in answers {
        labelled(out, "  DNS", answer);
    }
    optional(out, "  safety", app.guard.as_ref());
    if let Some(primary) = &app.primary {
        labelled(out, "  primary", primary);
    }
    optional(out, "  next", app.advice.as_ref());
    // `holds` is the answer of `picored holds`: whether the app is active on this server.
    if let Some(holds) = app.holds {
        labelled(out, "  active", if holds { "yes, on this server" } else { "not on this server" });
    }
    for job in &app.jobs {
        why_job(out, job);
    }
}

/// Appends the lines about one handler of an app: where it runs, what it waits for, and what it last said.
fn why_job(out: &mut String, job: &WhyJob) {
    let mut text = job.handler.clone();
    if let Some(runner) = &job.runner {
        text += &format!(", runner {runner}");
    }
    text += &format!(", {}", phase_text(&job.phase));
    if let Some(waits) = &job.waits {
        text += &format!(": {waits}");
    }
    labelled(out, "  handler", &text);
    optional(out, "  output", job.said.as_ref());
}

fn yes_or_no(table: &mut Table, value: Option<bool>) {
    match value {
        Some(true) => table.toned("yes", Tone::Good),
        Some(false) => table.toned("no", Tone::Bad),
        None => table.toned("?", Tone::Warning),
    }
}

/// Formats the reply to `sync`: for each job, the desired set and the changes. `dry_runs` is empty, or holds the result
/// of a dry run for each job.
pub fn synced(synced: &Synced, dry_runs: &[String], colour: bool) -> String {
    let mut out = String::new();
    for (index, job) in synced.jobs.iter().enumerate() {
        // `here` says whether this node runs the handler.
        let tone = if job.here { Tone::Good } else { Tone::Warning };
        let [handler, app, text] = [&job.handler, &job.app, &job.text].map(|text| visible(text));
        push_line(&mut out, &tone.paint(&[&handler, " for ", &app, ": ", &*text].concat(), colour));
        let set = job.publish.as_deref().map_or("none".into(), listed);
        labelled(&mut out, "  wanted", &set);
        labelled(&mut out, "  add", &listed(&job.add));
        // `removes_unknown` is set if the published set is unknown, so that the run removes all other addresses. It
        // lists the absent servers whose addresses may be among them.
        let remove = match job.removes_unknown.as_deref() {
            None => listed(&job.remove),
            Some([]) => "any other address that is published".into(),
            Some(absent) => format!("any other address that is published, such as {}", listed(absent)),
        };
        labelled(&mut out, "  remove", &remove);
        // `said` is what the handler last said that it changed, or why it fails.
        optional(&mut out, "  before", job.said.as_ref());
        optional(&mut out, "  safety", job.guard.as_ref());
        optional(&mut out, "  records", dry_runs.get(index));
    }
    out
}

fn listed(addresses: &[String]) -> String {
    if addresses.is_empty() { "nothing".into() } else { addresses.join(" ") }
}

/// Shows the handler's input and output without wrapping their lines.
pub fn test_result(result: &TestResult, colour: bool) -> String {
    let mut out = String::new();
    labelled(&mut out, "handler", &result.handler);
    labelled(&mut out, "program", &result.argv.join(" "));
    optional(&mut out, "user", result.user.as_ref());
    push_line(&mut out, "environment");
    for (name, value) in &result.env {
        push_line(&mut out, &["  ", &*visible(name), "=", &*visible(value)].concat());
    }
    block(&mut out, "standard input", &result.stdin);
    block(&mut out, "output", &result.output);
    let tone = if result.succeeded { Tone::Good } else { Tone::Bad };
    let took = duration(Duration::from_millis(result.took_ms));
    let (exit, meaning) = (visible(&result.exit), visible(&result.meaning));
    let text = tone.paint(&[&exit, " after ", &took, " (", &*meaning, ")"].concat(), colour);
    // This is a labelled line, whose label takes 10 columns. `labelled` would escape the codes for the colour.
    push_line(&mut out, &[padded("ended", 10), text].concat());
    out
}

/// Appends a heading, and the lines of `text` indented below it.
fn block(out: &mut String, name: &str, text: &str) {
    push_line(out, name);
    if text.trim().is_empty() {
        return push_line(out, "  nothing");
    }
    text.trim_end().lines().for_each(|line| indented(out, line));
}

/// Formats the reply to a simple command, which is one message.
pub fn done(done: &Done) -> String {
    visible(&done.message).into_owned() + "\n"
}

/// Says what a reload has changed, and what needs a restart.
pub fn reloaded(reloaded: &Reloaded) -> String {
    reloaded.sentences().iter().map(|line| visible(line) + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::Word;
    use crate::control::{SyncJob, WhyAddress};
    use crate::tools::commands::table::WIDTH;

    fn fits(text: &str) {
        let wide = text.lines().find(|line| line.chars().count() > WIDTH);
        assert_eq!(wide, None, "{text}");
        assert!(!text.contains('\x1b'), "{text}");
    }

    fn long_why() -> Why {
        let address = WhyAddress {
            flags: Vec::new(),
            strain: None,
            verdict: None,
            address: "2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff".into(),
            node: "amsterdam-with-a-long-name-1\x1b".into(),
            publish: Some(true),
            shown: None,
            why: "failed 3m ago, its last word: up; its endpoint answers (tried 4s ago)".into(),
        };
        let job = WhyJob {
            said: Some("www: removed A 192.0.2.1".into()),
            handler: "dns".into(),
            runner: Some("fra1".into()),
            phase: Word::other("debouncing"),
            waits: Some("for a moment".into()),
            records: vec![("fra1".into(), "i:41:00c0ffee".into()); 9],
        };
        let app = WhyApp {
            site: Word::other("degraded"),
            not_served: false,
            holds: None,
            primary: None,
            advice: None,
            name: "web".into(),
            guard: Some("only 1 of at least 2 up: nothing is removed".into()),
            addresses: vec![address],
            jobs: vec![job],
        };
        Why { node: "fra1".into(), waiting: None, blocked_by: None, short: None, apps: vec![app] }
    }

    #[test]
    fn why_is_complete_and_fits_the_screen() {
        let text = why(&long_why(), &[], false);
        fits(&text);
        for part in [
            "safety    this node may make changes",
            "\nweb\n  site    degraded\n",
            "\n  safety",
            "handler   dns, runner fra1, debouncing",
            "www: removed A 192.0.2.1",
        ] {
            let found = text.contains(part) || text.contains(&part.replacen("   ", " ", 1));
            assert!(found, "{part}\n{text}");
        }
        let none = why(&Why { waiting: Some("still settling".into()), ..Why::default() }, &[], false);
        assert_eq!(none, "safety    still settling\nthere is no app in the configuration\n");
    }

    #[test]
    fn sync_shows_the_addresses_and_the_runner() {
        let job = SyncJob {
            handler: "dns".into(),
            app: "web".into(),
            publish: Some(vec!["192.0.2.1".into(), "192.0.2.2".into()]),
            add: vec!["192.0.2.2".into()],
            text: "par1 runs it; say `picored sync dns` there".into(),
            ..SyncJob::default()
        };
        let text = synced(&Synced { dry_run: true, jobs: vec![job.clone(), job] }, &[], false);
        fits(&text);
        let one = "dns for web: par1 runs it; say `picored sync dns` there\n  wanted  192.0.2.1 192.0.2.2\n  \
                   add     192.0.2.2\n  remove  nothing\n";
        assert_eq!(text, format!("{one}{one}"));
    }

    #[test]
    fn a_handler_test_is_shown_with_control_characters_escaped() {
        let result = TestResult {
            handler: "dns".into(),
            argv: vec!["/bin/x".into(), "y".into()],
            env: vec![("KEY".into(), "********".into())],
            output: "one\ntwo\x1b[2J\n".into(),
            exit: "exit 1".into(),
            meaning: "failed: tried again later".into(),
            took_ms: 1_500,
            ..TestResult::default()
        };
        assert_eq!(
            test_result(&result, false),
            "handler   dns\nprogram   /bin/x y\nenvironment\n  KEY=********\nstandard input\n  nothing\noutput\n  one\n  \
             two\\u{1b}[2J\nended     exit 1 after 1s (failed: tried again later)\n"
        );
    }
}

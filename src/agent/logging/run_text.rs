//! The wording of the events about handlers' runs.

use core::time::Duration;

use crate::agent::logging::event_text::list;
use crate::agent::logging::events::{Event, TEXT_MAX, log_head};
use crate::agent::logging::names::LogEvent;
use crate::check::attempt::Exit;
use crate::control::Level;
use crate::delivery::{EventKind, Report, ReportKind};
use crate::limits::OUTPUT_MAX;
use crate::text::{cut, duration, printable};
use crate::time::Instant;

/// The event for what `delivery` reports about a handler.
pub fn of_report(now: Instant, report: &Report) -> Event {
    let event = |name: &str| of_report_kind(now, name, &report.what).with("handler", &report.handler);
    match &report.app {
        Some(app) => event(&format!("{} for {app}", report.handler)).with("app", app),
        None => event(&report.handler),
    }
}

/// The event without the fields `handler` and `app`. `name` is the subject of its sentence, such as `dns for web`.
fn of_report_kind(now: Instant, name: &str, kind: &ReportKind) -> Event {
    match kind {
        ReportKind::Started { reason, attempt, publish } => Event::info(
            now,
            LogEvent::HandlerStarted,
            format!("{name} started ({reason}, attempt {attempt})"),
        )
        .with("reason", reason)
        .with("attempt", &attempt.to_string())
        .with("addrs", &list(publish.iter())),
        ReportKind::Succeeded { took, last_line: printed } => {
            let text = with_output(format!("{name} succeeded after {}", duration(*took)), printed);
            Event::info(now, LogEvent::HandlerDone, text).with("took_ms", &took.as_millis().to_string())
        }
        ReportKind::Failed { exit, output, retry_in } => run_failed(now, name, exit, output, *retry_in),
        // The run has asked to be repeated later, which is no failure.
        ReportKind::Postponed { wait, last_line } => {
            let text = with_output(format!("{name} is postponed for {}", duration(*wait)), last_line);
            Event::info(now, LogEvent::HandlerPostponed, text)
        }
        // The name servers were asked whether they answer with the published set.
        ReportKind::Audited { fault: Some(fault) } => {
            Event::warn(now, LogEvent::DnsDiffers, format!("{name} succeeds, but {fault}"))
        }
        ReportKind::Audited { fault: None } => {
            Event::info(now, LogEvent::DnsAgrees, format!("the name servers no longer contradict {name}"))
        }
        // The handler's names have DNS records that it does not manage, and that get no failover.
        ReportKind::Unmanaged { records: Some(records) } => Event::warn(now, LogEvent::DnsDiffers, records),
        ReportKind::Unmanaged { records: None } => {
            Event::info(now, LogEvent::DnsAgrees, format!("{name} manages all addresses of its names again"))
        }
        ReportKind::TimedOut { after } => {
            let text = format!("{name} timed out after {}; terminating its process group", duration(*after));
            Event::warn(now, LogEvent::HandlerTimeout, text)
        }
        ReportKind::Paused { until } => paused(now, name, *until),
        ReportKind::Failing => {
            let text = format!("{name} keeps failing; whatever it updates may be out of date");
            Event::new(now, Level::Error, EventKind::HandlerFailing, text)
        }
        // The result of the periodic dry run.
        ReportKind::Retested { failure: Some(words) } => {
            let text = with_output(format!("the dry run of {name} fails"), words);
            Event::new(now, Level::Error, EventKind::RetestFailing, text)
        }
        ReportKind::Retested { failure: None } => {
            Event::info(now, EventKind::RetestRecovered, format!("the dry run of {name} passes again"))
        }
        ReportKind::Dropped { count } => {
            Event::warn(now, LogEvent::HandlerDropped, format!("{name} missed events: {count} dropped"))
                .with("count", &count.to_string())
        }
        ReportKind::Waits(waiting) => Event::info(now, LogEvent::HandlerWaits, format!("{name}: {waiting}")),
        ReportKind::Overlapped { with } => {
            let text = format!("{name}: a run on {with} overlapped with another run; it will run once more");
            Event::warn(now, LogEvent::HandlerOverlap, text).with("node", with)
        }
        ReportKind::Differs { with } => {
            let text = format!(
                "{name}: {with} published different addresses than this node would; compare the \
                 configuration and `picored why` on both"
            );
            Event::warn(now, LogEvent::HandlerDiffers, text).with("node", with)
        }
    }
}

fn run_failed(now: Instant, name: &str, exit: &Exit, output: &str, retry_in: Option<Duration>) -> Event {
    let next = match retry_in {
        Some(wait) => format!("retrying in {}", duration(wait)),
        None => "no retry on this node".into(),
    };
    let exit = exit.to_string();
    let text = with_output(format!("{name} failed with {exit}, {next}"), last_line(output));
    Event::warn(now, LogEvent::HandlerFailed, text).with("exit", &exit)
}

/// This node leaves the handler to the other nodes until `until`. `None` means until a reload.
fn paused(now: Instant, name: &str, until: Option<Instant>) -> Event {
    let text = match until {
        Some(until) => format!("{name} is paused on this node for {}", duration(until.since(now))),
        None => format!("{name} is disabled on this node until `picored reload`"),
    };
    Event::warn(now, LogEvent::HandlerStandsBack, text)
}

/// Appends a run's output to `text`. Long output is cut in the middle, because its start names the error and its end
/// names the changed records.
fn with_output(text: String, printed: &str) -> String {
    const CUT: &str = "… (cut) …";
    if printed.is_empty() {
        return text;
    }
    let room = TEXT_MAX.saturating_sub(text.len() + ": ".len());
    match printed.len() <= room {
        true => format!("{text}: {printed}"),
        false => {
            let half = room.saturating_sub(CUT.len()) / 2;
            let start = cut(printed, half);
            // The last `half` bytes, from the first character that begins within them.
            let end = (printed.len() - half..).find_map(|at| printed.get(at..)).unwrap_or_default();
            // Cut between words, because a truncated address looks like a different one.
            let start = start.rsplit_once(' ').map_or(start, |(words, _)| words);
            let end = end.split_once(' ').map_or(end, |(_, words)| words);
            format!("{text}: {start}{CUT}{end}")
        }
    }
}

/// Returns the run's output if `event` holds only a part of it, so that the log can have the rest.
pub fn output_of<'r>(report: &'r Report, event: &Event) -> Option<(Level, &'r str)> {
    match &report.what {
        ReportKind::Failed { output, .. } if !event.text.contains(output.trim()) => {
            Some((Level::Warn, cut(output, OUTPUT_MAX)))
        }
        ReportKind::Succeeded { last_line: printed, .. } if !event.text.contains(&**printed) => {
            Some((Level::Info, printed))
        }
        _ => None,
    }
}

/// Formats the result of [`output_of`] as a single log line.
pub fn output_line(report: &Report, output: &str) -> String {
    let head = log_head(LogEvent::HandlerOutput.into(), &mut [("handler", &*report.handler)].into_iter());
    format!("{head}: {}", printable(output.trim_end()))
}

/// `picored test-handler` has started. `sends` is set if the handler is to send a real message, instead of making a dry
/// run.
pub fn test_started(now: Instant, handler: &str, sends: bool) -> Event {
    let how = if sends { "a real message" } else { "PICORED_DRY_RUN=1" };
    Event::info(now, LogEvent::HandlerTest, format!("testing {handler} with {how}")).with("handler", handler)
}

pub fn test_ended(now: Instant, handler: &str, exit: &Exit) -> Event {
    let exit = exit.to_string();
    Event::info(now, LogEvent::HandlerTest, format!("the test of {handler} ended with {exit}"))
        .with("handler", handler)
        .with("exit", &exit)
}

fn last_line(output: &str) -> &str {
    output.trim().lines().next_back().unwrap_or_default().trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_run_shows_its_last_line_and_the_log_gets_all() {
        let what =
            ReportKind::Failed { exit: Exit::Code(2), output: "a\nb: refused\n".into(), retry_in: None };
        let report = Report { handler: "dns".into(), app: Some("web".into()), what };
        let event = of_report(Instant::ZERO, &report);
        assert_eq!(
            event.log_line(),
            "event=handler-failed exit=\"exit 2\" handler=dns app=web: \
             dns for web failed with exit 2, no retry on this node: b: refused"
        );
        assert_eq!(output_of(&report, &event), Some((Level::Warn, "a\nb: refused\n")));
    }

    #[test]
    fn a_partly_failed_run_shows_its_changes_despite_long_output() {
        let changed = "Changes already made: www.example.com: added A 203.0.113.10";
        let output =
            format!("b.example.com: {}. {changed}", "its policy does not let this key write. ".repeat(20));
        let what = ReportKind::Failed { exit: Exit::Code(1), output: output.clone().into(), retry_in: None };
        let report = Report { handler: "dns".into(), app: Some("web".into()), what };
        let event = of_report(Instant::ZERO, &report);
        assert!(
            event.text.contains(": b.example.com: its policy") && event.text.ends_with(changed),
            "{}",
            event.text
        );
        assert_eq!(output_of(&report, &event), Some((Level::Warn, &*output)));
    }

    #[test]
    fn a_run_that_succeeded_shows_what_it_changed_and_the_log_gets_all_of_a_long_line() {
        let report = |printed: String| {
            let what = ReportKind::Succeeded { took: Duration::from_millis(645), last_line: printed.into() };
            Report { handler: "dns".into(), app: Some("web".into()), what }
        };
        let describe = |printed: &str| {
            let report = report(printed.into());
            let event = of_report(Instant::ZERO, &report);
            let logged = output_of(&report, &event).map(|(level, line)| (level, line.to_owned()));
            (event.text.to_string(), logged)
        };
        let printed = "www.example.com: removed AAAA 2001:db8::1";
        assert_eq!(describe(printed), (format!("dns for web succeeded after 645ms: {printed}"), None));
        assert_eq!(describe(""), ("dns for web succeeded after 645ms".into(), None));
        let long = "ä".repeat(2_000);
        let (shown, logged) = describe(&long);
        assert!(shown.contains("ä… (cut) …ä"), "{shown}");
        assert!((390..=TEXT_MAX).contains(&shown.len()), "{shown}");
        assert_eq!(logged, Some((Level::Info, long)));
    }
}

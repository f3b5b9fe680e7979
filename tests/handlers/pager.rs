//! What the webhook handler makes of grouped, planned and late events.

use serde_json::Value;

use crate::outages::{TITLES, grouped};
use crate::support::run;
use crate::webhook::{outage_post, with_hook};

#[test]
fn a_grouped_message_keeps_one_incident_for_each_subject() {
    with_hook(|hook, shell| {
        let subjects = "alarm\tapp-down\tweb\tpar1\tweb: par1 is down\nclosed\tnode-failed\t\tfra1\tfra1 is back\n\
            planned\tnode-failed\t\tnyc1\t\nover\tno-quorum\t\tosa1\tosa1 was unable to make changes";
        let mut handler = hook.handler(shell, "ok/topic", "pagerduty");
        handler.env("PICORED_SUBJECTS", subjects).env("PICORED_SUMMARY", "all of it");
        assert_eq!(run(&mut handler).0, 0);
        let post = |body: &Value| {
            let fields = [
                &body["event_action"],
                &body["payload"]["severity"],
                &body["dedup_key"],
                &body["payload"]["summary"],
            ];
            fields.map(|field| field.as_str().expect("text")).join(", ")
        };
        assert_eq!(
            hook.bodies().iter().map(post).collect::<Vec<_>>(),
            [
                "trigger, critical, picored tny app web par1, picored: web: par1 is down",
                "resolve, info, picored tny node fra1, picored: fra1 is back",
                "resolve, info, picored tny node nyc1, picored: all of it",
                "trigger, info, picored tny quorum osa1, picored: osa1 was unable to make changes",
                "resolve, info, picored tny quorum osa1, picored: osa1 was unable to make changes",
            ]
        );
    });
}

#[test]
fn an_alarm_that_is_planned_or_over_says_so_and_has_no_raised_priority() {
    with_hook(|hook, shell| {
        for (variable, title, priority) in [
            ("PICORED_PLANNED", "picored: app-down web nyc1, as planned", 3),
            ("PICORED_OVER", "picored: app-down web nyc1, over after 5s", 3),
            ("PICORED_ATTEMPT", "picored: app-down web nyc1", 4),
        ] {
            let mut handler = hook.handler(shell, "ok/topic", "ntfy");
            assert_eq!(run(handler.env(variable, "1").env("PICORED_DOWN_FOR", "5")).0, 0);
            let body = hook.bodies().pop().expect("a post");
            assert_eq!((&body["title"], &body["priority"]), (&title.into(), &priority.into()));
        }
    });
}

#[test]
fn the_title_is_short_and_the_message_has_the_rest() {
    with_hook(|hook, shell| {
        for (changes, title, rest) in TITLES {
            let body = outage_post(hook, shell, "ntfy", changes);
            assert_eq!(body["title"], title);
            assert!(body["message"].as_str().expect("text").contains(rest), "{body}");
        }
        let (summary, text) = grouped();
        let body = outage_post(hook, shell, "ntfy", &[("PICORED_SUMMARY", summary), ("PICORED_TEXT", &text)]);
        assert_eq!(body["title"], format!("picored: {summary}"));
        assert!(body["message"].as_str().expect("text").starts_with(&text), "{body}");
    });
}

#[test]
fn a_certificate_has_its_own_incident() {
    with_hook(|hook, shell| {
        for (event, action) in [("certificate-expiring", "trigger"), ("certificate-renewed", "resolve")] {
            let body = outage_post(hook, shell, "pagerduty", &[("PICORED_EVENT", event)]);
            assert_eq!(
                [&body["event_action"], &body["dedup_key"]],
                [action, "picored tny certificate web nyc1"]
            );
        }
    });
}

#[test]
fn the_next_step_ends_even_a_message_that_is_cut() {
    with_hook(|hook, shell| {
        for lines in [1, 500] {
            let text = "web: par1 is down\n".repeat(lines) + "next step: Run this.";
            let changes =
                [("PICORED_SUMMARY", "down"), ("PICORED_TEXT", &text), ("PICORED_NEXT_STEPS", "Run this.")];
            let body = outage_post(hook, shell, "ntfy", &changes);
            let message = body["message"].as_str().expect("text");
            assert!(message.ends_with("in cluster tny\nnext step: Run this."), "{message}");
            assert!(message.len() < 4_096 && message.matches("Run this.").count() == 1, "{message}");
        }
    });
}

#[test]
fn a_long_grouped_text_is_cut_with_a_mark() {
    with_hook(|hook, shell| {
        let mut handler = hook.handler(shell, "ok/topic", "ntfy");
        handler.env("PICORED_SUMMARY", r"a\b").env("PICORED_TEXT", "web: par1 is down\n".repeat(500));
        assert_eq!(run(&mut handler).0, 0);
        let body = hook.bodies().pop().expect("a post");
        let message = body["message"].as_str().expect("text");
        assert!(
            message.len() < 4_096 && message.ends_with("[cut]\nsent by: fra1 in cluster tny"),
            "{message}"
        );
        assert_eq!(body["title"], r"picored: a\b");
    });
}

#[test]
fn discord_is_asked_to_confirm_the_message() {
    with_hook(|hook, shell| {
        for (path, asked) in [
            ("ok/x", "/ok/x?wait=true"),
            ("ok/x?thread_id=7", "/ok/x?thread_id=7&wait=true"),
            ("ok/x?wait=false&thread_id=7", "/ok/x?thread_id=7&wait=true"),
            ("ok/x?wait=true", "/ok/x?wait=true"),
        ] {
            assert_eq!(run(&mut hook.handler(shell, path, "discord")).0, 0);
            assert_eq!(hook.last_path(), asked);
        }
    });
}

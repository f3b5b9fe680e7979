//! Tests the webhook handler with a mock server, which records requests and chooses its response by their path.

use std::ffi::OsStr;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::ffi::OsStrExt as _;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use picored::check::AppState;
use picored::delivery::{EventKind, RETRY_AFTER, Role};
use serde_json::{Value, json};

use crate::api::stage::assert_begins_with_cause;
use crate::api::transport::{CERTIFICATES, Front};
use crate::files::may_mount;
use crate::mail::on_a_full_disk;
use crate::outages::{LENGTHS, NOT_SECONDS, OUTAGE};
use crate::support::{
    Folder, Shell, called, executable, fail_at, failing, free_port, run, shells, skip, soon, which,
};

/// Names that a peer could have. Each must arrive unchanged, except that invalid UTF-8 becomes U+FFFD.
const HOSTILE: [(&[u8], &str); 12] = [
    (br#"a"b"#, r#"a"b"#),
    (br#"",""x":"#, r#"",""x":"#),
    (br"a\b\", r"a\b\"),
    (br"\u0041\n\\", r"\u0041\n\\"),
    (b"a\nb\r\n\tc", "a\nb\r\n\tc"),
    (b"\x01\x02\x1b[31m\x7f", "\u{1}\u{2}\u{1b}[31m\u{7f}"),
    ("fr\u{e0} \u{20ac} \u{1f600}".as_bytes(), "fr\u{e0} \u{20ac} \u{1f600}"),
    (b"\xff\xfe|\xc3|\xe2\x82", "\u{fffd}\u{fffd}|\u{fffd}|\u{fffd}\u{fffd}"),
    // Overlong encodings, a surrogate, and a code point that is out of range.
    (
        b"\xc0\xaf|\xe0\x80\xaf|\xed\xa0\x80",
        "\u{fffd}\u{fffd}|\u{fffd}\u{fffd}\u{fffd}|\u{fffd}\u{fffd}\u{fffd}",
    ),
    (b"\xf4\x90\x80\x80", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}"),
    (b"<!channel> & @everyone", "<!channel> & @everyone"),
    (b"0012 $(id) `id` %s %d &\x20", "0012 $(id) `id` %s %d & "),
];

#[test]
fn every_template_is_valid_whatever_a_name_holds() {
    with_hook(|hook, shell| {
        for template in ["json", "slack", "discord", "googlechat", "ntfy", "teams", "gotify", "pagerduty"] {
            for (raw, shown) in HOSTILE {
                let mut handler = hook.handler(shell, "ok/topic", template);
                handler.env("PICORED_NODE", OsStr::from_bytes(raw));
                let (exit, said) = run(&mut handler);
                assert_eq!(exit, 0, "{template} {shown:?}: {said}");
                let got = hook.last();
                let body: Value =
                    serde_json::from_slice(&got.body).unwrap_or_else(|e| panic!("{template} {shown:?}: {e}"));
                assert_eq!(got.header("content-type"), "application/json");
                match template {
                    "json" => assert_eq!(body["node"], shown),
                    // Each field has one line, so a name must not add lines.
                    "slack" | "googlechat" => {
                        assert_eq!(body["text"].as_str().expect("text").lines().count(), 6, "{body}")
                    }
                    "discord" => {
                        assert_eq!(body["content"].as_str().expect("text").lines().count(), 6, "{body}")
                    }
                    "teams" => assert_eq!(card(&body).lines().count(), 6, "{body}"),
                    "pagerduty" => {
                        let text = body["payload"]["custom_details"]["text"].as_str().expect("text");
                        assert_eq!(text.lines().count(), 5, "{body}");
                    }
                    _ => assert_eq!(body["message"].as_str().expect("text").lines().count(), 5, "{body}"),
                }
            }
        }
    });
}

#[test]
fn a_full_disk_does_not_stop_the_message() {
    if !may_mount() {
        return skip("no mounts of one's own here (root and unshare are needed)");
    }
    with_hook(|hook, shell| {
        let home = Folder::public();
        let (exit, said) = run(&mut on_a_full_disk(shell, &home, &hook.handler(shell, "ok", "text")));
        assert_eq!(exit, 0, "{said}");
        assert!(hook.last().body.starts_with(b"picored: app-down web nyc1"));
    });
}

#[test]
fn each_template_says_what_happened() {
    with_hook(|hook, shell| {
        let post = |path: &str, template: &str| {
            let (exit, said) = run(&mut hook.handler(shell, path, template));
            assert_eq!(exit, 0, "{template}: {said}");
            hook.last()
        };
        let json = |got: &Request| serde_json::from_slice::<Value>(&got.body).expect("JSON");
        let title = "picored: app-down web nyc1";
        let message = "node: nyc1 192.0.2.5 2001:db8::5\napp: web down\nup now: fra1 par1\n\
                       published: 192.0.2.1 2001:db8::1\nsent by: fra1 in cluster tny";

        let body = json(&post("ok", "json"));
        for (key, value) in
            [("event", "app-down"), ("app", "web"), ("state", "down"), ("addr6", "2001:db8::5")]
        {
            assert_eq!(body[key], value, "{body}");
        }
        assert_eq!(body["up_addrs"], json!(["192.0.2.1", "2001:db8::1"]));
        assert_eq!(body["text"], format!("{title}\n{message}"));

        let got = post("ok", "text");
        assert_eq!(String::from_utf8_lossy(&got.body), format!("{title}\n{message}"));
        assert!(got.header("content-type").starts_with("text/plain"));

        assert_eq!(json(&post("ok", "slack"))["text"], format!("{title}\n{message}"));
        let body = json(&post("ok", "discord"));
        assert_eq!(body["content"], format!("{title}\n{message}"));
        assert_eq!(body["allowed_mentions"], json!({"parse": []}), "nobody can be called");
        let agent = hook.last().header("user-agent");
        assert!(agent.starts_with("DiscordBot (https://"), "others are refused: {agent}");
        assert_eq!(card(&json(&post("ok", "teams"))), format!("{title}\n{message}"));
        let body = json(&post("ok", "gotify"));
        assert_eq!((&body["title"], &body["message"]), (&title.into(), &message.into()));

        // A resolve event has the key of its trigger: https://developer.pagerduty.com/docs/send-alert-event
        let began = json(&post("ok", "pagerduty"));
        assert_eq!(
            (&began["event_action"], &began["payload"]["summary"]),
            (&"trigger".into(), &title.into())
        );
        assert_eq!(began["routing_key"], "integration-key");
        let mut handler = hook.handler(shell, "ok", "pagerduty");
        assert_eq!(run(handler.env("PICORED_EVENT", "app-up")).0, 0);
        let ended = json(&hook.last());
        assert_eq!((&ended["event_action"], &ended["dedup_key"]), (&"resolve".into(), &began["dedup_key"]));
        assert_eq!(hook.last().header("authorization"), "", "the key is in the text");
        // A server that is reachable again may still be down, so that is another incident.
        let [lost, found] = ["app-unreachable", "app-reachable"].map(|event| {
            assert_eq!(run(hook.handler(shell, "ok", "pagerduty").env("PICORED_EVENT", event)).0, 0);
            json(&hook.last())
        });
        assert_eq!((&lost["event_action"], &found["event_action"]), (&"trigger".into(), &"resolve".into()));
        assert!(lost["dedup_key"] == found["dedup_key"] && lost["dedup_key"] != began["dedup_key"]);

        // JSON goes to the root path, with the topic in the body: https://docs.ntfy.sh/publish/#publish-as-json
        let got = post("ok/my_topic", "ntfy");
        assert_eq!(got.path, "/ok/");
        let body = json(&got);
        assert_eq!((&body["topic"], &body["title"]), (&"my_topic".into(), &title.into()));
        assert_eq!((&body["message"], &body["priority"]), (&message.into(), &4.into()));
    });
}

#[test]
fn a_name_causes_no_mention_and_a_long_one_is_truncated() {
    with_hook(|hook, shell| {
        let long = format!("<!channel>&{}", "\u{e9}".repeat(5000));
        for (template, key) in
            [("slack", "text"), ("discord", "content"), ("ntfy", "message"), ("json", "text")]
        {
            let mut handler = hook.handler(shell, "ok/topic", template);
            handler.env("PICORED_NODE", &long).env("PICORED_UP_NODES", &long);
            let (exit, said) = run(&mut handler);
            assert_eq!(exit, 0, "{template}: {said}");
            let body: Value = serde_json::from_slice(&hook.last().body).expect("JSON");
            let text = body[key].as_str().expect("text");
            assert!(text.len() < 2000, "{template}: {} bytes", text.len());
            assert!(text.contains("\u{e9} [cut]") || template == "discord", "{template}: {text}");
            assert!(template != "slack" || text.contains("&lt;!channel&gt;&amp;"), "{text}");
        }
    });
}

/// Returns the JSON that is posted during the [`OUTAGE`], with `changes` to the environment.
pub fn outage_post(hook: &Hook, shell: &Shell, template: &str, changes: &[(&str, &str)]) -> Value {
    let mut handler = hook.handler(shell, "ok/topic", template);
    let said = run(handler.envs(OUTAGE).envs(changes.iter().copied()));
    assert_eq!(said, (0, "posted: 200\n".into()), "{}: {template} {changes:?}", shell.name);
    serde_json::from_slice(&hook.last().body).unwrap_or_else(|e| panic!("{template} {changes:?}: {e}"))
}

/// Returns the title and the message, wherever the template puts them.
fn whole_text(template: &str, body: &Value) -> String {
    let at = |pointer: &str| body.pointer(pointer).and_then(Value::as_str).expect("text").to_owned();
    match template {
        "json" | "slack" => at("/text"),
        "discord" => at("/content"),
        "teams" => card(body),
        "pagerduty" => at("/payload/summary") + "\n" + &at("/payload/custom_details/text"),
        _ => at("/title") + "\n" + &at("/message"),
    }
}

/// Returns the fields of the json template that describe the outage.
fn outage_fields(body: &Value) -> Value {
    let fields = ["why", "since", "down_for", "published", "reminder"];
    fields.iter().map(|field| body.get(field).expect("every field is always present").clone()).collect()
}

#[test]
fn each_template_says_why_since_when_and_what_is_published() {
    with_hook(|hook, shell| {
        let alarm = "picored: app-down web nyc1: 3/3 failed: connection refused\n\
                     why: 3/3 failed: connection refused\nsince: 2023-11-14 22:13:20 UTC\nso far: 2s\n\
                     published: mail: none; web: fra1 par1\nnode: nyc1 192.0.2.5 2001:db8::5\napp: web down\n\
                     up now: fra1 par1\naddresses: 192.0.2.1 2001:db8::1\nsent by: fra1 in cluster tny";
        for template in ["json", "slack", "discord", "ntfy", "teams", "gotify", "pagerduty"] {
            assert_eq!(whole_text(template, &outage_post(hook, shell, template, &[])), alarm, "{template}");
        }
        let recovery = [("PICORED_EVENT", "app-up"), ("PICORED_DOWN_FOR", "93600")];
        let text = whole_text("json", &outage_post(hook, shell, "json", &recovery));
        let lines = "\nwas: 3/3 failed: connection refused\nbegan: 2023-11-14 22:13:20 UTC\nlasted: 1d 2h\n";
        assert!(text.contains(lines), "{text}");

        // A reminder and a recovery belong to the incident that the alarm opened.
        let reminder = [("PICORED_REMINDER", "1"), ("PICORED_DOWN_FOR", "86400"), ("PICORED_WHY", "other")];
        let [first, again, ended] =
            [&[][..], &reminder, &recovery].map(|changes| outage_post(hook, shell, "pagerduty", changes));
        assert_eq!(
            [&first["dedup_key"], &again["dedup_key"], &ended["dedup_key"]],
            ["picored tny app web nyc1"; 3]
        );
        assert_eq!(again["event_action"], "trigger");
    });
}

/// The script has its own lists of events. With an alarm that it does not know, it would resolve an incident.
#[test]
fn every_alarm_triggers_and_every_recovery_reads_as_one() {
    with_hook(|hook, shell| {
        for kind in EventKind::ALL {
            let event = kind.as_str();
            let body = outage_post(hook, shell, "pagerduty", &[("PICORED_EVENT", event)]);
            let pages = kind.is_alarm() && kind != EventKind::AppMaint;
            assert_eq!(body["event_action"] == "trigger", pages, "{event}");
            let is_recovery = matches!(kind.role(), Role::Recovery(_)) && kind.state() == AppState::Up;
            assert_eq!(whole_text("pagerduty", &body).contains("\nwas: "), is_recovery, "{event}");
        }
    });
}

#[test]
fn the_title_says_how_long_the_outage_has_lasted() {
    with_hook(|hook, shell| {
        for (event, reminder, secs, said) in LENGTHS {
            let changes = [
                ("PICORED_EVENT", event),
                ("PICORED_REMINDER", reminder),
                ("PICORED_DOWN_FOR", secs),
                ("PICORED_WHY", "cause"),
                ("PICORED_PUBLISHED", ""),
            ];
            let body = outage_post(hook, shell, "gotify", &changes);
            assert_eq!(body["title"], format!("picored: {event} web nyc1{said}"));
        }
    });
}

#[test]
fn times_in_the_json_are_numbers_or_null() {
    with_hook(|hook, shell| {
        let (why, published) = ("3/3 failed: connection refused", "mail: none; web: fra1 par1");
        let body = outage_post(hook, shell, "json", &[("PICORED_DOWN_FOR", "0")]);
        assert_eq!(outage_fields(&body), json!([why, 1_700_000_000, 0, published, false]));
        let body =
            outage_post(hook, shell, "json", &[("PICORED_REMINDER", "1"), ("PICORED_SINCE", "4102444800")]);
        assert_eq!(outage_fields(&body), json!([why, 4_102_444_800_u64, 2, published, true]));

        for bad in NOT_SECONDS {
            let changes = [("PICORED_SINCE", bad), ("PICORED_DOWN_FOR", bad), ("PICORED_REMINDER", bad)];
            let body = outage_post(hook, shell, "json", &changes);
            assert_eq!(outage_fields(&body), json!([why, null, null, published, false]), "{bad:?}");
            let text = whole_text("json", &body);
            assert!(!text.contains("since:") && !text.contains("so far:"), "{bad:?}: {text}");
        }

        // A run by hand sets none of the variables.
        assert_eq!(run(&mut hook.handler(shell, "ok", "json")).0, 0);
        let body = serde_json::from_slice(&hook.last().body).expect("JSON");
        assert_eq!(outage_fields(&body), json!(["", null, null, "", false]));
    });
}

#[test]
fn a_cause_stays_text_and_the_title_shortens_it() {
    with_hook(|hook, shell| {
        let post = |template: &str, text: &str| {
            outage_post(hook, shell, template, &[("PICORED_WHY", text), ("PICORED_PUBLISHED", text)])
        };
        for (_, text) in HOSTILE {
            let body = post("json", text);
            assert_eq!([&body["why"], &body["published"]], [text; 2]);
            // Each has its own line, and the cause is also in the title.
            let shown = text.replace(|char: char| char.is_ascii_control(), " ");
            assert_eq!(whole_text("json", &body).matches(&shown).count(), 3, "{body}");
        }
        for (template, shown) in [("slack", "&lt;!channel&gt; *a*"), ("discord", r"\<!channel> \*a\*")] {
            let text = whole_text(template, &post(template, "<!channel>\n*a*"));
            assert_eq!(text.matches(shown).count(), 3, "{text}");
        }
        // The title ends with a whole character.
        let long = "\u{20ac}".repeat(60);
        let (body, short) = (post("ntfy", &long), "\u{20ac}".repeat(13) + "...");
        assert_eq!(body["title"], format!("picored: app-down web nyc1: {short}"));
        assert!(body["message"].as_str().expect("text").starts_with(&format!("why: {long}\n")), "{body}");
    });
}

/// What Teams shows of a card.
fn card(body: &Value) -> String {
    let run = &body["attachments"][0]["content"]["body"][0]["inlines"][0];
    assert_eq!(run["type"], "TextRun", "text without markup: {body}");
    run["text"].as_str().expect("text").to_owned()
}

#[test]
fn a_name_is_never_interpreted_as_markup() {
    with_hook(|hook, shell| {
        let text = |template: &str, key: &str| {
            let mut handler = hook.handler(shell, "ok", template);
            handler
                .env("PICORED_NODE", r"*a* _b_ ~c~ `d` ||e|| [f](g) <@1> \h @everyone @All @here @channel");
            assert_eq!(run(&mut handler).0, 0);
            let body: Value = serde_json::from_slice(&hook.last().body).expect("JSON");
            (body[key].as_str().expect("text").to_owned(), body)
        };
        let escaped = r"\*a\* \_b\_ \~c\~ \`d\` \|\|e\|\| \[f](g) \<@1> \\h @everyone";
        let (content, body) = text("discord", "content");
        assert!(content.contains(escaped), "{content}");
        assert_eq!(body["allowed_mentions"], json!({"parse": []}));
        let (shown, body) = text("slack", "text");
        assert!(
            shown.contains(r"*a* _b_ ~c~ `d` ||e|| [f](g) &lt;@1&gt; \h @everyone @ all @ here @ channel"),
            "{shown}"
        );
        assert_eq!(body["mrkdwn"], false);
        // Discord accepts 2000 characters, including backslashes.
        let mut handler = hook.handler(shell, "ok", "discord");
        for name in ["NODE", "ADDR", "ADDR6", "STATE", "UP_NODES", "UP_ADDRS", "SELF", "CLUSTER"] {
            handler.env(format!("PICORED_{name}"), "*\u{e9}".repeat(2500));
        }
        assert_eq!(run(&mut handler).0, 0);
        let body: Value = serde_json::from_slice(&hook.last().body).expect("JSON");
        let content = body["content"].as_str().expect("text");
        assert!(
            content.len() < 2000 && content.ends_with(" [cut]") && !content.contains('\u{fffd}'),
            "{content}"
        );
    });
}

#[test]
fn temporary_failures_are_reported_as_temporary() {
    with_hook(|hook, shell| {
        for (path, expected, word) in [
            ("429", 75, "accepts more in 7 s"),
            ("301", 1, "to https://chat.example.com/..."),
            ("teams", 75, "HTTP error 429"),
        ] {
            let (exit, said) = run(&mut hook.handler(shell, path, "json"));
            assert!(exit == expected && said.contains(word), "{path}: {exit}: {said}");
            assert!(!said.contains("s3cret"), "{said}");
        }
        // The connection closes before the TLS handshake, as when a server restarts.
        let url = format!("https://127.0.0.1:{}/cut", hook.port);
        let (exit, said) = run(hook.handler(shell, "ok", "json").env("WEBHOOK_URL", url));
        assert_eq!(exit, 75, "{said}");
    });
}

#[test]
fn a_killed_run_leaves_no_file() {
    with_hook(|hook, shell| {
        let folder = Folder::public();
        let mut handler = hook.handler(shell, "slow/s3cret", "json");
        handler.env("TMPDIR", &folder.path).env("WEBHOOK_TIMEOUT", "2").env("PICORED_NODE", "x".repeat(5000));
        let before = hook.count();
        let mut child = handler.spawn().expect("the shell starts");
        assert!(soon(|| hook.count() > before), "it was sent");
        child.kill().expect("it waits for the answer");
        child.wait().expect("a child");
        assert_eq!(std::fs::read_dir(&folder.path).expect("a folder").count(), 0);
    });
}

#[test]
fn the_answer_decides_the_exit_code() {
    with_hook(|hook, shell| {
        for (path, expected, word) in [
            ("ok", 0, "200"),
            ("204", 0, "204"),
            ("429", 75, "429"),
            ("408", 75, "408"),
            ("500", 75, "500"),
            ("503", 75, "because of 503"),
            ("400", 1, "because of 400"),
            ("401", 1, "WEBHOOK_TOKEN"),
            ("404", 1, "WEBHOOK_URL"),
            ("302", 1, "redirects are not followed"),
            ("cut", 75, "no answer"),
            ("half", 75, "no answer"),
        ] {
            let before = hook.count();
            let (exit, said) = run(&mut hook.handler(shell, path, "json"));
            assert_eq!(exit, expected, "{path}: {said}");
            assert!(said.contains(word), "{path}: {said}");
            assert_eq!(hook.count(), before + 1, "{path}: asked once");
        }
        let gone = format!("http://127.0.0.1:{}/x", free_port());
        assert_eq!(run(hook.handler(shell, "ok", "json").env("WEBHOOK_URL", gone)).0, 75);
    });
}

#[test]
fn a_throttled_request_succeeds_later() {
    with_hook(|hook, shell| {
        assert_eq!(run(&mut hook.handler(shell, "throttled", "json")).0, 75);
        assert_eq!(run(&mut hook.handler(shell, "throttled", "json")).0, 0);
    });
}

#[test]
fn picored_is_told_how_long_the_server_wants_it_to_wait() {
    with_hook(|hook, shell| {
        // The clock stands at 2024-02-29 23:59:00 UTC.
        let tools = Folder::public();
        executable(&tools.file("date"), "#!/bin/sh\necho 1709251140\n");
        let path = format!("{}:{}", tools.path.display(), shell.path());

        let discord = r#"{"message": "You are being rate limited.", "retry_after": 6.457, "global": false}"#;
        let telegram = r#"{"ok":false,"error_code":429,"parameters":{"retry_after":41}}"#;
        for (status, header, body, expected) in [
            (429, "30", "", Some("30")),
            (503, "120", "", Some("120")),
            (429, "0.2", "", Some("1")),
            (429, "99999999999999999999", "", Some("86400")),
            (429, "Thu, 29 Feb 2024 23:59:08 GMT", "", Some("8")),
            (429, "Fri, 01 Mar 2024 00:00:30 GMT", "", Some("90")),
            (429, "Friday, 01-Mar-24 00:00:30 GMT", "", Some("90")),
            (429, "Fri Mar  1 00:00:30 2024", "", Some("90")),
            (429, "", discord, Some("7")),
            (429, "", telegram, Some("41")),
            // Without a version in the URL, Discord's body has milliseconds.
            (429, "2", r#"{"retry_after": 1500}"#, Some("2")),
            (429, "Thu, 29 Feb 2024 23:00:00 GMT", "", None),
            (429, "-5", "", None),
            (429, "soon", "", None),
            (429, "", "", None),
        ] {
            let header = if header.is_empty() { String::new() } else { format!("Retry-After: {header}\r\n") };
            hook.answer_with(format!("HTTP/1.1 {status} X\r\n{header}Connection: close\r\n\r\n{body}"));
            let (exit, said) = run(hook.handler(shell, "scripted", "json").env("PATH", &path));

            let wait = said.lines().find_map(|line| line.strip_prefix(RETRY_AFTER));
            assert_eq!((exit, wait), (75, expected), "{}: {header} {body}: {said}", shell.name);
            assert_begins_with_cause(said.lines().last().expect("a line"), &format!("HTTP {status}"));
        }
    });
}

#[test]
fn a_refusal_begins_with_what_the_server_says() {
    with_hook(|hook, shell| {
        let (_, said) = run(&mut hook.handler(shell, "404", "slack"));
        assert_begins_with_cause(&said, "HTTP 404: because of 404; ");
    });
}

#[test]
fn ntfy_gets_the_login_in_its_query() {
    with_hook(|hook, shell| {
        for (given, path) in [
            ("ok/topic?auth=QmFz/aWM&b=c", "/ok/?auth=QmFz/aWM&b=c"),
            ("ok/topic/?auth=a#b", "/ok/?auth=a"),
            ("ok/topic/", "/ok/"),
        ] {
            assert_ends(&mut hook.handler(shell, given, "ntfy"), 0, "posted");
            let body: Value = serde_json::from_slice(&hook.last().body).expect("JSON");
            assert_eq!((hook.last().path.as_str(), &body["topic"]), (path, &"topic".into()));
        }
    });
}

#[test]
fn google_chat_gets_only_a_text_that_mentions_nobody() {
    with_hook(|hook, shell| {
        let body = outage_post(hook, shell, "googlechat", &[("PICORED_WHY", "<users/all> lacks </html>")]);
        assert_eq!(Vec::from_iter(body.as_object().expect("an object").keys()), ["text"]);
        assert!(body["text"].as_str().expect("text").contains("why: < users/all> lacks </html>\n"), "{body}");
    });
}

#[test]
fn a_server_that_is_slow_or_never_ends_exits_with_75_in_time() {
    with_hook(|hook, shell| {
        for path in ["slow", "endless"] {
            let began = Instant::now();
            let (exit, said) = run(hook.handler(shell, path, "json").env("WEBHOOK_TIMEOUT", "1"));
            let took = began.elapsed();
            assert_eq!(exit, 75, "{path}: {said}");
            assert!(took < Duration::from_secs(15), "{path} took {took:?}");
            assert!(said.len() < 2000, "{path}: {} bytes", said.len());
        }
    });
}

#[test]
fn secrets_are_sent_but_neither_in_arguments_nor_in_messages() {
    with_hook(|hook, shell| {
        let tools = Folder::public();
        let log = tools.path.join("arguments");
        let real = std::path::Path::new(env!("CARGO_BIN_EXE_picored"));
        let wrapper = tools.path.join(real.file_name().expect("a name"));
        let script = format!(
            "#!/bin/sh\nprintf '%s\\n' \"$@\" >>'{}'\nexec '{}' \"$@\"\n",
            log.display(),
            real.display()
        );
        executable(&wrapper, &script);
        let path = format!("{}:{}", tools.path.display(), shell.path());
        for (place, expected) in [("ok/s3cret", 0), ("404/s3cret", 1), ("429/s3cret", 75), ("cut/s3cret", 75)]
        {
            let mut handler = hook.handler(shell, place, "json");
            handler
                .env("WEBHOOK_TOKEN", "t0ken")
                .env("WEBHOOK_HEADER", r#"X-Key: a "k3y" \ b"#)
                .env("PICORED_POST_PROGRAM", &wrapper)
                .env("PATH", &path);
            let (exit, said) = run(&mut handler);
            assert_eq!(exit, expected, "{said}");
            let got = hook.last();
            assert_eq!(got.path, format!("/{place}"));
            assert_eq!(got.header("authorization"), "Bearer t0ken");
            assert_eq!(got.header("x-key"), r#"a "k3y" \ b"#);
            let dry = run(handler.env("PICORED_DRY_RUN", "1")).1;
            assert!(dry.contains("http://127.0.0.1:"), "{dry}");
            for secret in ["s3cret", "t0ken", "k3y"] {
                assert!(!said.contains(secret) && !dry.contains(secret), "{said}{dry}");
            }
        }
        let arguments = std::fs::read_to_string(&log).expect("the client was run");
        for secret in ["s3cret", "t0ken", "k3y", "127.0.0.1", "nyc1"] {
            assert!(!arguments.contains(secret), "{arguments}");
        }
    });
}

#[test]
fn a_dry_run_sends_nothing() {
    with_hook(|hook, shell| {
        let (exit, said) = run(hook.handler(shell, "ok", "slack").env("PICORED_DRY_RUN", "1"));
        assert_eq!((exit, hook.count()), (0, 0), "{said}");
        assert!(said.contains("app-down"), "{said}");

        assert_ends(&mut hook.handler(shell, "ok", "json"), 0, "posted");
        assert_eq!((&*hook.last().method, &*hook.last().header("user-agent")), ("POST", "picored"));
    });
}

#[test]
fn wrong_settings_exit_with_78_and_name_the_setting() {
    with_hook(|hook, shell| {
        for (name, value) in [
            ("WEBHOOK_URL", ""),
            ("WEBHOOK_URL", "file:///etc/passwd"),
            ("WEBHOOK_URL", "https://"),
            ("WEBHOOK_URL", "-o/tmp/x"),
            ("WEBHOOK_URL", "http://a/\noutput = /tmp/x"),
            ("WEBHOOK_URL", "http://a/\"x"),
            ("WEBHOOK_URL", "http://a b/"),
            ("WEBHOOK_URL", "http://127.0.0.1:99999/"),
            ("WEBHOOK_TEMPLATE", "telegram"),
            ("WEBHOOK_TOKEN", "a b"),
            ("WEBHOOK_TOKEN", "a\r\nX: y"),
            ("WEBHOOK_HEADER", "no colon"),
            ("WEBHOOK_HEADER", "X: a\nY: b"),
            ("WEBHOOK_TIMEOUT", "0"),
            ("WEBHOOK_TIMEOUT", "10s"),
        ] {
            let (exit, said) = run(hook.handler(shell, "ok", "json").env(name, value));
            assert_eq!(exit, 78, "{name}={value:?}: {said}");
            assert!(said.contains(name), "{name}={value:?}: {said}");
        }
        for url in ["https://ntfy.sh", "https://ntfy.sh/", "https://ntfy.sh/?auth=a", "https://ntfy.sh/a%2fb"]
        {
            let (exit, said) = run(hook.handler(shell, "ok", "ntfy").env("WEBHOOK_URL", url));
            assert_eq!(exit, 78, "{url}: {said}");
        }
        assert_eq!(hook.count(), 0);
    });
}

#[test]
fn a_failing_tool_is_not_reported_as_a_wrong_setting() {
    with_hook(|hook, shell| {
        let bin = failing(&["awk", "sed", "tail", "tr"]);
        for number in 0.. {
            let calls = Folder::public();
            let mut handler = hook.handler(shell, "ok", "json");
            handler.env("WEBHOOK_TOKEN", "t0ken").envs(fail_at(number, &bin, &calls));
            let before = hook.count();
            let (exit, said) = run(&mut handler);
            assert!(exit == 0 || exit == 75, "call {number}: {exit}: {said}");
            if hook.count() > before {
                assert_eq!(hook.last().header("authorization"), "Bearer t0ken", "call {number}: sent whole");
            }
            if called(&calls) <= number {
                assert_eq!((exit, number > 3), (0, true), "call {number}: {said}");
                break;
            }
        }
    });
}

#[test]
fn a_password_in_the_url_is_sent_and_never_shown() {
    with_hook(|hook, shell| {
        let handler = |path: &str| {
            let mut handler = hook.handler(shell, "ok", "json");
            handler.env("WEBHOOK_URL", format!("http://me:s3cret%40@127.0.0.1:{}/{path}", hook.port));
            handler
        };
        assert_ends(&mut handler("ok/bot1:a?chat_id=@b&c=%2F#d"), 0, "posted");
        assert_eq!(hook.last().path, "/ok/bot1:a?chat_id=@b&c=%2F");
        assert_eq!(hook.last().header("authorization"), "Basic bWU6czNjcmV0QA==");
        assert_ends(&mut handler("relative"), 1, "redirects are not followed");

        assert_ends(
            handler("ok").env("WEBHOOK_TOKEN", "t").env("WEBHOOK_HEADER", "user-agent: x"),
            0,
            "posted",
        );
        assert_eq!(
            [hook.last().header("authorization"), hook.last().header("user-agent")],
            ["Bearer t", "x"]
        );
    });
}

#[test]
fn tls_needs_a_trusted_certificate_and_works_through_a_proxy() {
    if which("openssl").and(which("python3")).is_none() {
        return skip("openssl or python3 is not installed; scripts/dev/setup does it");
    }
    with_hook(|hook, shell| {
        let folder = Folder::public();
        assert_ends(Command::new("sh").args(["-c", CERTIFICATES]).current_dir(&folder.path), 0, "");
        let server = Front::start(&folder, hook.port, "tls", Some("api.pem"));
        let handler = |host: &str, trusted: &str| {
            let mut handler = hook.handler(shell, "ok", "json");
            handler.env("WEBHOOK_URL", format!("https://{host}:{}/ok/s3cret", server.port));
            handler.env("CURL_CA_BUNDLE", folder.file(trusted));
            handler
        };
        for (host, trusted) in
            [("localhost", "own.crt"), ("localhost", "gone"), ("127.0.0.1", "roots/ca.pem")]
        {
            assert_ends(&mut handler(host, trusted), 1, "not trusted");
        }
        assert_eq!(hook.count(), 0);
        assert_ends(&mut handler("localhost", "roots/ca.pem"), 0, "posted: 200");

        let self_signed = Front::start(&folder, hook.port, "own", Some("own.pem"));
        let url = format!("https://localhost:{}/ok", self_signed.port);
        assert_ends(handler("localhost", "own.crt").env("WEBHOOK_URL", url), 0, "posted: 200");

        let proxy = Front::start(&folder, server.port, "proxy", None);
        let proxy_url = format!("http://127.0.0.1:{}", proxy.port);
        assert_ends(handler("localhost", "roots/ca.pem").env("https_proxy", proxy_url), 0, "posted: 200");
        assert!(
            std::fs::read_to_string(folder.file("proxy")).expect("a log").starts_with("CONNECT localhost:")
        );
    });
}

#[test]
fn a_missing_program_is_named() {
    with_hook(|hook, shell| {
        let mut handler = hook.handler(shell, "ok", "json");
        assert_ends(handler.env("PICORED_POST_PROGRAM", "/gone"), 78, "/gone is missing");
    });
}

#[test]
fn a_dry_run_fails_if_picored_could_not_send() {
    with_hook(|hook, shell| {
        let mut handler = hook.handler(shell, "ok", "json");
        handler.env("PICORED_DRY_RUN", "1").env("WEBHOOK_URL", format!("https://127.0.0.1:{}/", hook.port));
        assert_ends(handler.env("SSL_CERT_FILE", "/dev/null"), 1, "/dev/null has no certificate");
        assert_ends(handler.env("WEBHOOK_HEADER", "a s3cret: b"), 78, "WEBHOOK_HEADER");
    });
}

#[test]
fn picored_names_itself_to_the_handler_and_needs_no_link() {
    with_hook(|hook, shell| {
        let folder = Folder::public();
        std::fs::copy(env!("CARGO_BIN_EXE_picored"), folder.file("picored")).expect("a copy");
        executable(&folder.file("webhook"), include_str!("../../etc/handlers/webhook"));
        // A child that another test has just forked may still have the copy open for writing.
        assert!(soon(|| Command::new(folder.file("picored")).arg("--version").output().is_ok()));

        let (bare, mut command) = (shell.bare(), Command::new(folder.file("picored")));
        command.arg("__exec").env_clear().env("PATH", bare.path());
        if rustix::process::geteuid().is_root() {
            command.args(["--user", "nobody"]);
        }
        command.arg("--").arg(folder.file("webhook"));
        assert_ends(
            command.env("WEBHOOK_URL", format!("http://127.0.0.1:{}/ok", hook.port)),
            0,
            "posted: 200",
        );
    });
}

#[derive(Clone, Debug, Default)]
struct Request {
    method: String,
    path: String,
    /// Names in lower case.
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

impl Request {
    fn header(&self, name: &str) -> String {
        let header = self.headers.iter().find(|(key, _)| key == name);
        header.map(|(_, value)| value.clone()).unwrap_or_default()
    }

    fn read(stream: &mut TcpStream) -> Option<Self> {
        let mut reader = BufReader::new(stream);
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        let mut words = line.split(' ').map(str::to_owned);
        let mut request = Self { method: words.next()?, path: words.next()?, ..Self::default() };
        loop {
            let mut line = String::new();
            reader.read_line(&mut line).ok()?;
            let Some((name, value)) = line.trim_end().split_once(": ") else { break };
            request.headers.push((name.to_lowercase(), value.to_owned()));
        }
        request.body = vec![0; request.header("content-length").parse().ok()?];
        reader.read_exact(&mut request.body).ok()?;
        Some(request)
    }
}

/// The mock server. Its threads end with the test process.
pub struct Hook {
    port: u16,
    got: Arc<Mutex<Vec<Request>>>,
    /// The whole reply for the path `scripted`.
    script: Arc<Mutex<String>>,
}

/// Runs `test` with a fresh mock for each shell.
pub fn with_hook(test: impl Fn(&Hook, &Shell)) {
    for shell in shells() {
        test(&Hook::start(), &shell);
    }
}

#[track_caller]
fn assert_ends(handler: &mut Command, expected: i32, words: &str) {
    let (exit, said) = run(handler);
    assert!(exit == expected && said.contains(words) && !said.contains("s3cret"), "{exit}: {said}");
}

impl Hook {
    fn start() -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let got = Arc::new(Mutex::new(Vec::new()));
        let script = Arc::new(Mutex::default());
        let hook = Self { port, got: Arc::clone(&got), script: Arc::clone(&script) };
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let got = Arc::clone(&got);
                let script = script.lock().expect("no panic").clone();
                std::thread::spawn(move || serve(stream, &got, &script));
            }
        });
        hook
    }

    pub fn handler(&self, shell: &Shell, path: &str, template: &str) -> Command {
        let mut command = shell.handler("webhook");
        command.env("PICORED_POST_PROGRAM", env!("CARGO_BIN_EXE_picored"));
        command.env("WEBHOOK_URL", format!("http://127.0.0.1:{}/{path}", self.port));
        command.env("WEBHOOK_TEMPLATE", template).env("WEBHOOK_TIMEOUT", "5");
        command.env("PICORED_MODE", "event").env("PICORED_EVENT", "app-down").env("PICORED_APP", "web");
        command
            .env("PICORED_NODE", "nyc1")
            .env("PICORED_ADDR", "192.0.2.5")
            .env("PICORED_ADDR6", "2001:db8::5");
        command.env("PICORED_STATE", "down").env("PICORED_UP_NODES", "fra1 par1");
        command.env("PICORED_UP_ADDRS", "192.0.2.1 2001:db8::1");
        command.env("PICORED_SELF", "fra1").env("PICORED_CLUSTER", "tny");
        if template == "pagerduty" {
            command.env("WEBHOOK_TOKEN", "integration-key");
        }
        command
    }

    pub fn bodies(&self) -> Vec<Value> {
        let got = self.got.lock().expect("no panic");
        got.iter().map(|request| serde_json::from_slice(&request.body).expect("JSON")).collect()
    }

    pub fn last_path(&self) -> String {
        self.last().path
    }

    fn answer_with(&self, reply: String) {
        *self.script.lock().expect("no panic") = reply;
    }

    fn count(&self) -> usize {
        self.got.lock().expect("no panic").len()
    }

    fn last(&self) -> Request {
        assert!(soon(|| self.count() > 0), "nothing came");
        self.got.lock().expect("no panic").last().cloned().expect("a request")
    }
}

/// Answers one request as the first part of its path says.
fn serve(mut stream: TcpStream, got: &Mutex<Vec<Request>>, script: &str) {
    let Some(request) = Request::read(&mut stream) else { return };
    let kind = request.path.split(['/', '?']).nth(1).unwrap_or_default().to_owned();
    let before = {
        let mut got = got.lock().expect("no panic");
        got.push(request);
        got.iter().filter(|earlier| earlier.path.starts_with(&format!("/{kind}"))).count()
    };
    let mut say = |text: &str| stream.write_all(text.as_bytes()).is_ok();
    let mut answer = |status: &str| {
        let body = format!("because of {status}\n");
        say(&format!(
            "HTTP/1.1 {status} X\r\nContent-Length: {}\r\nLocation: https://chat.example.com/s3cret\r\nRetry-After: 7\r\n\
             Connection: close\r\n\r\n{body}",
            body.len()
        ))
    };
    match kind.as_str() {
        "ok" => drop(answer("200")),
        "204" => drop(say("HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")),
        "throttled" => drop(answer(if before > 1 { "200" } else { "429" })),
        "scripted" => drop(say(script)),
        "cut" => {}
        "relative" => drop(say("HTTP/1.1 307 X\r\nLocation: /ok/s3cret\r\nContent-Length: 0\r\n\r\n")),
        "teams" => drop(say(
            "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nWebhook message delivery failed with error: Microsoft Teams \
             endpoint returned HTTP error 429 with ContextId",
        )),
        "half" => drop(say("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf")),
        // Stay silent until the client disconnects.
        "slow" => while stream.read(&mut [0; 64]).is_ok_and(|read| read > 0) {},
        "endless" => {
            say("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n");
            while say(&"endless ".repeat(1000)) {}
        }
        status => drop(answer(status)),
    }
}

use super::*;

/// Returns the warnings for these settings on fra1 (203.0.113.10).
fn notes(parts: &str) -> String {
    let text = format!(r#"{{ "insecure": true, "bind": "203.0.113.10", {parts} }}"#);
    let config = Config::parse(&text, "fra1", Ok(()), &mut |_| Err("no file".into()));
    let config = config.unwrap_or_else(|problems| panic!("{problems:?}"));
    super::notes(&config).iter().map(|note| format!("{}: {}\n", note.path, note.text)).collect()
}

const JOIN: &str = r#""join": ["203.0.113.10", "198.51.100.7", "192.0.2.5"]"#;
const APP: &str = r#""apps": { "web": { "checks": [{ "tcp": "127.0.0.1:80" }] } }"#;
const HANDLER: &str = r#""handlers": { "dns": { "run": ["/x"] } }"#;

#[test]
fn settings_that_work_together_are_not_noted() {
    assert_eq!(notes(&[JOIN, APP, HANDLER].join(", ")), "");
    for app in [r#""min_up": 2"#, r#""min_up": "66%""#, r#""verify": "tcp://{addr}:443""#] {
        let app = APP.replace("}] }", &format!("}}], {app} }}"));
        assert_eq!(notes(&[JOIN, &app, HANDLER].join(", ")), "", "{app}");
    }
    let own = APP.replace("127.0.0.1", "203.0.113.10");
    assert_eq!(notes(&[JOIN, &own, HANDLER].join(", ")), "");
    assert_eq!(notes(&[JOIN, r#""safety": { "witness": ["tcp://192.0.2.53:53"] }"#].join(", ")), "");
}

#[test]
fn likely_mistakes_cause_warnings() {
    let app = |more: &str| APP.replace("}] }", &format!("}}], {more} }}"));
    let tls = APP.replace("\"tcp\": \"127.0.0.1:80\"", "\"http\": \"http://127.0.0.1:443/\"");
    let event = r#""handlers": { "mail": { "run": ["/x"], "mode": "event", "events": ["app-down"], "apps": [], "quorum": "off" } }"#;
    for (parts, noted) in [
        ([APP, HANDLER, r#""join": []"#], "join: is empty"),
        ([APP, HANDLER, r#""members": ["fra1"]"#], "join: is empty"),
        ([JOIN, APP, r#""handlers": {}"#], "apps.web: has no handler"),
        ([JOIN, &tls, HANDLER], "apps.web.checks[0].http: uses port 443"),
        (
            [JOIN, &APP.replace("127.0.0.1", "192.0.2.5"), HANDLER],
            "apps.web.checks[0]: checks 192.0.2.5, another",
        ),
        ([JOIN, &app(r#""verify": "http://{addr}:443/""#), HANDLER], "apps.web.verify: uses port 443"),
        ([JOIN, &app(r#""min_up": 3"#), HANDLER], "apps.web.min_up: requires all 3"),
        ([JOIN, &app(r#""min_up": "67%""#), HANDLER], "apps.web.min_up: requires all 3"),
        ([JOIN, APP, event], "handlers.mail: handles only app events"),
        (
            [JOIN, APP, r#""log": { "file": "/nonexistent/log" }"#],
            "log.file: the directory /nonexistent does not exist",
        ),
        ([JOIN, APP, r#""log": { "file": "/tmp" }"#], "log.file: /tmp is a directory"),
    ] {
        let notes = notes(&parts.join(", "));
        assert!(notes.contains(noted), "{parts:?}: {notes}");
    }
    for witness in ["127.0.0.1", "203.0.113.10", "198.51.100.7"] {
        let safety = format!(r#""safety": {{ "witness": ["tcp://192.0.2.53:53", "tcp://{witness}:53"] }}"#);
        let notes = notes(&[JOIN, &safety].join(", "));
        assert!(notes.contains(&format!("safety.witness[1]: {witness} is a server")), "{notes}");
    }
}

#[test]
fn a_mistyped_setting_of_a_shipped_handler_is_named_with_the_right_one() {
    let handlers = Path::new(env!("CARGO_MANIFEST_DIR")).join("etc/handlers");
    let notes = |name: &str, variable: &str| {
        let program = handlers.join(name);
        notes(&format!(
            r#"{JOIN}, {APP}, "handlers": {{ "h": {{ "run": ["{}"], "retest": "1d",
                   "env": {{ "{variable}": "x" }} }} }}"#,
            program.display()
        ))
    };
    for (name, wrong, right) in [
        ("nsupdate", "DNS_SEVER", "DNS_SERVER"),
        ("nsupdate", "DNS_TYPE", "DNS_TYPES"),
        ("cloudflare", "CLOUDFLARE_API_TOCKEN", "CLOUDFLARE_API_TOKEN"),
        ("haproxy", "HAPROXY_BACKENDS", "HAPROXY_BACKEND"),
    ] {
        let said = notes(name, wrong);
        assert!(said.contains(&format!("{wrong}; did you mean {right}?")), "{said}");
        assert_eq!(notes(name, right), "");
    }
    for other in ["TMPDIR", "https_proxy", "PATH", "LC_ALL", "HOME", "CURL_HOME", "TZ"] {
        assert_eq!(notes("cloudflare", other), "", "{other}");
    }
}

/// A file with one site on `count` servers. `app` has further settings of the app, and `env` of its handler.
fn large_group(count: usize, has_ipv6: bool, provider: &str, app: &str, env: &str) -> Config {
    let node = |n: usize| {
        let ipv6 = if has_ipv6 { format!(r#", "2001:db8::{n}""#) } else { String::new() };
        format!(r#""n{n}": {{ "publish": ["198.18.0.{n}"{ipv6}] }}"#)
    };
    let text = format!(
        r#"{{ "insecure": true, "nodes": {{ {} }}, "apps": {{ "web": {{ "checks": [{{ "tcp": "127.0.0.1:80" }}]{app} }} }},
              "handlers": {{ "dns": {{ "run": ["/{provider}"], "env": {{ "DNS_NAME": "example.com www.example.com"{env} }} }} }} }}"#,
        Vec::from_iter((1..=count).map(node)).join(", ")
    );
    Config::parse(&text, "n1", Ok(()), &mut |_| Err("no file".into())).unwrap()
}

/// The warning about the number of published servers, or an empty text.
fn about_dns(notes: Vec<Problem>) -> String {
    notes.into_iter().map(|note| note.text).filter(|text| text.contains("publish_max")).collect()
}

#[test]
fn more_than_eight_servers_get_advice_on_publish_max_and_on_certificates() {
    assert_eq!(size_notes(&large_group(8, true, "x", "", "")), []);

    let mut config = large_group(9, true, "x", "", "");
    let [publish_max, relay] = &super::notes(&config)[..] else { panic!("{:?}", super::notes(&config)) };
    assert!(
        publish_max.text.starts_with("has 9 servers") && publish_max.text.contains(r#""publish_max": 4"#)
    );
    assert!(relay.text.contains("at most 8") && relay.text.contains("DNS-01"), "{relay}");

    config = large_group(9, true, "x", r#", "publish_max": 9"#, "");
    config.agent.safety.without = [crate::safety::Waiver::Relay].into();
    assert_eq!(size_notes(&config), []);
}

#[test]
fn a_record_set_is_noted_from_the_first_record_that_is_too_many() {
    // For www.example.com, 74 A records take 1,228 bytes, and 42 AAAA records 1,220.
    for (has_ipv6, provider, env, most, limit) in [
        (false, "desec", "", 74, "75 A records, but only 74 fit into a DNS answer of 1232 bytes"),
        (true, "desec", "", 42, "43 AAAA records, but only 42 fit"),
        (true, "desec", r#", "DNS_TYPES": "A""#, 74, "75 A records"),
        (false, "hetzner", "", 50, "51 A records, but hetzner allows only 50"),
        (true, "hetzner", "", 42, "43 AAAA records"),
    ] {
        let note = |max: usize| {
            about_dns(size_notes(&large_group(
                100,
                has_ipv6,
                provider,
                &format!(r#", "publish_max": {max}"#),
                env,
            )))
        };
        assert_eq!(note(most), "");
        assert!(
            note(most + 1).contains(limit) && note(most + 1).ends_with(&format!("to {most}")),
            "{}",
            note(most + 1)
        );
    }
    assert!(about_dns(size_notes(&large_group(100, false, "x", "", ""))).contains("can get 100 A records"));
}

#[test]
fn a_group_that_any_server_may_join_needs_publish_max() {
    let note = |app: &str| {
        let mut notes = Vec::new();
        large_group::warn(&large_group(2, false, "x", app, ""), ServerCount::Unbounded, &mut notes);
        about_dns(notes)
    };
    assert!(note("").contains("can get any number of A records"), "{}", note(""));
    assert!(note(r#", "publish_max": 80"#).contains("can get 80 A records"));
    assert_eq!(note(r#", "publish_max": 4"#), "");
}

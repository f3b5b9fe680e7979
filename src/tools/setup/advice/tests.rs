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

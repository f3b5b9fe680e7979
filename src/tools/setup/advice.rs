//! Warnings from `check-config` about settings that are valid but probably mistakes.

use core::net::{IpAddr, SocketAddr};
use std::path::Path;

use crate::check::attempt::{Target, host_of};
use crate::config::{Config, Problem, fold, units};
use crate::delivery;
use crate::driver::disk::files;
use crate::driver::net::advertise;
use crate::membership;
use crate::safety::{MinUp, Verify};
use crate::tools::commands::plan;

/// The shortest variable name that is checked for a typo. Shorter names resemble too many others.
const VARIABLE_MIN: usize = 5;
/// How many of a handler's variables are checked. Each one is compared with every word of the script.
const VARIABLES_MAX: usize = 100;

pub fn notes(config: &Config) -> Vec<Problem> {
    let mut notes = Vec::new();
    let mut note = |path: String, text: String| notes.push(Problem::unplaced(&path, text));
    cluster(config, &mut note);
    apps(config, &mut note);
    for handler in &config.agent.handlers {
        if gets_no_events(handler) {
            let text = "handles only app events but has no app, so it never runs";
            note(format!("handlers.{}", handler.name), text.into());
        }
        if handler.retest.is_none() && handler.mode.publishes() && plan::is_shipped(handler) {
            let text =
                "is not set, so a wrong key on a standby shows only when it has to take over; set \"1d\"";
            note(format!("handlers.{}.retest", handler.name), text.into());
        }
        if let Some(why) = why_never_refuses(config, handler) {
            note(format!("handlers.{}", handler.name), format!("never refuses visitors: {why}"));
        }
        variables(handler, &mut note);
    }
    if let Some(why) = config.log.file.as_deref().and_then(|file| why_log_cannot_open(Path::new(file))) {
        note("log.file".into(), why);
    }
    fold(&mut notes);
    notes
}

/// A function that takes one warning: first the path of the setting, and then the text.
type AddNote<'a> = &'a mut dyn FnMut(String, String);

/// A handler with the mode `fence` makes a server refuse visitors while it answers wrongly and another server can take them.
/// Says why this one can never do so. `None` if it can, or if the handler has another mode.
fn why_never_refuses(config: &Config, fence: &delivery::Config) -> Option<&'static str> {
    if fence.mode != delivery::Mode::Fence {
        return None;
    }
    let mut apps = config.agent.apps.iter().map(|app| &app.check);
    let app = apps.find(|app| fence.has_app(&app.name) && app.is_served())?;

    if !app.checks.iter().any(|check| matches!(check.target, Target::Http(_))) {
        return Some("only an \"http\" or \"https\" check can tell a wrong answer; add one to its app");
    }
    let mut handlers = config.agent.handlers.iter();
    if !handlers
        .any(|handler| handler.mode.publishes() && handler.place.is_one() && handler.has_app(&app.name))
    {
        return Some(
            "no handler with \"where\": \"one\" publishes its app, so no other server is known to be in DNS",
        );
    }
    None
}

/// Whether `ip` belongs to a server of this cluster. `own` is this server's gossip address.
fn is_in_cluster(config: &Config, own: Option<SocketAddr>, ip: IpAddr) -> bool {
    ip.is_loopback()
        || own.is_some_and(|own| own.ip() == ip)
        || config.agent.publish.contains(&ip)
        || advertise::is_joined(&config.agent.membership.join, ip)
        || config.servers.iter().any(|server| server.addrs.contains(&ip))
}

/// The number of servers that the file names, including this one. `own` is this server's gossip address.
fn count_servers(config: &Config, own: Option<SocketAddr>) -> usize {
    let member = &config.agent.membership;
    let joins_itself = member.join.iter().any(|target| match target {
        membership::Target::Addr(addr) => own == Some(*addr),
        membership::Target::Name { host, .. } => {
            **host == *member.node || membership::Target::are_alike(host, &member.node)
        }
    });
    let joined = if joins_itself { member.join.len() } else { member.join.len() + 1 };
    joined.max(member.members.len())
}

/// Warns about an empty `join`, a witness inside the cluster, and a `min_up` that allows no failure.
fn cluster(config: &Config, note: AddNote<'_>) {
    let (agent, member) = (&config.agent, &config.agent.membership);
    let own = own_address(config);
    let is_alone = member.join.is_empty() && member.members.iter().all(|name| **name == *member.node);
    if is_alone && agent.handlers.iter().any(|handler| handler.mode.publishes()) {
        let text = "is empty: this server assumes it is the only one, and its handlers remove all other addresses \
             from DNS; list all servers";
        note("join".into(), text.into());
    }

    for (index, witness) in agent.safety.witness.iter().enumerate() {
        if let Some(addr) = witness.addr().filter(|addr| is_in_cluster(config, own, addr.ip())) {
            let text = format!(
                "{} is a server of this cluster. It reaches itself even when it is cut off, and would then \
                 remove the others from DNS; use an endpoint outside the cluster",
                addr.ip()
            );
            note(format!("safety.witness[{index}]"), text);
        }
    }

    let servers = count_servers(config, own);
    if servers <= 1 {
        return;
    }
    for app in &agent.apps {
        // Whether the loss of one server is enough to fall below `min_up`.
        let is_all = match app.policy.min_up {
            MinUp::Count(count) => count as usize >= servers,
            MinUp::Percent(percent) => (servers - 1) * 100 < servers * usize::from(percent),
        };
        if is_all {
            let text = format!(
                "requires all {servers} servers in this file, so one failure already counts as \"all_down\"; \
                 use a lower value"
            );
            note(format!("apps.{}.min_up", app.check.name), text);
        }
    }
}

/// Returns this server's gossip address.
pub fn own_address(config: &Config) -> Option<SocketAddr> {
    let join = &config.agent.membership.join;
    config.advertise.or_else(|| advertise::find_advertise(*config.bind.first()?, join))
}

/// Warns about apps without a handler, and about checks that probably ask the wrong server, site or protocol.
fn apps(config: &Config, note: AddNote<'_>) {
    let own = own_address(config);
    let handlers = &config.agent.handlers;
    for app in config.agent.apps.iter().filter(|app| !app.check.checks.is_empty()) {
        let name = &app.check.name;
        let has_handler = handlers
            .iter()
            .any(|handler| handler.mode == delivery::Mode::Serf || handler.apps.contains(name));
        // An app with `publish_max` may exist only for `picored holds`.
        if !has_handler && app.policy.backup.is_none() {
            let text = "has no handler, so nothing happens when it fails; add it to a handler's \"apps\"";
            note(format!("apps.{name}"), text.into());
        }
        for (index, check) in app.check.checks.iter().enumerate() {
            if let Some(addr) = check.target.addr().filter(|addr| is_other_server(config, own, addr.ip())) {
                let text = format!(
                    "checks {}, another server: if that one fails, the app is down everywhere; check \
                     127.0.0.1 instead",
                    addr.ip()
                );
                note(format!("apps.{name}.checks[{index}]"), text);
            }
            // The next warning is for a plain HTTP check of a published app whose Host header is only an address or
            // localhost.
            let is_published = handlers.iter().any(|it| it.mode.publishes() && it.has_app(name));
            if let Target::Http(http) = &check.target
                && is_published
                && http.tls.is_none()
                && http.addr.port() == 80
                && [&*host_of(http.addr), "localhost", "localhost:80", &http.addr.to_string()]
                    .contains(&&*http.host)
            {
                let text = "asks for no particular site, so the web server's default page may answer while yours is \
                     broken; add \"host\": \"www.example.com\"";
                note(format!("apps.{name}.checks[{index}].http"), text.into());
            }
            if matches!(&check.target, Target::Http(http) if http.addr.port() == 443 && http.tls.is_none()) {
                let text =
                    "uses port 443 without TLS, which web servers refuse; write { \"https\": \"https://…\" }";
                note(format!("apps.{name}.checks[{index}].http"), text.into());
            }
        }
        // The default `verify` copies the check, which has had its own warning.
        let mut checked = app.check.checks.iter().filter_map(|check| check.target.addr());
        let checks_port_443 = checked.any(|addr| addr.port() == 443);
        if matches!(app.policy.verify.as_deref(), Some(Verify::Http { port: 443, tls: None, .. }))
            && !checks_port_443
        {
            let text = "uses port 443 without TLS, which web servers refuse; use \"tcp://{addr}:443\"";
            note(format!("apps.{name}.verify"), text.into());
        }
    }
}

/// Whether `ip` is certainly another server's. `own` is this server's gossip address.
fn is_other_server(config: &Config, own: Option<SocketAddr>, ip: IpAddr) -> bool {
    let join = &config.agent.membership.join;
    // Behind NAT, `join` may list this server under a different address.
    own.is_some_and(|own| advertise::is_joined(join, own.ip()) && own.ip() != ip)
        && advertise::is_joined(join, ip)
}

/// Whether an event handler wants only events about apps, but has no app.
fn gets_no_events(handler: &delivery::Config) -> bool {
    handler.mode == delivery::Mode::Event
        && handler.apps.is_empty()
        && !handler.events.is_empty()
        && handler.events.iter().all(|event| event.is_about_app())
}

/// Warns about a variable that the handler's script does not mention if it mentions a similar one.
fn variables(handler: &delivery::Config, note: AddNote<'_>) {
    let Some(program) = handler.run.first() else { return };
    let words = files::words_of(Path::new(&**program));
    for (name, _) in handler.env.iter().take(VARIABLES_MAX) {
        if name.len() < VARIABLE_MIN || words.contains(&**name) {
            continue;
        }
        let mentioned = words.iter().filter(|word| word.len() >= VARIABLE_MIN && word.contains('_'));
        if let Some(near) = units::nearest(name, mentioned.map(String::as_str)) {
            let part = if handler.secrets.contains(name) { "env_file" } else { "env" };
            let text = format!("{program} does not use {name}; did you mean {near}?");
            note(format!("handlers.{}.{part}", handler.name), text);
        }
    }
}

/// Predicts why the log file cannot be opened, without creating it.
fn why_log_cannot_open(file: &Path) -> Option<String> {
    if let Some(folder) = file.parent().filter(|folder| !folder.is_dir()).map(Path::display) {
        return Some(format!("the directory {folder} does not exist; create it, or nothing is logged"));
    }
    file.is_dir().then(|| format!("{} is a directory; name a file in it", file.display()))
}

#[cfg(test)]
mod tests {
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
            let safety =
                format!(r#""safety": {{ "witness": ["tcp://192.0.2.53:53", "tcp://{witness}:53"] }}"#);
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
}

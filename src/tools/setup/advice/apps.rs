//! The warnings about apps: one that has no handler, and checks that probably ask the wrong server, site or protocol.
//!
//! In this file, `own` is this server's gossip address.

use core::net::{IpAddr, SocketAddr};

use super::own_address;
use crate::check;
use crate::check::attempt::{HttpTarget, Target, host_of};
use crate::config::{Config, Problem};
use crate::delivery::Mode;
use crate::driver::net::advertise;
use crate::safety::{AppPolicy, Verify};

/// Adds the warnings about each app that has checks.
pub fn warn(config: &Config, notes: &mut Vec<Problem>) {
    let own = own_address(config);
    for app in config.agent.apps.iter().filter(|app| !app.check.checks.is_empty()) {
        let name = &app.check.name;
        let mut handlers = config.agent.handlers.iter();
        // A handler with the mode `serf` needs no list of apps.
        let has_handler = handlers.any(|handler| handler.mode == Mode::Serf || handler.apps.contains(name));
        // An app with `publish_max` needs no handler, because it may exist only so
        // that `picored holds` picks one server for a cron job.
        if !has_handler && app.policy.publish_limit.is_none() {
            let text = "has no handler, so nothing happens when it fails; add it to a handler's \"apps\"";
            notes.push(Problem::unplaced(&format!("apps.{name}"), text.into()));
        }
        warn_of_checks(config, own, &app.check, notes);
        warn_of_verify(&app.check, &app.policy, notes);
    }
}

/// Warns about each check that asks another server, or that uses plain HTTP in a doubtful way.
fn warn_of_checks(config: &Config, own: Option<SocketAddr>, app: &check::Config, notes: &mut Vec<Problem>) {
    let is_published =
        config.agent.handlers.iter().any(|handler| handler.mode.publishes() && handler.has_app(&app.name));

    for (index, check) in app.checks.iter().enumerate() {
        let path = format!("apps.{}.checks[{index}]", app.name);
        if let Some(addr) = check.target.addr().filter(|addr| is_other_server(config, own, addr.ip())) {
            let text = format!(
                "checks {}, another server: if that one fails, the app is down everywhere; check 127.0.0.1 instead",
                addr.ip()
            );
            notes.push(Problem::unplaced(&path, text));
        }
        if let Target::Http(http) = &check.target
            && let Some(text) = plain_http_warning(http, is_published)
        {
            notes.push(Problem::unplaced(&format!("{path}.http"), text.into()));
        }
    }
}

/// The warning about a check without TLS, if it deserves one. `is_published` says whether a handler puts its app into DNS.
fn plain_http_warning(http: &HttpTarget, is_published: bool) -> Option<&'static str> {
    if http.tls.is_some() {
        return None;
    }
    match http.addr.port() {
        80 if is_published && names_no_site(http) => Some(
            "asks for no particular site, so the web server's default page may answer while yours is \
             broken; add \"host\": \"www.example.com\"",
        ),
        443 => {
            Some("uses port 443 without TLS, which web servers refuse; write { \"https\": \"https://…\" }")
        }
        _ => None,
    }
}

/// Whether the request's Host header is only an address, or localhost.
fn names_no_site(http: &HttpTarget) -> bool {
    [&*host_of(http.addr), "localhost", "localhost:80", &http.addr.to_string()].contains(&&*http.host)
}

/// Warns if the app's `verify` sends plain HTTP to port 443.
fn warn_of_verify(app: &check::Config, policy: &AppPolicy, notes: &mut Vec<Problem>) {
    let lacks_tls = matches!(policy.verify.as_deref(), Some(Verify::Http { port: 443, tls: None, .. }));
    // By default, `verify` is derived from a check. If a check uses port 443, the warning about that check is enough.
    let checks_port_443 =
        app.checks.iter().filter_map(|check| check.target.addr()).any(|addr| addr.port() == 443);
    if lacks_tls && !checks_port_443 {
        let text = "uses port 443 without TLS, which web servers refuse; use \"tcp://{addr}:443\"";
        notes.push(Problem::unplaced(&format!("apps.{}.verify", app.name), text.into()));
    }
}

/// Whether `ip` is certainly another server's: `join` lists it, and lists this server under a different address.
fn is_other_server(config: &Config, own: Option<SocketAddr>, ip: IpAddr) -> bool {
    let join = &config.agent.membership.join;
    // If `join` lacks this server's own address, the server may be behind NAT, and `ip` may be its public address.
    own.is_some_and(|own| advertise::is_joined(join, own.ip()) && own.ip() != ip)
        && advertise::is_joined(join, ip)
}

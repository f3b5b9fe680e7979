//! The last phase: tests whether this server works in its cluster and DNS follows it, and says what is still missing.

use std::collections::BTreeSet;

use serde::Serialize;

use super::daemon;
use super::facts::{CONFIG, listed, predates};
use crate::check::AppState;
use crate::control::{self, App, Flag, Request, Status, Why};
use crate::delivery::{Mode, Phase};
use crate::driver::disk::files;
use crate::encoding::json::objects;
use crate::membership::State;
use crate::safety::copies::CopyState;
use crate::safety::ranking::site::SiteState;
use crate::text::alike;
use crate::tools::lookup::{self, DnsClient, Managed, NameAnswer, providers};

const NO_ANSWER: &str = "picored does not answer";

objects! {
    /// The state that the change should lead to.
    pub struct Expected {
        pub node: String,
        /// The servers that must be alive.
        pub members: Vec<String>,
        /// The apps that were down before the change, and may stay so.
        pub broken: Vec<String>,
        /// The addresses that have left the file.
        pub retired: Vec<String>,
    }
}

/// The result of one test after the change. The caller repeats the test while there are faults.
#[derive(Default, Serialize)]
pub struct Outlook {
    /// The things that are not yet as they should be.
    pub faults: Vec<String>,
    /// Whether a handler waits for its provider's rate limit, which is not a failure.
    pub is_postponed: bool,
    /// The lines for the operator about what the name servers have confirmed, and what they have not.
    pub answers: Vec<String>,
    /// How long a slow provider's name servers may take to show a change, or 0.
    pub patience_secs: u64,
}

/// Tests whether this server is a working part of the cluster.
pub fn membership(expected: &Expected) -> Outlook {
    let faults =
        daemon::status().map_or(vec![NO_ANSWER.into()], |status| membership_faults(&status, expected));
    Outlook { faults, ..Outlook::default() }
}

/// Tests the same as [`membership`], and also that this server has nothing left to publish and could take over.
pub fn handlers(expected: &Expected) -> Outlook {
    let Some(status) = daemon::status() else { return membership(expected) };
    let mut faults = membership_faults(&status, expected);
    if faults.is_empty() {
        faults = handler_faults(&status);
        faults.extend(address_faults(&status, &daemon::ask(&Request::Why { app: None }).unwrap_or_default()));
    }

    // A handler that waits although it has not failed was told to wait by its provider.
    let is_postponed =
        status.handlers.iter().any(|one| one.phase == Phase::Backoff && one.failures_in_a_row == 0);
    Outlook { faults, is_postponed, ..Outlook::default() }
}

/// Tests whether the name servers answer what this server has published.
pub fn dns(expected: &Expected) -> Outlook {
    let (Some(status), Ok((config, _))) = (daemon::status(), files::load_parts(CONFIG.as_ref())) else {
        return Outlook { faults: vec![NO_ANSWER.into()], ..Outlook::default() };
    };
    let published = status.apps.iter().flat_map(|app| app.publish.iter().flatten());
    let stale = published.filter(|address| expected.retired.contains(address));
    let mut outlook = Outlook::default();
    outlook.faults.extend(stale.map(|address| format!("{address} is retired, but stays published")));

    let (mut client, mut groups) = (DnsClient::default(), Vec::new());
    for name in lookup::managed(&config) {
        let answer = client.look_up(&name);
        if let Some(answer) = &answer
            && let Some(fault) = answer_fault(&name, answer, &status, &expected.retired)
        {
            outlook.faults.push(fault);
        }
        outlook.patience_secs = outlook.patience_secs.max(providers::patience(name.handler).as_secs());
        alike::add(&mut groups, &describe(answer.as_ref()), &name.name, "");
    }

    outlook.answers =
        groups.iter().map(|group| group.key.replace("NAMES", &group.names.join(", "))).collect();
    if groups.is_empty() {
        outlook.answers.push("DNS is not confirmed: the file has no DNS_NAME to look up.".into());
    }
    outlook
}

fn membership_faults(status: &Status, expected: &Expected) -> Vec<String> {
    if status.node != expected.node {
        return vec![format!("picored runs as {}", status.node)];
    }
    let is_alive =
        |name: &&String| status.servers.iter().any(|one| one.node == **name && one.state == State::Alive);
    let unseen = expected.members.iter().filter(|name| !is_alive(name));
    let mut faults = Vec::from_iter(unseen.map(|name| format!("it does not see {name}")));
    faults.extend(status.waiting.iter().map(|reason| format!("it makes no changes: {reason}")));

    for app in status.apps.iter().filter(|app| app.state == AppState::Down || app.state == AppState::Unknown)
    {
        let has_old_copy = app.copy == Some(CopyState::KeptOut.into());
        if !app.forced && !has_old_copy && !expected.broken.contains(&app.name) {
            faults.push(format!("{} is {}: {}", app.name, &*app.state, app.summary));
        }
    }
    faults
}

fn handler_faults(status: &Status) -> Vec<String> {
    // A `status.code` above 1 means critical. That is no fault of the handlers if an override is in effect, if all of this
    // server's apps are down, or if a whole site is down. `membership_faults` reports the apps that should not be down.
    let mut served = status.apps.iter().filter(|app| app.state != control::NOT_SERVED).peekable();
    let is_explained = !status.overrides.is_empty()
        || (served.peek().is_some() && served.all(|app| app.state == AppState::Down))
        || status.apps.iter().any(|app| app.site == SiteState::Down);
    let mut faults = Vec::new();
    if status.code > 1 && !is_explained {
        faults.push(status.summary.clone());
    }

    for handler in &status.handlers {
        let is_needless =
            status.apps.iter().any(|app| handler.app.as_ref() == Some(&app.name) && was_never_served(app));
        let is_busy = handler.mode.known().is_some_and(Mode::publishes) && handler.phase != Phase::Idle;
        if (is_busy && !is_needless) || handler.failing || handler.gave_up {
            let reason =
                handler.waits.as_deref().or(handler.said.as_deref()).unwrap_or("see `picored status`");
            faults.push(format!("the handler {} is not done: {reason}", handler.name));
        }
    }

    let unable =
        status.servers.iter().filter(|server| server.node == status.node && server.takes_over == Some(false));
    faults.extend(
        unable.map(|own| format!("it could not take over: {}", own.obstacle.as_deref().unwrap_or_default())),
    );
    faults
}

/// Whether the site is down and has no published set to keep. Its handlers do not run then.
fn was_never_served(app: &App) -> bool {
    app.site == SiteState::Down && app.publish.is_none()
}

/// Lists this server's addresses that are not published, although their app is up here.
fn address_faults(status: &Status, why: &Why) -> Vec<String> {
    let mut faults = Vec::new();
    for app in status.apps.iter().filter(|app| app.state == AppState::Up) {
        // An address may be missing for a good reason: it was withdrawn, it is a backup that is not needed, or observers
        // cannot reach it. Below, `publish` says that an address is in the desired set, and `shown` that it is in the
        // published set.
        let is_withdrawn =
            app.instances.iter().any(|one| one.node == status.node && one.withdrawn_by.is_some());
        let explained =
            why.apps.iter().filter(|one| one.name == app.name && !one.jobs.is_empty() && !is_withdrawn);

        for address in explained.flat_map(|one| &one.addresses).filter(|address| address.node == status.node)
        {
            let has = |flag: Flag| address.flags.iter().any(|own| *own == flag);
            // Version 0.3 has no flags, so any address that it does not want may be a backup.
            let is_backup = address.publish != Some(true) && (has(Flag::Backup) || predates(status, 4));
            if address.shown != Some(true) && !is_backup && !has(Flag::Unreachable) {
                faults.push(format!("{} is not published: {}", address.address, address.why));
            }
        }
    }
    faults
}

/// Says how the name's answer differs from the desired set, if it does.
fn answer_fault(
    name: &Managed<'_>,
    answer: &NameAnswer,
    status: &Status,
    retired: &[String],
) -> Option<String> {
    let apps = Vec::from_iter(status.apps.iter().filter(|app| name.handler.has_app(&app.name)));
    let has_type = |address: &&String| address.parse().is_ok_and(|addr| name.has_type_of(addr));
    let sets = Vec::from_iter(
        apps.iter().map(|app| BTreeSet::from_iter(app.publish.iter().flatten().filter(has_type))),
    );
    let answered = BTreeSet::from_iter(&answer.addresses);

    let instances = status.apps.iter().flat_map(|app| &app.instances);
    let has_ours =
        instances.flat_map(|one| &one.addrs).chain(retired).any(|address| answered.contains(address));
    // Cloudflare's proxy answers with its own addresses, so an answer without any of ours is no fault there.
    let may_be_proxied = providers::name(name.handler) == "cloudflare" && !answered.is_empty() && !has_ours;

    if sets.contains(&answered) || may_be_proxied || apps.iter().all(|app| was_never_served(app)) {
        return None;
    }
    Some(format!(
        "DNS answers {} for {}, instead of {}",
        listed(answered),
        name.name,
        listed(sets[0].iter().copied())
    ))
}

/// A sentence about the answer, with `NAMES` in place of the names that have it.
fn describe(answer: Option<&NameAnswer>) -> String {
    match answer {
        None => {
            "DNS is not confirmed: no name server answered for NAMES. Check where the domain is delegated to."
                .into()
        }
        Some(answer) if answer.is_proxied => {
            "Cloudflare's proxy answers for NAMES, so only its API has confirmed the servers behind it."
                .into()
        }
        Some(answer) => format!("DNS answers {} for NAMES.", listed(&answer.addresses)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::config::Config;
    use crate::encoding::json;

    fn status(value: Value) -> Status {
        json::read(&value.to_string()).unwrap()
    }

    fn is_wrong(handler: &str, answered: &[&str]) -> bool {
        let env = json!({ "DNS_NAME": "www.a.test", "DNS_TYPES": "A" });
        let handlers = json!({ "dns": { "run": [format!("/etc/picored/handlers/{handler}")], "env": env } });
        let file =
            json!({ "insecure": true, "apps": { "web": { "checks": "always_up" } }, "handlers": handlers });
        let config = Config::parse(&file.to_string(), "a", Ok(()), &mut |_| Ok(String::new())).unwrap();

        let instances = json!([{ "addrs": ["192.0.2.1", "::1"] }, { "addrs": ["192.0.2.2"] }]);
        let status = status(
            json!({ "apps": [{ "name": "web", "publish": ["192.0.2.1", "::1"], "instances": instances }] }),
        );
        let mut answer = NameAnswer::default();
        answer.addresses.extend(answered.iter().map(|address| address.to_string()));
        answer_fault(&lookup::managed(&config)[0], &answer, &status, &["192.0.2.3".into()]).is_some()
    }

    #[test]
    fn dns_must_have_the_published_set_unless_a_proxy_answers() {
        assert!(!is_wrong("nsupdate", &["192.0.2.1"]) && !is_wrong("cloudflare", &["192.0.2.9"]));
        assert!(is_wrong("nsupdate", &["192.0.2.9"]));
        for answered in [&[][..], &["192.0.2.1", "192.0.2.2"], &["192.0.2.2"], &["192.0.2.3"]] {
            assert!(is_wrong("nsupdate", answered) && is_wrong("cloudflare", answered), "{answered:?}");
        }
    }

    #[test]
    fn a_dead_site_is_no_fault_of_a_server_that_does_not_have_it() {
        for (site, faults) in [("down", 0), ("well", 1)] {
            let app = json!({ "name": "shop", "state": "none", "site": site });
            assert_eq!(handler_faults(&status(json!({ "code": 2, "apps": [app] }))).len(), faults);
        }
    }

    #[test]
    fn an_old_copy_is_no_fault() {
        for (copy, faults) in [("out", &[][..]), ("differs", &["web is down: why"])] {
            let app = json!({ "name": "web", "state": "down", "summary": "why", "copy": copy });
            assert_eq!(membership_faults(&status(json!({ "apps": [app] })), &Expected::default()), faults);
        }
    }

    #[test]
    fn neither_silence_nor_a_proxy_confirms_the_records() {
        let mut answer = NameAnswer::default();
        answer.addresses.push("192.0.2.1".into());
        assert_eq!(describe(Some(&answer)), "DNS answers 192.0.2.1 for NAMES.");

        answer.is_proxied = true;
        assert!(describe(Some(&answer)).contains("only its API") && describe(None).contains("not confirmed"));
    }
}

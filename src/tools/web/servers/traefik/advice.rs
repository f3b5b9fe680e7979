//! Tells the operator what to change in Traefik's static options, which picored cannot set itself.
//!
//! Three things need options: the relay, the hand-over, and the folder for picored's file (`folder_advice.rs`). An option is a
//! key and a value, such as `entryPoints.web.allowACMEByPass` and `true`. In Traefik's words, an *entry point* is a port that it
//! listens at, a *router* is a rule that matches requests, and a *resolver* gets certificates from a CA.
//!
//! picored keeps one file of its own in a folder that Traefik watches. A *survey* has what was found on this server,
//! including the operator's choice of whether he wants the hand-over.

use super::{TraefikServer, folder_advice, render};
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::SharedSite;
use crate::tools::web::facts::survey::{CHOICE_FILE, WebSurvey};
use crate::tools::web::request::{fetch_at_any_port, request};
use crate::tools::web::servers::adapter::outside_of;

/// The advice for a site with read-only standbys that does not use the middleware `picored-guard`.
///
/// Only picored's file defines that middleware, and Traefik disables a router whose middleware is missing. So if the
/// site's router names it, a standby that fails to load picored's file serves nothing, instead of taking writes. The
/// name is unrelated to the guard of the safety rules.
const GUARD_ADVICE: [&str; 3] = [
    "A standby would store writes if Traefik failed to load picored's file. To prevent that, add picored-guard@file to the \
     middlewares of the site's router. For a router named app that has none yet:",
    "  labels:",
    "    - traefik.http.routers.app.middlewares=picored-guard@file",
];
/// Traefik's rule that matches ACME challenges. Since version 3.6.10, an entry point's redirect to HTTPS leaves
/// challenges alone, and the program's file contains this rule after a `!`.
const CHALLENGE_RULE: &str = "PathPrefix(`/.well-known/acme-challenge/`)";
/// The priority to advise for the redirect of an older Traefik. It is above that of any usual router, and below those
/// of the relay's routers in picored's file.
const REDIRECT_PRIORITY: u64 = 1_000_000;
/// A redirect with this priority or a higher one would come before the routers in picored's file.
const OWN_PRIORITY_MIN: u64 = 2_000_000_000;

/// The lines of advice on all that the operator must still do.
pub fn preparations(traefik: &TraefikServer, survey: &WebSurvey) -> Vec<String> {
    let mut lines = Vec::new();
    // The upgrade comes first, because an older Traefik does not start with an option that it does not know.
    if !has_picored_file(survey) && !traefik.is_new_enough() {
        lines.push("First upgrade Traefik to version 3.4 or newer.".into());
    }

    // The missing options. That for the hand-over counts only if the operator has chosen the hand-over.
    let mut missing = missing_for_relay(traefik);
    let for_hand_over = missing_for_hand_over(traefik, survey);
    if survey.wants_hand_over == Some(true) {
        missing.extend(for_hand_over.clone());
    }
    missing.extend(folder_advice::missing_options(traefik));
    let is_in_container = traefik.instance.place.is_container();
    lines.extend(traefik.options.advice(&missing, is_in_container));
    lines.extend(folder_advice::steps(traefik));

    if has_picored_file(survey) && survey.plan.sites.iter().any(lacks_guard) {
        lines.extend(GUARD_ADVICE.map(String::from));
    }
    if !lines.is_empty() {
        let restart =
            if is_in_container { "run `docker compose up -d --force-recreate`" } else { "restart Traefik" };
        lines.push(format!("Then {restart}, on one server at a time, and install again. See docker.md."));
    }

    // `is_waived` means that picored's configuration turns the hand-over off, so there is nothing to choose.
    let must_choose = survey.wants_hand_over.is_none() && !survey.plan.is_waived;
    if must_choose {
        lines.push(format!(
            "Traefik hands no visitor over until you have chosen that. Run `picored install` at a terminal, or write yes or \
             no to {FOLDER}/{CHOICE_FILE}."
        ));
        if let Some((key, value)) = for_hand_over {
            lines.push(format!("For yes, also set Traefik's option {key} to {value}."));
        }
    }
    lines
}

/// The reasons why certificate renewals would fail once DNS has several servers.
pub fn warnings(traefik: &TraefikServer, survey: &WebSurvey) -> Vec<String> {
    let mut warnings = Vec::new();
    // `OTHER` stands for a kind of challenge that cannot be relayed.
    for resolver in traefik.resolvers_with(Renewal::OTHER) {
        warnings.push(format!(
            "Traefik's resolver {resolver} uses TLS-ALPN, which no server can pass on. Most renewals will fail unless you \
             replace its tlsChallenge with httpChallenge or dnsChallenge."
        ));
    }

    let lacks_relay = !missing_for_relay(traefik).is_empty() || !has_picored_file(survey);
    if lacks_relay && !traefik.challenge_entry_points().is_empty() {
        warnings.push("Traefik answers the CA's challenges. Most renewals will fail until you make this change on all servers.".into());
    }
    warnings
}

/// Whether picored writes its file for Traefik. The survey has settings for Traefik only if that watches a folder and
/// is new enough, so their presence tells.
fn has_picored_file(survey: &WebSurvey) -> bool {
    survey.plan.copied.has(render::KEY)
}

/// The options that the relay still needs, as keys and values. Without `allowACMEByPass`, Traefik answers each
/// challenge itself, before any router.
fn missing_for_relay(traefik: &TraefikServer) -> Vec<(String, String)> {
    let mut missing = Vec::new();
    for name in traefik.challenge_entry_points() {
        let bypass = format!("entryPoints.{name}.allowACMEByPass");
        if !traefik.options.is_on(&bypass) {
            missing.push((bypass, "true".into()));
        }
        let redirect = format!("entryPoints.{name}.http.redirections.entryPoint");
        if takes_challenges(traefik, &redirect) {
            missing.push((format!("{redirect}.priority"), REDIRECT_PRIORITY.to_string()));
        }
    }
    missing
}

/// Whether an entry point's redirect to HTTPS would get a challenge before the relay does, and before Traefik's own
/// answer. `redirect` is the key of its options.
fn takes_challenges(traefik: &TraefikServer, redirect: &str) -> bool {
    let options = &traefik.options;
    let is_set = options.get(&format!("{redirect}.to")).is_some();
    let priority = options.get(&format!("{redirect}.priority")).and_then(|text| text.parse::<u64>().ok());
    let comes_first = priority.is_none_or(|priority| priority >= OWN_PRIORITY_MIN);

    is_set && comes_first && is_version_that_redirects_challenges(traefik)
}

/// Whether Traefik is older than 3.6.10. See [`CHALLENGE_RULE`].
fn is_version_that_redirects_challenges(traefik: &TraefikServer) -> bool {
    traefik.instance.front().is_some_and(|process| process.find_in_program(b'!', CHALLENGE_RULE).is_none())
}

/// The key and the new value of `trustedIPs`, if that list lacks one of our servers. Traefik would drop the
/// `X-Forwarded-For` of such a server, so the application would not learn the address of a visitor who was handed over.
fn missing_for_hand_over(traefik: &TraefikServer, survey: &WebSurvey) -> Option<(String, String)> {
    let headers = format!("entryPoints.{}.forwardedHeaders", traefik.secure_entry_point()?);
    let key = format!("{headers}.trustedIPs");
    let trusted =
        Vec::from_iter(traefik.options.get(&key).unwrap_or_default().split_terminator(',').map(String::from));

    let missing = outside_of(&trusted, &survey.servers);
    // With `insecure`, Traefik trusts every client.
    if missing.is_empty() || traefik.options.is_on(&format!("{headers}.insecure")) {
        return None;
    }
    Some((key, [trusted, missing].concat().join(",")))
}

/// Whether a site with read-only standbys serves its home page without the middleware `picored-guard`, which adds a
/// header of the same name.
fn lacks_guard(site: &SharedSite) -> bool {
    let is_unguarded = |name: &String| {
        let page = fetch_at_any_port(&request(site, name, "/", ""));
        page.is_ok_and(|page| page.status / 100 == 2 && page.header("picored-guard").is_none())
    };
    // `only_writer` is set if the site's standbys are read-only.
    site.only_writer.is_some() && site.names.iter().any(is_unguarded)
}

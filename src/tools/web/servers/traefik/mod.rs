//! Traefik. It cannot include a file, or test for one during a request. So picored keeps one file in the folder that it
//! watches, and writes that again whenever a mark changes.
//!
//! In Traefik's words, an *entry point* is a port that it listens at, a *router* is a rule that matches requests, and a
//! *resolver* gets certificates from a CA. The *static* options are read at the start, so only the operator can change
//! them, and much of this file words that advice. The *dynamic* configuration is in the watched folder.
//!
//! `instance.front()` is Traefik's process, if that takes the site's connections. Its version is not asked for: picored
//! searches the program's file for texts that only newer versions contain.

mod file;
mod options;
mod render;

use core::time::Duration;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::adapter::{Adapter, LineAdvice, Reloaded, ServedName, WebInstance, WebServer, outside_of};
use super::reading::ConfigReading;
use super::traces::Traces;
use crate::encoding::json;
use crate::tools::host::place::mounts;
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::{Copied, HandOverPlan, SharedSite};
use crate::tools::web::facts::survey::{CHOICE_FILE, WebSurvey};
use crate::tools::web::render::hand_over::{HandOverInput, Rendered};
use crate::tools::web::render::relay::RelayInput;
use crate::tools::web::request::{fetch_at_any_port, request};
use options::StaticConfig;
use render::TraefikSettings;

const CAVEAT: &str = "Traefik can hand the visitors of a failed application over to another server. That server then sees this \
    one as the client:\nits ipAllowList and rateLimit judge this server's address, and X-Forwarded-For ends with it.\n\
    Answer no if a rule or the application admits visitors by their address.";
/// `picored-guard` is a middleware that only picored's file defines. Traefik disables a router whose middleware is missing,
/// so a site that names it is not served without that file. It is unrelated to the guard of the safety rules.
const GUARD_ADVICE: [&str; 3] = [
    "A standby would store writes if Traefik failed to load picored's file. To prevent that, add picored-guard@file to the \
     middlewares of the site's router. For a router named app that has none yet:",
    "  labels:",
    "    - traefik.http.routers.app.middlewares=picored-guard@file",
];
/// The newest field that picored's file uses, which came with Traefik 3.4. An unknown field would stop the whole folder
/// from loading.
const NEWEST_FIELD: &str = "statusRewrites,";
/// The rule for ACME challenges. Since Traefik 3.6.10, an entry point's redirect has it after a `!`, and so leaves
/// challenges alone.
const CHALLENGE_RULE: &str = "PathPrefix(`/.well-known/acme-challenge/`)";
/// The priority to advise for the redirect of an older Traefik. It is above any usual router's, and below those in
/// picored's file.
const REDIRECT_PRIORITY: u64 = 1_000_000;
/// A redirect with this priority or a higher one would come before the routers in picored's file.
const OWN_PRIORITY_MIN: u64 = 2_000_000_000;
const USUAL_FOLDER: &str = "/etc/traefik/dynamic";
/// The folder to advise for a container whose `/etc/traefik` is a mount. Docker cannot mount into that if it is read-only.
const OTHER_FOLDER: &str = "/traefik-dynamic";

pub struct Traefik;

struct TraefikServer {
    instance: WebInstance,
    options: StaticConfig,
    /// The host's path of the folder that Traefik watches.
    folder: Option<PathBuf>,
    /// The reason why a part of the configuration could not be read, if that is so.
    gap: Option<Flaw>,
}

/// A resolver's part of `acme.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StoredResolver {
    certificates: Option<Vec<StoredCertificate>>,
}

#[derive(Deserialize)]
struct StoredCertificate {
    domain: StoredDomain,
}

#[derive(Deserialize)]
struct StoredDomain {
    main: String,
    #[serde(default)]
    sans: Vec<String>,
}

impl Adapter for Traefik {
    fn programs(&self) -> &'static [&'static str] {
        &["traefik"]
    }

    /// Traefik has none, because only its running process shows how it is set up.
    fn folders(&self) -> &'static [&'static str] {
        &[]
    }

    fn read(&self, instance: WebInstance) -> Box<dyn WebServer> {
        let mut reading = ConfigReading::new(&instance.place);
        let options =
            instance.front().map(|process| StaticConfig::of(process, &mut reading)).unwrap_or_default();

        let folder = watched_folder(&instance, &options);
        Box::new(TraefikServer { instance, options, folder, gap: reading.gap })
    }

    fn render(&self, input: &HandOverInput<'_>) -> Rendered {
        render::hand_over(input)
    }

    fn render_relay(&self, _: &RelayInput, _: &Copied) -> Rendered {
        Rendered::new()
    }

    fn follow_marks(&self, plan: &HandOverPlan, folder: &str) -> Result<(), String> {
        file::follow_marks(plan, folder)
    }
}

impl TraefikServer {
    fn is_new_enough(&self) -> bool {
        self.instance.front().is_some_and(|process| process.find_in_program(b'"', NEWEST_FIELD).is_some())
    }

    /// The names of the entry points for TCP, without the dashboard's.
    fn entry_points(&self) -> Vec<String> {
        let mut names = self.options.names_below("entrypoints");
        names.retain(|name| name != "traefik" && !self.address(name).ends_with("/udp"));
        names
    }

    fn address(&self, entry_point: &str) -> &str {
        self.options.get(&format!("entrypoints.{entry_point}.address")).unwrap_or_default()
    }

    fn secure_entry_point(&self) -> Option<String> {
        let end = format!(":{}", self.instance.port?);
        self.entry_points()
            .into_iter()
            .find(|name| self.address(name).trim_end_matches("/tcp").ends_with(&end))
    }

    /// The [`Renewal::source`] of a resolver's certificates, or `None` if it uses DNS-01 or no challenge. Traefik prefers
    /// TLS-ALPN to HTTP-01.
    fn source_of(&self, resolver: &str) -> Option<&'static str> {
        let has =
            |challenge| self.options.is_on(&format!("certificatesresolvers.{resolver}.acme.{challenge}"));
        if has("dnschallenge") {
            None
        } else if has("tlschallenge") {
            Some(Renewal::OTHER)
        } else if has("httpchallenge") {
            Some(Renewal::AT_PORT_80)
        } else {
            None
        }
    }

    fn resolvers_with(&self, source: &str) -> Vec<String> {
        let mut resolvers = self.options.names_below("certificatesresolvers");
        resolvers.retain(|resolver| self.source_of(resolver) == Some(source));
        resolvers
    }

    fn challenge_entry_points(&self) -> Vec<String> {
        let of_resolver = |name: &String| {
            self.options.get(&format!("certificatesresolvers.{name}.acme.httpchallenge.entrypoint"))
        };
        let resolvers = self.resolvers_with(Renewal::AT_PORT_80);
        let mut names = self.entry_points();
        names.retain(|name| resolvers.iter().any(|resolver| of_resolver(resolver) == Some(name)));
        names
    }

    /// The options that the relay still needs, as keys and values. Without `allowACMEByPass`, Traefik answers each
    /// challenge itself, before any router.
    fn missing_for_relay(&self) -> Vec<(String, String)> {
        let mut missing = Vec::new();
        for name in self.challenge_entry_points() {
            let bypass = format!("entryPoints.{name}.allowACMEByPass");
            if !self.options.is_on(&bypass) {
                missing.push((bypass, "true".into()));
            }
            let redirect = format!("entryPoints.{name}.http.redirections.entryPoint");
            if self.takes_challenges(&redirect) {
                missing.push((format!("{redirect}.priority"), REDIRECT_PRIORITY.to_string()));
            }
        }
        missing
    }

    /// Whether this redirect would come before the relay, and before Traefik's own answer.
    fn takes_challenges(&self, redirect: &str) -> bool {
        let priority = self.options.get(&format!("{redirect}.priority")).and_then(|text| text.parse().ok());
        self.options.get(&format!("{redirect}.to")).is_some()
            && priority.unwrap_or(u64::MAX) >= OWN_PRIORITY_MIN
            && self
                .instance
                .front()
                .is_some_and(|process| process.find_in_program(b'!', CHALLENGE_RULE).is_none())
    }

    /// The key and the new value of `trustedIPs`, if it lacks a server. The application would then not learn the address of
    /// a visitor who was handed over.
    fn missing_for_hand_over(&self, survey: &WebSurvey) -> Option<(String, String)> {
        let headers = format!("entryPoints.{}.forwardedHeaders", self.secure_entry_point()?);
        let key = format!("{headers}.trustedIPs");
        let trusted = Vec::from_iter(
            self.options.get(&key).unwrap_or_default().split_terminator(',').map(String::from),
        );

        let missing = outside_of(&trusted, &survey.servers);
        if missing.is_empty() || self.options.is_on(&format!("{headers}.insecure")) {
            return None;
        }
        Some((key, [trusted, missing].concat().join(",")))
    }

    /// The options that Traefik still needs to watch a folder, as keys and values.
    fn missing_for_folder(&self) -> Vec<(String, String)> {
        let mut missing = Vec::new();
        if self.options.get("providers.file.directory").is_none() {
            missing.push(("providers.file.directory".into(), self.dynamic_folder().into()));
        }
        if self.options.is("providers.file.watch", "false") {
            missing.push(("providers.file.watch".into(), "true".into()));
        }
        missing
    }

    /// Traefik's folder for dynamic configuration, or else the one that the operator should give it.
    fn dynamic_folder(&self) -> &str {
        let place = &self.instance.place;
        let is_taken =
            place.has(USUAL_FOLDER) || (place.is_container() && self.on_host("/etc/traefik").is_some());
        let free = match (is_taken, place.is_container()) {
            (false, _) => USUAL_FOLDER,
            (true, true) => OTHER_FOLDER,
            (true, false) => "/etc/traefik/picored-dynamic",
        };
        self.options.get("providers.file.directory").unwrap_or(free)
    }

    fn on_host(&self, folder: &str) -> Option<PathBuf> {
        let process = self.instance.front()?;
        mounts::on_host(process, &self.instance.place, &process.absolute(folder))
    }

    /// The advice on giving Traefik a folder that picored can write to, without losing the files that Traefik reads now.
    fn folder_advice(&self) -> Vec<String> {
        let (watched, folder) = (self.options.get("providers.file.directory"), self.dynamic_folder());
        let Some(process) = self.instance.front() else { return Vec::new() };
        if watched.is_some_and(|watched| self.on_host(watched).is_some()) {
            return Vec::new();
        }

        // `present` is what Traefik reads now, and would lose by the change.
        let (present, why) = match (watched, self.options.get("providers.file.filename")) {
            (Some(watched), _) => {
                (Some(process.absolute(watched).join(".")), "The mount hides what the folder has now")
            }
            (None, file) => (
                file.map(|file| process.absolute(file)),
                "Traefik ignores providers.file.filename once it has a directory",
            ),
        };
        let present = present.filter(|path| self.instance.place.has(path));

        let mut lines = Vec::new();
        let (target, copy) = if self.instance.place.is_container() {
            lines.push("Mount Traefik's folder for dynamic files from the host, so that picored can write a file there:".into());
            lines.extend([
                "  volumes:".into(),
                format!("    - ./dynamic:{}:ro", process.absolute(folder).display()),
            ]);
            ("dynamic".into(), "docker compose cp -L traefik:")
        } else {
            (as_argument(&process.absolute(folder)), "cp ")
        };

        if let Some(present) = present {
            lines.push(format!(
                "{why}. So before you restart Traefik, make this copy, and from then on edit only the copy:"
            ));
            lines.push(format!("  mkdir -p {target} && {copy}{} {target}/", as_argument(&present)));
            if self.instance.place.is_container() {
                lines.push(
                    "Run that beside the compose file. If the service is not named traefik, use its name."
                        .into(),
                );
            }
        } else if !self.instance.place.is_container() {
            lines.extend([
                "Before you restart Traefik, make its folder:".into(),
                format!("  mkdir -p {target}"),
            ]);
        }
        lines
    }

    /// The names in the certificates that a resolver has stored.
    fn names_of(&self, resolver: &str) -> Vec<String> {
        let storage = self
            .options
            .get(&format!("certificatesresolvers.{resolver}.acme.storage"))
            .unwrap_or("acme.json");
        let text = self
            .instance
            .front()
            .and_then(|process| self.instance.place.text(&process.absolute(storage)).ok());
        let all: std::collections::BTreeMap<String, StoredResolver> =
            json::read(&text.unwrap_or_default()).unwrap_or_default();

        let own = all.into_iter().filter(|(name, _)| name.eq_ignore_ascii_case(resolver));
        let domains =
            own.flat_map(|(_, stored)| stored.certificates.unwrap_or_default()).map(|one| one.domain);
        domains.flat_map(|domain| [domain.main].into_iter().chain(domain.sans)).collect()
    }
}

impl WebServer for TraefikServer {
    fn instance(&self) -> &WebInstance {
        &self.instance
    }

    fn line(&self) -> Option<LineAdvice> {
        None
    }

    fn includes(&self, folder: &str) -> bool {
        folder == FOLDER && self.folder.is_some()
    }

    fn traces(&self) -> Traces {
        let own = self.folder.iter().map(|folder| folder.join(file::NAME));
        Traces { with_line: own.filter(|file| file.exists()).collect(), ..Traces::default() }
    }

    fn gap(&self) -> Option<Flaw> {
        self.gap
    }

    fn copy_settings(&self, copied: &mut Copied) {
        if let Some(folder) = self.folder.clone()
            && self.is_new_enough()
        {
            let settings = TraefikSettings {
                folder,
                entry_points: self.entry_points(),
                secure: self.secure_entry_point(),
                challenges: self.challenge_entry_points(),
            };
            copied.set(render::KEY, &settings);
        }
    }

    /// Checks only that the plan has the folder that Traefik watches. Traefik's routers come from labels, which picored
    /// cannot read. That is why the operator must choose the hand-over.
    fn flaws(&self, site: &ServedName<'_>) -> Option<Vec<Flaw>> {
        let written = site.plan.copied.get::<TraefikSettings>(render::KEY).map(|settings| settings.folder);
        if !site.has_line || self.folder.is_none() {
            return None;
        }
        Some(if written == self.folder { Vec::new() } else { vec![Flaw::Unknown] })
    }

    fn reload(&self) -> Result<Reloaded, String> {
        HandOverPlan::read_in(FOLDER)?.iter().try_for_each(|plan| file::replace_and_test(plan, FOLDER))?;
        Ok(Reloaded::Done)
    }

    fn names(&self) -> Vec<String> {
        self.options
            .names_below("certificatesresolvers")
            .iter()
            .flat_map(|resolver| self.names_of(resolver))
            .collect()
    }

    fn renewals(&self) -> Vec<Renewal> {
        let mut renewals = Vec::new();
        for resolver in self.options.names_below("certificatesresolvers") {
            if let Some(source) = self.source_of(&resolver) {
                renewals.extend(
                    self.names_of(&resolver).iter().map(|name| Renewal::new("Traefik", name, source)),
                );
            }
        }
        renewals
    }

    fn preparations(&self, survey: &WebSurvey) -> Vec<String> {
        let mut lines = Vec::new();
        // An older Traefik does not start with an option that it does not know.
        if !survey.plan.copied.has(render::KEY) && !self.is_new_enough() {
            lines.push("First upgrade Traefik to version 3.4 or newer.".into());
        }

        let mut missing = self.missing_for_relay();
        let for_hand_over = self.missing_for_hand_over(survey);
        if let Some(option) = &for_hand_over
            && survey.wants_hand_over == Some(true)
        {
            missing.push(option.clone());
        }
        missing.extend(self.missing_for_folder());
        let is_in_container = self.instance.place.is_container();
        lines.extend(self.options.advice(&missing, is_in_container));
        lines.extend(self.folder_advice());

        if survey.plan.copied.has(render::KEY) && survey.plan.sites.iter().any(lacks_guard) {
            lines.extend(GUARD_ADVICE.map(String::from));
        }
        if !lines.is_empty() {
            let restart = if is_in_container {
                "run `docker compose up -d --force-recreate`"
            } else {
                "restart Traefik"
            };
            lines.push(format!("Then {restart}, on one server at a time, and install again. See docker.md."));
        }

        if survey.wants_hand_over.is_none() && !survey.plan.is_waived {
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

    fn warnings(&self, survey: &WebSurvey) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.resolvers_with(Renewal::OTHER).iter().map(|resolver| {
            format!(
                "Traefik's resolver {resolver} uses TLS-ALPN, which no server can pass on. Most renewals will fail unless you \
                 replace its tlsChallenge with httpChallenge or dnsChallenge."
            )
        }));

        let lacks_relay = !self.missing_for_relay().is_empty() || !survey.plan.copied.has(render::KEY);
        if lacks_relay && !self.challenge_entry_points().is_empty() {
            warnings.push("Traefik answers the CA's challenges. Most renewals will fail until you make this change on all servers.".into());
        }
        warnings
    }

    fn fault(&self, plan: &HandOverPlan) -> Option<String> {
        file::check(plan, FOLDER).err()
    }

    fn caveat(&self) -> Option<&'static str> {
        Some(CAVEAT)
    }

    fn mark_delay(&self, _: &ServedName<'_>) -> Duration {
        file::THROTTLE
    }
}

/// The host's path of the folder that Traefik watches for its dynamic configuration, if there is one.
fn watched_folder(instance: &WebInstance, options: &StaticConfig) -> Option<PathBuf> {
    if options.is("providers.file.watch", "false") {
        return None;
    }
    let process = instance.front()?;
    let folder = options.get("providers.file.directory")?;
    mounts::on_host(process, &instance.place, &process.absolute(folder))
}

/// Quotes a path, if necessary, for a command that the operator pastes into a shell.
fn as_argument(path: &Path) -> String {
    let text = path.to_string_lossy();
    let is_plain = text.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-".contains(letter));
    if is_plain { text.into() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Whether a site with read-only standbys serves its home page without the middleware `picored-guard`.
fn lacks_guard(site: &SharedSite) -> bool {
    let is_unguarded = |name: &String| {
        let page = fetch_at_any_port(&request(site, name, "/", ""));
        page.is_ok_and(|page| page.status / 100 == 2 && page.header("picored-guard").is_none())
    };
    site.only_writer.is_some() && site.names.iter().any(is_unguarded)
}

//! Traefik. It includes no file, and looks at none for a request. So picored keeps one file in the folder that it
//! watches, and writes that again whenever a mark changes.

mod file;
mod options;
mod render;

use core::net::IpAddr;
use core::time::Duration;
use std::path::PathBuf;

use serde::Deserialize;

use super::adapter::{Adapter, Instance, Line, Reloaded, Served, WebServer};
use super::reading::Reading;
use crate::encoding::json;
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::{Copied, Plan, Site};
use crate::tools::web::facts::survey::{CHOICE_FILE, Survey};
use crate::tools::web::place::mounts;
use crate::tools::web::render::hand_over::{HandOver, Rendered};
use crate::tools::web::render::relay::Relay;
use crate::tools::web::request::{fetch_at_any_port, request};
use options::Options;
use render::Settings;

const CAVEAT: &str = "Traefik can hand the visitors of a failed application over to another server. That server then sees this \
    one as the client:\nits ipAllowList and rateLimit judge this server's address, and X-Forwarded-For ends with it.\n\
    Answer no if a rule or the application admits visitors by their address.";
const GUARD_ADVICE: [&str; 3] = [
    "A standby would store writes if Traefik failed to load picored's file. To prevent that, add picored-guard@file to the \
     middlewares of the site's router. For a router named app that has none yet:",
    "  labels:",
    "    - traefik.http.routers.app.middlewares=picored-guard@file",
];
/// A field of our file that came with Traefik 3.4. A field that it does not know would stop its whole folder from loading.
const NEWEST_FIELD: &str = "statusRewrites,";

pub struct Traefik;

struct Server {
    instance: Instance,
    options: Options,
    /// The host's path of the folder that it watches.
    folder: Option<PathBuf>,
    gap: Option<Flaw>,
}

/// A resolver's part of `acme.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Stored {
    certificates: Option<Vec<Certificate>>,
}

#[derive(Deserialize)]
struct Certificate {
    domain: Domain,
}

#[derive(Deserialize)]
struct Domain {
    main: String,
    #[serde(default)]
    sans: Vec<String>,
}

impl Adapter for Traefik {
    fn programs(&self) -> &'static [&'static str] {
        &["traefik"]
    }

    /// Only its process shows how it is set up.
    fn folders(&self) -> &'static [&'static str] {
        &[]
    }

    fn read(&self, instance: Instance) -> Box<dyn WebServer> {
        let mut reading = Reading::new(&instance.place);
        let options = instance.front().map(|process| Options::of(process, &mut reading)).unwrap_or_default();

        let watched =
            options.get("providers.file.directory").filter(|_| !options.is("providers.file.watch", "false"));
        let folder = instance.front().zip(watched);
        let folder = folder
            .and_then(|(process, path)| mounts::on_host(process, &instance.place, &process.absolute(path)));
        Box::new(Server { instance, options, folder, gap: reading.gap })
    }

    fn render(&self, input: &HandOver<'_>) -> Rendered {
        render::hand_over(input)
    }

    fn render_relay(&self, _: &Relay, _: &Copied) -> Rendered {
        Rendered::new()
    }

    fn follow_marks(&self, plan: &Plan, folder: &str) -> Result<(), String> {
        file::follow_marks(plan, folder)
    }
}

impl Server {
    fn is_new_enough(&self) -> bool {
        self.instance.front().is_some_and(|process| process.find_in_program(b'"', NEWEST_FIELD).is_some())
    }

    /// Those for TCP, without its dashboard's.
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

    /// How each resolver proves a name. Its library prefers TLS-ALPN to HTTP-01.
    fn source_of(&self, resolver: &str) -> Option<&'static str> {
        let has =
            |challenge| self.options.is_on(&format!("certificatesresolvers.{resolver}.acme.{challenge}"));
        if has("dnschallenge") {
            None
        } else if has("tlschallenge") {
            Some(Renewal::OTHER)
        } else {
            has("httpchallenge").then_some(Renewal::AT_PORT_80)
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

    /// Without this option, Traefik answers each challenge itself, before any router.
    fn missing_for_relay(&self) -> Vec<(String, String)> {
        let keys = self
            .challenge_entry_points()
            .into_iter()
            .map(|name| format!("entryPoints.{name}.allowACMEByPass"));
        keys.filter(|key| !self.options.is_on(key)).map(|key| (key, "true".into())).collect()
    }

    /// Without this option, the application would not learn the address of a visitor who was handed over.
    fn missing_for_hand_over(&self, survey: &Survey) -> Option<(String, String)> {
        let headers = format!("entryPoints.{}.forwardedHeaders", self.secure_entry_point()?);
        let key = format!("{headers}.trustedIPs");
        let mut trusted = Vec::from_iter(
            self.options.get(&key).unwrap_or_default().split_terminator(',').map(String::from),
        );

        let mut missing = survey.servers.clone();
        missing.sort();
        missing.dedup();
        missing.retain(|addr| !trusted.iter().any(|network| contains(network, *addr)));
        if missing.is_empty()
            || survey.wants_hand_over != Some(true)
            || self.options.is_on(&format!("{headers}.insecure"))
        {
            return None;
        }
        trusted.extend(missing.iter().map(ToString::to_string));
        Some((key, trusted.join(",")))
    }

    fn names_of(&self, resolver: &str) -> Vec<String> {
        let storage = self
            .options
            .get(&format!("certificatesresolvers.{resolver}.acme.storage"))
            .unwrap_or("acme.json");
        let text = self
            .instance
            .front()
            .and_then(|process| self.instance.place.text(&process.absolute(storage)).ok());
        let all: std::collections::BTreeMap<String, Stored> =
            json::read(&text.unwrap_or_default()).unwrap_or_default();

        let own = all.into_iter().filter(|(name, _)| name.eq_ignore_ascii_case(resolver));
        let domains =
            own.flat_map(|(_, stored)| stored.certificates.unwrap_or_default()).map(|one| one.domain);
        domains.flat_map(|domain| [domain.main].into_iter().chain(domain.sans)).collect()
    }
}

impl WebServer for Server {
    fn instance(&self) -> &Instance {
        &self.instance
    }

    fn line(&self) -> Option<Line> {
        None
    }

    fn includes(&self, folder: &str) -> bool {
        folder == FOLDER && self.folder.is_some()
    }

    fn gap(&self) -> Option<Flaw> {
        self.gap
    }

    fn copy_settings(&self, copied: &mut Copied) {
        if let Some(folder) = self.folder.clone().filter(|_| self.is_new_enough()) {
            let settings = Settings {
                folder,
                entry_points: self.entry_points(),
                secure: self.secure_entry_point(),
                challenges: self.challenge_entry_points(),
            };
            copied.set(render::KEY, &settings);
        }
    }

    /// Its routers come from labels, which picored cannot read. That is why the operator must choose the hand-over.
    fn flaws(&self, site: &Served<'_>) -> Vec<(Flaw, bool)> {
        let written = site.plan.copied.get::<Settings>(render::KEY).map(|settings| settings.folder);
        Vec::from_iter(
            (site.has_line && self.folder.is_some()).then_some((Flaw::Unknown, written != self.folder)),
        )
    }

    fn reload(&self) -> Result<Reloaded, String> {
        Plan::read_in(FOLDER)?.iter().try_for_each(|plan| file::replace_and_test(plan, FOLDER))?;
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

    fn preparations(&self, survey: &Survey) -> Vec<String> {
        let mut missing = self.missing_for_relay();
        missing.extend(self.missing_for_hand_over(survey));
        let watched = self.options.get("providers.file.directory");
        if watched.is_none() {
            missing.push(("providers.file.directory".into(), "/etc/traefik/dynamic".into()));
        } else if self.options.is("providers.file.watch", "false") {
            missing.push(("providers.file.watch".into(), "true".into()));
        }

        let mut lines = self.options.advice(&missing);
        if self.folder.is_none() && self.instance.place.is_container() {
            lines.push("Mount Traefik's folder for dynamic files from the host, so that picored can write a file there:".into());
            lines.extend([
                "  volumes:".into(),
                format!("    - ./dynamic:{}:ro", watched.unwrap_or("/etc/traefik/dynamic")),
            ]);
        }
        if self.folder.is_some() && !survey.plan.copied.has(render::KEY) {
            lines.push("Upgrade Traefik to version 3.4 or newer.".into());
        }
        if survey.plan.copied.has(render::KEY) && survey.plan.sites.iter().any(lacks_guard) {
            lines.extend(GUARD_ADVICE.map(String::from));
        }
        if !lines.is_empty() {
            lines.push(
                "Then run `docker compose up -d --force-recreate`, and install again. See docker.md.".into(),
            );
        } else if survey.wants_hand_over.is_none() {
            lines.push(format!(
                "Traefik hands no visitor over until you have chosen that. Run `picored install` at a terminal, or write yes or \
                 no to {FOLDER}/{CHOICE_FILE}."
            ));
        }
        lines
    }

    fn warnings(&self, survey: &Survey) -> Vec<String> {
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

    fn fault(&self, plan: &Plan) -> Option<String> {
        file::check(plan, FOLDER).err()
    }

    fn caveat(&self) -> Option<&'static str> {
        Some(CAVEAT)
    }

    fn mark_delay(&self, _: &Served<'_>) -> Duration {
        file::THROTTLE
    }
}

fn lacks_guard(site: &Site) -> bool {
    let is_unguarded = |name: &String| {
        let page = fetch_at_any_port(&request(site, name, "/", ""));
        page.is_ok_and(|page| page.status / 100 == 2 && page.header("picored-guard").is_none())
    };
    site.only_writer.is_some() && site.names.iter().any(is_unguarded)
}

/// `network` is an address, with or without a prefix length.
fn contains(network: &str, addr: IpAddr) -> bool {
    let bits = |addr: IpAddr| match addr {
        IpAddr::V4(addr) => u128::from(addr.to_bits()) << 96,
        IpAddr::V6(addr) => addr.to_bits(),
    };
    let (start, length) = network.trim().split_once('/').unwrap_or((network.trim(), "128"));
    let (Ok(start), Ok(length)) = (start.parse::<IpAddr>(), length.parse::<u32>()) else { return false };
    start.is_ipv4() == addr.is_ipv4() && (bits(start) ^ bits(addr)).leading_zeros() >= length
}

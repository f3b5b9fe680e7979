//! Caddy, with a Caddyfile: reads its configuration, and answers the questions that picored asks of each kind of web server.
//!
//! A *flaw* is a setting that would harm the hand-over. `advice.rs` finds the changes that the Caddyfile needs, `renewals.rs` the
//! certificates that Caddy renews, and `render.rs` makes picored's files for it.

mod addresses;
mod advice;
mod diff;
mod headers;
mod reload;
mod render;
mod renewals;
mod sites;

use std::path::PathBuf;

use super::adapter::{
    Adapter, Changes, LineAdvice, Reloaded, ServedName, WebInstance, WebServer, present_flaws, run,
    version_in,
};
use super::directives::{Directive, Syntax, blocks_with_line};
use super::reading::ConfigReading;
use super::traces::{LINE, Traces};
use crate::tools::host::place::process::{Process, option};
use crate::tools::web::facts::challenges::{CHALLENGE_WORD, Challenges};
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::{Copied, HandOverPlan};
use crate::tools::web::facts::survey::WebSurvey;
use crate::tools::web::render::hand_over::{HandOverInput, Rendered};
use addresses::SeenAddress;
use render::CaddySettings;

/// The usual path of the Caddyfile.
const FILE: &str = "/etc/caddy/Caddyfile";

/// The adapter, which finds and reads Caddy and renders picored's files for it.
pub struct Caddy;

/// One Caddy whose configuration was read.
struct CaddyServer {
    instance: WebInstance,
    /// The path of its Caddyfile.
    file: PathBuf,
    /// The whole Caddyfile, with its imports.
    tree: Directive,
    /// The reason why a part of the configuration could not be read, if that is so.
    gap: Option<Flaw>,
    /// The files that mention picored.
    traces: Traces,
}

impl Adapter for Caddy {
    fn programs(&self) -> &'static [&'static str] {
        &["caddy"]
    }

    fn folders(&self) -> &'static [&'static str] {
        &["/etc/caddy"]
    }

    fn read(&self, instance: WebInstance) -> Box<dyn WebServer> {
        // Prefer the Caddyfile that the running process names, or has in its working folder. `front` is Caddy's
        // process, if that takes the site's connections.
        let words = instance.arguments();
        let named = option(&words, "--config").or(option(&words, "-c")).unwrap_or("Caddyfile");
        let own = instance.front().map(|process| process.absolute(named));
        let file = own.filter(|file| instance.place.has(file)).unwrap_or(FILE.into());

        let mut reading = ConfigReading::new(&instance.place);
        let tree = Directive::read(&mut reading, &file, Syntax::Caddy);
        Box::new(CaddyServer { instance, file, tree, gap: reading.gap, traces: reading.traces })
    }

    fn render(&self, input: &HandOverInput<'_>) -> Rendered {
        render::hand_over(input)
    }

    fn render_relay(&self, input: &HandOverInput<'_>) -> Rendered {
        render::relay_alone(input)
    }
}

impl CaddyServer {
    /// Caddy's process, if it serves the site from a container.
    fn process_in_container(&self) -> Option<&Process> {
        if self.instance.place.is_container() { self.instance.front() } else { None }
    }

    /// Caddy's version. It is empty if it is unknown, and then Caddy gets the files for the oldest version, which work with
    /// all.
    fn version(&self) -> Vec<u32> {
        let text = match self.process_in_container() {
            // picored runs no program of a container, so it searches the program's file. Go writes a line into it for
            // each module, with the version. The line begins with `mod` for the main module, and with `dep` for a
            // dependency.
            Some(process) => ["dep", "mod"].iter().find_map(|kind| {
                process.find_in_program(b'\n', &format!("{kind}\tgithub.com/caddyserver/caddy/v2\tv"))
            }),
            None => run(&["caddy", "version"]).ok(),
        };
        version_in(&text.unwrap_or_default())
    }
}

impl WebServer for CaddyServer {
    fn instance(&self) -> &WebInstance {
        &self.instance
    }

    fn line(&self) -> Option<LineAdvice> {
        Some(LineAdvice {
            advice: "Caddy, first in the site's block: import /etc/picored-web/Caddyfile",
            relay_alone: "import /etc/picored-acme/Caddyfile after all blocks; a name without any certificate needs both",
        })
    }

    fn includes(&self, folder: &str) -> bool {
        self.tree.has(folder)
    }

    fn traces(&self) -> Traces {
        self.traces.clone()
    }

    fn gap(&self) -> Option<Flaw> {
        self.gap
    }

    fn copy_settings(&self, copied: &mut Copied) {
        copied.set(
            render::KEY,
            &CaddySettings { version: self.version(), headers: headers::names(&self.tree) },
        );
    }

    fn flaws(&self, site: &ServedName<'_>) -> Option<Vec<Flaw>> {
        let mut blocks = Vec::from_iter(self.tree.block.iter().filter(|one| !one.block.is_empty()));
        // A Caddyfile with one site needs no braces, so the whole file may be the site's block.
        blocks.push(&self.tree);
        let blocks = blocks_with_line(site, blocks);
        if blocks.is_empty() {
            return None;
        }
        Some(blocks.into_iter().flat_map(|block| flaws(block, site.plan)).collect())
    }

    fn changes(&self, survey: &WebSurvey) -> Changes {
        advice::changes(&self.tree, &survey.plan)
    }

    /// `caddy validate` would go further, but it creates the sites' log files as root.
    fn test(&self) -> Result<(), String> {
        self.instance.require_host()?;
        run(&["caddy", "adapt", "--adapter", "caddyfile", "--config", &self.file.to_string_lossy()]).map(drop)
    }

    fn reload(&self) -> Result<Reloaded, String> {
        match self.process_in_container() {
            Some(process) => reload::in_container(process, &self.file, &self.tree),
            None => reload::on_host(&self.file),
        }
    }

    fn names(&self) -> Vec<String> {
        self.tree.block.iter().flat_map(|site| site.words.clone()).collect()
    }

    fn aliases(&self) -> Vec<String> {
        self.tree.find("handle_path").into_iter().filter_map(|block| block.words.last().cloned()).collect()
    }

    fn add_challenges(&self, challenges: &mut Challenges) {
        challenges.has_rules |= self.tree.has(CHALLENGE_WORD);
    }

    fn renewals(&self) -> Vec<Renewal> {
        renewals::find(&self.instance, &self.tree)
    }

    fn warnings(&self, _: &WebSurvey) -> Vec<String> {
        // A renewal has the source `OTHER` if Caddy's HTTP challenge is turned off, which leaves only TLS-ALPN.
        let uses_only_tls = self.renewals().iter().any(|renewal| renewal.source == Renewal::OTHER);
        let warning = "Caddy gets its certificates with TLS-ALPN, which no server can pass on. Most renewals will fail \
                       unless you remove `disable_http_challenge`.";
        if uses_only_tls { vec![warning.into()] } else { Vec::new() }
    }

    /// With picored's line, the relay is in the site's HTTPS block, so a challenge first gets Caddy's redirect to
    /// HTTPS.
    fn relays_behind_redirect(&self) -> bool {
        self.includes(LINE)
    }
}

/// The flaws of one site's block. Each row of the table has a flaw, and the condition under which the block has it.
fn flaws(site: &Directive, plan: &HandOverPlan) -> Vec<Flaw> {
    let peers = Vec::from_iter(plan.peers.iter().map(|peer| peer.addr));
    // For each application, whether it would see the visitor's address after a hand-over, or that of the sending
    // server.
    let seen_addresses = addresses::seen_addresses(site);
    let mut above_line = site.block.iter().take_while(|one| !one.mentions(LINE));

    present_flaws([
        (Flaw::NotFirst, above_line.any(|one| one.word(0).starts_with("handle"))),
        (Flaw::ClientCertificates, site.has("client_auth")),
        (Flaw::OwnErrorRoutes, site.has("handle_errors") && site.has("picored-web/Caddyfile")),
        (Flaw::RuleForPeer, addresses::uses_connection(site, &peers)),
        (Flaw::PeersAddress, seen_addresses.contains(&SeenAddress::Server)),
        (Flaw::PeerInHeader, seen_addresses.contains(&SeenAddress::Both)),
    ])
}

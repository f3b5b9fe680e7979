//! Finds the web server that serves the sites. Each kind has an adapter, in a folder of its own.
//!
//! An *adapter* reads one kind of web server's configuration, and renders picored's files for it. The *front* is the
//! process that really takes the sites' connections. A server may have several web servers installed, so [`WebServers`]
//! asks each and joins their answers; the trait `WebServer` documents the single questions.
//!
//! A *flaw* is a setting that would harm the hand-over. A *gap* is the flaw that picored could not read the whole
//! configuration. Traefik needs no line of picored's, so the operator must agree to its hand-over instead, after
//! reading a warning, the *caveat*. The *plan* lists this server's sites, and a *survey* has all facts that picored's
//! files are made from.

mod adapter;
mod apache;
mod caddy;
pub mod command;
mod directives;
mod nginx;
mod reading;
pub mod systemd;
#[cfg(test)]
mod tests;
mod traces;
mod traefik;

use core::net::{IpAddr, Ipv4Addr};
use core::time::Duration;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::facts::FOLDER;
use super::facts::challenges::Challenges;
use super::facts::flaw::Flaw;
use super::facts::learned::Renewal;
use super::facts::plan::{Container, Copied, HandOverPlan, SharedSite};
use super::facts::survey::WebSurvey;
use super::render::relay;
use crate::driver::net::advertise;
use crate::tools::host::place::Place;
use crate::tools::host::place::front::{self, Front, FrontListener};
use crate::tools::host::place::process::Process;
use adapter::{Adapter, ServedName, WebInstance, WebServer};
pub use adapter::{LineAdvice, LineRemoval, SiteEdit};
use traces::LINE;
pub use traces::Traces;

/// The adapters of all kinds of web server that picored supports.
pub const ADAPTERS: [&dyn Adapter; 4] = [&nginx::Nginx, &apache::Apache, &caddy::Caddy, &traefik::Traefik];

/// The web server in a container that gets the sites' connections, or else all that are installed on the host.
pub struct WebServers {
    /// What takes the sites' connections: nobody, a process that this user cannot see, or a known process.
    front: Front,
    /// Set if something listens at port 443. A web server without a certificate may listen only for plain HTTP.
    is_secure: bool,
    /// The web servers whose configurations were read.
    all: Vec<Box<dyn WebServer>>,
}

/// The parts of one web server's configuration that still refer to picored.
pub struct Leftover {
    /// The name of the web server's process.
    pub web_server: String,
    /// The files that refer to picored.
    pub traces: Traces,
    /// Set if the web server has no line that includes picored's file. picored has then put a whole file into the web
    /// server's own folder, as it does for Traefik.
    pub is_whole_file: bool,
    pub is_in_container: bool,
}

impl WebServers {
    /// Finds the web servers, and reads their configurations. `addr` is the address of a site on this server, if one is
    /// known.
    pub fn find(addr: Option<IpAddr>) -> Self {
        let (front, is_secure) = match find_front(addr, 443) {
            Front::Nobody => (find_front(addr, 80), false),
            front => (front, true),
        };
        let listener = if let Front::Found(listener) = &front { Some(listener) } else { None };

        let mut instances = Vec::from_iter(
            ADAPTERS.iter().filter_map(|adapter| Some((adapter, instance_of(*adapter, listener)?))),
        );
        // A web server in a container is found only if it takes the sites' connections. Those on the host are then
        // unused.
        if instances.iter().any(|(_, instance)| instance.place.is_container()) {
            instances.retain(|(_, instance)| instance.place.is_container());
        }
        Self {
            all: instances.into_iter().map(|(adapter, instance)| adapter.read(instance)).collect(),
            front,
            is_secure,
        }
    }

    fn each(&self) -> impl Iterator<Item = &dyn WebServer> {
        self.all.iter().map(|server| &**server)
    }

    fn named(&self, name: &str) -> Option<&dyn WebServer> {
        self.each().find(|server| server.instance().name == name)
    }

    /// Whether the site's web server may be a container that has yet to start.
    ///
    /// For that, nothing may listen at port 443 or 80, and one of two hints must apply. Either no web server is
    /// installed on the host, or picored's folder is empty, as it is when Docker has created it for a mount.
    pub fn is_absent(&self) -> bool {
        let has_empty_folder = Path::new(FOLDER).read_dir().is_ok_and(|mut files| files.next().is_none());
        self.is_silent() && (self.all.is_empty() || has_empty_folder)
    }

    /// Whether nothing listens at port 443 or 80.
    pub fn is_silent(&self) -> bool {
        matches!(self.front, Front::Nobody)
    }

    /// The facts about the web server's container, or `None` if it runs on the host.
    pub fn container(&self) -> Option<Container> {
        let instance = self.each().map(WebServer::instance).find(|instance| instance.place.is_container())?;
        let port = if self.is_secure { instance.port.unwrap_or(443) } else { 443 };
        Some(Container { port, challenges: self.challenges() })
    }

    /// The name of the program that takes the sites' connections, if it has no adapter. That is ignored if a known web
    /// server includes picored's files anyway, as one behind that program may do.
    pub fn unknown_proxy(&self) -> Option<&str> {
        let Front::Found(listener) = &self.front else { return None };
        let is_known = self.each().any(|server| server.instance().front().is_some());
        if is_known || self.includes(FOLDER) || self.includes(relay::FOLDER) {
            return None;
        }
        Some(&listener.process.name)
    }

    /// Whether the hand-over is impossible with this server's proxy or web server.
    pub fn lacks_hand_over(&self) -> bool {
        // A web server hands over either by picored's line, or after the operator has accepted its caveat.
        let is_unsupported = |server: &dyn WebServer| server.line().is_none() && server.caveat().is_none();
        self.unknown_proxy().is_some() || self.each().any(is_unsupported)
    }

    /// Whether HTTPS is served by a program that picored cannot make hand over.
    pub fn has_other_proxy(&self) -> bool {
        self.is_secure && !self.is_silent() && self.lacks_hand_over()
    }

    /// Whether any web server uses a file from this folder of picored's.
    pub fn includes(&self, folder: &str) -> bool {
        self.each().any(|server| server.includes(folder))
    }

    /// The names of the web servers that are running, and use a file from one of the folders.
    pub fn users(&self, folders: &[&str]) -> Vec<String> {
        let users = self.each().filter(|server| folders.iter().any(|folder| server.includes(folder)));
        let running = users.map(WebServer::instance).filter(|instance| instance.process.is_some());
        running.map(|instance| instance.name.clone()).collect()
    }

    /// The names of the web servers that are running, and use any file of picored's.
    pub fn users_of_picored(&self) -> Vec<String> {
        self.users(&[FOLDER, relay::FOLDER])
    }

    /// Tests the configurations of the web servers with these names, as they are on the disk.
    pub fn test(&self, names: &[String]) -> Result<(), String> {
        for server in names.iter().filter_map(|name| self.named(name)) {
            let name = &server.instance().name;
            if server.gap().is_some() {
                return Err(format!("picored cannot read all of {name}'s configuration"));
            }
            server.test().map_err(|why| format!("the test of {name} has failed: {}", why.trim_end()))?;
        }
        Ok(())
    }

    /// The process of the web server that runs in a container.
    pub fn process_in_container(&self) -> Option<&Process> {
        self.each().map(WebServer::instance).find(|instance| instance.place.is_container())?.front()
    }

    /// Whether /proc hides other users' processes from a web server.
    pub fn sees_no_other_processes(&self) -> bool {
        let mut processes = self.each().filter_map(|server| server.instance().process.as_ref());
        processes.any(Process::has_restricted_proc)
    }

    /// For each web server that can have picored's line, the general advice on how to add it.
    pub fn lines(&self) -> Vec<LineAdvice> {
        self.each().filter_map(WebServer::line).collect()
    }

    /// For each web server, the advice on adding picored's line, with the changes that go with it. If it is known which
    /// web server serves the site, the others are left out as unused.
    pub fn line_advice(&self, survey: &WebSurvey) -> Vec<String> {
        let mut servers = Vec::from_iter(self.each());
        if servers.iter().any(|server| server.instance().front().is_some()) {
            servers.retain(|server| server.instance().front().is_some());
        }
        servers.into_iter().filter_map(|server| line_advice(server, survey)).collect()
    }

    /// The operator's settings that picored's files must repeat or take into account.
    pub fn copied(&self) -> Copied {
        let mut copied = Copied::default();
        self.each().for_each(|server| server.copy_settings(&mut copied));
        copied
    }

    /// How the operator's own configuration answers a CA's challenges.
    pub fn challenges(&self) -> Challenges {
        let mut challenges = Challenges::default();
        self.each().for_each(|server| server.add_challenges(&mut challenges));
        challenges
    }

    /// The certificates that are renewed in or by the web servers.
    pub fn renewals(&self) -> Vec<Renewal> {
        self.each().flat_map(WebServer::renewals).collect()
    }

    /// The advice on what the operator must change, apart from adding picored's line.
    pub fn preparations(&self, survey: &WebSurvey) -> Vec<String> {
        let mut lines = Vec::new();
        for server in self.each() {
            lines.extend(server.preparations(survey));

            // Until the web server has the line, its changes are a part of the advice on adding that. They are not
            // needed at all if the operator has chosen to do without the hand-over (`is_waived`).
            let is_due = server.includes(LINE) && !survey.plan.is_waived;
            let changes = if is_due { server.changes(survey).text() } else { Vec::new() };
            if !changes.is_empty() {
                let name = &server.instance().name;
                lines.push(format!("The configuration of {name} still needs a change. See hand-over.md."));
                lines.extend(changes);
                lines.push(format!("Then reload {name}, and install again."));
            }
        }
        lines
    }

    /// The reasons why certificate renewals would fail once DNS has several servers, each with its remedy.
    pub fn warnings(&self, survey: &WebSurvey) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some(program) = self.unknown_proxy()
            && self.is_secure
        {
            warnings.push(about_unknown_proxy(program));
        }
        for server in self.each() {
            warnings.extend(server.warnings(survey));

            let WebInstance { name, place, .. } = server.instance();
            // `/etc/picored-` is the beginning of both the hand-over's folder and the relay's.
            let lacks_line = server.line().is_some() && !server.includes("/etc/picored-");
            if place.is_container() && lacks_line && !server.renewals().is_empty() {
                warnings.push(format!(
                    "{name} answers the CA's challenges. Most renewals will fail until it has picored's line on all servers."
                ));
            }
        }
        warnings
    }

    /// The reason why a web server does not follow the marks now, if there is one.
    pub fn fault(&self, plan: &HandOverPlan) -> Option<String> {
        self.each().find_map(|server| server.fault(plan))
    }

    /// The warning that the operator must accept before the hand-over is used, if a web server has one.
    pub fn caveat(&self) -> Option<&'static str> {
        self.each().find_map(WebServer::caveat)
    }

    /// The path of a new file that would make nginx keep its connections to the other servers open, if it needs one.
    pub fn pools_file(&self) -> Option<PathBuf> {
        self.each().find_map(WebServer::pools_file)
    }

    /// The operator's files with picored's line added for the plan's sites, as far as picored can make that edit
    /// itself.
    pub fn edits(&self, plan: &HandOverPlan) -> Vec<SiteEdit> {
        let names = Vec::from_iter(plan.sites.iter().flat_map(SharedSite::all_names).map(String::as_str));
        self.each().flat_map(|server| server.edits(&names)).collect()
    }

    /// The changes that take picored's line out again, if picored can make them itself.
    pub fn line_removal(&self) -> Option<LineRemoval> {
        self.each().find_map(WebServer::line_removal)
    }

    /// For each web server, what still refers to picored.
    pub fn leftovers(&self) -> Vec<Leftover> {
        let leftover = |server: &dyn WebServer| Leftover {
            web_server: server.instance().name.clone(),
            traces: server.traces(),
            is_whole_file: server.line().is_none(),
            is_in_container: server.instance().place.is_container(),
        };
        self.each().map(leftover).collect()
    }

    /// Whether picored has read the whole configuration of the web server that gets the sites' connections.
    pub fn is_fully_read(&self) -> bool {
        self.each().any(|server| server.instance().front().is_some())
            && self.each().all(|server| server.gap().is_none())
    }

    /// The plain DNS names that the web servers are configured for, in their order.
    pub fn site_names(&self) -> Vec<String> {
        let words = Vec::from_iter(self.each().flat_map(WebServer::names));
        let names =
            words.iter().map(|word| word.trim_start_matches("https://").trim_matches([',', '"', '.']));
        names.filter(|name| is_dns_name(name)).map(str::to_ascii_lowercase).collect()
    }

    /// The URL paths that a web server maps to a folder of another name, without their last slash.
    pub fn aliases(&self) -> BTreeSet<String> {
        let words = Vec::from_iter(self.each().flat_map(WebServer::aliases));
        let paths = words.iter().map(|path| path.trim_matches('"')).filter(|path| path.starts_with('/'));
        paths.map(|path| path.trim_end_matches(['*', '/']).into()).collect()
    }

    /// The directive with which a web server caches the application's pages for this host name.
    pub fn page_cache(&self, name: &str) -> Option<&'static str> {
        self.each().find_map(|server| server.page_cache(name))
    }

    /// Whether a web server hands over only once picored has noticed a failure and set a mark.
    pub fn needs_mark(&self) -> bool {
        self.each().any(WebServer::needs_mark)
    }

    /// Whether a CA's challenge reaches the relay only after a redirect to HTTPS.
    pub fn relays_behind_redirect(&self) -> bool {
        self.each().any(WebServer::relays_behind_redirect)
    }

    /// How long it can take until the web servers follow a new mark for this host name.
    pub fn mark_delay(&self, plan: &HandOverPlan, name: &str) -> Duration {
        let site = ServedName { plan, name, has_line: true };
        self.each().map(|server| server.mark_delay(&site)).max().unwrap_or_default()
    }

    /// The flaws in the configuration for one name, each once.
    ///
    /// `has_line` says that picored's line is in effect for the name. If no configuration that picored has read has the
    /// line, the web server must be running with another one, and that is a flaw too.
    pub fn flaws(&self, plan: &HandOverPlan, name: &str, has_line: bool) -> Vec<Flaw> {
        let site = ServedName { plan, name, has_line };
        let (mut found, mut is_line_read) = (Vec::new(), false);
        for server in self.each() {
            // `own` is `None` if this web server does not have picored's line for the name.
            let own = server.flaws(&site);
            is_line_read |= own.is_some();
            // Missing permissions always count, because the line may be in the unread part. Any other gap counts only in a
            // web server whose line is in effect for the name.
            if let Some(gap) = server.gap()
                && (gap == Flaw::Unreadable || (has_line && own.is_some()))
            {
                found.push(gap);
            }
            found.extend(own.unwrap_or_default());
        }
        // The line works, but is in no file that was read. If this user cannot see the front's process, missing
        // permissions explain that. Otherwise the web server runs with an unknown configuration.
        if has_line && !is_line_read && !found.contains(&Flaw::Unreadable) {
            let is_hidden = matches!(self.front, Front::Hidden);
            found.push(if is_hidden { Flaw::Unreadable } else { Flaw::Unknown });
        }

        // Drop the duplicates, and keep the order.
        let mut flaws = Vec::new();
        for flaw in found {
            if !flaws.contains(&flaw) {
                flaws.push(flaw);
            }
        }
        flaws
    }
}

/// The advice on adding picored's line to one web server, with the other changes that its files need.
///
/// Once the web server has the line for any site, those changes are left out here. [`WebServers::preparations`] lists
/// them instead, so that they are shown even if all tests pass.
fn line_advice(server: &dyn WebServer, survey: &WebSurvey) -> Option<String> {
    let (line, changes) = (server.line()?, server.changes(survey));
    let mut text = Vec::new();
    // A diff shows exactly where the line goes, so the general advice is needed only without one.
    if changes.diff.is_empty() {
        text.push(line.advice.to_owned());
    }
    if !server.includes(LINE) {
        text.extend(changes.text());
    }
    if text.is_empty() { None } else { Some(text.join("\n")) }
}

/// Finds the program that takes the site's connections at this port, by connecting to it. `addr` is the site's address.
fn find_front(addr: Option<IpAddr>, port: u16) -> Front {
    let mut addrs = advertise::interface_addresses();
    addrs.retain(|own| !own.is_loopback());
    match addr {
        Some(addr) if addrs.contains(&addr) => addrs = vec![addr],
        // Behind NAT, no interface has the site's address, so the loopback address is tried.
        Some(_) => addrs = vec![Ipv4Addr::LOCALHOST.into()],
        // The site's address is unknown, so all addresses are tried.
        None => addrs.push(Ipv4Addr::LOCALHOST.into()),
    }

    let programs = ADAPTERS.map(Adapter::programs).concat();
    let mut fronts = addrs.into_iter().map(|addr| front::find((addr, port).into(), &programs));
    fronts.find(|front| !matches!(front, Front::Nobody)).unwrap_or(Front::Nobody)
}

/// Finds the adapter's web server: the `listener` if it is of that kind, or else one that is installed on the host.
fn instance_of(adapter: &dyn Adapter, listener: Option<&FrontListener>) -> Option<WebInstance> {
    let is_own = |process: &Process| adapter.programs().contains(&&*process.name);
    if let Some(FrontListener { process, place, port }) =
        listener.filter(|listener| is_own(&listener.process)).cloned()
    {
        return Some(WebInstance {
            name: process.name.clone(),
            place,
            process: Some(process),
            port: Some(port),
        });
    }
    if !adapter.folders().iter().any(|folder| Path::new(folder).exists()) {
        return None;
    }

    let is_on_host = |process: &Process| !process.place().is_ok_and(|place| place.is_container());
    let process = Process::all().into_iter().find(|process| is_own(process) && is_on_host(process));
    let name = process.as_ref().map_or(adapter.programs()[0], |process| &process.name).into();
    Some(WebInstance { name, place: Place::Host, process, port: None })
}

/// The warning for a site that is served by a program without an adapter.
fn about_unknown_proxy(program: &str) -> String {
    let remedy = match program {
        "kamal-proxy" => "Turn its automatic certificates off, and give it one that you get with DNS-01.",
        _ => "Get the certificates with DNS-01 instead.",
    };
    format!(
        "{program} serves the site, and cannot pass the CA's challenges on to the other servers. If its certificates come \
         from HTTP-01 or TLS-ALPN, most renewals will fail. {remedy} {}",
        adapter::REFUSE_ADVICE
    )
}

/// Whether a word of a configuration is a plain DNS name, rather than an address, a wildcard or a directive.
fn is_dns_name(word: &str) -> bool {
    word.contains('.')
        && word.ends_with(char::is_alphabetic)
        && word.chars().all(|letter| letter.is_ascii_alphanumeric() || ".-".contains(letter))
}

//! nginx: reads its configuration, and answers the questions that picored asks of each kind of web server.
//!
//! A *flaw* is a setting that would harm the hand-over. A *pool* is a set of connections to another server that nginx keeps
//! open; pools need a file of their own in the `http` block. nginx is *managed* if Nginx Proxy Manager writes its sites, so
//! that the operator cannot add picored's line.

mod caches;
mod challenges;
mod error_pages;
mod flaws;
mod line_removal;
mod pools;
mod reload;
mod render;
mod settings;
mod site_edit;
mod values;

use core::time::Duration;
use std::path::{Path, PathBuf};

use super::adapter::{
    Adapter, Changes, LineAdvice, LineRemoval, REFUSE_ADVICE, Reloaded, ServedName, SiteEdit, WebInstance,
    WebServer, run, version_in,
};
use super::directives::{Directive, Syntax, blocks_named, blocks_with_line};
use super::reading::ConfigReading;
use super::traces::{LINE, Traces};
use crate::tools::host::place::process::{Process, option};
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::challenges::Challenges;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::Copied;
use crate::tools::web::facts::survey::WebSurvey;
use crate::tools::web::render::hand_over::{HandOverInput, Rendered};
use settings::NginxSettings;
use values::is_on;

/// The main files that the usual builds of nginx read without `-c`.
const FILES: [&str; 4] = [
    "/etc/nginx/nginx.conf",
    "/usr/local/openresty/nginx/conf/nginx.conf",
    "/usr/local/nginx/conf/nginx.conf",
    "/opt/bitnami/nginx/conf/nginx.conf",
];
/// The folder in which Nginx Proxy Manager writes its sites. It overwrites any edit.
const MANAGED_SITES: &str = "/data/nginx/proxy_host";
/// The note for a block with `disable_symlinks`. nginx reaches the marks through symbolic links.
const HIDES_MARKS: &str =
    "disable_symlinks prevents the hand-over; move it into the locations for static files";

/// The adapter, which finds and reads nginx and renders picored's files for it.
pub struct Nginx;

/// One nginx whose configuration was read.
struct NginxServer {
    instance: WebInstance,
    /// The path of its main configuration file.
    file: PathBuf,
    /// The master process, if that is known for certain.
    master: Option<Process>,
    /// The `http` block of the configuration.
    http: Directive,
    /// The reason why a part of the configuration could not be read, if that is so.
    gap: Option<Flaw>,
    /// The files that mention picored.
    traces: Traces,
}

impl Adapter for Nginx {
    fn programs(&self) -> &'static [&'static str] {
        &["nginx", "openresty"]
    }

    fn folders(&self) -> &'static [&'static str] {
        &["/etc/nginx"]
    }

    fn read(&self, instance: WebInstance) -> Box<dyn WebServer> {
        let file = main_file(&instance);
        let mut reading = ConfigReading::new(&instance.place);
        let tree = Directive::read(&mut reading, &file, Syntax::Nginx);
        let master = reload::master(&instance, &tree);
        let http = tree.block.into_iter().find(|block| block.word(0) == "http").unwrap_or_default();
        Box::new(NginxServer { instance, file, master, http, gap: reading.gap, traces: reading.traces })
    }

    fn render(&self, input: &HandOverInput<'_>) -> Rendered {
        render::hand_over(input)
    }

    fn render_relay(&self, input: &HandOverInput<'_>) -> Rendered {
        render::relay_alone(input)
    }
}

/// The path of nginx's main configuration file. The master process shows all its arguments as one text, so they are split
/// again.
fn main_file(instance: &WebInstance) -> PathBuf {
    let words = Vec::from_iter(instance.arguments().join(" ").split(' ').map(String::from));
    // nginx's option `-c` names the file, and `-p` the folder at which a relative path begins. `front` is nginx's main
    // process, if that takes the site's connections.
    let prefix = instance.front().zip(option(&words, "-p")).map(|(process, prefix)| process.absolute(prefix));
    let named = option(&words, "-c").map(|file| prefix.clone().unwrap_or("/etc/nginx".into()).join(file));

    let mut usual =
        FILES.iter().map(PathBuf::from).chain(prefix.map(|prefix| prefix.join("conf/nginx.conf")));
    named.or_else(|| usual.find(|file| instance.place.has(file))).unwrap_or(FILES[0].into())
}

impl NginxServer {
    /// All `server` blocks.
    fn servers(&self) -> Vec<&Directive> {
        self.http.children("server")
    }

    /// The operator's settings that picored's files must repeat or take into account.
    fn settings(&self) -> NginxSettings {
        NginxSettings::of(&self.http, self.instance.place.is_container())
    }

    /// Whether `nginx -t` can be run, and accepts the configuration.
    fn passes_test(&self) -> bool {
        reload::test(&self.instance, &self.file).is_ok()
    }

    /// Whether this is Nginx Proxy Manager, and does not include picored's files.
    fn is_managed(&self) -> bool {
        self.http.has(MANAGED_SITES) && !self.includes(FOLDER)
    }

    /// The flaws that a `server` block would have with picored's line, as sentences.
    fn future_flaws(&self, server: &Directive) -> Vec<&'static str> {
        let mut found = Vec::from_iter(flaws::with_line(&self.http, server).map(Flaw::text));
        if self.instance.place.is_container() && flaws::connects_slowly(&self.http, server) {
            found.push(Flaw::SlowConnection.text());
        }
        if is_on(&self.http, server, "disable_symlinks") {
            found.push(HIDES_MARKS);
        }
        found
    }
}

impl WebServer for NginxServer {
    fn instance(&self) -> &WebInstance {
        &self.instance
    }

    fn line(&self) -> Option<LineAdvice> {
        if self.is_managed() {
            return None;
        }
        Some(LineAdvice {
            advice: "nginx, first in the site's server blocks for ports 80 and 443: include /etc/picored-web/nginx.conf;",
            relay_alone: "include /etc/picored-acme/nginx.conf;",
        })
    }

    fn includes(&self, folder: &str) -> bool {
        self.http.has(folder)
    }

    fn traces(&self) -> Traces {
        self.traces.clone()
    }

    fn gap(&self) -> Option<Flaw> {
        self.gap
    }

    fn copy_settings(&self, copied: &mut Copied) {
        copied.set(settings::KEY, &self.settings());
        if !self.instance.place.is_container() {
            copied.set(render::VERSION_KEY, &version_in(&run(&["nginx", "-v"]).unwrap_or_default()));
        }
    }

    fn flaws(&self, site: &ServedName<'_>) -> Option<Vec<Flaw>> {
        // picored's files repeat some of the operator's settings. They are outdated if those have changed since they were
        // copied.
        let is_outdated = self.gap.is_none() && Some(self.settings()) != site.plan.copied.get(settings::KEY);
        let is_in_container = self.instance.place.is_container();

        let servers = blocks_with_line(site, self.servers());
        if servers.is_empty() {
            return None;
        }

        let mut found = Vec::new();
        for server in servers {
            if is_outdated {
                found.push(Flaw::Outdated);
            }
            found.extend(flaws::of(&self.http, server));
            if is_in_container && flaws::connects_slowly(&self.http, server) {
                found.push(Flaw::SlowConnection);
            }
        }
        Some(found)
    }

    /// Describes the flaws that a site would have once it gets picored's line.
    fn changes(&self, survey: &WebSurvey) -> Changes {
        let mut notes = Vec::new();
        for name in survey.plan.sites.iter().flat_map(|site| &site.names) {
            let servers = blocks_named(name, self.servers());
            if servers.iter().any(|server| server.has(LINE)) {
                continue;
            }
            for server in servers {
                notes.extend(self.future_flaws(server).into_iter().map(String::from));
            }
        }
        Changes { diff: Vec::new(), notes }
    }

    fn test(&self) -> Result<(), String> {
        self.instance.require_host()?;
        reload::test(&self.instance, &self.file).map(drop)
    }

    fn reload(&self) -> Result<Reloaded, String> {
        reload::reload(&self.instance, self.master.as_ref(), &self.file).map(|()| Reloaded::Done)
    }

    fn names(&self) -> Vec<String> {
        self.http.find("server_name").into_iter().flat_map(|list| list.words.clone()).collect()
    }

    fn aliases(&self) -> Vec<String> {
        let locations = self.http.find("location").into_iter();
        let aliased = locations.filter(|location| !location.children("alias").is_empty());
        aliased.filter_map(|location| location.words.last().cloned()).collect()
    }

    /// Looks only at the `server` blocks with picored's line. Another block may belong to another customer, who could
    /// then get a certificate for our site by putting a token into his own folder.
    fn add_challenges(&self, challenges: &mut Challenges) {
        for server in self.servers() {
            // That is the beginning of both the hand-over's folder and the relay's.
            if server.block.iter().any(|one| one.mentions("/etc/picored-")) {
                challenges::add(server, challenges);
            }
        }
    }

    /// For an nginx in a container, infers the renewals from the folders from which it serves a CA's tokens. The ACME
    /// client itself cannot be seen, because it runs in another container, and only now and then.
    fn renewals(&self) -> Vec<Renewal> {
        if !self.instance.place.is_container() || self.is_managed() {
            return Vec::new();
        }
        self.servers().into_iter().flat_map(challenges::renewals).collect()
    }

    fn preparations(&self, _: &WebSurvey) -> Vec<String> {
        if self.is_managed() { Vec::new() } else { self.instance.missing_mounts() }
    }

    fn warnings(&self, _: &WebSurvey) -> Vec<String> {
        let warning = format!(
            "Nginx Proxy Manager serves the site, and cannot pass the CA's challenges on to the other servers. Most renewals \
             will fail unless you request each certificate again with \"Use a DNS Challenge\". {REFUSE_ADVICE}"
        );
        if self.is_managed() { vec![warning] } else { Vec::new() }
    }

    fn mark_delay(&self, site: &ServedName<'_>) -> Duration {
        caches::file_cache_time(&self.http, &blocks_with_line(site, self.servers()))
    }

    fn page_cache(&self, name: &str) -> Option<&'static str> {
        caches::page_cache(&self.http, &blocks_named(name, self.servers()))
    }

    fn pools_file(&self) -> Option<PathBuf> {
        let file = pools::pools_file(&self.http, self.file.parent()?)?;
        let is_free = file.parent()?.is_dir() && !file.exists();
        if is_free && self.passes_test() { Some(file) } else { None }
    }

    fn add_pools(&self, file: &Path) -> Result<(), String> {
        reload::add_pools(&self.instance, &self.file, file)
    }

    fn edits(&self, names: &[&str]) -> Vec<SiteEdit> {
        let edits = site_edit::all(&self.http, names, &self.instance);
        if edits.is_empty() || !self.passes_test() { Vec::new() } else { edits }
    }

    fn line_removal(&self) -> Option<LineRemoval> {
        let removal = line_removal::of(&self.traces, &self.instance.name)?;
        if self.passes_test() { Some(removal) } else { None }
    }
}

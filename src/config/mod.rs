//! Parses and validates the configuration. This module does no I/O.
//!
//! `schema` declares the keys, `file` parses the JSON, and `section` reads an object according to its keys.
//! The other files build the settings of each layer. `report` collects problems and effective values.
//!
//! All servers can share one file. Its `nodes` object then has an *entry* for each server, with what differs there, such as
//! its addresses. The file is read once for this machine, and then once for each entry, so that a mistake which affects
//! only another server is found here too. A *note* is a warning; unlike an error, it does not refuse the file.

pub mod address;
mod apps;
mod cluster;
pub mod data;
mod environment;
mod examples;
mod field;
mod file;
mod handlers;
mod headers;
pub mod key;
pub mod keys;
mod lists;
mod metadata;
mod nodes;
mod packed;
pub mod profile;
pub mod reload;
mod report;
mod safety;
pub mod schema;
mod section;
pub mod setting;
mod setup;
mod sites;
mod spot;
mod tags;
#[cfg(test)]
mod tests;
pub mod units;
pub(crate) mod url;
mod verify;
mod version;
mod web_check;

use core::fmt;
use core::net::{IpAddr, SocketAddr};

use serde_json::Value;

use crate::agent;
use crate::encoding::packed::reads_back;
use crate::history::Page;
use crate::safety::Waiver;
use cluster::GossipAddresses;
use file::Spot;
use metadata::{TagsBlame, TagsProblem};
use nodes::{ListedNode, Nodes};
use report::Report;
pub use report::fold;
use schema::log::Level;
use schema::status_page::{self, Shown};
use schema::top::{self, Profile, Top};
use section::Section;

/// An error or a warning about the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The line in the file, counting from 1. It is 0 if the problem has no position.
    pub line: usize,
    pub column: usize,
    /// The path of the key, such as `apps.web.checks[0].interval`.
    pub path: String,
    /// The message, such as `unknown key; did you mean "interval"?`.
    pub text: String,
    /// How many problems it stands for. Only the last entry of a list that was cut has more than 1.
    pub count: usize,
}

impl Problem {
    pub fn unplaced(path: &str, text: String) -> Self {
        Self::placed((0, 0), path, text)
    }

    fn placed((line, column): (usize, usize), path: &str, text: String) -> Self {
        Self { line, column, path: path.into(), text, count: 1 }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("  ")?;
        if self.line > 0 {
            write!(f, "{}:{} ", self.line, self.column)?;
        }
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.text)
    }
}

/// A checked configuration.
#[derive(Clone, PartialEq)]
pub struct Config {
    /// The addresses to try in order. The default is dual stack, then 0.0.0.0.
    pub bind: Vec<SocketAddr>,
    /// Defaults to a specific `bind` address. If it is `None`, the driver detects the address.
    pub advertise: Option<SocketAddr>,
    pub control: Box<str>,
    pub state: Box<str>,
    pub log: Log,
    pub profile: Profile,
    /// The agent's settings. `membership.advertise` is the unspecified address until one is configured or detected.
    pub agent: agent::Config,
    /// Warnings, such as a cluster of two without a witness.
    pub notes: Vec<Problem>,
    /// The programs for the driver to check. Each `text` is a program's path.
    pub programs: Vec<Problem>,
    /// The problem that this machine is not in `nodes`. The daemon refuses that, but `check-config` may run on a
    /// workstation.
    pub unlisted: Option<Problem>,
    /// The entries of `nodes`, for the command line. The daemon drops them.
    pub servers: Vec<Server>,
}

/// An entry of `nodes`.
#[derive(Clone, PartialEq)]
pub struct Server {
    pub name: Box<str>,
    /// The address at which the other nodes reach this server.
    pub gossip: Option<SocketAddr>,
    /// The apps that it serves, with the addresses that it publishes for each.
    pub apps: Vec<(Box<str>, Vec<IpAddr>)>,
    /// All of its addresses that the file names.
    pub addrs: Vec<IpAddr>,
}

impl Server {
    fn new(entry: &ListedNode<'_>, agent: &agent::Config) -> Self {
        let gossip = Vec::from_iter(entry.gossip.map(|addr| addr.ip()));
        let of_app = |app: &agent::AppConfig| {
            // An app's own addresses come first, then the node's, and last its gossip address.
            let addrs = [&app.publish, &agent.publish].into_iter().find(|addrs| !addrs.is_empty());
            (app.check.name.clone(), addrs.unwrap_or(&gossip).clone())
        };
        let apps = agent.apps.iter().filter(|app| app.check.is_served()).map(of_app).collect();
        let addrs = [&agent.publish[..], &gossip].concat();
        Self { name: entry.name.into(), gossip: entry.gossip, apps, addrs }
    }

    pub fn addresses(&self, app: &str) -> &[IpAddr] {
        self.apps.iter().find(|(name, _)| **name == *app).map_or(&[], |(_, addrs)| addrs)
    }
}

/// The `log` part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    pub level: log::LevelFilter,
    /// The log file's path. `None` means stderr.
    pub file: Option<Box<str>>,
    /// The size in bytes at which the file is rotated. One old file is kept.
    pub max_size: u64,
}

/// A function that reads a file of secrets. See [`Config::parse`].
pub type ReadSecret<'a> = &'a mut dyn FnMut(&str) -> Result<String, String>;

impl Config {
    /// Validates the whole file and returns all problems in file order.
    ///
    /// `read_secret` reads `keys_file` and `env_file`, and must reject a file that other users can read.
    /// `secrets_allowed` is an error if the configuration's own permissions are too open for keys.
    pub fn parse(
        text: &str,
        default_node: &str,
        secrets_allowed: Result<(), String>,
        read_secret: ReadSecret<'_>,
    ) -> Result<Self, Vec<Problem>> {
        let mut value = file::parse(text).map_err(|problem| vec![problem])?;
        let mut report = Report::default();
        examples::note(&mut report, &value);
        sites::expand(&mut report, &mut value);
        let config = read(&mut report, &value, default_node, &secrets_allowed, read_secret);
        let config = report.finish(text, config)?;

        debug_assert!(reads_back(&config), "the daemon would get another configuration from its child");
        Ok(config)
    }
}

/// Returns the settings of a valid file with all defaults filled in and without secrets.
pub fn effective_values(text: &str, default_node: &str, read_secret: ReadSecret<'_>) -> Option<Value> {
    let mut value = file::parse(text).ok()?;
    let mut report = Report::default();
    sites::expand(&mut report, &mut value);
    report.shown = Some(serde_json::Map::new());
    read(&mut report, &value, default_node, &Ok(()), read_secret);
    report.is_good().then(|| report.shown.into())
}

/// Reads the file for this machine, and checks it for every other entry of `nodes`.
fn read(
    report: &mut Report,
    file: &file::Value<'_>,
    host_name: &str,
    secrets_allowed: &Result<(), String>,
    read_secret: ReadSecret<'_>,
) -> Config {
    let mut root = Section::<Top>::open(report, &Spot { path: String::new(), value: file });
    root.use_defaults_of(root.get(&top::PROFILE, report));
    let nodes = Nodes::read(report, &root);
    let name = cluster::node(report, &root, host_name);
    // Remember each file of secrets, so that it is read only once even if several handlers name it.
    let mut secrets: Vec<(String, Result<String, String>)> = Vec::new();
    let mut read_once = |path: &str| {
        if let Some((_, text)) = secrets.iter().find(|(known, _)| known == path) {
            return text.clone();
        }
        let text = read_secret(path);
        secrets.push((path.into(), text.clone()));
        text
    };
    // A machine that is not listed shows the first entry's settings.
    let entry = nodes.find(name).or(nodes.iter().next());
    let own = entry.map_or(name, |entry| entry.name);
    let read_secret = &mut read_once;
    let mut context =
        NodeContext { name: own, entry, nodes: &nodes, secrets_allowed, read_secret, is_first: true };
    let mut config = read_node(report, &root, &mut context);
    // Only what an entry can change is read again, or the lists of servers would be read once for each server.
    let mut agent = config.agent.clone();
    for entry in nodes.iter() {
        if report.is_full() {
            break;
        }
        let mut other = Report::default();
        let root = &root.overlaid(&entry.section);
        context = NodeContext { name: entry.name, entry: Some(entry), is_first: false, ..context };
        let advertise = cluster::own(&mut other, root, &context, &mut agent.membership).advertise;
        agent.apps = apps::read(&mut other, root, &context, advertise.map(|addr| addr.ip()));
        read_tags(&mut other, root, context.entry, &mut agent);
        config.servers.push(Server::new(entry, &agent));
        report.merge(other);
    }
    if !config.agent.safety.without.contains(&Waiver::SameSetup) {
        config.agent.setup = setup::read(file);
    }
    config.unlisted = nodes.unlisted(name).map(|text| Problem::unplaced(top::NODES.name(), text));
    config
}

/// The node for which the file is read.
struct NodeContext<'a> {
    name: &'a str,
    entry: Option<&'a ListedNode<'a>>,
    nodes: &'a Nodes<'a>,
    /// An error if the file is too open to hold secrets. See [`Config::parse`].
    secrets_allowed: &'a Result<(), String>,
    read_secret: ReadSecret<'a>,
    /// Whether this is the first pass, for this machine. Later passes check each entry of `nodes`, and skip what all
    /// entries share.
    is_first: bool,
}

fn read_node(report: &mut Report, common: &Section<'_, Top>, context: &mut NodeContext<'_>) -> Config {
    let overlaid = context.entry.map(|entry| common.overlaid(&entry.section));
    let root = overlaid.as_ref().unwrap_or(common);
    let mut membership = cluster::read(report, root, context);
    let GossipAddresses { bind, advertise } = cluster::own(report, root, context, &mut membership);
    let gossip = advertise.map(|addr| addr.ip());
    let mut apps = report.nested(top::APPS.name(), |report| apps::read(report, root, context, gossip));
    let handlers = report
        .nested(top::HANDLERS.name(), |report| handlers::read(report, root, &apps, context.read_secret));
    apps::add_names(&mut apps, &handlers);
    let safety = report.nested(top::SAFETY.name(), |report| safety::read(report, root));
    let keys_file = root.get(&top::KEYS_FILE, &mut Report::default()).map(Into::into); // any error is already reported
    let status_page = report.nested(top::STATUS_PAGE.name(), |report| read_status_page(report, root));
    let mut agent = agent::Config {
        membership,
        apps,
        handlers,
        safety,
        // `read_tags` fills in these two.
        publish: Vec::new(),
        tags: Vec::new(),
        keys_file,
        status_page,
        setup: None,
    };
    let peers = agent.membership.members.iter().filter(|name| ***name != *agent.membership.node).count();
    safety::note_no_witness(report, root, &agent.safety, peers.max(agent.membership.join.len()));
    read_tags(report, root, context.entry, &mut agent);
    root.get(&top::SCHEMA, report); // only editors use it
    report.hide(&top::SCHEMA);
    Config {
        bind,
        advertise,
        control: root.get(&top::CONTROL, report),
        state: root.get(&top::STATE, report),
        log: report.nested(top::LOG.name(), |report| read_log(report, root)),
        profile: root.profile(),
        agent,
        notes: Vec::new(),
        programs: Vec::new(),
        unlisted: None,
        servers: Vec::new(),
    }
}

/// Returns a warning if handlers would publish a private gossip address by default. Loopback is exempt
/// because it is used for experiments.
pub fn private_default(agent: &agent::Config, advertise: IpAddr) -> Option<String> {
    let is_published = agent.publish.is_empty()
        && agent.apps.iter().any(|app| app.publish.is_empty() && app.check.is_served())
        && agent.handlers.iter().any(|handler| handler.mode.publishes());
    (is_published && address::is_private(advertise) && !advertise.is_loopback()).then(|| {
        format!(
            "is not set, so handlers would publish this node's gossip address, {advertise}, which is \
             private; list the public address, or this one if you want it published"
        )
    })
}

/// Reads `publish` and `tags`, and checks that all of the node's tags fit.
fn read_tags(
    report: &mut Report,
    root: &Section<'_, Top>,
    entry: Option<&ListedNode<'_>>,
    agent: &mut agent::Config,
) {
    agent.publish = apps::addresses(report, root.field(&top::PUBLISH));
    apps::note_others(report, root, &agent.publish);
    agent.tags = report.nested(top::TAGS.name(), |report| tags::read(report, root, entry, &agent.apps));
    if let Some(text) = private_default(agent, agent.membership.advertise.ip()) {
        report.note(root.at, top::PUBLISH.name(), text);
    }
    let Some(TagsProblem { text, blame }) = metadata::problem(agent) else { return };
    // The tags are too large. Report that at the first key that is set among those which could be the cause.
    let blamed = match blame {
        TagsBlame::OwnTags => root.spot(&top::TAGS).or(root.spot(&top::PUBLISH)).or(root.spot(&top::CLUSTER)),
        TagsBlame::AppsAndHandlers => {
            root.spot(&top::SITES).or(root.spot(&top::APPS)).or(root.spot(&top::HANDLERS))
        }
    };
    match (entry, blamed) {
        (_, Some(spot)) if blame == TagsBlame::AppsAndHandlers => {
            report.refuse(spot.value.at, &spot.path, text)
        }
        (Some(entry), _) => report.problem(entry.section.at, &entry.section.path, text),
        (None, Some(spot)) => report.at(spot, text),
        (None, None) => report.problem(root.at, "", text),
    }
}

fn read_status_page(report: &mut Report, root: &Section<'_, Top>) -> Option<Page> {
    let section = root.child(&top::STATUS_PAGE, report);
    let shown = section.get(&status_page::SHOW, report);
    let folder = section.get(&status_page::FOLDER, report)?.into();
    Some(Page {
        folder,
        names_apps: shown.contains(&Shown::Apps),
        names_servers: shown.contains(&Shown::Servers),
    })
}

fn read_log(report: &mut Report, root: &Section<'_, Top>) -> Log {
    let section = root.child(&top::LOG, report);
    let level = match section.get(&schema::log::LEVEL, report) {
        Level::Off => log::LevelFilter::Off,
        Level::Error => log::LevelFilter::Error,
        Level::Warn => log::LevelFilter::Warn,
        Level::Info => log::LevelFilter::Info,
        Level::Debug => log::LevelFilter::Debug,
        Level::Trace => log::LevelFilter::Trace,
    };
    Log {
        level,
        file: section.get(&schema::log::FILE, report).map(Into::into),
        max_size: section.get(&schema::log::MAX_SIZE, report),
    }
}

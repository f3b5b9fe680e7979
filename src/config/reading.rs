//! Goes through the whole file, and assembles the [`Config`] from its parts.
//!
//! The file is read once for this machine. The parts that can differ between servers are then read again for each entry
//! of `nodes`, so that a mistake which affects only another server is found here too.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints. `report.nested` puts those
//! values under a key. A *spot* is a value with its place in the file.

use core::net::IpAddr;

use super::file::{self, Spot};
use super::gossip_address::{self, GossipAddresses};
use super::metadata::{self, TagsBlame, TagsProblem};
use super::nodes::{ListedNode, Nodes};
use super::report::Report;
use super::schema::log::Level;
use super::schema::status_page::{self, Shown};
use super::schema::top::{self, Top};
use super::section::Section;
use super::{
    Config, Log, NodeContext, Problem, ReadSecret, Server, apps, cluster, handlers, hosts, publish, safety,
    schema, setup, tags,
};
use crate::agent;
use crate::history::Page;
use crate::safety::Waiver;

/// Reads the file for this machine, and checks it for every entry of `nodes`.
pub fn read(
    report: &mut Report,
    mut file: file::Value<'_>,
    host_name: &str,
    location: Option<(&str, IpAddr)>,
    secrets_allowed: &Result<(), String>,
    read_secret: ReadSecret<'_>,
) -> Config {
    // Nodes notice by these hashes that their files differ. They must not depend on a server's current address.
    let setup = setup::read(&file);
    if let Some((host, addr)) = location {
        hosts::replace(&mut file, host, addr);
    }
    let mut root = Section::<Top>::open(report, &Spot { path: String::new(), value: &file });
    root.use_defaults_of(root.get(&top::PROFILE, report));
    let nodes = Nodes::read(report, &root);
    let name = cluster::node_name(report, &root, host_name);

    // An unlisted member of a pool has its addresses at the top level. For any other machine that `nodes` does not list,
    // the file is read for its first entry instead. So `check-config` works on a workstation too.
    let is_pool = root.get(&top::POOL, &mut Report::default()) && nodes.iter().next().is_some();
    let is_pool_member = is_pool && root.is_set(&top::PUBLISH) && nodes.find(name).is_none();
    let entry = if is_pool_member { None } else { nodes.find(name).or(nodes.iter().next()) };
    let mut secrets = SecretsCache::default();
    let mut context = NodeContext {
        name: entry.map_or(name, |entry| entry.name),
        entry,
        nodes: &nodes,
        changing_address: location.map(|(_, addr)| addr),
        secrets_allowed,
        read_secret: &mut |path| secrets.read(path, read_secret),
        is_first_reading: true,
    };
    let mut config = read_node(report, &root, &mut context);
    config.servers = read_servers(report, &root, context, config.agent.clone());
    if let Some((host, _)) = location {
        config.host = Some(host.into());
    }
    if is_pool_member {
        config.servers.push(Server::of_pool_member(&config));
    } else {
        config.unlisted =
            nodes.unlisted(name, is_pool).map(|text| Problem::unplaced(top::NODES.name(), text));
    }
    for server in config.servers.iter_mut().filter(|server| *server.name == *config.agent.membership.node) {
        server.host.clone_from(&config.host);
    }

    if !config.agent.safety.without.contains(&Waiver::SameSetup) {
        config.agent.setup = setup;
    }
    config
}

/// Reads all settings for one node. The values in its entry of `nodes` replace the `common` ones.
fn read_node(report: &mut Report, common: &Section<'_, Top>, context: &mut NodeContext<'_>) -> Config {
    let overlaid = context.entry.map(|entry| common.overlaid(&entry.section));
    let root = overlaid.as_ref().unwrap_or(common);
    let mut membership = cluster::read(report, root, context);
    let GossipAddresses { bind, advertise } =
        gossip_address::read_for_node(report, root, context, &mut membership);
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
        changing_address: context.changing_address,
    };
    // Estimate the number of other servers from `members` and `join`, to warn a small cluster that has no witness.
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
        // `read` and `Report::finish` fill in the remaining fields.
        notes: Vec::new(),
        programs: Vec::new(),
        unlisted: None,
        servers: Vec::new(),
        host: hosts::host_in(root.field(&top::PUBLISH)).map(Into::into),
    }
}

/// Reads again, for each entry of `nodes`, the settings that an entry can change. `agent` supplies the other settings.
fn read_servers(
    report: &mut Report,
    common: &Section<'_, Top>,
    mut context: NodeContext<'_>,
    mut agent: agent::Config,
) -> Vec<Server> {
    let mut servers = Vec::new();
    for entry in context.nodes.iter() {
        if report.is_full() {
            break;
        }
        let mut entry_report = Report::default();
        let root = &common.overlaid(&entry.section);
        let (name, changing_address) = (entry.name, None);
        context =
            NodeContext { name, entry: Some(entry), changing_address, is_first_reading: false, ..context };

        let gossip = gossip_address::read_for_node(&mut entry_report, root, &context, &mut agent.membership);
        agent.apps = apps::read(&mut entry_report, root, &context, gossip.advertise.map(|addr| addr.ip()));
        read_tags(&mut entry_report, root, context.entry, &mut agent);
        servers.push(Server::new(entry, &agent));
        report.merge(entry_report);
    }
    servers
}

/// Reads `publish` and `tags`, and checks that all of the node's tags fit.
fn read_tags(
    report: &mut Report,
    root: &Section<'_, Top>,
    entry: Option<&ListedNode<'_>>,
    agent: &mut agent::Config,
) {
    agent.publish = publish::of_server(report, root.field(&top::PUBLISH));
    publish::warn_of_other_servers(report, root, &agent.publish);
    agent.tags = report.nested(top::TAGS.name(), |report| tags::read(report, root, entry, &agent.apps));
    // Warn if a private gossip address would be published because `publish` is not set.
    let has_host = hosts::host_in(root.field(&top::PUBLISH)).is_some();
    if let Some(text) = publish::private_default(agent, agent.membership.advertise.ip()).filter(|_| !has_host)
    {
        report.note(root.at, top::PUBLISH.name(), text);
    }
    if let Some(problem) = metadata::problem(agent) {
        report_large_tags(report, root, entry, problem);
    }
}

/// Reports that the node's tags are too large. `blame` says which part of the file has to shrink. `blamed` is the first
/// key of that part that the file sets.
fn report_large_tags(
    report: &mut Report,
    root: &Section<'_, Top>,
    entry: Option<&ListedNode<'_>>,
    TagsProblem { text, blame }: TagsProblem,
) {
    let blamed = match blame {
        TagsBlame::OwnTags => root.spot(&top::TAGS).or(root.spot(&top::PUBLISH)).or(root.spot(&top::CLUSTER)),
        TagsBlame::AppsAndHandlers => {
            root.spot(&top::SITES).or(root.spot(&top::APPS)).or(root.spot(&top::HANDLERS))
        }
    };
    match (entry, blamed) {
        // Too many apps or handlers: refuse the whole file as too large, with only this message.
        (_, Some(spot)) if blame == TagsBlame::AppsAndHandlers => {
            report.refuse(spot.value.at, &spot.path, text)
        }
        // The node's own tags are too large. Point to its entry in `nodes`, or else to the key, or else to the whole
        // file.
        (Some(entry), _) => report.problem(entry.section.at, &entry.section.path, text),
        (None, Some(spot)) => report.at(spot, text),
        (None, None) => report.problem(root.at, "", text),
    }
}

/// Reads `status_page`. Returns `None` if it has no `folder`, so that no page is written.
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

/// Remembers each file of secrets, so that it is read only once even if several handlers name it.
#[derive(Default)]
struct SecretsCache {
    texts_by_path: Vec<(String, Result<String, String>)>,
}

impl SecretsCache {
    fn read(&mut self, path: &str, read_secret: ReadSecret<'_>) -> Result<String, String> {
        if let Some((_, text)) = self.texts_by_path.iter().find(|(known, _)| known == path) {
            return text.clone();
        }
        let text = read_secret(path);
        self.texts_by_path.push((path.into(), text.clone()));
        text
    }
}

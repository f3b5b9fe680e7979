//! Works out from picored's configuration which sites this server shares with others, for the hand-over's *plan*.
//!
//! Each site gets its host names and its *peers*, the servers that its visitors can be handed over to. With fra1, par1 and
//! lon1 in the file, the peers of par1 are lon1 and then fra1. This file does no I/O, and `survey` adds what the web server
//! shows. `own` is this server's entry in the configuration.

use core::net::IpAddr;
use std::collections::BTreeSet;

use crate::check::redirect;
use crate::config::{Config, Server};
use crate::safety::{AppPolicy, Waiver};
use crate::tools::web::facts::plan::{Copied, HandOverPlan, Peer, SharedSite};
use crate::tools::web::marks::{MARKS, MARKS_IN_MEMORY};
use crate::tools::web::names::names_of_app;
use crate::tools::{lookup, roster};

/// The most peers that one site can have. nginx allows a request only ten internal redirects, and trying a peer takes
/// one.
const PEERS_MAX: usize = 4;

/// The part of the plan that follows from picored's configuration. The facts about the web server are left empty.
/// `former` are the peers in the installed plan.
pub fn plan(config: &Config, own: &Server, former: &[Peer]) -> HandOverPlan {
    let mut plan = HandOverPlan {
        node: own.name.to_string(),
        marks: MARKS.into(),
        marks_in_memory: Some(MARKS_IN_MEMORY.into()),
        has_real_tests: true,
        forbidden: Vec::new(),
        is_waived: config.agent.safety.without.contains(&Waiver::HandOver),
        has_other_proxy: false,
        is_self_updating: !roster::is_fixed(config),
        unfixed: unfixed_addresses(config),
        peers: Vec::new(),
        sites: Vec::new(),
        container: None,
        copied: Copied::default(),
    };
    let mut taken = BTreeSet::new();
    add_sites(&mut plan, config, own, former, &mut taken);

    // An alias is a name with or without `www`. A site gets it unless another has it already.
    for site in &mut plan.sites {
        site.aliases = site.names.iter().map(|name| redirect::other_name(name)).collect();
        site.aliases.retain(|alias| taken.insert(alias.clone()));
    }
    plan
}

/// The addresses of the servers that the file does not fix. Those of an absent server are not in the web servers' files.
fn unfixed_addresses(config: &Config) -> BTreeSet<IpAddr> {
    let unfixed = config.servers.iter().filter(|server| server.host.is_some() || !server.is_listed);
    unfixed.filter(|server| !server.is_absent).flat_map(roster::all_addresses).collect()
}

/// Adds a site for each app that has both host names and peers. `taken` collects the names that belong to an app.
fn add_sites(
    plan: &mut HandOverPlan,
    config: &Config,
    own: &Server,
    former: &[Peer],
    taken: &mut BTreeSet<String>,
) {
    // A host name belongs to only one app: the one whose handler updates its DNS records, or else the first that checks
    // it. `managed` lists the DNS names that handlers update, each with its handler.
    let managed = lookup::managed(config);
    let mut apps = Vec::from_iter(&own.apps);
    // `false` sorts first, so the apps with such a handler get their names first.
    apps.sort_by_key(|(app, _)| !managed.iter().any(|name| name.handler.has_app(app)));

    for (app, addresses) in apps {
        let mut names = Vec::from_iter(names_of_app(config, app));
        names.retain(|name| is_covered(config, app, name) && !taken.contains(name));
        taken.extend(names.iter().cloned());
        let peers = peers_for(config, own, former, app);
        // The app's address on this server. IPv4 is preferred.
        let Some(&addr) = addresses.iter().min_by_key(|addr| addr.is_ipv6()) else { continue };

        if !names.is_empty() && !peers.is_empty() {
            let peers = peers.into_iter().map(|peer| position_in(&mut plan.peers, peer)).collect();
            let policy = policy_of(config, app);
            plan.sites.push(SharedSite {
                app: app.to_string(),
                addr,
                names,
                aliases: Vec::new(),
                peers,
                has_primary: policy.is_some_and(AppPolicy::has_primary),
                only_writer: policy
                    .filter(|policy| policy.has_read_only_standby())
                    .and_then(AppPolicy::named_primary)
                    .map(Into::into),
            });
        }
    }
}

/// Whether the hand-over covers this host name. The operator must not have listed it in the app's `untested_names`. And
/// it must be safe as a folder's name, because the marks have a folder for each host name.
fn is_covered(config: &Config, app: &str, name: &str) -> bool {
    let mut apps = config.agent.apps.iter().filter(|other| *other.check.name == *app);
    name.starts_with(char::is_alphanumeric)
        && !name.contains('/')
        && !apps.any(|app| app.check.names.untested.contains(&name.into()))
}

/// The app's peers, the best first. The servers in the app's setting `prefer` come first, in that order. The others
/// follow in the order of the configuration, beginning after this server and wrapping around at the end.
fn peers_for(config: &Config, own: &Server, former: &[Peer], app: &str) -> Vec<Peer> {
    let ring = config.servers.iter().cycle().skip_while(|server| server.name != own.name);
    let others = ring.skip(1).take(config.servers.len() - 1);
    // An absent server gets no visitors, so it only fills a place that is left. The site thus keeps its files meanwhile.
    let mut others = Vec::from_iter(others);
    others.sort_by_key(|other| other.is_absent);
    let mut peers = Vec::from_iter(
        others.iter().filter_map(|other| as_absent_peer(other, former, app).or(as_peer(own, other, app))),
    );

    if let Some(backup) = policy_of(config, app).and_then(|policy| policy.backup.as_ref()) {
        peers.sort_by_key(|peer| {
            backup.prefer.iter().position(|name| **name == *peer.node).unwrap_or(usize::MAX)
        });
    }
    peers.truncate(PEERS_MAX);
    peers
}

/// An absent server keeps its former address. DNS may give none, and a site without peers would lose its rules, such as the
/// one that makes a standby refuse writes.
fn as_absent_peer(other: &Server, former: &[Peer], app: &str) -> Option<Peer> {
    if !other.is_absent || !other.serves(app) {
        return None;
    }
    former.iter().find(|peer| *peer.node == *other.name).cloned()
}

/// The other server as a peer, if it has an address for the app in a family that this server has too. IPv4 is preferred.
fn as_peer(own: &Server, other: &Server, app: &str) -> Option<Peer> {
    let has_family = |addr: &&IpAddr| own.addresses(app).iter().any(|own| own.is_ipv4() == addr.is_ipv4());
    let addr = *other.addresses(app).iter().filter(has_family).min_by_key(|addr| addr.is_ipv6())?;
    Some(Peer { node: other.name.to_string(), addr })
}

/// The app's settings for the safety rules, which say whether it has a primary and standbys.
fn policy_of<'a>(config: &'a Config, app: &str) -> Option<&'a AppPolicy> {
    config.agent.apps.iter().find(|other| *other.check.name == *app).map(|settings| &settings.policy)
}

/// Returns the peer's position in the list, and appends the peer if it is new.
fn position_in(peers: &mut Vec<Peer>, peer: Peer) -> usize {
    peers.iter().position(|known| *known == peer).unwrap_or_else(|| {
        peers.push(peer);
        peers.len() - 1
    })
}

//! Works out from picored's configuration which sites this server shares with others, and which peers each has.
//!
//! With fra1, par1 and lon1 in the file, the peers of par1 are lon1 and then fra1. This file does no I/O. `own` is this
//! server's entry in the configuration.

use core::net::IpAddr;
use std::collections::BTreeSet;

use crate::check::redirect;
use crate::config::{Config, Server};
use crate::safety::{AppPolicy, Waiver};
use crate::tools::lookup;
use crate::tools::web::facts::book::{Peer, SitePeers};
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite, position_in};
use crate::tools::web::marks::{MARKS, MARKS_IN_MEMORY};
use crate::tools::web::names::names_of_app;

/// The most peers that one site can have. nginx allows a request only ten internal redirects, and trying a peer takes
/// one.
pub const PEERS_MAX: usize = 4;

/// The part of the plan that follows from picored's configuration, and not from the members of the moment. The facts about
/// the web server are left empty.
pub fn plan(config: &Config, own: &Server) -> HandOverPlan {
    let mut plan = HandOverPlan {
        node: own.name.to_string(),
        marks: MARKS.into(),
        marks_in_memory: Some(MARKS_IN_MEMORY.into()),
        is_waived: config.agent.safety.without.contains(&Waiver::HandOver),
        ..HandOverPlan::default()
    };
    let mut taken = BTreeSet::new();
    add_sites(&mut plan, config, own, &mut taken);

    // An alias is a name with or without `www`. A site gets it unless another has it already.
    for site in &mut plan.sites {
        site.aliases = site.names.iter().map(|name| redirect::other_name(name)).collect();
        site.aliases.retain(|alias| taken.insert(alias.clone()));
    }
    plan
}

/// This server's address for the app, and its peers among the servers of the moment. `former` are those of the last time.
pub fn current_peers(config: &Config, own: &Server, former: &[Peer], app: &str) -> Option<SitePeers> {
    // An absent server gets no visitors, so it only fills a place that is left.
    let mut others = Vec::from_iter(ring(config, own));
    others.sort_by_key(|other| other.is_absent);
    let peers =
        others.iter().filter_map(|other| as_absent_peer(other, former, app).or(as_peer(own, other, app)));
    Some(SitePeers { addr: own_address(own, app)?, peers: best(config, app, peers.collect()) })
}

/// Adds a site for each app that has host names, and can have peers. `taken` collects the names that belong to an app.
fn add_sites(plan: &mut HandOverPlan, config: &Config, own: &Server, taken: &mut BTreeSet<String>) {
    // A host name belongs to only one app: the one whose handler updates its DNS records, or else the first that checks
    // it. `managed` lists the DNS names that handlers update, each with its handler.
    let managed = lookup::managed(config);
    let mut apps = Vec::from_iter(&own.apps);
    // `false` sorts first, so the apps with such a handler get their names first.
    apps.sort_by_key(|(app, _)| !managed.iter().any(|name| name.handler.has_app(app)));

    for (app, _) in apps {
        let mut names = Vec::from_iter(names_of_app(config, app));
        names.retain(|name| is_covered(config, app, name) && !taken.contains(name));
        taken.extend(names.iter().cloned());
        let Some(addr) = own_address(own, app) else { continue };

        let fixed = ring(config, own).filter(|other| other.is_fixed());
        let peers = best(config, app, fixed.filter_map(|other| as_peer(own, other, app)).collect());
        let named = ring(config, own).filter(|other| other.host.is_some() && other.serves(app));
        let places =
            if config.agent.safety.is_pool { PEERS_MAX } else { PEERS_MAX.min(peers.len() + named.count()) };

        if !names.is_empty() && places > 0 {
            let peers = peers.iter().map(|peer| position_in(&mut plan.peers, peer)).collect();
            let policy = policy_of(config, app);
            plan.sites.push(SharedSite {
                app: app.to_string(),
                addr,
                names,
                aliases: Vec::new(),
                peers,
                places,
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

/// The app's address on this server. IPv4 is preferred.
fn own_address(own: &Server, app: &str) -> Option<IpAddr> {
    own.addresses(app).iter().copied().min_by_key(IpAddr::is_ipv6)
}

/// The other servers in the order of the configuration, beginning after this server and wrapping around at the end.
fn ring<'a>(config: &'a Config, own: &'a Server) -> impl Iterator<Item = &'a Server> {
    let ring = config.servers.iter().cycle().skip_while(|server| server.name != own.name);
    ring.skip(1).take(config.servers.len() - 1)
}

/// The best of these peers. The servers in the app's setting `prefer` come first, and the others keep their order.
fn best(config: &Config, app: &str, mut peers: Vec<Peer>) -> Vec<Peer> {
    if let Some(limit) = policy_of(config, app).and_then(|policy| policy.publish_limit.as_ref()) {
        peers.sort_by_key(|peer| {
            limit.prefer.iter().position(|name| **name == *peer.node).unwrap_or(usize::MAX)
        });
    }
    peers.truncate(PEERS_MAX);
    peers
}

/// An absent server keeps its former address, so that it is still a tested peer when it returns there.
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

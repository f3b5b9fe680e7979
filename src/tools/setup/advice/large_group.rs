//! The warnings for a group of many servers: too many addresses in DNS, and too many servers for the certificates' relay.

use core::net::{IpAddr, Ipv4Addr};

use crate::agent::AppConfig;
use crate::config::{Config, Problem};
use crate::delivery::inputs::line::FIRST_FEW;
use crate::limits::MEMBERS_MAX;
use crate::safety::Waiver;
use crate::tools::lookup::limits::{self, RecordLimit, RecordType};
use crate::tools::lookup::{Managed, managed, shared_handlers};
use crate::tools::web::RELAY_SERVERS_MAX;

/// The `publish_max` that is proposed for more than [`FIRST_FEW`] servers.
pub const PROPOSED_PUBLISH_MAX: usize = 4;

/// How many servers a cluster has.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ServerCount {
    /// The file names all servers.
    Listed(usize),
    /// Any number of servers may join.
    Unbounded,
}

/// Adds the warnings about each app that a handler publishes for the whole cluster.
pub fn warn(config: &Config, servers: ServerCount, notes: &mut Vec<Problem>) {
    let all_names = managed(config);
    for app in &config.agent.apps {
        let name = &*app.check.name;
        if !shared_handlers(config).any(|handler| handler.has_app(name)) {
            continue;
        }
        let names = Vec::from_iter(all_names.iter().filter(|managed| managed.handler.has_app(name)));
        let site = SiteSize::of(config, app, servers);

        if let Some(text) = site.too_many_records(&names).or_else(|| site.lacks_publish_max()) {
            notes.push(Problem::unplaced(&format!("apps.{name}"), text));
        }
        if !names.is_empty() && !config.agent.safety.without.contains(&Waiver::Relay) {
            notes.extend(site.outgrows_relay().map(|text| Problem::unplaced(&format!("apps.{name}"), text)));
        }
    }
}

/// The servers that one app can have.
struct SiteSize<'a> {
    /// The addresses of each server.
    servers: Vec<&'a [IpAddr]>,
    is_unbounded: bool,
    publish_max: Option<usize>,
}

impl<'a> SiteSize<'a> {
    fn of(config: &'a Config, app: &'a AppConfig, count: ServerCount) -> Self {
        const ONE_ADDRESS: &[IpAddr] = &[IpAddr::V4(Ipv4Addr::UNSPECIFIED)];

        let mut servers = Vec::new();
        for server in config.servers.iter().filter(|server| server.serves(&app.check.name)) {
            // The address of a host name may be unknown here.
            let addrs = server.addresses(&app.check.name);
            servers.push(if addrs.is_empty() { ONE_ADDRESS } else { addrs });
        }

        // The servers that `nodes` does not list are taken to have as many addresses as this one.
        let own = [&app.publish[..], &config.agent.publish[..]].into_iter().find(|addrs| !addrs.is_empty());
        let unlisted = match count {
            ServerCount::Listed(_) if !config.servers.is_empty() => 0,
            ServerCount::Listed(count) => count,
            ServerCount::Unbounded => MEMBERS_MAX.saturating_sub(config.servers.len()),
        };
        servers.extend(core::iter::repeat_n(own.unwrap_or(ONE_ADDRESS), unlisted));

        let publish_max = app.policy.publish_limit.as_ref().map(|limit| limit.publish_max);
        Self { servers, is_unbounded: count == ServerCount::Unbounded, publish_max }
    }

    /// The warning about the name and type of record that allow the fewest servers, if more than those can be published.
    fn too_many_records(&self, names: &[&Managed<'_>]) -> Option<String> {
        let published = self.servers.len().min(self.publish_max.unwrap_or(usize::MAX));
        let mut sets = Vec::new();
        for name in names {
            for kind in RecordType::ALL.into_iter().filter(|kind| kind.is_written_for(name)) {
                let limit = limits::of_record_set(name, kind);
                sets.push((self.servers_within(kind, limit), &name.name, kind, limit));
            }
        }

        let (fitting, name, kind, limit) = sets.into_iter().min_by_key(|(fitting, ..)| *fitting)?;
        if published <= fitting {
            return None;
        }
        let records = if self.is_unbounded && self.publish_max.is_none() {
            "any number of".into()
        } else {
            self.records_per_server(kind).iter().take(published).sum::<usize>().to_string()
        };
        Some(format!(
            "{name} can get {records} {kind} records, but {limit}; set \"publish_max\" to {}, or at most to {fitting}",
            PROPOSED_PUBLISH_MAX.min(fitting)
        ))
    }

    /// How many servers can be published within `limit`, whichever are chosen.
    fn servers_within(&self, kind: RecordType, limit: RecordLimit<'_>) -> usize {
        let mut records = 0;
        for (fitting, count) in self.records_per_server(kind).into_iter().enumerate() {
            records += count;
            if records > limit.records() {
                return fitting;
            }
        }
        self.servers.len()
    }

    /// Each server's number of records of this type, the greatest first.
    fn records_per_server(&self, kind: RecordType) -> Vec<usize> {
        let mut counts = Vec::from_iter(self.servers.iter().map(|addrs| kind.count(addrs)));
        counts.sort_unstable_by(|one, other| other.cmp(one));
        counts
    }

    fn lacks_publish_max(&self) -> Option<String> {
        if self.publish_max.is_some() || self.servers.len() <= FIRST_FEW {
            return None;
        }
        Some(format!(
            "{}, and publishes all of them, so each failure reaches visitors and sends an alert; add \
             \"publish_max\": {PROPOSED_PUBLISH_MAX}, or as many as the load needs, to keep the others as spares",
            self.size_phrase()
        ))
    }

    fn outgrows_relay(&self) -> Option<String> {
        if self.servers.len() <= RELAY_SERVERS_MAX {
            return None;
        }
        Some(format!(
            "{}, but HTTP-01 challenges are relayed among at most {RELAY_SERVERS_MAX}; get your certificates with \
             DNS-01, and add \"relay\" to \"without\" in \"safety\"",
            self.size_phrase()
        ))
    }

    fn size_phrase(&self) -> String {
        if self.is_unbounded {
            "can have any number of servers".into()
        } else {
            format!("has {} servers", self.servers.len())
        }
    }
}

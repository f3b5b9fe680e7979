//! Judges an app on all its servers together, from their verdicts: how the site is, and whether it can do without one.

use super::AppPolicy;
use crate::encoding::names::names;
use crate::membership::State;
use crate::view::{Instance, Rank, Verdict};

names! {
    /// How a site is, for its visitors.
    #[derive(Default)]
    pub enum SiteState {
        /// No server is known to serve, but one may.
        #[default]
        Unknown = "unknown",
        Well = "well",
        /// A server fails, and others serve.
        Degraded = "degraded",
        /// Servers that fail some requests stay published, because most do, or no other is left.
        Overloaded = "overloaded",
        /// No server serves.
        Down = "down",
        /// Every server is in maintenance or has left.
        Maintenance = "maintenance",
    }
}

pub struct Site<'a> {
    instances: &'a [Instance],
    /// Those that are meant to serve visitors.
    servers: Vec<&'a Instance>,
}

/// How much the site needs one server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Need {
    pub site: SiteState,
    /// Too few other servers are well.
    pub is_short: bool,
    pub strained: Strained,
}

/// How many of the servers are under strain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strained {
    #[default]
    None,
    Some,
    Most,
}

impl<'a> Site<'a> {
    /// The `unvisited` servers have only private addresses, or are backups that are not needed.
    pub fn new(instances: &'a [Instance], unvisited: &[&Instance]) -> Self {
        let is_meant =
            |server: &&Instance| server.is_in_service() && !(server.is_good() && unvisited.contains(server));
        Self { instances, servers: instances.iter().filter(is_meant).collect() }
    }

    /// The state that the safety rules go by.
    pub fn state(&self) -> SiteState {
        self.state_by(&Instance::verdict)
    }

    /// The state for reports. A suspect that DNS has lost counts as dead, until it is heard again.
    pub fn undamped_state(&self, is_published: &dyn Fn(&Instance) -> bool) -> SiteState {
        self.state_by(&|server| {
            let is_lost = server.member == State::Suspect && !is_published(server);
            if is_lost { Verdict::Dead } else { server.undamped_verdict() }
        })
    }

    fn state_by(&self, verdict: &dyn Fn(&Instance) -> Verdict) -> SiteState {
        let any = |test: &dyn Fn(&Instance) -> bool| self.servers.iter().any(|server| test(server));
        let serves = |server: &Instance| serves(server) && verdict(server).rank() < Rank::Failing;
        let has_failure = any(&|server| !serves(server) && verdict(server) != Verdict::Pending);
        // An impaired server comes in as soon as it hears that it is needed.
        let may_serve = any(&|server| {
            matches!(verdict(server), Verdict::Pending | Verdict::OldCopy | Verdict::Slow | Verdict::Flaky)
        });

        if any(&|server| server.is_good() && verdict(server).fails_some_requests()) {
            SiteState::Overloaded
        } else if any(&serves) {
            if has_failure { SiteState::Degraded } else { SiteState::Well }
        } else if may_serve || self.instances.is_empty() {
            SiteState::Unknown
        } else if has_failure {
            SiteState::Down
        } else {
            SiteState::Maintenance
        }
    }

    /// A pending server is usually a restart of its picored, so it neither brings `server` in nor relieves it.
    pub fn need_for(&self, server: &Instance, policy: &AppPolicy) -> Need {
        let is_helping = server.is_up() && server.verdict().rank() == Rank::Impaired;
        let good_enough = if is_helping { Rank::Well } else { Rank::Unknown };
        let counts = |other: &Instance| other.verdict().rank() <= good_enough && self.has(other);

        let is_short = !can_do_without(server, self.instances, policy, &counts);
        Need { site: self.state(), is_short, strained: self.strained() }
    }

    fn has(&self, instance: &Instance) -> bool {
        self.servers.binary_search_by(|server| server.node.cmp(&instance.node)).is_ok()
    }

    /// Envoy's panic threshold is a half too. Envoy counts all unhealthy hosts, and then uses the dead ones again. Here
    /// only servers that still answer count.
    fn strained(&self) -> Strained {
        let (mut strained, mut others) = (0, 0);
        for server in &self.servers {
            if server.strain.is_some() && server.fault.is_none() {
                strained += 1;
            } else if serves(server) {
                others += 1;
            }
        }

        match strained {
            0 => Strained::None,
            _ if strained > others.max(1) => Strained::Most,
            _ => Strained::Some,
        }
    }
}

impl Need {
    /// The site cannot do with its well servers, or is likely not to.
    pub fn is_high(self) -> bool {
        self.is_short || self.strained == Strained::Most
    }

    /// The same, and visitors have felt it.
    pub fn is_proven(self) -> bool {
        self.is_short || (self.strained == Strained::Most && self.site == SiteState::Overloaded)
    }
}

/// Whether `min_up` other servers count, and one of them is open to the visitors of `server`.
pub fn can_do_without(
    server: &Instance,
    all: &[Instance],
    policy: &AppPolicy,
    counts: &dyn Fn(&Instance) -> bool,
) -> bool {
    let mut others = all.iter().filter(|other| other.node != server.node && counts(other));
    others.clone().count() >= policy.min_up.of(all) && others.any(|other| other.can_replace(server))
}

/// Whether another server may send its visitors there on purpose, for a turn or by refusing them.
pub fn takes_more_visitors(server: &Instance) -> bool {
    server.member == State::Alive && server.is_good() && !server.is_overloaded()
}

/// The same for the turn of a server that may be under strain itself. That can leave its visitors to one that is no
/// worse, because its command may be the repair.
pub fn relieves(other: &Instance, is_strained: bool) -> bool {
    takes_more_visitors(other)
        || (is_strained && other.member == State::Alive && other.strain.is_some() && other.fault.is_none())
}

fn serves(server: &Instance) -> bool {
    server.is_good() || server.verdict() == Verdict::Unchecked
}

//! Step 3 of the ranking: judges an app on all its servers together: how the site is, and whether it can do without one of
//! them. A server that is slow, flaky or an old copy (*impaired*) is published only while the site needs it.
//!
//! - A server is *good* if it announces `up`, and no other node has found it silent or unreachable. It may still fail some
//!   requests, and is then *overloaded*. It is *wavering* if just its last check has failed or was slow.
//! - A *place* is one of the `publish_max` slots in DNS. A server that gets none is a *backup*.
//! - A primary or standby is *barred* if it must get no visitors, for example because it has no data yet.
//! - *The text* is what a check looks for in the page. Ranks compare from best to worst, so `<` means better.

use std::rc::Rc;

use super::instance::Instance;
use super::verdict::{Rank, Verdict};
use super::{Memory, Ranking};
use crate::encoding::names::names;
use crate::membership::State;
use crate::safety::{AppPolicy, Reason, Verify};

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
        /// No server serves, or none shows the text that the checks look for.
        Down = "down",
        /// Every server is in maintenance or has left.
        Maintenance = "maintenance",
    }
}

/// An app on all its servers.
pub struct Site<'a> {
    instances: &'a [Instance],
    /// The instances that are meant to serve visitors.
    servers: Vec<&'a Instance>,
}

/// How much the site needs one server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Need {
    pub site: SiteState,
    /// Too few other servers are well.
    pub is_short: bool,
    pub strained: Strained,
    /// Most servers would count as under strain, if this server and those whose last check was slow or failed were
    /// included.
    pub is_crowded: bool,
    /// The app has `publish_max`, a published server is under strain, and no published server is well and free of strain.
    pub has_loaded_places: bool,
    /// No server ranks above those that lack the text, so the checks go by the status alone.
    pub ignores_text: bool,
}

/// How many of the servers are under strain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strained {
    #[default]
    None,
    Some,
    Most,
}

impl Ranking<'_> {
    /// The site, in which good servers that get no visitors do not count as serving.
    pub(super) fn site<'s>(&self, servers: &'s [Instance]) -> Site<'s> {
        let mut unvisited = self.private_servers(servers, self.published.as_deref().unwrap_or_default());
        unvisited.extend(servers.iter().filter(|server| server.is_barred()));

        // Case `spare-backup`: a strained backup does not make the site overloaded while well servers have all places.
        if self.has_well_places(servers) {
            unvisited
                .extend(servers.iter().filter(|server| server.is_overloaded() && !self.has_in_dns(server)));
        }
        Site::new(servers, &unvisited)
    }

    /// Whether the app has `publish_max`, and that many published servers are well.
    fn has_well_places(&self, servers: &[Instance]) -> bool {
        let well =
            servers.iter().filter(|server| server.verdict() == Verdict::Well && self.has_in_dns(server));
        self.policy.backup.as_ref().is_some_and(|backup| well.count() >= backup.publish_max)
    }

    /// How much the site needs this node's server.
    pub(super) fn own_need(&self, site: &Site<'_>) -> Need {
        let local = site.instances.iter().find(|server| *server.node == *self.me);
        let need = local.map(|local| site.need_for(local, self.policy)).unwrap_or_default();
        let published = || site.instances.iter().filter(|server| self.has_in_dns(server));
        let has_strained_place =
            self.policy.backup.is_some() && published().any(|server| server.strain().is_some());
        let has_loaded_places = has_strained_place
            && !published().any(|server| server.verdict() == Verdict::Well && server.strain().is_none());

        // Strain is no sign of load if only servers without visitors have it.
        let is_idle = !has_strained_place && self.has_well_places(site.instances);
        let strained = if is_idle { Strained::None } else { need.strained };
        let ignores_text = self.ignores_text(site);
        Need { site: self.doubted(need.site), strained, has_loaded_places, ignores_text, ..need }
    }

    /// Whether the checks should go by the status alone, because no usable server's page has the text.
    ///
    /// The servers without the text then count as up, and all other rules rank them as usual. Only a server with the text
    /// ends this. It begins only if this node may act, and no server may be about to pass its checks.
    fn ignores_text(&self, site: &Site<'_>) -> bool {
        let lacking = || site.servers.iter().filter(|server| server.report.lacks_text);
        if !lacking().any(|server| server.member.is_running() || server.serves_unchecked()) {
            return false;
        }
        // An older runner would report that the site has recovered.
        if self.membership.members().any(|member| member.state.is_running() && member.tags().predate(9)) {
            return false;
        }

        // A server without the text ranks above `Mismatch` only if the checks already go by the status.
        let has_begun = lacking().any(|server| server.verdict().rank() < Rank::Mismatch);
        // Servers that only may serve (no result yet, or in maintenance and published) prevent the beginning, but end
        // nothing.
        let is_better = |server: &Instance| match server.verdict().rank() {
            Rank::Well | Rank::Impaired => site.has(server) && !self.is_out_on_suspicion(site, server),
            Rank::Unknown => !has_begun,
            Rank::Excluded => !has_begun && self.has_in_dns(server) && server.may_serve_though_excluded(),
            Rank::Mismatch | Rank::Failing | Rank::Dead => false,
        };
        let has_better = site.instances.iter().any(|server| !server.report.lacks_text && is_better(server));
        !has_better && (has_begun || self.may_act.is_ok())
    }

    /// Whether `server` is suspected and out of DNS, while another server is published. A suspect is not added to DNS, so
    /// it serves nobody until it is heard again.
    fn is_out_on_suspicion(&self, site: &Site<'_>, server: &Instance) -> bool {
        server.member == State::Suspect
            && !self.has_in_dns(server)
            && site.instances.iter().any(|other| self.has_in_dns(other))
    }

    /// The state for reports.
    pub(super) fn reported_state(&self, site: &Site<'_>) -> SiteState {
        self.doubted(site.state_by(&|server| match server.reported_verdict() {
            _ if self.is_out_on_suspicion(site, server) => Verdict::Dead,
            verdict if server.report.lacks_text && !server.is_overloaded() => verdict.max(Verdict::Mismatch),
            verdict => verdict,
        }))
    }

    /// Case `cut-off`: a node that is cut off does not call the site down, because the others may well serve.
    fn doubted(&self, state: SiteState) -> SiteState {
        let is_cut_off =
            matches!(self.may_act, Err(Reason::WitnessSilent { .. } | Reason::CannotSend { .. }));
        if is_cut_off && state == SiteState::Down { SiteState::Unknown } else { state }
    }

    /// Case `recall`: returns the failed members that may be published again. Such a server went on serving after its
    /// picored had failed, and has left DNS since. It may return while the site needs it.
    pub(super) fn recalled(&self, site: &Site<'_>, memory: &mut Memory) -> Vec<Rc<str>> {
        // Only a probe that asks for a page can bring a server back. An open port may belong to somebody else by now.
        let asks_for_page = matches!(self.policy.verify.as_deref(), Some(Verify::Http { .. }));
        let seen_before = core::mem::take(&mut memory.seen_serving);
        let mut recalled = Vec::new();

        for server in site.instances.iter().filter(|server| server.member == State::Dead) {
            if !server.is_kept_by_probe() && !seen_before.contains(&server.node) {
                continue;
            }
            memory.seen_serving.push(server.node.clone());

            if asks_for_page && !self.has_in_dns(server) {
                let need = site.need_for(server, self.policy);
                if need.is_short || need.site == SiteState::Overloaded {
                    recalled.push(server.node.clone());
                }
            }
        }
        recalled
    }

    fn has_in_dns(&self, server: &Instance) -> bool {
        server.is_in(self.published.as_deref().unwrap_or_default())
    }
}

impl<'a> Site<'a> {
    /// Creates the site. Good servers in `unvisited` do not count as serving: they have only private addresses, are barred,
    /// or are backups that are not needed.
    pub fn new(instances: &'a [Instance], unvisited: &[&Instance]) -> Self {
        let is_meant =
            |server: &&Instance| server.is_in_service() && !(server.is_good() && unvisited.contains(server));
        Self { instances, servers: instances.iter().filter(is_meant).collect() }
    }

    /// The state that the safety rules go by.
    pub fn state(&self) -> SiteState {
        self.state_by(&Instance::verdict)
    }

    /// The site's state if each server has the given `verdict`.
    fn state_by(&self, verdict: &dyn Fn(&Instance) -> Verdict) -> SiteState {
        let any = |test: &dyn Fn(&Instance) -> bool| self.servers.iter().any(|server| test(server));
        let serves = |server: &Instance| serves(server) && verdict(server).rank() < Rank::Mismatch;
        let has_failure = any(&|server| {
            !serves(server) && (verdict(server) != Verdict::Pending || server.fails_to_start())
        });
        // Case `impaired-comes`: the site is not down while an impaired server has yet to hear that it is needed.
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

    /// How much the site needs `server`.
    ///
    /// Case `pending-neutral`: another server whose verdict is pending does not change whether `server` is needed. The
    /// cause is usually a restart of picored.
    pub fn need_for(&self, server: &Instance, policy: &AppPolicy) -> Need {
        // Another server counts if it is well. A pending one counts too, unless `server` is impaired and already `up`. So a
        // pending server neither makes an impaired one leave, nor brings one in.
        let is_helping = server.is_up() && server.verdict().rank() == Rank::Impaired;
        let good_enough = if is_helping { Rank::Well } else { Rank::Unknown };
        let counts = |other: &Instance| other.verdict().rank() <= good_enough && self.has(other);

        let is_short = !can_do_without(server, self.instances, policy, &counts);
        let is_strained = |other: &Instance| other.strain().is_some();
        let has_no_room =
            |other: &Instance| other.node == server.node || is_strained(other) || other.is_wavering();
        let is_crowded = self.strained(&has_no_room) == Strained::Most;
        Need {
            site: self.state(),
            is_short,
            strained: self.strained(&is_strained),
            is_crowded,
            ..Need::default()
        }
    }

    /// Whether `instance` is meant to serve visitors.
    fn has(&self, instance: &Instance) -> bool {
        self.servers.binary_search_by(|server| server.node.cmp(&instance.node)).is_ok()
    }

    /// Case `site-overload`: most are strained if these are at least two, and more than the others that serve.
    ///
    /// Envoy's panic threshold is a half too. Envoy counts all unhealthy hosts, and then uses the dead ones again. Here
    /// only servers that still answer count.
    fn strained(&self, is_strained: &dyn Fn(&Instance) -> bool) -> Strained {
        let (mut strained, mut others) = (0, 0);
        for server in &self.servers {
            if is_strained(server) && server.fault.is_none() {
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
    /// Whether the well servers are too few for the site, or probably are.
    pub fn is_high(self) -> bool {
        self.is_short || self.strained == Strained::Most
    }

    /// Whether visitors lose requests until another server is published.
    pub fn is_urgent(self) -> bool {
        self.site == SiteState::Down || (self.site == SiteState::Overloaded && self.is_high())
    }

    /// Whether too few other servers are well, or most are under strain and visitors already lose requests.
    pub fn is_proven(self) -> bool {
        self.is_short || (self.strained == Strained::Most && self.site == SiteState::Overloaded)
    }
}

/// Whether the site has enough servers without `server`: `counts` is true for at least `min_up` others.
///
/// Case `needs-ipv4`: one of them must have IPv4 if `server` has.
pub fn can_do_without(
    server: &Instance,
    all: &[Instance],
    policy: &AppPolicy,
    counts: &dyn Fn(&Instance) -> bool,
) -> bool {
    let mut others = all.iter().filter(|other| other.node != server.node && counts(other));
    others.clone().count() >= policy.min_up.of(all) && others.any(|other| other.can_replace(server))
}

/// Whether `server` is fit to take the visitors of another server that begins its turn, or refuses them.
pub fn takes_more_visitors(server: &Instance) -> bool {
    server.member == State::Alive && server.is_good() && !server.is_overloaded()
}

/// Whether `other` may take the visitors of a server that begins its turn. If that server `is_strained`, another one under
/// strain will do, because the turn's command may be the repair.
pub fn relieves(other: &Instance, is_strained: bool) -> bool {
    takes_more_visitors(other)
        || (is_strained && other.member == State::Alive && other.strain().is_some() && other.fault.is_none())
}

fn serves(server: &Instance) -> bool {
    server.is_good() || server.verdict() == Verdict::Unchecked
}

//! Step 4 of the ranking: chooses the addresses for one job.
//!
//! First each server is judged by itself. It is published, removed, or *held*: left as it is,
//! whether in DNS or not. Then the whole set is judged. If fewer than `min_up` of its servers are *good* (up, and found
//! neither silent nor unreachable), the setting `all_down` says what to publish instead (`min_up.rs`). Last, the spare
//! rule cuts the set to `publish_max` servers.

use core::time::Duration;
use std::rc::Rc;

use super::instance::{Instance, Probe, Untried};
use super::need::can_do_without;
use super::tags::KeptPlace;
use crate::check::AppState;
use crate::membership::State;
use crate::safety::addresses::{self, Address, Addresses, contains, union};
use crate::safety::{AllDown, AppPolicy, Decision, MinUp, Reason, versions};
use crate::time::{Instant, earliest, flap};

/// Everything that the choice for one job depends on.
#[derive(Clone, Copy)]
pub struct Chooser<'a> {
    pub now: Instant,
    pub instances: &'a [Instance],
    /// The addresses that are, or may be, in DNS at present. It is `None` if that is unknown.
    pub published: Option<&'a [Address]>,
    /// The addresses that the app's first shared job has published, or may have. All nodes know this set, so with
    /// `publish_max` they agree to keep these servers if they can.
    pub incumbents: &'a [Address],
    pub policy: &'a AppPolicy,
    /// How long a failed member's addresses stay in DNS.
    pub node_down_after: Duration,
    /// This node sees a majority. Without one, a server that seems dead may only be on the other side of a split.
    pub has_majority: bool,
    /// The servers whose picored has failed, and which the site needs back. Each is published again if its app answers
    /// a probe.
    pub recalled: &'a [Rc<str>],
    /// The site has just been down.
    pub follows_outage: bool,
}

/// Chooses the desired set for one job.
pub fn decide(chooser: &Chooser<'_>) -> Decision {
    let (set, mut decision) = chooser.each_address();
    let good = chooser.count_good(&set);
    let needed = chooser.policy.min_up.of(chooser.instances);

    if good >= needed {
        // Enough servers are good. A few failed ones may still stay beside them.
        let kept = chooser.kept_beside(&set);
        let addresses = Vec::from_iter(kept.iter().map(|(address, _)| address.clone()));
        decision.desired = Some(union(&set, &addresses).into());
        decision.held.extend(kept);
    } else {
        // Too few are good, so `all_down` decides. Addresses that their servers have lost are never written.
        let (desired, guard) = chooser.below_min_up(&set, &decision.held, good, needed);
        decision.desired = desired.and_then(|desired| chooser.without_lost(desired, &set)).map(Into::into);
        decision.guard = Some(guard);
    }

    if let Some(limit) = &chooser.policy.publish_limit {
        limit.apply(chooser.instances, &set, chooser.incumbents, &mut decision);
    }
    let mut reasons = decision.held.iter().map(|(_, reason)| reason);
    // If no rule has set a guard, the reason for a held address becomes it. Only a reason that has a value for
    // `PICORED_GUARD` qualifies.
    decision.guard = decision.guard.or_else(|| reasons.find(|reason| !reason.guard().is_empty()).cloned());
    decision
}

/// The set that a node without quorum publishes under `on_no_quorum: withdraw_self`: the published set without the
/// addresses of `me`. Returns `None` if `me` is not in that set, if too few good servers would remain, or if that would
/// remove the last working IPv4 address.
///
/// It also returns `None` if a remaining server is not up. The majority may have removed that one, and the run would add it again.
pub fn withdrawal(chooser: &Chooser<'_>, me: &str) -> Option<Addresses> {
    let own = chooser.instances.iter().find(|instance| *instance.node == *me);
    let is_own =
        |address: &Address| *address.node == *me || own.is_some_and(|own| own.addrs.contains(&address.addr));
    let published = chooser.published?;
    let rest: Addresses = published.iter().filter(|address| !is_own(address)).cloned().collect();
    let good = chooser.count_good(&rest);
    let is_enough = !rest.is_empty() && good >= chooser.policy.min_up.of(chooser.instances);
    let are_all_up = good == chooser.instances.iter().filter(|server| server.is_in(&rest)).count();

    let removes_any = rest.len() < published.len();
    if removes_any && is_enough && are_all_up && chooser.last_ipv4(&rest).is_empty() {
        Some(rest)
    } else {
        None
    }
}

impl Chooser<'_> {
    /// Whether the instance counts for `min_up`: it is good, or its picored supplies no check results while the app
    /// answers this node's probes.
    pub(super) fn counts_as_up(&self, instance: &Instance) -> bool {
        instance.is_good() || instance.serves_unchecked()
    }

    /// How many of the servers in `set` count as up.
    fn count_good(&self, set: &[Address]) -> usize {
        self.instances.iter().filter(|instance| self.counts_as_up(instance) && instance.is_in(set)).count()
    }

    /// The published addresses of failed servers that stay although `set` satisfies min_up.
    fn kept_beside(&self, set: &[Address]) -> Vec<(Address, Reason)> {
        let mut kept = Vec::new();
        for address in self.last_ipv4(set) {
            kept.push((address.clone(), Reason::LastIpv4 { node: address.node }));
        }

        // In an outage that all servers may share, a failed one stays if it passes again, or if the others are not
        // fully well.
        for server in self.instances.iter().filter(|server| self.stays_in_outage(server)) {
            let node = server.node.clone();
            let reason = if server.is_recovering() {
                Reason::PassesAgain { node }
            } else {
                Reason::OthersWaver { node }
            };
            let published =
                server.addresses().filter(|own| contains(self.published.unwrap_or_default(), own.addr));
            kept.extend(published.map(|address| (address, reason.clone())));
        }
        kept
    }

    /// Case `last-ipv4`: the published IPv4 addresses stay while the good servers have only IPv6. Resolvers keep an
    /// answer without A records for the zone's negative TTL, often an hour.
    fn last_ipv4(&self, set: &[Address]) -> Vec<Address> {
        // The rule applies only if the settings allow failed servers to stay, and do not limit the set by
        // `publish_max`.
        let keeps = matches!(self.policy.all_down, AllDown::Best | AllDown::Keep | AllDown::All)
            && self.policy.publish_limit.is_none()
            && self.policy.min_up != MinUp::Count(0);
        if !keeps || self.has_good_ipv4(set) {
            return Vec::new();
        }
        // Servers in maintenance do not stay, except for one that has the turn. A server that is down is given its turn
        // even if it has the last IPv4 address, and that address must not be removed for it.
        let candidates = self.addresses_of(&|server| server.is_in_service() || server.has_turn);
        let mut kept = addresses::difference(&candidates, set);
        kept.retain(|address| {
            address.addr.is_ipv4() && self.published.is_none_or(|old| contains(old, address.addr))
        });
        kept
    }

    /// Whether `set` has an IPv4 address of a server that counts as up.
    fn has_good_ipv4(&self, set: &[Address]) -> bool {
        let mut good = self.instances.iter().filter(|server| self.counts_as_up(server));
        good.any(|server| server.addrs.iter().any(|addr| addr.is_ipv4() && contains(set, *addr)))
    }
}

/// What should happen to one instance's addresses.
#[derive(Clone, Debug)]
enum Choice {
    Remove,
    /// Leave them as they are, for this reason and at most until then.
    Hold(Reason, Option<Instant>),
    Publish,
}

/// The first part of the choice of addresses: judges each server by itself. It is published, removed, or held: left as it
/// is, whether in DNS or not. For example, a failed member is held while its app still answers, and a returned one until
/// `hold_up` has passed.
///
/// A server is *untried* if its node runs but supplies no check results. Like a failed member, it is judged by this
/// node's `probe` of its public address.
impl Chooser<'_> {
    /// Judges each address. Returns those that should be published, and a decision that so far lists only the held
    /// ones.
    pub(super) fn each_address(&self) -> (Vec<Address>, Decision) {
        let (mut set, mut decision) = (Vec::new(), Decision::default());
        for (address, instance, choice) in choices(self.instances, &|instance| self.choose(instance)) {
            match choice {
                Choice::Publish => set.push(address),
                Choice::Remove => {}
                Choice::Hold(reason, until) => {
                    // Case `unknown-set`: if the published set is unknown, it is taken to have every server that was up.
                    let stays = self
                        .published
                        .map_or(instance.app == AppState::Up, |set| contains(set, address.addr));
                    if stays {
                        set.push(address.clone());
                    }
                    // An address that is out of DNS and whose node is gone needs no explanation.
                    if stays || instance.member.is_running() {
                        decision.held.push((address, reason));
                    }
                    decision.until = earliest([decision.until, until]);
                }
            }
        }
        (set, decision)
    }

    /// The choice for one server, by the state of its node and of its app.
    fn choose(&self, instance: &Instance) -> Choice {
        match (instance.member, instance.effective()) {
            // Other nodes have found it silent or unreachable.
            _ if instance.fault.is_some() => Choice::Remove,
            // A stranger may have its address. That is not held either, because a lost run makes it count as published.
            _ if instance.has_lost_address() && !instance.forced => Choice::Remove,
            // Case `unchecked-probe`: a running server goes if only a probe can judge it, and that probe fails.
            (State::Alive | State::Suspect, _)
                if instance.may_still_serve() && instance.probe == Probe::Failed =>
            {
                Choice::Remove
            }
            (State::Alive | State::Suspect, AppState::Up) => self.choose_up(instance),
            (State::Alive | State::Suspect, AppState::Unknown) => self.choose_unchecked(instance),
            // Case `quick-turn`: the only published server stays in DNS during a turn that is too short to be worth a
            // change of DNS. It hands its visitors over meanwhile.
            (_, AppState::Maint) if instance.keeps_place(KeptPlace::Stays) => {
                Choice::Hold(Reason::QuickTurn { node: instance.node.clone() }, None)
            }
            (State::Dead, AppState::Up | AppState::Unknown) => self.choose_failed(instance),
            _ => Choice::Remove,
        }
    }

    /// The choice for a server that is up. If it is not fully published yet, it may have to wait.
    fn choose_up(&self, instance: &Instance) -> Choice {
        let node = instance.node.clone();
        // A server that is already published need not wait. Nor does any if the published set is unknown, because
        // leaving its address out might remove it from DNS.
        if self.published.is_none_or(|set| instance.addrs.iter().all(|addr| contains(set, *addr))) {
            return Choice::Publish;
        }
        // Case `hold-suspect`: a suspect is not added, because another node may have found it silent.
        if instance.member == State::Suspect {
            return Choice::Hold(Reason::Suspected { node }, None);
        }

        // Case `hold-up`: a member that has returned waits for `hold_up`, doubled for each flap.
        let flaps = self.flaps_of(instance);
        let stable_at = instance.absences.returned.map(|at| at + flap::hold(self.policy.hold_up, flaps));
        // Case `hold-behind`: a member with an old copy waits until it has had time to notice that itself, and to
        // announce `down`.
        let informed_at = instance.is_behind.then(|| instance.since + versions::LEARNING_TIME);

        let until = stable_at.max(informed_at);
        // `None` is less than any time, so a server with nothing to wait for is published too.
        if until <= Some(self.now) || self.has_free_place() {
            return Choice::Publish;
        }
        Choice::Hold(if flaps > 0 { Reason::Flaps { node } } else { Reason::JustBack { node } }, until)
    }

    /// Case `hold-flaps-last`: the number of flaps that lengthen the server's hold. It is 0 unless enough other servers
    /// are up and published.
    fn flaps_of(&self, instance: &Instance) -> u32 {
        let published = self.published.unwrap_or_default();
        let stays = |other: &Instance| self.counts_as_up(other) && other.is_in(published);
        let is_unneeded = || can_do_without(instance, self.instances, self.policy, &stays);
        if instance.absences.flaps > 0 && is_unneeded() { instance.absences.flaps } else { 0 }
    }

    /// Case `hold-up-last`: whether there is a free place in DNS, so that a returning server need not wait. There is one if
    /// no published server stays, or fewer than `publish_max` do.
    fn has_free_place(&self) -> bool {
        let stays = |server: &&Instance| {
            server.is_in(self.published.unwrap_or_default())
                && (server.is_good() || !matches!(self.choose(server), Choice::Remove))
        };
        let places = self.policy.publish_limit.as_ref().map_or(1, |limit| limit.publish_max);
        self.instances.iter().filter(stays).take(places).count() < places
    }

    /// The choice for a failed member. It is removed only after `node_down_after`, and only if its app does not answer
    /// either.
    fn choose_failed(&self, instance: &Instance) -> Choice {
        let (node, down_at) = (instance.node.clone(), instance.since + self.node_down_after);
        match instance.probe {
            // A *recalled* server has left DNS since its picored failed, and the site needs it back.
            Probe::Answered if instance.serves_unchecked() && self.recalled.contains(&instance.node) => {
                Choice::Publish
            }
            Probe::Answered => Choice::Hold(Reason::StillServes { node }, None),
            _ if down_at > self.now => Choice::Hold(Reason::JustFailed { node }, Some(down_at)),
            Probe::Pending => Choice::Hold(Reason::NotTried { node }, None),
            Probe::Failed => Choice::Remove,
        }
    }

    /// The choice for a running server without a check result. It stays as it is, because only its checks can add it.
    fn choose_unchecked(&self, instance: &Instance) -> Choice {
        let node = instance.node.clone();
        let reason = match instance.untried {
            None => Reason::NoResultYet { node },
            Some(_) if !self.published.is_some_and(|set| instance.is_in(set)) => return Choice::Remove,
            Some(Untried::Dropped) => Reason::Dropped { node },
            Some(Untried::TagsMissing) => Reason::TagsMissing { node },
            Some(Untried::NoResources) => Reason::Untried { node },
        };
        Choice::Hold(reason, None)
    }

    /// The sorted addresses of the instances for which `counts` is true.
    pub(super) fn addresses_of(&self, counts: &dyn Fn(&Instance) -> bool) -> Vec<Address> {
        // Go through `choices`, so that an address that several members share is decided as everywhere else.
        let choose = |server: &Instance| if counts(server) { Choice::Publish } else { Choice::Remove };
        let all = choices(self.instances, &choose).into_iter();
        all.filter(|(_, instance, _)| counts(instance)).map(|(address, ..)| address).collect()
    }
}

/// One choice for each address, sorted.
///
/// Case `shared-address`: of several members with one address, as after a rename, a running one decides. If several
/// run, publishing wins over holding, and holding over removing.
fn choices<'a>(
    instances: &'a [Instance],
    choose: &dyn Fn(&Instance) -> Choice,
) -> Vec<(Address, &'a Instance, Choice)> {
    let mut all = Vec::new();
    for instance in instances {
        let choice = choose(instance);
        all.extend(instance.addresses().map(|address| (address, instance, choice.clone())));
    }
    let rank = |choice: &Choice| match choice {
        Choice::Publish => 0,
        Choice::Hold(..) => 1,
        Choice::Remove => 2,
    };
    all.sort_unstable_by_key(|(address, instance, choice)| {
        (address.addr, !instance.member.is_running(), rank(choice), &instance.node)
    });
    all.dedup_by_key(|(address, ..)| address.addr);
    all
}

//! Step 4 of the ranking: chooses the addresses for one job.
//!
//! First each server is judged by itself. It is published, removed, or *held*: left as it is, whether in DNS or not. For
//! example, a failed member is held while its app still answers, and a returned one until `hold_up` has passed.
//!
//! Then the whole set is judged. If fewer than `min_up` of its servers are *good* (up, and found neither silent nor
//! unreachable), the setting `all_down` says what to publish instead. Last, the backup rule cuts the set to `publish_max`
//! servers. An address is *lost* if its server announces that it can no longer be reached there.

use core::time::Duration;
use std::rc::Rc;

use super::instance::{Instance, Probe, Untried};
use super::site::can_do_without;
use super::tags::KeptPlace;
use crate::check::AppState;
use crate::membership::State;
use crate::safety::addresses::{self, Address, Addresses, contains, sorted, union};
use crate::safety::{AllDown, AppPolicy, Decision, MinUp, Reason, copies};
use crate::time::{Instant, earliest, flap};

/// Everything that the choice for one job depends on.
#[derive(Clone, Copy)]
pub struct Chooser<'a> {
    pub now: Instant,
    pub instances: &'a [Instance],
    /// The addresses that may be published now; `None` if unknown.
    pub published: Option<&'a [Address]>,
    /// What the whole cluster knows as published. The backup rule leaves these servers in place if it can.
    pub incumbents: &'a [Address],
    pub policy: &'a AppPolicy,
    pub node_down_after: Duration,
    /// This node sees a majority. Without one, a server that seems dead may only be on the other side of a split.
    pub has_majority: bool,
    /// The servers without a running picored that are published again if they answer a probe.
    pub recalled: &'a [Rc<str>],
    /// The site has just been down.
    pub follows_outage: bool,
}

/// What should happen to one instance's addresses.
#[derive(Clone, Debug)]
enum Choice {
    Remove,
    /// Leave them as they are, for this reason and at most until then.
    Hold(Reason, Option<Instant>),
    Publish,
}

/// Chooses the desired set for one job.
pub fn decide(chooser: &Chooser<'_>) -> Decision {
    let (set, mut decision) = chooser.each_address();
    let good = chooser.count_good(&set);
    let needed = chooser.policy.min_up.of(chooser.instances);

    if good >= needed {
        let kept = chooser.kept_beside(&set);
        let addresses = Vec::from_iter(kept.iter().map(|(address, _)| address.clone()));
        decision.desired = Some(union(&set, &addresses).into());
        decision.held.extend(kept);
    } else {
        let (desired, guard) = chooser.below_min_up(&set, &decision.held, good, needed);
        decision.desired = desired.and_then(|desired| chooser.without_lost(desired, &set)).map(Into::into);
        decision.guard = Some(guard);
    }

    if let Some(backup) = &chooser.policy.backup {
        backup.limit(chooser.instances, &set, chooser.incumbents, &mut decision);
    }
    let mut reasons = decision.held.iter().map(|(_, reason)| reason);
    // Without another guard, the first hold that handlers are told about becomes the guard.
    decision.guard = decision.guard.or_else(|| reasons.find(|reason| !reason.guard().is_empty()).cloned());
    decision
}

/// `withdraw_self`: the published set without the addresses of `me`, if it has any and enough good ones remain.
pub fn withdrawal(chooser: &Chooser<'_>, me: &str) -> Option<Addresses> {
    let own = chooser.instances.iter().find(|instance| *instance.node == *me);
    let is_own = |it: &Address| *it.node == *me || own.is_some_and(|own| own.addrs.contains(&it.addr));
    let published = chooser.published?;
    let rest: Addresses = published.iter().filter(|address| !is_own(address)).cloned().collect();
    let is_enough =
        !rest.is_empty() && chooser.count_good(&rest) >= chooser.policy.min_up.of(chooser.instances);

    let removes_any = rest.len() < published.len();
    if removes_any && is_enough && chooser.last_ipv4(&rest).is_empty() { Some(rest) } else { None }
}

impl Chooser<'_> {
    /// Returns the set before min_up, and a decision that so far lists only the held addresses.
    fn each_address(&self) -> (Vec<Address>, Decision) {
        let (mut set, mut decision) = (Vec::new(), Decision::default());
        for (address, instance, choice) in choices(self.instances, &|instance| self.choose(instance)) {
            match choice {
                Choice::Publish => set.push(address),
                Choice::Remove => {}
                Choice::Hold(reason, until) => {
                    // Case `unknown-set`: if the published set is unknown, it is taken to have every server that was up.
                    let stays =
                        self.published.map_or(instance.app == AppState::Up, |it| contains(it, address.addr));
                    if stays {
                        set.push(address.clone());
                    }
                    if stays || instance.member.is_running() {
                        decision.held.push((address, reason));
                    }
                    decision.until = earliest([decision.until, until]);
                }
            }
        }
        (set, decision)
    }

    fn choose(&self, instance: &Instance) -> Choice {
        match (instance.member, instance.effective()) {
            _ if instance.fault.is_some() => Choice::Remove,
            (State::Alive | State::Suspect, AppState::Up) => self.choose_up(instance),
            (State::Alive | State::Suspect, AppState::Unknown) if instance.untried.is_some() => {
                self.choose_untried(instance)
            }
            (State::Alive | State::Suspect, AppState::Unknown) => {
                Choice::Hold(Reason::NoResultYet { node: instance.node.clone() }, None)
            }
            // Case `quick-turn`: the only published server stays in a quick turn, and hands its visitors over.
            (_, AppState::Maint) if instance.keeps_place(KeptPlace::Stays) => {
                Choice::Hold(Reason::QuickTurn { node: instance.node.clone() }, None)
            }
            (State::Dead, AppState::Up | AppState::Unknown) => self.choose_failed(instance),
            _ => Choice::Remove,
        }
    }

    fn choose_up(&self, instance: &Instance) -> Choice {
        let node = instance.node.clone();
        // If the published set is unknown, holding the address back might remove it.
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
        // Case `hold-behind`: a member with an old copy waits until it has had time to notice that itself.
        let informed_at = instance.is_behind.then(|| instance.since + copies::LEARNING_TIME);

        let until = stable_at.max(informed_at);
        // `None` is less than any time, so a server with nothing to wait for is published too.
        if until <= Some(self.now) || self.has_free_place() {
            return Choice::Publish;
        }
        Choice::Hold(if flaps > 0 { Reason::Flaps { node } } else { Reason::JustBack { node } }, until)
    }

    /// Case `hold-flaps-last`: flaps count only while enough other servers are published.
    fn flaps_of(&self, instance: &Instance) -> u32 {
        let published = self.published.unwrap_or_default();
        let stays = |other: &Instance| self.counts_as_up(other) && other.is_in(published);
        let is_spare = || can_do_without(instance, self.instances, self.policy, &stays);
        if instance.absences.flaps > 0 && is_spare() { instance.absences.flaps } else { 0 }
    }

    /// Case `hold-up-last`: whether there is a free place in DNS, so that a returning server need not wait. There is one if
    /// no published server stays, or fewer than `publish_max` do.
    fn has_free_place(&self) -> bool {
        let stays = |it: &&Instance| {
            it.is_in(self.published.unwrap_or_default())
                && (it.is_good() || !matches!(self.choose(it), Choice::Remove))
        };
        let places = self.policy.backup.as_ref().map_or(1, |it| it.publish_max);
        self.instances.iter().filter(stays).take(places).count() < places
    }

    /// The choice for a failed member. It is removed only after `node_down_after`, and only if its app does not answer
    /// either.
    fn choose_failed(&self, instance: &Instance) -> Choice {
        let (node, down_at) = (instance.node.clone(), instance.since + self.node_down_after);
        match instance.probe {
            Probe::Answered if instance.serves_unchecked() && self.recalled.contains(&instance.node) => {
                Choice::Publish
            }
            Probe::Answered => Choice::Hold(Reason::StillServes { node }, None),
            _ if down_at > self.now => Choice::Hold(Reason::JustFailed { node }, Some(down_at)),
            Probe::Pending => Choice::Hold(Reason::NotTried { node }, None),
            Probe::Failed => Choice::Remove,
        }
    }

    /// Case `untried-verify`: a server that cannot start its checks stays while it answers. Only its checks can add it.
    fn choose_untried(&self, instance: &Instance) -> Choice {
        let is_published = self.published.is_some_and(|set| instance.is_in(set));
        if !is_published || instance.probe == Probe::Failed {
            return Choice::Remove;
        }

        let node = instance.node.clone();
        let reason = match instance.untried {
            Some(Untried::Dropped) => Reason::Dropped { node },
            Some(Untried::TagsMissing) => Reason::TagsMissing { node },
            Some(Untried::NoResources) | None => Reason::Untried { node },
        };
        Choice::Hold(reason, None)
    }

    /// Whether the instance counts for `min_up`: it is alive and up, or has no checks but still answers.
    pub(super) fn counts_as_up(&self, instance: &Instance) -> bool {
        instance.is_good() || instance.serves_unchecked()
    }

    fn count_good(&self, set: &[Address]) -> usize {
        self.instances.iter().filter(|instance| self.counts_as_up(instance) && instance.is_in(set)).count()
    }

    /// The published addresses of failed servers that stay although `set` satisfies min_up.
    fn kept_beside(&self, set: &[Address]) -> Vec<(Address, Reason)> {
        let mut kept = Vec::new();
        for address in self.last_ipv4(set) {
            kept.push((address.clone(), Reason::LastIpv4 { node: address.node }));
        }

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
        let has_ipv4 = |it: &Instance| it.addrs.iter().any(|addr| addr.is_ipv4() && contains(set, *addr));
        let keeps = matches!(self.policy.all_down, AllDown::Best | AllDown::Keep | AllDown::All)
            && self.policy.backup.is_none()
            && self.policy.min_up != MinUp::Count(0);
        if !keeps || self.instances.iter().any(|it| has_ipv4(it) && self.counts_as_up(it)) {
            return Vec::new();
        }
        // A server that has the turn counts too, because one that is down gets its turn even if it is the last with IPv4.
        let candidates = self.addresses_of(&|it| it.is_in_service() || it.has_turn);
        let mut kept = addresses::difference(&candidates, set);
        kept.retain(|it| it.addr.is_ipv4() && self.published.is_none_or(|old| contains(old, it.addr)));
        kept
    }

    /// The min_up rule: `all_down` says what to publish when too few instances are good.
    fn below_min_up(
        &self,
        set: &[Address],
        held: &[(Address, Reason)],
        good: usize,
        needed: usize,
    ) -> (Option<Vec<Address>>, Reason) {
        // Keeping an unknown or empty set would mean removing addresses, so then there is no run.
        let keep = |more: &[Address]| match self.published.map(|published| union(more, published)) {
            Some(kept) if !kept.is_empty() => (Some(kept), Reason::KeepLast { good, needed }),
            _ => (None, Reason::NothingToKeep { good, needed }),
        };
        // Case `min-up-undecided`: `all_down` waits for a server that may be good in seconds, as after a restart of
        // picored. That is true of every hold except these four, which can last for long.
        let undecided = held.iter().any(|(_, reason)| {
            !matches!(
                reason,
                Reason::StillServes { .. }
                    | Reason::Untried { .. }
                    | Reason::Dropped { .. }
                    | Reason::TagsMissing { .. }
            )
        });
        let all = self.addresses_of(&|server| server.is_in_service() && !server.has_lost_address());
        match &self.policy.all_down {
            AllDown::All if !undecided && !all.is_empty() => {
                (Some(union(&all, self.published.unwrap_or_default())), Reason::MinUp { good, needed })
            }
            AllDown::Best => match self.best_rank().filter(|_| good == 0 && !undecided) {
                Some(set) => (Some(set), Reason::BestRank),
                None => keep(set),
            },
            AllDown::Keep | AllDown::All => keep(set),
            AllDown::Empty | AllDown::Fallback(_) if undecided => keep(&[]),
            AllDown::Empty => (Some(Vec::new()), Reason::MinUp { good, needed }),
            AllDown::Fallback(list) => {
                let list = list.iter().map(|&addr| Address { addr, node: "".into() });
                (Some(sorted(list.collect())), Reason::Fallback { good, needed })
            }
        }
    }

    /// Returns `set` without the addresses that their servers have lost, or `None` if there must be no run.
    ///
    /// Somebody else may have a lost address by now, so no run writes it. That holds even if it counts as published,
    /// because after overlapping runs that is only a guess. But the server may only be behind a firewall. So a run that
    /// would just remove the address, and add no other, is not made. An address in `chosen` has a new owner, and is not
    /// lost.
    fn without_lost(&self, set: Vec<Address>, chosen: &[Address]) -> Option<Vec<Address>> {
        let lost = addresses::difference(&self.addresses_of(&Instance::has_lost_address), chosen);
        let rest = addresses::difference(&set, &lost);
        let adds = !addresses::difference(&rest, self.published.unwrap_or_default()).is_empty();
        if rest.len() == set.len() || adds { Some(rest) } else { None }
    }

    /// The sorted addresses of the instances for which `counts` is true.
    fn addresses_of(&self, counts: &dyn Fn(&Instance) -> bool) -> Vec<Address> {
        let choose = |it: &Instance| if counts(it) { Choice::Publish } else { Choice::Remove };
        let all = choices(self.instances, &choose).into_iter();
        all.filter(|(_, instance, _)| counts(instance)).map(|(address, ..)| address).collect()
    }
}

impl MinUp {
    /// The number of good instances needed. A percentage needs at least one, even if all are in maintenance.
    pub fn of(self, instances: &[Instance]) -> usize {
        match self {
            Self::Count(count) => usize::try_from(count).unwrap_or(usize::MAX),
            Self::Percent(percent) => {
                let known = instances.iter().filter(|instance| instance.is_in_service()).count();
                (known * usize::from(percent)).div_ceil(100).max(1)
            }
        }
    }
}

/// One choice for each address, sorted.
///
/// Case `shared-address`: of several members with one address, as after a rename, a running one decides. Among those, the
/// choice wins that is most in favour of publishing.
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

//! Computes the desired set of one app: the verify and hold rules for each address, then min_up and backup for the whole set.
//!
//! Below `min_up` nothing is removed, not even the address of a node that left, unless `all_down` says otherwise.

use core::time::Duration;

use super::addresses::{self, Address, Addresses, contains, has_instance, sorted, union};
use super::site::can_do_without;
use super::verify::LastProbe;
use super::{AllDown, AppPolicy, Decision, MinUp, Reason, copies};
use crate::check::AppState;
use crate::membership::State;
use crate::time::{Instant, earliest, flap};
pub use crate::view::Probe;
use crate::view::{Instance, Rank, Verdict};

/// Everything that a decision depends on.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    pub now: Instant,
    pub instances: &'a [Instance],
    /// The addresses that may be published now; `None` if unknown.
    pub published: Option<&'a [Address]>,
    /// What the whole cluster knows as published. The backup rule leaves these servers in place if it can.
    pub incumbents: &'a [Address],
    pub policy: &'a AppPolicy,
    pub node_down_after: Duration,
    /// Otherwise a server that seems dead may only be on the other side of a split.
    pub has_majority: bool,
    /// The result of probing a failed member's public endpoint.
    pub probe: &'a dyn Fn(&Instance) -> Probe,
}

impl Probe {
    pub fn of(last: Option<LastProbe>) -> Self {
        last.map_or(Self::Pending, |last| if last.answered { Self::Answered } else { Self::Failed })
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

pub fn decide(facts: &Facts<'_>) -> Decision {
    let (set, mut decision) = facts.each_address();
    let (good, needed) = (facts.count_good(&set), facts.policy.min_up.of(facts.instances));
    (decision.desired, decision.guard) = if good >= needed {
        let kept = facts.last_ipv4(&set);
        decision.held.extend(kept.iter().map(|it| (it.clone(), Reason::LastIpv4 { node: it.node.clone() })));
        (Some(union(&union(&set, &kept), &facts.sharing_outage()).into()), None)
    } else {
        let (desired, guard) = facts.below_min_up(&set, &decision.held, good, needed);
        (desired.map(Into::into), Some(guard))
    };
    if let Some(backup) = &facts.policy.backup {
        backup.limit(facts.instances, &set, facts.incumbents, &mut decision);
    }
    let mut reasons = decision.held.iter().map(|(_, reason)| reason);
    decision.guard = decision.guard.or_else(|| reasons.find(|reason| !reason.guard().is_empty()).cloned());
    decision
}

/// `withdraw_self`: the published set without the addresses of `me`, if it has any and enough good ones remain.
pub fn withdrawal(facts: &Facts<'_>, me: &str) -> Option<Addresses> {
    let own = facts.instances.iter().find(|instance| *instance.node == *me);
    let is_own = |it: &Address| *it.node == *me || own.is_some_and(|own| own.addrs.contains(&it.addr));
    let published = facts.published?;
    let rest: Addresses = published.iter().filter(|address| !is_own(address)).cloned().collect();
    let is_enough = !rest.is_empty() && facts.count_good(&rest) >= facts.policy.min_up.of(facts.instances);
    (rest.len() < published.len() && is_enough && facts.last_ipv4(&rest).is_empty()).then_some(rest)
}

impl Facts<'_> {
    /// Returns the set before min_up, and a decision that so far lists only the held addresses.
    fn each_address(&self) -> (Vec<Address>, Decision) {
        let (mut set, mut decision) = (Vec::new(), Decision::default());
        for (address, instance, choice) in choices(self.instances, &|instance| self.choose(instance)) {
            match choice {
                Choice::Publish => set.push(address),
                Choice::Remove => {}
                Choice::Hold(reason, until) => {
                    // If the published set is unknown, assume that it has every server that was up.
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
            (State::Alive | State::Suspect, AppState::Unknown) if instance.untried => {
                self.choose_untried(instance)
            }
            (State::Alive | State::Suspect, AppState::Unknown) => {
                Choice::Hold(Reason::NoResultYet { node: instance.node.clone() }, None)
            }
            (State::Dead, AppState::Up | AppState::Unknown) => self.choose_failed(instance),
            _ => Choice::Remove,
        }
    }

    /// A member that has returned is added only after `hold_up`. A suspect is not added at all, because another node may
    /// have found it silent.
    fn choose_up(&self, instance: &Instance) -> Choice {
        // If the published set is unknown, holding the address back might remove it.
        let is_published =
            self.published.is_none_or(|set| instance.addrs.iter().all(|addr| contains(set, *addr)));
        let flaps = self.flaps_of(instance);
        let held_until = instance.absences.returned.map(|at| at + flap::hold(self.policy.hold_up, flaps));
        // A server with an old copy may not know that yet.
        let learns_until = instance.is_behind.then(|| instance.since + copies::LEARNING_TIME);
        let held_until = held_until.max(learns_until).filter(|&at| at > self.now);
        let node = instance.node.clone();
        match instance.member {
            _ if is_published => Choice::Publish,
            State::Suspect => Choice::Hold(Reason::Suspected { node }, None),
            _ if held_until.is_some() && !self.has_free_place() => Choice::Hold(
                if flaps > 0 { Reason::Flaps { node } } else { Reason::JustBack { node } },
                held_until,
            ),
            _ => Choice::Publish,
        }
    }

    /// Flaps count only while enough other servers are published. Otherwise an unstable one is better than none.
    fn flaps_of(&self, instance: &Instance) -> u32 {
        let published = self.published.unwrap_or_default();
        let stays = |other: &Instance| self.is_good(other) && has_instance(published, other);
        let is_spare = || can_do_without(instance, self.instances, self.policy, &stays);
        if instance.absences.flaps > 0 && is_spare() { instance.absences.flaps } else { 0 }
    }

    /// Whether no published server stays, or fewer than `publish_max`. Waiting would then leave a place empty, or fill it
    /// only for seconds.
    fn has_free_place(&self) -> bool {
        let stays = |it: &&Instance| {
            has_instance(self.published.unwrap_or_default(), it)
                && (it.is_good() || !matches!(self.choose(it), Choice::Remove))
        };
        let places = self.policy.backup.as_ref().map_or(1, |it| it.publish_max);
        self.instances.iter().filter(stays).take(places).count() < places
    }

    /// A failed member is removed only after `node_down_after`, and only if its app does not answer either.
    fn choose_failed(&self, instance: &Instance) -> Choice {
        let (node, down_at) = (instance.node.clone(), instance.since + self.node_down_after);
        match (self.probe)(instance) {
            Probe::Answered if instance.may_return => Choice::Publish,
            Probe::Answered => Choice::Hold(Reason::StillServes { node }, None),
            _ if down_at > self.now => Choice::Hold(Reason::JustFailed { node }, Some(down_at)),
            Probe::Pending => Choice::Hold(Reason::NotTried { node }, None),
            Probe::Failed => Choice::Remove,
        }
    }

    /// An instance whose check cannot be started stays while it answers. Only its checks can add it.
    fn choose_untried(&self, instance: &Instance) -> Choice {
        let is_published = self.published.is_some_and(|set| has_instance(set, instance));
        match is_published && (self.probe)(instance) != Probe::Failed {
            true if instance.has_dropped => {
                Choice::Hold(Reason::Dropped { node: instance.node.clone() }, None)
            }
            true => Choice::Hold(Reason::Untried { node: instance.node.clone() }, None),
            false => Choice::Remove,
        }
    }

    /// Whether it counts for `min_up`: alive and up, or without checks but still answering.
    fn is_good(&self, instance: &Instance) -> bool {
        instance.is_good() || (instance.may_still_serve() && (self.probe)(instance) == Probe::Answered)
    }

    fn count_good(&self, set: &[Address]) -> usize {
        self.instances.iter().filter(|instance| self.is_good(instance) && has_instance(set, instance)).count()
    }

    /// The published IPv4 addresses that stay beside `set`, because its good servers have only IPv6. Resolvers keep an
    /// answer without A records for the zone's negative TTL, often an hour.
    fn last_ipv4(&self, set: &[Address]) -> Vec<Address> {
        let has_ipv4 = |it: &Instance| it.addrs.iter().any(|addr| addr.is_ipv4() && contains(set, *addr));
        let keeps = matches!(self.policy.all_down, AllDown::Best | AllDown::Keep | AllDown::All)
            && self.policy.backup.is_none()
            && self.policy.min_up != MinUp::Count(0);
        if !keeps || self.instances.iter().any(|it| has_ipv4(it) && self.is_good(it)) {
            return Vec::new();
        }
        // A server that is down gets its turn even if it is the last.
        let candidates = self.addresses_of(&|it| it.is_in_service() || it.has_turn);
        let mut kept = addresses::difference(&candidates, set);
        kept.retain(|it| it.addr.is_ipv4() && self.published.is_none_or(|old| contains(old, it.addr)));
        kept
    }

    /// The published addresses that stay because the servers notice a shared outage seconds apart. At its beginning, all
    /// that are still up have failed their last check. At its end, some pass again and are about to end their hold.
    fn sharing_outage(&self) -> Vec<Address> {
        let mut good = self.instances.iter().filter(|instance| self.is_good(instance)).peekable();
        let is_beginning = good.peek().is_some() && good.all(Instance::is_beginning_to_fail);
        let stays = |instance: &Instance| match instance.verdict() {
            Verdict::Recovered | Verdict::Flapping => true,
            Verdict::Failing => is_beginning,
            _ => false,
        };
        if self.policy.all_down != AllDown::Best || !self.instances.iter().any(stays) {
            return Vec::new();
        }

        let mut staying = self.addresses_of(&stays);
        staying.retain(|address| contains(self.published.unwrap_or_default(), address.addr));
        staying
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
        // A held instance may turn out to be good within seconds, for example after a restart of its picored.
        let undecided = held.iter().any(|(_, reason)| {
            !matches!(reason, Reason::StillServes { .. } | Reason::Untried { .. } | Reason::Dropped { .. })
        });
        let all = self.addresses_of(&Instance::is_in_service);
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

    /// The last step of the ranking: while no server is up, all of the best rank are published. They usually share a
    /// fault, and the one that has noticed it last could not carry all visitors afterwards. Returns `None` if that
    /// changes nothing.
    fn best_rank(&self) -> Option<Vec<Address>> {
        let published = self.published?;
        let rank = |instance: &Instance| instance.verdict().rank();
        let inside = || self.instances.iter().filter(|instance| has_instance(published, instance));

        let verdict = match self.instances.iter().map(rank).min()? {
            // A server that min_up has kept in its maintenance may still serve.
            _ if inside().any(Instance::may_serve_though_excluded) => return None,
            Rank::Failing => Verdict::Failing,
            // So may one that is not heard.
            Rank::Dead
                if inside().next().is_some()
                    && inside().all(|instance| instance.verdict() == Verdict::Down) =>
            {
                Verdict::Down
            }
            _ => return None,
        };

        let is_best = |instance: &&Instance| instance.verdict() == verdict && instance.app == AppState::Down;
        let mut best = Vec::from_iter(self.instances.iter().filter(is_best));
        let candidates = best.len();
        if best.iter().any(|instance| !instance.is_behind) {
            best.retain(|instance| !instance.is_behind || has_instance(published, instance));
        }
        let has_all_best = best.len() == candidates && self.policy.backup.is_none();

        // A server in maintenance may be the first that is repaired. One that hangs may wait for the same database
        // for which the others give errors, but is never preferred to one of them.
        let stays =
            |worse: &Instance| rank(worse) == Rank::Excluded || (worse.may_only_hang() && has_all_best);
        let goes = |worse: &&Instance| {
            rank(worse) > verdict.rank()
                && !stays(worse)
                && (self.has_majority || worse.member.is_running())
                && can_do_without(worse, self.instances, self.policy, &|other| best.contains(&other))
        };

        let gone = sorted(self.instances.iter().filter(goes).flat_map(addresses::of).collect());
        let added = sorted(best.iter().copied().flat_map(addresses::of).collect());
        let set = union(&added, &addresses::difference(published, &gone));
        (set != published).then_some(set)
    }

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

/// One choice for each address, sorted. Several members may have the same address, for example after a rename. Then a
/// running member wins over a failed one, and after that the choice that is most in favour of publishing.
fn choices<'a>(
    instances: &'a [Instance],
    choose: &dyn Fn(&Instance) -> Choice,
) -> Vec<(Address, &'a Instance, Choice)> {
    let mut all = Vec::new();
    for instance in instances {
        let choice = choose(instance);
        all.extend(addresses::of(instance).map(|address| (address, instance, choice.clone())));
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

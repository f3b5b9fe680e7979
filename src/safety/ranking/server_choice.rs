//! The first part of the choice of addresses: judges each server by itself. It is published, removed, or *held*: left as it
//! is, whether in DNS or not. For example, a failed member is held while its app still answers, and a returned one until
//! `hold_up` has passed. `choice.rs` then judges the set as a whole.
//!
//! A server is *untried* if its node runs but supplies no check results. Like a failed member, it is judged by this
//! node's `probe` of its public address.

use super::choice::Chooser;
use super::instance::{Instance, Probe, Untried};
use super::need::can_do_without;
use super::tags::KeptPlace;
use crate::check::AppState;
use crate::membership::State;
use crate::safety::addresses::{Address, contains};
use crate::safety::{Decision, Reason, copies};
use crate::time::{Instant, earliest, flap};

/// What should happen to one instance's addresses.
#[derive(Clone, Debug)]
enum Choice {
    Remove,
    /// Leave them as they are, for this reason and at most until then.
    Hold(Reason, Option<Instant>),
    Publish,
}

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
            (State::Alive | State::Suspect, AppState::Up) => self.choose_up(instance),
            (State::Alive | State::Suspect, AppState::Unknown) if instance.untried.is_some() => {
                self.choose_untried(instance)
            }
            // Case `doubt-pending`: keeping a server that is in doubt could add it again, so it goes if its probe fails.
            (State::Alive | State::Suspect, AppState::Unknown)
                if instance.is_in_doubt && instance.probe == Probe::Failed =>
            {
                Choice::Remove
            }
            (State::Alive | State::Suspect, AppState::Unknown) => {
                Choice::Hold(Reason::NoResultYet { node: instance.node.clone() }, None)
            }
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
        let informed_at = instance.is_behind.then(|| instance.since + copies::LEARNING_TIME);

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
        let is_spare = || can_do_without(instance, self.instances, self.policy, &stays);
        if instance.absences.flaps > 0 && is_spare() { instance.absences.flaps } else { 0 }
    }

    /// Case `hold-up-last`: whether there is a free place in DNS, so that a returning server need not wait. There is one if
    /// no published server stays, or fewer than `publish_max` do.
    fn has_free_place(&self) -> bool {
        let stays = |server: &&Instance| {
            server.is_in(self.published.unwrap_or_default())
                && (server.is_good() || !matches!(self.choose(server), Choice::Remove))
        };
        let places = self.policy.backup.as_ref().map_or(1, |backup| backup.publish_max);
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

//! The witness and quorum rules: they decide whether this node's side of the cluster may act.
//!
//! A majority of the voters (`voters/`) may act at once. A half must wait for `half_delay`, and a minority for
//! `minority_delay`, if that is set. Then enough *witnesses* must answer: endpoints that show that this node is not cut
//! off. A half also needs the missing nodes to have stopped serving.
//!
//! A pair has a shortcut. If the deadtime rule has found the other server, the *partner*, silent, this node acts without
//! waiting for `half_delay`. If that rule's probes show that the partner still serves, this node does not act.

use super::ranking::Probe;
use super::voters::Votes;
use super::{Config, Reason};
use crate::time::Instant;

/// Whether this node may act, or why not.
type MayAct = Result<(), Reason>;

/// The evidence that a node needs to act without a majority.
#[derive(Clone, Copy)]
pub struct ProbeResults<'a> {
    /// Returns how many witnesses have answered since the given time.
    pub witnesses: &'a dyn Fn(Instant) -> usize,
    /// The number of witnesses that could not be probed or have no result yet.
    pub untried: usize,
    /// Returns whether a missing node still serves.
    pub tried: &'a dyn Fn(&str) -> Probe,
    pub partner: Option<Partner>,
}

/// What the deadtime rule has found out about the only other voter: whether its apps still answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partner {
    Serves,
    Silent,
}

/// Tracks how long the majority has been missing.
#[derive(Debug, Default)]
pub struct Quorum {
    /// The current case and when it began.
    lost: Option<(Case, Instant)>,
    /// When the delay is over.
    due: Option<Instant>,
}

/// The share of the voters that is alive, while there is no majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Case {
    Half,
    Minority,
}

impl Quorum {
    /// Applies both rules. Also starts or resets the delay.
    pub fn check(&mut self, now: Instant, config: &Config, votes: &Votes, probes: &ProbeResults) -> MayAct {
        // The deadtime rule has newer evidence than the probes of this one.
        match (self.check_votes(now, config, votes, probes), probes.partner, votes.missing.first()) {
            // Silent witnesses outweigh a silent partner, because this node may have lost its own network since.
            (Err(reason @ Reason::WitnessSilent { .. }), ..) => Err(reason),
            (Err(_), Some(Partner::Silent), _) => Ok(()),
            (Ok(()), Some(Partner::Serves), Some(node)) if config.quorum => {
                Err(Reason::MissingServes { node: node.clone() })
            }
            (found, ..) => found,
        }
    }

    fn check_votes(&mut self, now: Instant, config: &Config, votes: &Votes, probes: &ProbeResults) -> MayAct {
        self.due = None;
        let is_enough = !config.quorum || votes.has_majority();
        // Any majority resets the delay, even one that needs suspects. If it is lost again, other servers may be missing.
        self.lost = self.lost.filter(|_| !is_enough);
        if config.quorum && depends_on_suspects(votes) {
            let (alive, suspects, voters) = (votes.alive, votes.suspects, votes.servers());
            return Err(Reason::Suspecting { alive, suspects, voters });
        }
        if is_enough {
            return Ok(());
        }
        let case = if votes.is_half() { Case::Half } else { Case::Minority };
        let since = match self.lost {
            Some((before, since)) if before == case => since,
            _ => now,
        };
        self.lost = Some((case, since));
        let (alive, voters, missing) = (votes.alive, votes.servers(), votes.missing_text());
        let delay = if votes.is_half() { Some(config.half_delay) } else { config.minority_delay };
        let Some(delay) = delay else {
            if votes.awaits_new_servers() {
                return Err(Reason::NewCluster { missing });
            }
            return Err(Reason::Minority { alive, voters, missing });
        };
        if config.witness.is_empty() {
            return Err(Reason::NoWitness { alive, voters, missing });
        }
        self.due = Some(since + delay).filter(|&at| at > now);
        if self.due.is_some() {
            return Err(Reason::Waiting { alive, voters, missing });
        }
        check_witnesses(config, probes, since, missing)?;
        if case == Case::Half { check_other_half(votes, probes) } else { Ok(()) }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// Returns when the majority was lost, or `None` if there is one or the rule is off.
    pub fn lost_since(&self) -> Option<Instant> {
        self.lost.map(|(_, since)| since)
    }
}

/// Whether `withdraw_self` may remove this node's addresses. The loss of quorum must be definite. The half with the
/// lowest name never withdraws, whether or not the other half answers.
pub fn may_withdraw(found: &MayAct, votes: &Votes) -> bool {
    found.as_ref().is_err_and(Reason::is_no_quorum) && votes.may_withdraw()
}

/// Whether this side has its majority, or its half, only if suspected members are counted.
fn depends_on_suspects(votes: &Votes) -> bool {
    // Suspects must not complete a half either. A server can count twice, by name and by an address that never
    // answered, and then an apparent half is a minority.
    if votes.is_half() {
        votes.suspects > 0
    } else {
        votes.has_majority() && !votes.has_unsuspected_majority()
    }
}

/// The witness rule. Answers from before `since` do not count, because this node may have lost its own uplink then.
fn check_witnesses(config: &Config, probes: &ProbeResults, since: Instant, missing: Box<str>) -> MayAct {
    let (answered, needed) = ((probes.witnesses)(since), config.witness_min);
    if answered < needed && answered + probes.untried >= needed {
        return Err(Reason::WitnessNotTried { answered, needed, missing });
    }
    if answered < needed {
        return Err(Reason::WitnessSilent { answered, needed, missing });
    }
    Ok(())
}

/// Requires that no missing node still serves, because the other half might then be acting too.
fn check_other_half(votes: &Votes, probes: &ProbeResults) -> MayAct {
    let mut waiting = Ok(());
    for node in &votes.missing {
        match (probes.tried)(node) {
            Probe::Answered => return Err(Reason::MissingServes { node: node.clone() }),
            Probe::Pending => waiting = Err(Reason::MissingNotTried { node: node.clone() }),
            Probe::Failed => {}
        }
    }
    waiting
}

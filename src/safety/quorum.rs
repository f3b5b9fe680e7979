//! The witness and quorum rules: they decide whether this node's side of the cluster may act.
//!
//! A majority of the voters (`voters/`) may act at once. A half must wait for `half_delay`, and a minority for
//! `minority_delay`, if that is set. Then enough *witnesses* must answer: endpoints that show that this node is not cut
//! off. A half also needs the missing nodes to have stopped serving.
//!
//! A pair has a shortcut. If the deadtime rule has found the other server, the partner, silent, this node acts without
//! waiting for `half_delay`. If that rule's probes show that the partner still serves, this node does not act.
//!
//! A node that may not act can still *repair* DNS in small steps (`delivery/job/minority.rs`), if a witness answers.

use core::time::Duration;

use super::ranking::Probe;
use super::voters::Votes;
use super::{Config, Reason};
use crate::time::Instant;

/// The time in which a living majority would have changed DNS.
pub const QUIET_TIME: Duration = Duration::from_mins(1);

/// Whether this node may act, or why not.
type MayAct = Result<(), Reason>;

/// The evidence that a node needs to act without a majority.
#[derive(Clone, Copy)]
pub struct ProbeResults<'a> {
    /// Returns how many witnesses have answered since the given time.
    pub witnesses: &'a dyn Fn(Instant) -> usize,
    /// The number of witnesses that could not be probed or have no result yet.
    pub untried: usize,
    /// Returns the result of probing a missing node's apps at their public addresses, which shows whether it still
    /// serves.
    pub tried: &'a dyn Fn(&str) -> Probe,
    /// In a pair: what the deadtime rule has found out about the other server, if anything.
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
    /// While there is no majority: whether a half or a minority is alive, and since when.
    lost: Option<(Case, Instant)>,
    /// When `half_delay` or `minority_delay` ends, while one of them is running.
    due: Option<Instant>,
    /// Since when the unsuspected voters have been no majority.
    doubted_since: Option<Instant>,
    /// See [`Quorum::repairs_from`].
    repairs_from: Option<Instant>,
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
        let found = self.check_with_partner(now, config, votes, probes);

        self.doubted_since =
            if votes.has_unsuspected_majority() { None } else { self.doubted_since.or(Some(now)) };
        let may_repair = config.minority_repairs
            && matches!(found, Err(Reason::Minority { .. } | Reason::MissingServes { .. }))
            && self.lost_since().is_some_and(|since| (probes.witnesses)(since) >= config.witness_min);
        let waited_from = self.doubted_since.filter(|_| may_repair);
        self.repairs_from = waited_from.map(|since| since + config.node_down_after + QUIET_TIME);
        found
    }

    /// From when this node may repair DNS without a quorum. `None` if it has one, or if too few witnesses answer.
    pub fn repairs_from(&self) -> Option<Instant> {
        self.repairs_from
    }

    fn check_with_partner(
        &mut self,
        now: Instant,
        config: &Config,
        votes: &Votes,
        probes: &ProbeResults,
    ) -> MayAct {
        // In a pair, the deadtime rule's finding about the partner overrides the result of the votes, because it is
        // newer.
        match (self.check_votes(now, config, votes, probes), probes.partner, votes.missing.first()) {
            // If too few witnesses answer, the partner's silence proves nothing: this node may have lost its own
            // network.
            (Err(reason @ Reason::WitnessSilent { .. }), ..) => Err(reason),
            // The partner is silent, so this node acts without waiting.
            (Err(_), Some(Partner::Silent), _) => Ok(()),
            // The votes would let this node act, but the missing partner still serves, and may be acting too.
            (Ok(()), Some(Partner::Serves), Some(node)) if config.quorum => {
                Err(Reason::MissingServes { node: node.clone() })
            }
            (found, ..) => found,
        }
    }

    /// Decides by the votes, the delays and the witnesses, without the shortcut for a pair.
    fn check_votes(&mut self, now: Instant, config: &Config, votes: &Votes, probes: &ProbeResults) -> MayAct {
        self.due = None;
        let is_enough = !config.quorum || votes.has_majority();
        // Any majority resets the delay, even one that depends on suspects. If the majority is then lost again,
        // different servers may be missing, and the delay must run in full for them.
        self.lost = self.lost.filter(|_| !is_enough);
        if config.quorum && depends_on_suspects(votes) {
            let (alive, suspects, voters) = (votes.alive, votes.suspects, votes.servers());
            return Err(Reason::Suspecting { alive, suspects, voters });
        }
        if is_enough {
            return Ok(());
        }
        // There is no majority. The delay begins anew whenever a half becomes a minority, or the reverse.
        let case = if votes.is_half() { Case::Half } else { Case::Minority };
        let since = match self.lost {
            Some((before, since)) if before == case => since,
            _ => now,
        };
        self.lost = Some((case, since));
        let (alive, voters, missing) = (votes.alive, votes.servers(), votes.missing_text());
        // A minority without `minority_delay` never acts, and nobody acts without witnesses.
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
        // Wait for the delay, and then go by the probes.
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

/// Whether the setting `on_no_quorum: withdraw_self` may remove this node's addresses. `found` is the result of
/// [`Quorum::check`], and must say that the quorum is definitely lost. Of two halves, the one that has the voter whose
/// name sorts first never withdraws.
pub fn may_withdraw(found: &MayAct, votes: &Votes) -> bool {
    found.as_ref().is_err_and(Reason::is_no_quorum) && votes.may_withdraw()
}

/// Whether this side has its majority, or its half, only if suspected members are counted.
fn depends_on_suspects(votes: &Votes) -> bool {
    // A half counts only if none of its members is suspected. It is fragile anyway: one server can have two votes,
    // under its name and under an address that never answered, so what looks like a half may really be a minority.
    if votes.is_half() {
        votes.suspects > 0
    } else {
        votes.has_majority() && !votes.has_unsuspected_majority()
    }
}

/// The witness rule. Answers from before `since` do not count, because this node may have lost its own uplink then.
fn check_witnesses(config: &Config, probes: &ProbeResults, since: Instant, missing: Box<str>) -> MayAct {
    let (answered, needed) = ((probes.witnesses)(since), config.witness_min);
    // The witnesses that have no result yet could still make up the number.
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

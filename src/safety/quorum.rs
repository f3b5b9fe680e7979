//! Gates 3 and 4: whether this node's side of the cluster may act.

use super::verify::LastProbe;
use super::voters::Votes;
use super::{Config, Reason};
use crate::time::Instant;

/// What decides besides the votes.
#[derive(Clone, Copy)]
pub struct ProbeResults<'a> {
    /// How many witnesses answered since then.
    pub witnesses: &'a dyn Fn(Instant) -> usize,
    /// Witnesses that could not be asked, or are asked for the first time.
    pub untried: usize,
    /// How one that is missing answered; outer `None`: there is nothing to try there.
    pub tried: &'a dyn Fn(&str) -> Option<Option<LastProbe>>,
}

/// Since when there is no majority.
#[derive(Debug, Default)]
pub struct Quorum {
    /// With the case: exactly half, or less.
    lost: Option<(Case, Instant)>,
    /// When the delay is over.
    due: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Case {
    Half,
    Minority,
}

impl Quorum {
    /// The gate. Looks at the votes first, for its delays.
    pub fn check(
        &mut self,
        now: Instant,
        config: &Config,
        votes: &Votes,
        results: &ProbeResults<'_>,
    ) -> Result<(), Reason> {
        self.due = None;
        // Nor may those who are suspected make a half: where one server counts twice, under a name and an address that
        // never answered, that is less than half.
        let is_unsure = if votes.is_half() {
            votes.suspects > 0
        } else {
            votes.has_majority() && !votes.has_unsuspected_majority()
        };
        if config.quorum && is_unsure {
            let (alive, suspects, voters) = (votes.alive, votes.suspects, votes.voters);
            return Err(Reason::Suspecting { alive, suspects, voters });
        }
        if !config.quorum || votes.has_majority() {
            self.lost = None;
            return Ok(());
        }
        let case = if votes.is_half() { Case::Half } else { Case::Minority };
        let since = match self.lost {
            Some((before, since)) if before == case => since,
            _ => now,
        };
        self.lost = Some((case, since));
        let (alive, voters, missing) = (votes.alive, votes.voters, votes.missing_text());
        let Some(delay) = case.delay(config) else {
            return Err(Reason::Minority { alive, voters, missing });
        };
        if config.witness.is_empty() {
            return Err(Reason::NoWitness { alive, voters, missing });
        }
        self.due = Some(since + delay).filter(|&at| at > now);
        if self.due.is_some() {
            return Err(Reason::Waiting { alive, voters, missing });
        }
        check_witnesses(config, results, since, missing)?;
        if case == Case::Half { check_other_half(votes, results) } else { Ok(()) }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// Since when there is no majority; `None`: there is one, or none is needed.
    pub fn lost_since(&self) -> Option<Instant> {
        self.lost.map(|(_, since)| since)
    }
}

impl Case {
    fn delay(self, config: &Config) -> Option<core::time::Duration> {
        match self {
            Self::Half => Some(config.half_delay),
            Self::Minority => config.minority_delay,
        }
    }
}

/// `withdraw_self`: whether own addresses may be taken away. Not while the delay runs, or while it is not decided for
/// another cause, and of two halves not in the one with the smallest name, whether the other one answers or not: as
/// long as it is without quorum it stays as it is.
pub fn may_withdraw(found: &Result<(), Reason>, votes: &Votes) -> bool {
    found.as_ref().is_err_and(Reason::is_no_quorum) && votes.may_withdraw()
}

/// The witness rule. Answers from before `since` do not count, because this node may have lost its own uplink then.
fn check_witnesses(
    config: &Config,
    results: &ProbeResults<'_>,
    since: Instant,
    missing: Box<str>,
) -> Result<(), Reason> {
    let (answered, needed) = ((results.witnesses)(since), config.witness_min);
    if answered < needed && answered + results.untried >= needed {
        return Err(Reason::WitnessNotTried { answered, needed, missing });
    }
    if answered < needed {
        return Err(Reason::WitnessSilent { answered, needed, missing });
    }
    Ok(())
}

/// Of those that are missing none may serve on: it would be the other half.
fn check_other_half(votes: &Votes, results: &ProbeResults<'_>) -> Result<(), Reason> {
    let mut waiting = Ok(());
    for node in &votes.missing {
        match (results.tried)(node) {
            Some(Some(last)) if last.answered => return Err(Reason::MissingServes { node: node.clone() }),
            Some(None) => waiting = Err(Reason::MissingNotTried { node: node.clone() }),
            _ => {}
        }
    }
    waiting
}

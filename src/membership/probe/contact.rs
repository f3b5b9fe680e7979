//! Tells whether this node has been in contact with the cluster without a break. A node that returns from an outage
//! suspects healthy ones, so being suspected alone does not show that this node was away.

use core::time::Duration;

use crate::time::Instant;

/// After this many probe intervals without an ack or a nack, the contact is broken. A probe of a dead member still gets
/// the nacks of the relays.
const SILENT_INTERVALS: u32 = 3;
/// How long after a break the suspicions that it has caused may still arrive.
const AFTERMATH: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(super) struct Contact {
    /// The time without a break, from its first answer to its last.
    answers: Option<(Instant, Instant)>,
}

impl Contact {
    /// Records an ack or a nack, each of which shows that packets get through in both directions.
    pub fn handle_answer(&mut self, now: Instant, probe_interval: Duration) {
        let first = self.unbroken_since(now, probe_interval).unwrap_or(now);
        self.answers = Some((first, now));
    }

    pub fn is_steady(&self, now: Instant, probe_interval: Duration) -> bool {
        self.unbroken_since(now, probe_interval).is_some_and(|first| now.since(first) >= AFTERMATH)
    }

    fn unbroken_since(&self, now: Instant, probe_interval: Duration) -> Option<Instant> {
        let (first, last) = self.answers?;
        (now.since(last) <= probe_interval * SILENT_INTERVALS).then_some(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(3);

    #[test]
    fn a_break_counts_while_it_lasts_and_for_a_minute_afterwards() {
        let at = |secs| Instant::default() + Duration::from_secs(secs);
        let mut contact = Contact::default();
        assert!(!contact.is_steady(at(100), INTERVAL));

        for secs in (100..=160).step_by(6) {
            contact.handle_answer(at(secs), INTERVAL);
        }
        assert!(contact.is_steady(at(169), INTERVAL));
        assert!(!contact.is_steady(at(170), INTERVAL));

        for secs in (170..=230).step_by(3) {
            contact.handle_answer(at(secs), INTERVAL);
            assert_eq!(contact.is_steady(at(secs), INTERVAL), secs == 230);
        }
    }
}

//! The *lead* says how far the other servers are ahead of this one: their newest version, and how many are ahead. A server
//! remembers the lead that it saw while it was serving. It has missed a release if it was away, and the lead is now
//! greater.

use serde::{Deserialize, Serialize};

use super::numbering::STEP;
use super::version::{Peer, Version};
use super::{LEARNING_TIME, OwnCopy};
use crate::encoding::packed::packed;
use crate::time::Instant;

/// How far the other servers are ahead of this one. Two leads are compared field by field, in this order.
///
/// The state file stores a lead as an array of three numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(u64, u32, usize)", into = "(u64, u32, usize)")]
pub struct Lead {
    /// The newest release among the servers that are ahead.
    pub release: u64,
    /// The number of the newest [`super::Content`] among those servers, or 0 if they announce none. It rises with each
    /// change of the site's files or pages.
    pub content_number: u32,
    pub servers_ahead: usize,
}

/// A [`Lead`] that this server knew until it heard of a greater one.
#[derive(Clone, Copy)]
pub(super) struct EarlierLead {
    lead: Lead,
    replaced_at: Instant,
}

/// How far `peers` are ahead of `own`. Returns `None` unless some server is certainly ahead.
pub(super) fn lead(own: Version, peers: &[Peer]) -> Option<Lead> {
    let ahead = Vec::from_iter(peers.iter().map(|peer| peer.version).filter(|&other| own.is_behind(other)));
    let newest = ahead.iter().copied().reduce(Version::newest)?;
    let content_number = newest.content.map_or(0, |content| content.number);

    // An odd content number (`% STEP != 0`) stands for a change that was made while that server's picored did not run.
    // If only one server is ahead, and only by such a change, it may have been restored from a backup. Its content may
    // then really be older.
    let may_be_backup = ahead.len() == 1 && content_number % STEP != 0 && newest.release <= own.release;
    if may_be_backup {
        return None;
    }
    Some(Lead { release: newest.release, content_number, servers_ahead: ahead.len() })
}

impl OwnCopy {
    /// Remembers `lead` if it is greater than the known one. The lead that it replaces is kept for a short time too,
    /// see [`OwnCopy::lead_before`].
    pub(super) fn remember_lead(&mut self, now: Instant, lead: Lead) {
        if Some(lead) > self.known_lead {
            // If the lead grows several times in quick succession, keep the one from before the first of those changes.
            let earlier = self.lead_before(now).or(self.known_lead).unwrap_or_default();
            self.earlier_lead = Some(Box::new(EarlierLead { lead: earlier, replaced_at: now }));
            self.known_lead = Some(lead);
        }
    }

    /// The lead that this server knew before, if it has heard of a greater one within [`LEARNING_TIME`]. A server may
    /// hear of a release just before it hears that it was away. This lead lets it still count that release as missed.
    pub(super) fn lead_before(&self, now: Instant) -> Option<Lead> {
        let earlier = self.earlier_lead.as_deref()?;
        if now.since(earlier.replaced_at) < LEARNING_TIME { Some(earlier.lead) } else { None }
    }
}

packed! {
    struct Lead { release, content_number, servers_ahead }
}

impl From<(u64, u32, usize)> for Lead {
    fn from((release, content_number, servers_ahead): (u64, u32, usize)) -> Self {
        Self { release, content_number, servers_ahead }
    }
}

impl From<Lead> for (u64, u32, usize) {
    fn from(lead: Lead) -> Self {
        (lead.release, lead.content_number, lead.servers_ahead)
    }
}

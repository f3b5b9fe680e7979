//! Writes membership's part of the state file, in the format of [`super::Saved`].
//!
//! The members are converted one at a time while they are serialized, so that a large table is never in memory twice.

use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};

use super::{Forgotten, SavedMember, SavedState, stamp};
use crate::encoding::json::Each;
use crate::membership::member::MemberSource;
use crate::membership::{Member, Membership, State};
use crate::time::{Date, Instant};
use crate::wire::base64;

/// The state to save. It serializes like a [`super::Saved`].
pub struct Saving<'a> {
    membership: &'a Membership,
    now: Instant,
    date: Date,
}

impl Membership {
    /// Returns the state to save. `date` converts instants to Unix time.
    pub fn saved(&self, now: Instant, date: Date) -> Saving<'_> {
        Saving { membership: self, now, date }
    }
}

impl Serialize for Saving<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // 5 is the number of fields.
        let mut saved = serializer.serialize_struct("Saved", 5)?;
        saved.serialize_field("incarnation", &self.membership.me().incarnation)?;
        saved.serialize_field("at", &self.timestamp())?;
        // `Each` writes the items of an iterator as a list.
        saved.serialize_field("members", &Each(|| self.peers().map(|member| self.saved_member(member))))?;
        saved.serialize_field("forgotten", &Each(|| self.forgotten()))?;
        // This node's own address, if the peers could not reach it there.
        if let Some(addr) = self.membership.lost_address() {
            saved.serialize_field("lost_address", &addr)?;
        }
        saved.end()
    }
}

impl Saving<'_> {
    /// The file's timestamp, which is normally the present time, rounded down.
    ///
    /// A failed member may be known only from the previous state file. We tell our peers about it only for a day after
    /// that file's timestamp. While there is such a member, the old timestamp is kept, or each restart would begin that
    /// day anew.
    fn timestamp(&self) -> u64 {
        if let Some(previous) = self.membership.file
            && self.peers().any(|member| self.membership.is_recent_failure_from_file(self.now, member))
        {
            return previous.at;
        }
        stamp(self.date.unix(self.now))
    }

    fn peers(&self) -> impl Iterator<Item = &Member> {
        self.membership.members().filter(|member| member.name != self.membership.config.node)
    }

    /// Converts a member to the file's format. [`SavedMember`] explains the fields.
    fn saved_member(&self, member: &Member) -> SavedMember {
        let state = match member.state {
            State::Alive | State::Suspect => SavedState::Alive,
            State::Dead => SavedState::Failed,
            State::Left => SavedState::Left,
        };
        let paused = member.absences.paused.map(|at| self.unix_secs(at));
        let recovered = member.absences.recovered.map(|at| self.unix_secs(at));
        let has_absences = paused.is_some() || recovered.is_some();

        SavedMember {
            name: (*member.name).into(),
            addr: member.addr,
            mapped: member.mapped,
            incarnation: member.incarnation,
            state,
            said_goodbye: member.said_goodbye,
            hearsay: member.source != MemberSource::Own && !member.state.is_running(),
            of_file: self.membership.is_recent_failure_from_file(self.now, member),
            since: self.unix_secs(member.since),
            returned: member.absences.returned.map(|at| self.unix_secs(at)),
            absences: has_absences.then_some((paused, recovered, member.absences.flaps)),
            tags: base64::encode(&member.meta),
            long_tags: member.long_tags.as_ref().map(|long| base64::encode(&long.packed.encode())),
            vsn: member.vsn,
        }
    }

    /// The members that were removed from the table recently, and have not answered since.
    fn forgotten(&self) -> impl Iterator<Item = Forgotten> {
        // A *tombstone* is what remains of such a member.
        let tombstones = self.membership.retention.tombstones.iter();
        tombstones.filter(|tombstone| self.now < tombstone.until && !tombstone.answered).map(|tombstone| {
            Forgotten {
                name: (*tombstone.node).into(),
                addr: tombstone.addr,
                incarnation: tombstone.incarnation,
                until: self.unix_secs(tombstone.until),
            }
        })
    }

    fn unix_secs(&self, at: Instant) -> u64 {
        self.date.unix(at).as_secs()
    }
}

//! Serf's *user state*, which ends a *push/pull*: the exchange in which two members send each other their member lists.
//!
//! It makes up for lost *intents*, the announcements that a member joins or leaves on purpose. An `ltime` is a Lamport
//! time: a counter that orders messages without a clock. Intents, events and queries each have their own.

use super::PUSH_PULL;
use crate::limits::STREAM_NODES_MAX;
use crate::wire::Error;
use crate::wire::msgpack::{self, Reader};
use crate::wire::structs::field;

/// The parts of Serf's push/pull user state that picored uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserState<'a> {
    /// The sender's Lamport time for intents.
    pub ltime: u64,
    /// The sender's Lamport time for user events.
    pub event_ltime: u64,
    /// The sender's Lamport time for queries.
    pub query_ltime: u64,
    /// The names of the members that have left on purpose.
    pub left_members: Vec<&'a str>,
    /// Each member's name, with the Lamport time of its latest intent.
    pub status_ltimes: Vec<(&'a str, u64)>,
}

impl<'a> UserState<'a> {
    /// Reads the user state, and skips the events in it. Fails with [`Error::TooLong`] if a list has more than
    /// [`STREAM_NODES_MAX`] names.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Error> {
        let (&kind, body) = bytes.split_first().ok_or(Error::Truncated)?;
        if kind != PUSH_PULL {
            return Err(Error::Unsupported(kind));
        }
        let mut state = Self::default();
        Reader::new(body).fields(&mut |key, value| {
            match key {
                b"EventLTime" => state.event_ltime = value.uint()?,
                b"LTime" => state.ltime = value.uint()?,
                b"LeftMembers" => state.left_members = read_names(value)?,
                b"QueryLTime" => state.query_ltime = value.uint()?,
                b"StatusLTimes" => state.status_ltimes = read_ltimes(value)?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(state)
    }

    /// Appends the user state, without any events.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(PUSH_PULL);
        // Six fields follow.
        msgpack::write_map(out, 6);
        field(out, "EventLTime", self.event_ltime);
        msgpack::write_str(out, "Events");
        msgpack::write_array(out, 0);
        field(out, "LTime", self.ltime);
        msgpack::write_str(out, "LeftMembers");
        msgpack::write_array(out, self.left_members.len());
        self.left_members.iter().for_each(|name| msgpack::write_str(out, name));
        field(out, "QueryLTime", self.query_ltime);
        msgpack::write_str(out, "StatusLTimes");
        msgpack::write_map(out, self.status_ltimes.len());
        self.status_ltimes.iter().for_each(|&(name, ltime)| field(out, name, ltime));
    }
}

fn read_names<'a>(value: &mut Reader<'a>) -> Result<Vec<&'a str>, Error> {
    (0..bounded(value.array()?)?).map(|_| value.str()).collect()
}

/// Reads a map from names to Lamport times. Nil counts as an empty map.
fn read_ltimes<'a>(value: &mut Reader<'a>) -> Result<Vec<(&'a str, u64)>, Error> {
    let count = if value.nil() { 0 } else { bounded(value.map()?)? };
    (0..count).map(|_| Ok((value.str()?, value.uint()?))).collect()
}

/// Returns the length of a list, or fails if it is above [`STREAM_NODES_MAX`].
fn bounded(count: u32) -> Result<u32, Error> {
    if count as usize <= STREAM_NODES_MAX { Ok(count) } else { Err(Error::TooLong) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_state_round_trips_and_too_many_names_are_refused() {
        let names = vec!["n"; STREAM_NODES_MAX];
        let state = UserState {
            ltime: 7,
            event_ltime: 1,
            query_ltime: u64::MAX,
            left_members: names,
            status_ltimes: vec![("n", 1), ("m", 300)],
        };
        let mut out = Vec::new();
        state.encode(&mut out);
        assert_eq!(UserState::decode(&out), Ok(state.clone()));
        let more = UserState { left_members: vec!["n"; STREAM_NODES_MAX + 1], ..state };
        out.clear();
        more.encode(&mut out);
        assert_eq!(UserState::decode(&out), Err(Error::TooLong));
        assert_eq!(UserState::decode(&[]), Err(Error::Truncated));
        assert_eq!(UserState::decode(&[5, 0x80]), Err(Error::Unsupported(5)));
    }
}

//! mio's tokens, and the table that maps them to connections and children.
//!
//! An entry of the table is a *slot*. Each round of the event loop handles a batch of events that the
//! kernel has returned together, so an event may refer to a slot that an earlier one has closed.

use mio::{Interest, Token};

use crate::limits::{ATTEMPTS_MAX, CHILDREN_MAX, CLIENTS_MAX, STREAMS_MAX};

/// The datagram socket.
pub const UDP: Token = Token(0);
/// The listener for streams.
pub const LISTENER: Token = Token(1);
/// The listener of the control socket.
pub const CONTROL: Token = Token(2);
/// Signals, as a readable pipe.
pub const SIGNALS: Token = Token(3);
/// `Token(FIRST + n)` is slot `n`.
const FIRST: usize = 8;

/// What every connection is registered for.
pub const READ_WRITE: Interest = Interest::READABLE.add(Interest::WRITABLE);

/// The size of the table: room for gossip connections, checks' connections, control clients and children.
pub const SLOTS_MAX: usize = STREAMS_MAX + ATTEMPTS_MAX + CLIENTS_MAX + CHILDREN_MAX;

/// The most entries for which the table keeps room after a burst, such as the probes of all sites of a dead server.
const KEPT: usize = 8;

/// A table of at most [`SLOTS_MAX`] entries. A closed index is not reused before [`Slots::release_closed`], so that an
/// event for the old entry cannot reach a new one.
pub struct Slots<T> {
    slots: Vec<Option<T>>,
    /// The indexes that were closed in this round.
    closed: Vec<usize>,
}

/// The token of slot `index`.
pub fn token(index: usize) -> Token {
    Token(FIRST + index)
}

/// The slot that a token stands for; `None` for the fixed ones.
pub fn index(token: Token) -> Option<usize> {
    token.0.checked_sub(FIRST)
}

impl<T> Slots<T> {
    pub fn new() -> Self {
        Self { slots: Vec::new(), closed: Vec::new() }
    }

    /// Returns a free index, or `None` if the table is full.
    pub fn vacant(&self) -> Option<usize> {
        (0..SLOTS_MAX)
            .find(|index| self.slots.get(*index).is_none_or(Option::is_none) && !self.closed.contains(index))
    }

    /// Fills an index that [`Slots::vacant`] returned.
    pub fn put(&mut self, index: usize, slot: T) {
        self.slots.resize_with(self.end().max(index + 1), || None);
        self.slots[index] = Some(slot);
    }

    pub fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        self.slots.get_mut(index)?.as_mut()
    }

    /// Removes the entry. Its descriptor closes when the caller drops it.
    pub fn close(&mut self, index: usize) -> Option<T> {
        let slot = self.slots.get_mut(index)?.take()?;
        self.closed.push(index);
        Some(slot)
    }

    /// Frees the indexes of closed entries. Call this at the end of a round.
    pub fn release_closed(&mut self) {
        self.closed.clear();
        self.slots.truncate(self.slots.iter().rposition(Option::is_some).map_or(0, |last| last + 1));
        if self.end() <= KEPT / 2 {
            self.slots.shrink_to(KEPT);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (usize, &T)> {
        self.slots.iter().enumerate().filter_map(|(index, slot)| Some((index, slot.as_ref()?)))
    }

    /// Returns the index of the first matching entry.
    pub fn find(&self, is: impl Fn(&T) -> bool) -> Option<usize> {
        self.iter().find(|(_, slot)| is(slot)).map(|(index, _)| index)
    }

    pub fn count(&self, is: impl Fn(&T) -> bool) -> usize {
        self.iter().filter(|(_, slot)| is(slot)).count()
    }

    pub fn into_values(self) -> impl Iterator<Item = T> {
        self.slots.into_iter().flatten()
    }

    /// The end of the range of indexes: every entry has an index below it.
    pub fn end(&self) -> usize {
        self.slots.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_slot_is_not_reused_in_the_same_turn() {
        let mut slots = Slots::<u32>::new();
        let first = slots.vacant().unwrap();
        slots.put(first, 1);
        assert!(slots.close(first).is_some());
        assert!(slots.close(first).is_none() && slots.get_mut(first).is_none());
        assert_ne!(slots.vacant(), Some(first));
        slots.release_closed();
        assert_eq!(slots.vacant(), Some(first));
    }

    #[test]
    fn the_table_ends_at_its_limit() {
        let mut slots = Slots::<u32>::new();
        for n in 0..SLOTS_MAX {
            let index = slots.vacant().unwrap();
            slots.put(index, 1);
            slots.close(index);
            assert_eq!(index, n);
        }
        assert_eq!(slots.vacant(), None);
    }

    #[test]
    fn memory_is_released_after_a_burst() {
        let mut slots = Slots::<usize>::new();
        (0..64).for_each(|index| slots.put(index, index));
        assert!((1..64).all(|index| slots.close(index) == Some(index)));
        slots.release_closed();
        assert_eq!((slots.slots.capacity(), slots.get_mut(0)), (KEPT, Some(&mut 0)));
    }

    #[test]
    fn fixed_tokens_are_no_slots() {
        assert_eq!(index(SIGNALS), None);
        assert_eq!(index(token(3)), Some(3));
    }
}

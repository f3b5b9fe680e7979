//! Chooses the clock that dates the history, so that one server with a wrong clock uses that of the others.
//!
//! Each server compares its machine's clock with those of two peers, and follows the one that most of the three agree
//! with. That is the *cluster's time*.
//!
//! Each clock is stored as its difference from the time that this process keeps itself. That difference stays the same
//! as time passes, so an old reading is still valid.

use std::rc::Rc;

/// The most seconds by which two clocks may differ and still agree. It allows for the time that an answer travels.
pub const TOLERANCE: u64 = 3;
/// The most seconds by which two servers that follow the same clock can differ.
pub const SKEW_MAX: u32 = 2 * TOLERANCE as u32;
/// The number of peers whose clocks are compared. With this server's own, they can outvote one wrong clock.
pub const PEERS: usize = 2;

/// The clock that this server follows, and the peers' clocks that it was chosen from.
#[derive(Default)]
pub struct Clock {
    /// The cluster's time minus this process's, in seconds.
    pub offset: i64,
    /// The latest reading from each of at most [`PEERS`] peers, with the peer's name. The newest comes first.
    pub peers: Vec<(Rc<str>, ClockReading)>,
}

/// What a machine's clock says.
#[derive(Clone, Copy)]
pub struct ClockReading {
    /// The machine's time minus this process's, in seconds.
    pub offset: i64,
    /// When the machine's picored started or its clock was last set, by this process's time.
    pub steady_since: i64,
}

impl Clock {
    /// Stores a reading of the clock of the peer `node`. It replaces an earlier one of that peer, or else the oldest.
    pub fn handle_reading(&mut self, node: Rc<str>, reading: ClockReading) {
        self.peers.retain(|(known, _)| *known != node);
        self.peers.insert(0, (node, reading));
        self.peers.truncate(PEERS);
    }

    /// Sets `offset` to follow the clock that most readings agree with. In a tie, the clock with the earliest
    /// `steady_since` wins. `own` is the reading of this machine's clock.
    pub fn vote(&mut self, own: ClockReading) {
        let readings = self.peers.iter().map(|(_, reading)| *reading).chain([own]);
        let best = readings.clone().max_by_key(|candidate| {
            let votes = readings.clone().filter(|reading| reading.agrees_with(*candidate)).count();
            (votes, -candidate.steady_since)
        });
        // This machine's own clock is preferred whenever it agrees with the winner.
        let chosen = best.filter(|best| !best.agrees_with(own)).unwrap_or(own);

        // Readings are whole seconds, so they can differ by one although no clock has changed. Following that would leave
        // gaps in the history.
        if chosen.offset.abs_diff(self.offset) > 1 {
            self.offset = chosen.offset;
        }
    }
}

impl ClockReading {
    fn agrees_with(self, other: Self) -> bool {
        self.offset.abs_diff(other.offset) <= TOLERANCE
    }
}

//! The clock that dates the history. One server whose own clock is wrong uses that of the others.
//!
//! Each server compares its machine's clock with those of two peers, and follows the one that most of them agree with. That
//! is the *cluster's time*. Every clock is kept as an offset from this process's own time, so a reading does not grow
//! stale.

use std::rc::Rc;

/// The most seconds by which two clocks may differ and still agree. It allows for the time that an answer travels.
pub const TOLERANCE: u64 = 3;
/// The most seconds by which two servers that follow the same clock can differ.
pub const SKEW_MAX: u32 = 2 * TOLERANCE as u32;
/// The number of peers whose clocks are compared. With this server's own, they can outvote one wrong clock.
pub const PEERS: usize = 2;

#[derive(Default)]
pub struct Clock {
    /// The cluster's time minus this process's, in seconds.
    pub offset: i64,
    /// The last readings of different peers.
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
    pub fn handle_reading(&mut self, node: Rc<str>, reading: ClockReading) {
        self.peers.retain(|(known, _)| *known != node);
        self.peers.insert(0, (node, reading));
        self.peers.truncate(PEERS);
    }

    /// Follows the clock that most agree with, or else the one that has been steady for longest.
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

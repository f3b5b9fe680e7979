//! Flap damping: a recovered instance is reported as up only after it has been stable for a while.
//!
//! That wait is the hold. It lasts `hold_up`, and doubles with each flap. In this file, `checked` is what the checks say
//! now, and `shown` is what the node reports. For example, with a `hold_up` of 30 s, an app that passes again stays shown
//! as down for 30 s. If it fails again soon and recovers, it waits for 60 s.

use core::time::Duration;

use crate::check::AppState;
use crate::time::{Instant, flap};

/// Why an app still counts as down although its checks pass again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Held {
    /// The checks have not yet passed for as long as the setting `hold_up` asks.
    ForHoldUp,
    /// The time of `hold_up` is over, but the hold is longer because the app has flapped.
    ForFlaps,
}

/// The combined check result with `hold_up` applied.
#[derive(Debug, Default)]
pub struct Hold {
    /// The state that the node reports.
    shown: AppState,
    /// The checks pass again, but the instance is reported as down until this time.
    until: Option<Instant>,
    /// When the hold would end if the instance had not flapped. It is cleared once that time has passed.
    hold_up_until: Option<Instant>,
    /// When the first hold since the instance was last shown as up would have ended without flaps.
    first_hold_up_until: Option<Instant>,
    /// Whether the instance has been up since picored started. When it comes up for the first time, it is not held.
    was_up: bool,
    /// How many times in a row the instance went down again while it was held, or soon after it had returned.
    flaps: u32,
    /// When it last went down, or was last shown as up again.
    changed_at: Option<Instant>,
}

impl Hold {
    /// Applies the combined check result. Call this whenever it may have changed, and at [`Hold::next_deadline`].
    pub fn update(&mut self, now: Instant, checked: AppState, hold_up: Duration) {
        if self.hold_up_until.is_some_and(|until| until <= now) {
            self.hold_up_until = None;
        }
        match (checked, self.until) {
            (AppState::Up, _) if self.shown == AppState::Up => {}
            // The instance has just recovered, so a hold begins.
            (AppState::Up, None) if self.was_up => {
                let hold = self.begin_hold(now, hold_up);
                if hold.is_zero() {
                    self.show_up(now);
                } else {
                    self.until = Some(now + hold);
                    self.hold_up_until = self.end_of_hold_up(now, hold_up);
                }
            }
            // The hold goes on, unless `hold_up` has become zero meanwhile.
            (AppState::Up, Some(until)) if now < until && !hold_up.is_zero() => {}
            // The hold is over, or the instance is up for the first time.
            (AppState::Up, _) => self.show_up(now),
            (AppState::Down, _) => self.show_down(now),
            // New checks have no result yet. Keep the reported state, and drop any hold. A new hold begins when they
            // pass.
            (AppState::Unknown | AppState::Maint, _) => self.until = None,
        }
    }

    /// Why the instance is held, or `None` if it is not.
    pub fn held(&self) -> Option<Held> {
        self.until.map(|_| if self.hold_up_until.is_some() { Held::ForHoldUp } else { Held::ForFlaps })
    }

    /// When the hold ends, or earlier when its reason changes from `hold_up` to the flaps.
    pub fn next_deadline(&self) -> Option<Instant> {
        let until = self.until?;
        Some(self.hold_up_until.unwrap_or(until))
    }

    pub fn forget_flaps(&mut self) {
        self.flaps = 0;
        self.changed_at = None;
    }

    /// Lets any current hold end at the next [`Hold::update`].
    pub fn end(&mut self, now: Instant) {
        if self.until.is_some() {
            self.until = Some(now);
        }
    }

    pub fn shown(&self) -> AppState {
        self.shown
    }

    /// Returns the end of the current hold.
    pub fn until(&self) -> Option<Instant> {
        self.until
    }

    fn show_up(&mut self, now: Instant) {
        if self.was_up {
            self.changed_at = Some(now);
        }
        self.was_up = true;
        self.until = None;
        self.first_hold_up_until = None;
        self.shown = AppState::Up;
    }

    /// Reports the instance as down. If it was up or held, this is a new outage, and a flap if the last change was
    /// recent.
    fn show_down(&mut self, now: Instant) {
        if self.shown == AppState::Up || self.until.is_some() {
            self.flaps = if self.changed_recently(now) { self.flaps.saturating_add(1) } else { 0 };
            self.changed_at = Some(now);
        }
        self.until = None;
        self.shown = AppState::Down;
    }

    /// Returns the length of the hold for an instance that has just recovered. Flaps that are long past are forgotten
    /// first.
    fn begin_hold(&mut self, now: Instant, hold_up: Duration) -> Duration {
        if !self.changed_recently(now) {
            self.flaps = 0;
        }
        flap::hold(hold_up, self.flaps)
    }

    /// When a hold that begins now has lasted for `hold_up`, or `None` if it has already. A hold that failures have just
    /// interrupted counts, because the site may need even an instance that never passes for that long.
    fn end_of_hold_up(&mut self, now: Instant, hold_up: Duration) -> Option<Instant> {
        let interrupted = self.first_hold_up_until.filter(|&until| now < until + hold_up);
        let until = *self.first_hold_up_until.insert(interrupted.unwrap_or(now + hold_up));
        (now < until).then_some(until)
    }

    /// Whether the last change is so recent that a new outage counts as a flap.
    fn changed_recently(&self, now: Instant) -> bool {
        self.changed_at.is_some_and(|at| now.since(at) < flap::WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::AppState::{Down, Unknown, Up};
    use super::*;

    const HOLD_UP: Duration = Duration::from_secs(15);

    struct World {
        hold: Hold,
        now: Instant,
    }

    impl World {
        fn new() -> Self {
            Self { hold: Hold::default(), now: Instant::ZERO }
        }
        /// An instance that was up, and is down for the first time.
        fn after_first_fall() -> Self {
            let mut world = Self::new();
            world.say(Up);
            world.pass(60);
            assert_eq!(world.say(Down), Down);
            world
        }
        fn say(&mut self, verdict: AppState) -> AppState {
            self.hold.update(self.now, verdict, HOLD_UP);
            self.hold.shown()
        }
        fn pass(&mut self, secs: u64) {
            self.now += Duration::from_secs(secs);
        }
        /// Recovers and returns the seconds until the instance is reported as up.
        fn come_back(&mut self) -> u64 {
            let start = self.now;
            if self.say(Up) == Down {
                self.now = self.hold.until().expect("held");
                assert_eq!(self.say(Up), Up, "shown when the hold is over");
            }
            self.now.since(start).as_secs()
        }
    }

    #[test]
    fn only_a_hold_that_was_just_interrupted_counts_towards_hold_up() {
        for (outage_secs, held) in [(5, Held::ForHoldUp), (12, Held::ForFlaps), (25, Held::ForHoldUp)] {
            let mut world = World::after_first_fall();
            world.say(Up);
            world.pass(5);
            world.say(Down);
            world.pass(outage_secs);
            world.say(Up);
            assert_eq!(world.hold.held(), Some(held), "after {outage_secs} s");
        }
    }

    #[test]
    fn the_first_up_after_a_start_needs_no_hold() {
        let mut world = World::new();
        assert_eq!(world.say(Unknown), Unknown);
        assert_eq!(world.say(Down), Down);
        assert_eq!(world.say(Up), Up);
    }

    #[test]
    fn a_returning_instance_is_held() {
        let mut world = World::after_first_fall();
        world.pass(30);
        assert_eq!(world.say(Up), Down);
        world.pass(14);
        assert_eq!(world.say(Up), Down);
        world.pass(1);
        assert_eq!(world.say(Up), Up);
        assert_eq!(world.hold.until(), None);
    }

    #[test]
    fn each_flap_doubles_the_hold_up_to_ten_minutes() {
        let mut world = World::after_first_fall();
        let mut holds = Vec::new();
        for _ in 0..8 {
            holds.push(world.come_back());
            world.pass(60);
            world.say(Down);
            world.pass(5);
        }
        assert_eq!(holds, [15, 30, 60, 120, 240, 480, 600, 600]);
    }

    #[test]
    fn going_down_while_held_is_a_flap() {
        let mut world = World::after_first_fall();
        world.say(Up);
        world.pass(10);
        assert_eq!(world.say(Down), Down);
        assert_eq!(world.come_back(), 30);
    }

    #[test]
    fn ten_stable_minutes_reset_the_flap_count() {
        for calm in [Up, Down] {
            let mut world = World::after_first_fall();
            world.come_back();
            world.say(Down);
            assert_eq!(world.come_back(), 30);
            if calm == Up {
                world.pass(600);
            }
            world.say(Down);
            if calm == Down {
                world.pass(600);
            }
            assert_eq!(world.come_back(), 15, "calm {calm:?}");
        }
    }

    #[test]
    fn checks_without_a_verdict_change_nothing_but_interrupt_a_hold() {
        let mut world = World::after_first_fall();
        world.say(Up);
        world.pass(10);
        assert_eq!(world.say(Unknown), Down);
        assert_eq!(world.come_back(), 15);
        assert_eq!(world.say(Unknown), Up);
    }

    #[test]
    fn no_hold_up_means_no_hold() {
        let mut hold = Hold::default();
        for verdict in [Up, Down, Up, Down, Up] {
            hold.update(Instant::ZERO, verdict, Duration::ZERO);
            assert_eq!(hold.shown(), verdict);
        }
    }
}

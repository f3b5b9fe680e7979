//! Keeps a slow, flaky or outdated server in DNS for a while after the site has stopped needing it. The others may be well
//! only because it carries its share of the load.
//!
//! For example, a slow server enters during a traffic spike, and the others recover. It then remains for a *stay* of 15
//! minutes. If it is needed again within `calm_time` after leaving, that is a relapse, and its next stay lasts 4 hours.
//! `calm_time` is how long the checks must pass until their failures are forgotten: 5 minutes by default.

use core::time::Duration;

use crate::time::Instant;

/// How long a server stays in after load has last needed it, in multiples of `calm_time`: 15 minutes by default.
const STAY: u32 = 3;
/// How long a server stays in if the site needed it again right after it had left, in multiples of `calm_time`: 4 hours by
/// default.
const STAY_AFTER_RELAPSE: u32 = 48;

/// Whether an impaired server (slow, flaky or outdated) is in, and for how long it remains so. A server that is in
/// announces `up`, and so asks to be published.
#[derive(Default)]
pub struct Damping {
    is_in: bool,
    /// The server is needed now, and there are signs of load.
    carries_load: bool,
    /// The end of the stay: the time for which the server remains in after load has last needed it.
    stays_until: Option<Instant>,
    /// The end of the time in which a new need shows that the server has left too early.
    relapse_until: Option<Instant>,
    /// The server was needed again before `relapse_until`, so its next stay is longer.
    has_relapsed: bool,
}

/// What the site wants from an impaired server.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Demand {
    /// The site needs the server, so it enters at once.
    Needed,
    /// The server stays in if it is in, and out if it is out.
    Indifferent,
    /// The server is not needed, and leaves when its stay is over.
    Unneeded,
    /// The server passes its checks and gets visitors while the site is overloaded. It stops being kept in at once, so
    /// that its checks alone decide. The visitors will show whether it is really well.
    Trial,
    /// The server is well again, or is too broken to help. It is no longer kept in, and its checks alone decide.
    Void,
}

impl Damping {
    /// The damping of a server that was in when picored stopped. It stays in at least `until` then, so that the new
    /// process has time to learn how the site is.
    pub fn resumed(until: Instant) -> Self {
        Self { is_in: true, stays_until: Some(until), ..Self::default() }
    }

    pub fn is_in(&self) -> bool {
        self.is_in
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.stays_until
    }

    /// Follows the site's demand. `is_load` is true if some server is under strain. The server gets a stay only if that
    /// was so when it was last needed. If it was needed for another reason, such as a dead server, it leaves as soon as
    /// it is unneeded.
    pub(super) fn update(&mut self, now: Instant, demand: Demand, is_load: bool, calm_time: Duration) {
        match demand {
            Demand::Needed => self.enter(now, is_load),
            Demand::Indifferent | Demand::Unneeded | Demand::Trial => self.begin_stay(now, calm_time),
            Demand::Void => *self = Self { relapse_until: self.relapse_until, ..Self::default() },
        }
        self.stays_until = self.stays_until.filter(|until| *until > now);

        let leaves = demand == Demand::Trial || (demand == Demand::Unneeded && self.stays_until.is_none());
        if self.is_in && leaves {
            *self = Self { relapse_until: Some(now + calm_time), ..Self::default() };
        }
    }

    /// Extends `relapse_until` unless it has passed, so that a later need still counts as a relapse.
    pub(super) fn prolong_relapse_time(&mut self, now: Instant, calm_time: Duration) {
        if self.relapse_until >= Some(now) {
            self.relapse_until = Some(now + calm_time);
        }
    }

    /// Makes the server in, and notes whether this is a relapse.
    fn enter(&mut self, now: Instant, is_load: bool) {
        if !self.is_in {
            self.has_relapsed = self.relapse_until > Some(now);
        }
        self.is_in = true;
        self.carries_load = is_load;
    }

    /// Case `rank-damping`: starts the stay when the need ends, if the server was needed because of load.
    fn begin_stay(&mut self, now: Instant, calm_time: Duration) {
        if self.carries_load {
            // Case `relapse`: it stays for 4 hours if it was needed again within a calm time after it had left.
            let stay = if self.has_relapsed { STAY_AFTER_RELAPSE } else { STAY };
            self.stays_until = Some(now + calm_time * stay);
            self.carries_load = false;
        }
    }
}

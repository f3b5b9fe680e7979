//! One entry in a report's lists of outages, and the rules for which entries have one cause and are combined.
//!
//! If par1 fails at 12:00:00 and the site at 12:00:20, the server's outage is *part of* the site's. If two apps on par1
//! fail at about the same time, their outages *coincide*. All times are Unix seconds.

use serde::Serialize;

use crate::history::span::State;

/// Two outages that do not overlap still count as having one cause if they begin within this many seconds. With the
/// default interval, the checks of two apps on one server are at most this far apart.
const CHECKS_APART: u32 = 10;
/// The seconds within which overlapping outages must begin to count as having one cause.
pub(super) const SAME_CAUSE_WITHIN: u32 = 60;
/// The extra seconds that it takes to recognise an overload, and to declare it over.
const OVERLOAD_MARGIN: u32 = 600;

/// A time in which a server or a site failed. The apps that failed together are one outage.
#[derive(Clone, Debug, Serialize)]
pub struct Outage<'a> {
    /// The server's name. Empty for the whole site.
    pub node: &'a str,
    pub apps: Vec<&'a str>,
    pub state: State,
    /// When the outage began, in Unix seconds.
    pub began: u32,
    pub secs: u32,
    /// Whether the outage has not ended yet.
    pub ongoing: bool,
    /// What the outage has cost the visitors, as the time for which the whole site would have been down. With several
    /// apps, it is the figure of the app that lost most.
    pub lost_ms: u32,
}

impl Outage<'_> {
    /// Whether this outage of a server belongs to `site`, an outage of its whole site. The two must overlap, and the
    /// server's must not begin much earlier or end much later.
    pub(super) fn is_part_of(&self, site: &Self) -> bool {
        let is_overload = site.state == State::Overloaded;
        // Overload makes a server fail only some requests. `fails` means that it failed all of them. If that lasted
        // over a minute, the server had another problem.
        let has_own_cause = is_overload && self.state.fails() && self.secs > SAME_CAUSE_WITHIN;
        if has_own_cause || !self.overlaps(site) {
            return false;
        }

        let margin = if is_overload { OVERLOAD_MARGIN } else { SAME_CAUSE_WITHIN };
        let began_much_earlier = site.began.saturating_sub(self.began) > margin;
        let ended_much_later = self.ended().saturating_sub(site.ended()) > margin;
        let goes_on_alone = self.ongoing && !site.ongoing;
        !began_much_earlier && !ended_much_later && !goes_on_alone
    }

    /// Whether `other`, an outage of a single app, is the same outage as this one, seen in a further app.
    pub(super) fn coincides_with(&self, other: &Self) -> bool {
        let margin = if self.overlaps(other) { SAME_CAUSE_WITHIN } else { CHECKS_APART };
        let began_together = self.began.abs_diff(other.began) <= margin;
        // A total failure is not combined with a partial one, nor a time on the standby with a failure.
        let is_same_kind =
            self.state.fails() == other.state.fails() && self.state.is_standby() == other.state.is_standby();

        self.node == other.node && began_together && is_same_kind && !self.apps.contains(&other.apps[0])
    }

    /// Adds the outage of a server to that of its site.
    pub(super) fn add_server(&mut self, server: &Self) {
        self.extend_over(server);
        self.lost_ms = self.lost_ms.saturating_add(server.lost_ms);
    }

    /// Adds the same outage of another app.
    pub(super) fn with_app(mut self, other: Self) -> Self {
        self.extend_over(&other);
        self.lost_ms = self.lost_ms.max(other.lost_ms);
        self.apps.extend(other.apps);
        self
    }

    /// Whether the outage is only a rounding error. Two servers may date the same recovery a second apart, and the
    /// merge then keeps that second as down.
    pub(super) fn is_rounding(&self) -> bool {
        self.secs <= 1 && self.lost_ms == 0 && !self.ongoing
    }

    fn extend_over(&mut self, other: &Self) {
        let ended = self.ended().max(other.ended());
        self.began = self.began.min(other.began);
        self.secs = ended - self.began;
        self.ongoing |= other.ongoing;
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.began < other.ended() && other.began < self.ended()
    }

    fn ended(&self) -> u32 {
        self.began + self.secs
    }
}

//! What a node has observed of one app on one server, or of a whole site, for some time.
//!
//! The nodes exchange their observations, and may disagree about the same second. *Merging* settles that: the more reliable
//! observation wins, and among equally reliable ones the worse state. For example, a node with a majority that saw a server
//! `Up` overrules a cut-off node that saw it `Failed`.

use crate::encoding::names::names;

/// [`Observation::failed_permille`] if every request fails.
pub const ALL_FAILED: u16 = 1000;
/// The greatest number of published servers that [`rounded_count`] leaves as it is.
const EXACT_COUNT_MAX: u16 = 8;

/// A time with one observation. Times are seconds since 1970, and `to` is not included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    pub from: u32,
    pub to: u32,
    pub observation: Observation,
}

/// What a node knows about one app on one server, or about a site. Of two observations of the same second, merging
/// keeps the greater one. The fields are compared from the first to the last, so their order matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Observation {
    pub authority: Authority,
    pub state: State,
    /// How many of a thousand requests failed, while the server still answered the others. Only the node on that server
    /// measures this.
    pub failed_permille: u16,
    /// Set if the app is down and its web server passes the visitors on to another server. Only the node on that server
    /// knows this.
    pub is_handed_over: bool,
    /// The number of published servers if this is one of them, and otherwise 0. With 3, for example, this server gets a
    /// third of the visitors. It is `None` if the number was not recorded.
    ///
    /// For a whole site, it is 1 while the visitors are sent to none of its servers, so that all of them count as lost.
    pub published: Option<u16>,
    /// The TTL of the server's address, in seconds. It is looked up only if the server is published and not healthy,
    /// and is otherwise 0.
    pub ttl: u32,
}

names! {
    /// How reliable an observation is.
    #[derive(PartialOrd, Ord)]
    pub enum Authority {
        /// Nobody observed this time. It was filled in after a reboot, for the time in which the machine was off.
        Inferred = "inferred",
        /// The node had no majority, so it may have been cut off.
        Alone = "alone",
        /// The node had no majority, but reached its witnesses and reports on its own server.
        Witnessed = "witnessed",
        /// The node was in contact with a majority of the voters.
        Majority = "majority",
    }
}

names! {
    /// The state of a server or a site. In a merge, a later variant overrules an earlier one.
    #[derive(PartialOrd, Ord)]
    pub enum State {
        Up = "up",
        /// A standby serves in place of the primary. Only a site has this state.
        OnStandby = "on its standby",
        /// A standby serves in place of the primary, and refuses writes. Only a site has this state.
        ReadOnly = "read-only",
        /// The server has left the cluster on purpose.
        Left = "left",
        Maintenance = "maintenance",
        /// The server is off during its maintenance, as in a reboot.
        Off = "off",
        /// Only a site has this state: servers that fail some requests stay published.
        Overloaded = "overloaded",
        /// Only a site has this state: one of its published servers is down.
        PartlyDown = "partly down",
        /// The app's checks fail.
        Down = "down",
        /// The checks pass again, but the node still announces the app as down. It does so for the time in the setting
        /// `hold_up`.
        Recovered = "recovered",
        /// The server fails some requests. Some peers see such a server only as `Down`, so this more exact state
        /// overrules that.
        Flaky = "flaky",
        /// The node runs, but the app cannot be reached from outside.
        Unreachable = "unreachable",
        /// The whole server has stopped answering.
        Failed = "failed",
    }
}

impl Span {
    pub fn secs(self) -> u32 {
        self.to - self.from
    }

    /// The part between these times, unless it is empty.
    pub fn within(self, from: u32, to: u32) -> Option<Self> {
        let part = Self { from: self.from.max(from), to: self.to.min(to), ..self };
        (part.from < part.to).then_some(part)
    }

    /// The span's length in milliseconds, multiplied by the share of requests that failed.
    pub(super) fn failed_ms(self) -> u64 {
        let Observation { state, failed_permille, .. } = self.observation;
        let permille = if state.fails() { ALL_FAILED } else { failed_permille };
        u64::from(self.secs()) * u64::from(permille)
    }
}

impl Observation {
    pub const fn new(authority: Authority, state: State) -> Self {
        Self { authority, state, failed_permille: 0, is_handed_over: false, published: None, ttl: 0 }
    }

    pub fn is_published(self) -> bool {
        self.published > Some(0)
    }

    /// Whether the server is in service and answers every request.
    pub fn is_healthy(self) -> bool {
        matches!(self.state, State::Up | State::Recovered) && self.failed_permille == 0
    }

    /// Whether `ttl` must be looked up: the server is published and not healthy. Its address may be removed soon, and
    /// the TTL then says for how long visitors still come to it.
    pub fn needs_ttl(self) -> bool {
        self.is_published() && !self.is_healthy()
    }

    /// The observation as it is stored. For a healthy server, `published` is rounded with [`rounded_count`].
    pub fn rounded(self) -> Self {
        if self.is_healthy() { Self { published: self.published.map(rounded_count), ..self } } else { self }
    }
}

impl State {
    /// Whether all of a span with this state counts as failed.
    pub fn fails(self) -> bool {
        matches!(self, Self::Off | Self::PartlyDown | Self::Down | Self::Unreachable | Self::Failed)
    }

    pub fn is_standby(self) -> bool {
        matches!(self, Self::OnStandby | Self::ReadOnly)
    }

    /// Whether the operator has taken the server out of service on purpose.
    pub fn is_planned(self) -> bool {
        matches!(self, Self::Left | Self::Maintenance | Self::Off)
    }
}

/// Rounds a large number of published servers up to a power of two, such as 11 to 16. The number is part of each
/// server's observation. If it were exact, each server that leaves DNS would begin a new span for all the others.
pub(super) fn rounded_count(servers: u16) -> u16 {
    if servers <= EXACT_COUNT_MAX { servers } else { servers.checked_next_power_of_two().unwrap_or(servers) }
}

//! An outage that the servers share, such as that of their database. They notice its beginning and its end seconds apart,
//! and DNS must not shrink to the one that is last to fail or first to pass: that one could not carry all visitors.
//!
//! So each server announces the result of its last check. The others then check at once ([`OutageSigns`]), and a published
//! server is not removed too early ([`Chooser::stays_in_outage`]). `min_up.rs` takes over once no server is up.

use core::time::Duration;

use super::choice::Chooser;
use super::instance::Instance;
use super::site::SiteState;
use super::tags::Latest;
use crate::check::AppState;
use crate::safety::AllDown;
use crate::time::Instant;

/// How long the servers get after an outage of the site to work off the requests that have waited. A server that does
/// not answer stays published for that long.
///
/// No server should stay for over 90 s while better ones are left out. Slow servers already take over 70 s to prove
/// that they serve, so this cannot be longer.
const BACKLOG_TIME: Duration = Duration::from_secs(15);

/// Whether the site is down, or has just been.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum LastOutage {
    #[default]
    LongAgo,
    Ongoing,
    Recent {
        until: Instant,
    },
}

impl LastOutage {
    /// The value for this pass, given the site's present state.
    pub(super) fn next(self, now: Instant, site: SiteState) -> Self {
        match self {
            _ if site == SiteState::Down => Self::Ongoing,
            Self::Ongoing => Self::Recent { until: now + BACKLOG_TIME },
            Self::Recent { until } if now < until => self,
            Self::Recent { .. } | Self::LongAgo => Self::LongAgo,
        }
    }

    pub(super) fn deadline(self) -> Option<Instant> {
        if let Self::Recent { until } = self { Some(until) } else { None }
    }
}

/// What the other servers' last checks say. Each field is set if it is true of any of them.
#[derive(Clone, Copy, Debug, Default)]
pub struct OutageSigns {
    /// Another server has just failed a check, or has just gone down with wrong answers.
    pub begins_to_fail: bool,
    /// Another server's checks pass again, while it still counts as down or as strained.
    pub recovers: bool,
    /// Another server recovers, or may do so soon, because it fails although its port is open.
    pub may_recover: bool,
}

impl OutageSigns {
    pub fn of(servers: &[Instance], me: &str) -> Self {
        let mut signs = Self::default();
        for other in servers.iter().filter(|server| *server.node != *me) {
            signs.begins_to_fail |=
                (other.is_good() && other.report.latest == Some(Latest::JustFailed)) || is_just_down(other);
            signs.recovers |= other.is_recovering() || other.report.latest == Some(Latest::Well);
            signs.may_recover |= other.is_recovering() || fails_at_open_port(other);
        }
        signs
    }

    /// Case `hurry`: whether this server, whose state is `own`, should check at the short interval `fastinter`. If it
    /// is down, it does so while another server recovers. Otherwise it does so while another begins to fail.
    pub fn hurries(self, own: AppState) -> bool {
        if own == AppState::Down { self.recovers } else { self.begins_to_fail }
    }
}

/// Whether `server` gives wrong answers, or gives none although its port is open.
fn fails_at_open_port(server: &Instance) -> bool {
    server.verdict().answers_wrongly() || server.may_only_hang()
}

/// Whether `server` gives wrong answers, and has had a success within the last 60 s.
fn is_just_down(server: &Instance) -> bool {
    server.verdict().answers_wrongly() && server.report.latest == Some(Latest::JustDown)
}

impl Chooser<'_> {
    /// Whether a published server stays although it counts as down, while others are up. That applies only with the
    /// default of the setting `all_down`.
    pub(super) fn stays_in_outage(&self, server: &Instance) -> bool {
        if self.policy.all_down != AllDown::Best {
            return false;
        }
        // Case `outage-ends`: it stays once it passes again.
        if server.is_recovering() {
            return true;
        }

        // Case `no-sound-server`: a server that fails at an open port stays while the servers that are up show trouble
        // too, because all may have the same fault. That lasts for 60 s after its last success, or for 15 s after an
        // outage of the site.
        let may_share_fault = is_just_down(server) || (self.follows_outage && fails_at_open_port(server));
        may_share_fault && self.is_any_up() && !self.has_better_server_than(server)
    }

    fn is_any_up(&self) -> bool {
        self.instances.iter().any(|server| self.counts_as_up(server))
    }

    /// Whether a server is up and sound, with a better verdict than `server`. A sound server is well, and its last check
    /// has neither failed nor been slow.
    fn has_better_server_than(&self, server: &Instance) -> bool {
        let mut up = self.instances.iter().filter(|other| self.counts_as_up(other));
        up.any(|other| other.is_sound() && other.reported_verdict() < server.verdict())
    }
}

//! The types with which the ranking says how a site is, and how much it needs one server. A server that is slow, flaky
//! or an old copy is published only while the site needs it. `site.rs` computes these values.
//!
//! The functions at the end say whether other servers can take over one server's visitors.

use super::instance::Instance;
use crate::encoding::names::names;
use crate::membership::State;
use crate::safety::AppPolicy;

names! {
    /// How a site is, for its visitors.
    #[derive(Default)]
    pub enum SiteState {
        /// No server is known to serve, but one may.
        #[default]
        Unknown = "unknown",
        /// Servers serve, and none fails.
        Well = "well",
        /// A server fails, and others serve.
        Degraded = "degraded",
        /// Servers that fail some requests stay published, because most servers fail some, or because no better server
        /// is left.
        Overloaded = "overloaded",
        /// No server serves, or none gives the answer that the checks expect.
        Down = "down",
        /// Every server is in maintenance or has left.
        Maintenance = "maintenance",
    }
}

/// How much the site needs one server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Need {
    pub site: SiteState,
    /// Too few other servers are well.
    pub is_short: bool,
    /// How many of the site's servers are under strain.
    pub strained: Strained,
    /// The other servers have no room for this one's visitors. That is so if most servers are under strain, when this
    /// server and all whose last check was slow or failed are counted as strained too.
    pub is_crowded: bool,
    /// The app publishes at most `publish_max` servers, and those are struggling: one is under strain, and none is well
    /// and free of strain.
    pub has_loaded_places: bool,
    pub other_answers: OtherAnswers,
}

/// How the other usable servers answer, compared with an unexpected answer of this one. The expected answer is better, and
/// so is a 2xx status than another one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum OtherAnswers {
    Better,
    /// The better answer may be from before the change, because that server fails some requests, or is only probed.
    BetterButLate,
    /// None is known to be better, but one may be.
    #[default]
    Undecided,
    NoBetter,
}

/// How many of the servers are under strain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strained {
    #[default]
    None,
    Some,
    Most,
}

impl Need {
    /// Whether the site probably needs this server: too few others are well, or most servers are under strain.
    pub fn is_high(self) -> bool {
        self.is_short || self.strained == Strained::Most
    }

    /// Whether visitors lose requests until another server is published.
    pub fn is_urgent(self) -> bool {
        match self.site {
            SiteState::Down => true,
            SiteState::Overloaded => self.is_high(),
            // The site does not count as down while it has an old copy, which may be this very server.
            SiteState::Unknown => self.is_short,
            _ => false,
        }
    }

    /// Whether the site certainly needs this server. Unlike for [`Need::is_high`], it is not enough that most servers
    /// are under strain. Visitors must also be losing requests already.
    pub fn is_proven(self) -> bool {
        self.is_short || (self.strained == Strained::Most && self.site == SiteState::Overloaded)
    }
}

/// Whether the site has enough servers without `server`: `counts` is true for at least `min_up` others.
///
/// Case `needs-ipv4`: one of them must have IPv4 if `server` has.
pub fn can_do_without(
    server: &Instance,
    all: &[Instance],
    policy: &AppPolicy,
    counts: &dyn Fn(&Instance) -> bool,
) -> bool {
    let mut others = all.iter().filter(|other| other.node != server.node && counts(other));
    others.clone().count() >= policy.min_up.of(all) && others.any(|other| other.can_replace(server))
}

/// Whether `server` is fit to take the visitors of another server, which begins its turn or closes its door. It must be
/// unsuspected, up and reachable, and must not be known to fail some requests.
pub fn takes_more_visitors(server: &Instance) -> bool {
    server.member == State::Alive && server.is_good() && !server.is_overloaded()
}

/// Whether `other` may take the visitors of a server that begins its turn. `is_strained` says whether the server that
/// begins its turn is under strain. If so, `other` may be under strain too. Otherwise a release that repairs the cause
/// of the strain could never begin.
pub fn relieves(other: &Instance, is_strained: bool) -> bool {
    takes_more_visitors(other)
        || (is_strained && other.member == State::Alive && other.strain().is_some() && other.fault.is_none())
}

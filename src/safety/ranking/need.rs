//! The words in which the ranking says how a site is, and how much it needs one server. A server that is slow, flaky or
//! an old copy is published only while the site needs it. `site.rs` and `own_need.rs` compute these values.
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
        Well = "well",
        /// A server fails, and others serve.
        Degraded = "degraded",
        /// Servers that fail some requests stay published, because most do, or no other is left.
        Overloaded = "overloaded",
        /// No server serves, or none shows the text that the checks look for.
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
    pub strained: Strained,
    /// Most servers would count as under strain, if this server and those whose last check was slow or failed were
    /// included.
    pub is_crowded: bool,
    /// The app has `publish_max`, a published server is under strain, and no published server is well and free of strain.
    pub has_loaded_places: bool,
    /// No server ranks above those whose page lacks the check's text, so the checks go by the status alone.
    pub ignores_text: bool,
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
    /// Whether the well servers are too few for the site, or probably are.
    pub fn is_high(self) -> bool {
        self.is_short || self.strained == Strained::Most
    }

    /// Whether visitors lose requests until another server is published.
    pub fn is_urgent(self) -> bool {
        self.site == SiteState::Down || (self.site == SiteState::Overloaded && self.is_high())
    }

    /// Whether too few other servers are well, or most are under strain and visitors already lose requests.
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

/// Whether `server` is fit to take the visitors of another server that begins its turn, or refuses them.
pub fn takes_more_visitors(server: &Instance) -> bool {
    server.member == State::Alive && server.is_good() && !server.is_overloaded()
}

/// Whether `other` may take the visitors of a server that begins its turn. If that server `is_strained`, another one under
/// strain will do, because the turn's command may be the repair.
pub fn relieves(other: &Instance, is_strained: bool) -> bool {
    takes_more_visitors(other)
        || (is_strained && other.member == State::Alive && other.strain().is_some() && other.fault.is_none())
}

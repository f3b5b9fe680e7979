//! The hand-over rule: whether this server's web server passes its visitors on, and to whom.
//!
//! It needs no quorum. A server that is out refuses what it is handed, and the sender then serves the visitor itself.

use crate::encoding::names::names;
use crate::view::{Instance, Rank, Verdict};

names! {
    /// What the last test has found about a site on this server.
    #[derive(Default)]
    pub enum Protection {
        /// The web server does not have the line.
        #[default]
        Off = "off",
        /// It has, but can hand over to no server.
        Broken = "broken",
        /// Only to some servers, or only some requests.
        Partly = "partly",
        On = "on",
    }
}

impl Protection {
    pub fn works(self) -> bool {
        matches!(self, Self::Partly | Self::On)
    }
}

/// Whether its application should get no visitors. `hold_up` delays only DNS.
pub fn is_out(server: &Instance) -> bool {
    let verdict = server.verdict();
    verdict.rank() > Rank::Unknown && verdict != Verdict::Recovered && !server.is_good()
}

/// Whether `other` may get the visitors of `server`. Between two strained servers, that would only add load.
pub fn takes_over(other: &Instance, server: &Instance) -> bool {
    other.node != server.node && !is_out(other) && (other.strain.is_none() || server.strain.is_none())
}

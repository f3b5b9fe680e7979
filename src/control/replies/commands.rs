//! The short replies to commands that change something, such as `reload`, `maint` and `promote`.
//!
//! Any request can be answered with [`Refused`], and most commands succeed with [`Done`].
//!
//! `requires` lists the fields without which a line is not read as that reply. Any other missing field gets its
//! default.

use super::replies;
use crate::control::word::Word;
use crate::safety::ranking::position::Stage;

replies! {
    /// The request was not carried out.
    pub struct Refused requires error {
        /// Why, and what to do instead.
        pub error: String,
    }

    /// The request was carried out (or, for `stop` and `leave`, has begun).
    pub struct Done requires message {
        pub message: String,
    }

    /// The reply to `reload`.
    pub struct Reloaded {
        /// Keys of the file whose new values are in effect.
        pub changed: Vec<String>,
        /// Keys of the file whose new values take effect at a restart.
        pub at_restart: Vec<String>,
        /// The warnings about the file that are new since it was last read.
        pub notes: Vec<String>,
    }

    /// The reply to `keep-turn`, with which `maint run` tells the daemon regularly that its turn goes on.
    pub struct TurnKept {
        /// Set if this `maint run` still has the turn, so that the server is still out.
        pub is_held: bool,
        /// Set if a site needs this server now. The text says why.
        pub needed: Option<String>,
    }

    /// The reply to `take-turn` while the node has to wait.
    pub struct NotYet {
        /// What the node waits for.
        pub waiting: String,
    }

    /// This server's part in an app with read-only standbys.
    pub struct Role {
        /// Set once the daemon has run long enough after its start to know the cluster.
        pub has_settled: bool,
        /// What this server can do now as a primary or a standby, such as `ok`, `frozen` or `no-data`.
        pub stage: Word<Stage>,
        /// The server that the configuration names as the primary: the first in the app's setting `prefer`.
        pub named: String,
        /// The server that is the primary now, if one is known.
        pub primary: Option<String>,
        /// Set if the primary takes writes, as far as this node knows.
        pub has_writes: bool,
        /// Set if the configuration has changed to name this server as the primary, and its promotion is still to come.
        pub is_called: bool,
        /// On the primary: how often it has stopped its writes for a promotion.
        pub freezes: u64,
        /// The term of the primary that this server's data is from.
        pub term: u64,
        /// On a standby: the serial of its last copy within that term.
        pub serial: u64,
        /// On a standby: the age of its data. It is `null` before the first copy.
        pub age_secs: Option<u64>,
        /// On a standby: for how long the primary has taken writes since the last copy.
        pub missing_secs: u64,
        /// Set if the standby's data is so old that a promotion without a new copy needs `--force`.
        pub is_stale: bool,
        /// Set on a standby that has had visitors, until a copy has followed the last of them.
        pub has_served: bool,
        /// Why the last copy has failed, or empty.
        pub failure: String,
    }
}

impl Reloaded {
    /// The reply as lines of text for the operator.
    pub fn sentences(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.changed.is_empty() {
            lines.push(format!("applied changes to {}", self.changed.join(", ")));
        }
        if !self.at_restart.is_empty() {
            lines.push(format!("takes effect at a restart: {}", self.at_restart.join(", ")));
        }
        if lines.is_empty() {
            lines.push("nothing changed".into());
        }
        lines.extend(self.notes.iter().cloned());
        lines
    }
}

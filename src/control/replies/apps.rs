//! The apps in the reply to `status`, each with its servers and with its checks on this node.
//!
//! Times are seconds since 1970, or 0 while the date is unknown.

use super::replies;
use crate::check::{AppState, Strain};
use crate::control::word::Word;
use crate::membership::State;
use crate::safety::copies::CopyState;
use crate::safety::hand_over::Protection;
use crate::safety::ranking::Verdict;
use crate::safety::ranking::site::SiteState;

replies! {
    /// One app, on this node and in the cluster.
    pub struct App {
        pub name: String,
        /// [`NOT_SERVED`] for an app that has no checks here, hence no instance.
        pub state: Word<AppState>,
        pub forced: bool,
        /// The time until the override expires, if it does.
        pub forced_for_secs: Option<u64>,
        pub since: u64,
        pub since_secs: u64,
        /// Describes the worst check, such as `2/3 failed: connection refused`.
        pub summary: String,
        /// The desired set. It is `null` while unknown, and no handler runs then.
        pub publish: Option<Vec<String>>,
        /// The safety rule that changed the desired set.
        pub guard: Option<String>,
        /// Whole days until the certificate that an `https` check sees here expires.
        pub certificate_days: Option<u64>,
        /// How the site's release on this server compares with the others, unless it is current. It is not about a standby's
        /// data.
        pub copy: Option<Word<CopyState>>,
        /// For how long at least this server has been unpublished.
        pub unpublished_secs: Option<u64>,
        /// What the last test of the hand-over has found on this server. Older versions send none.
        pub hand_over: Word<Protection>,
        pub instances: Vec<Instance>,
        /// The app's checks. They are sent only with `verbose`.
        pub checks: Vec<Check>,
        /// The state of the app on all servers together. Older versions send none.
        pub site: Word<SiteState>,
    }

    /// The app on one server.
    pub struct Instance {
        pub node: String,
        pub member: Word<State>,
        pub state: Word<AppState>,
        pub forced: bool,
        /// How the instance is, such as `well` or `slow`. Older versions send none.
        pub verdict: Word<Verdict>,
        /// Set if the instance could take the answering node's visitors for a turn, either now or after its own maintenance.
        pub relieves: bool,
        /// Set if the answering node's web server may hand its visitors over to this instance now.
        pub takes_over: bool,
        /// Set while it fails some of its checks.
        pub strain: Option<Word<Strain>>,
        /// The other node on which an operator has put this instance into maintenance.
        pub withdrawn_by: Option<String>,
        pub addrs: Vec<String>,
        pub published: bool,
        /// Set if the instance's server has returned, and waits for `hold_up`.
        pub held_out: bool,
        /// The age of a standby's copy of the data, if `copy` is set.
        pub copy_age_secs: Option<u64>,
    }

    /// One of the app's checks on this node.
    pub struct Check {
        /// `tcp 127.0.0.1:80`, `http://127.0.0.1:80/health`, `exec /usr/lib/…`.
        pub target: String,
        pub state: Word<AppState>,
        pub passes: u16,
        pub fails: u16,
        /// The latest check result.
        pub last: Option<String>,
        pub last_passed: Option<bool>,
        pub last_secs_ago: Option<u64>,
    }
}

pub const NOT_SERVED: Word<AppState> = Word::other("none");

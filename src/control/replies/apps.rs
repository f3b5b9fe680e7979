//! The apps in the reply to `status`, each with its servers and with its checks on this node.
//!
//! Times are seconds since 1970, or 0 while the date is unknown.

use super::replies;
use crate::check::{AppState, Strain};
use crate::control::word::Word;
use crate::membership::State;
use crate::safety::hand_over::Protection;
use crate::safety::ranking::Verdict;
use crate::safety::ranking::site::SiteState;
use crate::safety::versions::VersionState;

replies! {
    /// One app, on this node and in the cluster.
    pub struct App {
        pub name: String,
        /// The app's state on this node, or [`NOT_SERVED`] if this node does not serve the app.
        pub state: Word<AppState>,
        /// Set if an operator has forced the state to up or down.
        pub forced: bool,
        /// The time until the override expires, if it does.
        pub forced_for_secs: Option<u64>,
        /// When the state last changed.
        pub since: u64,
        /// How many seconds ago the state last changed.
        pub since_secs: u64,
        /// Describes the worst check, such as `2/3 failed: connection refused`.
        pub summary: String,
        /// The desired set. It is `null` while unknown, and no handler runs then.
        pub publish: Option<Vec<String>>,
        /// The safety rule that changed the desired set.
        pub guard: Option<String>,
        /// Whole days until the certificate that an `https` check sees here expires.
        pub certificate_days: Option<u64>,
        /// Set if this server's release of the site differs from the others', for example because it is an old copy.
        /// This has nothing to do with a standby's copy of the data.
        pub copy: Option<Word<VersionState>>,
        /// For how long this server has been out of DNS. The true time may be longer.
        pub unpublished_secs: Option<u64>,
        /// What the last test of the hand-over has found on this server.
        pub hand_over: Word<Protection>,
        pub instances: Vec<Instance>,
        /// The app's checks. They are sent only with `verbose`.
        pub checks: Vec<Check>,
        /// The state of the app on all servers together.
        pub site: Word<SiteState>,
    }

    /// The app on one server.
    pub struct Instance {
        pub node: String,
        /// The server's state in the member list, such as `alive`.
        pub member: Word<State>,
        pub state: Word<AppState>,
        pub forced: bool,
        /// How the instance is, such as `well` or `slow`.
        pub verdict: Word<Verdict>,
        /// Set if this instance could serve the visitors of the node that sends this reply, while that node is out for
        /// a turn. An instance in maintenance counts too, because it will be back.
        pub relieves: bool,
        /// Set if the web server of the node that sends this reply may hand its visitors over to this instance now.
        pub takes_over: bool,
        /// Set while it fails some of its checks.
        pub strain: Option<Word<Strain>>,
        /// Set if an operator has put this instance into maintenance from another node. It is that node's name.
        pub withdrawn_by: Option<String>,
        /// The addresses that the instance has for DNS.
        pub addrs: Vec<String>,
        pub published: bool,
        /// Set if the server is back after an absence, but stays out of DNS until its hold is over.
        pub held_out: bool,
        /// On a standby: the age of its copy of the primary's data. Only an app with the setting `copy` has it.
        pub copy_age_secs: Option<u64>,
    }

    /// One of the app's checks on this node.
    pub struct Check {
        /// `tcp 127.0.0.1:80`, `http://127.0.0.1:80/health`, `exec /usr/lib/…`.
        pub target: String,
        pub state: Word<AppState>,
        /// Passes in a row.
        pub passes: u16,
        /// Failures in a row.
        pub fails: u16,
        /// The latest check result.
        pub last: Option<String>,
        pub last_passed: Option<bool>,
        pub last_secs_ago: Option<u64>,
    }
}

/// The state that is reported for an app which this node does not serve.
pub const NOT_SERVED: Word<AppState> = Word::other("none");

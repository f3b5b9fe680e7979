//! The replies about handlers: their rows in `status`, and the results of `sync` and `test-handler`.
//!
//! A handler's *mode* says what it is for. `sync` and `picored1` handlers publish addresses, and a `fence` handler
//! makes its own server refuse visitors.

use super::replies;
use crate::control::word::Word;
use crate::delivery::{Door, Mode, Phase, Where};

replies! {
    /// One handler, or one app of a handler that publishes addresses.
    pub struct Handler {
        pub name: String,
        pub app: Option<String>,
        pub mode: Word<Mode>,
        /// Which nodes run the handler: `one`, `all` or `self`. The field's name in JSON is `where`.
        pub place as "where": Word<Where>,
        /// What the handler is doing, such as `idle`, `running` or `backoff`.
        pub phase: Word<Phase>,
        /// Why the handler is waiting, if it is.
        pub waits: Option<String>,
        /// The node that runs the handler. It is `null` if every node does, or if none can.
        pub runner: Option<String>,
        /// How long this node's desired set has differed from the set that the runner published. Brief
        /// differences are not reported.
        pub differs_for_secs: Option<u64>,
        pub failures_in_a_row: u32,
        /// Set if the handler has failed three times in a row, and no other node has done its work since. It is still
        /// retried.
        pub failing: bool,
        /// Set if the handler does not run here again until a reload.
        pub gave_up: bool,
        pub last_run: Option<LastRun>,
        /// What the handler printed in its last run on any node: what it has changed, or why it has failed.
        pub said: Option<String>,
        /// Whether the server's door is `open` or `closed`, as the handler has confirmed. Only a `fence` handler has
        /// this field.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub door: Option<Word<Door>>,
    }

    /// The handler's latest run on this node.
    pub struct LastRun {
        /// When the run started, in seconds since 1970.
        pub started: u64,
        pub started_secs_ago: u64,
        /// `null` while it runs.
        pub took_ms: Option<u64>,
        pub ended_secs_ago: Option<u64>,
        /// `exit 0`, `signal 9`, `not started: …`; `null` while it runs.
        pub exit: Option<String>,
        pub ok: bool,
        /// The end of what a failed run has printed. It is sent only with `verbose`.
        pub output: Option<String>,
    }

    /// The reply to `sync`.
    pub struct Synced {
        pub dry_run: bool,
        pub jobs: Vec<SyncJob>,
    }

    /// One app of one `sync` or `picored1` handler.
    pub struct SyncJob {
        pub handler: String,
        pub app: String,
        /// The desired set. It is `null` while unknown, and no handler runs then.
        pub publish: Option<Vec<String>>,
        /// The addresses that are desired, but not published.
        pub add: Vec<String>,
        /// The addresses that are published, but not desired.
        pub remove: Vec<String>,
        /// Set if the published set is unknown. The run then removes every address that is not desired, whatever DNS
        /// has. The list names the absent servers whose addresses it may remove in that way.
        pub removes_unknown: Option<Vec<String>>,
        /// What the handler printed in its last run on any node: what it has changed, or why it has failed.
        pub said: Option<String>,
        /// The safety rule that changed the desired set.
        pub guard: Option<String>,
        /// The node that runs the handler. It is `null` if every node does, or if none can.
        pub runner: Option<String>,
        /// Whether this node runs the handler.
        pub here: bool,
        /// What `sync` does for this job, in words for the operator.
        pub text: String,
    }

    /// The result of `test-handler`.
    pub struct TestResult {
        pub handler: String,
        pub argv: Vec<String>,
        pub user: Option<String>,
        /// The handler's environment variables, as names and values. The values from `env_file` are masked.
        pub env: Vec<(String, String)>,
        pub stdin: String,
        pub output: String,
        /// `exit 0`, `signal 9`, `not started: …`.
        pub exit: String,
        /// What picored would do after a real run with this result.
        pub meaning: String,
        pub succeeded: bool,
        pub took_ms: u64,
    }
}

//! Serf's announcement that a member joins or leaves on purpose, which is called an intent.

/// One announcement that a member joins or leaves.
#[derive(Clone, Copy)]
pub(super) struct Intent {
    /// Its Lamport time, the counter by which Serf orders its messages. Of two intents about a member, the later one
    /// counts.
    pub ltime: u64,
    /// True for a leave intent, false for a join intent.
    pub is_leave: bool,
}

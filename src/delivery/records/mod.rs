//! What a handler has published or sent, and how the nodes' versions of that are merged.

pub(super) mod alert_log;
mod change;
mod merge;
pub(crate) mod record;
pub(super) mod replica;

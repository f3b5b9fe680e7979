//! What a handler has published or sent, and how copies of that are merged.

pub(super) mod alert_log;
pub(super) mod record;
pub(super) mod replica;

//! What a handler has published or told, and how copies of that are merged.

pub(super) mod record;
pub(super) mod replica;
pub(super) mod told;

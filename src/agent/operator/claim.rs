//! This node's claim to the turn of a rolling maintenance. `rolling.rs` describes the procedure.

use core::net::SocketAddr;

use crate::membership::{Tried, TryId};
use crate::time::Instant;

#[derive(Clone, Debug, Default)]
pub struct Claim {
    pub until: Instant,
    /// The servers that know of the claim.
    pub informed: Vec<SocketAddr>,
    /// The push/pull that is under way.
    pub asking: Option<(TryId, SocketAddr)>,
    /// Why the last one failed.
    pub error: Option<String>,
}

impl Claim {
    pub fn handle_result(&mut self, id: TryId, result: &Tried) {
        let (Tried::Join { error }, Some((_, addr))) = (result, self.asking.take_if(|it| it.0 == id)) else {
            return;
        };
        self.informed.extend(error.is_none().then_some(addr));
        self.error = error.as_ref().map(|error| format!("cannot ask {addr}: {error}"));
    }
}

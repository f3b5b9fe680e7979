//! This node's claim to the turn of a rolling maintenance.
//!
//! Only one server may have the turn. A node that wants it first announces a *claim* in its tags. It then makes a
//! *push/pull*, a direct exchange of all members and tags, with each other server in sequence. Of two nodes that claim at
//! once, at least one thus sees the other. This file tracks those exchanges, and `rolling/` decides.

use core::net::SocketAddr;

use crate::membership::{Tried, TryId};
use crate::time::Instant;

#[derive(Clone, Debug, Default)]
pub struct Claim {
    /// When the claim ends, unless the command line repeats its request.
    pub until: Instant,
    /// The servers that know of the claim.
    pub informed: Vec<SocketAddr>,
    /// The push/pull that is under way.
    pub asking: Option<(TryId, SocketAddr)>,
    /// Why the last push/pull has failed.
    pub error: Option<String>,
}

impl Claim {
    pub fn handle_result(&mut self, id: TryId, result: &Tried) {
        let Some((asked_id, addr)) = self.asking else { return };
        if asked_id != id {
            return;
        }
        self.asking = None;

        let Tried::Join { error } = result else { return };
        if error.is_none() {
            self.informed.push(addr);
        }
        self.error = error.as_ref().map(|error| format!("cannot ask {addr}: {error}"));
    }
}

//! This node's claim to the turn of a rolling maintenance.
//!
//! Only one server may have the turn. A node that wants it first announces a *claim* in its tags. It then makes a
//! *push/pull*, a direct exchange of all members and tags, with one other server after the other. So if two nodes claim
//! at once, at least one of them sees the other's claim. This file tracks those exchanges, and `rolling/` decides who
//! gets the turn.

use core::net::SocketAddr;

use crate::membership::{Tried, TryId};
use crate::time::Instant;

/// How far this node has come in telling the other servers of its claim.
#[derive(Clone, Debug, Default)]
pub struct Claim {
    /// When the claim ends, unless the command line repeats its request.
    pub until: Instant,
    /// The servers that know of the claim.
    pub informed: Vec<SocketAddr>,
    /// The push/pull that is under way: its ID, and the address of the other server.
    pub asking: Option<(TryId, SocketAddr)>,
    /// Why the last push/pull has failed.
    pub error: Option<String>,
}

impl Claim {
    /// Takes the result of an operator's ping or join, and ignores it unless it is that of the push/pull in `asking`.
    pub fn handle_result(&mut self, id: TryId, result: &Tried) {
        let Some((asked_id, addr)) = self.asking else { return };
        if asked_id != id {
            return;
        }
        self.asking = None;

        // A push/pull is made as a join.
        let Tried::Join { error } = result else { return };
        if error.is_none() {
            self.informed.push(addr);
        }
        self.error = error.as_ref().map(|error| format!("cannot ask {addr}: {error}"));
    }
}

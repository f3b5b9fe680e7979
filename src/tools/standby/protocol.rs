//! What a standby and another server say to each other over SSH. `link.rs` is the standby's end, and `serve/` the other.
//!
//! The standby sends a [`Question`] as JSON, and gets one line of JSON back. The other server is the *source* of the copy, and an
//! *entry* is a folder or database in the app's setting `copy`. A copy asks `Prove`, then `Offer`, fetches the data with rsync,
//! and asks `End`. A promotion also asks `Drain` and `Resign`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::database::dump::Piece;
use super::state::DataState;

/// The first word of the remote command that reads a [`Question`] and answers it.
pub const ASK: &str = "ask";
/// The first word of the remote command that starts rsync's sender.
pub const SEND: &str = "send";

/// The start of the word for a [`Place::Export`] in that command.
pub const EXPORT_PREFIX: &str = "export-";

/// What rsync fetches. The number is an index into the manifest's `parts`.
#[derive(Clone, Copy)]
pub enum Place {
    /// The files of a folder.
    Folder(usize),
    /// What the source has written for this standby: the dump of a database, or the listing of a folder.
    Export(usize),
}

/// A standby's request to another server, which is sent as JSON.
#[derive(Serialize, Deserialize)]
pub struct Question {
    pub app: String,
    /// The asking server.
    pub node: String,
    pub step: Step,
}

/// What a [`Question`] asks the other server to do.
#[derive(Serialize, Deserialize)]
pub enum Step {
    /// Asks the server to prove that it has the cluster's key. The answer has a proof for each key.
    Prove { challenge: String },
    /// Makes the dumps. The answer is a [`Manifest`]. `term` and `serial` say which data the asking standby has.
    Offer {
        /// The standby's setting `copy`. The source refuses unless its own is the same.
        entries: Vec<Box<str>>,
        term: u64,
        serial: u64,
        /// Set if the source is asked as a fellow standby, because the primary is dead.
        asks_standby: bool,
        /// The large pieces that the standby has loaded and proved, by their entries.
        known: BTreeMap<String, Vec<Piece>>,
    },
    /// Lists the folder at this position of `copy` again, without these databases. The answer is the listing's digest.
    List { position: usize, databases: Vec<String> },
    /// Asks a newly promoted primary what it had copied last before its promotion. The former primary finds its lost
    /// writes with that. The answer is an [`Inheritance`](super::record::Inheritance).
    Inheritance,
    /// Removes the dumps that `Offer` has made. The answer is a `bool`, which says whether that has worked.
    End,
    /// Waits until the primary refuses writes and the earlier requests have ended. The primary numbers its freezes, and
    /// the answer is the number of the current one.
    Drain,
    /// Like `Drain`, but goes on even if a write may still arrive. The answer is a `drain::Drained`.
    ForcedDrain,
    /// Has the primary give up its role, if it is still in the freeze with this number.
    Resign { freeze: u64 },
}

/// The source's description of one copy.
#[derive(Serialize, Deserialize)]
pub struct Manifest {
    /// The term of the source's data.
    pub term: u64,
    /// The number of this copy. `None` from a standby, because only the primary numbers its copies.
    pub serial: Option<u64>,
    /// The boot ID of the source's kernel, which shows whether it has rebooted since the last copy.
    pub boot: String,
    /// The age of the source's data. It is 0 if the source is the primary.
    pub age_secs: u64,
    /// The description of each entry, in the order of `copy`. Those of the SQLite databases that were found in folders follow.
    pub parts: Vec<DataState>,
}

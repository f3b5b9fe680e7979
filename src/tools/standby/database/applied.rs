//! What the loads so far have put into a standby's database. With it, the next load changes only what differs.
//!
//! A *load* makes the database equal to a dump from the *source*, the server that gives the copy. The dump has a *piece* with
//! the rows of each table. For each table that was proved equal we note two values: the identity of the piece that was loaded,
//! and a *fingerprint* of the table here just after that. The first changes when the source writes, and the second when
//! anything here does.
//!
//! The fingerprint also keeps the notes safe if a load is killed before it updates them. Each table that the killed
//! load has changed no longer has the noted fingerprint, and so is loaded again.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::dump::{Dump, Piece};
use crate::tools::standby::crypto;

/// For each piece's name, a short text that changes whenever the rows of that table change on this server.
pub type Fingerprints = BTreeMap<String, String>;

/// The notes about one database, which the standby stores between two copies.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Applied {
    /// The digests of each loaded table, by the name of its piece.
    pub pieces: BTreeMap<String, LoadedDigests>,
    /// The last schema that was applied completely.
    pub schema: Option<LoadedDigests>,
    /// The definitions whose SQL this server prints differently than the source, as another version of the database
    /// server may. It maps the digest of our text to the digest of the source's, so that the two count as the same.
    rewordings: BTreeMap<String, String>,
    /// For each right that the source has granted, the statement that takes it back.
    revocations: BTreeSet<String>,
    /// For each of the source's accounts, a digest of its password there.
    passwords: BTreeMap<String, String>,
    /// If the database has scheduled jobs: whether the source's scheduler runs.
    pub scheduler: Option<bool>,
}

/// The digests of a table or a schema after a load: on the source, and here. If either has changed, it is loaded again.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct LoadedDigests {
    /// The digest on the source.
    pub source: String,
    /// The fingerprint here.
    pub own: String,
}

/// The statements that create one object of a schema.
pub trait Definition {
    /// The object's kind and name.
    fn key(&self) -> String;
    /// The SQL that creates the object.
    fn sql(&self) -> &str;

    fn digest(&self) -> String {
        crypto::digest(format!("{}\n{}", self.key(), self.sql()))
    }
}

impl Applied {
    /// Whether the table here has exactly the rows of this piece. `own` has the tables' current fingerprints.
    pub fn has(&self, piece: &Piece, own: &Fingerprints) -> bool {
        let Some(outcome) = self.pieces.get(&piece.name) else { return false };
        outcome.source == piece.identity() && own.get(&piece.name) == Some(&outcome.own)
    }

    /// Notes that the tables in `fingerprints` have just been loaded from the dump. The dump's other tables keep their
    /// notes. The notes of tables that are no longer in the dump are deleted.
    pub fn note_rows(&mut self, dump: &Dump, mut fingerprints: Fingerprints) {
        let mut earlier = core::mem::take(&mut self.pieces);
        for piece in dump.index.data() {
            let outcome = match fingerprints.remove(&piece.name) {
                Some(own) => Some(LoadedDigests { source: piece.identity().into(), own }),
                None => earlier.remove(&piece.name),
            };
            if let Some(outcome) = outcome {
                self.pieces.insert(piece.name.clone(), outcome);
            }
        }
    }

    /// Whether anything here has written to a table since its load. `own` has the tables' current fingerprints.
    pub fn has_own_writes(&self, own: &Fingerprints) -> bool {
        self.pieces.iter().any(|(name, outcome)| own.get(name) != Some(&outcome.own))
    }

    /// Whether neither the source's schema nor this server's has changed since a load last applied it completely.
    pub fn has_schema<D: Definition>(&self, source: &[D], own: &[D]) -> bool {
        self.schema == Some(LoadedDigests { source: digest_of_all(source), own: digest_of_all(own) })
    }

    /// Notes that the source's definitions have been applied. `own` are the definitions that this server has as a
    /// result.
    pub fn note_schema<D: Definition>(&mut self, source: &[D], own: &[D]) {
        let by_key =
            BTreeMap::from_iter(source.iter().map(|definition| (definition.key(), definition.digest())));
        self.rewordings.clear();
        for definition in own {
            if let Some(digest) =
                by_key.get(&definition.key()).filter(|digest| **digest != definition.digest())
            {
                self.rewordings.insert(definition.digest(), digest.clone());
            }
        }
        self.schema = Some(LoadedDigests { source: digest_of_all(source), own: digest_of_all(own) });
    }

    /// For each of our `own` definitions, the position of the same one in `source`, or `None` if the source has no such
    /// one.
    pub fn matches<D: Definition>(&self, source: &[D], own: &[D]) -> Vec<Option<usize>> {
        let positions = BTreeMap::from_iter(source.iter().map(D::digest).zip(0..));
        let position = |digest: String| {
            positions.get(&digest).or_else(|| positions.get(self.rewordings.get(&digest)?)).copied()
        };
        own.iter().map(D::digest).map(position).collect()
    }

    /// Remembers the statements that would revoke all rights that the source grants now. Returns the earlier statements for
    /// the rights that it no longer grants, which the caller must run.
    pub fn follow_rights(&mut self, revocations: BTreeSet<String>) -> Vec<String> {
        let due = self.revocations.difference(&revocations).cloned().collect();
        self.revocations = revocations;
        due
    }

    /// Whether an earlier load has seen another password for this account of the source.
    pub fn has_other_password(&self, account: &str, password: &str) -> bool {
        self.passwords.get(account).is_some_and(|known| *known != crypto::digest(password))
    }

    pub fn note_password(&mut self, account: &str, password: &str) {
        self.passwords.insert(account.into(), crypto::digest(password));
    }
}

fn digest_of_all<D: Definition>(definitions: &[D]) -> String {
    crypto::digest(String::from_iter(definitions.iter().map(D::digest)))
}

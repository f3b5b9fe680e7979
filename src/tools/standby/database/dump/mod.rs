//! The folder that a database is sent as: an index, the schema, and a *piece* with the rows of each table.
//!
//! The index lists each piece with its digest, so a standby fetches and loads only the pieces that have changed. It also has the
//! facts by which a standby notices that a database has gone back in time. `writer.rs` makes a dump.

mod writer;

pub use writer::{DumpWriter, PieceWriter};

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::encoding::json;
use crate::tools::standby::crypto::{self, Digest};
use crate::tools::standby::disk;

/// The name of the file with the [`Index`].
pub const INDEX: &str = "index";
/// The name of a piece that is the whole database. A dump of the stored format 1 has only this file.
pub const WHOLE: &str = "dump";
/// The name of the piece with the definitions, as JSON. No table has that name, because those are quoted or qualified.
const SCHEMA: &str = "schema";

/// A dump on the disk: its folder, and the index of the pieces in it.
#[derive(Clone)]
pub struct Dump {
    pub folder: PathBuf,
    pub index: Index,
}

/// The table of contents of a dump, with the facts by which a standby notices lost data.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Index {
    pub pieces: Vec<Piece>,
    /// The numbers that only grow while the database goes forward in time, such as its sequences, by name.
    pub counters: BTreeMap<String, Counter>,
    /// The database's *births*: values that change when it is created anew, such as the creation times of its oldest
    /// tables.
    pub births: Vec<String>,
    /// The birth of each table, by the name of its piece. It changes when that table is created anew.
    pub table_births: BTreeMap<String, String>,
}

/// One file of a dump, such as the rows of one table.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Piece {
    /// The piece's name, which is usually the quoted name of its table.
    pub name: String,
    /// The digest of the file's content.
    pub digest: String,
    pub bytes: u64,
    pub rows: u64,
    /// Set for a table that a restart or a crash empties.
    pub is_volatile: bool,
    /// The *checksum* of the table, which the source's database server has computed from its stored values. A load is proved
    /// if the server here computes the same. It is empty for a piece that is no table, and in a dump of version 0.10.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub checksum: String,
    /// The digest of the first row.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_row: Option<String>,
}

impl Piece {
    /// A text that changes with the piece's content. If possible, it does not depend on the order of the rows.
    pub fn identity(&self) -> &str {
        if self.checksum.is_empty() { &self.digest } else { &self.checksum }
    }

    pub fn has_rows_of(&self, other: &Self) -> bool {
        self.identity() == other.identity() || self.digest == other.digest
    }

    /// Whether a table with this checksum has the piece's rows, as far as the dump can tell.
    pub fn is_proved_by(&self, checksum: &str) -> bool {
        self.checksum.is_empty() || self.checksum == checksum
    }
}

/// A number that a database counts up, such as a sequence or an `AUTO_INCREMENT`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Counter {
    pub value: u64,
    /// The digest of the first row of the table whose IDs come from this counter. If a counter falls and this row is
    /// the same, the table was not just emptied and filled again.
    pub first_row: Option<String>,
    /// Set if deleting the table's newest rows lowers the counter, as with SQLite's row IDs.
    pub reuses_numbers: bool,
}

impl Dump {
    pub fn open(folder: &Path) -> Result<Self, String> {
        Ok(Self { folder: folder.into(), index: read_json(&folder.join(INDEX))? })
    }

    /// A digest of the whole dump. Hashing the index is enough, because that has the digest of each piece.
    pub fn digest(&self) -> String {
        crypto::digest(json::text(&self.index))
    }

    /// Reads the piece with the schema. Its type depends on the kind of database.
    pub fn schema<T: DeserializeOwned>(&self) -> Result<T, String> {
        read_json(&self.path(SCHEMA))
    }

    pub fn path(&self, piece: &str) -> PathBuf {
        self.folder.join(file_name(piece))
    }

    pub fn copy_piece(&self, piece: &str, out: &mut dyn Write) -> io::Result<()> {
        io::copy(&mut File::open(self.path(piece))?, out).map(drop)
    }

    /// Deletes the files of pieces that the index no longer has.
    pub fn remove_strays(&self) {
        let mut kept = Vec::from_iter(self.index.pieces.iter().map(|piece| self.path(&piece.name)));
        kept.push(self.folder.join(INDEX));
        kept.sort_unstable();
        for path in disk::children(&self.folder).iter().filter(|path| kept.binary_search(path).is_err()) {
            let _ = fs::remove_file(path);
        }
    }
}

impl Index {
    pub fn piece(&self, name: &str) -> Option<&Piece> {
        self.pieces.iter().find(|piece| piece.name == name)
    }

    /// The pieces with data, which are all but the schema.
    pub fn data(&self) -> impl Iterator<Item = &Piece> {
        self.pieces.iter().filter(|piece| piece.name != SCHEMA)
    }

    /// The pieces with rows that survive a restart.
    pub fn lasting_rows(&self) -> impl Iterator<Item = &Piece> {
        self.pieces.iter().filter(|piece| piece.rows > 0 && !piece.is_volatile)
    }

    /// Those of the [`Self::lasting_rows`] that an earlier dump lacks, or has with other rows.
    pub fn changed_since(&self, earlier: &Self) -> impl Iterator<Item = &Piece> {
        self.lasting_rows().filter(|now| earlier.piece(&now.name).is_none_or(|was| !now.has_rows_of(was)))
    }

    /// The number of rows that survive a restart.
    pub fn row_count(&self) -> u64 {
        self.lasting_rows().map(|piece| piece.rows).sum()
    }

    pub fn bytes(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.bytes).sum()
    }
}

/// The name of a piece's file. A table may have any name, so its file is named by a hash.
pub fn file_name(piece: &str) -> String {
    match piece {
        WHOLE | SCHEMA => piece.into(),
        // 24 characters of Base64 are 144 bits. A slash cannot be in a file's name.
        table => crypto::digest(table)[..24].replace('/', "_"),
    }
}

/// The digest of a file's content.
pub fn digest_of(path: &Path) -> Result<String, String> {
    let mut file = File::open(path).map_err(disk::error(path))?;
    let (mut digest, mut buffer) = (Digest::start(), vec![0; 64 << 10]);
    loop {
        match file.read(&mut buffer).map_err(disk::error(path))? {
            0 => return Ok(digest.text()),
            length => digest.add(&buffer[..length]),
        }
    }
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, String> {
    let text = fs::read(path).map_err(disk::error(path))?;
    json::read(&text).map_err(|error| format!("{} is damaged: {error}", path.display()))
}

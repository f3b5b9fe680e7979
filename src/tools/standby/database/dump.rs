//! The folder that a database is sent as: an index, the schema, and a *piece* with the rows of each table.
//!
//! A standby fetches and loads only the pieces whose digests have changed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::encoding::json;
use crate::tools::standby::crypto::{self, Digest};
use crate::tools::standby::disk::{self, MakeRoom};

pub const INDEX: &str = "index";
/// The name of a piece that is the whole database. Version 0.9 sends and expects only this file.
pub const WHOLE: &str = "dump";
/// The name of the piece with the definitions, as JSON. No table has that name, because those are quoted or qualified.
const SCHEMA: &str = "schema";
/// The number of bytes that are written between two checks of the free space.
const SPACE_CHECK_BYTES: u64 = 8 << 20;

/// A dump on the disk: its folder, and the index of the pieces in it.
#[derive(Clone)]
pub struct Dump {
    pub folder: PathBuf,
    pub index: Index,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Index {
    pub pieces: Vec<Piece>,
    /// The numbers that only grow while the database goes forward in time, such as its sequences, by name.
    pub counters: BTreeMap<String, Counter>,
    /// The database's birth marks, such as the times of creation of its oldest tables. A database that was created anew has
    /// none of its earlier marks.
    pub births: Vec<String>,
    /// A mark for each table that changes when the table is created anew, by the name of its piece.
    pub table_births: BTreeMap<String, String>,
}

/// One file of a dump, such as the rows of one table.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Piece {
    pub name: String,
    pub digest: String,
    pub bytes: u64,
    pub rows: u64,
    /// Set for a table that a restart or a crash empties.
    pub is_volatile: bool,
}

/// A number that a database counts up, such as a sequence or an `AUTO_INCREMENT`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Counter {
    pub value: u64,
    /// A digest of the first row of the table that it numbers. It stays the same unless that table is emptied.
    pub first_row: Option<String>,
    /// Set if deleting the newest rows lowers it.
    pub reuses_numbers: bool,
}

/// Writes one piece. It stops before the disk is full, which would stop the site too.
pub struct PieceWriter<'a> {
    piece: Piece,
    path: PathBuf,
    file: BufWriter<File>,
    digest: Digest,
    /// The digest of the bytes up to the end of the first row.
    first_row: Digest,
    /// The size of the piece up to which the free space has been checked.
    checked_until: u64,
    make_room: MakeRoom<'a>,
}

/// Writes a dump into a folder that exists.
pub struct DumpWriter<'a> {
    pub folder: &'a Path,
    pub make_room: MakeRoom<'a>,
    pub index: Index,
    /// The digests of the tables' first rows, by the names of the pieces.
    first_rows: BTreeMap<String, String>,
}

impl Dump {
    pub fn open(folder: &Path) -> Result<Self, String> {
        Ok(Self { folder: folder.into(), index: read_json(&folder.join(INDEX))? })
    }

    /// A hash of all that the dump has.
    pub fn digest(&self) -> String {
        crypto::digest(json::text(&self.index))
    }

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

    pub fn row_count(&self) -> u64 {
        self.lasting_rows().map(|piece| piece.rows).sum()
    }

    pub fn bytes(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.bytes).sum()
    }
}

impl<'a> DumpWriter<'a> {
    pub fn new(folder: &'a Path, make_room: MakeRoom<'a>) -> Self {
        Self { folder, make_room, index: Index::default(), first_rows: BTreeMap::new() }
    }

    pub fn begin(&self, name: &str) -> Result<PieceWriter<'a>, String> {
        let path = self.folder.join(file_name(name));
        Ok(PieceWriter {
            piece: Piece { name: name.into(), ..Piece::default() },
            file: BufWriter::new(File::create(&path).map_err(disk::error(&path))?),
            path,
            digest: Digest::start(),
            first_row: Digest::start(),
            checked_until: 0,
            make_room: self.make_room,
        })
    }

    /// Adds the piece to the index.
    pub fn end(&mut self, mut writer: PieceWriter<'_>) -> Result<(), String> {
        writer.file.flush().map_err(disk::error(&writer.path))?;
        if writer.piece.rows > 0 {
            self.first_rows.insert(writer.piece.name.clone(), writer.first_row.text());
        }
        self.index.pieces.push(Piece { digest: writer.digest.text(), ..writer.piece });
        Ok(())
    }

    pub fn add_text(&mut self, name: &str, text: &str) -> Result<(), String> {
        let mut piece = self.begin(name)?;
        piece.write(text.as_bytes())?;
        self.end(piece)
    }

    pub fn add_schema(&mut self, schema: &impl Serialize) -> Result<(), String> {
        self.add_text(SCHEMA, &json::text(schema))
    }

    /// Adds a counter. The piece of the `table` that it numbers must be complete.
    pub fn add_counter(&mut self, name: &str, value: u64, table: Option<&str>) {
        let first_row = table.and_then(|table| self.first_rows.get(table)).cloned();
        self.index.counters.insert(name.into(), Counter { value, first_row, reuses_numbers: false });
    }

    pub fn mark_volatile(&mut self, table: &str) {
        if let Some(piece) = self.index.pieces.iter_mut().find(|piece| piece.name == table) {
            piece.is_volatile = true;
        }
    }

    pub fn finish(self) -> Result<Dump, String> {
        disk::replace(&self.folder.join(INDEX), &json::text(&self.index))?;
        Ok(Dump { folder: self.folder.into(), index: self.index })
    }
}

impl PieceWriter<'_> {
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.piece.bytes += bytes.len() as u64;
        if self.piece.bytes > self.checked_until {
            (self.make_room)(&self.path, SPACE_CHECK_BYTES + bytes.len() as u64)?;
            self.checked_until = self.piece.bytes + SPACE_CHECK_BYTES;
        }

        self.digest.add(bytes);
        if self.piece.rows == 0 {
            self.first_row.add(bytes);
        }
        self.file.write_all(bytes).map_err(disk::error(&self.path))
    }

    pub fn end_row(&mut self) {
        self.piece.rows += 1;
    }
}

/// The name of a piece's file. A table may have any name, so its file is named by a hash.
pub fn file_name(piece: &str) -> String {
    match piece {
        WHOLE | SCHEMA => piece.into(),
        table => crypto::digest(table)[..24].replace('/', "_"),
    }
}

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

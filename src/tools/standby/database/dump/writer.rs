//! Writes a dump: a folder with one file, a *piece*, for each table, and an index of them.
//!
//! The code for each kind of database calls [`DumpWriter::begin`] for a table, writes its rows to the [`PieceWriter`], and passes
//! that to [`DumpWriter::end`]. The index is written last, by [`DumpWriter::finish`].

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::{Counter, Dump, INDEX, Index, Piece, SCHEMA, file_name};
use crate::encoding::json;
use crate::tools::standby::crypto::Digest;
use crate::tools::standby::disk::{self, MakeRoom};

/// The number of bytes that are written between two checks of the free space.
const SPACE_CHECK_BYTES: u64 = 8 << 20;

/// Writes a dump into a folder that exists.
pub struct DumpWriter<'a> {
    pub folder: &'a Path,
    /// Makes sure that the disk of a path has room for a number of bytes, or fails.
    pub make_room: MakeRoom<'a>,
    pub index: Index,
    /// The pieces that the standby has already.
    known: &'a [Piece],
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

impl<'a> DumpWriter<'a> {
    pub fn new(folder: &'a Path, known: &'a [Piece], make_room: MakeRoom<'a>) -> Self {
        Self { folder, make_room, index: Index::default(), known }
    }

    /// The standby's piece of this name. If the table still has its checksum, the index may list it without a file.
    pub fn known(&self, name: &str) -> Option<&'a Piece> {
        self.known.iter().find(|piece| piece.name == name)
    }

    /// Creates the file of the piece `name`.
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
        let first_row = (writer.piece.rows > 0).then(|| writer.first_row.text());
        self.index.pieces.push(Piece { digest: writer.digest.text(), first_row, ..writer.piece });
        Ok(())
    }

    /// Adds a piece that has this text and no rows.
    pub fn add_text(&mut self, name: &str, text: &str) -> Result<(), String> {
        let mut piece = self.begin(name)?;
        piece.write(text.as_bytes())?;
        self.end(piece)
    }

    pub fn add_schema(&mut self, schema: &impl Serialize) -> Result<(), String> {
        self.add_text(SCHEMA, &json::text(schema))
    }

    /// Adds a *counter*, such as a sequence or an `AUTO_INCREMENT`, to the index. `table` is the table whose IDs it
    /// supplies. That table's piece must be complete, because the counter is stored with the digest of its first row.
    pub fn add_counter(&mut self, name: &str, value: u64, table: Option<&str>) {
        let first_row = table.and_then(|table| self.index.piece(table)?.first_row.clone());
        self.index.counters.insert(name.into(), Counter { value, first_row, reuses_numbers: false });
    }

    /// Notes that a restart or a crash empties this table.
    pub fn note_volatile(&mut self, table: &str) {
        if let Some(piece) = self.piece(table) {
            piece.is_volatile = true;
        }
    }

    pub fn note_checksum(&mut self, table: &str, checksum: String) {
        if let Some(piece) = self.piece(table) {
            piece.checksum = checksum;
        }
    }

    fn piece(&mut self, name: &str) -> Option<&mut Piece> {
        self.index.pieces.iter_mut().rfind(|piece| piece.name == name)
    }

    /// Writes the index, which completes the dump.
    pub fn finish(self) -> Result<Dump, String> {
        disk::replace(&self.folder.join(INDEX), &json::text(&self.index))?;
        Ok(Dump { folder: self.folder.into(), index: self.index })
    }
}

impl PieceWriter<'_> {
    /// Appends bytes to the current row.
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

    /// Counts the current row as complete.
    pub fn end_row(&mut self) {
        self.piece.rows += 1;
    }
}

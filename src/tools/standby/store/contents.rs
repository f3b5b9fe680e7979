//! Writes a database's dump, or a notice for the operator, into a *save*: the folder with the data that one copy has replaced
//! on this standby.
//!
//! The code in `fetch/` calls this with the save's name. The files of a folder need no code here, because rsync moves them into
//! the save itself.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use super::{NOTICE, SaveStore};
use crate::tools::host::program::{self, Input};
use crate::tools::standby::database::Database;
use crate::tools::standby::database::dump::{Dump, WHOLE};
use crate::tools::standby::disk;
use crate::tools::standby::site::file_name;

/// The number of bytes that are written between two checks of the free space.
const SPACE_CHECK_BYTES: u64 = 8 << 20;

impl SaveStore {
    /// Writes a dump into the save `name`, as one compressed file, and returns its path. The file appears only when it
    /// is complete. `entry` names the database as the app's setting `copy` does.
    pub fn add_dump(
        &self,
        name: &str,
        entry: &str,
        database: &dyn Database,
        dump: &Dump,
    ) -> Result<PathBuf, String> {
        // A dump is either the database as one file (the piece `WHOLE`), or several pieces that are joined into an SQL
        // script.
        let ending = if dump.index.piece(WHOLE).is_some() { "gz" } else { "sql.gz" };
        let path = &self.path(name).join(format!("{}.{ending}", file_name(entry)));
        // Writes the dump in the form that the operator can load with the database's own client.
        let content: Input<'_> = &|out| database.write_whole(dump, out);

        let part = path.with_extension("part");
        let result =
            self.compress(&part, content).and_then(|()| fs::rename(&part, path).map_err(disk::error(path)));
        if result.is_err() {
            let _ = fs::remove_file(&part);
            self.remove_if_empty(path.parent().unwrap_or(path));
        }
        result.map(|()| path.clone())
    }

    /// Adds a paragraph to the file [`NOTICE`] in the save `name`. That file tells the operator about writes that the
    /// primary lacks, and a save that has it never expires. If `name` is a folder within a save, that save gets it.
    pub fn add_notice(&self, name: &str, paragraph: &str) -> Result<(), String> {
        let path = self.path(name.split('/').next().unwrap_or(name)).join(NOTICE);
        let text = fs::read_to_string(&path).unwrap_or_else(|_| {
            "This folder has writes that the primary lacks. picored does not put them back.\n\
             Delete the folder when you no longer need it, which also ends the alert.\n"
                .into()
        });
        if text.contains(paragraph) { Ok(()) } else { disk::replace(&path, &format!("{text}\n{paragraph}")) }
    }

    /// Pipes the `content` through gzip into a new file at `path`. It deletes older saves if the disk runs short.
    fn compress(&self, path: &Path, content: Input<'_>) -> Result<(), String> {
        let folder = path.parent().unwrap_or(path);
        let mut file =
            fs::create_dir_all(folder).and_then(|()| File::create(path)).map_err(disk::error(path))?;

        let mut gzip = program::command("gzip");
        // `-1` is gzip's fastest level. The closure copies gzip's output piece by piece, and a short piece is the last.
        let output = program::stream(gzip.arg("-1"), content, &mut |compressed| loop {
            self.make_room(path, SPACE_CHECK_BYTES)?;
            let written =
                io::copy(&mut compressed.take(SPACE_CHECK_BYTES), &mut file).map_err(disk::error(path))?;
            if written < SPACE_CHECK_BYTES {
                return Ok(());
            }
        })?;
        program::result(&gzip, &output)?;
        file.flush().and_then(|()| file.sync_all()).map_err(disk::error(path))
    }
}

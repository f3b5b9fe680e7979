//! Fetches a database's dump into a new folder. rsync sends only what differs from the dump that this server has.
//!
//! A dump has an index, and a file (*piece*) for each table and for the schema. The index lists each piece's digest. So the
//! index is fetched first, and then only the pieces that have changed. The others are hard links to those of the old dump.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;

use super::context::{Context, CopyPart};
use crate::tools::host::program;
use crate::tools::standby::database::dump::{self, Dump, INDEX};
use crate::tools::standby::disk;
use crate::tools::standby::folder::listing::LISTING;
use crate::tools::standby::protocol::Place;

/// Fetches one database's dump into the empty `folder`, from the *source*, the server that gives the copy. `part` says
/// which database it is. `basis` is the dump that this server already has.
pub fn run(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    basis: Option<&Dump>,
    folder: &Path,
) -> Result<Dump, String> {
    // Start with hard links to the old dump, and fetch the new index. rsync replaces a file by renaming, so the old
    // dump is not changed. Then delete the pieces that the new index no longer lists.
    for path in basis.iter().flat_map(|basis| disk::children(&basis.folder)) {
        link(&path, folder);
    }
    fetch_files(context, part, &[INDEX.into()], folder)?;
    verify(part, &folder.join(INDEX), &part.source.digest)?;
    let dump = Dump::open(folder)?;
    dump.remove_strays();

    // Fetch and verify the pieces that have changed or are missing.
    let known = BTreeMap::from_iter(
        basis.iter().flat_map(|basis| &basis.index.pieces).map(|piece| (&piece.name, &piece.digest)),
    );
    let mut changed = Vec::from_iter(&dump.index.pieces);
    changed
        .retain(|piece| known.get(&piece.name) != Some(&&piece.digest) || !dump.path(&piece.name).exists());

    context.store.make_room(folder, changed.iter().map(|piece| piece.bytes).sum())?;
    fetch_files(
        context,
        part,
        &Vec::from_iter(changed.iter().map(|piece| dump::file_name(&piece.name))),
        folder,
    )?;
    changed.iter().try_for_each(|piece| verify(part, &dump.path(&piece.name), &piece.digest))?;
    Ok(dump)
}

/// Fetches a folder's listing, which has this digest, into `folder`. An earlier one there saves most of the transfer.
pub fn listing(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    digest: &str,
    folder: &Path,
) -> Result<(), String> {
    if dump::digest_of(&folder.join(LISTING)).is_ok_and(|known| known == digest) {
        return Ok(());
    }
    fetch_files(context, part, &[LISTING.into()], folder)?;
    verify(part, &folder.join(LISTING), digest)
}

/// Makes a hard link to `file` in `folder`, so that rsync has an old version to compare with.
pub fn link(file: &Path, folder: &Path) {
    // If this fails, rsync only has to send more.
    let _ = fs::hard_link(file, folder.join(file.file_name().unwrap_or_default()));
}

/// Fetches the files with these `names` from the source's dump into `folder`.
fn fetch_files(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    names: &[String],
    folder: &Path,
) -> Result<(), String> {
    let list = String::from_iter(names.iter().map(|name| format!("/{name}\n")));
    let list_path = context.link.scratch().join("wanted");
    fs::write(&list_path, list).map_err(disk::error(&list_path))?;

    let mut rsync = context.link.rsync(Place::Export(part.position));
    // Transfer only the listed files, and do so even if their size and time look unchanged.
    rsync.args(["--recursive", "--ignore-times", "--include-from"]).arg(list_path).arg("--exclude=*");
    program::run(rsync.arg("--temp-dir").arg(context.link.scratch()).arg(folder.join(""))).map(drop)
}

/// Fails unless the file has this digest. It also syncs the file to the disk, because a later copy trusts it without reading
/// it.
fn verify(part: &CopyPart<'_>, path: &Path, digest: &str) -> Result<(), String> {
    if dump::digest_of(path)? != digest {
        return Err(format!("the dump of {} has changed on its way", part.entry));
    }
    File::open(path).and_then(|file| file.sync_all()).map_err(disk::error(path))
}

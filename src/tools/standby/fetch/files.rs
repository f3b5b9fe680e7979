//! On a standby: copies one folder from the *source*, the server that gives the copy.
//!
//! `mod.rs` calls [`copy`] for each folder in the app's setting `copy`. It compares three descriptions of the folder: `source`
//! is the folder there, `own` is the folder here, and `loaded` is this server's record of the last copy. If either folder has
//! changed since that copy, rsync runs.
//!
//! `deletions.rs` decides whether rsync may delete files here, `file_saves.rs` keeps the files that it replaces, and
//! `listings.rs` proves the result.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use super::context::{Context, CopyOccasion, CopyPart, PartReport};
use super::deletions::{self, DeletionBan};
use super::file_saves;
use super::listings::Listings;
use crate::tools::standby::folder::compare::{Outlook, PATHS_MAX};
use crate::tools::standby::folder::links;
use crate::tools::standby::folder::receive::{FolderTransfer, write_patterns};
use crate::tools::standby::folder::survey::Folder;
use crate::tools::standby::record::{Loaded, PendingSave};
use crate::tools::standby::rights;
use crate::tools::standby::state::DataState;

/// Brings the folder at `path` up to date with the source, and records the result.
pub fn copy(context: &mut Context<'_>, part: &CopyPart<'_>, path: &str) -> Result<PartReport, String> {
    let source = part.source;
    let folder = Folder::open(context.site, path)?.without(&source.databases)?;
    let listings = Listings::new(context, part)?;
    let mut own = folder.inspect(&listings.own_before())?;
    let mut loaded = match context.loaded(part.entry) {
        Some(loaded) if is_same_folder(loaded, &folder, &own) => loaded.clone(),
        _ => new_record(context, part.entry, &own)?,
    };

    // Decide what rsync may do. A *ban* is a reason why it must not delete any file.
    let ban = deletions::find_ban(context, part, &loaded, &folder.root, &own);
    let may_delete = ban.is_none();
    let transfer = plan_transfer(&folder, source, &own, may_delete);

    let is_partial = leaves_something_out(&transfer, source);
    let is_proved = loaded.listings == [&*source.listing, &*own.listing];
    let has_new_data = loaded.digest != source.digest || loaded.own_digest != own.digest || !is_proved;
    // rsync also runs if the last copy had to leave something out and this one need not, or the other way round.
    let has_changed = has_new_data || is_partial != loaded.is_partial;
    if has_changed {
        own = run_transfer(context, part, transfer, &own, &listings, &mut loaded)?;
        loaded.held_files = listings.held_files(&folder.root, &loaded.held_files);
        listings.keep()?;
        loaded.digest.clone_from(&source.digest);
        loaded.own_digest.clone_from(&own.digest);
        loaded.serial = context.serial(&loaded);
        loaded.is_partial = is_partial;
    }

    // A ban matters only if files remain here that the source lacks. For example, none remain if the operator has moved
    // the files off a volume before removing it.
    let has_kept_files = own.item_count > source.item_count || own.bytes > source.bytes;
    let ban = if has_kept_files { ban } else { None };
    match &ban {
        // The record keeps the source's old count and volumes, so the next copy finds the same loss and deletes nothing either.
        Some(ban) => loaded.lacks_volume |= ban.is_volume_missing,
        None => accept_source(context, source, &mut loaded),
    }

    // Record the folder as it is now. Its births and volumes will show if it is replaced by another.
    let has_numeric_owners = loaded.has_numeric_owners;
    loaded.own_births = folder.births();
    loaded.own_volumes = Some(own.volumes);
    context.note(part.entry, loaded)?;

    // Report what this server would be missing as the primary. Owners that are only numbers need no accounts here.
    let mut lacks = folder_lacks(context, &folder, source, ban);
    if !has_numeric_owners {
        lacks.extend(rights::lacks(&folder.root, &source.rights));
    }
    Ok(PartReport { has_changed, lacks })
}

/// Whether the folder here is still the one that the last copy has written to, and is on the same mounted file systems.
/// The *births*, which are the creation times of its oldest files, show if it was replaced.
fn is_same_folder(loaded: &Loaded, folder: &Folder, own: &DataState) -> bool {
    !loaded.is_displaced(&folder.births())
        && loaded.own_volumes.as_ref().is_none_or(|volumes| *volumes == own.volumes)
}

/// Makes a new record for a folder whose files do not come from this source, as after a change of primary.
fn new_record(context: &Context<'_>, entry: &str, own: &DataState) -> Result<Loaded, String> {
    // Choose where to keep the files that the first copy will replace.
    let saving = Some(file_saves::for_unrelated_files(context, entry, own)?);

    // If only the files here were replaced, what the old record says about the source is still true, and is kept.
    let has_numeric_owners = context.record.parts.get(entry).is_some_and(|loaded| loaded.has_numeric_owners);
    let Loaded { item_count, volumes, .. } = context.loaded(entry).cloned().unwrap_or_default();
    let held_files =
        context.record.parts.get(entry).map(|loaded| loaded.held_files.clone()).unwrap_or_default();
    Ok(Loaded { saving, held_files, has_numeric_owners, item_count, volumes, ..Loaded::default() })
}

/// Chooses the options of rsync that follow from the contents of the two folders.
fn plan_transfer<'a>(
    folder: &'a Folder,
    source: &DataState,
    own: &DataState,
    deletes: bool,
) -> FolderTransfer<'a> {
    // The source may have replaced files with a symbolic link whose target is not copied. We then keep our files.
    let left_out = source.outward_links.iter().filter(|link| links::would_replace_data(link, &folder.root));
    let untouched = Vec::from_iter(left_out.map(|link| folder.root.join(&link.path)));

    FolderTransfer {
        folder,
        untouched,
        deletes,
        copies_acls: source.rights.has_acls || own.rights.has_acls,
        copies_attributes: source.rights.has_attributes || own.rights.has_attributes,
        has_numeric_owners: false,
        saves_room: source.disk_bytes < source.bytes,
        reads_contents: false,
        only: None,
        save: None,
    }
}

/// Whether the folder here will still differ from the source's after the transfer. That is so if deletions are banned,
/// if a link is left out, or if an owner of the source's files has no account here.
fn leaves_something_out(transfer: &FolderTransfer<'_>, source: &DataState) -> bool {
    !transfer.deletes || !transfer.untouched.is_empty() || !rights::has_owners(&source.rights)
}

/// Records that a copy is under way, runs rsync, and notes in `loaded` whether the result was proved. Returns the description of
/// the folder after that.
fn run_transfer(
    context: &mut Context<'_>,
    part: &CopyPart<'_>,
    mut transfer: FolderTransfer<'_>,
    own: &DataState,
    listings: &Listings,
    loaded: &mut Loaded,
) -> Result<DataState, String> {
    let Outlook { doubtful, mut own_writes } = listings.look_ahead(context, part)?;
    match (own_writes.is_empty(), context.record.service.is_some()) {
        (false, true) => {
            loaded.saving =
                context.save_for_own_writes().map(|name| PendingSave { name, has_lost_writes: true })
        }
        _ => own_writes.clear(),
    }
    if loaded.saving.is_none() {
        loaded.saving = file_saves::exceptional(context, loaded, transfer.deletes);
    }
    // Once a container has been seen to use the folder, its owners are always copied as numbers, not by name.
    loaded.has_numeric_owners |= part.source.rights.is_in_container;
    transfer.has_numeric_owners = loaded.has_numeric_owners;
    context.note_unfinished(part.entry, loaded.clone())?;
    context.store.make_room(&transfer.folder.root, part.source.disk_bytes.saturating_sub(own.disk_bytes))?;

    let (context, saving) = (&*context, loaded.saving.take());
    let run = |transfer: &FolderTransfer<'_>| {
        file_saves::transfer_and_save(context, part, transfer, saving.as_ref(), &own_writes)
    };
    if !doubtful.is_empty() {
        let patterns = listings.patterns();
        write_patterns(&patterns, &doubtful)?;
        // A full list may lack some files.
        let only = (doubtful.len() < PATHS_MAX).then_some(&*patterns);
        run(&FolderTransfer { reads_contents: true, only, ..transfer.clone() })?;
    }

    let mut round = run_round(context, part, &transfer, listings, &run)?;
    if !round.unexplained.is_empty() {
        let first = round.unexplained;
        round = run_round(context, part, &transfer, listings, &run)?;
        round.unexplained.retain(|path| first.contains(path));
    }
    loaded.differences = round.unexplained.iter().map(|path| format!("./{}", path.display())).collect();
    loaded.listings = if round.is_equal {
        [part.source.listing.clone(), round.own.listing.clone()]
    } else {
        Default::default()
    };
    Ok(round.own)
}

/// The result of one run of rsync.
struct Round {
    own: DataState,
    /// Set if the folder here is as the source's listing says.
    is_equal: bool,
    /// The paths that differ, although neither server has changed them meanwhile.
    unexplained: BTreeSet<PathBuf>,
}

fn run_round(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    transfer: &FolderTransfer<'_>,
    listings: &Listings,
    run: &dyn Fn(&FolderTransfer<'_>) -> Result<(), String>,
) -> Result<Round, String> {
    let began = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    run(transfer)?;
    let own = transfer.folder.inspect(&listings.own())?;

    let mut mismatches = listings.mismatches(transfer);
    let is_equal = mismatches.is_empty();
    // The application here may write to a log or a cache all the time.
    mismatches.retain(|mismatch| !mismatch.own.as_ref().is_some_and(|own| own.is_written_since(began)));
    Ok(Round { own, is_equal, unexplained: listings.unexplained(context, part, mismatches)? })
}

/// Records the source's number of files and its volumes as normal. The next copy compares with them to notice a loss.
fn accept_source(context: &Context<'_>, source: &DataState, loaded: &mut Loaded) {
    let knows_volumes = context.occasion != CopyOccasion::FromStandby;
    loaded.volumes = if knows_volumes { Some(source.volumes.clone()) } else { None };
    loaded.item_count = source.item_count;
    loaded.lacks_volume = false;
}

/// Tells the operator what would be wrong with the folder if this server became the primary: links without their targets,
/// files that were not deleted, and a disk that is nearly full.
fn folder_lacks(
    context: &Context<'_>,
    folder: &Folder,
    source: &DataState,
    ban: Option<DeletionBan>,
) -> Vec<String> {
    let mut lacks =
        Vec::from_iter(source.outward_links.iter().filter_map(|link| links::lack(link, &folder.root)));
    lacks.extend(ban.map(|ban| ban.reason));
    // Asking for no bytes only tests whether the disk is nearly full.
    lacks.extend(context.store.make_room(&folder.root, 0).err());
    lacks
}

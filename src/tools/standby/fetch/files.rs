//! On a standby: copies one folder from the *source*, the server that gives the copy.
//!
//! `mod.rs` calls [`copy`] for each folder in the app's setting `copy`. It compares three descriptions of the folder: `source`
//! is the folder there, `own` is the folder here, and `loaded` is this server's record of the last copy. If either folder has
//! changed since that copy, rsync runs.
//!
//! `deletions.rs` decides whether rsync may delete files here, and `file_saves.rs` keeps the files that it replaces.

use super::context::{Context, CopyOccasion, CopyPart, PartReport};
use super::deletions::{self, DeletionBan};
use super::file_saves;
use crate::tools::standby::folder::links;
use crate::tools::standby::folder::receive::FolderTransfer;
use crate::tools::standby::folder::survey::Folder;
use crate::tools::standby::record::Loaded;
use crate::tools::standby::rights;
use crate::tools::standby::state::DataState;

/// Brings the folder at `path` up to date with the source, and records the result.
pub fn copy(context: &mut Context<'_>, part: &CopyPart<'_>, path: &str) -> Result<PartReport, String> {
    let folder = Folder::open(context.site, path)?;
    let source = part.source;
    let mut own = folder.inspect()?;
    let mut loaded = match context.loaded(part.entry) {
        Some(loaded) if is_same_folder(loaded, &folder, &own) => loaded.clone(),
        _ => new_record(context, part.entry, &own)?,
    };

    // Decide what rsync may do. A *ban* is a reason why it must not delete any file.
    let ban = deletions::find_ban(context, part, &loaded, &folder.root, &own);
    let may_delete = ban.is_none();
    let transfer = plan_transfer(context, &folder, source, &own, may_delete);

    let is_partial = leaves_something_out(&transfer, source);
    let has_new_data = loaded.digest != source.digest || loaded.own_digest != own.digest;
    // rsync also runs if the last copy had to leave something out and this one need not, or the other way round.
    let has_changed = has_new_data || is_partial != loaded.is_partial;
    if has_changed {
        run_transfer(context, part, transfer, &own, &mut loaded)?;
        own = folder.inspect()?;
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
    Ok(Loaded { saving, has_numeric_owners, item_count, volumes, ..Loaded::default() })
}

/// Chooses the options of rsync that follow from the contents of the two folders.
fn plan_transfer<'a>(
    context: &Context<'_>,
    folder: &'a Folder,
    source: &DataState,
    own: &DataState,
    deletes: bool,
) -> FolderTransfer<'a> {
    // The source may have replaced files with a symbolic link whose target is not copied. We then keep our files.
    let left_out = source.outward_links.iter().filter(|link| links::would_replace_data(link, &folder.root));
    let untouched = Vec::from_iter(left_out.map(|link| folder.root.join(&link.path)));

    // A source of version 0.9 accepts none of rsync's options for ACLs, attributes and numeric owners.
    let knows_options = !context.is_source_0_9();
    FolderTransfer {
        folder,
        untouched,
        deletes,
        copies_acls: knows_options && (source.rights.has_acls || own.rights.has_acls),
        copies_attributes: knows_options && (source.rights.has_attributes || own.rights.has_attributes),
        has_numeric_owners: false,
        save: None,
    }
}

/// Whether the folder here will still differ from the source's after the transfer. That is so if deletions are banned,
/// if a link is left out, or if an owner of the source's files has no account here.
fn leaves_something_out(transfer: &FolderTransfer<'_>, source: &DataState) -> bool {
    !transfer.deletes || !transfer.untouched.is_empty() || !rights::has_owners(&source.rights)
}

/// Records that a copy is under way, and runs rsync.
fn run_transfer(
    context: &mut Context<'_>,
    part: &CopyPart<'_>,
    mut transfer: FolderTransfer<'_>,
    own: &DataState,
    loaded: &mut Loaded,
) -> Result<(), String> {
    if loaded.saving.is_none() {
        loaded.saving = file_saves::exceptional(context, loaded, transfer.deletes);
    }
    // Once a container has been seen to use the folder, its owners are always copied as numbers, not by name.
    loaded.has_numeric_owners |= part.source.rights.is_in_container;
    transfer.has_numeric_owners = loaded.has_numeric_owners && !context.is_source_0_9();
    context.note_unfinished(part.entry, loaded.clone())?;

    let growth_bytes = part.source.bytes.saturating_sub(own.bytes);
    context.store.make_room(&transfer.folder.root, growth_bytes)?;
    file_saves::transfer_and_save(context, part, transfer, loaded.saving.take())
}

/// Records the source's number of files and its volumes as normal. The next copy compares with them to notice a loss.
fn accept_source(context: &Context<'_>, source: &DataState, loaded: &mut Loaded) {
    let knows_volumes = !context.is_source_0_9() && context.occasion != CopyOccasion::FromStandby;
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

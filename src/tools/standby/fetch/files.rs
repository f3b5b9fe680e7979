//! On a standby: copies one folder from the *source*, the server that gives the copy.
//!
//! The files that rsync deletes or overwrites are moved into a *save*, a folder in this server's *store* of replaced data.
//! `loaded` is this server's record of the folder's last copy, `own` describes the folder here, and `source` the one there. A
//! *lack* is a sentence about something that this server would miss as the primary.
//!
//! A loss on the source must not spread. So a copy *holds* its deletions back if the folder there has shrunk by half, or by
//! more than the store can keep, or if its *volumes* (mounted file systems) have changed. New files still arrive. For
//! example, the primary boots without the volume of its uploads: the standby keeps all of them, and reports a lack. This hold
//! has nothing to do with that of the safety rules.

use std::path::Path;

use super::context::{Context, CopyOccasion, CopyPart, PartReport};
use crate::config::data::Data;
use crate::tools::standby::folder::links;
use crate::tools::standby::folder::receive::FolderTransfer;
use crate::tools::standby::folder::survey::Folder;
use crate::tools::standby::record::{Loaded, PendingSave};
use crate::tools::standby::site::file_name;
use crate::tools::standby::state::{DataState, SHRINK_MARGIN, Volume};
use crate::tools::standby::store::SaveKind;
use crate::tools::standby::{disk, rights, rules};

/// Brings the folder at `path` up to date with the source, and records the result.
pub fn copy(context: &mut Context<'_>, part: &CopyPart<'_>, path: &str) -> Result<PartReport, String> {
    let folder = Folder::open(context.site, path)?;
    let source = part.source;
    let mut own = folder.inspect()?;
    let mut loaded = match context.loaded(part.entry) {
        Some(loaded) if is_in_place(loaded, &folder, &own) => loaded.clone(),
        _ => start_over(context, part.entry, &own)?,
    };

    // Estimate how much this copy would delete. An empty digest means that the last copy was interrupted, or that there was
    // none. The estimate is then skipped, because a renamed file may be here under both names and look like a deletion.
    let deleted_bytes = if loaded.digest.is_empty() { 0 } else { own.bytes.saturating_sub(source.bytes) };
    // `hold` is the reason why this copy must delete nothing, if there is one.
    let hold = reason_to_hold(context, part, &loaded)
        .or_else(|| no_room_to_save(context, part, &folder.root, deleted_bytes));
    let lacks_volume = missing_volume(context, part, &loaded).is_some();
    // Real files here stay if the source has replaced them with a link whose target is not copied.
    let left_out = source.outward_links.iter().filter(|link| links::would_replace_data(link, &folder.root));
    let untouched = Vec::from_iter(left_out.map(|link| folder.root.join(&link.path)));
    let is_partial = hold.is_some() || !untouched.is_empty() || !rights::has_owners(&source.rights);
    // Run rsync if the folder has changed there or here, or if a reason to leave something out has come or gone.
    let has_changed =
        loaded.digest != source.digest || loaded.own_digest != own.digest || loaded.is_partial != is_partial;

    if has_changed {
        // While its volume was missing, the source wrote uploads into the bare mount point, and we copied them. Now the
        // volume is back and hides them, so this copy deletes them here. They must be saved as writes that the primary lacks.
        let has_lost_writes =
            loaded.lacks_volume && hold.is_none() && context.occasion == CopyOccasion::Routine;
        let kind = if has_lost_writes { Some(SaveKind::LastState) } else { context.exceptional_save() };
        if loaded.saving.is_none()
            && let Some(kind) = kind
        {
            loaded.saving = Some(PendingSave { name: context.store.name(kind), has_lost_writes });
        }
        loaded.has_numeric_owners |= source.rights.is_in_container;
        // The empty digest marks the copy as under way, so the next one repeats it after an interruption.
        context.note(part.entry, Loaded { digest: String::new(), ..loaded.clone() })?;

        // A source of version 0.9 accepts none of rsync's options for ACLs, attributes and numeric owners.
        let knows_options = context.manifest.has_pieces;
        let transfer = FolderTransfer {
            folder: &folder,
            untouched,
            deletes: hold.is_none(),
            copies_acls: knows_options && (source.rights.has_acls || own.rights.has_acls),
            copies_attributes: knows_options && (source.rights.has_attributes || own.rights.has_attributes),
            has_numeric_owners: knows_options && loaded.has_numeric_owners,
            save: None,
        };
        let growth = source.bytes.saturating_sub(own.bytes);
        receive(context, part, transfer, loaded.saving.take(), growth)?;

        own = folder.inspect()?;
        let serial = context.serial(&loaded);
        loaded = Loaded {
            digest: source.digest.clone(),
            own_digest: own.digest.clone(),
            serial,
            is_partial,
            ..loaded
        };
    }

    // A hold is needed only if it has kept files here that the source lacks. It keeps none if, for example, a volume was
    // removed after its files had been moved off it.
    // While a hold lasts, the record is not given the source's new count and volumes. The next copy then compares with the
    // old ones again, and holds back too.
    let has_kept_files = own.item_count > source.item_count || own.bytes > source.bytes;
    let hold = if has_kept_files { hold } else { None };
    loaded.lacks_volume = hold.is_some() && (lacks_volume || loaded.lacks_volume);
    if hold.is_none() {
        loaded.item_count = source.item_count;
        let knows_volumes = context.manifest.has_pieces && context.occasion != CopyOccasion::FromStandby;
        loaded.volumes = if knows_volumes { Some(source.volumes.clone()) } else { None };
    }
    let has_numeric_owners = loaded.has_numeric_owners;
    context
        .note(part.entry, Loaded { own_births: folder.births(), own_volumes: Some(own.volumes), ..loaded })?;

    let mut lacks =
        Vec::from_iter(source.outward_links.iter().filter_map(|link| links::lack(link, &folder.root)));
    lacks.extend(hold);
    // Asking for no bytes only tests whether the disk is nearly full.
    lacks.extend(context.store.make_room(&folder.root, 0).err());
    if !has_numeric_owners {
        lacks.extend(rights::lacks(&folder.root, &source.rights));
    }
    Ok(PartReport { has_changed, lacks })
}

/// Whether the folder here is still the one that the last copy has written to, and is on the same volumes.
fn is_in_place(loaded: &Loaded, folder: &Folder, own: &DataState) -> bool {
    !loaded.is_displaced(&folder.births())
        && loaded.own_volumes.as_ref().is_none_or(|volumes| *volumes == own.volumes)
}

/// Makes a new record for a folder whose files do not come from this source, and chooses the save for those files.
fn start_over(context: &Context<'_>, entry: &str, own: &DataState) -> Result<Loaded, String> {
    let turnover = context.turnover(entry)?;
    // `inherited` describes the last copy that the new primary got. If the folder here differs, it has writes that the
    // primary lacks.
    let has_lost_writes = turnover.inherited.is_some_and(|inherited| inherited.digest != own.digest);
    let saving = Some(PendingSave { name: context.store.name(turnover.kind), has_lost_writes });

    // What is known about the source still holds if only the files here were replaced.
    let has_numeric_owners = context.record.parts.get(entry).is_some_and(|loaded| loaded.has_numeric_owners);
    let Loaded { item_count, volumes, .. } = context.loaded(entry).cloned().unwrap_or_default();
    Ok(Loaded { saving, has_numeric_owners, item_count, volumes, ..Loaded::default() })
}

/// Says why this copy must delete nothing, with the remedy: the source's volumes have changed, or half of its files are gone.
fn reason_to_hold(context: &Context<'_>, part: &CopyPart<'_>, loaded: &Loaded) -> Option<String> {
    if context.occasion == CopyOccasion::Forced {
        return None;
    }
    let (server, force, now) = (&context.link.server, context.force_command(), &part.source.volumes);

    if let Some(Volume { mount_point: path, .. }) = missing_volume(context, part, loaded) {
        return Some(format!(
            "the volume {path} is missing on {server}; mount it, or delete its files here too with {force}"
        ));
    }
    if let Some(before) = earlier_volumes(context, loaded)
        && let Some(volume) = now.iter().find(|volume| !before.contains(volume))
    {
        let path = &volume.mount_point;
        return Some(format!(
            "a new volume at {path} hides files on {server}; move them onto it, or run {force}"
        ));
    }

    let has_shrunk = rules::has_shrunk(loaded.item_count, part.source.item_count, SHRINK_MARGIN);
    if has_shrunk && !has_moved(context, loaded.item_count - part.source.item_count) {
        return Some(format!(
            "{} on {server} has shrunk by half; if that is intended, run {force}",
            part.entry
        ));
    }
    None
}

/// The volumes that the source's folder had at an earlier copy, if they are known. Only a routine copy compares them.
fn earlier_volumes<'a>(context: &Context<'_>, loaded: &'a Loaded) -> Option<&'a [Volume]> {
    if context.occasion == CopyOccasion::Routine { loaded.volumes.as_deref() } else { None }
}

/// Finds a volume that the source's folder had at an earlier copy, and lacks now.
fn missing_volume<'a>(context: &Context<'_>, part: &CopyPart<'_>, loaded: &'a Loaded) -> Option<&'a Volume> {
    let before = earlier_volumes(context, loaded)?;
    before.iter().find(|volume| !part.source.volumes.contains(volume))
}

/// Says why this copy must delete nothing, with the remedy, if the store has no room for the files that it would delete.
fn no_room_to_save(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    folder: &Path,
    deleted_bytes: u64,
) -> Option<String> {
    if context.occasion == CopyOccasion::Forced || context.store.could_keep(folder, deleted_bytes) {
        return None;
    }
    Some(format!(
        "{} on {} has shrunk by {}, which there is no room to save; if that is intended, run {}",
        part.entry,
        context.link.server,
        disk::size(deleted_bytes),
        context.force_command()
    ))
}

/// Whether most of the `missing` files may have moved to a folder that was just added to `copy`, such as the target of a new
/// link.
fn has_moved(context: &Context<'_>, missing: u64) -> bool {
    let parts = context.site.parts().into_iter().zip(&context.manifest.parts);
    let new_folders = parts
        .filter(|((entry, data), _)| matches!(data, Data::Folder(_)) && context.new_entries.contains(entry));
    // The new folders have more than half as many files as are missing.
    2 * new_folders.map(|(_, state)| state.item_count).sum::<u64>() > missing
}

/// Runs rsync with the save that an exceptional copy has chosen, or else with an ordinary one. The folder needs `growth` more bytes.
fn receive(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    transfer: FolderTransfer<'_>,
    saving: Option<PendingSave>,
    growth: u64,
) -> Result<(), String> {
    let store = context.store;
    let name = match &saving {
        Some(saving) => Some(saving.name.clone()),
        None if store.has_retention() => Some(store.name(SaveKind::Ordinary)),
        None => None,
    };
    let save = name.map(|name| store.path(&name).join(file_name(part.entry)));

    store.make_room(&transfer.folder.root, growth)?;
    let result = FolderTransfer { save: save.as_deref(), ..transfer }
        .run(context.link.rsync(part.position), &context.make_room());
    let Some(save) = save else { return result };
    store.remove_if_empty(&save);

    // Even an incomplete save of lost writes must not expire.
    if let Some(PendingSave { name, has_lost_writes: true }) = saving
        && save.exists()
    {
        let (entry, save) = (part.entry, save.display());
        store.add_notice(
            &name,
            &format!(
                "The files of {entry} that the primary lacks, or has in another version, are in\n{save}\n"
            ),
        )?;
    }
    result
}

//! Copies one folder. If it has shrunk by half, or by more than the store can keep, or has lost a volume, new files
//! still arrive, but nothing is deleted.

use std::path::Path;

use super::context::{Context, Occasion, Part, PartReport};
use crate::config::data::Data;
use crate::tools::standby::folder::links;
use crate::tools::standby::folder::receive::Receipt;
use crate::tools::standby::folder::survey::Folder;
use crate::tools::standby::record::{Loaded, Saving};
use crate::tools::standby::site::file_name;
use crate::tools::standby::state::{SHRINK_MARGIN, State, Volume};
use crate::tools::standby::store::SaveKind;
use crate::tools::standby::{disk, rights, rules};

pub fn copy(context: &mut Context<'_>, part: &Part<'_>, path: &str) -> Result<PartReport, String> {
    let (folder, source) = (Folder::open(context.site, path)?, part.source);
    let mut own = folder.inspect()?;
    let is_in_place = |loaded: &&Loaded| {
        !loaded.is_displaced(&folder.births())
            && loaded.own_volumes.as_ref().is_none_or(|volumes| *volumes == own.volumes)
    };
    let mut loaded = match context.loaded(part.entry).filter(is_in_place) {
        Some(loaded) => loaded.clone(),
        None => start_over(context, part.entry, &own)?,
    };

    // An interrupted copy may have left a renamed file here twice.
    let deleted = if loaded.digest.is_empty() { 0 } else { own.bytes.saturating_sub(source.bytes) };
    let hold = reason_to_hold(context, part, &loaded)
        .or_else(|| reason_to_keep(context, part, &folder.root, deleted));
    let lacks_volume = missing_volume(context, part, &loaded).is_some();
    let left_out = source.outward_links.iter().filter(|link| links::would_replace_data(link, &folder.root));
    let untouched = Vec::from_iter(left_out.map(|link| folder.root.join(&link.path)));
    let is_partial = hold.is_some() || !untouched.is_empty() || !rights::has_owners(&source.rights);
    let has_changed =
        loaded.digest != source.digest || loaded.own_digest != own.digest || loaded.is_partial != is_partial;

    if has_changed {
        // A volume that is back hides what was uploaded while it was missing.
        let has_lost_writes = loaded.lacks_volume && hold.is_none() && context.occasion == Occasion::Routine;
        let kind = context.exceptional_save().or(has_lost_writes.then_some(SaveKind::LastState));
        let kept = kind.map(|kind| Saving { name: context.store.name(kind), has_lost_writes });
        loaded.saving = loaded.saving.or(kept);
        loaded.has_numeric_owners |= source.rights.is_in_container;
        context.note(part.entry, Loaded { digest: String::new(), ..loaded.clone() })?;

        let knows_options = context.manifest.has_pieces;
        let receipt = Receipt {
            folder: &folder,
            untouched,
            deletes: hold.is_none(),
            copies_acls: knows_options && (source.rights.has_acls || own.rights.has_acls),
            copies_attributes: knows_options && (source.rights.has_attributes || own.rights.has_attributes),
            has_numeric_owners: knows_options && loaded.has_numeric_owners,
            save: None,
        };
        let growth = source.bytes.saturating_sub(own.bytes);
        receive(context, part, receipt, loaded.saving.take(), growth)?;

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

    // A volume may have come or gone together with its files.
    let hold = hold.filter(|_| own.item_count > source.item_count || own.bytes > source.bytes);
    loaded.lacks_volume = hold.is_some() && (lacks_volume || loaded.lacks_volume);
    if hold.is_none() {
        loaded.item_count = source.item_count;
        loaded.volumes = (context.manifest.has_pieces && context.occasion != Occasion::FromStandby)
            .then(|| source.volumes.clone());
    }
    let has_numeric_owners = loaded.has_numeric_owners;
    context
        .note(part.entry, Loaded { own_births: folder.births(), own_volumes: Some(own.volumes), ..loaded })?;

    let mut lacks =
        Vec::from_iter(source.outward_links.iter().filter_map(|link| links::lack(link, &folder.root)));
    lacks.extend(hold);
    lacks.extend(context.store.make_room(&folder.root, 0).err());
    if !has_numeric_owners {
        lacks.extend(rights::lacks(&folder.root, &source.rights));
    }
    Ok(PartReport { has_changed, lacks })
}

/// The record of a folder whose files do not come from this source.
fn start_over(context: &Context<'_>, entry: &str, own: &State) -> Result<Loaded, String> {
    let turnover = context.turnover(entry)?;
    let has_lost_writes = turnover.inherited.is_some_and(|inherited| inherited.digest != own.digest);
    let saving = Some(Saving { name: context.store.name(turnover.kind), has_lost_writes });

    // What is known about the source still holds if only the files here are others.
    let has_numeric_owners = context.record.parts.get(entry).is_some_and(|loaded| loaded.has_numeric_owners);
    let Loaded { item_count, volumes, .. } = context.loaded(entry).cloned().unwrap_or_default();
    Ok(Loaded { saving, has_numeric_owners, item_count, volumes, ..Loaded::default() })
}

/// Why nothing may be deleted, with the remedy.
fn reason_to_hold(context: &Context<'_>, part: &Part<'_>, loaded: &Loaded) -> Option<String> {
    if context.occasion == Occasion::Forced {
        return None;
    }
    let (server, force, now) = (&context.link.server, context.force_command(), &part.source.volumes);

    if let Some(Volume { mount_point: path, .. }) = missing_volume(context, part, loaded) {
        return Some(format!(
            "the volume {path} is missing on {server}; mount it, or delete its files here too with {force}"
        ));
    }
    let before = loaded.volumes.as_ref().filter(|_| context.occasion == Occasion::Routine);
    if let Some(volume) = before.and_then(|before| now.iter().find(|volume| !before.contains(volume))) {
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

fn missing_volume<'a>(context: &Context<'_>, part: &Part<'_>, loaded: &'a Loaded) -> Option<&'a Volume> {
    let before = loaded.volumes.as_ref().filter(|_| context.occasion == Occasion::Routine)?;
    before.iter().find(|volume| !part.source.volumes.contains(volume))
}

/// Why the folder keeps so many bytes that the source no longer has, with the remedy.
fn reason_to_keep(context: &Context<'_>, part: &Part<'_>, folder: &Path, deleted: u64) -> Option<String> {
    (context.occasion != Occasion::Forced && !context.store.could_keep(folder, deleted)).then(|| {
        format!(
            "{} on {} has shrunk by {}, which there is no room to save; if that is intended, run {}",
            part.entry,
            context.link.server,
            disk::size(deleted),
            context.force_command()
        )
    })
}

/// Whether most of so many missing files may be in a folder that a link now leads to, and that was just added to `copy`.
fn has_moved(context: &Context<'_>, missing: u64) -> bool {
    let parts = context.site.parts().into_iter().zip(&context.manifest.parts);
    let new_folders = parts
        .filter(|((entry, data), _)| matches!(data, Data::Folder(_)) && context.new_entries.contains(entry));
    2 * new_folders.map(|(_, state)| state.item_count).sum::<u64>() > missing
}

/// Runs rsync with the save that an exceptional copy has chosen, or else with an ordinary one. The folder needs `growth` more bytes.
fn receive(
    context: &Context<'_>,
    part: &Part<'_>,
    receipt: Receipt<'_>,
    saving: Option<Saving>,
    growth: u64,
) -> Result<(), String> {
    let store = context.store;
    let ordinary = store.has_retention().then(|| store.name(SaveKind::Ordinary));
    let name = saving.as_ref().map(|saving| saving.name.clone()).or(ordinary);
    let save = name.map(|name| store.path(&name).join(file_name(part.entry)));

    store.make_room(&receipt.folder.root, growth)?;
    let result = Receipt { save: save.as_deref(), ..receipt }
        .run(context.link.rsync(part.position), &context.make_room());
    let Some(save) = save else { return result };
    store.remove_if_empty(&save);

    // Even an incomplete save of lost writes must not give way.
    if let Some(Saving { name, has_lost_writes: true }) = saving.filter(|_| save.exists()) {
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

//! Keeps the files that the copy of a folder deletes or overwrites on this standby. `files.rs` runs rsync through this file.
//!
//! rsync moves such files into a *save*, which is a folder in this server's store of replaced data. A routine copy uses an
//! ordinary save. After an unusual event, such as a change of primary, the save is chosen in advance as a [`PendingSave`], and
//! recorded, so that an interrupted copy goes on with the same one. A save with *lost writes*, which are changes that the primary
//! lacks, gets a notice for the operator and does not expire.

use std::path::PathBuf;

use super::context::{Context, CopyPart};
use crate::tools::standby::folder::receive::FolderTransfer;
use crate::tools::standby::protocol::Place;
use crate::tools::standby::record::{Loaded, PendingSave};
use crate::tools::standby::site::file_name;
use crate::tools::standby::state::DataState;
use crate::tools::standby::store::{NAMED_MAX, OWN_WRITES, SaveKind};

/// Runs rsync, and saves the files that it replaces. They go into the `pending` save if there is one. Otherwise they go
/// into an ordinary save, unless the operator has turned those off with a `copy_retention` of 0. The notice names the `own_writes`.
pub fn transfer_and_save(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    transfer: &FolderTransfer<'_>,
    pending: Option<&PendingSave>,
    own_writes: &[PathBuf],
) -> Result<(), String> {
    let store = context.store;
    let name = match pending {
        Some(pending) => Some(pending.name.clone()),
        None if store.has_retention() => Some(store.name(SaveKind::Ordinary)),
        None => None,
    };
    let save = name.map(|name| store.path(&name).join(file_name(part.entry)));

    let transfer = FolderTransfer { save: save.as_deref(), ..transfer.clone() };
    let result = transfer.run(context.link.rsync(Place::Folder(part.position)), &context.make_room());
    let Some(save) = save else { return result };
    store.remove_if_empty(&save);

    // The notice is added even if rsync has failed, because an incomplete save of lost writes must not expire either.
    if let Some(PendingSave { name, has_lost_writes: true }) = pending
        && save.exists()
    {
        let (entry, save) = (part.entry, save.display());
        let mut notice = format!(
            "The files of {entry} that the primary lacks, or has in another version, are in\n{save}\n"
        );
        if !own_writes.is_empty() {
            let named = String::from_iter(
                own_writes.iter().take(NAMED_MAX).map(|path| format!("{}\n", path.display())),
            );
            notice += &format!("{OWN_WRITES} Look at these files:\n{named}");
        }
        store.add_notice(name, &notice)?;
    }
    result
}

/// Chooses the save for a folder whose files are no earlier copy from this primary. `own` describes that folder.
pub fn for_unrelated_files(
    context: &Context<'_>,
    entry: &str,
    own: &DataState,
) -> Result<PendingSave, String> {
    // `turnover.kind` says how long to keep the save.
    let turnover = context.turnover(entry)?;
    // `inherited` describes the last copy that the new primary got. If the folder here differs, it has writes that the
    // primary lacks.
    let has_lost_writes = turnover.inherited.is_some_and(|inherited| inherited.digest != own.digest);
    Ok(PendingSave { name: context.store.name(turnover.kind), has_lost_writes })
}

/// Chooses the save for a folder that is an earlier copy from the same primary. `loaded` is the record of that copy.
/// Returns `None` if an ordinary save will do.
pub fn exceptional(context: &Context<'_>, loaded: &Loaded, may_delete: bool) -> Option<PendingSave> {
    // Suppose a volume was not mounted on the primary. New uploads then went into the empty folder below the mount
    // point, and we copied them. Once the volume is mounted again, it hides those uploads, and this copy deletes them
    // here. So they are lost writes. `lacks_volume` says that the volume was missing, and `may_delete` that it no
    // longer is.
    let is_volume_back = loaded.lacks_volume && may_delete && context.occasion.is_routine();
    if is_volume_back {
        return Some(PendingSave { name: context.store.name(SaveKind::LastState), has_lost_writes: true });
    }
    // A forced copy, or one from another standby, needs a special save too.
    let kind = context.exceptional_save()?;
    Some(PendingSave { name: context.store.name(kind), has_lost_writes: false })
}

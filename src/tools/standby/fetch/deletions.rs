//! Decides whether the copy of a folder may delete files on this standby. `files.rs` asks before each copy.
//!
//! A loss on the *source*, the server that gives the copy, must not spread. So deletions are banned in three cases:
//!
//! - The folder there has lost over half of its files.
//! - It has lost more than this server has room to keep. A standby keeps each deleted file for a while.
//! - Its *volumes*, the mounted file systems that it is on or contains, have changed.
//!
//! New files still arrive. For example, the primary boots without the volume of its uploads: the standby keeps all of
//! them, and tells the operator why. `picored copy --force` lifts the ban.

use std::path::Path;

use super::context::{Context, CopyOccasion, CopyPart};
use crate::config::data::Data;
use crate::tools::standby::record::Loaded;
use crate::tools::standby::state::{DataState, SHRINK_MARGIN, Volume};
use crate::tools::standby::{disk, rules};

/// Why a copy must delete nothing.
pub struct DeletionBan {
    /// A sentence for the operator, with the remedy.
    pub reason: String,
    /// Set if the reason is that a volume is missing on the source.
    pub is_volume_missing: bool,
}

/// Looks for a reason to delete nothing in `folder`. `own` describes that folder, and `loaded` is the record of its last copy.
pub fn find_ban(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    loaded: &Loaded,
    folder: &Path,
    own: &DataState,
) -> Option<DeletionBan> {
    if context.occasion == CopyOccasion::Forced {
        return None;
    }
    // A copy from another standby does not compare the volumes.
    if context.occasion.is_routine()
        && let Some(before) = &loaded.volumes
        && let Some(ban) = ban_for_volumes(context, before, &part.source.volumes)
    {
        return Some(ban);
    }

    let (entry, server, force) = (part.entry, &context.link.server, context.force_command());
    if has_lost_half(context, loaded.item_count, part.source.item_count) {
        let reason = format!("{entry} on {server} has shrunk by half; if that is intended, run {force}");
        return Some(DeletionBan { reason, is_volume_missing: false });
    }

    let deleted_bytes = estimate_deleted_bytes(loaded, own, part.source);
    if !context.store.could_keep(folder, deleted_bytes) {
        let size = disk::size(deleted_bytes);
        let reason = format!(
            "{entry} on {server} has shrunk by {size}, which there is no room to save; if that is intended, run {force}"
        );
        return Some(DeletionBan { reason, is_volume_missing: false });
    }
    None
}

/// Bans deletions if the source's folder has lost or gained a volume since an earlier copy.
fn ban_for_volumes(context: &Context<'_>, before: &[Volume], now: &[Volume]) -> Option<DeletionBan> {
    let (server, force) = (&context.link.server, context.force_command());

    if let Some(missing) = before.iter().find(|volume| !now.contains(volume)) {
        let path = &missing.mount_point;
        let reason = format!(
            "the volume {path} is missing on {server}; mount it, or delete its files here too with {force}"
        );
        return Some(DeletionBan { reason, is_volume_missing: true });
    }
    if let Some(added) = now.iter().find(|volume| !before.contains(volume)) {
        let path = &added.mount_point;
        let reason =
            format!("a new volume at {path} hides files on {server}; move them onto it, or run {force}");
        return Some(DeletionBan { reason, is_volume_missing: false });
    }
    None
}

/// Whether the source's folder has lost over half of its files. The files do not count as lost if they may just have
/// moved. We assume that if folders were just added to `copy`, and those have over half as many files as are missing.
fn has_lost_half(context: &Context<'_>, files_before: u64, files_now: u64) -> bool {
    // The margin lets a very small folder lose most of its files.
    if !rules::has_shrunk(files_before, files_now, SHRINK_MARGIN) {
        return false;
    }
    let may_have_moved = 2 * files_in_new_folders(context) > files_before - files_now;
    !may_have_moved
}

/// The number of files on the source in the folders that this server has never copied.
fn files_in_new_folders(context: &Context<'_>) -> u64 {
    let mut count = 0;
    for ((entry, data), source) in context.site.parts().into_iter().zip(&context.manifest.parts) {
        if matches!(data, Data::Folder(_)) && context.new_entries.contains(&entry) {
            count += source.item_count;
        }
    }
    count
}

/// How many bytes the copy would delete here, judging by the sizes of the two folders.
fn estimate_deleted_bytes(loaded: &Loaded, own: &DataState, source: &DataState) -> u64 {
    if !loaded.is_finished() {
        // After an interrupted copy, a renamed file may be here under both names, which would look like a deletion.
        return 0;
    }
    // The holes in a file count, because rsync fills them if the store is on another file system.
    own.bytes.saturating_sub(source.bytes)
}

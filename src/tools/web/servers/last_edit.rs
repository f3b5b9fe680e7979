//! Finds out whether the operator has edited a web server's configuration since the web server loaded it. A reload would
//! put such an edit into effect, although it may be unfinished.

use core::time::Duration;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::tools::host::place::Place;

/// The kernel keeps the times of files and of processes only to about 10 ms.
const TOLERANCE: Duration = Duration::from_millis(30);

/// The file or folder of a configuration that has changed last, and when.
#[derive(Clone, Default)]
pub struct LastEdit(Option<(SystemTime, PathBuf)>);

impl LastEdit {
    pub fn note(&mut self, place: &Place, path: &Path) {
        // A link that was pointed at another file has changed, however old that file is.
        let link = if place.is_container() { None } else { path.symlink_metadata().ok() };
        if let Some(at) = changed_at(place, path).max(link.as_ref().and_then(ctime)) {
            self.0 = self.0.take().max(Some((at, path.into())));
        }
    }

    /// The reason not to reload the web server `name`, which has loaded its configuration at `loaded_at`.
    pub fn obstacle(&self, name: &str, loaded_at: Option<SystemTime>) -> Option<String> {
        let Some(loaded_at) = loaded_at else {
            return Some(format!(
                "it is unknown when {name} has loaded its configuration; run `picored install`"
            ));
        };
        let (_, path) = self.0.as_ref().filter(|(at, _)| *at > loaded_at + TOLERANCE)?;
        Some(format!(
            "{} has changed since {name} was last reloaded; reload {name}, and picored follows",
            path.display()
        ))
    }
}

/// When the file last changed. This is its `ctime`, because a file that was moved or copied into place may keep an old
/// `mtime`.
pub fn changed_at(place: &Place, path: &Path) -> Option<SystemTime> {
    ctime(&place.open(path).and_then(|file| file.metadata()).ok()?)
}

fn ctime(file: &Metadata) -> Option<SystemTime> {
    Some(UNIX_EPOCH + Duration::new(file.ctime().try_into().ok()?, file.ctime_nsec().try_into().ok()?))
}

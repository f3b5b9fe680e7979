//! Finds out by requests which release of a `deploy --publish` folder is running.
//!
//! In that folder, `releases/ID` has each release, and `current` is a link to one of them (scripts/lib/deployment/README.md).
//! An ID is 12 hex digits. A *health page* is a page that one of the app's checks requests, and it may print the ID of the code
//! that is running.

use std::fs;
use std::path::PathBuf;

use super::browser::{TIMEOUT, past_caches};
use super::site::health_pages;
use crate::check;
use crate::check::attempt::Target;
use crate::tools::host::page::Page;

/// The advice for a site that still runs an older release than the current one.
pub const STALE_ADVICE: &str =
    "Let the release restart the application, or keep PHP's opcache from holding old files; see releases.md";
/// The file in a published folder that has the ID of the current release.
const VERSION_FILE: &str = "current/.version";
const ID_LENGTH: usize = 12;

/// A site's published folder, which has `current` and `releases` in it.
#[derive(PartialEq)]
pub struct PublishedFolder(pub PathBuf);

/// Which release the health pages name.
#[derive(PartialEq)]
pub enum RunningRelease {
    /// A page names the release that `current` links to.
    Current,
    /// No page names the current release, but one names the release with this ID.
    Other(String),
    /// No page names a release of this folder.
    Unknown,
}

impl PublishedFolder {
    /// The app's published folder, if it has one. Such an app reads its version from `FOLDER/current/.version`, so the
    /// folder is taken from the last argument of the command that reads the version.
    pub fn of(app: &check::Config) -> Option<Self> {
        let Some(Target::Exec(reader)) = &app.version else { return None };
        Some(Self(reader.argv.last()?.strip_suffix(VERSION_FILE)?.into()))
    }

    /// Whether the app is served from this folder.
    pub fn has(&self, app: &check::Config) -> bool {
        Self::of(app).as_ref() == Some(self)
    }

    /// The ID of the release that `current` links to.
    pub fn current(&self) -> Option<String> {
        let text = fs::read_to_string(self.0.join(VERSION_FILE)).ok()?;
        Some(text.trim().to_owned()).filter(|id| is_id(id))
    }

    /// Requests the app's health pages, and searches them for the ID of a release.
    pub fn running(&self, app: &check::Config) -> RunningRelease {
        let current = self.current();
        let mut running = RunningRelease::Unknown;

        for request in health_pages(app) {
            // Bypass the caches if possible. A site may refuse the changed request, and then gets the check's own.
            let fresh =
                Page::fetch_whole(&past_caches(request), TIMEOUT / 2).ok().filter(|page| page.status < 300);
            let Some(page) = fresh.or_else(|| Page::fetch_whole(request, TIMEOUT / 2).ok()) else { continue };

            let text = String::from_utf8_lossy(&page.body);
            for id in text.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| is_id(word)) {
                if Some(id) == current.as_deref() {
                    return RunningRelease::Current;
                }
                if self.0.join("releases").join(id).exists() {
                    running = RunningRelease::Other(id.into());
                }
            }
        }
        running
    }
}

fn is_id(word: &str) -> bool {
    word.len() == ID_LENGTH && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

//! Keeps picored's file for Traefik in step with the marks. `mod.rs` calls it after a mark has changed, and after an install.
//!
//! Traefik cannot look at the marks itself, so the file is rendered again from the marks and from the *plan*, which lists this
//! server's sites. Each text has a *revision*, a hash of its content. Traefik sends that in a header once it has loaded the text,
//! so picored can wait for it. `folder.rs` does the writing.
//!
//! In all functions, `own_folder` is picored's folder with `plan.json`, and not the one that Traefik watches.

use core::time::Duration;
use std::fs;
use std::time::Instant;

use serde_json::Value;

use super::folder::{BOOT_NAME, FILE_NAME, WatchedFolder};
use super::render::{self, KEY, TraefikSettings, VALUES_FILE};
use crate::encoding::hash::Fnv;
use crate::encoding::json;
use crate::tools::web::facts::book::PeerBook;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};
use crate::tools::web::marks::{self, NameMarks};
use crate::tools::web::request::{fetch_at_any_port, request};

/// Traefik's default pause between two loads of its configuration. A change may wait for that long.
pub const THROTTLE: Duration = Duration::from_secs(2);
/// The longest wait for Traefik to load a new text.
const LOAD_TIME_MAX: Duration = Duration::from_secs(8);
/// The longest wait for the folder's lock. Another process that writes the file keeps the lock until Traefik has loaded
/// its text.
const LOCK_WAIT_MAX: Duration = LOAD_TIME_MAX.saturating_add(THROTTLE);
/// The pause between two requests for the revision.
const PAUSE: Duration = Duration::from_millis(200);
/// The marks that give the longest file: all are set, and the peer's number has more digits than any real one.
const ALL_MARKS: NameMarks =
    NameMarks { is_read_only: true, is_out: true, passes_writes: true, passes_all: true, peer: Some(100) };

/// Writes the file for the current marks, and waits until Traefik has loaded it.
pub fn follow_marks(plan: &HandOverPlan, own_folder: &str) -> Result<(), String> {
    let Some(file) = TraefikFile::open(plan, own_folder)? else { return Ok(()) };
    // The marks are read under the lock, so that older marks never replace newer ones.
    file.folder.lock(LOCK_WAIT_MAX)?;
    let new = file.render();
    file.folder.write_file(&new.text)?;
    // The new text refuses the writes that have no grant.
    file.folder.remove_file(BOOT_NAME);
    file.wait_until_loaded(&new.revision)
}

/// Like [`follow_marks`], but puts the old file back if Traefik does not load the new one.
pub fn replace_and_test(plan: &HandOverPlan, own_folder: &str) -> Result<(), String> {
    let Some(file) = TraefikFile::open(plan, own_folder)? else { return Ok(()) };
    file.folder.lock(LOCK_WAIT_MAX)?;
    let new = file.render();
    let old_text = file.folder.read_file();
    file.folder.write_file(&new.text)?;

    let result = file.wait_until_loaded(&new.revision);
    if result.is_err() {
        match old_text {
            Some(text) => file.folder.write_file(&text)?,
            None => file.folder.remove_file(FILE_NAME),
        }
    }
    result
}

/// Checks that the file is up to date, and that Traefik has loaded it. This changes nothing.
///
/// It does not take the lock, which it might never get. While Traefik rejects the file, the daemon keeps starting new
/// writers, and each holds the lock until it gives up.
pub fn check(plan: &HandOverPlan, own_folder: &str) -> Result<(), String> {
    let Some(file) = TraefikFile::open(plan, own_folder)? else { return Ok(()) };
    let wanted = file.render();
    if file.folder.read_file().as_ref() != Some(&wanted.text) {
        let path = file.folder.file_path();
        return Err(format!("{path} is missing or out of date; run `picored reload`, and see picored's log"));
    }
    file.wait_until_loaded(&wanted.revision)
}

/// Where picored's file for Traefik is, and what it is made from, besides the marks.
struct TraefikFile<'a> {
    folder: WatchedFolder,
    plan: &'a HandOverPlan,
    /// The template's values that do not depend on the sites' marks.
    values: Value,
}

/// A text for the file, and the revision that is written in it.
struct Content {
    text: String,
    revision: String,
}

impl<'a> TraefikFile<'a> {
    /// Returns `None` if the plan has no settings for Traefik, because this server runs none that picored can use.
    fn open(plan: &'a HandOverPlan, own_folder: &str) -> Result<Option<Self>, String> {
        let Some(settings) = plan.copied.get::<TraefikSettings>(KEY) else { return Ok(None) };

        let path = format!("{own_folder}/{VALUES_FILE}");
        let bytes = fs::read(&path).map_err(|error| format!("{path}: {error}"))?;
        let values = json::read(&bytes).map_err(|error| format!("{path}: {error}"))?;
        Ok(Some(Self { folder: WatchedFolder::open(settings.folder)?, plan, values }))
    }

    /// The content that the file should have with the current marks.
    fn render(&self) -> Content {
        let (mut plan, book) = (self.plan.clone(), PeerBook::read(&self.plan.marks).unwrap_or_default());
        plan.adopt(&book);
        let values = render::with_book(&self.values, &plan, &book, &|addr| marks::has_lease(&plan, addr));
        let current = |site: &SharedSite, name: &str| marks::of_name(&plan, site, name);

        // The revision is a part of the text, so it is the hash of the text with an empty revision.
        let without_revision = render::with_marks(&plan, &values, "", &current);
        let revision = format!("{:08x}", Fnv::start().write(without_revision.as_bytes()).hash());
        let mut text = render::with_marks(&plan, &values, &revision, &current);

        // The text is padded to the size that it would have with all marks set, and no lease. A later text then needs no more disk space,
        // and can be written on a full disk.
        let without_leases = render::with_book(&self.values, &plan, &book, &|_| false);
        let longest = render::with_marks(&plan, &without_leases, &revision, &|_, _| ALL_MARKS).len();
        text += &"\n".repeat(longest.saturating_sub(text.len()));
        Content { text, revision }
    }

    /// Waits until Traefik answers with this revision. If it does not answer at all, that is no error: it reads the file
    /// when it starts.
    fn wait_until_loaded(&self, revision: &str) -> Result<(), String> {
        let Some(site) = self.plan.sites.iter().find(|site| !site.names.is_empty()) else { return Ok(()) };
        let deadline = Instant::now() + LOAD_TIME_MAX;

        while let Ok(page) = fetch_at_any_port(&request(site, &site.names[0], "/.picored-web/revision", "")) {
            if page.header("picored-revision") == Some(revision) {
                break;
            }
            if Instant::now() > deadline {
                let path = self.folder.file_path();
                return Err(format!(
                    "Traefik does not load {path}; another file in that folder may be wrong. Its log says why"
                ));
            }
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }
}

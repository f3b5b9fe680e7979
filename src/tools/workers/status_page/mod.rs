//! Writes the public status page. `commands/private_page.rs` writes the private one with the same parts.

pub mod assets;
pub mod removed;

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use rustix::fs::Mode;
use serde::Serialize;

use crate::driver::os::clock;
use crate::history::Page;
use crate::history::archive::History;
use crate::history::archive::page::{PageData, conceal};
use crate::tools::history_files::{error_text, write_page_data};
use crate::tools::roster;

/// The start of a `status.json` that the daemon has written, by which that file is recognized as picored's. The script
/// `etc/status/write-status` looks for it too.
const PUBLIC: &str = "{\"public\":true,";

/// The content of `status.json`.
#[derive(Serialize)]
struct PublicPage<'a> {
    /// This must be the first field: see [`PUBLIC`].
    public: bool,
    /// The figures, in the form that the private page uses too.
    #[serde(flatten)]
    shared: PageData<'a>,
}

/// Writes the status page into the folder that the setting `status_page` names. `page` has that setting, `now` is in
/// Unix seconds, and `config` is the configuration file. It never replaces a file that somebody else has written.
pub fn publish(page: &Page, mut history: History, now: u32, config: &Path) -> Result<(), String> {
    let folder = Path::new(&page.folder);
    let (data, index) = (folder.join("status.json"), folder.join("index.html"));
    for (path, signature) in [(&data, PUBLIC), (&index, assets::MARK)] {
        if assets::is_foreign(path, signature) {
            let path = path.display();
            return Err(format!("{path} is not picored's; give \"status_page\" a folder of its own"));
        }
    }

    // The web server must be able to read all of it.
    rustix::process::umask(Mode::from_raw_mode(0o022));
    DirBuilder::new()
        .recursive(true)
        .mode(0o755)
        .create(folder)
        .map_err(|error| error_text(folder, &error))?;

    // Hide the apps and servers that the operator has removed from the configuration.
    if let Ok((config, _)) = roster::load(config) {
        removed::hide(&config, &mut history);
    }
    // Replaces the names that the operator has not chosen to publish.
    conceal(page, &mut history, now);
    let shared = PageData::new(&history, now, clock::unix_now().as_secs());
    write_page_data(&data, &PublicPage { public: true, shared })?;

    // index.html comes last, because `scripts/deploy` takes it as the sign that the page is complete.
    assets::update(folder)?;
    assets::create_index(&index)
}

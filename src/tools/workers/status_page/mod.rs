//! Writes the public status page. `commands/private_page.rs` writes the private one with the same parts.

pub mod assets;
pub mod removed;

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use rustix::fs::Mode;
use serde::Serialize;

use crate::driver::disk::files;
use crate::driver::os::clock;
use crate::history::Page;
use crate::history::archive::History;
use crate::history::archive::page::{PageData, conceal};
use crate::tools::history_files::{error_text, write_page_data};

/// The start of a `status.json` that the daemon has written. `etc/status/write-status` knows it too.
const PUBLIC: &str = "{\"public\":true,";

#[derive(Serialize)]
struct PublicPage<'a> {
    /// This must be the first field: see [`PUBLIC`].
    public: bool,
    #[serde(flatten)]
    shared: PageData<'a>,
}

/// Writes the page of the setting `status_page`. It never replaces a file of somebody else.
pub fn publish(page: &Page, mut history: History, now: u32, config: &Path) -> Result<(), String> {
    let folder = Path::new(&page.folder);
    let (data, index) = (folder.join("status.json"), folder.join("index.html"));
    for (path, mark) in [(&data, PUBLIC), (&index, assets::MARK)] {
        if assets::is_foreign(path, mark) {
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

    if let Ok((config, _)) = files::load_parts(config) {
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

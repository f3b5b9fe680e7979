//! The daemon's child that writes the history and the public status page, and answers a peer's request for rows.

use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use rustix::fs::Mode;
use serde::Serialize;

use crate::driver::children::WRITE;
use crate::driver::disk::paths::{beside, folder, make_folder, remove};
use crate::driver::os::clock;
use crate::driver::os::console::{print, print_then};
use crate::encoding::json;
use crate::history::archive::History;
use crate::history::archive::page::{PageData, conceal};
use crate::history::{Page, Pending};
use crate::tools::dns;
use crate::tools::history_files::{Access, IMPORT, error_text, head, load, replace, write_page_data};

/// The start of a `status.json` that the daemon has written. `etc/status/write-status` knows it too.
const PUBLIC: &str = "{\"public\":true,";
/// In the second line of every version of `index.html`.
const PAGE_MARK: &str = "picored's status page";

#[derive(Serialize)]
struct PublicPage<'a> {
    /// This must be the first field: see [`PUBLIC`].
    public: bool,
    #[serde(flatten)]
    shared: PageData<'a>,
}

/// `__store history write|answer CONFIG`. See [`crate::agent::HistoryJob`].
pub fn run(mut args: impl Iterator<Item = OsString>) -> u8 {
    let (job, config) = (args.next().unwrap_or_default(), args.next().unwrap_or_default());
    let input = io::read_to_string(io::stdin()).unwrap_or_default();
    let (first, rest) = input.split_once('\n').unwrap_or_default();
    let Ok(pending) = json::read::<Pending>(first) else { return 1 };
    let output = match job == WRITE {
        true => write(&pending, rest, Path::new(&config)),
        false => answer(&pending, rest, Path::new(&config)),
    };
    output.map_or_else(|why| print_then(&why, 1), |text| print(&text))
}

/// It has the TTLs, because the peer may not ask again after this server's next write.
fn answer(pending: &Pending, hashes: &str, config: &Path) -> Result<String, String> {
    let (mut history, _) = load(pending)?;
    history.record(pending, &mut dns::ttls(config));
    Ok(history.answer(hashes, pending.now))
}

fn write(pending: &Pending, rows: &str, config: &Path) -> Result<String, String> {
    let (path, now) = (Path::new(&pending.file), pending.now);
    let imports = beside(path, IMPORT).exists();
    let (mut history, is_damaged) = load(pending)?;
    let (mut problem, kept) = (String::new(), beside(path, "damaged"));
    if is_damaged {
        fs::copy(path, &kept).map_err(|error| error_text(&kept, &error))?;
        problem = format!("the history of uptime was damaged, and is kept as {}", kept.display());
    }

    history.record(pending, &mut dns::ttls(config));
    history.merge(rows, now);
    make_folder(folder(path)).map_err(|error| error_text(path, &error))?;
    replace(path, Access::Private, |out| write!(out, "{history}"))?;
    if imports {
        let _ = remove(&beside(path, IMPORT));
    }

    let hashes = history.hashes(now);
    if let Some(Err(why)) = pending.page.as_ref().map(|page| publish(page, history, now)) {
        problem = format!("cannot write the status page: {why}");
    }
    Ok(format!("{hashes}\n{problem}"))
}

/// Writes the page of the setting `status_page`. It never replaces a file of somebody else.
fn publish(page: &Page, mut history: History, now: u32) -> Result<(), String> {
    let folder = Path::new(&page.folder);
    let (data, index) = (folder.join("status.json"), folder.join("index.html"));
    let marks = [(&data, PUBLIC), (&index, PAGE_MARK)];
    if let Some((path, _)) = marks.iter().find(|(path, mark)| path.exists() && !head(path).contains(mark)) {
        return Err(format!("{} is not picored's; give \"status_page\" a folder of its own", path.display()));
    }

    // The web server must be able to read all of it.
    rustix::process::umask(Mode::from_raw_mode(0o022));
    DirBuilder::new()
        .recursive(true)
        .mode(0o755)
        .create(folder)
        .map_err(|error| error_text(folder, &error))?;

    conceal(page, &mut history, now);
    let shared = PageData::new(&history, now, clock::unix_now().as_secs());
    write_page_data(&data, &PublicPage { public: true, shared })?;

    let program = std::env::current_exe().unwrap_or_default();
    let source = program.ancestors().nth(2).unwrap_or(folder).join("share/picored/status/index.html");
    match (fs::read(&source), fs::read(&index).unwrap_or_default()) {
        (Ok(new), old) if new != old => replace(&index, Access::Public, |out| out.write_all(&new)),
        (Err(error), old) if old.is_empty() => {
            Err(error_text(&source, &error) + "; copy the page to the folder")
        }
        _ => Ok(()),
    }
}

//! The files of the history and of the status page, and the daemon's child that writes them.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use rustix::fs::Mode;

use super::{client, dns, print, print_then};
use crate::driver::children::WRITE;
use crate::driver::disk::files;
use crate::driver::disk::paths::{beside, folder, give_to_owner, make_folder, remove, temp_path};
use crate::driver::os::clock;
use crate::encoding::json;
use crate::history::page::{self, Page};
use crate::history::row::Row;
use crate::history::{History, Pending};

/// The start of a `status.json` that the daemon has written. `etc/status/write-status` knows it too.
const PUBLIC: &str = "{\"public\":true,";
/// In the second line of every version of `index.html`.
const PAGE_MARK: &str = "picored's status page";
/// The suffix of a file whose rows the next write takes over.
pub const IMPORT: &str = "import";

/// `__store history write|answer CONFIG`. See [`crate::agent::HistoryJob`].
pub fn child(mut args: impl Iterator<Item = OsString>) -> u8 {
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

/// The file with all that is pending.
pub fn read(pending: &Pending) -> Result<History, String> {
    let (mut history, _) = load(pending)?;
    history.record(pending, &mut |_| 0);
    Ok(history)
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
        fs::copy(path, &kept).map_err(|error| named(&kept, &error))?;
        problem = format!("the history of uptime was damaged, and is kept as {}", kept.display());
    }
    history.record(pending, &mut dns::ttls(config));
    history.merge(rows, now);
    make_folder(folder(path)).map_err(|error| named(path, &error))?;
    replace(path, 0o600, &|out| write!(out, "{history}"))?;
    if imports {
        let _ = remove(&beside(path, IMPORT));
    }
    let hashes = history.hashes(now);
    if let Some(Err(why)) = pending.page.as_ref().map(|page| publish(page, history, now)) {
        problem = format!("cannot write the status page: {why}");
    }
    Ok(format!("{hashes}\n{problem}"))
}

/// Also returns whether the file has lines that cannot be read.
fn load(pending: &Pending) -> Result<(History, bool), String> {
    let (path, mut history, mut is_damaged) = (Path::new(&pending.file), History::default(), false);
    if path.try_exists().map_err(|error| named(path, &error))? {
        let mut file = BufReader::new(File::open(path).map_err(|error| named(path, &error))?);
        let mut bytes = Vec::new();
        while file.read_until(b'\n', &mut bytes).map_err(|error| named(path, &error))? > 0 {
            let line = str::from_utf8(&bytes).unwrap_or_default();
            match (Row::parse(line), History::with_head(line)) {
                (Some(row), _) => history.restore(row),
                (_, Some(empty)) if history.rows.is_empty() => history = empty,
                _ => is_damaged = true,
            }
            bytes.clear();
        }
    }
    if let Ok(rows) = fs::read_to_string(beside(path, IMPORT)) {
        history.merge(&rows, pending.now);
    }
    Ok((history, is_damaged))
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
    DirBuilder::new().recursive(true).mode(0o755).create(folder).map_err(|error| named(folder, &error))?;
    page.conceal(&mut history, now);
    write_data(&data, PUBLIC, &history, now)?;
    let program = std::env::current_exe().unwrap_or_default();
    let source = program.ancestors().nth(2).unwrap_or(folder).join("share/picored/status/index.html");
    match (fs::read(&source), fs::read(&index).unwrap_or_default()) {
        (Ok(new), old) if new != old => replace(&index, 0o644, &|out| out.write_all(&new)),
        (Err(error), old) if old.is_empty() => Err(named(&source, &error) + "; copy the page to the folder"),
        _ => Ok(()),
    }
}

/// Writes `status.json`. It begins with `fields`.
pub fn write_data(path: &Path, fields: &str, history: &History, now: u32) -> Result<(), String> {
    replace(path, 0o644, &|out| {
        writeln!(out, "{fields}\"written\":{},", clock::unix_now().as_secs())?;
        page::write(out, history, now)
    })
}

/// The first bytes of a file, or none.
pub fn head(path: &Path) -> String {
    String::from_utf8_lossy(&client::head_of(path, 200).unwrap_or_default()).into()
}

/// Replaces a file atomically. Only a private one is synced, because the public ones are made from it.
pub fn replace(
    path: &Path,
    mode: u32,
    fill: &dyn Fn(&mut dyn Write) -> io::Result<()>,
) -> Result<(), String> {
    let new = temp_path(path);
    let written = remove(&new).and_then(|()| {
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
        give_to_owner(&file, path);
        file.set_permissions(Permissions::from_mode(mode))?;
        let mut out = BufWriter::new(&file);
        fill(&mut out).and_then(|()| out.flush())?;
        if mode == 0o600 { file.sync_all() } else { Ok(()) }.and_then(|()| fs::rename(&new, path))
    });
    written.inspect_err(|_| drop(remove(&new))).map_err(|error| named(path, &error))
}

fn named(path: &Path, error: &io::Error) -> String {
    format!("{}: {}", path.display(), files::reason(error))
}

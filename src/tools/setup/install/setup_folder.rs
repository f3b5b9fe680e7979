//! The folder with the operator's answers. The operator copies it to the next server, where `install` finds it.
//!
//! It holds copies of the configuration file and its secrets. This file creates the folder, and also a second one,
//! `picored-current`, with the installed files. It records all those copies, so that `uninstall --purge` can delete
//! them.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, lchown};
use std::path::{Path, PathBuf};

use super::history::History;
use super::pool_member;
use super::shell::Shell;
use super::wanted::Wanted;
use crate::config::Server;
use crate::driver::disk::files;
use crate::tools::host::file::Files;
use crate::tools::host::terminal::say;
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::init;
use crate::tools::setup::survey::read_text;

/// The name of the setup folder, which is in the working directory.
pub const FOLDER: &str = "picored-setup";
/// The folder that is made for the next servers if the installed file did not come from [`FOLDER`]. It gets copies of this
/// server's configuration and secrets.
const EXPORT: &str = "picored-current";

/// The path of the configuration file in the setup folder.
pub fn file() -> PathBuf {
    Path::new(FOLDER).join("picored.json")
}

/// Whether the working directory has the setup folder. Fails if the folder belongs to another user. Anyone could have
/// left such a folder in /tmp, and the configuration in it names programs that root would run.
pub fn exists() -> Result<bool, String> {
    match fs::symlink_metadata(FOLDER) {
        Err(_) => Ok(false),
        Ok(folder) if folder.uid() == 0 || Some(folder.uid()) == sudo_id("SUDO_UID") => Ok(true),
        Ok(_) => {
            Err(format!("{FOLDER} belongs to another user. If you trust it, install {}", file().display()))
        }
    }
}

/// Whether any file in the setup folder was modified after the file at the path `installed`.
pub fn is_newer_than(installed: &str) -> bool {
    let modified = |path: &Path| path.metadata().and_then(|file| file.modified()).ok();
    let mut entries = fs::read_dir(FOLDER).into_iter().flatten().flatten();
    entries.any(|entry| modified(&entry.path()) > modified(installed.as_ref()))
}

pub fn write(contents: &Files) -> Result<(), String> {
    write_to(FOLDER, contents)
}

/// Creates `folder` with these files. Under sudo they are given to the user who logged in, so that scp can read them.
fn write_to(folder: &str, contents: &Files) -> Result<(), String> {
    let give_away = |path: &Path| lchown(path, sudo_id("SUDO_UID"), sudo_id("SUDO_GID"));
    let fill = || -> io::Result<()> {
        for (installed, text) in contents {
            let path = copy_of(installed, folder.as_ref());
            init::write_private(&path, text)?;
            give_away(&path)?;
        }
        give_away(folder.as_ref())
    };

    let created = DirBuilder::new().mode(0o700).create(folder);
    let written = created.and_then(|()| fill().inspect_err(|_| drop(fs::remove_dir_all(folder))));
    written.map_err(|error| format!("cannot write {folder}: {}", files::reason(&error)))
}

/// Makes the folder private again. A copy that has passed through Windows is readable by all.
pub fn protect() {
    let _ = rustix::fs::chmod(FOLDER, rustix::fs::Mode::RWXU);
}

/// Fills [`EXPORT`] with the configuration and the secrets that are in use here, and returns the folder's name.
pub fn export(shell: &mut Shell, wanted: &Wanted) -> Result<&'static str, String> {
    let mut contents = wanted.files.clone();
    contents.insert(CONFIG.into(), pool_member::shared_text(&wanted.files[CONFIG]));
    // `wanted.files` lacks the installed secrets that this install has not replaced.
    for path in &wanted.kept_secrets {
        contents.insert(path.clone(), files::read_secret(path)?);
    }

    // If the file was just installed from that very folder, the folder is left as it is. It may also contain other servers'
    // secrets and the operator's notes.
    let is_source = wanted.source.parent().is_some_and(|folder| folder.ends_with(EXPORT));
    if !is_source {
        refuse_to_lose_an_edit(&contents)?;
        // Delete the earlier copies, and with the last one the folder, because `write_to` creates it anew.
        let earlier = remembered()
            .into_iter()
            .filter(|copy| copy.parent() == std::path::absolute(EXPORT).ok().as_deref());
        for copy in earlier.chain(contents.keys().map(|path| copy_of(path, EXPORT.as_ref()))) {
            let _ = remove(&copy);
        }
        write_to(EXPORT, &contents)?;
    }
    remember(shell, EXPORT.as_ref(), &contents, &wanted.config.servers);
    say(&format!(
        "The folder {EXPORT} has this server's file and secrets. Delete it once all servers have them."
    ));
    Ok(EXPORT)
}

/// Fails if a file in [`EXPORT`] has a text that differs from its new one and was never installed here. The operator
/// has then edited that file, and overwriting it would lose the edit.
fn refuse_to_lose_an_edit(contents: &Files) -> Result<(), String> {
    let history = History::read();
    for (path, new) in contents {
        let copy = copy_of(path, EXPORT.as_ref());
        if read_text(&copy).is_ok_and(|text| text != *new && !history.has(path, &text)) {
            return Err(format!(
                "{} has an edit that was never installed here, so that folder stays as it is.",
                copy.display()
            ));
        }
    }
    Ok(())
}

/// Records the copies of the `installed` files in `folder` and in its subfolders for the `servers`, so that
/// `uninstall --purge` deletes them. It does nothing unless the folder has one of picored's own names.
pub fn remember(shell: &mut Shell, folder: &Path, installed: &Files, servers: &[Server]) {
    let Ok(folder) = std::path::absolute(folder) else { return };
    if folder.ends_with(FOLDER) || folder.ends_with(EXPORT) {
        let mut all = remembered();
        all.extend(installed.keys().map(|path| copy_of(path, &folder)));
        for server in servers {
            let copies = installed.keys().map(|path| copy_of(path, &folder.join(&*server.name)));
            all.extend(copies.filter(|copy| copy.is_file()));
        }

        let lines = Vec::from_iter(all.iter().map(|path| path.to_string_lossy()));
        // The shell function `mark` stores the list in the file that `remembered` reads.
        let _ = shell.call(&["mark", "copies", &lines.join("\n")]);
    }
}

/// The copies that `uninstall --purge` deletes. They include those in the working directory's setup folder, because a
/// cancelled install has recorded nothing.
pub fn remembered() -> BTreeSet<PathBuf> {
    let noted = fs::read_to_string("/etc/picored/.deployed/copies").unwrap_or_default();
    let mut all = BTreeSet::from_iter(noted.lines().map(PathBuf::from));
    if let (Ok(folder), Ok(true)) = (std::path::absolute(FOLDER), exists()) {
        all.extend([CONFIG, init::DNS_SECRETS, init::CHAT_SECRETS].map(|path| copy_of(path, &folder)));
    }
    all
}

/// Deletes one copy, and tells the operator. A copy that is already gone is no error.
pub fn purge(copy: &Path) -> Result<(), String> {
    match remove(copy) {
        Ok(()) => say(&format!("removed {}", copy.display())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(format!("cannot remove {}: {}", copy.display(), files::reason(&error))),
    }
    Ok(())
}

/// Deletes a copy, and its folder too once that is empty. It refuses a folder that is a symbolic link.
fn remove(copy: &Path) -> io::Result<()> {
    let folder = copy.parent().filter(|folder| folder.symlink_metadata().is_ok_and(|found| found.is_dir()));
    let folder = folder.ok_or(io::ErrorKind::NotFound)?;
    fs::remove_file(copy)?;
    let _ = fs::remove_dir(folder);
    Ok(())
}

/// The path that the copy of an installed file has in `folder`.
fn copy_of(installed: &str, folder: &Path) -> PathBuf {
    folder.join(Path::new(installed).file_name().unwrap_or_default())
}

/// The user or group ID that sudo has put into this environment variable.
fn sudo_id(variable: &str) -> Option<u32> {
    std::env::var(variable).ok()?.parse().ok()
}

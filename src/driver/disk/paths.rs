//! Names, directories and owners of the files that the daemon writes.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, fchown};
use std::path::{Path, PathBuf};

/// The default path of the configuration file.
pub const CONFIG_DEFAULT: &str = "/etc/picored.json";
/// The suffix of the file with the history of uptime, which is [`beside`] the state file.
pub const HISTORY: &str = "history";

/// Returns the directory of a file, or `.` for a bare name.
pub fn folder(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.is_empty()).unwrap_or(Path::new("."))
}

/// Returns `path` with a dot and `suffix` appended.
pub fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(suffix);
    name.into()
}

/// Returns the temporary file that is written before it replaces `path`.
pub fn temp_path(path: &Path) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    name.push(".picored-tmp");
    folder(path).join(name)
}

/// Creates the directory with mode 700 if it is missing.
pub fn make_folder(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Removes a file. It is not an error if the file is missing.
pub fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Gives `file` to the owner of `path`, or to the owner of its directory if `path` does not exist. Otherwise starting
/// picored once as root would leave files that its usual user cannot read.
pub fn give_to_owner(file: &File, path: &Path) {
    let old = fs::metadata(path).or_else(|_| fs::metadata(folder(path)));
    if let (Ok(own), Ok(old)) = (file.metadata(), old)
        && own.uid() != old.uid()
    {
        // Only root can do this, and only root needs to.
        let _ = fchown(file, Some(old.uid()), Some(old.gid()));
    }
}

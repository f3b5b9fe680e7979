//! Reads small text files, with a limit on their size and with error messages for the operator.
//!
//! A file with secrets is refused if anybody but its owner can read it.

use std::fs::{self, Metadata, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use crate::driver::os::console::without_number;
use crate::limits::CONFIG_FILE_MAX;
use crate::text::without_bom;

/// The permission bits that let the group and other users read a file.
const READABLE: u32 = 0o044;

/// Reads the configuration file. Returns its text, and whether it may contain secrets. That second value is an `Err`
/// with the reason if other users can read the file.
pub fn read_config(path: &Path) -> Result<(String, Result<(), String>), String> {
    let (text, metadata) = read_bounded(path, CONFIG_FILE_MAX).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            // The advice is to edit the file elsewhere and then move it. Otherwise cron could start picored with the
            // unedited file.
            let path = path.display();
            format!(
                "there is no such file; run `picored install`, or create one with: (umask 077; picored init > \
                 picored.json), edit it, then: mv picored.json {path}"
            )
        }
        _ => reason(&error),
    })?;
    Ok((text, check_private(&metadata)))
}

/// Reads a file that contains secrets. Refuses it if its group or other users can read it.
pub fn read_secret(path: &str) -> Result<String, String> {
    let (text, metadata) = read_bounded(Path::new(path), CONFIG_FILE_MAX)
        .map_err(|error| format!("{path}: {}", reason(&error)))?;
    check_private(&metadata).map_err(|why| {
        format!("{path}: {why}; a file with secrets must be readable by its owner only (chmod 600)")
    })?;
    Ok(text)
}

/// Reads a regular UTF-8 file of at most `max` bytes, and strips any byte order mark.
pub fn read_bounded(path: &Path, max: usize) -> io::Result<(String, Metadata)> {
    // Without `NONBLOCK`, opening a named pipe would block for ever.
    let flags = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
    let file = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("is not a regular file"));
    }

    let too_long = || io::Error::other(format!("is longer than {max} bytes"));
    if metadata.len() > max as u64 {
        return Err(too_long());
    }

    // The file may grow meanwhile, and those in /proc report no length.
    let mut bytes = Vec::new();
    file.take(max as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > max {
        return Err(too_long());
    }
    let text = String::from_utf8(bytes).map_err(|_| io::Error::other("is not UTF-8 text"))?;
    Ok((without_bom(&text).into(), metadata))
}

/// Fails if the group or other users can read the file.
fn check_private(metadata: &Metadata) -> Result<(), String> {
    let mode = metadata.mode() & 0o7777;
    if mode & READABLE != 0 {
        return Err(format!("can be read by other users (mode {mode:04o})"));
    }
    Ok(())
}

/// Reads at most `max` bytes of a file.
pub fn head_of(path: &Path, max: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(max as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns the kernel's host name, including any domain.
pub fn host_name() -> Option<String> {
    let name =
        fs::read_to_string("/proc/sys/kernel/hostname").or_else(|_| fs::read_to_string("/etc/hostname"));
    let name = name.ok()?.trim().to_owned();
    (!name.is_empty()).then_some(name)
}

/// Describes an error for use inside a sentence: it starts in lower case, and lacks Rust's "(os error 2)".
pub fn reason(error: &io::Error) -> String {
    let said = without_number(error);
    let mut letters = said.chars();
    letters.next().map_or(String::new(), |first| first.to_lowercase().chain(letters).collect())
}

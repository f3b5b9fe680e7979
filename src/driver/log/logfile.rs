//! The log file. It rotates at its size limit, and is reopened if another program moves it.

use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;

use crate::driver::disk::paths::{beside, folder, give_to_owner};
use crate::driver::os::nonblocking::write_some;

/// A file that becomes `NAME.1` when it has grown to its limit.
pub struct LogFile {
    pub path: PathBuf,
    /// The path with links resolved. Rotation renames this file, not the link.
    real: PathBuf,
    /// The open file. `None` after a rotation, until the new file has been opened.
    file: Option<File>,
    size: u64,
    /// The size in bytes at which the file is rotated.
    pub max_size: u64,
    /// The last line was only partly written, because the disk was full.
    torn: bool,
    /// The error of opening `path` again after another program has moved the file, if that has failed.
    pub reopen_error: Option<io::Error>,
}

impl LogFile {
    pub fn open(path: &Path, max_size: u64) -> io::Result<Self> {
        let file = append(path)?;
        let size = file.metadata()?.len();
        let real = std::fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let path = path.to_owned();
        Ok(Self { path, real, file: Some(file), size, max_size, torn: false, reopen_error: None })
    }

    /// Appends `line`. It first rotates the file if the line would make it too large.
    pub fn write(&mut self, line: &[u8]) -> io::Result<()> {
        self.reopen_if_moved();
        let grown = self.size.saturating_add(line.len() as u64);
        if grown > self.max_size && self.size > 0 {
            self.make_room()?;
        }
        if self.file.is_none() {
            let file = append(&self.real)?;
            self.size = file.metadata()?.len();
            self.file = Some(file);
        }
        let Some(file) = &mut self.file else { return Ok(()) };
        // End the partly written line first.
        if self.torn {
            file.write_all(b"\n")?;
            self.torn = false;
        }
        let (result, written) = write_all_or_fail(file, line);
        self.torn = (1..line.len()).contains(&written);
        result
    }

    /// Reopens the path if the file was moved, for example by logrotate. If that fails, the old file stays in use. Also
    /// updates the size, because another program may have truncated the file.
    fn reopen_if_moved(&mut self) {
        let Some(Ok(open)) = self.file.as_ref().map(File::metadata) else { return };
        let is_same = |found: Metadata| (found.dev(), found.ino()) == (open.dev(), open.ino());
        self.reopen_error = None;
        if !std::fs::metadata(&self.path).is_ok_and(is_same) {
            match Self::open(&self.path, self.max_size) {
                Ok(new) => {
                    *self = new;
                    return;
                }
                Err(error) => self.reopen_error = Some(error),
            }
        }
        // A pipe or a device (/dev/stdout in a container) does not grow, and must never be moved away.
        self.size = if open.is_file() { open.len() } else { 0 };
    }

    /// Rotates the file, or truncates it if it cannot be renamed. Fails if neither works (`chattr +a`).
    fn make_room(&mut self) -> io::Result<()> {
        match std::fs::rename(&self.real, beside(&self.real, "1")) {
            Ok(()) => self.file = None, // `write` opens the new file
            // Another program has already moved it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.file = None,
            Err(_) => {
                if let Some(file) = &self.file {
                    file.set_len(0).map_err(|_| io::Error::from(io::ErrorKind::StorageFull))?;
                }
            }
        }
        self.size = 0;
        Ok(())
    }
}

/// Whether `path` is a named pipe.
pub fn is_pipe(path: &Path) -> bool {
    std::fs::metadata(path).is_ok_and(|found| found.file_type().is_fifo())
}

/// Writes a line, and fails if that would block. Returns the result and the number of bytes written.
pub fn write_all_or_fail(to: &mut File, line: &[u8]) -> (io::Result<()>, usize) {
    let mut written = 0;
    let done = match write_some(to, line, &mut written) {
        Ok(true) => Ok(()),
        Ok(false) => Err(io::ErrorKind::WouldBlock.into()),
        Err(error) => Err(error),
    };
    (done, written)
}

/// Returns options with which a file never blocks: opening a pipe without a reader fails, and so does writing to a full
/// one. A terminal does not become the controlling terminal.
pub fn nonblocking_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.custom_flags((OFlags::NONBLOCK | OFlags::NOCTTY).bits().cast_signed());
    options
}

/// Opens the file for appending. If this creates the file, it gives it to the owner of its directory.
fn append(path: &Path) -> io::Result<File> {
    let mut options = nonblocking_options();
    options.append(true).mode(0o640);
    // `create_new` fails if the path exists or is a link. So the owner of a link's target is never changed.
    match options.clone().create_new(true).open(path) {
        Ok(file) => {
            give_to_owner(&file, folder(path));
            Ok(file)
        }
        Err(_) => options.create(true).open(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_renames_the_target_of_a_link() {
        let folder = std::env::temp_dir().join(format!("picored-log-{}-link", std::process::id()));
        std::fs::create_dir_all(folder.join("disk")).unwrap();
        std::os::unix::fs::symlink("disk/real", folder.join("log")).unwrap();
        let mut file = LogFile::open(&folder.join("log"), 100).unwrap();
        (0..100).for_each(|_| file.write(b"a line\n").unwrap());
        assert!(std::fs::symlink_metadata(folder.join("log")).unwrap().is_symlink());
        let names = |path| std::fs::read_dir(path).unwrap().count();
        assert_eq!((names(folder.clone()), names(folder.join("disk"))), (2, 2));
        assert!(std::fs::metadata(folder.join("disk/real.1")).unwrap().len() <= 100);
        std::fs::remove_dir_all(folder).unwrap();
    }

    #[test]
    fn the_size_limit_holds_when_rotation_fails() {
        let path = std::env::temp_dir().join(format!("picored-log-{}-stays", std::process::id()));
        let in_the_way = PathBuf::from(format!("{}.1", path.display()));
        std::fs::create_dir_all(in_the_way.join("x")).unwrap();
        let mut file = LogFile::open(&path, 100).unwrap();
        (0..100).for_each(|_| file.write(b"a line\n").unwrap());
        assert!((1..=100).contains(&std::fs::metadata(&path).unwrap().len()));
        file.file = Some(File::open(&path).unwrap()); // cannot be emptied
        assert_eq!(file.write(&[b'x'; 100]).unwrap_err().kind(), io::ErrorKind::StorageFull);
        std::fs::remove_dir_all(in_the_way).unwrap();
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn a_named_pipe_without_a_reader_is_refused_at_once() {
        let path = std::env::temp_dir().join(format!("picored-log-{}-fifo", std::process::id()));
        let mode = rustix::fs::Mode::from_raw_mode(0o600);
        rustix::fs::mknodat(rustix::fs::CWD, &path, rustix::fs::FileType::Fifo, mode, 0).unwrap();
        let opened = LogFile::open(&path, 4096);
        let _ = std::fs::remove_file(&path);
        assert!(opened.is_err());
    }

    #[test]
    fn a_device_is_never_moved_away() {
        let mut device = LogFile::open(Path::new("/dev/null"), 10).unwrap();
        (0..100).for_each(|_| device.write(b"a line\n").unwrap());
        assert!(
            device.file.is_some() && Path::new("/dev/null").exists() && !Path::new("/dev/null.1").exists()
        );
    }

    #[test]
    fn the_log_survives_being_moved_or_truncated() {
        let path = std::env::temp_dir().join(format!("picored-log-{}-name", std::process::id()));
        let moved = path.with_extension("moved");
        let mut file = LogFile::open(&path, 100).unwrap();
        file.write(b"before\n").unwrap();
        std::fs::rename(&path, &moved).unwrap();
        file.write(b"after\n").unwrap();
        let read = |path: &Path| std::fs::read_to_string(path).unwrap();
        assert_eq!((&*read(&moved), &*read(&path)), ("before\n", "after\n"));
        // As logrotate's `copytruncate` does it.
        file.write(&[b'x'; 90]).unwrap();
        std::fs::write(&path, "").unwrap();
        file.write(b"anew\n").unwrap();
        assert_eq!(read(&path), "anew\n");
        // If the path cannot be opened, the old file stays in use.
        std::fs::remove_file(&path).unwrap();
        std::fs::create_dir(&path).unwrap();
        file.write(b"still\n").unwrap();
        std::fs::remove_dir(&path).unwrap();
        std::fs::remove_file(&moved).unwrap();
    }
}

//! Replaces a file in one step, so that a reader or a crash finds either the old content or the new.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use crate::driver::disk::paths::{folder, give_to_owner, remove, temp_path};

/// The contents of text files, by their paths.
pub type Files = BTreeMap<String, String>;

/// Who may read a file.
#[derive(Clone, Copy, PartialEq)]
pub enum Access {
    /// Only its owner. The file is on the disk when the replacement returns.
    Private,
    /// Everybody, such as the web server. The file need not survive a power cut, because picored can make it again.
    Public,
}

/// The user and the group that get the new file.
#[derive(Clone, Copy)]
pub enum Owner {
    ThisProcess,
    /// The owner of the old file, or else of the folder.
    AsBefore,
    Given {
        uid: u32,
        gid: u32,
    },
}

/// The replacement of one file. Its folder must exist.
pub struct Replacement<'a> {
    path: &'a Path,
    /// The file that is written first, and then renamed.
    draft: PathBuf,
    access: Access,
    owner: Owner,
}

impl<'a> Replacement<'a> {
    /// Prepares to replace the file at `path`. The draft always has the same name, so if a killed process has left one
    /// behind, the next replacement removes it.
    pub fn of(path: &'a Path, access: Access) -> Self {
        Self { path, draft: temp_path(path), access, owner: Owner::ThisProcess }
    }

    pub fn owned_by(self, owner: Owner) -> Self {
        Self { owner, ..self }
    }

    /// Puts this process's ID into the name of the draft. Use it for a file that another process may replace at the
    /// same time.
    pub fn beside_other_writers(self) -> Self {
        Self { draft: self.path.with_extension(format!("picored-{}", std::process::id())), ..self }
    }

    pub fn write(self, content: &[u8]) -> io::Result<()> {
        self.write_with(|out| out.write_all(content))
    }

    /// Replaces the file with what `fill` writes. A failure leaves no draft behind.
    pub fn write_with(self, fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>) -> io::Result<()> {
        let result = self.fill_and_rename(fill);
        if result.is_err() {
            let _ = remove(&self.draft);
        }
        result
    }

    fn fill_and_rename(&self, fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>) -> io::Result<()> {
        let mut out = BufWriter::new(self.create_draft()?);
        fill(&mut out)?;
        out.flush()?;

        if self.access == Access::Public {
            return fs::rename(&self.draft, self.path);
        }
        out.get_ref().sync_all()?;
        fs::rename(&self.draft, self.path)?;
        // The file is replaced by now, so a folder that cannot be synced is no failure.
        let _ = File::open(folder(self.path)).and_then(|folder| folder.sync_all());
        Ok(())
    }

    /// Creates an empty draft with its final owner and permissions.
    fn create_draft(&self) -> io::Result<File> {
        remove(&self.draft)?;
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&self.draft)?;

        match self.owner {
            Owner::ThisProcess => {}
            Owner::AsBefore => give_to_owner(&file, self.path),
            Owner::Given { uid, gid } => fchown(&file, Some(uid), Some(gid))?,
        }
        let mode = if self.access == Access::Public { 0o644 } else { 0o600 };
        file.set_permissions(Permissions::from_mode(mode))?;
        Ok(file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_replacement_keeps_the_old_file_and_leaves_no_draft() {
        let folder = std::env::temp_dir().join(format!("picored-replacement-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let path = folder.join("file");
        let mode = || path.metadata().unwrap().permissions().mode() & 0o777;

        Replacement::of(&path, Access::Public).write(b"old").unwrap();
        let failed = Replacement::of(&path, Access::Private).write_with(|out| {
            out.write_all(b"half")?;
            Err(io::ErrorKind::StorageFull.into())
        });
        assert!(failed.is_err());
        assert_eq!((fs::read(&path).unwrap(), mode()), (b"old".into(), 0o644));
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);

        Replacement::of(&path, Access::Private).beside_other_writers().write(b"new").unwrap();
        assert_eq!((fs::read(&path).unwrap(), mode()), (b"new".into(), 0o600));
        fs::remove_dir_all(folder).unwrap();
    }
}

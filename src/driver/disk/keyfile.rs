//! Writes the file of gossip keys. The daemon does that when a Serf query, as from `serf keys`, installs, selects or
//! removes a key.

use std::fs::{self, File, Metadata, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

use super::files::read_bounded;
use super::paths::{folder, remove, temp_path};
use crate::config::keys;
use crate::limits::CONFIG_FILE_MAX;
use crate::wire::crypt::KeyRing;

/// Replaces the file atomically, keeping its owner and the owner's permissions. Follows links.
///
/// `known` is what the file held when it was last read or written. If the operator has edited it since, the write
/// fails. Returns a warning if a power cut could still undo the write.
pub fn write(path: &Path, keys: &KeyRing, known: &KeyRing) -> Result<Option<String>, String> {
    let named = |error: io::Error| format!("{}: {error}", path.display());
    let file = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    check_not_edited(&file, keys, known).map_err(named)?;
    replace(&file, &keys::file_text(keys)).map_err(named)?;
    // Make the rename durable.
    let Err(error) = File::open(folder(&file)).and_then(|folder| folder.sync_all()) else { return Ok(None) };
    Ok(Some(format!("written, but its directory could not be synced to the disk: {}", named(error))))
}

/// Removes the temporary file of an interrupted write, which may contain keys.
pub fn remove_temp_file(path: &Path) {
    let temp_path = temp_path(&fs::canonicalize(path).unwrap_or_else(|_| path.to_owned()));
    if temp_path.exists() {
        let _ = fs::remove_file(temp_path);
    }
}

/// Fails unless the file is missing, or holds the new `keys` or the `known` ones.
fn check_not_edited(path: &Path, keys: &KeyRing, known: &KeyRing) -> io::Result<()> {
    let text = match read_bounded(path, CONFIG_FILE_MAX) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?.0,
    };
    match keys::parse_file(&text) {
        Ok(held) if held == *keys || held == *known => Ok(()),
        _ => Err(io::Error::other(
            "the file was changed and not reloaded; make sure it also contains the keys in use, then run \
             `picored reload`",
        )),
    }
}

/// Writes `text` to a temporary file, and renames that to `path`.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let new = temp_path(path);
    remove(&new)?;
    let written = write_new(&new, text, fs::metadata(path).ok()).and_then(|()| fs::rename(&new, path));
    if written.is_err() {
        let _ = fs::remove_file(&new);
    }
    written
}

/// Creates the file `path` with `text`, and syncs it. It takes its owner and permissions from `old`, the file to be
/// replaced.
fn write_new(path: &Path, text: &str, old: Option<Metadata>) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    if let Some(old) = old {
        let own = file.metadata()?;
        keep_owner((own.uid(), own.gid()), (old.uid(), old.gid()), &mut |uid, gid| fchown(&file, uid, gid))?;
        // Only the owner may read the new keys, whatever the old file allowed.
        file.set_permissions(Permissions::from_mode(old.mode() & 0o700))?;
    }
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// Gives the new file the old one's user and group. `own` and `old` are (uid, gid), and `change` is `fchown`.
///
/// Failing to keep the group is harmless, because the group has no access to the file.
fn keep_owner(
    own: (u32, u32),
    old: (u32, u32),
    change: &mut dyn FnMut(Option<u32>, Option<u32>) -> io::Result<()>,
) -> io::Result<()> {
    let (own_user, own_group) = own;
    let (old_user, old_group) = old;
    if own_group != old_group {
        let _ = change(None, Some(old_group));
    }
    if own_user != old_user { change(Some(old_user), None) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::crypt::Key;
    use std::path::PathBuf;

    const WRITTEN: &str = "[\n  \"AAAAAAAAAAAAAAAAAAAAAA==\",\n  \"AQEBAQEBAQEBAQEBAQEBAQ==\"\n]\n";

    fn ring(keys: &[u8]) -> KeyRing {
        KeyRing { keys: keys.iter().map(|&byte| Key::new(&[byte; 16]).unwrap()).collect() }
    }

    fn test_folder(name: &str) -> PathBuf {
        let folder = std::env::temp_dir().join(format!("picored-keyfile-{name}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).unwrap();
        folder
    }

    fn write_with_mode(path: &Path, text: &str, mode: u32) {
        fs::write(path, text).unwrap();
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn a_write_keeps_links_and_the_owners_permissions() {
        let folder = test_folder("replace");
        let (file, link) = (folder.join("keys"), folder.join("link"));
        std::os::unix::fs::symlink(&file, &link).unwrap();
        fs::write(folder.join("keys.new"), "an operator's").unwrap();
        fs::write(folder.join(".keys.picored-tmp"), "a rest").unwrap();
        for (mode, expected) in [(0o400, 0o400), (0o644, 0o600), (0o4670, 0o600)] {
            write_with_mode(&file, "[\"AAAAAAAAAAAAAAAAAAAAAA==\"]", mode);
            assert_eq!(write(&link, &ring(&[0, 1]), &ring(&[0])), Ok(None));
            assert_eq!(fs::read_to_string(&file).unwrap(), WRITTEN);
            assert_eq!(fs::metadata(&file).unwrap().mode() & 0o7777, expected);
            fs::remove_file(&file).unwrap();
        }
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read_to_string(folder.join("keys.new")).unwrap(), "an operator's");
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_leftover_temporary_file_is_removed() {
        let folder = test_folder("rest");
        let file = folder.join("keys");
        write_with_mode(&file, "[]", 0o600);
        std::os::unix::fs::symlink(&file, folder.join("link")).unwrap();
        fs::write(folder.join(".keys.picored-tmp"), "a rest").unwrap();
        remove_temp_file(&folder.join("link"));
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn an_operators_edit_is_not_overwritten() {
        let folder = test_folder("staged");
        let file = folder.join("keys");
        for staged in ["[\"AgICAgICAgICAgICAgICAg==\", \"AAAAAAAAAAAAAAAAAAAAAA==\"]", "[half a"] {
            write_with_mode(&file, staged, 0o600);
            let said = write(&file, &ring(&[0, 1]), &ring(&[0])).unwrap_err();
            assert!(said.starts_with(file.to_str().unwrap()) && said.contains("not reloaded"), "{said}");
            assert_eq!(fs::read_to_string(&file).unwrap(), staged);
        }
        // The write succeeds if the file already has the new keys, or is missing.
        write_with_mode(&file, "[\"AAAAAAAAAAAAAAAAAAAAAA==\", \"AQEBAQEBAQEBAQEBAQEBAQ==\"]", 0o600);
        assert_eq!(write(&file, &ring(&[0, 1]), &ring(&[0])), Ok(None));
        fs::remove_file(&file).unwrap();
        assert_eq!(write(&file, &ring(&[0, 1]), &ring(&[0])), Ok(None));
        assert_eq!(fs::read_to_string(&file).unwrap(), WRITTEN);
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o7777, 0o600);
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn the_owner_is_kept_or_it_fails_and_the_group_is_kept_if_that_is_allowed() {
        let not_allowed = || Err(io::ErrorKind::PermissionDenied.into());
        let mut asked = Vec::new();
        let result = keep_owner((7, 7), (7, 8), &mut |uid, gid| {
            asked.push((uid, gid));
            not_allowed()
        });
        assert!(result.is_ok() && asked == [(None, Some(8))], "{asked:?}");
        assert!(keep_owner((7, 7), (8, 7), &mut |_, _| not_allowed()).is_err());
        assert!(keep_owner((7, 7), (7, 7), &mut |_, _| unreachable!("nothing differs")).is_ok());
        let mut asked = Vec::new();
        let result = keep_owner((0, 0), (8, 9), &mut |uid, gid| {
            asked.push((uid, gid));
            Ok(())
        });
        assert!(result.is_ok() && asked == [(None, Some(9)), (Some(8), None)], "{asked:?}");
    }

    #[test]
    fn a_file_that_cannot_be_written_is_named() {
        let said =
            write(Path::new("/nonexistent/keys"), &KeyRing::default(), &KeyRing::default()).unwrap_err();
        assert!(said.starts_with("/nonexistent/keys: "), "{said}");
    }
}

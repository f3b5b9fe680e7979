//! Turns a path from the app's setting `copy` into the real one, and refuses a path that is not safe for root to copy.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::error;
use crate::tools::host::users;

/// The paths that no copied folder may contain. Copying them would replace this server's programs, keys or state with
/// those of another server.
const SYSTEM_PATHS: [&str; 5] =
    ["/etc/picored", "/etc/ssh", "/usr/bin", "/var/lib/picored", "/var/lib/picored-copy"];

/// Resolves the symbolic links in a path, which need not exist yet. It fails if one of the [`SYSTEM_PATHS`] or root's
/// `.ssh` lies at or below the result.
///
/// The site's user may own a folder on the way, and could put a link there to make root copy any file. So a link is followed
/// only if it belongs to root, or to the owner of its target.
pub fn resolve(path: &str) -> Result<PathBuf, String> {
    let mut real = PathBuf::new();
    for component in Path::new(path).components() {
        real.push(component);
        let Ok(found) = real.symlink_metadata() else { continue };

        let target = real.canonicalize().map_err(error(&real))?;
        let owner = target.metadata().map_err(error(&real))?.uid();
        if found.is_symlink() && found.uid() != 0 && found.uid() != owner {
            return Err(format!(
                "{} is a link to another user's file; list its target instead",
                real.display()
            ));
        }
        real = target;
    }

    let mut protected = SYSTEM_PATHS.iter().map(PathBuf::from).chain([roots_ssh_folder()]);
    match protected.find(|system| system.starts_with(&real)) {
        Some(system) => {
            let system = system.display();
            Err(format!("{path} includes {system}, which must not be copied; list only the site's data"))
        }
        None => Ok(real),
    }
}

pub fn roots_ssh_folder() -> PathBuf {
    Path::new(&users::find("root").map_or("/".into(), |root| root.home)).join(".ssh")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_is_no_data() {
        for path in ["/", "/etc", "/var/lib/", "/usr/share/../bin"] {
            assert!(resolve(path).unwrap_err().contains("must not be copied"), "{path}");
        }
        assert_eq!(resolve("/var/lib/picored-test/a"), Ok("/var/lib/picored-test/a".into()));
    }
}

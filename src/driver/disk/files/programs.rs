//! Checks the program of a handler or a check: whether it can be run, and whether root may run it.
//!
//! Root must not run a program that another user could change. For example, `/tmp/dns.sh` is refused even if root owns it,
//! because everybody can write to `/tmp`.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::Access;

use super::dns_program::{dns_program, starts_dns_program};
use super::reading::reason;
use super::scripts::sourced_files;

/// The permission bits that let the group and other users write a file.
const WRITABLE: u32 = 0o022;
/// The permission bits that let anybody execute a file.
const EXECUTABLE: u32 = 0o111;

/// Why a program is refused.
pub(super) enum ProgramFlaw {
    /// Root must not run it.
    Unsafe(String),
    /// It cannot be run, for example because it is missing or not executable.
    Unusable(String),
}

/// Checks that picored can and may run this program.
///
/// It must be an executable regular file. If picored runs as root, only root may have write access to the
/// file and its directory, even a sticky one such as /tmp. The same applies to the `.sh` files beside it that
/// it sources.
pub fn check_program(path: &Path) -> Result<(), String> {
    inspect_program(path, rustix::process::geteuid().is_root()).map_err(|flaw| match flaw {
        ProgramFlaw::Unsafe(why) | ProgramFlaw::Unusable(why) => why,
    })
}

/// Checks that root may run the programs that are to be installed in this folder.
pub fn check_program_folder(folder: &Path) -> Result<(), String> {
    match fs::metadata(folder).map(|metadata| check_owner_and_mode(folder, &metadata)) {
        Ok(Err(ProgramFlaw::Unsafe(why))) => Err(why),
        _ => Ok(()),
    }
}

/// Checks a program that the configuration names. For a script that starts `picored-dns`, it checks that program too.
pub(super) fn inspect_configured(program: &Path, is_root: bool) -> Result<(), ProgramFlaw> {
    inspect_program(program, is_root)?;
    if starts_dns_program(program) {
        inspect_program(&dns_program().map_err(ProgramFlaw::Unusable)?, is_root)?;
    }
    Ok(())
}

/// Does the work of [`check_program`]. `is_root` says whether picored runs as root.
pub(super) fn inspect_program(path: &Path, is_root: bool) -> Result<(), ProgramFlaw> {
    let metadata = fs::metadata(path).map_err(|error| {
        let advice = advice_for_missing(path);
        unusable(path, &(reason(&error) + &advice))
    })?;
    if !metadata.is_file() {
        return Err(unusable(path, "is not a regular file"));
    }
    if is_root {
        check_root_only(path)?;
        sourced_files(path).iter().try_for_each(|part| check_root_only(part))?;
    }
    if metadata.mode() & EXECUTABLE == 0 || rustix::fs::access(path, Access::EXEC_OK).is_err() {
        return Err(unusable(path, "is not executable (chmod +x)"));
    }
    Ok(())
}

/// Checks that only root can change the file, its directory and, for a link, the directory of its target.
fn check_root_only(path: &Path) -> Result<(), ProgramFlaw> {
    let real = fs::canonicalize(path).map_err(|error| unusable(path, &reason(&error)))?;
    for path in [Some(path), path.parent(), real.parent()].into_iter().flatten() {
        let metadata = fs::metadata(path).map_err(|error| unusable(path, &reason(&error)))?;
        check_owner_and_mode(path, &metadata)?;
    }
    Ok(())
}

/// Checks that root owns this one file or directory, and that no other user can write to it.
fn check_owner_and_mode(path: &Path, metadata: &Metadata) -> Result<(), ProgramFlaw> {
    let (mode, owner) = (metadata.mode() & 0o7777, metadata.uid());
    // If the file's group is root's, only the write bit for other users (0o002) is a danger.
    let writable = if metadata.gid() == 0 { WRITABLE & 0o002 } else { WRITABLE };
    let why = if mode & writable != 0 {
        format!("can be written by others (mode {mode:04o})")
    } else if owner != 0 {
        format!("belongs to user {owner}, not to root")
    } else {
        return Ok(());
    };
    Err(ProgramFlaw::Unsafe(format!("{} {why}; refused for a program run as root", path.display())))
}

fn unusable(path: &Path, why: &str) -> ProgramFlaw {
    ProgramFlaw::Unusable(format!("{}: {why}", path.display()))
}

/// Returns the advice to append to the error about a program that was not found. It may be empty.
fn advice_for_missing(program: &Path) -> String {
    if program.to_string_lossy().contains(' ') {
        "; write the program and each argument as separate list elements".into()
    } else if is_not_installed(program) {
        "; run `picored install FILE`".into()
    } else {
        String::new()
    }
}

/// Whether `program` is missing from one of the directories that the shipped handlers and checks are
/// installed in.
fn is_not_installed(program: &Path) -> bool {
    ["/etc/picored/handlers", "/etc/picored/checks"].iter().any(|shipped| program.starts_with(shipped))
        && matches!(program.try_exists(), Ok(false))
}

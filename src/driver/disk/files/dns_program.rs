//! Finds `picored-dns`, the link to picored that the handlers for DNS providers start.

use std::path::{Path, PathBuf};

use super::reading::read_bounded;
use super::scripts::SCRIPT_MAX;
use crate::delivery::runs::run::DNS_PROGRAM_VARIABLE;

/// The name by which the handlers for DNS providers start this program.
pub const DNS_PROGRAM: &str = "picored-dns";
/// The `PATH` of every child, as in root's login shell.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Whether a handler's script starts `picored-dns`. Such a script mentions the variable that holds that program's path.
pub fn starts_dns_program(handler: &Path) -> bool {
    read_bounded(handler, SCRIPT_MAX).is_ok_and(|(text, _)| text.contains(DNS_PROGRAM_VARIABLE))
}

/// The path from which the running program was started.
pub fn own_program() -> PathBuf {
    let own = std::env::current_exe().unwrap_or_default();
    // The kernel appends " (deleted)" to the path once an upgrade has replaced the file.
    own.to_string_lossy().trim_end_matches(" (deleted)").into()
}

/// Finds `picored-dns` in the running program's folder, or else in the children's `PATH`.
///
/// If the running program's name has a suffix, as `picored-x86_64` has, the link with the same suffix is tried first.
pub fn dns_program() -> Result<PathBuf, String> {
    let own = own_program();
    let folder = own.parent().unwrap_or(&own);
    let name = own.file_name().unwrap_or_default().to_string_lossy();
    let suffix = name.strip_prefix("picored").unwrap_or_default();
    let folders = [folder].into_iter().chain(PATH.split(':').map(Path::new));
    let without_suffix = folders.map(|folder| folder.join(DNS_PROGRAM));
    let mut candidates = [folder.join([DNS_PROGRAM, suffix].concat())].into_iter().chain(without_suffix);
    candidates.find(|path| path.is_file()).ok_or_else(|| {
        let link = folder.join(DNS_PROGRAM);
        format!(
            "the program {DNS_PROGRAM} is missing; run `picored install`, or link picored to {}",
            link.display()
        )
    })
}

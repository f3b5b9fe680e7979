//! Finds picored's *companions*: `picored-https`, which makes the requests of HTTPS checks, and `picored-dns`, which
//! the handlers for DNS providers start.

use std::path::{Path, PathBuf};

use super::reading::read_bounded;
use super::scripts::SCRIPT_MAX;
use crate::check::https;
use crate::delivery::runs::run::DNS_PROGRAM_VARIABLE;

/// Whether this build includes TLS. If not, it needs a `picored-https` from another build.
pub(super) const HAS_TLS: bool = cfg!(feature = "https");
/// The name by which the handlers for DNS providers start this program.
pub const DNS_PROGRAM: &str = "picored-dns";
/// The `PATH` of every child, as in root's login shell.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Whether a configured program needs a companion: it is `picored-https` and this build has no TLS, or it is a script
/// that starts `picored-dns`.
pub fn needs_companion(program: &Path) -> bool {
    (program == Path::new(https::PROGRAM) && !HAS_TLS) || starts_dns_program(program)
}

/// Whether a handler's script starts `picored-dns`. Such a script mentions the variable that holds that program's path.
pub fn starts_dns_program(handler: &Path) -> bool {
    read_bounded(handler, SCRIPT_MAX).is_ok_and(|(text, _)| text.contains(DNS_PROGRAM_VARIABLE))
}

/// Finds the companion `program` in the running program's folder, or else in the children's `PATH`.
///
/// If the running program's name has a suffix, as `picored-x86_64` has, the companion with the same suffix is tried
/// first: `picored-https-x86_64`.
pub fn companion(program: &str) -> Result<PathBuf, String> {
    let own = std::env::current_exe().unwrap_or_default();
    let folder = own.parent().unwrap_or(&own);
    let name = own.file_name().unwrap_or_default().to_string_lossy();
    // The kernel appends " (deleted)" to the path once an upgrade has replaced the file.
    let suffix = name.trim_end_matches(" (deleted)").strip_prefix("picored").unwrap_or_default();
    let folders = [folder].into_iter().chain(PATH.split(':').map(Path::new));
    let without_suffix = folders.map(|folder| folder.join(program));
    let mut candidates = [folder.join([program, suffix].concat())].into_iter().chain(without_suffix);
    candidates.find(|path| path.is_file()).ok_or_else(|| {
        format!(
            "the program {program} is missing; copy {program}-{} from picored's build to {} as root, with mode 755, \
             and run `picored reload`",
            std::env::consts::ARCH,
            folder.join(program).display()
        )
    })
}

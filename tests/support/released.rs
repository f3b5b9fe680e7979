//! The program of the last release.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::skip::skip_even_in_ci;

/// Returns the released program, or `None` if this tree lacks its commit. That is no failure even in CI, which may
/// use a shallow clone.
pub fn released() -> Option<PathBuf> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/dev/released");
    let output = Command::new(script).output().expect("the script exists");
    let error = String::from_utf8_lossy(&output.stderr);
    if output.status.code() == Some(3) {
        skip_even_in_ci(error.trim());
        return None;
    }
    assert!(output.status.success(), "scripts/dev/released failed:\n{error}");
    let program = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim());
    assert!(program.is_file(), "scripts/dev/released printed {program:?}:\n{error}");
    Some(program)
}

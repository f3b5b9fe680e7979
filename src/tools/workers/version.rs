//! `picored __version PATH` prints the *digest*, a hash, of the file that tells an app's version. The servers compare
//! their digests to find one that has missed a release.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::check::version::Digest;
use crate::driver::os::console::print_or_fail;
use crate::driver::os::exit;
use crate::limits::HTTP_BODY_MAX;

/// Prints the digest or the error, and returns the exit code.
pub fn run(path: &Path) -> u8 {
    print_or_fail(digest(path).map_err(|error| format!("{}: {error}", path.display())), exit::REFUSED)
}

/// The digest of the file's first [`HTTP_BODY_MAX`] bytes.
fn digest(path: &Path) -> io::Result<String> {
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }

    let mut file = File::open(path)?.take(HTTP_BODY_MAX as u64);
    let mut digest = Digest::default();
    let mut buffer = [0; 16 * 1024];
    while let count @ 1.. = file.read(&mut buffer)? {
        digest.write(&buffer[..count]);
    }
    Ok(digest.text())
}

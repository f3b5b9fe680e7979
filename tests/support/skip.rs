//! Reports skipped tests.

use std::io::Write as _;

/// Prints why a test is skipped. In CI, it fails the test.
pub fn skip(why: &str) {
    assert!(std::env::var_os("CI").is_none(), "{why}, and in CI nothing is skipped");
    // Bypass the harness, which captures the output of passing tests.
    drop(std::io::stderr().write_all(format!("\n*** SKIPPED: {why} ***\n\n").as_bytes()));
}

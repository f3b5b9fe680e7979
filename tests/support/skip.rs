//! Reports skipped tests, which `scripts/dev/test` counts. The unit tests use this file too.

use std::io::Write as _;

/// Prints why a test, or a part of it, is skipped. In CI, it fails the test.
pub fn skip(why: &str) {
    assert!(std::env::var_os("CI").is_none(), "{why}, and in CI nothing is skipped");
    skip_even_in_ci(why);
}

/// For a test that needs something which `scripts/dev/setup` cannot install.
pub fn skip_even_in_ci(why: &str) {
    let thread = std::thread::current();
    let notice = format!("\n*** SKIPPED {}: {why}\n", thread.name().unwrap_or("unnamed"));
    // Bypass the harness, which captures the output of passing tests.
    drop(std::io::stderr().write_all(notice.as_bytes()));
}

//! `scripts/deploy` after the first day, and on servers that are not ideal.

mod changing_sites;
mod interruptions;
mod laptop;
mod life;
mod logins;
mod names;
mod page;
mod publishing;
mod rolling;
mod sites;
mod ssh_config;
mod times;
mod turns;

use std::process::Command;

#[test]
fn its_decisions_are_right_without_ssh() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/servers/deploy/logic.py");
    let output = Command::new("python3").args(["-B", script]).output().expect("python3 starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

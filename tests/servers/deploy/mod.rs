//! `scripts/deploy` after the first day, and on servers that are not ideal.

mod changing_sites;
mod home_pages;
mod interruptions;
mod laptop;
mod life;
mod logins;
mod names;
mod page;
mod public_folder;
mod publishing;
mod rolling;
mod sites;
mod ssh_config;
mod times;
mod turns;

use std::process::Command;

#[test]
fn its_decisions_are_right_without_ssh() {
    passes("logic.py");
}

#[test]
fn the_search_for_a_login_stays_below_the_penalty_limit_of_sshd() {
    passes("penalties.py");
}

#[test]
fn releases_do_no_harm_in_local_folders() {
    if rustix::process::geteuid().is_root() {
        passes("folders.py");
    } else {
        crate::support::skip("releases change the owners of files, which needs root");
    }
}

fn passes(name: &str) {
    let script = &format!("{}/tests/servers/deploy/{name}", env!("CARGO_MANIFEST_DIR"));
    let output = Command::new("python3")
        .args(["-B", script])
        .env("PICORED", crate::support::picored())
        .output()
        .expect("python3 starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

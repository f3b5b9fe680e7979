//! Decides where picored's program goes on one server, how it is installed, and what supervises it.
//!
//! A *supervisor* starts picored and restarts it, such as systemd or cron. The server's `facts` tell what is installed and
//! running there. A `digest` is the checksum of the archive that deploy brings. `install` has no archive, so its digest is
//! empty. `facts.release` is the digest of the archive that is installed.

use super::request::{PlanOptions, Surveyed};
use crate::tools::setup::facts::Facts;

/// The folder whose `bin` has, or will have, the program.
pub fn prefix(facts: &Facts, options: &PlanOptions) -> String {
    let named = Some(&*options.prefix).filter(|prefix| !prefix.is_empty());
    let prefix = named.or(facts.program.strip_suffix("/bin/picored")).unwrap_or("/usr/local");
    prefix.trim_end_matches('/').into()
}

/// Whether picored must be installed: it is missing, the installed build is not the new one, or its path or user
/// changes.
pub fn must_change(Surveyed { facts, digest, .. }: &Surveyed, options: &PlanOptions) -> bool {
    // `has_new_program` says that the installed program equals the new one byte for byte.
    let is_same_build = if digest.is_empty() { facts.has_new_program } else { facts.release == *digest };
    !is_same_build || gets_other_path_or_user(facts, options)
}

fn gets_other_path_or_user(facts: &Facts, options: &PlanOptions) -> bool {
    let has_other_user = !options.user.is_empty() && options.user != facts.user;
    let is_moved = facts.program != format!("{}/bin/picored", prefix(facts, options));
    has_other_user || is_moved
}

/// The installer's shell function with its arguments. It is empty if nothing needs to be installed.
pub fn installer_call(server: &Surveyed, options: &PlanOptions, supervisor: &str) -> Vec<String> {
    let Surveyed { facts, digest, .. } = server;
    // Deploy's digest covers the program and the handlers that come with it. `install` has compared only the program,
    // so it always runs the installer, in case a handler has changed. The installer is also what adds cron's line.
    let is_needed = must_change(server, options) || digest.is_empty() || supervisor == "cron";
    if facts.is_package || !is_needed {
        return Vec::new();
    }

    let mut call = if digest.is_empty() { vec!["run_installer"] } else { vec!["install_release", digest] };
    let prefix = format!("{}/", prefix(facts, options));
    call.extend([supervisor, "--prefix", &prefix]);
    if !options.user.is_empty() {
        call.extend(["--user", &options.user]);
    }
    call.into_iter().map(String::from).collect()
}

/// Fails if picored is installed as a package, and this run would install a second program beside it.
pub fn refuse_second_program(facts: &Facts, options: &PlanOptions) -> Result<(), String> {
    if facts.is_package && (!facts.has_new_program || gets_other_path_or_user(facts, options)) {
        return Err(
            "picored is installed as a package here, and this would install a second program. Upgrade the \
                    package to this build first, or remove it with `dpkg -r picored`"
                .into(),
        );
    }
    Ok(())
}

/// The kind of supervisor to set up. It is empty if the server already has one, or if `no_cron` leaves that to the
/// operator.
pub fn supervisor(facts: &Facts, no_cron: bool) -> Result<String, String> {
    // `facts.supervisor` is what runs picored now.
    match &*facts.supervisor {
        "foreground" if !no_cron => {
            return Err(
                "picored runs in the foreground. If a supervisor of your own restarts it, use --no-cron"
                    .into(),
            );
        }
        // Nothing does, so choose a supervisor below.
        "" => {}
        _ => return Ok(String::new()),
    }

    // `facts.offered` lists the supervisors that run on this server. The first usable one is taken.
    let may_use_cron = !no_cron && !facts.is_package;
    match facts.offered.split_whitespace().find(|kind| may_use_cron || *kind != "cron") {
        Some(kind) => Ok(kind.into()),
        // With --no-cron and no running daemon, the set-up does not start picored. If it comes up anyway, that shows that
        // the operator's own supervisor works.
        None if no_cron && facts.status.is_none() => Ok(String::new()),
        None if facts.is_package => Err("nothing would start picored: cron does not have the package's line".into()),
        None => Err("nothing would start picored after a crash or a reboot: cron is not running, nor is systemd, runit, \
                     s6 or OpenRC. Install and start cron"
            .into()),
    }
}

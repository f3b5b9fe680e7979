//! `picored __hand-over STEP CONFIG`: all of the hand-over that touches files and web servers. `../README.md` has the
//! design.
//!
//! - `survey` prints what this server's files for the web server are made from. A part of that is stored as the *plan*: the
//!   sites, and the other servers that can take their visitors. The other steps read the plan.
//! - `test` sends real requests through the hand-over, and prints the results.
//! - `prove` does the same for the daemon. It also makes the links through which the web server sees the marks, but only
//!   for the servers that have passed.
//! - `mark` sets and clears the marks, as the daemon says on standard input.

mod comparison;
pub mod proof;
mod selinux;
pub mod sites;
pub mod standby;
pub mod survey;

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use super::facts::plan::HandOverPlan;
use super::servers::command::follow_marks;
use super::{marks, renewals};
use crate::agent::HandOverJob;
use crate::control::children::marks::MarksMessage;
use crate::control::children::proof::{FailingServer, SiteProof, WANTS_UPDATES};
use crate::driver::os::console::print_or_fail;
use crate::driver::os::exit;
use crate::encoding::json;

/// Runs the command with the arguments `STEP CONFIG`. Returns the exit code.
pub fn run(mut args: impl Iterator<Item = OsString>) -> u8 {
    let step = args.next().unwrap_or_default();
    let config = PathBuf::from(args.next().unwrap_or_default());
    print_or_fail(perform(&step.to_string_lossy(), &config), exit::SYSTEM)
}

/// Runs the step `survey`, `prove` or `mark`, and returns its output. Any other word runs the step `test`.
fn perform(step: &str, config: &Path) -> Result<String, String> {
    if step == "survey" {
        return survey::text(config);
    }
    let Some(plan) = HandOverPlan::read(config)? else { return Ok(String::new()) };

    // The web server runs as another user, and must be able to read the marks.
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let about_marks = |error| format!("cannot write to {}: {error}", plan.marks.display());
    match HandOverJob::parse(step) {
        Some(HandOverJob::Prove) => prove(&plan, config).map_err(about_marks),
        Some(HandOverJob::Mark) => {
            let written =
                io::read_to_string(io::stdin()).and_then(|input| marks::write(&plan, MarksMessage(&input)));
            // Traefik cannot look at the marks, so its file is rewritten to match them. That is done even if writing a
            // mark has failed.
            let followed = follow_marks(&plan, &HandOverPlan::folder_of(config));
            written.map_err(about_marks).and(followed).map(|()| String::new())
        }
        None => Ok(test(&plan)),
    }
}

/// Tests each site, and returns a line of JSON for each. It changes nothing.
fn test(plan: &HandOverPlan) -> String {
    let mut tester = plan.tester();
    plan.sites.iter().map(|site| json::text(&tester.test(site)) + "\n").collect()
}

/// Tests each site, and updates the links through which the web server sees the marks of its host names. Then it tests
/// the relay. Returns the message for the daemon: each site's result, and the servers that would make a certificate's
/// renewal fail.
fn prove(plan: &HandOverPlan, config: &Path) -> io::Result<String> {
    let mut tester = plan.tester();
    let mut output = String::new();

    marks::unlink_unknown_names(plan)?;
    for site in &plan.sites {
        let proof = tester.test(site);
        // `peers` are the other servers that the test has found usable for this host name.
        for (name, peers) in &proof.links {
            marks::link(plan, site, name, peers.as_deref())?;
        }
        let result = SiteProof {
            app: &site.app,
            protection: proof.protection,
            has_ever_worked: marks::has_ever_worked(plan, site, proof.protection.works()),
            refuses_writes: proof.writes == Some(standby::Writes::Refused),
        };
        result.write(&mut output);
    }
    if !plan.sites.is_empty() {
        for name in &renewals::failing_servers(config) {
            FailingServer { name }.write(&mut output);
        }
    }
    output.push_str(WANTS_UPDATES);
    Ok(output)
}

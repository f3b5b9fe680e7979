//! `doctor`'s test of the witnesses, the endpoints outside the cluster that show whether this server's own network works.

use core::time::Duration;

use super::report::{DoctorReport, Test};
use crate::config::Config;
use crate::driver::blocking;

const WITNESS_TIMEOUT: Duration = Duration::from_secs(5);

/// Tries each witness. One that does not answer is a failure only if fewer than `witness_min` answer.
pub fn all(report: &mut DoctorReport, config: &Config) {
    report.begin(Test::Witness, "");
    let safety = &config.agent.safety;
    let outcomes: Vec<_> =
        safety.witness.iter().map(|target| (target, blocking::attempt(target, WITNESS_TIMEOUT))).collect();
    let are_enough = outcomes.iter().filter(|(_, outcome)| outcome.passed()).count() >= safety.witness_min;
    for (target, outcome) in &outcomes {
        let text = format!("{target}: {}", outcome.text());
        match (outcome.passed(), are_enough) {
            (true, _) => report.ok(&text),
            (false, true) => report.note(&text),
            (false, false) => report.fail(&text,
                "Left alone, this server could change nothing. Allow the connection, or name another endpoint in \
                 \"safety.witness\".",
            ),
        }
    }
}

//! Sends the test alerts of a set-up, once the daemon runs.
//!
//! The set-up's plan, a `Work`, lists the handlers for alerts that are new or have changed. Those that fail are noted
//! in the file `UNTESTED_ALERTS`, so that the next set-up tries them again.

use core::time::Duration;
use std::process::Command;

use super::StepReport;
use super::notes::write_note;
use crate::control::TestResult;
use crate::encoding::json;
use crate::tools::host::program::all_output;
use crate::tools::setup::daemon::retry;
use crate::tools::setup::facts::UNTESTED_ALERTS;
use crate::tools::setup::plan::work::Work;

/// How long a test alert is retried. The daemon refuses a test while the handler is sending a real alert.
const ALERT_PATIENCE: Duration = Duration::from_secs(150);

/// Sends a real alert through each untested handler, because only that shows that alerts arrive. Every server must do
/// this, since each has its own mailer.
pub fn test_alerts(work: &Work) -> Result<StepReport, String> {
    let mut done = StepReport::default();
    let mut still_untested = Vec::new();

    for handler in &work.untested_alerts {
        match send_test_alert(&work.program(), handler) {
            Ok(line) => done.lines.push(line),
            Err(why) => {
                done.faults.push(format!("the handler {handler} cannot send alerts: {}", why.trim()));
                still_untested.push(handler);
            }
        }
    }
    write_note(UNTESTED_ALERTS, &still_untested).map(|()| done)
}

/// Runs `picored test-handler --send`, and returns the line for the operator. `program` is the path of the installed
/// picored.
fn send_test_alert(program: &str, handler: &str) -> Result<String, String> {
    let result = retry(ALERT_PATIENCE, || {
        let (Ok(said) | Err(said)) =
            all_output(Command::new(program).args(["test-handler", handler, "--send", "--json"]), "");
        let mut results = said.lines().filter_map(|line| json::read::<TestResult>(line).ok());
        // Any JSON object parses as a result, because missing fields get defaults. Only a real one names the handler.
        results.find(|result| !result.handler.is_empty()).ok_or(said.clone())
    })?;

    match &result.argv[..] {
        _ if !result.succeeded => Err(result.output),
        // The arguments of the handler `mail` are the recipients.
        [program, recipients @ ..] if program.ends_with("/mail") && !recipients.is_empty() => {
            Ok(format!("sent a test mail to {}; check that it arrives", recipients.join(", ")))
        }
        _ => Ok(format!("sent a test alert by {handler}; check that it arrives")),
    }
}

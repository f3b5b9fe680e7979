//! Sends the test alerts of a set-up, once the daemon runs. The plan has chosen the handlers that are new or have changed.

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
    let mut left = Vec::new();

    for handler in &work.untested_alerts {
        match send_test_alert(&work.program(), handler) {
            Ok(line) => done.lines.push(line),
            Err(why) => {
                done.faults.push(format!("the handler {handler} cannot send alerts: {}", why.trim()));
                left.push(handler);
            }
        }
    }
    write_note(UNTESTED_ALERTS, &left).map(|()| done)
}

fn send_test_alert(program: &str, handler: &str) -> Result<String, String> {
    let result = retry(ALERT_PATIENCE, || {
        let (Ok(said) | Err(said)) =
            all_output(Command::new(program).args(["test-handler", handler, "--send", "--json"]), "");
        let mut results = said.lines().filter_map(|line| json::read::<TestResult>(line).ok());
        results.find(|result| !result.handler.is_empty()).ok_or(said.clone())
    })?;

    match &result.argv[..] {
        _ if !result.succeeded => Err(result.output),
        [program, recipients @ ..] if program.ends_with("/mail") && !recipients.is_empty() => {
            Ok(format!("sent a test mail to {}; check that it arrives", recipients.join(", ")))
        }
        _ => Ok(format!("sent a test alert by {handler}; check that it arrives")),
    }
}

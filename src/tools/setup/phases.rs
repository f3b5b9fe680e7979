//! `picored __setup STEP`: lets `scripts/deploy` run one step of a set-up's phases (survey, plan, apply and verify). It
//! reads JSON, and prints JSON or a refusal.
//!
//! Without a step it prints [`PROTOCOL`]. If deploy expects a different number, it brings its own build of the program.

use std::cell::RefCell;
use std::io;

use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::broken::{self, CheckResults, ServerBefore};
use super::plan::{self, admission, excuses, members};
use super::web_ahead::{self, PendingUpdate};
use super::{apply, daemon, hand_over, survey, verify, visits};
use crate::encoding::json::{self, objects};
use crate::tools::host::file::Files;
use crate::tools::web::{HandOverReport, WebSurvey, WebUpdate};

pub const SETUP: &str = "__setup";
/// The version of the steps and their JSON. It changes with each release that changes either.
const PROTOCOL: &str = "2\n";

objects! {
    /// The arguments of [`survey::take`].
    struct SurveyRequest {
        lines: String,
        files: Files,
    }

    /// The arguments of [`WebUpdate::plan`].
    struct WantedWebFiles {
        files: Files,
        sites: Option<WebSurvey>,
        token: String,
    }
}

/// The reply of `web-plan`.
#[derive(Serialize)]
struct PlannedWebFiles {
    /// The line for the operator. It is `None` if nothing changes.
    step: Option<String>,
    update: WebUpdate,
}

/// Runs one step with the request on standard input, and returns the text to print.
pub fn run(step: &str) -> Result<String, String> {
    match step {
        "" => Ok(PROTOCOL.into()),
        // Survey: what is installed, which home pages the servers show, and which checks fail.
        "survey" => serve(|SurveyRequest { lines, files }| Ok(survey::take(&lines, &files))),
        "visit" => serve(|apps| visits::make(&apps)),
        "check-results" => serve(|_: IgnoredAny| Ok(CheckResults::of(daemon::status().as_ref()))),

        // Plan: which servers leave, what to do on each server, and which failed tests stop the set-up.
        "former" => serve(|request| members::former(&request)),
        "plan" => serve(|request| plan::make(&request)),
        "broken" => serve(|servers: Vec<ServerBefore>| Ok(broken::find(&servers))),
        "excuse" => serve(|examination| Ok(excuses::excuse(examination))),
        "judge" => serve(|trial| Ok(admission::judge(trial))),

        // Apply: the changes that the shell functions do not make themselves.
        "note" => serve(|work| apply::note(&work)),
        "number-release" => serve(|work| {
            apply::number_release(&work);
            Ok(())
        }),
        "finish-names" => serve(|work| apply::finish_names(&work)),
        "authorize-copy" => serve(|work| apply::authorize_copy(&work)),
        "copy-data" => serve(|_: IgnoredAny| {
            let lines = RefCell::new(Vec::new());
            let faults = apply::copy_data(&|line| lines.borrow_mut().push(line.into()))?;
            Ok(apply::StepReport { lines: lines.take(), faults })
        }),
        "test-alerts" => serve(|work| apply::test_alerts(&work)),

        // Verify: whether the change has taken effect.
        "verify-membership" => serve(|expected| Ok(verify::membership(&expected))),
        "verify-handlers" => serve(|expected| Ok(verify::handlers(&expected))),
        "verify-dns" => serve(|expected| Ok(verify::dns(&expected))),

        // The web server's files for the hand-over and the relay.
        "web-plan" => serve(|WantedWebFiles { files, sites, token }| {
            let update = WebUpdate::plan(&files, sites.as_ref(), &token);
            Ok(PlannedWebFiles { step: update.step_for_deploy(), update })
        }),
        "web-ahead" => serve(|servers: Vec<PendingUpdate>| Ok(web_ahead::for_deploy(&servers))),
        "web-apply" => serve(|update: WebUpdate| Ok(update.apply())),
        "web-test" => serve(|request| Ok(hand_over::test(request))),
        "web-report" => serve(|reports: Vec<HandOverReport>| Ok(HandOverReport::for_deploy(&reports))),
        _ => Err(format!("there is no step {step}")),
    }
}

/// Reads the request from standard input, calls `step` with it, and returns the reply as a line of JSON.
fn serve<T: DeserializeOwned, R: Serialize>(step: fn(T) -> Result<R, String>) -> Result<String, String> {
    let input = io::read_to_string(io::stdin()).map_err(|error| error.to_string())?;
    let input = json::read(&input).map_err(|error| format!("the request is invalid: {error}"))?;
    Ok(json::text(&step(input)?) + "\n")
}

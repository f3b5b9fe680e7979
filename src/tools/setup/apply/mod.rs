//! The third phase of a set-up: the steps before and after the change of a server. The change itself is made by the
//! shell functions `remember`, `run_installer` and `go_live` in `scripts/lib`, which also undo it after a failure.
//!
//! Before the change, `notes` stores what will be left to do. After it, `last_runs` cleans up the DNS names that the
//! new file no longer has, and `alerts` sends the test alerts. The short steps are in this file. Both `install` and
//! deploy call all steps. A [`Work`] is the set-up's plan for this server.

mod alerts;
mod last_runs;
mod notes;

use serde::Serialize;
use serde_json::Value;

use super::daemon;
use super::facts::{CONFIG, last_release};
use super::plan::work::Work;
use crate::config::Config;
use crate::control::Request;
use crate::text::visible;
use crate::tools::roster;
use crate::tools::standby::{authorize_peers, set_up_copies};
pub use alerts::test_alerts;
pub use last_runs::finish_names;
pub use notes::note;

/// The report of one step for the operator: what it has done, and what has failed.
#[derive(Default, Serialize)]
pub struct StepReport {
    pub lines: Vec<String>,
    pub faults: Vec<String>,
}

/// Gives a new server the number of the last release, so that it is not kept out of DNS as an old copy. Call it once the
/// daemon runs.
pub fn number_release(work: &Work) {
    // `work.release` is set only if this server has no number of its own. It is the number from the start of the
    // set-up, and the members' tags may show a later one by now.
    let Some(surveyed) = work.release else { return };
    let number = surveyed.max(last_release(&daemon::members()));
    if number > 0 {
        daemon::ask::<Value>(&Request::Release { number });
    }
}

/// Lets the other servers log in over SSH to copy this server's data. Call it once the daemon runs.
pub fn authorize_copy(work: &Work) -> Result<StepReport, String> {
    let line = authorize_peers(&installed_config()?, CONFIG.as_ref(), &work.program())?;
    Ok(StepReport { lines: line.into_iter().map(String::from).collect(), faults: Vec::new() })
}

/// Makes a standby's first copy, and carries out a promotion that the file asks for. `say` prints the progress. Call it
/// after [`authorize_copy`] has run on the primary.
pub fn copy_data(say: &dyn Fn(&str)) -> Result<Vec<String>, String> {
    Ok(set_up_copies(&installed_config()?, CONFIG.as_ref(), &|line| say(&visible(line))))
}

fn installed_config() -> Result<Config, String> {
    roster::load(CONFIG.as_ref()).map(|(config, _)| config).map_err(|error| error.text(""))
}

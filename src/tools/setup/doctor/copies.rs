//! Tests the copy of the data, and refuses a new file that would make a standby the primary although it lacks recent
//! writes.
//!
//! The first server in an app's `prefer` setting is its primary, so a new file can change the primary. What happens
//! then depends on the running daemon. One that keeps track of the *roles*, primary and standby, promotes the standby
//! in an orderly way, and `copy_findings` tests that. One that does not would simply switch to the new server, and the
//! writes that were not copied yet would be lost. With such a daemon, the new file fails the test as long as the old
//! primary still works.

use std::path::Path;

use super::report::{DoctorReport, Test};
use crate::config::Config;
use crate::control::{CopyStepName, Request, Why, WhyApp};
use crate::safety::ranking::Rank;
use crate::safety::ranking::publish_limit::Copying;
use crate::tools::client::reply_to;
use crate::tools::standby::{CopyFinding, copy_findings};

/// Reports whether each app's data can be copied. `is_staged` is set for a file that is not installed yet.
pub fn test(report: &mut DoctorReport, path: &Path, config: &Config, is_staged: bool) {
    for (app, finding) in copy_findings(config, path, is_staged) {
        report.begin(Test::Copy, app);
        match finding {
            CopyFinding::Ok(text) => report.ok(&text),
            CopyFinding::Note(text) => report.note(&text),
            CopyFinding::Fail(text) => report.fail(&text, ""),
        }
    }
    if is_staged {
        test_without_role(report, config);
    }
}

/// Checks a change of the primary in a new file while the running daemon knows no roles. That is so if its standbys are
/// not read-only yet.
fn test_without_role(report: &mut DoctorReport, config: &Config) {
    let socket = Path::new(&*config.control);

    for app in config.agent.apps.iter().filter(|app| app.policy.has_read_only_standby()) {
        let name = app.check.name.to_string();
        // This request only asks, and changes nothing. A daemon that knows no roles refuses it.
        let ask_role = Request::Copy {
            app: name.clone(),
            step: CopyStepName::Ask,
            text: None,
            term: None,
            number: None,
        };
        if reply_to(socket, &ask_role).is_ok() {
            continue; // The daemon knows the roles, so `copy_findings` has judged the file.
        }
        let Ok(why) =
            reply_to(socket, &Request::Why { app: Some(name) }).and_then(|reply| reply.parse::<Why>())
        else {
            continue;
        };
        // `live` is the app as the running daemon sees it. `old` is its primary now, and `new` the one that the new
        // file names.
        let Some(live) = why.apps.first() else { continue };
        if app.policy.copying() == Copying::Made {
            test_other_writers(report, live, app.policy.named_primary().unwrap_or_default());
        }
        let (Some(old), Some(new)) = (live.primary.as_deref(), app.policy.named_primary()) else { continue };
        if old == new {
            continue;
        }

        let addresses = live.addresses.iter().filter(|address| address.node == old);
        let mut verdicts = addresses.filter_map(|address| address.verdict.as_ref()?.known());
        report.begin(Test::File, "");
        // Ranks are ordered from best to worst. Up to `Impaired`, the old primary still serves visitors and takes their
        // writes.
        if verdicts.any(|verdict| verdict.rank() <= Rank::Impaired) {
            report.fail(
                &format!("it makes {new} the primary of {}, which lacks the latest writes to {old}", live.name),
                &format!("Name {old} first in \"prefer\", and install that. Promote {new} afterwards; see standby.md."),
            );
        } else {
            report.note(&format!("{new} becomes the primary of {}, in place of {old}", live.name));
        }
    }
}

/// Refuses to begin with copies while a future standby is in DNS. It takes writes until it has the new file too, and its first copy
/// would replace them.
fn test_other_writers(report: &mut DoctorReport, live: &WhyApp, primary: &str) {
    let mut others =
        live.addresses.iter().filter(|address| !address.node.is_empty() && address.node != primary);
    if let Some(address) = others.find(|address| address.shown.or(address.publish) == Some(true)) {
        let (app, node) = (&live.name, &address.node);
        report.begin(Test::Copy, app);
        report.fail(
            &format!("{node} is in DNS and accepts writes, which its first copy would replace"),
            &format!("Run `picored maint on --app {app}` on {node}, and wait for the TTL. End the maintenance once all servers have the new file."),
        );
    }
}

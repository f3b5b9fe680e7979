//! Keeps a new file from replacing a primary that still takes writes.

use std::path::Path;

use super::report::{Report, Test};
use crate::config::Config;
use crate::control::{Request, Why};
use crate::safety::ranking::Rank;
use crate::tools::commands::client::reply_to;

/// Without a running daemon, no primary is known.
pub fn test(report: &mut Report, config: &Config) {
    for app in config.agent.apps.iter().filter(|app| app.policy.has_read_only_standby()) {
        let request = Request::Why { app: Some(app.check.name.to_string()) };
        let Ok(why) = reply_to(Path::new(&*config.control), &request).and_then(|reply| reply.parse::<Why>())
        else {
            continue;
        };
        let Some(live) = why.apps.first() else { continue };
        let Some((old, new)) =
            live.primary.as_deref().zip(app.policy.named_primary()).filter(|(old, new)| old != new)
        else {
            continue;
        };

        let mut verdicts = live
            .addresses
            .iter()
            .filter(|address| address.node == old)
            .filter_map(|address| address.verdict.as_ref()?.known());
        report.begin(Test::File, "");
        if verdicts.any(|verdict| verdict.rank() <= Rank::Impaired) {
            report.fail(
                &format!("it makes {new} the primary of {}, which lacks the latest writes to {old}", live.name),
                &format!("name {old} first in \"prefer\", or run `picored maint on` there and copy its data; see standby.md"),
            );
        } else {
            report.note(&format!("{new} becomes the primary of {}, in place of {old}", live.name));
        }
    }
}

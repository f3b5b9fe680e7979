//! Finds out whether `uninstall --leave` would take away the only server on which a site works.
//!
//! For example, the shop works on fra1 and fails on par1. Then fra1 must not leave the cluster, and the operator is told why.

use crate::control::{App, Instance};
use crate::safety::ranking::Rank;
use crate::text::alike;
use crate::tools::setup::daemon;

/// Returns a note for the operator if this server is the only one on which a site works. picored must then stop without
/// leaving the cluster.
///
/// Leaving would not take the address out of DNS, because no other server could replace it. But nobody checks a server
/// that has left, so the site would be reported as down although it works.
pub fn why_stay() -> Option<String> {
    let status = daemon::status()?;
    let node = &status.node;
    let sole = status.apps.iter().filter(|app| is_only_working_server(app, node));
    let apps = Vec::from_iter(sole.map(|app| app.name.clone()));
    if apps.is_empty() {
        return None;
    }

    Some(format!(
        "Note: {node} is the only working server of {}, so it stays in DNS despite --leave. Keep it running until another \
         server works. Then delete {node} from \"nodes\" on the others, which takes it out of DNS. Until \
         then, they count it as failed, and may lack a quorum.",
        alike::few(&apps)
    ))
}

/// Whether the app works on `node` and is in the desired set there, while it fails on at least one other server and
/// works on none.
fn is_only_working_server(app: &App, node: &str) -> bool {
    let (own, others): (Vec<_>, Vec<_>) = app.instances.iter().partition(|server| server.node == node);

    own.iter().any(|own| own.published && works(own))
        && others.iter().any(|other| fails(other))
        && !others.iter().any(|other| works(other))
}

/// Whether the instance serves the site, even if badly. Ranks are ordered from best to worst. `Mismatch`, for a page
/// that lacks the check's text, is the first that does not count as working.
fn works(server: &Instance) -> bool {
    server.verdict.known().is_some_and(|verdict| verdict.rank() < Rank::Mismatch)
}

/// Whether the instance does not work. One that the operator has taken out (`Excluded`), or whose verdict is unknown,
/// neither works nor fails.
fn fails(server: &Instance) -> bool {
    !works(server) && server.verdict.known().is_some_and(|verdict| verdict.rank() != Rank::Excluded)
}

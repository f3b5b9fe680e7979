//! The end of a sentence about a server, which says what has become of its addresses.
//!
//! After `par1 is down`, that may be ` and was removed; 2 of 3 servers serve`. DNS *lags* if it does not match the
//! server's state yet, and the *obstacle* is the reason. A server is *expected* in DNS if its node runs and its app may
//! be up. The *pool* counts the site's servers. `detail` shortens the text for the subject line: `All` gives
//! everything, `Cause` and `Fact` leave out the pool and the obstacle, and `Least` also leaves out a removal that went
//! well.

use super::Detail;
use super::phrases::CAUSE_MAX;
use crate::delivery::event::publication::PublishedServer;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::safety::ranking::Verdict;
use crate::text::shortened;

/// What has become of the server's addresses. It continues the sentence about its state.
pub(super) fn dns_outcome(event: &Occurrence, server: &PublishedServer<'_>, detail: Detail) -> String {
    let should_go = event.is_alarm() || event.kind == EventKind::NodeLeft;
    if should_go { removal(server, detail) } else { addition(server, detail) }
}

/// The ending for a server that should leave DNS. It is empty if there is nothing certain to say.
fn removal(server: &PublishedServer<'_>, detail: Detail) -> String {
    if server.lags() && !server.is_expected() {
        return format!(" and is STILL PUBLISHED{}", obstacle(server, detail));
    }
    // The event says that the server should go, but the server may have recovered since. Its removal is only reported
    // if it is out of DNS, and is not waiting to be published again.
    if server.lags() || !server.is_removed() || detail == Detail::Least {
        return String::new();
    }

    // With `publish_max`, a healthy server may be kept out of DNS, so this one may never have been in it.
    let outcome = if server.app.has_spares { " and is not published" } else { " and was removed" };
    // `stand_in` is the standby that DNS has in place of this server, if this server is the primary.
    match server.stand_in() {
        _ if detail != Detail::All => outcome.into(),
        Some(standby) => format!("{outcome}; {standby}"),
        None => format!("{outcome}; {}", server.pool()),
    }
}

/// The ending for a server that has recovered or joined, and so should enter DNS.
fn addition(server: &PublishedServer<'_>, detail: Detail) -> String {
    let verdict = server.status().verdict;
    if verdict == Verdict::Maintenance {
        return ", in maintenance".into();
    }
    if !server.is_expected() {
        return format!(", but the app is {} there", verdict.words());
    }
    if server.lags() {
        return format!(" but is NOT PUBLISHED yet{}", obstacle(server, detail));
    }
    if verdict == Verdict::Mismatch {
        return ", but does not answer as expected".into();
    }
    // The server is healthy, and only `publish_max` keeps it out of DNS.
    if server.is_spare() && detail != Detail::Least {
        // Only a site with a primary has standbys.
        return if server.app.primary.is_some() { " and is on standby" } else { " and is a backup" }.into();
    }
    if detail != Detail::All {
        return String::new();
    }

    let pool = server.pool();
    if pool.serving < pool.size { format!(" and is published; {pool}") } else { " and is published".into() }
}

/// A colon and the reason why DNS lags. It is empty unless all details are wanted.
fn obstacle(server: &PublishedServer<'_>, detail: Detail) -> String {
    if detail == Detail::All {
        format!(": {}", shortened(&server.obstacle(), CAUSE_MAX))
    } else {
        String::new()
    }
}

//! The data of the status page, `status.json`, which `etc/status/picored.js` draws.
//!
//! It consists of the uptime report, and a *bar* for each *row* of the history. There is a row for each app on each
//! server, and one for each site. `page/bar.rs` makes the bars, and `page/names.rs` hides the names that the public must
//! not see.

mod bar;
mod names;

use serde::{Serialize, Serializer};

use super::History;
use super::report::{UptimeReport, is_recent};
use bar::Bar;
pub use names::conceal;

/// Replaces the name of a server that the operator has removed. Such a row has no bar.
pub const FORMER_SERVER: &str = "A former server";

/// The content of `status.json` that is the same on the public status page and on the operator's private one.
#[derive(Serialize)]
pub struct PageData<'a> {
    /// When the page was written, in Unix seconds. This is by the machine's own clock, because the page's script
    /// compares it with the web server's `Date` header.
    written: u64,
    report: UptimeReport<'a>,
    rows: Bars<'a>,
}

impl<'a> PageData<'a> {
    /// `now` is the Unix time by the clock that dates the history, the one that most servers agree on. `written` is the
    /// Unix time by this machine's clock.
    pub fn new(history: &'a History, now: u32, written: u64) -> Self {
        let mut report = UptimeReport::new(history, now);
        for list in [&mut report.outages, &mut report.incidents] {
            // The outage of a removed server is listed only if it is over and has cost visitors (`lost_ms`).
            list.retain(|outage| outage.node != FORMER_SERVER || (outage.lost_ms > 0 && !outage.ongoing));
        }
        Self { written, report, rows: Bars { history, now } }
    }
}

/// A list of [`Bar`]. They are built one at a time, because together they can take megabytes.
struct Bars<'a> {
    history: &'a History,
    now: u32,
}

impl Serialize for Bars<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let apps = self.history.rows.chunk_by(|a, b| a.app == b.app);
        serializer.collect_seq(apps.flat_map(|app_rows| {
            let shown = app_rows.iter().filter(|row| row.node != FORMER_SERVER && is_recent(row, self.now));
            shown.map(|row| Bar::new(row, app_rows, self.now))
        }))
    }
}

//! The history of all apps on all servers, as it is in the history's file. The daemon never runs this code.
//!
//! It has a *row* for each app on each server, and one for each site. A row consists of *spans*, which are stretches of
//! time with one observation, and of *sums* for older hours and days. Each server adds its own observations
//! (`recording.rs`), and merges the rows of its peers until all agree. Where two copies of a row disagree about a second,
//! merging keeps the more reliable observation, or the worse one if both are equally reliable. Times are Unix seconds.

mod clock_step;
mod loss;
mod outages;
pub mod page;
mod power_cut;
mod recording;
pub mod report;
mod rollup;
#[cfg(test)]
mod tests;

use core::fmt::{self, Write};

use super::row::Row;
use crate::limits::{HISTORY_ANSWER_MAX, HISTORY_ROWS_MAX};

/// The start of the file. Formats 1 and 2 were files of the status page, which `etc/status/upgrade.awk` converts.
const HEAD: &str = "picored history 3 ";

/// The content of the history's file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The rows, sorted by app and node.
    pub rows: Vec<Row>,
    /// The end of the latest span that this server has added itself.
    pub until: u32,
}

impl History {
    /// Creates a history without rows from the first line of the file, `picored history 3 UNTIL 0 0`.
    pub fn with_head(line: &str) -> Option<Self> {
        let (until, _unused) = line.strip_prefix(HEAD)?.split_once(' ')?;
        Some(Self { rows: Vec::new(), until: until.parse().ok()? })
    }

    /// Adds a row that was read from this server's own file, without merging it.
    pub fn restore(&mut self, row: Row) {
        let place = self.row(&row.app, &row.node);
        *place = row;
    }

    /// Adds the rows of another history, which are lines of `text`.
    pub fn merge(&mut self, text: &str, now: u32) {
        // `summed` is where a row's sums end. A row whose sums reach into the future was dated by a wrong clock.
        for other in parse_rows(text).filter(|row| row.summed <= now) {
            self.row(&other.app, &other.node).merge(other, now);
        }
        self.finish_update(now);
    }

    /// The hashes of all rows, as eight hex digits each. A server sends this to a peer to ask for the rows that differ.
    pub fn hashes(&self, now: u32) -> String {
        self.rows.iter().map(|row| format!("{:08x}", row.hash(now))).collect()
    }

    /// The rows that a peer lacks or has differently: those whose hash is not among its `hashes`. The text ends once it
    /// has reached [`HISTORY_ANSWER_MAX`] bytes.
    pub fn answer(&self, hashes: &str, now: u32) -> String {
        let hash_at = |at: usize| u32::from_str_radix(hashes.get(8 * at..8 * at + 8)?, 16).ok();
        let known: Vec<u32> = (0..HISTORY_ROWS_MAX).map_while(hash_at).collect();
        // Begin at a row that depends on the time, so that an answer which is too long does not always omit the same rows.
        let start = now as usize % self.rows.len().max(1);
        let (before_start, from_start) = self.rows.split_at(start);

        let mut text = String::new();
        for row in from_start.iter().chain(before_start) {
            if text.len() < HISTORY_ANSWER_MAX && !known.contains(&row.hash(now)) {
                let _ = write!(text, "{row}");
            }
        }
        text
    }

    /// Tidies up after a change: records the sites' outages in which all servers were off, turns old spans into sums,
    /// and drops the rows that ended longest ago if there are too many.
    fn finish_update(&mut self, now: u32) {
        for rows in self.rows.chunk_by_mut(|a, b| a.app == b.app) {
            power_cut::add_site_outages(rows);
        }

        for row in &mut self.rows {
            row.compact(now);
        }
        while self.rows.len() > HISTORY_ROWS_MAX {
            let oldest = (0..self.rows.len()).min_by_key(|&at| self.rows[at].end());
            self.rows.remove(oldest.unwrap_or(0));
        }
    }

    /// Finds the row, or adds an empty one.
    fn row(&mut self, app: &str, node: &str) -> &mut Row {
        let found = self.rows.binary_search_by(|row| (&*row.app, &*row.node).cmp(&(app, node)));
        let (Ok(at) | Err(at)) = found;
        if found.is_err() {
            self.rows.insert(at, Row { app: app.into(), node: node.into(), ..Row::default() });
        }
        &mut self.rows[at]
    }
}

/// The text of the file. The last two numbers of its first line are unused.
impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEAD}{} 0 0", self.until)?;
        self.rows.iter().try_for_each(|row| row.fmt(f))
    }
}

fn parse_rows(text: &str) -> impl Iterator<Item = Row> {
    text.split_inclusive('\n').filter_map(Row::parse)
}

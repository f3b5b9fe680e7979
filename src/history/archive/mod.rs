//! The history of all apps on all servers, which the servers merge until they tell the same.
//!
//! The daemon never holds it, and `scripts/dev/commands.ld` keeps this code out of its resident memory.

pub mod page;
pub mod report;
#[cfg(test)]
mod tests;

use core::fmt::{self, Write};

use super::row::{DAY, Row};
use super::span::Span;
use super::{BACKDATE_MAX, Pending};
use crate::limits::{HISTORY_ANSWER_MAX, HISTORY_ROWS_MAX};

/// The start of the file. Formats 1 and 2 were files of the status page, which `etc/status/upgrade.awk` converts.
const HEAD: &str = "picored history 3";
/// A machine without a clock battery boots at a date before this.
const YEAR_2025: u32 = 1_735_689_600;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Sorted by app and node.
    pub rows: Vec<Row>,
    /// The end of the latest span that this server has added itself.
    pub until: u32,
    /// The start and the end of its last pause of more than a day.
    pause: (u32, u32),
}

impl History {
    /// Reads the first line of the file.
    pub fn with_head(line: &str) -> Option<Self> {
        let mut numbers = line.strip_prefix(HEAD)?.strip_prefix(' ')?.split_ascii_whitespace();
        let mut next = || numbers.next()?.parse().ok();
        Some(Self { rows: Vec::new(), until: next()?, pause: (next()?, next()?) })
    }

    /// Takes a row from this server's own file as it is.
    pub fn restore(&mut self, row: Row) {
        let place = self.row(&row.app, &row.node);
        *place = row;
    }

    /// Adds this server's own account. `ttl_of` gets the name of an app.
    pub fn record(&mut self, pending: &Pending, ttl_of: &mut dyn FnMut(&str) -> u32) {
        self.notice_leap(pending.now);
        // While the clock is behind the history, nothing is recorded.
        let earliest = self.until.saturating_sub(BACKDATE_MAX);
        let shifted = |time: u32| i64::from(time).saturating_add(pending.offset).try_into().unwrap_or(0);
        for new in pending.spans.split_inclusive('\n').filter_map(Row::parse) {
            let spans = new.spans.iter().map(|it| Span { from: shifted(it.from), to: shifted(it.to), ..*it });
            for mut span in spans.filter_map(|span| span.within(earliest, pending.now)) {
                if span.account.published > 0 {
                    span.account.ttl = ttl_of(&new.app);
                }
                self.row(&new.app, &new.node).paint(span, true);
                self.until = self.until.max(span.to);
            }
        }
        self.compact(pending.now);
    }

    /// Adds the rows of another history, which are lines of `text`.
    pub fn merge(&mut self, text: &str, now: u32) {
        for other in text.split_inclusive('\n').filter_map(Row::parse).filter(|row| row.summed <= now) {
            self.row(&other.app, &other.node).merge(other, now);
        }
        self.compact(now);
    }

    /// The hash of each row. A server sends this to ask for the rows that differ.
    pub fn hashes(&self, now: u32) -> String {
        self.rows.iter().map(|row| format!("{:08x}", row.hash(now))).collect()
    }

    /// The rows that `hashes` lacks, as far as they fit. Each answer begins at another row, so that all get their turn.
    pub fn answer(&self, hashes: &str, now: u32) -> String {
        let hash_at = |at: usize| u32::from_str_radix(hashes.get(8 * at..8 * at + 8)?, 16).ok();
        let known: Vec<u32> = (0..HISTORY_ROWS_MAX).map_while(hash_at).collect();
        let (last, first) = self.rows.split_at(now as usize % self.rows.len().max(1));
        let mut text = String::new();
        for row in first.iter().chain(last).filter(|row| !known.contains(&row.hash(now))) {
            if text.len() < HISTORY_ANSWER_MAX {
                let _ = write!(text, "{row}");
            }
        }
        text
    }

    fn row(&mut self, app: &str, node: &str) -> &mut Row {
        let found = self.rows.binary_search_by(|row| (&*row.app, &*row.node).cmp(&(app, node)));
        let (Ok(at) | Err(at)) = found;
        if found.is_err() {
            self.rows.insert(at, Row { app: app.into(), node: node.into(), ..Row::default() });
        }
        &mut self.rows[at]
    }

    fn compact(&mut self, now: u32) {
        self.rows.iter_mut().for_each(|row| row.compact(now));
        while self.rows.len() > HISTORY_ROWS_MAX {
            self.rows.remove((0..self.rows.len()).min_by_key(|&at| self.rows[at].end()).unwrap_or(0));
        }
    }

    /// A clock that returns from less than a week in the future was wrong there. What it has dated is dropped.
    fn notice_leap(&mut self, now: u32) {
        let (from, to) = self.pause;
        if (from.max(YEAR_2025)..to.saturating_sub(DAY)).contains(&now) && self.until.abs_diff(to) < 7 * DAY {
            for row in &mut self.rows {
                row.spans.retain(|span| span.to <= now);
                row.sums.retain(|sum| sum.start < now);
                row.summed = row.summed.min(now);
            }
            (self.until, self.pause) = (from, (0, 0));
        } else if now.saturating_sub(self.until) > DAY {
            self.pause = (self.until, now);
        }
    }
}

/// The text of the file.
impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEAD} {} {} {}", self.until, self.pause.0, self.pause.1)?;
        self.rows.iter().try_for_each(|row| row.fmt(f))
    }
}

//! The history of all apps on all servers, as the history's file holds it. The daemon never holds it, and never runs this
//! code.
//!
//! It has a *row* for each app on each server, and one for each site. A row consists of *spans*, which are stretches of
//! time with one observation, and of *sums* for older hours and days. Each server *records* its own observations, which the
//! daemon hands over as [`Pending`], and *merges* the rows of its peers until all agree.
//!
//! To overwrite a span replaces what was known of that time. To merge one keeps the more reliable or worse observation of
//! each second. All dates are by the cluster's clock, which is the one that most servers agree on.

mod clock_step;
mod loss;
mod outages;
pub mod page;
mod power_cut;
pub mod report;
mod rollup;
#[cfg(test)]
mod tests;

use core::fmt::{self, Write};

use super::Pending;
use super::clock::SKEW_MAX;
use super::row::Row;
use super::span::Span;
use crate::limits::{HISTORY_ANSWER_MAX, HISTORY_ROWS_MAX};

/// The start of the file. Formats 1 and 2 were files of the status page, which `etc/status/upgrade.awk` converts.
const HEAD: &str = "picored history 3 ";
/// The start of 2025 in Unix time. A machine without a clock battery boots at an earlier date.
const YEAR_2025: u32 = 1_735_689_600;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The rows, sorted by app and node.
    pub rows: Vec<Row>,
    /// The end of the latest span that this server has added itself.
    pub until: u32,
}

impl History {
    /// Reads the first line of the file.
    pub fn with_head(line: &str) -> Option<Self> {
        let (until, _unused) = line.strip_prefix(HEAD)?.split_once(' ')?;
        Some(Self { rows: Vec::new(), until: until.parse().ok()? })
    }

    /// Takes a row from this server's own file as it is.
    pub fn restore(&mut self, row: Row) {
        let place = self.row(&row.app, &row.node);
        *place = row;
    }

    /// Adds this server's own observations. `ttl_of` returns the TTL for the app of that name.
    pub fn record(&mut self, pending: &Pending, ttl_of: &mut dyn FnMut(&str) -> u32) {
        // The history has plausible dates, but the clock no longer has. Nothing is recorded until it is set.
        let has_lost_the_date = pending.now < YEAR_2025 && self.until >= YEAR_2025;
        if has_lost_the_date {
            return;
        }

        self.follow_clock_step(pending);
        self.add_reboot(pending);
        self.add_own_spans(pending, ttl_of);
        self.finish_update(pending.now);
    }

    /// Adds the rows of another history, which are lines of `text`.
    pub fn merge(&mut self, text: &str, now: u32) {
        for other in parse_rows(text).filter(|row| row.summed <= now) {
            self.row(&other.app, &other.node).merge(other, now);
        }
        self.finish_update(now);
    }

    /// The hash of each row. A server sends this to ask for the rows that differ.
    pub fn hashes(&self, now: u32) -> String {
        self.rows.iter().map(|row| format!("{:08x}", row.hash(now))).collect()
    }

    /// The rows whose hash is not among a peer's `hashes`, as far as they fit. The first row depends on `now`, so that
    /// answers which are cut short do not always leave out the same rows.
    pub fn answer(&self, hashes: &str, now: u32) -> String {
        let hash_at = |at: usize| u32::from_str_radix(hashes.get(8 * at..8 * at + 8)?, 16).ok();
        let known: Vec<u32> = (0..HISTORY_ROWS_MAX).map_while(hash_at).collect();
        let (last, first) = self.rows.split_at(now as usize % self.rows.len().max(1));

        let mut text = String::new();
        for row in first.iter().chain(last) {
            if text.len() < HISTORY_ANSWER_MAX && !known.contains(&row.hash(now)) {
                let _ = write!(text, "{row}");
            }
        }
        text
    }

    /// By how many seconds the clock was set back since the last write, or `None` if it was not.
    ///
    /// The history normally ends at the time of that write. If it ends at 12:00, and by the present clock the write was at
    /// 11:00, the history *leads* by an hour. A few seconds are only the usual difference between clocks.
    fn lead_over(&self, pending: &Pending) -> Option<u32> {
        let written_at = pending.written_at.map_or(pending.now, |time| pending.cluster_time(time));
        self.until.checked_sub(written_at).filter(|&lead| lead > SKEW_MAX)
    }

    /// After the clock was set back, moves back what was dated while it ran ahead. If nothing shows that it had jumped
    /// ahead, the dates stay.
    fn follow_clock_step(&mut self, pending: &Pending) {
        let Some(lead) = self.lead_over(pending) else { return };

        if clock_step::had_jumped_ahead(&self.rows, pending.now, self.until) {
            for row in &mut self.rows {
                clock_step::move_back(row, pending.now, lead);
            }
            self.until -= lead;
        }
    }

    /// Records the time for which the machine was off. That counts from the last write, which is its last sign of life.
    fn add_reboot(&mut self, pending: &Pending) {
        let Some(reboot) = &pending.reboot else { return };
        if self.until < YEAR_2025 {
            return;
        }

        for row in self.rows.iter_mut().filter(|row| row.node == reboot.node) {
            power_cut::add_time_off(row, self.until..pending.cluster_time(reboot.back_at));
        }
    }

    /// Adds this server's new spans. They normally overwrite the old ones, so that a server can correct itself.
    ///
    /// They are merged instead in two cases. After the clock was set back, it passes through the same time again, and the
    /// outages of the first time must not be erased. And a span with a measured share of failed requests only adds to what
    /// is known.
    fn add_own_spans(&mut self, pending: &Pending, ttl_of: &mut dyn FnMut(&str) -> u32) {
        let repeats_time = self.lead_over(pending).is_some();

        for own in parse_rows(&pending.spans) {
            for mut span in own.spans.iter().filter_map(|&span| in_cluster_time(span, pending)) {
                if span.observation.needs_ttl() {
                    span.observation.ttl = ttl_of(&own.app);
                }

                let row = self.row(&own.app, &own.node);
                if repeats_time || span.observation.failed_permille > 0 {
                    row.merge_span(span);
                } else {
                    row.overwrite_span(span);
                }
                self.until = self.until.max(span.to);
            }
        }
    }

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

/// The text of the file. Version 0.4 expects two more numbers in its first line.
impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEAD}{} 0 0", self.until)?;
        self.rows.iter().try_for_each(|row| row.fmt(f))
    }
}

fn parse_rows(text: &str) -> impl Iterator<Item = Row> {
    text.split_inclusive('\n').filter_map(Row::parse)
}

fn in_cluster_time(span: Span, pending: &Pending) -> Option<Span> {
    let moved = Span { from: pending.cluster_time(span.from), to: pending.cluster_time(span.to), ..span };
    moved.within(0, pending.now)
}

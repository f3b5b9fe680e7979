//! Adds this server's own observations to the history. The daemon collects them between two writes, as [`Pending`].
//!
//! The history has a *row* for each app on each server, and one for each site. A row consists of *spans*, which are
//! stretches of time with one observation. A new span is added in one of two ways. *Overwriting* replaces what was known
//! of that time. *Merging* keeps, for each second, the more reliable observation, or the worse of two equally reliable ones.
//!
//! The history is dated by the cluster's clock, the one that most servers agree on. [`Pending`] has the daemon's own times,
//! except for its `now`, and `cluster_time` converts them. `self.until` is the end of this server's last recorded span.

use super::{History, clock_step, parse_rows, power_cut};
use crate::history::Pending;
use crate::history::clock::SKEW_MAX;
use crate::history::span::Span;

/// The start of 2025 in Unix time. A machine without a clock battery boots at an earlier date.
const YEAR_2025: u32 = 1_735_689_600;

impl History {
    /// Adds this server's own observations. `ttl_of` returns the TTL for the app of that name.
    pub fn record(&mut self, pending: &Pending, ttl_of: &mut dyn FnMut(&str) -> u32) {
        // The clock shows a date before 2025, although the history has later ones, so the clock must be wrong. Nothing
        // is recorded until it is set.
        let has_lost_the_date = pending.now < YEAR_2025 && self.until >= YEAR_2025;
        if has_lost_the_date {
            return;
        }

        self.follow_clock_step(pending);
        self.add_reboot(pending);
        self.add_own_spans(pending, ttl_of);
        self.finish_update(pending.now);
    }

    /// Corrects the history if the clock had jumped ahead and was then set back: the spans that were dated in between
    /// move back by the same amount. If the history shows no such jump ahead, the dates stay.
    fn follow_clock_step(&mut self, pending: &Pending) {
        let Some(lead) = self.lead_over(pending) else { return };

        if clock_step::had_jumped_ahead(&self.rows, pending.now, self.until) {
            for row in &mut self.rows {
                clock_step::move_back(row, pending.now, lead);
            }
            self.until -= lead;
        }
    }

    /// By how many seconds the clock was set back since the last write, or `None` if it was not.
    ///
    /// The history normally ends at the time of that write. If it ends at 12:00, and by the present clock the write was at
    /// 11:00, the history *leads* by an hour. A few seconds are only the usual difference between clocks.
    fn lead_over(&self, pending: &Pending) -> Option<u32> {
        let written_at = pending.written_at.map_or(pending.now, |time| pending.cluster_time(time));
        self.until.checked_sub(written_at).filter(|&lead| lead > SKEW_MAX)
    }

    /// After a reboot, records the time for which the machine was off. That time begins at the end of the history,
    /// because the last write is the machine's last sign of life.
    fn add_reboot(&mut self, pending: &Pending) {
        let Some(reboot) = &pending.reboot else { return };
        // The history is empty or has no real dates, so the start of that time is unknown.
        if self.until < YEAR_2025 {
            return;
        }

        for row in self.rows.iter_mut().filter(|row| row.node == reboot.node) {
            power_cut::add_time_off(row, self.until..pending.cluster_time(reboot.back_at));
        }
    }

    /// Adds this server's new spans. They normally overwrite the old ones, so that a server can correct itself.
    ///
    /// They are merged instead in two cases:
    ///
    /// - The clock was set back, so the same times occur again. The outages of their first occurrence must stay.
    /// - The span only reports a measured share of failed requests. It must not erase a worse state that is known.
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
}

/// Converts a span from the daemon's clock to the cluster's, and cuts off any part in the future.
fn in_cluster_time(span: Span, pending: &Pending) -> Option<Span> {
    let moved = Span { from: pending.cluster_time(span.from), to: pending.cluster_time(span.to), ..span };
    moved.within(0, pending.now)
}

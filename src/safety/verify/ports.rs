//! Groups the sites on one port of a server, so that a dead server with many sites does not take long to probe. The
//! sites of a group are probed a few at a time. If all of those time out, the others share that result. For example, 40
//! sites on a dead server's port 443 all fail after one timeout of 5 s, and not after ten timeouts in a row.

use super::EndpointProbes;
use super::entry::{LastProbe, ProbeEntry};
use crate::time::Instant;

/// How many sites on one port are probed at once.
pub(super) const SITES_AT_ONCE: usize = 4;

impl EndpointProbes {
    /// Puts the entries that probe the same node at the same addresses and ports, for the same purpose, into one group.
    /// A group is known by the index of its first entry.
    pub(super) fn group_by_port(&mut self) {
        let mut first_of_each_group: Vec<usize> = Vec::new();
        for index in 0..self.entries.len() {
            let wanted = &self.entries[index].wanted;
            let first = first_of_each_group
                .iter()
                .copied()
                .find(|&first| self.entries[first].wanted.has_port_of(wanted));
            if first.is_none() {
                first_of_each_group.push(index);
            }

            let group = first.unwrap_or(index);
            self.entries[index].group = group;
            // To save memory, the entry shares equal lists of addresses with the first of its group. This is skipped if
            // it is the first.
            if let Ok([first, entry]) = self.entries.get_disjoint_mut([group, index]) {
                entry.wanted.share_lists(&first.wanted);
            }
        }
    }

    /// Call this when the probe at `index` has ended. If its whole port seems dead, the due probes of the other sites on
    /// that port fail too.
    pub(super) fn share_timeout(&mut self, now: Instant, index: usize) {
        // Go on only if that probe has timed out.
        let ProbeEntry { has_timed_out: true, last: Some(LastProbe { began, .. }), group, .. } =
            self.entries[index]
        else {
            return;
        };
        if !self.is_port_dead(group, began) {
            return;
        }

        for entry in &mut self.entries {
            if entry.group == group && can_share_result(entry, began, now) {
                entry.abort(&mut self.connections);
                entry.set_result(LastProbe { began, ended: now, answered: false });
            }
        }
    }

    /// Whether several sites of the group have timed out since `since`, and none has answered.
    fn is_port_dead(&self, group: usize, since: Instant) -> bool {
        let mut sites = self.entries.iter().filter(|entry| entry.group == group);
        let timed_out = sites
            .clone()
            .filter(|site| site.has_timed_out && site.last.is_some_and(|last| last.ended >= since));

        timed_out.count() >= SITES_AT_ONCE && !sites.any(|site| site.answered_at >= Some(since))
    }
}

/// Whether `site` can take the result of another site's probe that began at `began`.
fn can_share_result(site: &ProbeEntry, began: Instant, now: Instant) -> bool {
    let is_due_or_running = site.due_at().is_none_or(|due_at| due_at <= now);
    let has_newer_result = site.last.is_some_and(|last| last.began >= began);
    // The probe began before the site had to be probed at all, or before the time from which a handler's run needs a
    // result.
    let needs_newer_result = site.wanted.since > began || site.needed_since > Some(began);

    is_due_or_running && !has_newer_result && !needs_newer_result
}

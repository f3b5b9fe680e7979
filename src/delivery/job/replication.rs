//! Keeps a job's record up to date with the other nodes' runs, and across restarts.
//!
//! The *record* has the published set and each node's last run. A node announces each run in its tag. When fra1's tag
//! shows a run that par1 does not know, par1 notes that run as *missing*, fetches fra1's record and merges it into its
//! own. An address is *doubtful* if it is unknown whether a run has changed it. The next run adds or removes it again.

use std::rc::Rc;

use super::Job;
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::occurrence::one_line;
use crate::delivery::inputs::tag::{Availability, Hash, Tag};
use crate::delivery::peers::peer_runs::PeerRuns;
use crate::delivery::records::record::{Record, RunEntry, Said};
use crate::delivery::runs::context::{Outbox, Pass};
use crate::delivery::runs::output::ReportKind;
use crate::delivery::saved::SavedJob;
use crate::membership::Member;
use crate::safety::addresses::contains;
use crate::time::Instant;

impl Job {
    /// Whether the tag of `member` shows a run that this node does not know, and that has ended differently from the
    /// newest run that it knows. Either it has published another set, or only one of the two has failed.
    pub fn lacks_outcome_of(&self, member: &Member) -> bool {
        let Some(tag) = Tag::of(member, &self.state.key) else { return false };
        if tag.state == Availability::Running || tag.hash == Hash::Nothing {
            return false;
        }
        let run = RunEntry { number: tag.number, hash: tag.hash.value() };
        let known_outcome = self.record().newest_run().map(|(_, newest)| newest.hash);
        known_outcome != Some(run.hash) && !self.record().knows(&member.name, run)
    }

    /// Notes the runs that the members' tags announce, and deals with those whose record does not arrive.
    pub(in crate::delivery) fn read_tags(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        peer_runs: &PeerRuns,
    ) {
        for member in pass.world.others() {
            if let Some(tag) = Tag::of(member, &self.state.key) {
                self.replica.handle_tag(pass.now, &member.name, tag);
                // A running peer has the job, so the site still exists, and the record from the state file can be
                // trusted. That only counts once this node has settled after its start, because until then the peers'
                // tags may be out of date.
                self.is_record_trusted |=
                    pass.world.is_past_settle && member.heard && member.state.is_running();
            }
        }
        self.reconstruct_lost_run(pass, config, peer_runs);
    }

    /// The Lost run rule: if no peer supplies the record of an announced run, this node makes one up. The tag has the
    /// hash of the set that the run published, so this node may recognize that set. Otherwise all addresses become doubtful.
    fn reconstruct_lost_run(&mut self, pass: &mut Pass<'_>, config: &Config, peer_runs: &PeerRuns) {
        let Some((node, missing)) = self.replica.newest_missing() else { return };
        // The run is lost when the search for its record has ended, and the run is no longer under way.
        let is_lost =
            pass.has_reached(missing.lost_at) && !peer_runs.is_running(pass.now, node, &self.state.key);
        let Some(app) = pass.world.app(&self.app) else { return };
        let recognized = self.replica.recognize(app.decision_for(&config.name).desired.as_ref());

        if is_lost {
            // These addresses become doubtful if the set is not recognized. A `sync` run replaces the whole set, so it
            // drops the servers that have left or are in maintenance anyway. A `picored1` handler needs a call for each
            // of them.
            let known = app.addresses(&|instance| instance.is_in_service() || config.mode == Mode::Picored1);
            let record = self.replica.reconstruct(recognized, &known);
            self.merge(pass.now, config, &record, pass.out);
        }
    }

    /// Merges another record into this node's. It comes from a peer, or from a run here that has succeeded.
    pub(in crate::delivery) fn merge(
        &mut self,
        now: Instant,
        config: &Config,
        record: &Record,
        out: &mut Outbox,
    ) {
        // The other record may know more than this one about this node's last run before a restart. If that run has no
        // result and is still the newest, its process may be running as an *orphan*, and the next run waits for it.
        let own_run = record.run_of(&self.replica.me);
        if own_run > self.replica.own_run() {
            let is_unfinished = own_run.hash.is_none();
            let may_be_running = is_unfinished && own_run.number == record.greatest_number();
            self.state.orphan_until = may_be_running.then(|| now + config.patience());
        }

        // `generation` is the number of the last successful run.
        let generation = self.record().generation;
        let before = self.record().published.clone().unwrap_or_default();
        if let Some(with) = self.replica.merge(now, record) {
            out.report(config, Some(&self.app), ReportKind::Overlapped { with });
        }

        // After a removal, the set is repeated more often for a while (`resync.rs`).
        let has_removed = before.iter().any(|address| !contains(self.record().addresses(), address.addr));
        if has_removed {
            self.resync.handle_removal(now);
        }
        if generation != self.record().generation {
            self.settings_hash = config.settings_hash();
        }
    }

    /// Keeps `said`, the last line that a run has printed, unless that of a newer run is already known.
    pub(in crate::delivery) fn handle_said(&mut self, said: &Said) {
        let is_newer = self.said.as_ref().is_none_or(|own| own.number < said.number);
        if is_newer && self.replica.is_plausible(said.number) {
            let text: Rc<str> = (*one_line(&said.text)).into();
            // After a change the two lines are equal, and then share their memory.
            let changed =
                if said.changed == said.text { text.clone() } else { (*one_line(&said.changed)).into() };
            self.said = Some(Said { node: one_line(&said.node), text, changed, ..*said });
        }
    }

    /// The job's part of the state file.
    pub(in crate::delivery) fn saved(&self) -> SavedJob {
        SavedJob {
            app: self.app.clone(),
            record: self.record().clone(),
            running_since: self.state.running_since(),
            settings: Some(self.settings_hash),
            dns_differs: self.audit.fault.clone(),
            unmanaged: self.audit.unmanaged.clone(),
            repeat: self.calls.as_ref().map(|calls| calls.requested_by_sync.clone()).unwrap_or_default(),
        }
    }

    /// Loads the job's part of the state file.
    pub(in crate::delivery) fn restore(
        &mut self,
        now: Instant,
        unix_now: u64,
        config: &Config,
        saved: SavedJob,
    ) {
        self.settings_hash = saved.settings.unwrap_or(self.settings_hash);
        self.replica.record = saved.record;
        // What the name servers were found to answer wrongly, and the DNS records that no handler updates.
        self.audit.fault = saved.dns_differs;
        self.audit.unmanaged = saved.unmanaged;
        if let Some(calls) = &mut self.calls {
            calls.requested_by_sync = saved.repeat;
        }
        // A run was under way when the file was written. Its process may still be running, so the next run waits for
        // it.
        if let Some(started) = saved.running_since {
            self.state.adopt_orphan(now, unix_now, config, started);
        }
    }
}

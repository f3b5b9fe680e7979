//! Enters the run of an `event` handler into the *log*, which has the last alert about each *subject*, such as an app
//! on a node.
//!
//! A run's events are its *batch*. They enter the log as *unconfirmed* when the run starts, because even a run that
//! fails may have delivered its message. A run's entry has a number, and gets a hash when the run succeeds. That
//! confirms its events, which then leave the *backlog* of unsent events. After a failure they stay in the backlog.
//!
//! A `Record` lists each node's last run, and `replica` is this node's version of it. A *local* event is one that only
//! this node knows of, such as the loss of its quorum.

use super::EventQueue;
use super::batch::Batch;
use super::publication::Publication;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::tag::NUMBER_MAX;
use crate::delivery::records::alert_log::SentAlert;
use crate::delivery::records::record::{Record, RunEntry};
use crate::encoding::hash::Fnv;
use crate::time::Instant;

/// The run that is under way.
pub(super) struct InFlight {
    alerts: Vec<OutgoingAlert>,
    /// The runs that this node knew of when it started.
    known_runs: Record,
}

/// One event of the run that is under way.
struct OutgoingAlert {
    alert: SentAlert,
    /// A later event had already replaced the alert when the run started.
    is_over: bool,
}

impl InFlight {
    /// Whether other nodes have to wait for this run. They need not if it has only local events.
    pub(super) fn concerns_peers(&self) -> bool {
        self.alerts.iter().any(|outgoing| !outgoing.alert.event.kind.is_local())
    }

    pub(super) fn has_site_down(&self) -> bool {
        self.alerts.iter().any(|outgoing| outgoing.alert.event.kind == EventKind::SiteDown)
    }
}

impl EventQueue {
    /// Logs the events of a run that starts, as unconfirmed. `publication` tells what is in DNS.
    pub(super) fn log_attempt(&mut self, config: &Config, publication: Publication<'_>, batch: &Batch) {
        let run = self.add_run();
        let mut alerts = Vec::new();

        for item in &batch.items {
            // A message for people (the setting `group`) says whether DNS has been updated. If DNS still `lags` behind
            // the event, a follow-up message is due once it has caught up.
            let mentions_dns = config.group.is_some() && item.is_wanted && !item.is_over;
            let alert = SentAlert {
                event: item.event.clone(),
                sender: self.replica.me.clone(),
                run,
                needs_follow_up: mentions_dns && publication.lags(config, &item.event),
            };
            self.log.record_attempt(alert.clone());
            self.backlog.set_in_flight(item.position);
            alerts.push(OutgoingAlert { alert, is_over: item.is_over });
        }

        self.in_flight = Some(InFlight { alerts, known_runs: self.replica.record.clone() });
    }

    /// Confirms the events of the run that has succeeded, and removes them from the backlog.
    pub(super) fn log_success(&mut self) {
        let Some(InFlight { alerts, known_runs }) = self.in_flight.take() else { return };
        self.backlog.remove_in_flight();
        // The time for collecting the next message starts afresh.
        self.times.ready_since = None;

        let Some(OutgoingAlert { alert: last, .. }) = alerts.last() else { return };
        let confirmed = RunEntry { hash: Some(event_hash(&last.event)), ..last.run };
        self.replica.record.add_run(&last.sender, confirmed);

        for OutgoingAlert { mut alert, is_over } in alerts {
            // An alarm that was already over was worded as "it was down". A recipient may take that for an open alarm
            // or a closed one, so the log leaves it unconfirmed.
            if !is_over {
                alert.run = confirmed;
            }
            self.log.record_success(alert, &known_runs);
        }
    }

    /// Returns the events of the failed run to the backlog.
    pub(super) fn log_failure(&mut self, now: Instant, config: &Config) {
        let Some(InFlight { alerts, .. }) = self.in_flight.take() else { return };
        self.backlog.requeue_in_flight();

        // Other nodes wait for this run only until its timeout, and may then send newer alerts. If the run has ended
        // later, as on a suspended machine, its outdated message may have arrived after theirs. So its alerts are
        // logged again as the newest.
        let is_late = self.state.last.as_ref().is_some_and(|last| now.since(last.started) > config.timeout);
        if is_late {
            self.log_again(alerts.into_iter().map(|outgoing| outgoing.alert).collect());
        }
    }

    /// Logs events that the handler does not want, as if a run had sent them.
    pub(super) fn log_without_run(&mut self, config: &Config, publication: Publication<'_>, batch: &Batch) {
        self.log_attempt(config, publication, batch);
        self.log_success();
    }

    /// Logs `alerts` as unconfirmed, under a new run number. They may have been the last to reach the recipients, so
    /// this makes the runner send the current state of their subjects again.
    pub(super) fn log_again(&mut self, alerts: Vec<SentAlert>) {
        let run = self.add_run();
        for alert in alerts {
            self.log.record_attempt(SentAlert { run, ..alert });
        }
    }

    /// Adds a run of this node to the record, with the next number and without a hash.
    fn add_run(&mut self) -> RunEntry {
        self.highest_run_number = self.highest_run_number.saturating_add(1).min(NUMBER_MAX);
        let run = RunEntry { number: self.highest_run_number, hash: None };
        self.replica.record.add_run(&self.replica.me, run);
        run
    }
}

/// The hash that a handler's tag shows for the last event that it has delivered.
fn event_hash(event: &Occurrence) -> u32 {
    let mut hash = Fnv::start();
    hash.field(event.kind.as_str().as_bytes());
    hash.field(event.app.as_deref().unwrap_or_default().as_bytes());
    hash.field(event.node.as_bytes());
    hash.write(&event.incarnation.to_be_bytes()).hash()
}

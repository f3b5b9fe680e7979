//! The handlers' part of the state file.
//!
//! A job saves its *record*: the published set and each node's last run. An `event` handler saves its *queue*: the
//! events that it has yet to send, and its log of those that were sent. The open outages are saved too, so that a
//! restart does not report them as new.

use serde::Serialize;

use super::inputs::config::Config;
use super::inputs::saved_event::SavedEvent;
use super::records::alert_log::SavedAlert;
use super::records::record::Record;
use super::runs::retest::SavedRetest;
use crate::encoding::json::objects;
use crate::encoding::packed::packed;
use crate::safety::addresses::Address;

objects! {
    /// The state of all handlers.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Saved {
        pub(crate) handlers: Vec<SavedHandler>,
        /// The alarms of the open outages.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub(crate) outages: Vec<SavedEvent>,
        /// `event` handlers with the setting `group` have their own list of outages. It is saved here if there are also
        /// `event` handlers without `group`, whose list is then in `outages`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub(crate) grouped_outages: Option<Vec<SavedEvent>>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedHandler requires name {
        pub name: Box<str>,
        /// The handler's mode and `where`, such as `sync one`. Empty matches any kind.
        pub kind: Box<str>,
        pub jobs: Vec<SavedJob>,
        pub queue: Option<SavedQueue>,
        /// The last result of the periodic dry runs.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub retest: Option<SavedRetest>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedJob requires app, record, repeat {
        pub app: Box<str>,
        pub record: Record,
        /// When the current run started, in seconds since 1970.
        pub running_since: Option<u64>,
        /// A hash of the program, its arguments and `env`, as they were when the set was published.
        pub settings: Option<u32>,
        /// The addresses for which `picored sync` has requested a call of a `picored1` handler that has not been made
        /// yet.
        pub repeat: Vec<Address>,
        /// What the name servers answer, if that has differed from the published set for too long.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub dns_differs: Option<Box<str>>,
        /// A description of the site's DNS records that no handler updates, and that therefore get no failover.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub unmanaged: Option<Box<str>>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedQueue requires number, greatest, events {
        /// The number of this node's last run.
        pub number: u32,
        /// The highest run number of any node.
        pub greatest: u32,
        /// The hash of the last event that this node's last run delivered, if that run succeeded.
        pub delivered: Option<u32>,
        /// When the current run started, in seconds since 1970.
        pub running_since: Option<u64>,
        /// The events that are still to be sent.
        pub events: Vec<SavedEvent>,
        /// Each node's last run. An old state file lacks it.
        pub runs: Option<Record>,
        /// The log of sent alerts, with the last one about each subject.
        pub words: Vec<SavedAlert>,
    }
}

packed! {
    struct Saved { handlers, outages, grouped_outages }
    struct SavedHandler { name, kind, jobs, queue, retest }
    struct SavedJob { app, record, running_since, settings, repeat, dns_differs, unmanaged }
    struct SavedQueue { number, greatest, delivered, running_since, events, runs, words }
}

impl SavedHandler {
    /// Whether this state was saved by a handler with the name and the kind of `config`.
    pub(super) fn belongs_to(&self, config: &Config) -> bool {
        self.name == config.name && (self.kind.is_empty() || *self.kind == *config.kind())
    }
}

impl Saved {
    /// Prepares a state file that another node wrote. It keeps what holds for the whole cluster, which is the records
    /// and the logs. It drops what belonged to that node: its unsent events, its dry runs and its current runs.
    pub fn drop_own(&mut self) {
        for handler in &mut self.handlers {
            handler.jobs.iter_mut().for_each(|job| job.running_since = None);
            handler.retest = None;
            if let Some(queue) = &mut handler.queue {
                let SavedQueue { greatest, runs, words, .. } = core::mem::take(queue);
                *queue = SavedQueue { greatest, runs, words, ..SavedQueue::default() };
            }
        }
    }
}

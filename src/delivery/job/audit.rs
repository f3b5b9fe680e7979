//! The Audit rule: after a successful run, the name servers are asked whether visitors get what it has published.
//!
//! A child asks them (`tools/workers/audit.rs`). This file decides when, and when their difference is a fault.
//! The child also looks for *unmanaged* records, which get no failover. They are a fault at once.

use core::net::IpAddr;
use core::time::Duration;

use serde::Serialize;

use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::occurrence::one_line;
use crate::delivery::inputs::world::AppDecision;
use crate::delivery::records::record::{Record, hash};
use crate::encoding::json::objects;
use crate::time::Instant;

/// Name servers may lag for this long, or for so many runs if `resync` is short.
const LAG_MAX: Duration = Duration::from_secs(300);
const RUNS_MAX: u32 = 8;

#[derive(Default)]
pub struct Audit {
    /// The run that the last question was about.
    generation: u32,
    /// The hash of its published set.
    set: u32,
    /// Since when the answers have differed from that set.
    differs_since: Option<Instant>,
    runs: u32,
    /// The last question followed no run, so its answer says nothing about the handler.
    is_only_look: bool,
    pub fault: Option<Box<str>>,
    /// The last description of records that get no failover.
    pub unmanaged: Option<Box<str>>,
}

objects! {
    /// One line of the child's input.
    #[derive(Serialize)]
    pub struct Question {
        pub handler: Box<str>,
        /// See [`Config::settings_hash`]. The child reads the file, which may have been edited since.
        pub settings: u32,
        pub published: Vec<IpAddr>,
        /// Of all the app's servers.
        pub known: Vec<IpAddr>,
        /// Such questions come every few seconds, so they leave out the unmanaged records.
        pub is_only_look: bool,
    }

    /// One line of its output. A handler about whose names no server answers gets none.
    #[derive(Serialize)]
    pub struct Finding {
        pub handler: Box<str>,
        pub difference: Option<Box<str>>,
        /// No name has a published address any more, so no other node is half-way through its run.
        pub is_displaced: bool,
        /// How long this provider may take, if it is known to be slow.
        pub patience_secs: u64,
        /// The records or addresses that get no failover, and the remedy.
        pub unmanaged: Option<Box<str>>,
        /// Otherwise `unmanaged` says nothing.
        pub has_checked_unmanaged: bool,
    }
}

impl Audit {
    /// The runner asks once after each run. So does a node that has found a fault, until that is over. With
    /// `looks`, the Resync rule wants an answer too.
    pub fn poll(
        &mut self,
        config: &Config,
        app: &AppDecision,
        record: &Record,
        is_runner: bool,
        looks: bool,
    ) -> Option<Question> {
        if !is_audited(config) || !(is_runner || self.fault.is_some() || self.unmanaged.is_some()) {
            *self = Self::default();
            return None;
        }
        let published = record.published.as_ref()?;
        self.is_only_look = record.generation == self.generation;
        if !record.certain || (self.is_only_look && !looks) {
            return None;
        }

        if hash(published) != self.set {
            self.differs_since = None;
            self.runs = 0;
        }
        self.generation = record.generation;
        self.set = hash(published);

        Some(Question {
            handler: config.name.clone(),
            settings: config.settings_hash(),
            published: published.iter().map(|address| address.addr).collect(),
            known: app.instances.iter().flat_map(|instance| instance.addrs.iter().copied()).collect(),
            is_only_look: self.is_only_look,
        })
    }

    /// Returns whether a fault has begun or ended.
    pub fn handle_finding(&mut self, now: Instant, finding: &Finding) -> bool {
        let Some(difference) = &finding.difference else {
            self.differs_since = None;
            self.runs = 0;
            return self.fault.take().is_some();
        };

        if self.is_only_look {
            return false;
        }

        self.runs += 1;
        let lag = now.since(*self.differs_since.get_or_insert(now));
        let is_overdue = (lag >= LAG_MAX || self.runs >= RUNS_MAX) && lag.as_secs() >= finding.patience_secs;
        is_overdue && self.fault.replace(one_line(difference)).is_none()
    }

    /// Returns whether the unmanaged records have changed.
    pub fn handle_unmanaged(&mut self, finding: &Finding) -> bool {
        let found = finding.unmanaged.as_deref().map(one_line);
        if !finding.has_checked_unmanaged || found == self.unmanaged {
            return false;
        }
        self.unmanaged = found;
        true
    }
}

/// With several apps, it is not known which of them the names belong to.
pub fn is_audited(config: &Config) -> bool {
    let has_names = config.env.iter().any(|(name, _)| **name == *"DNS_NAME");
    has_names && config.mode == Mode::Sync && config.place.is_one() && config.apps.len() == 1
}

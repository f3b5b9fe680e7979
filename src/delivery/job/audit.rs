//! The Audit rule: after a successful run, the name servers are asked whether visitors get what it has published.
//!
//! A handler may succeed without effect, for example after the domain has moved to another provider. This file decides when
//! a child process asks the name servers. A difference is normal at first, and becomes a *fault*, which raises an alarm, if
//! it lasts. A *look* is a question that follows no run: in a partition, a primary checks that way whether its address is
//! still in DNS.
//!
//! The child also looks for *unmanaged* DNS records, which no handler updates and so get no failover. They are reported at
//! once.

use core::net::IpAddr;
use core::time::Duration;

use serde::Serialize;

use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::occurrence::one_line;
use crate::delivery::inputs::world::AppDecision;
use crate::delivery::records::record::{Record, hash};
use crate::encoding::json::objects;
use crate::time::Instant;

/// How long the name servers may differ before that is a fault.
const LAG_MAX: Duration = Duration::from_secs(300);
/// After how many runs a difference is a fault. With a short `resync`, this comes before [`LAG_MAX`].
const RUNS_MAX: u32 = 8;

/// One job's state for the Audit rule.
#[derive(Default)]
pub struct Audit {
    /// The number of the successful run that the last question was about.
    generation: u32,
    /// The hash of the published set that the last question was about.
    set: u32,
    /// Since when the answers have differed from the published set.
    differs_since: Option<Instant>,
    /// After how many runs in a row the answers have differed.
    runs: u32,
    /// The last question followed no run, so its answer says nothing about the handler.
    is_only_look: bool,
    /// What the name servers answer, once their difference counts as a fault.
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
        /// The addresses of all the app's servers.
        pub known: Vec<IpAddr>,
        /// The question follows no run. Such questions come every few seconds, so the child skips the unmanaged
        /// records.
        pub is_only_look: bool,
    }

    /// One line of the child's output. There is no line for a handler if no name server answers for its names.
    #[derive(Serialize)]
    pub struct AuditFinding {
        pub handler: Box<str>,
        pub difference: Option<Box<str>>,
        /// No name has a published address any more, so no other node is half-way through its run.
        pub is_displaced: bool,
        /// How long this provider may take, if it is known to be slow.
        pub patience_secs: u64,
        /// The records or addresses that get no failover, and the remedy.
        pub unmanaged: Option<Box<str>>,
        /// Whether the child has looked for unmanaged records. If not, `unmanaged` means nothing.
        pub has_checked_unmanaged: bool,
    }
}

impl Audit {
    /// Returns the question to ask now. The runner asks once after each run, and so does a node that has found a fault,
    /// until the fault is over. `is_check_due` means that the Resync rule wants an answer even without a run.
    pub fn poll(
        &mut self,
        config: &Config,
        app: &AppDecision,
        record: &Record,
        is_runner: bool,
        is_check_due: bool,
    ) -> Option<Question> {
        if !is_audited(config) || !(is_runner || self.fault.is_some() || self.unmanaged.is_some()) {
            *self = Self::default();
            return None;
        }
        let published = record.published.as_ref()?;
        self.is_only_look = record.generation == self.generation;
        // While a run is under way or has failed, it is not known what DNS should have.
        if !record.certain || (self.is_only_look && !is_check_due) {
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
    pub fn handle_finding(&mut self, now: Instant, finding: &AuditFinding) -> bool {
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
        if !is_overdue {
            return false;
        }

        let is_new = self.fault.is_none();
        self.fault = Some(one_line(difference));
        is_new
    }

    /// Returns whether the unmanaged records have changed.
    pub fn handle_unmanaged(&mut self, finding: &AuditFinding) -> bool {
        let found = finding.unmanaged.as_deref().map(one_line);
        if !finding.has_checked_unmanaged || found == self.unmanaged {
            return false;
        }
        self.unmanaged = found;
        true
    }
}

/// Whether the Audit rule applies to the handler. It must have only one app, or it would be unknown which app its names
/// belong to.
pub fn is_audited(config: &Config) -> bool {
    let has_names = config.env.iter().any(|(name, _)| **name == *"DNS_NAME");
    has_names && config.mode == Mode::Sync && config.place.is_one() && config.apps.len() == 1
}

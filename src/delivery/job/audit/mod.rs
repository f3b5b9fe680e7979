//! The Audit rule: after a successful run, the name servers are asked whether visitors get what it has published.
//!
//! A handler may succeed without effect, for example after the domain has moved to another provider. This file decides
//! when a child process asks the name servers, and judges its answer. The job's `Record` says what should be in DNS.
//!
//! Say a run removes par1 at 12:00, and DNS still has par1. That is normal at first. If DNS still has it after a run at
//! 12:05, the difference is a *fault*, which raises an alarm. The first answer that matches ends the fault.

mod messages;

use core::time::Duration;

use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::occurrence::one_line;
use crate::delivery::inputs::world::AppDecision;
use crate::delivery::records::record::{Record, hash};
use crate::time::Instant;
pub use messages::{AuditFinding, Question};

/// How long the name servers may differ from the published set before that is a fault.
const LAG_MAX: Duration = Duration::from_mins(5);
/// After how many runs in a row a difference is a fault. If the handler runs often, because its setting `resync` is
/// short, this limit is reached before [`LAG_MAX`].
const RUNS_MAX: u32 = 8;

/// One job's state for the Audit rule.
#[derive(Default)]
pub struct Audit {
    last_question: LastQuestion,
    /// Set while the answers differ from the published set.
    difference: Option<Box<Difference>>,
    /// What the name servers answer, once their difference counts as a fault.
    pub fault: Option<Box<str>>,
    /// A description of the DNS records that no handler updates, and that therefore get no failover.
    pub unmanaged: Option<Box<str>>,
}

/// What the last question was about.
#[derive(Default)]
struct LastQuestion {
    /// The number of the job's last successful run.
    run_number: u32,
    /// The hash of the set that this run has published.
    set_hash: u32,
    /// Set if an earlier question was about the same run. The answer then does not count towards a fault.
    is_repeated: bool,
}

/// For how long the name servers have answered with something else than the published set.
struct Difference {
    since: Instant,
    /// After how many runs in a row they did so.
    runs: u32,
}

impl Audit {
    /// Returns the question to ask now. There is one after each successful run. `is_check_due` asks for one without a
    /// new run, because the runner is watching DNS during a partition.
    pub fn poll(
        &mut self,
        config: &Config,
        app: &AppDecision,
        record: &Record,
        is_runner: bool,
        is_check_due: bool,
    ) -> Option<Question> {
        // A former runner that has reported a problem keeps asking, so that it can report the problem's end.
        let has_reported = self.fault.is_some() || self.unmanaged.is_some();
        let is_responsible = is_runner || has_reported;
        if !is_audited(config) || !is_responsible {
            *self = Self::default();
            // An answer may still be on its way.
            self.last_question.is_repeated = true;
            return None;
        }

        let published = record.published.as_ref()?;
        // `generation` is the number of the last successful run.
        let is_repeated = record.generation == self.last_question.run_number;
        self.last_question.is_repeated = is_repeated;
        if !record.certain {
            return None; // A run is under way or has failed, so it is unknown what DNS should have.
        }
        if is_repeated && !is_check_due {
            return None;
        }

        let set_hash = hash(published);
        if set_hash != self.last_question.set_hash {
            self.difference = None; // The name servers get the full time to follow a new set.
        }
        self.last_question = LastQuestion { run_number: record.generation, set_hash, is_repeated };

        Some(question(config, app, record, is_repeated))
    }

    /// A question whose answer does not count towards a fault, for a node that is not the runner.
    pub fn look(&mut self, config: &Config, app: &AppDecision, record: &Record) -> Question {
        self.last_question.is_repeated = true;
        question(config, app, record, true)
    }

    /// Takes the child's answer. Returns whether a fault has begun or ended.
    pub fn handle_finding(&mut self, now: Instant, finding: &AuditFinding) -> bool {
        let had_fault = self.fault.is_some();
        match &finding.difference {
            None => {
                self.difference = None;
                self.fault = None;
            }
            Some(_) if self.last_question.is_repeated => {}
            Some(description) => {
                let difference =
                    self.difference.get_or_insert_with(|| Box::new(Difference { since: now, runs: 0 }));
                difference.runs += 1;
                if difference.is_fault(now, finding.patience_secs) {
                    self.fault = Some(one_line(description));
                }
            }
        }
        self.fault.is_some() != had_fault
    }

    /// Takes the unmanaged DNS records from the child's answer. Returns whether they have changed.
    pub fn handle_unmanaged(&mut self, finding: &AuditFinding) -> bool {
        let found = finding.unmanaged.as_deref().map(one_line);
        if !finding.has_checked_unmanaged || found == self.unmanaged {
            return false;
        }
        self.unmanaged = found;
        true
    }
}

fn question(config: &Config, app: &AppDecision, record: &Record, is_only_look: bool) -> Question {
    Question {
        handler: config.name.clone(),
        settings: config.settings_hash(),
        published: record.addresses().iter().map(|address| address.addr).collect(),
        known: app.instances.iter().flat_map(|instance| instance.addrs.iter().copied()).collect(),
        is_only_look,
    }
}

impl Difference {
    /// Whether the difference has lasted too long. A provider that is known to be slow gets at least `patience_secs`.
    fn is_fault(&self, now: Instant, patience_secs: u64) -> bool {
        let lag = now.since(self.since);
        let is_late = lag >= LAG_MAX || self.runs >= RUNS_MAX;
        is_late && lag.as_secs() >= patience_secs
    }
}

/// Whether the Audit rule applies to the handler. It must be a shared `sync` handler with the variable `DNS_NAME`. It
/// must also have only one app, or it would be unknown which app those names belong to.
pub fn is_audited(config: &Config) -> bool {
    let has_names = config.env.iter().any(|(name, _)| **name == *"DNS_NAME");
    has_names && config.mode == Mode::Sync && config.place.is_one() && config.apps.len() == 1
}

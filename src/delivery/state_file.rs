//! Writes and restores the handlers' part of the state file. `saved/` has its types.
//!
//! It keeps each job's *record* of what is published, the events that are still to be sent, and the open outages. So
//! after a restart, picored neither repeats a run or an alarm, nor forgets one.

use serde::ser::{Serialize, SerializeStruct, Serializer};

use super::Delivery;
use super::handler::Handler;
use super::inputs::config::Mode;
use super::saved::Saved;
use crate::encoding::json;
use crate::time::Instant;

impl Delivery {
    /// Loads the state file's part, right after [`Delivery::new`]. Skips what is no longer configured.
    pub fn restore(&mut self, now: Instant, unix_now: u64, saved: Saved) {
        self.outages.restore(&saved.outages, saved.grouped_outages.as_deref());
        for saved in saved.handlers {
            if let Some(handler) = self.handlers.iter_mut().find(|handler| saved.belongs_to(&handler.config))
            {
                handler.restore(now, unix_now, saved);
            }
        }
    }

    /// Notes that the machine has booted since the state file was written. Whatever a `sync` handler had set up on this
    /// machine may be gone, so its jobs run again. A shared handler is assumed to write somewhere else, such as to DNS,
    /// unless this node `is_alone` in its cluster.
    pub fn handle_reboot(&mut self, is_alone: bool) {
        for Handler { config, work, .. } in &mut self.handlers {
            let writes_here = config.mode == Mode::Sync && (is_alone || !config.place.is_one());
            if writes_here {
                for job in work.jobs_mut() {
                    // This names no address, and only marks the record as uncertain, which makes a run due.
                    job.replica.record.doubt(&[]);
                }
            }
        }
    }
}

/// Writes the handlers' part of the state file, which is read back as [`Saved`]. The text has no ages or other values
/// that change just because time passes.
impl Serialize for Delivery {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let outages = self.outages.main.saved();
        let mut saved = serializer.serialize_struct("Saved", 2)?;
        saved.serialize_field("handlers", &json::Each(|| self.handlers.iter().map(Handler::saved)))?;
        if !outages.is_empty() {
            saved.serialize_field("outages", &outages)?;
        }
        // There is a second list of outages if some `event` handlers have the setting `group` and others do not.
        if let Some(grouped) = &self.outages.second {
            saved.serialize_field("grouped_outages", &grouped.saved())?;
        }
        saved.end()
    }
}

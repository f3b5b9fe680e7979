//! The alert log as JSON, for the state file and for the peers.
//!
//! Other versions read these fields, so their names stay: `by` is the sender, and `awaits_set` is
//! `SentAlert::needs_follow_up`.

use serde::Serialize;

use super::{AlertLog, SentAlert};
use crate::delivery::inputs::saved_event::SavedEvent;
use crate::delivery::records::record::{Record, RunEntry};
use crate::encoding::json::objects;
use crate::encoding::packed::packed;
use crate::limits::{NAME_MAX, SENT_ALERTS_MAX};

objects! {
    /// A [`SentAlert`] in the state file, or on its way to a peer.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedAlert requires event, by, run {
        event: SavedEvent,
        by: Box<str>,
        run: RunEntry,
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        awaits_set: bool,
    }
}

packed! {
    struct SavedAlert { event, by, run, awaits_set }
}

impl AlertLog {
    /// The log's alerts in their JSON form.
    pub fn saved(&self) -> Vec<SavedAlert> {
        self.iter().map(SentAlert::saved).collect()
    }

    /// Reads a saved log. Skips the alerts that are invalid or beyond the limit, and those whose run is not among
    /// `runs`.
    pub fn restore(saved: &[SavedAlert], runs: &Record) -> Self {
        let mut log = Self::default();
        for SavedAlert { event, by, run, awaits_set } in saved.iter().take(SENT_ALERTS_MAX).cloned() {
            let is_known = by.len() <= NAME_MAX && runs.knows(&by, run);
            if is_known && let Some(event) = event.occurrence() {
                log.insert(SentAlert { event, sender: by.into(), run, needs_follow_up: awaits_set });
            }
        }
        log
    }
}

impl SentAlert {
    fn saved(&self) -> SavedAlert {
        SavedAlert {
            // The zeros are the time at which an event was queued and its number of attempts, which the log does not
            // keep.
            event: SavedEvent::new(&self.event, 0, 0),
            by: (*self.sender).into(),
            run: self.run,
            awaits_set: self.needs_follow_up,
        }
    }
}

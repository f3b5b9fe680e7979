//! `PICORED_SUBJECTS`, which lets a pager keep one incident for each *subject*, such as an app on a node.
//!
//! It has one line for each subject whose state the message sets. The fields are separated by tabs: the incident's
//! state, the subject's usual alarm (its *topic*), the app, the node, and a title. For example: `alarm`, `app-down`,
//! `web`, `par1`, `web: par1 is down (HTTP 502)`. An alarm is *firing* while its outage lasts.

use super::{AlertMessage, Detail};
use crate::delivery::event::batch::Item;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::records::alert_log::SentAlert;
use crate::text::{shortened, visible};

/// The longest sentence in a line of `PICORED_SUBJECTS`.
const INCIDENT_TITLE_MAX: usize = 300;

impl<'a> AlertMessage<'a> {
    /// One line for each subject whose state the message sets, so that a pager can keep one incident for each.
    pub(super) fn incidents(&self) -> String {
        let mut lines = Vec::new();
        for item in &self.latest {
            let title = match self.config.group {
                Some(_) if item.event.kind.is_about_site() => self.site_sentence(item),
                Some(_) => self.sentences(&[item], Detail::All).join("; "),
                None => String::new(),
            };
            lines.push(incident_line(self.incident_state(item), &item.event, &title));

            for alarm in self.also_closed_by(&item.event) {
                lines.push(incident_line("closed", alarm, ""));
            }
        }
        lines.join("\n")
    }

    /// The first field of a line in `PICORED_SUBJECTS`. `closed` ends an incident. `over` is an outage that had ended
    /// before the recipients heard of it.
    fn incident_state(&self, item: &Item) -> &'static str {
        let event = &item.event;
        if event.is_planned() {
            if event.is_alarm() { "planned" } else { "closed" }
        } else if item.is_firing() {
            "alarm"
        } else if event.is_alarm() || self.unreported_alarm(event).is_some() {
            "over"
        } else {
            "closed"
        }
    }

    /// The alarms of other subjects that `event` closes, as `node-left` does.
    fn also_closed_by(&self, event: &'a Occurrence) -> Vec<&'a Occurrence> {
        let mut closed: Vec<&Occurrence> = Vec::new();
        for SentAlert { event: alarm, .. } in self.log.open_alarms(event) {
            // A server that has left may be back, with an alarm that has its own line.
            let has_line = self.latest.iter().any(|item| item.event.has_subject_of(alarm));
            if !has_line && !closed.iter().any(|other| other.has_subject_of(alarm)) {
                closed.push(alarm);
            }
        }
        closed
    }
}

fn incident_line(state: &str, subject: &Occurrence, title: &str) -> String {
    let topic = subject.kind.topic();
    let app = visible(subject.app_name());
    let node = visible(&subject.node);
    format!("{state}\t{topic}\t{app}\t{node}\t{}", shortened(title, INCIDENT_TITLE_MAX))
}

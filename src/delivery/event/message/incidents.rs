//! `PICORED_SUBJECTS`, which lets a pager keep one incident for each *subject*. A subject is what an alarm is about,
//! such as an app on a node.
//!
//! The variable has one line for each subject that the message reports on. The fields are separated by tabs: the
//! incident's state, the subject's usual alarm (its *topic*), the app, the node, and a title. For example: `alarm`,
//! `app-down`, `web`, `par1`, `web: par1 is down (HTTP 502)`. An alarm is *firing* while its outage lasts.

use super::{AlertMessage, Detail};
use crate::delivery::event::batch::Item;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::records::alert_log::SentAlert;
use crate::text::{shortened, visible};

/// The longest sentence in a line of `PICORED_SUBJECTS`.
const INCIDENT_TITLE_MAX: usize = 300;

impl<'a> AlertMessage<'a> {
    /// The value of `PICORED_SUBJECTS`.
    pub(super) fn incidents(&self) -> String {
        let mut lines = Vec::new();
        // `latest` has the message's last event about each subject.
        for item in &self.latest {
            // Only a handler with the setting `group` gets finished sentences.
            let title = match self.config.group {
                Some(_) if item.event.kind.is_about_site_outage() => self.site_sentence(item),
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

    /// The first field of a line in `PICORED_SUBJECTS`. `alarm` opens an incident, and `planned` is an outage that a
    /// maintenance explains. `closed` ends an incident. `over` is an outage that had ended before the recipients heard
    /// of it.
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
        // `log` has the alarms that earlier messages have sent.
        for SentAlert { event: alarm, .. } in self.log.open_alarms(event) {
            // A server that has left may have returned and failed again. That new alarm has its own line, and must not
            // be closed.
            let has_line = self.latest.iter().any(|item| item.event.has_subject_of(alarm));
            if !has_line && !closed.iter().any(|other| other.has_subject_of(alarm)) {
                closed.push(alarm);
            }
        }
        closed
    }
}

/// One line of `PICORED_SUBJECTS`. `visible` escapes control characters, so that a name cannot break the line.
fn incident_line(state: &str, subject: &Occurrence, title: &str) -> String {
    let topic = subject.kind.topic();
    let app = visible(subject.app_name());
    let node = visible(&subject.node);
    format!("{state}\t{topic}\t{app}\t{node}\t{}", shortened(title, INCIDENT_TITLE_MAX))
}

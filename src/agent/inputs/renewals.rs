//! Whether this server's certificates would renew. The child that tests the hand-over tests the relay too.

use crate::agent::inputs::own_hand_over::{Fault, Finding};
use crate::control::children::proof::ProofMessage;
pub use crate::control::children::proof::RENEWAL_FAULT;
use crate::delivery::{AppDecision, EventKind};
use crate::tags::{Entry, Name, from_text};
use crate::text::visible;
use crate::time::Instant;

#[derive(Default)]
pub struct Renewals {
    /// The servers that the last test has named, until a pass has judged them.
    tested: Option<Vec<Box<str>>>,
    /// The one that counts.
    cause: Option<Box<str>>,
    fault: Fault,
}

impl Renewals {
    pub fn handle_test(&mut self, output: &str) {
        let servers = ProofMessage(output).failing_servers();
        self.tested = Some(servers.map(|server| server.name.into()).collect());
    }

    /// The CA asks only published servers. One that is down has an alarm of its own.
    pub fn update(&mut self, now: Instant, me: &str, apps: &[AppDecision]) -> Option<Finding> {
        let servers = self.tested.take()?;
        let matters = |server: &str, app: &AppDecision| {
            let mut published = app.published.iter().flat_map(|set| set.iter());
            app.instance(server).is_some_and(|instance| instance.is_up())
                && published.any(|address| *address.node != *me && (server == me || *address.node == *server))
        };

        let had_faults = !servers.is_empty();
        self.cause = servers.into_iter().find(|server| apps.iter().any(|app| matters(server, app)));
        // A fault that is excused for now does not end the alarm.
        if self.cause.is_some() || !had_faults {
            self.fault.handle_test(now, had_faults);
        }
        self.fault.poll_event((EventKind::RenewalFailing, ""), (EventKind::RenewalRecovered, ""))
    }

    pub fn text(&self) -> String {
        self.cause.as_deref().map(explain).unwrap_or_default()
    }

    pub fn tag(&self) -> Option<Entry> {
        Some(Name::Renewal.with(&from_text(self.cause.as_ref()?)))
    }
}

pub fn explain(cause: &str) -> String {
    format!("the web server on {} does not relay the CA's requests; run `picored doctor`", visible(cause))
}

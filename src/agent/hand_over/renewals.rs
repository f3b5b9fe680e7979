//! Whether this server's certificates would renew. The child that tests the hand-over tests the relay too.
//!
//! The CA may ask any published server for a challenge, so one server that does not relay it can break the renewal on all
//! others. A server that fails the test is *excused* while it cannot do that harm, for example while it is not published.

use super::alarms::{AlarmChange, LastingFault};
use crate::control::children::proof::ProofMessage;
use crate::delivery::{AppDecision, EventKind};
use crate::tags::{Entry, Name, from_text};
use crate::text::visible;
use crate::time::Instant;

/// The results of the relay's tests, and the alarm about them.
#[derive(Default)]
pub struct Renewals {
    /// The failing servers that the last test has named. They are kept until a pass has judged them.
    tested: Option<Vec<Box<str>>>,
    /// The first failing server that would really make a renewal fail.
    cause: Option<Box<str>>,
    /// Raises the alarm if the tests keep failing.
    fault: LastingFault,
}

impl Renewals {
    /// Takes the output of the child, which names the servers that fail the relay's test.
    pub fn handle_test(&mut self, output: &str) {
        let servers = ProofMessage(output).failing_servers();
        self.tested = Some(servers.map(|server| server.name.into()).collect());
    }

    /// Judges the result of a new test, and returns the change of the alarm, if any.
    pub fn update(&mut self, now: Instant, me: &str, apps: &[AppDecision]) -> Option<AlarmChange> {
        let servers = self.tested.take()?;
        let had_faults = !servers.is_empty();
        self.cause =
            servers.into_iter().find(|server| apps.iter().any(|app| affects_renewals(server, me, app)));
        // If servers fail but all of them are excused, the test counts neither way: it raises no alarm, and ends none.
        if self.cause.is_some() || !had_faults {
            self.fault.handle_test(now, had_faults);
        }
        // The events have no text here, because the caller takes it from `Self::text`.
        self.fault.poll_event((EventKind::RenewalFailing, ""), (EventKind::RenewalRecovered, ""))
    }

    /// The explanation for the alarm. It is empty if no server is failing.
    pub fn text(&self) -> String {
        self.cause.as_deref().map(explain).unwrap_or_default()
    }

    /// The tag that names the failing server, so that `status` on the other nodes shows it too.
    pub fn tag(&self) -> Option<Entry> {
        Some(Name::Renewal.with(&from_text(self.cause.as_ref()?)))
    }
}

/// Whether a failed test of `server` would make a renewal on this server, `me`, fail.
///
/// The CA asks only published servers. If `server` is another one, it must be published, because only then must it
/// relay this server's challenges. If `server` is this one, some other server must be published, because only then is a
/// relay needed. A server that is down never counts, because it has an alarm of its own.
fn affects_renewals(server: &str, me: &str, app: &AppDecision) -> bool {
    let mut published = app.published.iter().flat_map(|set| set.iter());
    app.instance(server).is_some_and(|instance| instance.is_up())
        && published.any(|address| *address.node != *me && (server == me || *address.node == *server))
}

/// Says what is wrong with the failing server `cause`, and what to do.
pub fn explain(cause: &str) -> String {
    format!("the web server on {} does not relay the CA's requests; run `picored doctor`", visible(cause))
}

//! Follows this server's address, if its `publish` has a host name.
//!
//! While there is a reason to doubt the address, a child looks the name up (`tools/upkeep/locate.rs`). If it finds a new
//! address, the daemon restarts with it. The server then awaits its admission (`admission.rs`), as a new server does.

use core::net::IpAddr;
use core::time::Duration;

use super::admission::Admission;
use crate::agent::logging::Outbox;
use crate::agent::logging::events::Event;
use crate::agent::{Action, Facts, LogEvent, UpkeepJob};
use crate::control::children::upkeep::AddressQuestion;
use crate::safety::changing_address::PeerView;
use crate::time::Instant;

/// The pause between look-ups while the peers do not reach this server at its address.
const PAUSE_IF_UNREACHED: Duration = Duration::from_secs(5);
/// The pause while no peer could tell, or has told yet.
const PAUSE_IF_UNKNOWN: Duration = Duration::from_secs(15);

/// The state of the child that looks the host name up.
#[derive(Default)]
pub struct AddressSearch {
    /// When the last look-up ended.
    ended_at: Option<Instant>,
    /// What the running look-up was told about the peers.
    running: Option<PeerView>,
    /// A look-up without peers has found no stranger at the current address.
    pub has_tested_itself: bool,
    /// Why the last look-up has failed, or why its address was refused.
    pub problem: Option<Box<str>>,
}

impl AddressSearch {
    /// When the next look-up is due. There is none while the peers reach this server at its address, because even a
    /// different answer from DNS would then be no reason to move.
    pub fn deadline(&self, last_input: Instant, facts: &Facts) -> Option<Instant> {
        let addr = facts.identity.changing_address.filter(|_| self.running.is_none())?;
        // The first look-up comes at once, because the address may have changed while picored was not running.
        let Some(ended_at) = self.ended_at else { return Some(last_input) };

        let is_unproven = facts.identity.admission != Admission::Granted;
        // The peers do not notice a change if gossip uses another address, as in a VPN.
        let is_gossips_address = facts.identity.advertise.ip() == addr;
        // An address that a ping has reached is probably right, and gets the time to be proved.
        let is_probable = is_gossips_address && facts.membership.was_pinged();
        let is_unreached = facts.membership.lost_address().is_some() || (is_unproven && !is_probable);
        let is_unknown = is_unproven || !has_heard_peer(facts) || !is_gossips_address;
        let pause = match (is_unreached, is_unknown) {
            (true, _) => PAUSE_IF_UNREACHED,
            (false, true) => PAUSE_IF_UNKNOWN,
            (false, false) => return None,
        };
        Some((ended_at + pause).max(last_input))
    }

    /// Starts the look-up if it is due.
    pub fn start_if_due(&mut self, now: Instant, facts: &Facts, outbox: &mut Outbox) {
        let Some(current) = facts.identity.changing_address else { return };
        match self.deadline(now, facts) {
            Some(at) if at <= now => {
                let question = AddressQuestion { current, peers: peer_view(facts) };
                self.running = Some(question.peers);
                outbox.push(Action::Upkeep { job: UpkeepJob::Locate, input: question.to_string() });
            }
            None if self.running.is_none() => self.problem = None,
            _ => {}
        }
    }

    /// Takes the child's output, which is the new address or empty. Returns whether picored must restart for it.
    pub fn handle_end(
        &mut self,
        now: Instant,
        result: Result<&str, &str>,
        facts: &Facts,
        outbox: &mut Outbox,
    ) -> bool {
        let was_untested = self.running.take() == Some(PeerView::Untested);
        self.has_tested_itself |= was_untested && result.is_ok_and(|output| output.trim_end().is_empty());
        self.ended_at = Some(now);

        let problem = result.err().map(Box::from);
        if let Some(text) = problem.as_ref().filter(|_| problem != self.problem) {
            outbox.emit(Event::warn(now, LogEvent::AddressChanged, text));
        }
        self.problem = problem;

        let new: Option<IpAddr> = result.ok().and_then(|output| output.trim_end().parse().ok());
        let (Some(old), Some(new)) = (facts.identity.changing_address, new) else { return false };
        let event = Event::info(now, LogEvent::AddressChanged, "restarting to advertise the new address");
        outbox.emit(event.with("old", &old.to_string()).with("new", &new.to_string()));
        true
    }
}

fn peer_view(facts: &Facts) -> PeerView {
    match (has_heard_peer(facts), facts.membership.lost_address()) {
        (false, _) if facts.identity.admission == Admission::Awaited => PeerView::Untested,
        (false, _) => PeerView::Alone,
        (true, None) => PeerView::Watched,
        (true, Some(_)) => PeerView::Lost,
    }
}

/// Whether this process has heard of another member that runs.
fn has_heard_peer(facts: &Facts) -> bool {
    let mut others = facts.membership.members().filter(|member| member.name != facts.identity.node);
    others.any(|member| member.is_known_to_run())
}

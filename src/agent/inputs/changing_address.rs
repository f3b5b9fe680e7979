//! Follows this server's address, if its `publish` has a host name.
//!
//! While there is a reason to doubt the address, a child looks the name up (`tools/upkeep/locate.rs`). If it finds a new
//! address, the daemon restarts with it. The server then awaits its admission (`admission.rs`), as a new server does.

use core::net::IpAddr;
use core::time::Duration;

use crate::agent::inputs::admission::Admission;
use crate::agent::logging::events::Event;
use crate::agent::{Action, Agent, LogEvent, UpkeepJob};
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

impl Agent {
    /// When the next look-up is due. There is none while the peers reach this server at its address, because even a
    /// different answer from DNS would then be no reason to move.
    pub(crate) fn next_address_search(&self) -> Option<Instant> {
        let addr = self.identity.changing_address.filter(|_| self.address_search.running.is_none())?;
        // The first look-up comes at once, because the address may have changed while picored was not running.
        let Some(ended_at) = self.address_search.ended_at else { return Some(self.lateness.last_input) };

        let is_unproven = self.identity.admission != Admission::Granted;
        // The peers do not notice a change if gossip uses another address, as in a VPN.
        let is_gossips_address = self.identity.advertise.ip() == addr;
        // An address that a ping has reached is probably right, and gets the time to be proved.
        let is_probable = is_gossips_address && self.membership.was_pinged();
        let is_unreached = self.membership.lost_address().is_some() || (is_unproven && !is_probable);
        let is_unknown = is_unproven || !self.has_heard_peer() || !is_gossips_address;
        let pause = match (is_unreached, is_unknown) {
            (true, _) => PAUSE_IF_UNREACHED,
            (false, true) => PAUSE_IF_UNKNOWN,
            (false, false) => return None,
        };
        Some((ended_at + pause).max(self.lateness.last_input))
    }

    /// Starts the look-up if it is due.
    pub(crate) fn start_address_search(&mut self, now: Instant) {
        let Some(current) = self.identity.changing_address else { return };
        match self.next_address_search() {
            Some(at) if at <= now => {
                let question = AddressQuestion { current, peers: self.peer_view() };
                self.address_search.running = Some(question.peers);
                self.actions
                    .push_back(Action::Upkeep { job: UpkeepJob::Locate, input: question.to_string() });
            }
            None if self.address_search.running.is_none() => self.address_search.problem = None,
            _ => {}
        }
    }

    /// Takes the child's output, which is the new address or empty.
    pub(crate) fn handle_address_search(&mut self, now: Instant, result: Result<&str, &str>) {
        let was_untested = self.address_search.running.take() == Some(PeerView::Untested);
        self.address_search.has_tested_itself |=
            was_untested && result.is_ok_and(|output| output.trim_end().is_empty());
        self.address_search.ended_at = Some(now);

        let problem = result.err().map(Box::from);
        if let Some(text) = problem.as_ref().filter(|_| problem != self.address_search.problem) {
            self.emit(Event::warn(now, LogEvent::AddressChanged, text));
        }
        self.address_search.problem = problem;

        let new: Option<IpAddr> = result.ok().and_then(|output| output.trim_end().parse().ok());
        if let (Some(old), Some(new)) = (self.identity.changing_address, new) {
            let event = Event::info(now, LogEvent::AddressChanged, "restarting to advertise the new address");
            self.emit(event.with("old", &old.to_string()).with("new", &new.to_string()));
            // If picored cannot restart now, the next look-up finds the same address again.
            let _ = self.begin_restart(now);
        }
    }

    fn peer_view(&self) -> PeerView {
        match (self.has_heard_peer(), self.membership.lost_address()) {
            (false, _) if self.identity.admission == Admission::Awaited => PeerView::Untested,
            (false, _) => PeerView::Alone,
            (true, None) => PeerView::Watched,
            (true, Some(_)) => PeerView::Lost,
        }
    }

    /// Whether this process has heard of another member that runs.
    fn has_heard_peer(&self) -> bool {
        let mut others = self.membership.members().filter(|member| member.name != self.identity.node);
        others.any(|member| member.is_known_to_run())
    }
}

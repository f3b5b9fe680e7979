//! The problems of the handlers for `status`: runs that fail or cannot begin, and DNS answers that do not match the runs.

use core::time::Duration;

use crate::agent::status::problem::{HandlerFault, Problem};
use crate::agent::status::view::View;
use crate::control;
use crate::delivery::{Door, Phase, Waiting};
use crate::tags::{Name, to_text};

impl<'a> View<'a> {
    /// Adds the jobs that have never run, and that wait because the published set is unknown.
    pub(super) fn of_first_runs(&'a self, problems: &mut Vec<Problem<'a>>) {
        for handler in &self.handlers {
            if let (Some(Waiting::FirstRun(wait)), Some(app)) = (handler.waiting, handler.app) {
                problems.push(Problem::FirstRun { handler: &handler.config.name, app, wait });
            }
        }
    }

    /// Adds the handlers whose runs the name servers contradict. Each is listed once, even if several nodes have found
    /// that.
    pub(super) fn of_name_servers(&'a self, problems: &mut Vec<Problem<'a>>) {
        let mut listed = Vec::new();
        for member in self.running_members() {
            for (handler, fault) in member.tags().each(Name::DnsDiffers) {
                if !listed.contains(&handler) {
                    listed.push(handler);
                    problems.push(Problem::DnsDiffers { handler, fault: to_text(fault) });
                }
            }
        }
    }

    /// Adds the DNS records under a handler's names that the handler does not manage, and that therefore get no
    /// failover. They are listed once for each handler, even if several nodes have found them.
    pub(super) fn of_unmanaged_records(&'a self, problems: &mut Vec<Problem<'a>>) {
        let mut listed = Vec::new();
        for member in self.running_members() {
            for (handler, records) in member.tags().each(Name::Unmanaged) {
                if !listed.contains(&handler) {
                    listed.push(handler);
                    problems.push(Problem::Logged(to_text(records)));
                }
            }
        }
    }
}

/// Adds one handler's problems on this node: that it makes the server refuse visitors, that it fails, and that its
/// runner publishes other addresses than this node would.
pub(super) fn of_handler<'a>(handler: &'a control::Handler, problems: &mut Vec<Problem<'a>>) {
    if handler.door == Some(Door::Closed.into()) {
        problems.push(Problem::DoorClosed { node: None, handler: &handler.name });
    }
    if let Some(fault) = worst_fault(handler) {
        problems.push(Problem::Handler(handler, fault));
    }
    if let Some(secs) = handler.differs_for_secs {
        problems.push(Problem::Handler(handler, HandlerFault::Differs { age: Duration::from_secs(secs) }));
    }
}

/// The most serious fault of the handler's runs, if any.
fn worst_fault(handler: &control::Handler) -> Option<HandlerFault> {
    if handler.gave_up {
        Some(HandlerFault::GaveUp)
    } else if handler.failing {
        Some(HandlerFault::Failing)
    } else if handler.phase == Phase::Stuck {
        Some(HandlerFault::Stuck)
    } else if handler.failures_in_a_row > 0 {
        Some(HandlerFault::Failed)
    } else if handler.phase == Phase::Backoff {
        // The handler pauses although no run has failed, so its last run has asked to be repeated later.
        Some(HandlerFault::Postponed)
    } else {
        None
    }
}

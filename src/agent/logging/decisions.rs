//! Logs how an app's decision changes. To find the changes, it remembers what was logged last. No safety rule reads
//! that.

use std::rc::Rc;

use super::events::Event;
use super::site_text::SiteCondition;
use super::{event_text, site_text};
use crate::delivery::AppDecision;
use crate::membership::Membership;
use crate::safety::{Addresses, Reason};
use crate::time::Instant;

/// What the log has last said about one app.
#[derive(Default)]
pub struct Logged {
    /// The safety rule that restricted the desired set.
    guard: Option<Reason>,
    /// The desired set.
    desired: Option<Addresses>,
    /// The state of the whole site.
    site: SiteCondition,
    /// The other servers that were logged as silent or unreachable. One stays listed while it is pinged as a suspect, so
    /// that it is not logged twice.
    faulty: Vec<Rc<str>>,
    /// The failed members that were logged as still answering at their public address.
    still_serving: Vec<Rc<str>>,
}

impl Logged {
    /// Returns the events about the other servers that DNS treats against their announced state, each only once. Such a
    /// server is removed although its app is up, or stays although its node has failed.
    pub fn of_servers(
        &mut self,
        now: Instant,
        me: &str,
        membership: &Membership,
        app: &AppDecision,
    ) -> Vec<Event> {
        let mut events = Vec::new();

        // The servers that are removed although their app is up. Their `fault` says that they are silent or
        // unreachable.
        let has_fault = |node: &str| app.instance(node).is_some_and(|instance| instance.fault.is_some());
        self.faulty.retain(|node| has_fault(node) || membership.watch_of(node).is_some());
        self.faulty.shrink_to_fit();
        for instance in app.instances.iter().filter(|instance| instance.fault.is_some()) {
            if *instance.node != *me && !self.faulty.contains(&instance.node) {
                self.faulty.push(instance.node.clone());
                events.push(event_text::of_fault(now, &app.name, instance));
            }
        }

        // The servers that stay although their node has failed. `held` lists the addresses that a rule holds, with the
        // reason.
        let before = core::mem::take(&mut self.still_serving);
        for (_, reason) in &app.overall.held {
            let Reason::StillServes { node } = reason else { continue };
            if !before.contains(node) && !self.still_serving.contains(node) {
                events.push(event_text::still_serves(now, &app.name, node));
            }
            self.still_serving.push(node.clone());
        }
        events
    }

    /// Returns the events for a change of the desired set, or of the rule that restricts it.
    pub fn of_set(&mut self, now: Instant, app: &AppDecision) -> Vec<Event> {
        let overall = &app.overall;
        let mut events = Vec::new();

        if self.guard != overall.guard {
            events.push(event_text::of_guard(now, &app.name, overall.guard.as_ref()));
        }
        self.guard.clone_from(&overall.guard);

        if let Some(desired) = &overall.desired {
            if self.desired != overall.desired {
                events.push(event_text::published(now, &app.name, desired));
            }
            // The sets are shared pointers. Store the new one even if it is equal, so that the memory of the old one is
            // freed.
            self.desired = Some(desired.clone());
        }
        events
    }

    /// Returns the event for a change in the state of the whole site.
    pub fn of_site(&mut self, now: Instant, app: &AppDecision) -> Option<Event> {
        let has_maintenance = app.instances.iter().any(|server| server.in_maintenance());
        let current = SiteCondition { state: app.site, unexpected: app.unexpected() };
        site_text::of_change(now, &app.name, &mut self.site, current, has_maintenance)
    }
}

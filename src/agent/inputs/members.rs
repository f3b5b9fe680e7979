//! Turns membership events into log events and events for handlers.

use crate::agent::Agent;
use crate::agent::inputs::transitions::TagChange;
use crate::agent::logging::event_text;
use crate::agent::logging::throttle::Kind;
use crate::check::AppState;
use crate::delivery::{EventKind, MemberEvent, Occurrence};
use crate::membership::{self, Member};
use crate::tags::Name;
use crate::time::Instant;
use crate::view;

impl Agent {
    pub(crate) fn drain_membership(&mut self, now: Instant) {
        while let Some(event) = self.membership.poll_event() {
            self.store.note_change();
            self.dirty |= event_text::affects_decisions(&event);
            if let Some((kind, node)) = serf_event(&event) {
                self.delivery.handle_member(now, kind, node, self.membership.member(node));
            }
            self.log_member_event(now, &event);
            if let membership::Event::Synced { error: None, addr, .. } = &event {
                self.delivery.handle_sync(*addr);
                self.rules.settle.synced();
            }
            self.handle_member_event(now, event);
        }
    }

    fn log_member_event(&mut self, now: Instant, event: &membership::Event) {
        let is_sync = matches!(event, membership::Event::Synced { error: None, .. });
        match event_text::of_membership(now, event) {
            // A node that claims the turn exchanges its member list with every other server. That is not worth logging.
            _ if is_sync && self.operator.overrides.claim.is_some() => {}
            event_text::LogAs::Event(event) => self.emit(event),
            event_text::LogAs::Throttled(kind, text) => {
                let event = self.log_throttle.hit(now, kind, 1, || text.clone());
                self.log_throttled(event);
            }
            event_text::LogAs::FailedTarget { kind, name, error, text } => {
                let event = self.log_throttle.target_failed(now, kind, &name, &error, &text);
                self.log_throttled(event);
            }
            event_text::LogAs::Nothing => {}
        }
    }

    fn handle_member_event(&mut self, now: Instant, event: membership::Event) {
        use membership::Event as Gossip;
        match event {
            Gossip::Joined { node, returned } => {
                self.compare_app_tags(now, &node);
                // The set-up adds a new server to the web server's files as it joins, so test the hand-over again.
                if self.apps.iter().any(|own| own.hand_over.needs_watching()) {
                    self.hand_over.test_soon(now);
                }
                // Members that this node finds while it starts did not just join.
                if returned || self.rules.has_settled {
                    self.node_news(EventKind::NodeJoined, &node);
                }
            }
            Gossip::Updated { node } | Gossip::LastTags { node } | Gossip::FoundFailed { node } => {
                self.compare_app_tags(now, &node);
            }
            Gossip::OwnSeen { meta } => {
                self.delivery.handle_own_tags(now, self.wall.unix_secs(now), &meta);
                self.dirty = true;
            }
            // A published server is suspected, so the pause between passes ends. The next pass starts the extra pings of
            // the deadtime rule, and the ping that has just failed counts for that rule only if they start now.
            Gossip::Suspected { node, .. }
                if self.delivery.jobs().any(|(_, job)| job.record().has_address_of(&node)) =>
            {
                self.rests_until = now
            }
            Gossip::Left { node } => {
                // After an uninstall, that server is about to be removed from the web server's files.
                if self.apps.iter().any(|own| own.hand_over.protection.works()) {
                    self.hand_over.test_after_pause(now);
                }
                self.node_news(EventKind::NodeLeft, &node);
            }
            Gossip::Moved { node, to, .. } => {
                self.log_throttle.resolve(Kind::Conflict, &event_text::conflict(&node, to));
                self.compare_app_tags(now, &node);
                self.node_news(EventKind::NodeAddress, &node);
            }
            Gossip::Forgotten { node } => {
                self.transitions.forget(&node);
                self.rules.voters.drop(&node);
            }
            Gossip::Synced { addr, join: true, error: None } => {
                self.log_throttle.target_reached(&addr.to_string());
            }
            Gossip::KeysAsked { id, .. } => self.store_keys(now, id),
            Gossip::RecordsRequested { id, request } if request.is_empty() => {
                self.membership.answer_records(now, id, &self.delivery.shared_records())
            }
            Gossip::RecordsRequested { id, request } => self.history_requested(now, id, &request),
            Gossip::RecordsReceived { node, is_history: true, answer } => {
                self.history_received(now, Some(node).zip(answer.as_deref()))
            }
            Gossip::RecordsReceived { node, answer, .. } => {
                self.delivery.handle_records(now, &node, answer.as_deref());
                self.dirty = true;
            }
            // Others had declared this node failed. The refutation may be its only sign that it was away.
            Gossip::Refuted { .. } if self.rules.has_settled => self.note_refutation(now),
            Gossip::LeaveDone => self.shutdown.leave_done(),
            Gossip::Tried { id, result } => {
                if let Some(claim) = &mut self.operator.overrides.claim {
                    claim.handle_result(id, &result);
                }
                self.handle_ping_result(id, result);
            }
            _ => {}
        }
    }

    /// Tells the event handlers that another node has joined, left or moved. A departure or move that is found before
    /// this node has settled happened earlier, and is skipped.
    fn node_news(&mut self, kind: EventKind, node: &str) {
        let is_new = kind == EventKind::NodeJoined || self.rules.has_settled;
        let Some(member) = self.membership.member(node) else { return };
        if is_new && *node != *self.identity.node {
            self.delivery.handle_news(Occurrence::new(kind, member, None));
            self.dirty = true;
        }
    }

    /// Compares the app tags of `node` with the last known states, and reports the changes.
    pub(crate) fn compare_app_tags(&mut self, now: Instant, node: &str) {
        let Some(member) = self.membership.member(node) else { return };
        let settled = self.rules.has_settled;
        let mut changes = Vec::new();
        for (app, value) in member.tags().each(Name::App) {
            let Some((state, forced)) = view::parse_state(value) else { continue };
            let change = self.transitions.learn(&member.name, app, state, settled);
            if change != TagChange::Nothing {
                changes.push((change, app_occurrence(member, app, state), forced));
            }
        }
        self.transitions.keep(node, |app| member.tags().has(Name::App(app)));
        for (change, occurrence, forced) in changes {
            // A check's output does not explain a state that an operator set.
            let is_by_operator = forced || occurrence.state == AppState::Maint;
            let why = if is_by_operator { None } else { self.own_summary(now, &occurrence) };
            self.emit(event_text::of_app(now, &occurrence, forced, change, why.as_deref()));
            if change == TagChange::FirstUp {
                self.delivery.handle_news(occurrence);
            }
            self.dirty = true;
        }
    }

    /// Returns the summary of the checks if the instance is on this node.
    fn own_summary(&self, now: Instant, occurrence: &Occurrence) -> Option<String> {
        if *occurrence.node != *self.identity.node {
            return None;
        }
        let name = occurrence.app.as_deref()?;
        self.apps.iter().find(|own| own.name() == name).map(|own| own.summary(now))
    }
}

/// Returns the matching Serf event and its member. A member that returns at a new address also causes a join.
fn serf_event(event: &membership::Event) -> Option<(MemberEvent, &str)> {
    use membership::Event as Gossip;
    match event {
        Gossip::Joined { node, .. } => Some((MemberEvent::Join, node)),
        Gossip::Left { node } => Some((MemberEvent::Leave, node)),
        Gossip::Failed { node, .. } => Some((MemberEvent::Failed, node)),
        Gossip::Updated { node } | Gossip::Moved { node, .. } => Some((MemberEvent::Update, node)),
        Gossip::Forgotten { node } => Some((MemberEvent::Reap, node)),
        _ => None,
    }
}

fn app_occurrence(member: &Member, app: &str, state: AppState) -> Occurrence {
    let kind = match state {
        AppState::Up => EventKind::AppUp,
        AppState::Down | AppState::Unknown => EventKind::AppDown,
        AppState::Maint => EventKind::AppMaint,
    };
    Occurrence::new(kind, member, Some(app))
}

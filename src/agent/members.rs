//! Takes the events of the membership, such as a member that has joined or failed, or whose apps have changed. Each is logged,
//! and passed on to the features that depend on it.

use super::hand_over::web_files::test_time_for_new_member;
use super::logging::event_text;
use super::logging::throttle::Kind;
use super::logging::transitions::TagChange;
use super::{Agent, old_copy};
use crate::check::AppState;
use crate::delivery::{EventKind, MemberEvent, Occurrence};
use crate::membership::{Event as Gossip, Member};
use crate::tags::Name;
use crate::time::Instant;
use crate::view;

impl Agent {
    /// Handles all events that the membership has queued. Runs after every input.
    pub(super) fn drain_membership(&mut self, now: Instant) {
        while let Some(event) = self.facts.membership.poll_event() {
            self.ask_for_pass(&event);
            // Tell the handlers that take Serf's events.
            if let Some((kind, node)) = serf_event(&event) {
                self.facts.delivery.handle_member(now, kind, node, self.facts.membership.member(node));
            }
            self.log_member_event(now, &event);
            // After a sync, this node has the peer's current tags. Delivery and the wait after the start both need to
            // know.
            if let Gossip::Synced { error: None, addr, .. } = &event {
                self.facts.delivery.handle_sync(*addr);
                self.facts.rules.settle.synced();
            }
            self.handle_member_event(now, event);
        }
    }

    /// Asks for a pass if the event can change a decision, and for a write of the state file.
    fn ask_for_pass(&mut self, event: &Gossip) {
        let node = changed_member(event);
        let is_exchange = matches!(
            event,
            Gossip::Synced { .. } | Gossip::RecordsRequested { .. } | Gossip::RecordsReceived { .. }
        );
        if node.is_some() || is_exchange {
            self.state_file.note_change_of_cluster();
        } else {
            self.state_file.note_change();
        }

        if let Some(node) = node {
            self.note_news_of(node);
        }
        match event {
            Gossip::Suspected { .. }
            | Gossip::Failed { .. }
            | Gossip::FoundFailed { .. }
            | Gossip::Left { .. } => {
                self.note_loss();
            }
            // Even a resting node fetches a new published set or a failed run at once, so that `status` shows it.
            Gossip::Updated { node } => {
                if let Some(member) = self.facts.membership.member(node) {
                    self.needs_pass |=
                        self.facts.delivery.jobs().any(|(_, job)| job.lacks_outcome_of(member));
                }
            }
            // A sync can satisfy the settle rule, or confirm voters that only the state file knew. A resting node that
            // misses no voter needs neither. Changes of members come as events of their own.
            Gossip::Synced { .. }
                if self.rest.is_some()
                    && self.facts.rules.votes.missing.is_empty()
                    && self.facts.rules.may_act.is_ok() => {}
            Gossip::Synced { error: None, .. } | Gossip::PacketLoss { .. } | Gossip::PacketLossOver => {
                self.note_news()
            }
            _ => {}
        }
    }

    /// Logs the event. Errors that can repeat are logged only now and then.
    fn log_member_event(&mut self, now: Instant, event: &Gossip) {
        // A server with a host name has two addresses in the gossip whenever it moves, which is no conflict.
        if let Gossip::Conflict { node, .. } = event
            && self.facts.membership.member(node).is_some_and(|member| member.tags().has(Name::Host))
        {
            return;
        }
        let is_sync = matches!(event, Gossip::Synced { error: None, .. });
        match event_text::of_membership(now, event) {
            // A node that asks for the turn syncs with every other server. That is not worth logging.
            _ if is_sync && self.overrides.claim.is_some() => {}
            event_text::LogAs::Event(line) => match changed_member(event) {
                Some(node) => self.emit_about(node, line),
                None => self.outbox.emit(line),
            },
            event_text::LogAs::Throttled(kind, text) => {
                let count = 1;
                let event = self.outbox.throttle.hit(now, kind, count, || text.clone());
                self.outbox.log_throttled(event);
            }
            event_text::LogAs::FailedTarget { kind, name, error, text } => {
                let event = self.outbox.throttle.target_failed(now, kind, &name, &error, &text);
                self.outbox.log_throttled(event);
            }
            event_text::LogAs::Nothing => {}
        }
    }

    /// Passes the event on to the part of the agent that depends on it.
    fn handle_member_event(&mut self, now: Instant, event: Gossip) {
        match event {
            // Changes of the member list.
            Gossip::Joined { node, returned } => self.handle_joined(now, &node, returned),
            Gossip::Updated { node } | Gossip::LastTags { node } | Gossip::FoundFailed { node } => {
                self.compare_app_tags(now, &node);
            }
            Gossip::Suspected { node, .. } => self.handle_suspected(now, &node),
            Gossip::Left { node } => {
                // A node leaves when picored is uninstalled there. It is then removed from the files of this server's
                // web server, so test the hand-over again a little later.
                if self.apps.iter().any(|own| own.hand_over.protection.works()) {
                    self.hand_over.test_after_pause(now);
                }
                self.node_news(EventKind::NodeLeft, &node);
            }
            Gossip::Moved { node, to, .. } => {
                // Until the move was confirmed, it looked like two servers with one name. Take that warning out of
                // `status`.
                self.outbox.throttle.resolve(Kind::Conflict, &event_text::conflict(&node, to));
                self.compare_app_tags(now, &node);
                // A server with a changing address is expected to move.
                if self.facts.membership.member(&node).is_some_and(|member| !member.tags().has(Name::Host)) {
                    self.node_news(EventKind::NodeAddress, &node);
                }
            }
            Gossip::Forgotten { node } => {
                self.transitions.forget(&node);
                self.facts.rules.voters.drop(&node);
            }

            // What the others know about this node. `OwnSeen` has tags of this node that a peer still lists, which may
            // be those of an earlier process.
            Gossip::OwnSeen { meta } => {
                self.facts.delivery.handle_own_tags(now, self.facts.wall.unix_secs(now), &meta);
                self.needs_pass = true;
            }
            // Others had declared this node failed, and it has corrected them. That may be its only sign that it was
            // away.
            Gossip::Refuted { .. } if self.facts.rules.has_settled => {
                old_copy::note_refutation(now, &self.facts.membership, &mut self.apps)
            }
            Gossip::LeaveDone => self.shutdown.leave_done(),

            // The handlers' records of what is published, and the history of uptime. Both use one kind of request: an
            // empty one asks for the records, and any other for the history.
            Gossip::RecordsRequested { id, request } if request.is_empty() => {
                self.facts.membership.answer_records(now, id, &self.facts.delivery.shared_records())
            }
            Gossip::RecordsRequested { id, request } => {
                // A peer that gets an empty answer asks again in its next round.
                if !self.historian().handle_request(now, id, &request) {
                    self.facts.membership.answer_records(now, id, &[]);
                }
            }
            Gossip::RecordsReceived { node, is_history: true, answer } => {
                self.historian().end_round(now, Some(node).zip(answer.as_deref()))
            }
            Gossip::RecordsReceived { node, answer, .. } => {
                let before = self.facts.delivery.published_sets();
                self.facts.delivery.handle_records(now, &node, answer.as_deref());
                self.note_records(now, before != self.facts.delivery.published_sets());
            }

            // The results of joins and pings, and changes of the gossip keys.
            Gossip::Synced { addr, join: true, error: None } => {
                self.outbox.throttle.target_reached(&addr.to_string());
            }
            // A ping or join has ended. It belongs to this node's request for the turn, or to an operator's command.
            Gossip::Tried { id, result } => {
                if let Some(claim) = &mut self.overrides.claim {
                    claim.handle_result(id, &result);
                }
                self.pings.handle_result(id, result, &self.facts, &mut self.outbox);
            }
            Gossip::KeysAsked { id, .. } => {
                self.key_source.store(now, id, &mut self.facts.membership, &mut self.outbox)
            }
            _ => {}
        }
    }

    /// Handles a member that has joined. `returned` is set if it was a member before.
    fn handle_joined(&mut self, now: Instant, node: &str, returned: bool) {
        self.compare_app_tags(now, node);
        // A pass would give the member its vote back, but a split may come before the rest is over. The last count is
        // still valid, because a rest ends when the majority may be lost.
        if self.rest.is_some() && self.facts.rules.votes.has_unsuspected_majority() {
            self.facts.rules.voters.give_vote_back(node);
        }
        // The new server may be the peer that the hand-over has lacked.
        if !returned && self.apps.iter().any(|own| own.hand_over.needs_watching()) {
            let members = self.facts.membership.members().len();
            self.hand_over.test_by(test_time_for_new_member(now, members, &mut self.rng));
        }
        // Members that this node finds while it starts did not just join.
        // A server with a changing address returns after each move. If that ends an alarm, delivery notices by itself.
        let has_host = self.facts.membership.member(node).is_some_and(|member| member.tags().has(Name::Host));
        let is_news = if returned { !has_host } else { self.facts.rules.has_settled };
        if is_news {
            self.node_news(EventKind::NodeJoined, node);
        }
    }

    /// Ends the pause between passes if a published server is suspected. The next pass starts the extra pings that find
    /// out whether the server is silent. If they start at once, the failed ping that caused the suspicion counts
    /// towards that silence.
    fn handle_suspected(&mut self, now: Instant, node: &str) {
        if self.facts.delivery.jobs().any(|(_, job)| job.record().has_address_of(node)) {
            self.paused_until = now;
        }
    }

    /// Tells the event handlers that another node has joined, left or moved. A departure or move that is found before
    /// this node has settled happened earlier, and is skipped.
    fn node_news(&mut self, kind: EventKind, node: &str) {
        let is_new = kind == EventKind::NodeJoined || self.facts.rules.has_settled;
        let Some(member) = self.facts.membership.member(node) else { return };
        if is_new && *node != *self.facts.identity.node {
            self.facts.delivery.handle_news(Occurrence::new(kind, member, None));
            self.note_news();
        }
    }
}

/// The member whose state or tags the event has changed.
fn changed_member(event: &Gossip) -> Option<&str> {
    match event {
        Gossip::Joined { node, .. }
        | Gossip::Suspected { node, .. }
        | Gossip::Recovered { node, .. }
        | Gossip::Failed { node, .. }
        | Gossip::Left { node }
        | Gossip::Updated { node }
        | Gossip::Moved { node, .. }
        | Gossip::Forgotten { node }
        | Gossip::FoundFailed { node }
        | Gossip::LastTags { node } => Some(node),
        _ => None,
    }
}

/// Returns the matching Serf event and its member. A member that returns at a new address also causes a join.
fn serf_event(event: &Gossip) -> Option<(MemberEvent, &str)> {
    match event {
        Gossip::Joined { node, .. } => Some((MemberEvent::Join, node)),
        Gossip::Left { node } => Some((MemberEvent::Leave, node)),
        Gossip::Failed { node, .. } => Some((MemberEvent::Failed, node)),
        Gossip::Updated { node } | Gossip::Moved { node, .. } => Some((MemberEvent::Update, node)),
        Gossip::Forgotten { node } => Some((MemberEvent::Reap, node)),
        _ => None,
    }
}

impl Agent {
    /// Compares the app tags of `node` with the last known states, and reports the changes.
    pub(super) fn compare_app_tags(&mut self, now: Instant, node: &str) {
        let Some(member) = self.facts.membership.member(node) else { return };
        // A node has settled once its wait after the start is over. What it learns before that is not news.
        let settled = self.facts.rules.has_settled;
        // Collect the changes first, because logging them needs the whole agent.
        let mut changes = Vec::new();
        for (app, value) in member.tags().each(Name::App) {
            let Some((state, forced)) = view::parse_state(value) else { continue };
            let change = self.transitions.learn(&member.name, app, state, settled);
            if change != TagChange::Nothing {
                changes.push((change, app_occurrence(member, app, state), forced));
            }
        }
        // Forget the apps that the member no longer has.
        self.transitions.keep(node, |app| member.tags().has(Name::App(app)));
        for (change, occurrence, forced) in changes {
            // A check's output does not explain a state that an operator set.
            let is_by_operator = forced || occurrence.state == AppState::Maint;
            let why = if is_by_operator { None } else { self.own_summary(now, &occurrence) };
            let event = event_text::of_app(now, &occurrence, forced, change, why.as_deref());
            self.emit_about(node, event);
            // A new instance has come up for the first time. That ends no outage, so the event handlers are told
            // separately.
            if change == TagChange::FirstUp {
                self.facts.delivery.handle_news(occurrence);
            }
            self.note_news_of(node);
        }
    }

    /// Returns the summary of the checks if the instance is on this node.
    fn own_summary(&self, now: Instant, occurrence: &Occurrence) -> Option<String> {
        if *occurrence.node != *self.facts.identity.node {
            return None;
        }
        let name = occurrence.app.as_deref()?;
        self.apps.iter().find(|own| own.name() == name).map(|own| own.summary(now))
    }
}

/// The event that `app` on `member` has reached `state`.
fn app_occurrence(member: &Member, app: &str, state: AppState) -> Occurrence {
    let kind = match state {
        AppState::Up => EventKind::AppUp,
        AppState::Down | AppState::Unknown => EventKind::AppDown,
        AppState::Maint => EventKind::AppMaint,
    };
    Occurrence::new(kind, member, Some(app))
}

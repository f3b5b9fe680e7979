//! One turn: what an input changed is taken up, and where it matters the apps and handlers are looked at again.

use core::net::SocketAddr;

use crate::agent::attempts::Owner;
use crate::agent::events::Event;
use crate::agent::noise::Kind;
use crate::agent::transitions::Change;
use crate::agent::{Action, Agent, ClientId, Counted, Shown, UNKNOWN_SOURCE, news, tags};
use crate::check::attempt::Target;
use crate::check::{self, AppState};
use crate::control::text;
use crate::delivery::{self, EventKind, MemberEvent, Occurrence, ReportKind};
use crate::membership::{self, Member};
use crate::safety::{Address, Reason};
use crate::time::Instant;
use crate::view::{self, Instance};
use crate::wire::{self, serf};

impl Agent {
    /// Before anything is changed: how late is it?
    pub(super) fn begin(&mut self, now: Instant) {
        if let Some(late) = self.lateness.note(now, self.asked.get()) {
            self.gates.was_late(now);
            self.dirty = true;
            let late = text::duration(late);
            let event = self.noise.hit(now, Kind::Late, 1, || {
                format!(
                    "picored stalled for {late} (suspended or overloaded); answers missed in that time do \
                     not count as failures"
                )
            });
            self.log_noise(event);
        }
    }

    /// After the input was applied.
    pub(super) fn finish(&mut self, now: Instant) {
        self.take_up_membership(now);
        self.go_on_trying(now);
        if self.dirty {
            self.look_again(now);
            self.store.note_change();
        }
        self.drain_tries();
        self.persist_when_due(now);
        self.go_on_ending(now);
    }

    // Membership.

    pub(super) fn take_up_membership(&mut self, now: Instant) {
        while let Some(event) = self.membership.poll_event() {
            self.store.note_change();
            self.take_up(now, event);
        }
    }

    fn take_up(&mut self, now: Instant, event: membership::Event) {
        use membership::Event as Happened;
        self.dirty |= news::matters(&event);
        if let Some((told, node)) = in_serfs_terms(&event) {
            self.delivery.handle_member(now, told, node, self.membership.member(node));
        }
        match news::of_membership(now, &event) {
            news::Told::Event(told) => self.tell(told),
            news::Told::Noise(kind, text) => {
                let event = self.noise.hit(now, kind, 1, || text);
                self.log_noise(event);
            }
            news::Told::Target(kind, name, error, text) => {
                let event = self.noise.target_failed(now, kind, &name, &error, &text);
                self.log_noise(event);
            }
            news::Told::Nothing => {}
        }
        if let Happened::Synced { error: None, .. } = &event {
            self.gates.synced();
        }
        match event {
            Happened::Joined { node, returned } => {
                self.learn_tags(now, &node);
                // Who was there before us is no news: the members found at our own start.
                if returned || self.gates.has_settled() {
                    self.node_occurrence(now, EventKind::NodeJoined, &node);
                }
            }
            Happened::Updated { node } | Happened::FoundFailed { node } | Happened::LastTags { node } => {
                self.learn_tags(now, &node)
            }
            Happened::OwnSeen { meta } => {
                self.delivery.handle_own_tags(now, self.wall.unix_secs(now), &meta);
                self.dirty = true;
            }
            Happened::Failed { node, .. } => self.node_occurrence(now, EventKind::NodeFailed, &node),
            Happened::Left { node } => self.node_occurrence(now, EventKind::NodeLeft, &node),
            Happened::Moved { node, to, .. } => {
                self.noise.settled(Kind::Conflict, &news::conflict(&node, to));
                self.learn_tags(now, &node);
                self.node_occurrence(now, EventKind::NodeAddress, &node);
            }
            Happened::Forgotten { node } => {
                self.transitions.forget(&node);
                self.gates.forget(&node);
            }
            Happened::Synced { addr, join: true, error: None } => {
                self.noise.target_reached(&addr.to_string());
            }
            Happened::KeysAsked { id, .. } => self.store_keys(now, id),
            Happened::RecordsRequested { id, .. } => {
                self.membership.answer_records(now, id, &self.delivery.shared_records())
            }
            Happened::RecordsReceived { node, answer } => {
                self.delivery.handle_records(now, &node, answer.as_deref());
                self.dirty = true;
            }
            Happened::LeaveDone => self.ending.leave_done(),
            Happened::Tried { id, result } => self.tried(id, result),
            _ => {}
        }
    }

    /// Tells event handlers of a node. What this node finds out before it has settled is old, but for a failure that no other
    /// one knew of: after a power cut nobody else would tell it.
    fn node_occurrence(&mut self, now: Instant, kind: EventKind, node: &str) {
        let Some(member) = self.membership.member(node) else { return };
        let is_news = match kind {
            EventKind::NodeJoined => true,
            EventKind::NodeFailed => !member.failed_elsewhere || self.gates.has_settled(),
            _ => self.gates.has_settled(),
        };
        if !is_news || node == &*self.identity.node {
            return;
        }
        let state = if kind == EventKind::NodeJoined { AppState::Up } else { AppState::Down };
        let occurrence = Occurrence {
            kind,
            app: None,
            node: node.into(),
            addrs: view::published_by(member),
            state,
            incarnation: member.incarnation,
        };
        self.delivery.handle_occurrence(now, &occurrence);
        self.dirty = true;
    }

    /// Compares the app tags of `node` with what was known of them.
    pub(super) fn learn_tags(&mut self, now: Instant, node: &str) {
        let Some(member) = self.membership.member(node) else { return };
        let settled = self.gates.has_settled();
        let mut told = Vec::new();
        for (name, value) in serf::tags(&member.meta) {
            let Some(app) = name.strip_prefix("a.") else { continue };
            let Some((state, forced)) = view::parse_state(value) else { continue };
            let change = self.transitions.learn(&member.name, app, state, settled);
            if change != Change::Nothing {
                told.push((change, app_occurrence(member, app, state), forced));
            }
        }
        let has = |app: &str| serf::tags(&member.meta).any(|(name, _)| name.strip_prefix("a.") == Some(app));
        self.transitions.keep(node, has);
        for (change, occurrence, forced) in told {
            // What a person said needs no check's word.
            let why =
                self.own_summary(now, &occurrence).filter(|_| !forced && occurrence.state != AppState::Maint);
            self.tell(news::of_app(now, &occurrence, forced, change, why.as_deref()));
            match change {
                Change::Nothing | Change::Learned => continue,
                Change::News => self.delivery.handle_occurrence(now, &occurrence),
                Change::FirstUp => self.delivery.handle_first_up(now, &occurrence),
            }
            self.dirty = true;
        }
    }

    /// What the deciding check says, if the instance is an own one.
    fn own_summary(&self, now: Instant, occurrence: &Occurrence) -> Option<String> {
        let is_own = *occurrence.node == *self.identity.node;
        let name = occurrence.app.as_deref().filter(|_| is_own)?;
        self.apps.iter().find(|own| &*own.app.config().name == name).map(|own| own.app.summary(now))
    }

    // Checks.

    /// Hands out what the checks want done, and sees whether an app changed.
    pub(super) fn drain_checks(&mut self) {
        for own in self.apps.iter_mut().chain(&mut self.retired) {
            let app = own.number;
            while let Some(action) = own.app.poll_action() {
                match action {
                    check::Action::Start { check, target } => {
                        let is_child = matches!(target, Target::Exec(_));
                        let id = self.attempts.start(Owner::Check { app, check }, is_child);
                        self.actions.push_back(Action::Attempt { id, target });
                    }
                    check::Action::Abort { check } => {
                        let aborted = self.attempts.abort(Owner::Check { app, check });
                        // The driver says no more about a connection, and the check waits for no word of it.
                        self.actions.extend(aborted.map(|id| Action::AttemptAbort { id }));
                    }
                    check::Action::Kill { check } => {
                        let id = self.attempts.find(Owner::Check { app, check });
                        self.actions.extend(id.map(|id| Action::AttemptKill { id }));
                    }
                }
            }
            let shown = Shown::of(&own.app);
            self.dirty |= shown != own.shown;
            own.shown = shown;
        }
        self.retired.retain(|own| !own.app.is_idle());
    }

    // Apps and handlers.

    /// One pass from the members' tags to the handlers' runs. If it causes an event itself, the next pass is due at once.
    pub(super) fn look_again(&mut self, now: Instant) {
        self.with_world(now, |delivery, world| delivery.read_tags(now, world));
        // Before the settle rule can pass, so that this node's first check results are no events (see `transitions`).
        self.show_tags(now);
        self.look_at_gates(now);
        self.dirty = false;
        self.decide_sets(now);
        self.update_probes(now);
        self.shorten_needless_holds(now);
        self.with_world(now, |delivery, world| delivery.update(now, world));
        self.drain_delivery(now);
        self.show_tags(now);
    }

    /// An own instance that is well again, and waits for long because it flapped, is needed where no other one is good, or may
    /// turn out to be, and what the outside shows are others' addresses.
    fn shorten_needless_holds(&mut self, now: Instant) {
        let me = &self.identity.node;
        for (own, situation) in self.apps.iter_mut().zip(&self.situations) {
            // Who is held back for a private address serves nobody, and will not.
            let is_private = |reason: &Reason| matches!(reason, Reason::PrivateAddress { .. });
            let held = &situation.overall.held;
            let may_return = held.iter().any(|(_, reason)| !is_private(reason));
            if !own.app.is_held() || self.may_act.is_err() || may_return {
                continue;
            }
            let (mine, others): (Vec<&Instance>, Vec<_>) =
                situation.instances.iter().partition(|i| i.node == *me);
            let is_mine = |entry: &Address| mine.iter().any(|i| i.addrs.contains(&entry.addr));
            let is_published = own.published(&self.delivery).is_none_or(|set| set.iter().any(is_mine));
            let is_out = |i: &Instance| {
                held.iter().any(|(address, reason)| address.node == i.node && is_private(reason))
            };
            if !is_published && !others.iter().any(|i| i.is_good() && !is_out(i)) {
                own.app.shorten_hold(now);
            }
        }
    }

    fn show_tags(&mut self, now: Instant) {
        let (withdrawn, overrides) = (self.ending.is_leaving(), &self.persons.overrides);
        let own = tags::own_meta(&self.identity, &self.apps, &self.delivery, overrides, withdrawn);
        let (meta, untold) = (own.bytes, tags::untold(&own.left_out));
        if untold != self.persons.untold {
            if let Some(text) = &untold {
                let event = self.noise.hit(now, Kind::TagsTooLong, 1, || text.clone());
                self.log_noise(event);
            }
            self.persons.untold = untold;
        }
        if meta == self.meta {
            return;
        }
        self.membership.set_meta(now, &meta);
        self.meta = meta;
        let node = self.identity.node.clone();
        self.delivery.handle_member(now, MemberEvent::Update, &node, self.membership.member(&node));
        self.learn_tags(now, &node);
    }

    fn with_world(&mut self, now: Instant, step: impl FnOnce(&mut delivery::Delivery, &delivery::World<'_>)) {
        let members: Vec<&Member> = self.membership.members().collect();
        let unix_now = self.wall.unix_secs(now);
        let world = self.identity.world(unix_now, &members, &self.situations, &self.may_act);
        step(&mut self.delivery, &self.gates.complete(world));
    }

    fn drain_delivery(&mut self, now: Instant) {
        while let Some(action) = self.delivery.poll_action() {
            match action {
                delivery::Action::Run { id, run } => {
                    self.persist_changes(now);
                    self.actions.push_back(Action::Run { id, run });
                }
                delivery::Action::FetchRecords { node } => {
                    self.membership.request_records(now, &node, &[]);
                    self.take_up_membership(now); // it may have failed at once
                }
                delivery::Action::Verify { app, since } => self.gates.refresh(now, &app, since),
                delivery::Action::Signal { id, signal } => {
                    self.actions.push_back(Action::Signal { id, signal });
                }
                delivery::Action::Report(report) => {
                    if report.what == ReportKind::Failing {
                        self.own_occurrence(now, EventKind::HandlerFailing, AppState::Down);
                    }
                    let event = news::of_report(now, &report);
                    let output = news::output_of(&report, &event);
                    self.tell(event);
                    if let Some((level, output)) = output {
                        let line = news::output_line(&report, output);
                        self.actions.push_back(Action::Log { level, line });
                    }
                }
            }
        }
    }

    /// Tells event handlers something about this node itself. It is no app's matter, so none is named.
    pub(super) fn own_occurrence(&mut self, now: Instant, kind: EventKind, state: AppState) {
        let Some(member) = self.membership.member(&self.identity.node) else { return };
        let (node, addrs) = (member.name.clone(), view::published_by(member));
        let occurrence = Occurrence { kind, app: None, node, addrs, state, incarnation: member.incarnation };
        self.delivery.handle_occurrence(now, &occurrence);
        self.dirty = true;
    }

    // Telling people.

    /// To the log, the ring and those who follow.
    pub(super) fn tell(&mut self, event: Event) {
        self.log(&event);
        if !self.followers.is_empty() {
            let line = event.json_line(self.wall);
            let reply = |&client: &ClientId| Action::Reply { client, line: line.clone(), last: false };
            self.actions.extend(self.followers.iter().map(reply));
        }
        self.events.push(event);
    }

    pub(super) fn log(&mut self, event: &Event) {
        self.actions.push_back(Action::Log { level: event.level, line: event.log_line() });
    }

    fn log_noise(&mut self, event: Option<Event>) {
        if let Some(event) = event {
            self.log(&event);
        }
    }

    /// Looks whether what just came in (or went out) was bad. Noise goes to the log only: a flood must not wash the
    /// history out of the ring.
    pub(super) fn count_noise(&mut self, now: Instant, peer: SocketAddr) {
        let counters = self.membership.counters();
        let counted = Counted {
            bad: counters.bad,
            not_allowed: counters.not_allowed,
            refused: counters.refused,
            send_errors: counters.send_errors,
        };
        if counted == self.counted {
            return;
        }
        let before = core::mem::replace(&mut self.counted, counted);
        let bad = wire::Error::KINDS.iter().enumerate().map(|(kind, name)| {
            let (now, before) = (counted.bad.get(kind), before.bad.get(kind));
            (Kind::Bad(kind), now.copied(), before.copied(), *name)
        });
        let refusal = self.membership.last_refusal().to_string();
        let others = [
            (Kind::NotAllowed, counted.not_allowed, before.not_allowed, "the source is not in \"allow\""),
            (Kind::Refused, counted.refused, before.refused, &*refusal),
            (Kind::SendError, counted.send_errors, before.send_errors, "a datagram could not be sent"),
        ];
        let others =
            others.into_iter().map(|(kind, now, before, text)| (kind, Some(now), Some(before), text));
        for (kind, after, before, text) in bad.chain(others) {
            let grown = after.unwrap_or(0).saturating_sub(before.unwrap_or(0));
            if grown > 0 {
                let event = self.noise.hit(now, kind, grown, || noise_text(kind, peer, text));
                self.log_noise(event);
            }
        }
    }
}

fn noise_text(kind: Kind, peer: SocketAddr, text: &str) -> String {
    let place = match kind {
        _ if peer == UNKNOWN_SOURCE => String::new(),
        Kind::SendError => format!(" (to {peer})"),
        _ => format!(" (from {peer})"),
    };
    match kind {
        Kind::Bad(_) => format!("dropped a message: {text}{place}"),
        Kind::SendError => format!("{text}{place}"),
        _ => format!("refused: {text}{place}"),
    }
}

/// What a Serf agent would call it, and the member. One that came back at another address is said to have joined, too.
fn in_serfs_terms(event: &membership::Event) -> Option<(MemberEvent, &str)> {
    use membership::Event as Happened;
    match event {
        Happened::Joined { node, .. } => Some((MemberEvent::Join, node)),
        Happened::Left { node } => Some((MemberEvent::Leave, node)),
        Happened::Failed { node, .. } => Some((MemberEvent::Failed, node)),
        Happened::Updated { node } | Happened::Moved { node, .. } => Some((MemberEvent::Update, node)),
        Happened::Forgotten { node } => Some((MemberEvent::Reap, node)),
        _ => None,
    }
}

fn app_occurrence(member: &Member, app: &str, state: AppState) -> Occurrence {
    let kind = match state {
        AppState::Up => EventKind::AppUp,
        AppState::Down | AppState::Unknown => EventKind::AppDown,
        AppState::Maint => EventKind::AppMaint,
    };
    let addrs = view::instances(app, core::iter::once(member)).pop().map(|instance| instance.addrs);
    Occurrence {
        kind,
        app: Some(app.into()),
        node: member.name.clone(),
        addrs: addrs.unwrap_or_default(),
        state,
        incarnation: member.incarnation,
    }
}

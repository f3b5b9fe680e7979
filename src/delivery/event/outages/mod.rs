//! What is wrong now, as this node sees it. Each pass compares the cluster with the open outages, and the differences
//! are the events.
//!
//! An outage has a *subject*, such as a node, an app on a node, or a site. It opens with an *alarm*, such as `app-down`,
//! and closes with a *recovery*, such as `app-up`. A *topic* is the usual alarm of a subject, and stands for all of its
//! events. Most subjects are read from the members' tags. The *local* ones, which only this node knows, are given to
//! `set_own`.
//!
//! An outage is *planned* if a maintenance explains it. Its *key* identifies its cause, and a new key repeats the alarm.

mod causes;
mod maintenance;
mod sites;
mod states;
mod turns;

use super::publication::Publication;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::{Occurrence, Outage, SavedEvent, one_line};
use crate::delivery::inputs::world::{NOT_REACHABLE, ONLY_PICORED_FAILED, World};
use crate::delivery::runs::context::Pass;
use crate::limits::{APPS_MAX, OUTAGES_MAX};
use crate::membership::Member;
use crate::tags::Name;
use crate::time::Instant;
pub use causes::{Causes, with_certificate, without_count};
pub use maintenance::MAINT_ASSUMED;
use maintenance::Maintenance;
use turns::{TurnProgress, Turns};

/// The open outages, as one audience sees them.
#[derive(Clone, Default)]
pub struct Outages {
    pub audience: Audience,
    open: Vec<OpenOutage>,
    local: Vec<LocalState>,
    /// The servers that have a turn. It is empty for scripts, to which a turn is ordinary maintenance.
    turns: Turns,
    /// When this node should have its quorum back after another server's reboot. It raises no alarm before then.
    quorum_due: Option<Instant>,
}

/// Whom an `event` handler informs.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum Audience {
    /// The handlers without `group`, which act on each event.
    #[default]
    Scripts,
    /// The handlers with `group`, which send messages to people.
    People,
}

#[derive(Clone)]
struct OpenOutage {
    alarm: Occurrence,
    /// A failed member's tag `t.start`, if this node has lacked a quorum during the outage. If the member returns with
    /// the same tag, it was running all the time.
    process_before_cut: Option<Box<str>>,
}

/// The latest state of a subject that only this node knows, such as its quorum.
#[derive(Clone)]
struct LocalState {
    kind: EventKind,
    app: Option<Box<str>>,
    why: Box<str>,
    key: Box<str>,
}

/// The input of one call of [`Outages::review`], and the events that it has found so far.
struct ReviewInProgress<'a, 'pass> {
    pass: &'a mut Pass<'pass>,
    publication: Publication<'a>,
    maintenance: Maintenance<'a>,
    events: Vec<Occurrence>,
}

impl Outages {
    /// Notes the state of one of this node's own subjects. If `key` is empty and the state is unchanged, the first
    /// cause is kept.
    pub fn set_own(&mut self, kind: EventKind, app: Option<&str>, why: &str, key: &str) {
        if key.is_empty() && self.local_state(kind.topic(), app).is_some_and(|state| state.kind == kind) {
            return;
        }
        self.local.retain(|state| !state.is_about(kind.topic(), app));
        self.local.push(LocalState { kind, app: app.map(Into::into), why: one_line(why), key: key.into() });
    }

    /// Brings the outages up to date. Returns an event for each change, after the `news` that end no outage.
    pub fn review(
        &mut self,
        pass: &mut Pass<'_>,
        publication: Publication<'_>,
        news: &[Occurrence],
    ) -> Vec<Occurrence> {
        let world = pass.world;
        self.local.retain(|state| state.app.as_deref().is_none_or(|app| world.app(app).is_some()));

        if self.audience == Audience::People {
            self.review_turns(pass);
        }

        let mut events = news.to_vec();
        events.retain(|event| !self.iter().any(|alarm| event.replaces(alarm)));
        events.extend(self.close_ended(world));

        let mut review = ReviewInProgress { pass, publication, maintenance: Maintenance::new(world), events };
        for member in world.members {
            self.review_member(&mut review, member);
        }
        if let Some(me) = world.member(world.node) {
            self.review_local_states(&mut review, me);
        }
        for app in world.apps {
            if let Some(alarm) = self.review_site(world, app) {
                review.events.push(alarm);
            }
        }
        review.events
    }

    fn review_turns(&mut self, pass: &mut Pass<'_>) {
        self.turns.update(pass);

        // The quorum returns a moment after the server, whose turn may be over by then.
        let lacks_quorum = self.local.iter().any(|state| state.kind == EventKind::NoQuorum);
        let due = self.quorum_due.or(self.turns.end_of_reboot());
        self.quorum_due = due.filter(|&due| lacks_quorum && !pass.has_reached(due));
    }

    fn review_member(&mut self, review: &mut ReviewInProgress<'_, '_>, member: &Member) {
        self.review_subject(review, member, EventKind::NodeFailed, None);
        self.review_subject(review, member, EventKind::RetestFailing, None);
        self.review_subject(review, member, EventKind::PacketLoss, None);
        self.review_subject(review, member, EventKind::DiskFailing, None);
        for (app, _) in member.tags().each(Name::App) {
            self.review_subject(review, member, EventKind::AppDown, Some(app));
        }
        for (app, _) in member.tags().each(Name::Certificate) {
            self.review_subject(review, member, EventKind::CertificateExpiring, Some(app));
        }
    }

    fn review_local_states(&mut self, review: &mut ReviewInProgress<'_, '_>, me: &Member) {
        for index in 0..self.local.len() {
            let topic = self.local[index].kind.topic();
            let app = self.local[index].app.clone();
            self.review_subject(review, me, topic, app.as_deref());
        }
    }

    fn review_subject(
        &mut self,
        review: &mut ReviewInProgress<'_, '_>,
        member: &Member,
        topic: EventKind,
        app: Option<&str>,
    ) {
        let world = review.pass.world;
        let Some(kind) = self.state_of(world, member, topic, app) else { return };

        if kind.is_alarm() {
            let outage = Some(self.describe(review, member, kind, app));
            let alarm = Occurrence { outage, ..Occurrence::new(kind, member, app) };
            if let Some(new_alarm) = self.raise(world, alarm) {
                review.events.push(new_alarm);
            }
        }
    }

    /// The outage of an alarm, as if it were new. If a maintenance explains it, that is its cause.
    fn describe(
        &self,
        review: &mut ReviewInProgress<'_, '_>,
        member: &Member,
        kind: EventKind,
        app: Option<&str>,
    ) -> Outage {
        let ReviewInProgress { pass, publication, maintenance, .. } = review;
        let world = pass.world;
        let progress = self.turns.progress(member, app);

        let plan = match (kind, app) {
            (EventKind::NodeFailed, _) if progress.is_some() => maintenance.set_by_peer(member, "*"),
            (EventKind::NodeFailed, _) => maintenance.of_failed_node(pass, member),
            (EventKind::AppMaint, Some(app)) => Some(maintenance.set_locally(member, app)),
            (EventKind::AppDown, Some(app)) => maintenance.set_by_peer(member, app),
            (EventKind::NoQuorum, _) => self.planned_loss_of_quorum(),
            _ => None,
        };
        let causes = match (kind, app) {
            (EventKind::NodeFailed, _) if progress.is_some() => Causes::plain("not back from its turn"),
            (EventKind::AppDown, Some(_)) if progress == Some(TurnProgress::Overdue) => {
                Causes::plain("its checks do not pass").after_turn()
            }
            (EventKind::AppDown, Some(app)) if progress.is_some() => {
                Causes::of_app(world, member, app).after_turn()
            }
            (EventKind::NodeFailed, _) => Causes::of_failed_node(world, member),
            (EventKind::AppDown, Some(app)) => Causes::of_app(world, member, app),
            (EventKind::RetestFailing, _) => Causes::of_dry_runs(world, member),
            (EventKind::PacketLoss, _) => Causes::of_packet_loss(member),
            (EventKind::DiskFailing, _) => Causes::of_disk(member),
            (EventKind::CertificateExpiring, Some(app)) => Causes::of_certificate(member, app),
            _ => match self.local_state(kind, app) {
                Some(state) => Causes::of_local_state(*publication, &state.why, &state.key),
                None => Causes::default(),
            },
        };
        let age_secs = if kind == EventKind::NodeFailed { pass.now.since(member.since).as_secs() } else { 0 };

        Outage {
            is_planned: plan.is_some(),
            why: one_line(&plan.unwrap_or_else(|| causes.text())),
            key: one_line(&causes.key),
            since: world.unix_now.saturating_sub(age_secs),
            ..Outage::default()
        }
    }

    /// The maintenance that explains the loss of the quorum. There is none unless all failed members are down as
    /// planned.
    fn planned_loss_of_quorum(&self) -> Option<String> {
        if !self.of_kind(EventKind::NodeFailed).all(Occurrence::is_planned) {
            return None;
        }
        if let Some(first) = self.of_kind(EventKind::NodeFailed).next() {
            return Some(format!("{} is off: {}", first.node, first.why()));
        }

        // The quorum returns a moment after the members do.
        self.of_kind(EventKind::NoQuorum).find(|alarm| alarm.is_planned()).map(|alarm| alarm.why().into())
    }

    /// Opens or updates the outage of `alarm`. Returns the alarm if it is new, or says something new.
    fn raise(&mut self, world: &World<'_>, alarm: Occurrence) -> Option<Occurrence> {
        if let Some(outage) = self.open.iter_mut().find(|outage| outage.alarm.has_subject_of(&alarm)) {
            return outage.update(world, alarm);
        }
        if !self.has_room_for(&alarm) {
            return None;
        }
        self.add(alarm.clone());
        Some(alarm)
    }

    /// Removes the outages that are over, and returns their recoveries.
    fn close_ended(&mut self, world: &World<'_>) -> Vec<Occurrence> {
        let mut recoveries: Vec<Occurrence> = Vec::new();

        let mut index = 0;
        while let Some(outage) = self.open.get(index) {
            let Some(event) = self.current(world, &outage.alarm).filter(|event| !event.is_alarm()) else {
                index += 1;
                continue;
            };
            let recovery = self.open.remove(index).close(world, event);

            // One `node-left` ends several outages.
            match recoveries.iter_mut().find(|other| other.has_subject_of(&recovery)) {
                Some(other) if recovery.outage.is_some() => *other = recovery,
                Some(_) => {}
                None => recoveries.push(recovery),
            }
        }
        recoveries
    }

    pub fn saved(&self) -> Vec<SavedEvent> {
        self.iter().map(|alarm| SavedEvent::new(alarm, 0, 0)).collect()
    }

    pub fn restore(&mut self, saved: &[SavedEvent]) {
        for alarm in saved.iter().cloned().filter_map(SavedEvent::occurrence) {
            self.add(alarm);
        }
    }

    pub fn copy_for(&self, audience: Audience) -> Self {
        let copy = Self { audience, ..self.clone() };
        match audience {
            Audience::People => copy,
            Audience::Scripts => Self { turns: Turns::default(), quorum_due: None, ..copy },
        }
    }

    fn add(&mut self, alarm: Occurrence) {
        if self.has_room_for(&alarm) {
            self.open.push(OpenOutage { alarm, process_before_cut: None });
        }
    }

    /// Whether another outage can be opened. Sites have a reserve, so that the outages of many servers cannot crowd
    /// them out.
    fn has_room_for(&self, alarm: &Occurrence) -> bool {
        let reserve = if alarm.kind.is_about_site() { APPS_MAX } else { 0 };
        self.open.len() < OUTAGES_MAX + reserve
    }

    /// Forgets the outages, because no pass keeps them up to date without an `event` handler.
    pub fn clear(&mut self) {
        self.open.clear();
    }

    pub fn iter(&self) -> impl Iterator<Item = &Occurrence> {
        self.open.iter().map(|outage| &outage.alarm)
    }

    pub fn of_kind(&self, kind: EventKind) -> impl Iterator<Item = &Occurrence> {
        self.iter().filter(move |alarm| alarm.kind == kind)
    }

    pub fn alarm_about(&self, subject: &Occurrence) -> Option<&Occurrence> {
        self.iter().find(|alarm| alarm.has_subject_of(subject))
    }

    pub fn is_in_maintenance(&self, node: &str) -> bool {
        self.iter().any(|alarm| *alarm.node == *node && alarm.is_planned())
    }

    /// Whether there is no outage, and no turn that could still fail.
    pub fn is_all_well(&self) -> bool {
        self.open.is_empty() && self.turns.is_empty()
    }

    fn local_state(&self, topic: EventKind, app: Option<&str>) -> Option<&LocalState> {
        self.local.iter().find(|state| state.is_about(topic, app))
    }
}

impl Audience {
    pub fn of(config: &Config) -> Self {
        if config.group.is_some() { Self::People } else { Self::Scripts }
    }
}

impl OpenOutage {
    /// Takes the alarm as this pass has found it. Returns it if it says something new.
    fn update(&mut self, world: &World<'_>, mut alarm: Occurrence) -> Option<Occurrence> {
        if alarm.kind == EventKind::NodeFailed && world.lacks_quorum() && self.process_before_cut.is_none() {
            self.process_before_cut = process_of(world, &alarm.node);
        }

        // The first cause is kept, with three exceptions: more handlers may fail, a web server may fail after its
        // picored, and a server may turn up at another address.
        let is_news = !self.alarm.agrees_with(&alarm);
        let is_explained = self.alarm.why() == NOT_REACHABLE && alarm.why() != ONLY_PICORED_FAILED;
        let cause_may_change =
            !alarm.key().is_empty() || is_explained || self.alarm.why() == ONLY_PICORED_FAILED;
        if is_news || cause_may_change {
            self.carry_over_to(&mut alarm);
            self.alarm = alarm;
        } else {
            self.alarm.incarnation = alarm.incarnation;
            self.alarm.addrs = alarm.addrs;
        }

        if is_news { Some(self.alarm.clone()) } else { None }
    }

    /// Copies this outage's start and original cause to its next alarm.
    fn carry_over_to(&self, alarm: &mut Occurrence) {
        // So far the servers have answered, only without the text that the check expects, so visitors may have been served.
        // The new alarm therefore keeps its own start.
        if self.alarm.is_missing_text() && !alarm.is_missing_text() {
            return;
        }

        let is_planned = alarm.is_planned();
        let (Some(old), Some(new)) = (&self.alarm.outage, &mut alarm.outage) else { return };

        // A real failure keeps its start, and its cause is remembered during a maintenance. Without one, the outage was
        // planned so far, and a node that still counts as failed has overstayed its maintenance.
        if let Some(fault) = self.alarm.fault() {
            new.since = old.since;
            if is_planned {
                new.fault = fault.into();
            }
        } else if alarm.kind == EventKind::NodeFailed {
            new.since = old.since;
            new.why = one_line(&format!("not back in time; {}", old.why));
        }
    }

    /// Gives `recovery` the cause and the times of this outage.
    fn close(self, world: &World<'_>, mut recovery: Occurrence) -> Occurrence {
        let Self { alarm, process_before_cut } = self;

        if recovery.kind == EventKind::NodeLeft {
            recovery.incarnation = recovery.incarnation.max(alarm.incarnation);
        }
        if recovery.has_subject_of(&alarm) {
            let was_cut =
                process_before_cut.is_some() && process_before_cut == process_of(world, &alarm.node);
            recovery.outage = alarm.ended(world.unix_now).map(|outage| Outage { was_cut, ..outage });
        }
        recovery
    }
}

impl LocalState {
    fn is_about(&self, topic: EventKind, app: Option<&str>) -> bool {
        self.kind.topic() == topic && self.app.as_deref() == app
    }
}

/// The tag `t.start` of `node`, which identifies its process.
fn process_of(world: &World<'_>, node: &str) -> Option<Box<str>> {
    Some(world.member(node)?.tags().get(Name::Start).unwrap_or_default().into())
}

//! What is wrong now, as this node sees it. Each pass compares the members with the outages that were going on, and the
//! differences are the events.

use core::time::Duration;

use super::causes::{Causes, key_of_handlers, with_certificate};
use super::publication::Publication;
use crate::check::AppState;
use crate::check::cause::Cause;
use crate::delivery::inputs::event_kind::{EventKind, Role};
use crate::delivery::inputs::occurrence::{Occurrence, Outage, one_line};
use crate::delivery::inputs::world::{ONLY_PICORED_FAILED, World, why_failed};
use crate::delivery::runs::context::Turn;
use crate::limits::OUTAGES_MAX;
use crate::membership::{Knowledge, Member, State};
use crate::safety::Reason;
use crate::tags::{Name, to_text};
use crate::view;

/// How long a failed member's maintenance counts if its tags do not say when it ends.
const MAINT_ASSUMED: Duration = Duration::from_secs(24 * 3_600);

#[derive(Default)]
pub struct Outages {
    open: Vec<Open>,
    /// The latest finding about each of this node's own subjects.
    own: Vec<Own>,
}

struct Open {
    alarm: Occurrence,
    /// The tag `t.start` that a failed member had, once this node has been without a quorum during the outage.
    missed_start: Option<Box<str>>,
}

struct Own {
    kind: EventKind,
    app: Option<Box<str>>,
    why: Box<str>,
    key: Box<str>,
}

/// An `m.NODE` tag: its node, its apps, and the member that has it.
type Withdrawal<'a> = (&'a str, &'a str, &'a Member);

impl Outages {
    /// Notes the state of one of this node's own subjects. Without a `key`, the first cause stays.
    pub fn set_own(&mut self, kind: EventKind, app: Option<&str>, why: &str, key: &str) {
        let is_same = |own: &Own| own.kind.topic() == kind.topic() && own.app.as_deref() == app;
        if !self.own.iter().any(|own| is_same(own) && own.kind == kind) || !key.is_empty() {
            self.own.retain(|own| !is_same(own));
            self.own.push(Own { kind, app: app.map(Into::into), why: one_line(why), key: key.into() });
        }
    }

    /// Brings the outages up to date. Returns an event for each change.
    pub fn review(&mut self, turn: &mut Turn<'_>, publication: Publication<'_>) -> Vec<Occurrence> {
        let world = turn.world;
        self.own.retain(|own| own.app.as_deref().is_none_or(|app| world.app(app).is_some()));
        let mut events = self.close(world);
        let mut withdrawals = None;
        let mut review = |this: &mut Self, member, topic, app: Option<&str>| {
            if let Some(kind) = this.state_of(world, member, topic, app)
                && matches!(kind.role(), Role::Alarm(_))
            {
                let withdrawals = withdrawals.get_or_insert_with(|| all_withdrawals(world));
                let alarm = this.alarm(turn, publication, withdrawals, member, kind, app);
                events.extend(this.open(world, member, alarm));
            }
        };
        for &member in world.members {
            review(self, member, EventKind::NodeFailed, None);
            review(self, member, EventKind::RetestFailing, None);
            for (app, _) in member.tags().each(Name::App) {
                review(self, member, EventKind::AppDown, Some(app));
            }
            for (app, _) in member.tags().each(Name::Certificate) {
                review(self, member, EventKind::CertificateExpiring, Some(app));
            }
        }
        for index in 0..self.own.len() {
            let topic = self.own[index].kind.topic();
            let app = self.own[index].app.clone();
            world.member(world.node).into_iter().for_each(|me| review(self, me, topic, app.as_deref()));
        }
        events
    }

    /// The event that describes a subject now. `None` if this node cannot tell.
    fn state_of(
        &self,
        world: &World<'_>,
        member: &Member,
        topic: EventKind,
        app: Option<&str>,
    ) -> Option<EventKind> {
        let tag = app.map(|app| member.tags().get(Name::App(app)));
        match member.state {
            State::Left => (*member.name != *world.node).then_some(EventKind::NodeLeft),
            State::Dead => (topic == EventKind::NodeFailed).then_some(topic),
            _ if !member.heard => None,
            _ if topic == EventKind::NodeFailed => Some(EventKind::NodeJoined),
            _ if member.knowledge() != Knowledge::Current => None,
            _ if topic == EventKind::RetestFailing => {
                Some(member.tags().each(Name::Retest).next().map_or(EventKind::RetestRecovered, |_| topic))
            }
            _ if tag == Some(None) => Some(EventKind::AppRemoved),
            _ if topic == EventKind::CertificateExpiring => self.state_of_certificate(world, member, app?),
            _ if topic == EventKind::AppDown => match view::parse_state(tag??)?.0 {
                AppState::Up => Some(EventKind::AppUp),
                AppState::Down => Some(EventKind::AppDown),
                AppState::Maint => Some(EventKind::AppMaint),
                AppState::Unknown => None,
            },
            _ if *member.name != *world.node => None,
            _ => Some(self.own(topic, app)?.kind),
        }
    }

    /// The alarm may speak for other servers, so it lasts while any of them has the certificate. An app that is not up
    /// may not have seen its certificate since a restart.
    fn state_of_certificate(&self, world: &World<'_>, member: &Member, app: &str) -> Option<EventKind> {
        let kind = EventKind::CertificateExpiring;
        let alarms = self.iter().filter(|it| it.kind == kind && it.node == member.name);
        let mut own = alarms.filter(|it| it.app.as_deref() == Some(app));
        let is_in_use = |alarm: &Occurrence| !with_certificate(world, app, alarm.key()).is_empty();
        if member.tags().has(Name::Certificate(app)) || own.any(is_in_use) {
            return Some(kind);
        }
        (member.tags().get(Name::App(app)) == Some(AppState::Up.as_str()))
            .then_some(EventKind::CertificateRenewed)
    }

    fn own(&self, topic: EventKind, app: Option<&str>) -> Option<&Own> {
        self.own.iter().find(|own| own.kind.topic() == topic && own.app.as_deref() == app)
    }

    /// What is true now about the subject of `about`: its alarm, or the event that ends one. `None` if this node cannot
    /// tell.
    pub fn current(&self, world: &World<'_>, about: &Occurrence) -> Option<Occurrence> {
        let Some(member) = world.member(&about.node) else {
            // This node may just not have heard of it yet. The incarnation 0 lets any word of another node go first.
            let left = Occurrence::about(EventKind::NodeLeft, about.node.clone(), None, about.addrs.clone());
            return Some(left);
        };
        let kind = self.state_of(world, member, about.kind.topic(), about.app.as_deref())?;
        match kind.role() {
            Role::Alarm(_) => self.iter().find(|alarm| alarm.has_subject_of(about)).cloned(),
            _ if kind.is_about_app() => Some(Occurrence::new(kind, member, about.app.as_deref())),
            _ => Some(Occurrence::new(kind, member, None)),
        }
    }

    /// Removes the outages that are over, and returns their recoveries.
    fn close(&mut self, world: &World<'_>) -> Vec<Occurrence> {
        let mut events: Vec<Occurrence> = Vec::new();
        let mut index = 0;
        while let Some(open) = self.open.get(index) {
            let Some(mut event) = self.current(world, &open.alarm).filter(|it| !it.is_alarm()) else {
                index += 1;
                continue;
            };
            let Open { alarm, missed_start } = self.open.remove(index);
            let was_cut = missed_start.is_some() && missed_start == world.member(&alarm.node).map(start_of);
            if event.kind == EventKind::NodeLeft {
                event.incarnation = event.incarnation.max(alarm.incarnation);
            }
            if event.has_subject_of(&alarm) {
                event.outage = alarm.ended(world.unix_now).map(|outage| Outage { was_cut, ..outage });
            }
            // One `node-left` ends several outages.
            match events.iter_mut().find(|it| it.has_subject_of(&event)) {
                Some(first) if event.outage.is_some() => *first = event,
                Some(_) => {}
                None => events.push(event),
            }
        }
        events
    }

    /// Enters `alarm`. Returns it if it is new, or says something new.
    fn open(&mut self, world: &World<'_>, member: &Member, mut alarm: Occurrence) -> Option<Occurrence> {
        let has_room = self.open.len() < OUTAGES_MAX;
        let Some(open) = self.open.iter_mut().find(|open| open.alarm.has_subject_of(&alarm)) else {
            return has_room.then(|| self.add(alarm.clone())).map(|()| alarm);
        };
        if alarm.kind == EventKind::NodeFailed && world.may_act.as_ref().is_err_and(Reason::is_no_quorum) {
            open.missed_start.get_or_insert_with(|| start_of(member));
        }
        let is_news = !open.alarm.agrees_with(&alarm);
        if !is_news && alarm.key().is_empty() && open.alarm.why() != ONLY_PICORED_FAILED {
            open.alarm.incarnation = alarm.incarnation;
            open.alarm.addrs = alarm.addrs;
            return None;
        }
        // Later messages get the latest cause, also if the site has followed its picored.
        continue_outage(&open.alarm, &mut alarm);
        open.alarm = alarm.clone();
        is_news.then_some(alarm)
    }

    /// An alarm with its cause, as if its outage were new.
    fn alarm(
        &self,
        turn: &mut Turn<'_>,
        publication: Publication<'_>,
        withdrawals: &[Withdrawal<'_>],
        member: &Member,
        kind: EventKind,
        app: Option<&str>,
    ) -> Occurrence {
        let world = turn.world;
        let (mut since, mut causes) = (world.unix_now, Causes::default());
        let (plan, why) = match (kind, app) {
            (EventKind::NodeFailed, _) => {
                since = since.saturating_sub(turn.now.since(member.since).as_secs());
                (plan_of_node(turn, withdrawals, member), why_failed(world.apps, &member.name).into())
            }
            (EventKind::RetestFailing, _) => {
                causes = Causes::of_dry_runs(world, member);
                (None, causes.text())
            }
            (EventKind::CertificateExpiring, Some(app)) => {
                causes =
                    Causes::of_certificate(member.tags().get(Name::Certificate(app)).unwrap_or_default());
                (None, causes.text())
            }
            (EventKind::AppMaint, Some(app)) => (Some(maintenance(cause(world, member, app))), String::new()),
            (EventKind::AppDown, Some(app)) => {
                let state = member.tags().get(Name::App(app)).and_then(view::parse_state);
                let why = match state {
                    Some((_, true)) => Some("forced down".into()),
                    _ => cause(world, member, app),
                };
                (withdrawn(withdrawals, member, app), why.unwrap_or("its checks fail".into()))
            }
            _ => {
                causes.key = key_of_handlers(publication, self.own(kind, app).map_or("", |own| &own.key));
                let plan = (kind == EventKind::NoQuorum).then(|| self.plan_of_quorum()).flatten();
                (plan, self.own(kind, app).map(|own| own.why.to_string()).unwrap_or_default())
            }
        };
        let is_planned = plan.is_some();
        let (why, key) = (one_line(&plan.unwrap_or(why)), one_line(&causes.key));
        let outage = Outage { why, key, since, is_planned, ..Outage::default() };
        Occurrence { outage: Some(outage), ..Occurrence::new(kind, member, app) }
    }

    /// The quorum is missing by plan if all failed members are. That holds until it is back, a moment after them.
    fn plan_of_quorum(&self) -> Option<String> {
        let of_kind = |kind| self.iter().filter(move |alarm| alarm.kind == kind);
        let mut failed = of_kind(EventKind::NodeFailed);
        let plan = match failed.next() {
            Some(first) if first.is_planned() => Some(format!("{} is off: {}", first.node, first.why())),
            Some(_) => None,
            None => of_kind(EventKind::NoQuorum).find(|it| it.is_planned()).map(|it| it.why().into()),
        };
        if failed.all(Occurrence::is_planned) { plan } else { None }
    }

    pub fn add(&mut self, alarm: Occurrence) {
        if self.open.len() < OUTAGES_MAX {
            self.open.push(Open { alarm, missed_start: None });
        }
    }

    /// Forgets the outages, because no pass keeps them up to date without an `event` handler.
    pub fn clear(&mut self) {
        self.open.clear();
    }

    pub fn iter(&self) -> impl Iterator<Item = &Occurrence> {
        self.open.iter().map(|open| &open.alarm)
    }
}

/// Carries the start and the cause of an outage over to its next alarm.
fn continue_outage(before: &Occurrence, alarm: &mut Occurrence) {
    let is_planned = alarm.is_planned();
    let Some(old) = &before.outage else { return };
    let Some(new) = &mut alarm.outage else { return };
    match before.fault() {
        Some(fault) => new.fault = if is_planned { fault } else { "" }.into(),
        None if alarm.kind == EventKind::NodeFailed => {
            new.why = one_line(&format!("not back in time; {}", old.why));
        }
        None => return,
    }
    new.since = old.since;
}

/// Why a failed member is expected to be off, if it is.
fn plan_of_node(turn: &mut Turn<'_>, withdrawals: &[Withdrawal<'_>], member: &Member) -> Option<String> {
    let world = turn.world;
    let tags = member.tags();
    let end = [Name::MaintEnd, Name::Until].into_iter().find_map(|name| tags.get(name)?.parse::<u64>().ok());
    let left = end.map(|end| Duration::from_secs(end.saturating_sub(world.unix_now)));
    let mut lasts = || !turn.has_reached(left.map_or(member.since + MAINT_ASSUMED, |left| turn.now + left));
    let is_maint = |value| matches!(view::parse_state(value), Some((AppState::Maint, _)));
    let reason = |(app, value)| is_maint(value).then(|| cause(world, member, app)).flatten();
    if tags.has(Name::Until) && lasts() {
        let reason = tags.each(Name::App).find_map(reason);
        return Some(reason.map_or("it is its turn to reboot".into(), |reason| maintenance(Some(reason))));
    }
    let mut plan = withdrawn(withdrawals, member, "*");
    for (app, value) in tags.each(Name::App) {
        let own = (is_maint(value) && lasts()).then(|| maintenance(cause(world, member, app)));
        plan = Some(withdrawn(withdrawals, member, app).or(own)?);
    }
    plan
}

/// The maintenance that another node has set for `app` on `member`.
fn withdrawn(withdrawals: &[Withdrawal<'_>], member: &Member, app: &str) -> Option<String> {
    let is_it = |(node, apps, _): &&Withdrawal<'_>| **node == *member.name && view::lists_app(apps, app);
    let (node, _, holder) = withdrawals.iter().find(is_it)?;
    Some(maintenance(holder.tags().get(Name::MaintWhy(node)).map(to_text)))
}

fn all_withdrawals<'a>(world: &World<'a>) -> Vec<Withdrawal<'a>> {
    let holders = world.members.iter().filter(|member| member.state.is_running());
    holders.flat_map(|&it| it.tags().each(Name::Maint).map(move |(node, apps)| (node, apps, it))).collect()
}

fn maintenance(reason: Option<String>) -> String {
    reason.map_or("maintenance".into(), |reason| Cause::Maintenance { reason: &reason }.to_string())
}

/// Why `app` is down or in maintenance on `member`. The tag may lack room, so this node's own cause is not read from it.
fn cause(world: &World<'_>, member: &Member, app: &str) -> Option<String> {
    match *member.name == *world.node {
        true => world.app(app)?.cause.clone(),
        false => member.tags().get(Name::Why(app)).map(to_text),
    }
}

fn start_of(member: &Member) -> Box<str> {
    member.tags().get(Name::Start).unwrap_or_default().into()
}

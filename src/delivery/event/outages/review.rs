//! Compares the cluster with the open outages in each pass. The differences are the events.
//!
//! First the outages that are over are closed, and each gives a *recovery*, such as `app-up`. Then every *subject* is
//! looked at: each member, each of its apps, this node's own states, and each site. One that is in trouble gives an
//! *alarm*, such as `app-down`, unless its outage is already open. A *topic* is the usual alarm of a subject, and
//! stands for all of its events.

use super::maintenance::Maintenance;
use super::{Audience, Outages, ReviewInProgress};
use crate::delivery::event::publication::Publication;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::World;
use crate::delivery::runs::context::Pass;
use crate::membership::Member;
use crate::tags::Name;

impl Outages {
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
}

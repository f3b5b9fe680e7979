//! Compares the cluster with the open outages in each pass. The differences are the events.
//!
//! First the outages that are over are closed, and each gives a *recovery*, such as `app-up`. Then every *subject* is
//! looked at: each member, each of its apps, this node's own states, and each site. One that is in trouble gives an
//! *alarm*, such as `app-down`, unless its outage is already open. A *topic* says which aspect of a member is looked
//! at, and is named by its usual alarm, such as `AppDown` or `DiskFailing`.

use super::maintenance::Maintenance;
use super::{Audience, Outages, ReviewInProgress};
use crate::delivery::event::publication::Publication;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::spares;
use crate::delivery::inputs::world::World;
use crate::delivery::runs::context::Pass;
use crate::membership::Member;
use crate::tags::Name;

impl Outages {
    /// Brings the outages up to date, and returns the events for the handlers. `news` are events that the agent has
    /// reported since the last pass, such as a node that has joined. They come first in the result, followed by the
    /// recoveries and the alarms.
    pub fn review(
        &mut self,
        pass: &mut Pass<'_>,
        publication: Publication<'_>,
        news: &[Occurrence],
    ) -> Vec<Occurrence> {
        let world = pass.world;
        self.local.forget_removed_apps(world);

        // Only the handlers with `group`, which write to people, treat turns specially.
        if self.audience == Audience::People {
            self.review_turns(pass);
        }

        // If one of the `news` ends an outage, it is dropped. `close_ended` reports the same, together with the
        // outage's cause and times.
        let mut events = news.to_vec();
        events.retain(|event| !self.iter().any(|alarm| event.replaces(alarm)));
        events.extend(self.close_ended(world));

        // Look for new alarms.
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
            if let Some(alarm) = self.review_spares(world, app) {
                review.events.push(alarm);
            }
        }
        review.events
    }

    /// Updates the state of the turns, and `quorum_due`: the time until which another server's reboot excuses a missing
    /// quorum.
    fn review_turns(&mut self, pass: &mut Pass<'_>) {
        self.turns.update(pass);

        // The quorum returns a moment after the rebooted server, whose turn may be over by then. So a deadline that is
        // set stays until the quorum is back or the time is up.
        let lacks_quorum = self.local.alarm(EventKind::NoQuorum, None).is_some();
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

            // A node that leaves ends all its outages, and each gives the same `node-left`. Keep one, preferably the
            // one that describes the node's own outage.
            match recoveries.iter_mut().find(|other| other.has_subject_of(&recovery)) {
                Some(other) if recovery.outage.is_some() => *other = recovery,
                Some(_) => {}
                None => recoveries.push(recovery),
            }
        }
        recoveries
    }

    /// Looks for alarms about the subjects that a member's gossip shows. `RetestFailing` is about its handlers'
    /// periodic dry runs.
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

    /// Looks for alarms about the subjects that only this node knows, such as its quorum.
    fn review_local_states(&mut self, review: &mut ReviewInProgress<'_, '_>, me: &Member) {
        for index in 0..self.local.alarms.len() {
            let topic = self.local.alarms[index].kind.topic();
            let app = self.local.alarms[index].app.clone();
            self.review_subject(review, me, topic, app.as_deref());
        }
    }

    /// If the subject is in trouble, opens or updates its outage. An alarm that says something new is added to the
    /// events.
    fn review_subject(
        &mut self,
        review: &mut ReviewInProgress<'_, '_>,
        member: &Member,
        topic: EventKind,
        app: Option<&str>,
    ) {
        let world = review.pass.world;
        let Some(kind) = self.state_of(world, member, topic, app) else { return };

        if kind.is_alarm() && !self.ignores_as_spare(world, member, topic, app) {
            let outage = Some(self.describe(review, member, kind, app));
            let alarm = Occurrence { outage, ..Occurrence::new(kind, member, app) };
            if let Some(new_alarm) = self.raise(world, alarm) {
                review.events.push(new_alarm);
            }
        }
    }

    /// Whether the subject gets no outage, because the server is only a spare. An outage that is open already is
    /// still kept up to date.
    fn ignores_as_spare(
        &self,
        world: &World<'_>,
        member: &Member,
        topic: EventKind,
        app: Option<&str>,
    ) -> bool {
        let mut of_member = self.iter().filter(|alarm| alarm.node == member.name);
        self.audience == Audience::People
            && spares::is_needless(world.apps, topic, &member.name, app)
            && !of_member.any(|alarm| alarm.kind.topic() == topic && alarm.app.as_deref() == app)
    }
}

//! What is wrong now, as this node sees it: the list of open outages.
//!
//! An outage has a *subject*, such as a node, an app on a node, or a site. It opens with an *alarm*, such as
//! `app-down`, and closes with a *recovery*, such as `app-up`. A *topic* groups the kinds of events about one subject,
//! and is named by its usual alarm: `app-down`, `app-maint` and `app-up` all have the topic `app-down`. Most subjects
//! are read from the members' tags. The *local* ones, which only this node knows, come from the agent.
//!
//! | File | Job |
//! | --- | --- |
//! | `review` | Brings the list up to date in each pass, and returns the changes as events. |
//! | `states`, `sites`, `local` | The current state of a subject. |
//! | `description`, `causes` | The cause of an outage. A cause may have a *key*, and a new key repeats the alarm. |
//! | `maintenance`, `turns` | Whether an outage is *planned*, because an operator has caused it. |
//! | `open_outage` | What an outage remembers until its recovery. |

mod causes;
mod description;
mod local;
mod maintenance;
mod open_outage;
mod review;
mod sites;
mod states;
mod turns;

use super::publication::Publication;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::saved_event::SavedEvent;
use crate::delivery::inputs::world::World;
use crate::delivery::runs::context::Pass;
use crate::limits::{APPS_MAX, OUTAGES_MAX};
use crate::time::Instant;
pub use causes::{Causes, with_certificate, without_count};
use local::LocalStates;
pub use maintenance::MAINT_ASSUMED;
use maintenance::Maintenance;
use open_outage::OpenOutage;
use turns::Turns;

/// The open outages, as one audience sees them.
#[derive(Clone, Default)]
pub struct Outages {
    pub audience: Audience,
    open: Vec<OpenOutage>,
    pub(super) local: LocalStates,
    /// The servers that have a turn. It is empty for [`Audience::Scripts`], which gets a turn as ordinary maintenance.
    turns: Turns,
    /// While another server reboots in its turn and this node lacks a quorum: when that server has to be back.
    /// `no-quorum` is not raised before then.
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

/// The input of one call of [`Outages::review`], and the events that it has found so far.
struct ReviewInProgress<'a, 'pass> {
    pass: &'a mut Pass<'pass>,
    /// What the handlers have published in DNS.
    publication: Publication<'a>,
    maintenance: Maintenance<'a>,
    events: Vec<Occurrence>,
}

impl Outages {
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

    /// The open alarms, for the state file.
    pub fn saved(&self) -> Vec<SavedEvent> {
        // The zeros are the time at which an event was queued and its number of attempts, which an outage does not
        // have.
        self.iter().map(|alarm| SavedEvent::new(alarm, 0, 0)).collect()
    }

    pub fn restore(&mut self, saved: &[SavedEvent]) {
        for alarm in saved.iter().cloned().filter_map(SavedEvent::occurrence) {
            self.add(alarm);
        }
    }

    /// A copy of the outages for another audience. Scripts do not get the state of the turns.
    pub fn clone_for(&self, audience: Audience) -> Self {
        let clone = Self { audience, ..self.clone() };
        match audience {
            Audience::People => clone,
            Audience::Scripts => Self { turns: Turns::default(), quorum_due: None, ..clone },
        }
    }

    fn add(&mut self, alarm: Occurrence) {
        if self.has_room_for(&alarm) {
            self.open.push(OpenOutage::new(alarm));
        }
    }

    /// Whether another outage can be opened. The limit is higher for the outage of a site, so that the outages of many
    /// servers cannot crowd it out. Each site can have two: one about its visitors, and one about its spares.
    fn has_room_for(&self, alarm: &Occurrence) -> bool {
        let reserve = if alarm.kind.is_about_site() { 2 * APPS_MAX } else { 0 };
        self.open.len() < OUTAGES_MAX + reserve
    }

    /// Forgets the outages. This is for a configuration without `event` handlers, in which nothing would keep them up
    /// to date.
    pub fn clear(&mut self) {
        self.open.clear();
    }

    /// Forgets the outages of servers that have become spares, such as a failed one that another has replaced in DNS.
    /// An outage stays if `is_reported` says that people have heard of it.
    pub fn forget_spares(&mut self, world: &World<'_>, is_reported: &dyn Fn(&Occurrence) -> bool) {
        if self.audience == Audience::People {
            self.open.retain(|outage| !outage.alarm.is_about_spare(world.apps) || is_reported(&outage.alarm));
        }
    }

    /// The alarms of the open outages.
    pub fn iter(&self) -> impl Iterator<Item = &Occurrence> {
        self.open.iter().map(|outage| &outage.alarm)
    }

    pub fn of_kind(&self, kind: EventKind) -> impl Iterator<Item = &Occurrence> {
        self.iter().filter(move |alarm| alarm.kind == kind)
    }

    /// The open alarm that has the same subject as the event `subject`.
    pub fn alarm_about(&self, subject: &Occurrence) -> Option<&Occurrence> {
        self.iter().find(|alarm| alarm.has_subject_of(subject))
    }

    /// Whether `node` has a planned outage.
    pub fn is_in_maintenance(&self, node: &str) -> bool {
        self.iter().any(|alarm| *alarm.node == *node && alarm.is_planned())
    }

    /// Whether there is no outage, and no turn that could still fail.
    pub fn is_all_well(&self) -> bool {
        self.open.is_empty() && self.turns.is_empty()
    }
}

impl Audience {
    pub fn of(config: &Config) -> Self {
        if config.group.is_some() { Self::People } else { Self::Scripts }
    }
}

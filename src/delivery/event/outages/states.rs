//! Reads the state of a subject from the members' tags. A state is the kind of event that would announce it, or `None`
//! if this node cannot tell.
//!
//! A *subject* is what an alarm is about, such as a node or an app on a node. For `web` on par1, the state is `AppUp`,
//! `AppDown` or `AppMaint`. `None` neither begins nor ends an outage. `None` is also returned for a server and its apps
//! while the server's turn goes well, so that a turn raises no alarm.

use super::Outages;
use super::causes::with_certificate;
use super::turns::TurnProgress;
use crate::check::AppState;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::World;
use crate::membership::{Knowledge, Member, State};
use crate::tags::Name;
use crate::view;

impl Outages {
    /// What is true now about the subject of the event `subject`: its open alarm, or the event that ends an alarm.
    /// `None` if this node cannot tell.
    pub fn current(&self, world: &World<'_>, subject: &Occurrence) -> Option<Occurrence> {
        if subject.kind.is_about_site() {
            return self.current_of_site(world, subject);
        }

        let Some(member) = world.member(&subject.node) else {
            // An unknown member counts as having left, although this node may just not have heard of it yet.
            // `Occurrence::about` gives the event the incarnation 0, the lowest version number of a member's gossip.
            // Any alert that another node has sent about the member therefore counts as newer, and this node does not
            // contradict it at once.
            return Some(Occurrence::about(
                EventKind::NodeLeft,
                subject.node.clone(),
                None,
                subject.addrs.clone(),
            ));
        };

        let kind = self.state_of(world, member, subject.kind.topic(), subject.app.as_deref())?;
        if kind.is_alarm() {
            return self.alarm_about(subject).cloned();
        }
        let app = if kind.is_about_app() { subject.app.as_deref() } else { None };
        Some(Occurrence::new(kind, member, app))
    }

    /// The state of one subject of `member`. `topic` names the subject by its usual alarm, such as `AppDown`.
    pub(super) fn state_of(
        &self,
        world: &World<'_>,
        member: &Member,
        topic: EventKind,
        app: Option<&str>,
    ) -> Option<EventKind> {
        let progress = self.turns.progress(member, app);
        if progress == Some(TurnProgress::GoesWell) && (app.is_some() || topic == EventKind::NodeFailed) {
            return None;
        }

        let node_state = state_of_node(world, member)?;
        if topic == EventKind::NodeFailed || node_state == EventKind::NodeLeft {
            return Some(node_state);
        }
        // The other subjects are read from tags, which only count while they are current.
        if node_state == EventKind::NodeFailed || member.knowledge() != Knowledge::Current {
            return None;
        }
        if app.is_some_and(|app| !member.tags().has(Name::App(app))) {
            return Some(EventKind::AppRemoved);
        }

        match topic {
            // Another server is rebooting in its turn, and the quorum is expected back with it.
            EventKind::NoQuorum if self.quorum_due.is_some() => None,
            // The turn has failed or is overdue.
            EventKind::AppDown if progress.is_some() => Some(EventKind::AppDown),
            EventKind::AppDown => state_of_app(member, app?),
            EventKind::CertificateExpiring => self.state_of_certificate(world, member, app?),
            // The periodic dry runs of the handlers with the setting `retest`.
            EventKind::RetestFailing => Some(state_of_dry_runs(member)),
            EventKind::PacketLoss if member.tags().has(Name::PacketLoss) => Some(EventKind::PacketLoss),
            EventKind::PacketLoss => Some(EventKind::PacketLossOver),
            EventKind::DiskFailing if member.tags().has(Name::Disk) => Some(EventKind::DiskFailing),
            EventKind::DiskFailing => Some(EventKind::DiskRecovered),
            // The remaining subjects are local: only the node itself knows their state.
            _ if *member.name == *world.node => self.local.state(topic, app),
            _ => None,
        }
    }

    /// The state of the certificate that `member` has for `app`. The member has a tag for it only while it is about to
    /// expire.
    fn state_of_certificate(&self, world: &World<'_>, member: &Member, app: &str) -> Option<EventKind> {
        // One alarm covers all servers that share a certificate. So it lasts while any of them still has the
        // certificate, which is identified by its expiry time, the alarm's key.
        let mut alarms = self.of_kind(EventKind::CertificateExpiring);
        let alarm = alarms.find(|alarm| alarm.node == member.name && alarm.app.as_deref() == Some(app));
        let is_in_use = alarm.is_some_and(|alarm| !with_certificate(world, app, alarm.key()).is_empty());
        if is_in_use || member.tags().has(Name::Certificate(app)) {
            return Some(EventKind::CertificateExpiring);
        }

        // The tag is absent. That only proves a renewal if the app is up. Otherwise the node may not have seen the
        // certificate since its restart.
        let is_up = member.tags().get(Name::App(app)) == Some(AppState::Up.as_str());
        if is_up { Some(EventKind::CertificateRenewed) } else { None }
    }
}

/// `None` for this node's own leave, and for a member that has not been heard of since this process started.
fn state_of_node(world: &World<'_>, member: &Member) -> Option<EventKind> {
    match member.state {
        State::Left if *member.name == *world.node => None,
        State::Left => Some(EventKind::NodeLeft),
        State::Dead => Some(EventKind::NodeFailed),
        _ if member.heard => Some(EventKind::NodeJoined),
        _ => None,
    }
}

fn state_of_app(member: &Member, app: &str) -> Option<EventKind> {
    let (state, _) = view::parse_state(member.tags().get(Name::App(app))?)?;
    match state {
        AppState::Up => Some(EventKind::AppUp),
        AppState::Down => Some(EventKind::AppDown),
        AppState::Maint => Some(EventKind::AppMaint),
        AppState::Unknown => None,
    }
}

fn state_of_dry_runs(member: &Member) -> EventKind {
    match member.tags().each(Name::Retest).next() {
        Some(_) => EventKind::RetestFailing,
        None => EventKind::RetestRecovered,
    }
}

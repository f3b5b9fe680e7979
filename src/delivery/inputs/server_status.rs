//! What reports say about one server of a site. `status`, `why`, the alerts and the history all read this value.
//!
//! It is made after the safety rules have chosen the desired set, so it can say that a hold keeps a server out. The rules
//! read [`Instance::verdict`], which is slow to change so that DNS stays steady. Reports show the state as it is now.
//!
//! A *spare* is a healthy server that only `publish_max` keeps out of DNS. A server is *barred* if its role, as a
//! primary or a standby, does not let it be published.

pub use super::standby_status::{StandIn, Vacancy, copy_age};
use super::world::AppDecision;
use crate::check::Strain;
use crate::check::attempt::Unexpected;
use crate::membership::State;
use crate::safety::ranking::site::SiteState;
use crate::safety::ranking::tags::HeldOut;
use crate::safety::ranking::{Instance, Rank, Untried, Verdict};

/// What reports say about one server of a site.
#[derive(Clone, Copy, Debug)]
pub struct ServerStatus<'a> {
    pub verdict: Verdict,
    pub cause: VerdictCause<'a>,
    pub contact: Contact,
    pub placement: Placement,
    /// Set if the server has failed several checks lately, and has passed others.
    pub strain: Option<Strain>,
    /// The server announces itself as up, no other node has found a fault, and it is not barred. A hold or
    /// `publish_max` may still keep it out of DNS.
    pub is_fit: bool,
    /// The server is fit, or may be in DNS although its checks have no result.
    pub may_serve: bool,
    /// The server has no verdict yet, and its last check has failed.
    pub fails_to_start: bool,
    /// The server's own node does not check it, and its public address has not answered a probe.
    pub has_failed_probe: bool,
}

/// What the verdict rests on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum VerdictCause<'a> {
    /// The server's own checks. Its node may announce what they have found.
    Checks,
    /// An operator's override has set the app's state.
    Forced,
    Maintenance,
    /// The server is in maintenance for its turn.
    Turn,
    /// An operator has put the server into maintenance with a command on another node, which is named here.
    WithdrawnBy(&'a str),
    /// No result of its checks is known.
    Untried(Untried),
    /// Its checks pass, but its node has been away.
    Absence,
}

/// Whether a server's picored can be reached.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Contact {
    /// The member is alive.
    Heard,
    Suspected,
    /// The server has not answered for so long that the deadtime rule applies.
    Silent,
    Failed,
    Left,
}

/// Whether the safety rules want a server in DNS. DNS itself may not have followed yet.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Placement {
    Published,
    /// The server stays published although it fails some requests, because the site needs it.
    Kept,
    Spare,
    /// The server's node has been away, and a hold still keeps the server out.
    Held,
    /// The server is not in the desired set, for any other reason.
    Out,
}

impl AppDecision {
    /// The status of one of the app's servers.
    pub fn status<'a>(&self, instance: &'a Instance) -> ServerStatus<'a> {
        let hold = self.holds.iter().find(|(node, _)| *node == instance.node).map(|(_, hold)| *hold);
        // `overall` has the decisions of all of the app's handlers together.
        let placement = if hold.is_some() {
            Placement::Held
        } else if self.overall.is_spare(&instance.node) {
            Placement::Spare
        } else if !self.overall.desired.as_ref().is_some_and(|set| instance.is_in(set)) {
            Placement::Out
        } else if instance.is_overloaded() {
            Placement::Kept
        } else {
            Placement::Published
        };

        ServerStatus {
            verdict: match hold {
                Some(HeldOut::JustBack) => Verdict::Recovered,
                Some(HeldOut::Flaps) => Verdict::Flapping,
                None => self.verdict_of(instance),
            },
            cause: if hold.is_some() { VerdictCause::Absence } else { cause_of(instance) },
            contact: contact_with(instance),
            placement,
            strain: instance.strain(),
            is_fit: instance.is_good() && !instance.is_barred(),
            may_serve: !instance.is_barred()
                // Ranks are ordered from best to worst, so this accepts a server whose state is unknown, but none that
                // is known to fail.
                && (instance.is_good() || instance.verdict().rank() <= Rank::Unknown),
            fails_to_start: instance.fails_to_start(),
            has_failed_probe: self.has_answered(instance) == Some(false),
        }
    }

    /// Set if the site counts as down because its servers answer, but not as the check expects. Either their page is
    /// broken, or the check is out of date.
    pub fn unexpected(&self) -> Option<Unexpected> {
        let answering = self.instances.iter().filter(|server| server.answers_unexpectedly());
        let best = answering.map(|server| server.unexpected().unwrap_or(Unexpected::Text)).min();
        best.filter(|_| self.site == SiteState::Down)
    }

    /// Whether the alarm about the whole site makes one about this server needless: the site is overloaded, or it is
    /// down and this server only lacks the expected answer.
    pub fn explains_failure_of(&self, node: &str) -> bool {
        let is_mismatch = self.instance(node).is_some_and(Instance::answers_unexpectedly);
        self.site == SiteState::Overloaded || (self.site == SiteState::Down && is_mismatch)
    }

    pub fn statuses(&self) -> impl Iterator<Item = ServerStatus<'_>> {
        self.instances.iter().map(|instance| self.status(instance))
    }

    /// Whether the server's public endpoint has answered its last probe. `None` if there is no result.
    fn has_answered(&self, instance: &Instance) -> Option<bool> {
        self.endpoint_answers.iter().find(|(node, _)| *node == instance.node).map(|(_, answered)| *answered)
    }

    /// The verdict to report. If the server's own node cannot check it, the probe of its public endpoint decides.
    fn verdict_of(&self, instance: &Instance) -> Verdict {
        let verdict = instance.reported_verdict();
        // `may_still_serve` means that the server's node has failed or cannot start a check, while the app was not
        // known to be down.
        if !instance.may_still_serve() || instance.is_silent() {
            return verdict;
        }

        let is_probed = self.verified.iter().any(|probe| probe.node == instance.node);
        let has_answered = self.has_answered(instance);
        let is_picored_running = instance.member.is_running();
        match (has_answered, is_picored_running) {
            // The failed server has answered the probe, yet the ranking counts it as down: the answer only shows that
            // its port is open.
            (Some(true), false) if self.site == SiteState::Down && verdict == Verdict::Down => Verdict::Dead,
            // The app answers, although its node does not check it.
            (Some(true), _) => Verdict::Unchecked,
            (Some(false), true) => Verdict::Down,
            (None, true) => Verdict::Pending,
            // The failed server is being probed, and there is no result yet.
            (None, false) if is_probed => verdict,
            (_, false) => Verdict::Dead,
        }
    }
}

/// What the verdict of a server without a hold rests on.
fn cause_of(instance: &Instance) -> VerdictCause<'_> {
    match &instance.withdrawn_by {
        Some(node) => VerdictCause::WithdrawnBy(node),
        None if instance.in_maintenance() && instance.has_turn => VerdictCause::Turn,
        None if instance.in_maintenance() => VerdictCause::Maintenance,
        None if instance.forced => VerdictCause::Forced,
        None => instance.untried.map_or(VerdictCause::Checks, VerdictCause::Untried),
    }
}

fn contact_with(instance: &Instance) -> Contact {
    match instance.member {
        State::Left => Contact::Left,
        _ if instance.is_silent() => Contact::Silent,
        State::Dead => Contact::Failed,
        State::Suspect => Contact::Suspected,
        State::Alive => Contact::Heard,
    }
}

impl ServerStatus<'_> {
    /// Whether the server is in use although it has failed lately, and has not been found healthy since.
    pub fn is_unsteady(&self) -> bool {
        match self.placement {
            Placement::Kept => self.verdict != Verdict::Well,
            Placement::Published | Placement::Spare | Placement::Held => self.strain.is_some(),
            Placement::Out => false,
        }
    }

    /// Whether the server's node is still in contact, so that its last tags can be trusted.
    pub fn is_heard(&self) -> bool {
        matches!(self.contact, Contact::Heard | Contact::Suspected)
    }
}

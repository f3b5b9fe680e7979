//! The events that `event` and `serf` handlers can get.
//!
//! Most come in pairs: an *alarm* begins an outage, and a *recovery* ends it. Their *subject* is what they are about.

use crate::check::AppState;
use crate::encoding::names::names;

names! {
    /// The events of `event` handlers. A `match` on this type should list all variants instead of using `_`, so that
    /// the compiler shows every place that has to handle a new event. Where an alarm is followed by its recovery, one
    /// comment describes both.
    pub enum EventKind {
        AppUp = "app-up",
        AppDown = "app-down",
        AppMaint = "app-maint",
        NodeJoined = "node-joined",
        NodeFailed = "node-failed",
        NodeLeft = "node-left",
        /// A node has moved to another address.
        NodeAddress = "node-address",
        /// This node has regained its quorum, or has lost it.
        Quorum = "quorum",
        NoQuorum = "no-quorum",
        /// A `sync` or `picored1` handler works on no node, or gave up on this one. Or an `event` handler fails here.
        HandlerFailing = "handler-failing",
        /// Too few witnesses answer.
        WitnessFailing = "witness-failing",
        /// The observers cannot reach this node's public endpoint, or can again.
        AppUnreachable = "app-unreachable",
        AppReachable = "app-reachable",
        HandlerRecovered = "handler-recovered",
        WitnessRecovered = "witness-recovered",
        /// A node no longer has an app that had an alarm.
        AppRemoved = "app-removed",
        /// A node's dry runs of a handler with `retest` fail, or all pass again.
        RetestFailing = "retest-failing",
        RetestRecovered = "retest-recovered",
        /// An app's certificate should have been renewed by now. The recovery comes when no server has that certificate
        /// any more.
        CertificateExpiring = "certificate-expiring",
        CertificateRenewed = "certificate-renewed",
        /// This node's web server has no good certificate for one of an app's DNS names, or has one for all again.
        NameFailing = "name-failing",
        NameRecovered = "name-recovered",
        /// This node serves another version of a site than the other servers, or cannot tell which version it serves.
        /// Or that is over.
        CopyDiffers = "copy-differs",
        CopyRecovered = "copy-recovered",
        /// This node's hand-over of an app used to work and keeps failing, or that is over.
        HandOverFailing = "hand-over-failing",
        HandOverRecovered = "hand-over-recovered",
        /// This node is a read-only standby that does not refuse a test write, or that is over.
        StandbyWritable = "standby-writable",
        StandbyRecovered = "standby-recovered",
        /// This standby's copies of an app's data keep failing or lack something, or that is over.
        DataCopyFailing = "data-copy-failing",
        DataCopyRecovered = "data-copy-recovered",
        /// This node has set aside data with writes that the app's primary lacks. The recovery comes when the operator
        /// has deleted that data.
        WritesLost = "writes-lost",
        WritesRecovered = "writes-recovered",
        /// No server takes an app's writes until the operator promotes one, or that is over. Only one node raises these
        /// two.
        PrimaryFailing = "primary-failing",
        PrimaryRecovered = "primary-recovered",
        /// A node's link loses many packets, or no longer does.
        PacketLoss = "packet-loss",
        PacketLossOver = "packet-loss-over",
        /// A node cannot write its state file, as with a full disk, or can again.
        DiskFailing = "disk-failing",
        DiskRecovered = "disk-recovered",
        /// No server serves an app. The three events about a site name no node.
        SiteDown = "site-down",
        /// Servers that fail some requests stay published, because the others are no better.
        SiteOverloaded = "site-overloaded",
        SiteRecovered = "site-recovered",
        /// The servers' `nodes`, checks or alerts have differed for some time, or no longer do. One node raises them.
        SetupDiffers = "setup-differs",
        SetupRecovered = "setup-recovered",
        /// A published server would not relay a certificate authority's challenge to this server, so this server could
        /// not renew its certificates. Or that is over.
        RenewalFailing = "renewal-failing",
        RenewalRecovered = "renewal-recovered",
        /// A site in a large group has few healthy spare servers left, or that is over. These two name no node.
        SparesLow = "spares-low",
        SparesRecovered = "spares-recovered",
    }
}

/// What an event is about. Every node can see the `Any` subjects of all members in gossip. An `Own` subject is only known
/// to the node that it concerns, so only that node raises its events.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    AnyApp,
    AnyNode,
    OwnApp,
    OwnNode,
    Site,
}

/// An event's part in an outage.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The event begins an outage. The value is the usual alarm for its subject, such as `app-down` for `app-maint`.
    Alarm(EventKind),
    /// The event ends the outage of the given alarm.
    Recovery(EventKind),
    /// The event neither begins nor ends an outage.
    Neither,
}

impl EventKind {
    /// The table of all events: what each is about, the state that handlers see in `PICORED_STATE`, and its part in an
    /// outage. An alarm has the state `Up` if the server may still be serving, as with an expiring certificate.
    fn properties(self) -> (Subject, AppState, Role) {
        use AppState::{Down, Maint, Up};
        use Role::{Alarm, Neither, Recovery};
        use Subject::{AnyApp, AnyNode, OwnApp, OwnNode, Site};
        match self {
            Self::AppUp => (AnyApp, Up, Recovery(Self::AppDown)),
            Self::AppDown => (AnyApp, Down, Alarm(self)),
            Self::AppMaint => (AnyApp, Maint, Alarm(Self::AppDown)),
            Self::AppRemoved => (AnyApp, Down, Recovery(Self::AppDown)),
            Self::HandlerRecovered => (OwnNode, Up, Recovery(Self::HandlerFailing)),
            Self::WitnessRecovered => (OwnNode, Up, Recovery(Self::WitnessFailing)),
            Self::RetestFailing => (AnyNode, Down, Alarm(self)),
            Self::RetestRecovered => (AnyNode, Up, Recovery(Self::RetestFailing)),
            Self::CertificateExpiring => (AnyApp, Up, Alarm(self)),
            Self::CertificateRenewed => (AnyApp, Up, Recovery(Self::CertificateExpiring)),
            Self::NameFailing => (OwnApp, Up, Alarm(self)),
            Self::NameRecovered => (OwnApp, Up, Recovery(Self::NameFailing)),
            Self::CopyDiffers => (OwnApp, Up, Alarm(self)),
            Self::CopyRecovered => (OwnApp, Up, Recovery(Self::CopyDiffers)),
            Self::HandOverFailing => (OwnApp, Up, Alarm(self)),
            Self::HandOverRecovered => (OwnApp, Up, Recovery(Self::HandOverFailing)),
            Self::StandbyWritable => (OwnApp, Up, Alarm(self)),
            Self::StandbyRecovered => (OwnApp, Up, Recovery(Self::StandbyWritable)),
            Self::DataCopyFailing | Self::PrimaryFailing | Self::WritesLost => (OwnApp, Up, Alarm(self)),
            Self::WritesRecovered => (OwnApp, Up, Recovery(Self::WritesLost)),
            Self::DataCopyRecovered => (OwnApp, Up, Recovery(Self::DataCopyFailing)),
            Self::PrimaryRecovered => (OwnApp, Up, Recovery(Self::PrimaryFailing)),
            Self::SetupDiffers => (OwnNode, Up, Alarm(self)),
            Self::SetupRecovered => (OwnNode, Up, Recovery(Self::SetupDiffers)),
            Self::RenewalFailing => (OwnNode, Up, Alarm(self)),
            Self::RenewalRecovered => (OwnNode, Up, Recovery(Self::RenewalFailing)),
            Self::NodeJoined => (AnyNode, Up, Recovery(Self::NodeFailed)),
            Self::NodeFailed => (AnyNode, Down, Alarm(self)),
            Self::NodeLeft => (AnyNode, Down, Recovery(Self::NodeFailed)),
            Self::NodeAddress => (AnyNode, Down, Neither),
            Self::Quorum => (OwnNode, Up, Recovery(Self::NoQuorum)),
            Self::NoQuorum | Self::HandlerFailing | Self::WitnessFailing => (OwnNode, Down, Alarm(self)),
            Self::AppUnreachable => (OwnApp, Down, Alarm(self)),
            Self::AppReachable => (OwnApp, Up, Recovery(Self::AppUnreachable)),
            Self::PacketLoss => (AnyNode, Up, Alarm(self)),
            Self::PacketLossOver => (AnyNode, Up, Recovery(Self::PacketLoss)),
            Self::DiskFailing => (AnyNode, Up, Alarm(self)),
            Self::DiskRecovered => (AnyNode, Up, Recovery(Self::DiskFailing)),
            Self::SiteDown => (Site, Down, Alarm(self)),
            Self::SiteOverloaded => (Site, Up, Alarm(Self::SiteDown)),
            Self::SiteRecovered => (Site, Up, Recovery(Self::SiteDown)),
            Self::SparesLow => (Site, Up, Alarm(self)),
            Self::SparesRecovered => (Site, Up, Recovery(Self::SparesLow)),
        }
    }

    pub fn is_about_app(self) -> bool {
        matches!(self.properties().0, Subject::AnyApp | Subject::OwnApp | Subject::Site)
    }

    pub fn is_about_site(self) -> bool {
        self.properties().0 == Subject::Site
    }

    /// Whether the event says that a whole site is down or overloaded, or has recovered from that.
    pub fn is_about_site_outage(self) -> bool {
        self.topic() == Self::SiteDown
    }

    /// Whether the event is only raised by the node that it is about.
    pub fn is_local(self) -> bool {
        matches!(self.properties().0, Subject::OwnApp | Subject::OwnNode)
    }

    /// The state that handlers see with the event.
    pub fn state(self) -> AppState {
        self.properties().1
    }

    pub fn role(self) -> Role {
        self.properties().2
    }

    pub fn is_alarm(self) -> bool {
        matches!(self.role(), Role::Alarm(_))
    }

    /// The usual alarm of the event's subject. All events about one subject have the same topic: for `app-up`,
    /// `app-down` and `app-maint`, it is `app-down`.
    pub fn topic(self) -> Self {
        match self.role() {
            Role::Alarm(topic) | Role::Recovery(topic) => topic,
            Role::Neither => self,
        }
    }

    /// The closest event that Serf has.
    pub fn for_serf(self) -> MemberEvent {
        match self {
            Self::NodeJoined => MemberEvent::Join,
            Self::NodeFailed => MemberEvent::Failed,
            Self::NodeLeft => MemberEvent::Leave,
            Self::NodeAddress
            | Self::AppUp
            | Self::AppDown
            | Self::AppMaint
            | Self::Quorum
            | Self::NoQuorum
            | Self::HandlerFailing
            | Self::WitnessFailing
            | Self::AppUnreachable
            | Self::AppReachable
            | Self::HandlerRecovered
            | Self::WitnessRecovered
            | Self::AppRemoved
            | Self::CertificateExpiring
            | Self::CertificateRenewed
            | Self::NameFailing
            | Self::NameRecovered
            | Self::CopyDiffers
            | Self::CopyRecovered
            | Self::HandOverFailing
            | Self::HandOverRecovered
            | Self::StandbyWritable
            | Self::StandbyRecovered
            | Self::DataCopyFailing
            | Self::DataCopyRecovered
            | Self::WritesLost
            | Self::WritesRecovered
            | Self::PrimaryFailing
            | Self::PrimaryRecovered
            | Self::PacketLoss
            | Self::PacketLossOver
            | Self::DiskFailing
            | Self::DiskRecovered
            | Self::SiteDown
            | Self::SiteOverloaded
            | Self::SiteRecovered
            | Self::SparesLow
            | Self::SparesRecovered
            | Self::SetupDiffers
            | Self::SetupRecovered
            | Self::RenewalFailing
            | Self::RenewalRecovered
            | Self::RetestFailing
            | Self::RetestRecovered => MemberEvent::Update,
        }
    }
}

names! {
    /// The events of `serf` handlers, as Serf spells them.
    pub enum MemberEvent {
        Join = "member-join",
        Leave = "member-leave",
        Failed = "member-failed",
        /// The member's tags or its address have changed. A script gets a new address as a failure and a join instead.
        Update = "member-update",
        /// A member that had failed or left is removed from the member list.
        Reap = "member-reap",
    }
}

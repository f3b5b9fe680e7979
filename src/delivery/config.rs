//! A handler's settings, after `config` has checked them.

use core::time::Duration;

use crate::hash::Fnv;
use crate::safety::addresses::Addresses;

#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    pub name: Box<str>,
    pub run: Vec<Box<str>>,
    pub mode: Mode,
    /// Apps it is for, sorted.
    pub apps: Vec<Box<str>>,
    pub place: Place,
    /// The events that an `event` handler wants; empty means all.
    pub events: Vec<EventKind>,
    /// The events that a `serf` handler wants; empty means all.
    pub member_events: Vec<MemberEvent>,
    pub timeout: Duration,
    pub debounce: Duration,
    /// Replaces `debounce` when a run removes an instance that is known to be broken.
    pub removal_debounce: Duration,
    pub min_interval: Duration,
    pub resync: Duration,
    /// Replaces `resync` for the later half of a split cluster. Each run of one half undoes the other's, and two halves
    /// with the default `resync` would exceed deSEC's 300 writes a day.
    pub later_half_resync: Duration,
    /// How often an `event` handler hears again of an outage that goes on.
    pub remind: Option<Duration>,
    /// `env` and the content of `env_file`, in that order.
    pub env: Vec<(Box<str>, Box<str>)>,
    /// Names of the variables whose values are from `env_file`: never shown.
    pub secrets: Vec<Box<str>>,
    pub env_file: Option<Box<str>>,
    pub user: Option<Box<str>>,
}

impl Config {
    /// Mode and `where`, such as `sync one`. A record is only valid for the kind of handler that made it.
    pub fn kind(&self) -> &'static str {
        match (self.mode, self.place) {
            (Mode::Sync, Place::One | Place::OnePerSide) => "sync one",
            (Mode::Sync, _) => "sync all",
            (Mode::Event, Place::One | Place::OnePerSide) => "event one",
            (Mode::Event, _) => "event all",
            (Mode::Picored1, Place::One | Place::OnePerSide) => "picored1 one",
            (Mode::Picored1, Place::All) => "picored1 all",
            (Mode::Picored1, Place::SelfOnly) => "picored1 self",
            (Mode::Serf, Place::One | Place::OnePerSide) => "serf one",
            (Mode::Serf, _) => "serf all",
        }
    }

    /// A hash of the program, its arguments and `env`. They decide where the handler writes.
    pub fn settings_hash(&self) -> u32 {
        let mut hash = Fnv::start();
        self.run.iter().for_each(|part| _ = hash.field(part.as_bytes()));
        for (name, value) in self.env.iter().filter(|(name, _)| !self.secrets.contains(name)) {
            hash.field(name.as_bytes()).field(value.as_bytes());
        }
        hash.hash()
    }

    /// How long to wait for a run that this process cannot watch: its timeout, plus the time for TERM and KILL.
    pub fn patience(&self) -> Duration {
        self.timeout + Duration::from_secs(10)
    }

    pub fn has_app(&self, app: &str) -> bool {
        self.apps.iter().any(|name| **name == *app)
    }

    /// The part of `set` that the handler publishes when it runs on `node`.
    pub fn own_part(&self, node: &str, set: &Addresses) -> Addresses {
        match self.place {
            Place::SelfOnly => set.iter().filter(|address| *address.node == *node).cloned().collect(),
            Place::One | Place::OnePerSide | Place::All => set.clone(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Sync,
    Event,
    Picored1,
    Serf,
}

impl Mode {
    /// As the configuration and PICORED_MODE spell it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Sync => "sync",
            Self::Event => "event",
            Self::Picored1 => "picored1",
            Self::Serf => "serf",
        }
    }

    /// Whether handlers of this mode publish addresses. The others receive events.
    pub fn publishes(self) -> bool {
        matches!(self, Self::Sync | Self::Picored1)
    }
}

/// `where` it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    One,
    /// For alerts (`"quorum": "off"`): like [`Place::One`], but each side of a partition has a runner.
    OnePerSide,
    SelfOnly,
    All,
}

impl Place {
    /// As the configuration spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::One | Self::OnePerSide => "one",
            Self::SelfOnly => "self",
            Self::All => "all",
        }
    }

    /// Whether the nodes agree on one that runs it.
    pub fn is_one(self) -> bool {
        matches!(self, Self::One | Self::OnePerSide)
    }
}

/// The events of `event` handlers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    AppUp,
    AppDown,
    AppMaint,
    NodeJoined,
    NodeFailed,
    NodeLeft,
    NodeAddress,
    Quorum,
    NoQuorum,
    /// A `sync` or `picored1` handler works on no node, or gave up on this one.
    HandlerFailing,
    /// Too few witnesses answer.
    WitnessFailing,
    /// The observers cannot reach this node's public endpoint, or can again.
    AppUnreachable,
    AppReachable,
}

impl EventKind {
    pub const ALL: [Self; 13] = [
        Self::AppUp,
        Self::AppDown,
        Self::AppMaint,
        Self::NodeJoined,
        Self::NodeFailed,
        Self::NodeLeft,
        Self::NodeAddress,
        Self::Quorum,
        Self::NoQuorum,
        Self::HandlerFailing,
        Self::WitnessFailing,
        Self::AppUnreachable,
        Self::AppReachable,
    ];
    pub fn as_str(self) -> &'static str {
        match self {
            Self::AppUp => "app-up",
            Self::AppDown => "app-down",
            Self::AppMaint => "app-maint",
            Self::NodeJoined => "node-joined",
            Self::NodeFailed => "node-failed",
            Self::NodeLeft => "node-left",
            Self::NodeAddress => "node-address",
            Self::Quorum => "quorum",
            Self::NoQuorum => "no-quorum",
            Self::HandlerFailing => "handler-failing",
            Self::WitnessFailing => "witness-failing",
            Self::AppUnreachable => "app-unreachable",
            Self::AppReachable => "app-reachable",
        }
    }

    pub fn is_about_app(self) -> bool {
        matches!(
            self,
            Self::AppUp | Self::AppDown | Self::AppMaint | Self::AppUnreachable | Self::AppReachable
        )
    }
}

/// The events of `serf` handlers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberEvent {
    Join,
    Leave,
    Failed,
    /// Its tags or its address changed. Scripts see a new address as a failure and a join.
    Update,
    /// It is forgotten.
    Reap,
}

impl MemberEvent {
    pub const ALL: [Self; 5] = [Self::Join, Self::Leave, Self::Failed, Self::Update, Self::Reap];
    /// As Serf and the configuration spell it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Join => "member-join",
            Self::Leave => "member-leave",
            Self::Failed => "member-failed",
            Self::Update => "member-update",
            Self::Reap => "member-reap",
        }
    }
}

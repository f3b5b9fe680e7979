//! The names of the events in the log. Operators search for them, so none may change.

use crate::delivery::EventKind;
use crate::encoding::names::names;

/// What follows `event=`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventName {
    /// An event that handlers can get too.
    Handler(EventKind),
    /// An event that no handler gets.
    Log(LogEvent),
}

names! {
    /// The events that only the log and `picored events` show.
    pub enum LogEvent {
        // Members.
        NodeSuspect = "node-suspect",
        NodeRecovered = "node-recovered",
        NodeFailedBefore = "node-failed-before",
        NodeForgotten = "node-forgotten",
        Refuted = "refuted",
        Join = "join",
        UdpBlocked = "udp-blocked",
        UdpRestored = "udp-restored",

        // Apps and the safety rules.
        SiteState = "site-state",
        AppSilent = "app-silent",
        OutsideFailed = "outside-failed",
        Guard = "guard",
        GuardOver = "guard-over",
        Publish = "publish",
        UnreachableButServing = "unreachable-but-serving",
        Settled = "settled",
        MayAct = "may-act",
        Waiting = "waiting",
        Witness = "witness",

        // Handlers.
        HandlerStarted = "handler-started",
        HandlerDone = "handler-done",
        HandlerFailed = "handler-failed",
        HandlerPostponed = "handler-postponed",
        DnsDiffers = "dns-differs",
        DnsAgrees = "dns-agrees",
        HandlerOutput = "handler-output",
        HandlerTimeout = "handler-timeout",
        HandlerStandsBack = "handler-stands-back",
        HandlerDropped = "handler-dropped",
        HandlerWaits = "handler-waits",
        HandlerOverlap = "handler-overlap",
        HandlerDiffers = "handler-differs",
        HandlerTest = "handler-test",
        EnvFile = "env-file",
        ChildFailed = "child-failed",

        // Commands.
        AppForced = "app-forced",
        Maint = "maint",
        MaintOver = "maint-over",
        LogLevel = "log-level",
        Reload = "reload",
        ReloadFailed = "reload-failed",
        KeysInstall = "keys-install",
        KeysUse = "keys-use",
        KeysRemove = "keys-remove",
        KeysReload = "keys-reload",

        // The process.
        Started = "started",
        NotStarted = "not-started",
        Config = "config",
        Advertise = "advertise",
        AddressChanged = "address-changed",
        WebFiles = "web-files",
        RoleCommand = "role-command",
        NoInit = "no-init",
        Stop = "stop",
        Stopping = "stopping",
        Restart = "restart",
        Restarting = "restarting",
        RestartFailed = "restart-failed",
        Leaving = "leaving",
        Ended = "ended",

        // Files.
        Lock = "lock",
        ControlFailed = "control-failed",
        StateRestored = "state-restored",
        StateUnread = "state-unread",
        StateDamaged = "state-damaged",
        StateForeign = "state-foreign",
        StateDoubtful = "state-doubtful",
        StateStored = "state-stored",
        StateNotStored = "state-not-stored",
        KeysStored = "keys-stored",
        KeysNotStored = "keys-not-stored",
        HistoryFailed = "history-failed",
        LogFailed = "log-failed",
        LogLost = "log-lost",

        // Errors that can repeat endlessly, and are logged only now and then.
        BadPacket = "bad-packet",
        NotAllowed = "not-allowed",
        Refused = "refused",
        SendError = "send-error",
        JoinFailed = "join-failed",
        SyncFailed = "sync-failed",
        NotResolved = "not-resolved",
        NameConflict = "name-conflict",
        ForeignCluster = "foreign-cluster",
        TableFull = "table-full",
        LoopLate = "loop-late",
        TagsTooLong = "tags-too-long",
        KeysRefused = "keys-refused",
        NewsNotLogged = "news-not-logged",
    }
}

impl EventName {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Handler(kind) => kind.as_str(),
            Self::Log(event) => event.as_str(),
        }
    }
}

impl From<EventKind> for EventName {
    fn from(kind: EventKind) -> Self {
        Self::Handler(kind)
    }
}

impl From<LogEvent> for EventName {
    fn from(event: LogEvent) -> Self {
        Self::Log(event)
    }
}

//! The requests of the control socket. The command line sends one as a line of JSON, and the daemon parses it here.
//!
//! Four requests make up a turn. `maint run` repeats `take-turn` until the server may go out, and then runs the
//! operator's *command*, such as a release. Meanwhile it sends `keep-turn` to renew the turn's *lease*: a deadline by
//! which the daemon notices that `maint run` has died. If the lease runs out, the daemon does what the last `keep-turn`
//! has named as its [`Lapse`]. Otherwise `end-turn` or `cancel-turn` ends the turn.

use serde::Serialize;
use serde::de::{DeserializeOwned, Error};
use serde_json::Value;

use crate::encoding::json;
use crate::encoding::names::names;
use crate::limits::REASON_MAX;
use crate::text;

/// Declares [`Request`] and its reader. `#[derive(Deserialize)]` would make the binary much larger.
macro_rules! requests {
    ($($(#[$doc:meta])* $variant:ident = $name:literal $({ $($(#[$meta:meta])* $field:ident: $type:ty),+ $(,)? })?,)+) => {
        /// One JSON object, such as `{"cmd":"why","app":"web"}`. Unknown fields are ignored.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
        #[serde(tag = "cmd")]
        pub enum Request {
            $($(#[$doc])* #[serde(rename = $name)] $variant $({ $($(#[$meta])* $field: $type,)+ })?,)+
        }

        impl Request {
            fn read(line: &Value) -> serde_json::Result<Self> {
                match &*field::<String>(line, "cmd")? {
                    $($name => Ok(Self::$variant $({ $($field: field(line, stringify!($field))?,)+ })?),)+
                    other => Err(Error::unknown_variant(other, &[$($name),+])),
                }
            }
        }
    };
}

requests! {
    /// The state of this node and its cluster. `verbose` adds the checks and the counters.
    Status = "status" { verbose: bool },
    Members = "members",
    /// The part of the history of uptime that is not in its file yet.
    History = "history",
    /// Lists the newest `n` events, or all. With `follow`, new events are sent as they happen.
    Events = "events" { n: Option<usize>, follow: bool },
    /// Overrides the state of an app on this node.
    App = "app" {
        app: String,
        to: ForceTo,
        /// How long the override lasts.
        for_secs: Option<u64>,
        /// The operator's name, as the client reports it.
        by: Option<String>,
    },
    /// Starts or ends maintenance. The defaults are all apps and this node.
    Maint = "maint" {
        to: Switch,
        /// With `off`: ends only the override with exactly this app and node. Otherwise ending the maintenance of all
        /// apps also ends that of single apps.
        exact: bool,
        app: Option<String>,
        node: Option<String>,
        for_secs: Option<u64>,
        reason: Option<String>,
        by: Option<String>,
    },
    /// Asks for a turn, for `maint on --wait` or `maint run`. The client repeats it until the reply is no longer
    /// [`super::NotYet`].
    TakeTurn = "take-turn" {
        app: Option<String>,
        for_secs: Option<u64>,
        reason: Option<String>,
        by: Option<String>,
        /// A number that tells one `maint run` from another. If it is set, the turn has a lease.
        #[serde(skip_serializing_if = "Option::is_none")]
        run: Option<u64>,
        /// The servers that may be out without making this turn wait.
        #[serde(skip_serializing_if = "Option::is_none")]
        skip: Option<Vec<String>>,
        /// Takes the turn even if too few other servers remain.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        force: bool,
        /// Set if the turn's command changes the site.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        release: bool,
        /// Set by `--quick`: an app's only published server stays in DNS during the turn.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        quick: bool,
    },
    /// Renews the lease of `maint run`. The reply is [`super::TurnKept`].
    KeepTurn = "keep-turn" {
        /// The number from `take-turn`.
        run: u64,
        app: Option<String>,
        /// How long the lease lasts from now.
        secs: u64,
        /// What the daemon does if the lease runs out.
        lapse: Lapse,
        /// Whether a primary may go on serving for now. It becomes false when the operator's command is about to begin.
        serves: bool,
    },
    /// Ends the maintenance that `take-turn` began, unless an earlier command has failed.
    CancelTurn = "cancel-turn" { app: Option<String> },
    /// The work of `maint run` is over. With a `reason` it has failed, and the server stays out. Otherwise each app
    /// returns as soon as it is up.
    EndTurn = "end-turn" { app: Option<String>, reason: Option<String> },
    /// Explains why each address of one app, or of all apps, is or is not published.
    Why = "why" { app: Option<String> },
    /// Runs one `sync` handler, or all of them, now.
    Sync = "sync" {
        handler: Option<String>,
        /// Only reports what would be published.
        dry_run: bool,
        /// Ignores `safety.max_remove`, the limit on removals from DNS, for this run.
        force: bool,
    },
    /// Runs the handler with PICORED_DRY_RUN=1.
    TestHandler = "test-handler" {
        handler: String,
        /// If set, the request is refused unless the handler runs this program.
        program: Option<String>,
        /// The name of the event to test with, as [`super::event`] parses it.
        event: Option<String>,
        app: Option<String>,
        node: Option<String>,
        /// Makes a real run, which delivers a test message.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        send: bool,
    },
    /// Tests UDP and TCP to one member, or to all that have not left.
    PingMembers = "ping-members" { node: Option<String> },
    /// Tries once to join each target. [`super::targets`] parses them.
    Join = "join" { targets: Vec<String> },
    /// Removes a member that has failed or left.
    Forget = "forget" { node: String },
    /// Tells the daemon the number of the release that this server has. 0 means none.
    Release = "release" { number: u64 },
    /// The operator has brought the site on this server up to date, so that it is no longer an old copy.
    CaughtUp = "caught-up",
    /// One step of a copy or a promotion. [`super::copy::CopyStep`] writes and reads the fields.
    Copy = "copy" { app: String, step: CopyStepName, text: Option<String>, term: Option<u64>, number: Option<u64> },
    /// Leaves the cluster, and stops the daemon.
    Leave = "leave",
    Stop = "stop",
    /// Stops the daemon and replaces it with the program that is on disk.
    Restart = "restart",
    /// Reads the configuration again.
    Reload = "reload",
    /// Sets the log [`level`].
    LogLevel = "log-level" { level: String },
    /// Tests whether the daemon responds.
    Ping = "ping",
}

impl Request {
    /// Parses a line and enforces the limits on overrides. The error is a message for the client.
    pub fn parse(line: &[u8]) -> Result<Self, String> {
        let line: Value = json::read(line).map_err(|error| not_a_request(&error.to_string()))?;
        if !line.is_object() {
            return Err(not_a_request("expected a JSON object"));
        }
        let mut request = Self::read(&line).map_err(|error| not_a_request(&error.to_string()))?;
        request.enforce_limits()?;
        Ok(request)
    }

    /// Refuses an override that lasts too long, and shortens the operator's name and reason.
    fn enforce_limits(&mut self) -> Result<(), String> {
        if let Self::App { for_secs, by, .. }
        | Self::Maint { for_secs, by, .. }
        | Self::TakeTurn { for_secs, by, .. } = self
        {
            if for_secs.is_some_and(|secs| !(1..=FOR_MAX_SECS).contains(&secs)) {
                return Err(format!("\"for_secs\" must be at least 1 and at most {FOR_MAX_SECS}"));
            }
            shorten(by, BY_MAX);
        }
        if let Self::Maint { reason, .. } | Self::TakeTurn { reason, .. } | Self::EndTurn { reason, .. } =
            self
        {
            shorten(reason, REASON_MAX);
        }
        Ok(())
    }

    /// Adds the operator's name, if this kind of request carries one.
    pub fn with_operator(mut self, operator: Option<String>) -> Self {
        if let Self::App { by, .. } | Self::Maint { by, .. } | Self::TakeTurn { by, .. } = &mut self {
            *by = operator;
            shorten(by, BY_MAX);
        }
        self
    }

    /// Returns the line to send, without a newline.
    pub fn to_line(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

names! {
    /// What becomes of a turn when its lease runs out.
    #[derive(Default)]
    pub enum Lapse {
        /// The command has not begun, so the server returns.
        Cancel = "cancel",
        /// The command's result is unknown, so the server stays out.
        Fail = "fail",
        /// The command has ended, or is a reboot that has not happened. Each app returns to DNS as soon as it is up.
        Return = "return",
        /// The work is over, so there is nothing left to do.
        #[default]
        Nothing = "nothing",
    }
}

names! {
    /// The field `step` of [`Request::Copy`]. [`super::copy::CopyStep`] explains each step.
    pub enum CopyStepName {
        Ask = "ask",
        Export = "export",
        Resign = "resign",
        Begin = "begin",
        Done = "done",
        Lacks = "lacks",
        LostWrites = "lost-writes",
        Emptied = "emptied",
        Intact = "intact",
        Fail = "fail",
        Freeze = "freeze",
        Thaw = "thaw",
        Promote = "promote",
    }
}

names! {
    /// Whether maintenance starts or ends.
    pub enum Switch {
        On = "on",
        Off = "off",
    }
}

names! {
    /// The state that an operator forces on an app.
    pub enum ForceTo {
        Up = "up",
        Down = "down",
        /// Ends the override, so that the checks decide again.
        Auto = "auto",
    }
}

/// Reads a field of a request. If it is missing or `null`, an option is `None` and a flag is false.
fn field<T: DeserializeOwned>(line: &Value, name: &'static str) -> serde_json::Result<T> {
    match T::deserialize(&line[name]) {
        // An option accepts `null`, so this is another type. Try `false`, which only a flag accepts. For any other type
        // the field is required.
        Err(_) if line[name].is_null() => {
            T::deserialize(&Value::Bool(false)).map_err(|_| Error::missing_field(name))
        }
        read => read,
    }
}

/// The longest time for which a state can be forced, or maintenance lasts: a year.
pub const FOR_MAX_SECS: u64 = 366 * 24 * 3600;
/// The default duration of maintenance.
pub const MAINT_SECS: u64 = 24 * 3600;
/// The length of a lease: how long a turn goes on after the last `keep-turn` of its `maint run`.
pub const LEASE_SECS: u64 = 30;
/// The limit for an operator's name, in bytes.
const BY_MAX: usize = 64;

fn not_a_request(why: &str) -> String {
    format!("not a request ({}); send one line like {{\"cmd\":\"status\"}}", text::visible(why))
}

/// Cuts the text to at most `max` bytes.
fn shorten(text: &mut Option<String>, max: usize) {
    if let Some(text) = text {
        *text = text::shortened(text, max).into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The last release uses these names, and both versions meet during an upgrade.
    #[test]
    fn every_request_keeps_its_wire_format() {
        for line in [
            r#"{"cmd":"status","verbose":true}"#,
            r#"{"cmd":"members"}"#,
            r#"{"cmd":"events","n":7,"follow":true}"#,
            r#"{"cmd":"app","app":"web","to":"down","for_secs":60,"by":"anna"}"#,
            r#"{"cmd":"maint","to":"off","exact":true,"app":"a","node":"n","for_secs":1,"reason":"r","by":"b"}"#,
            r#"{"cmd":"take-turn","app":"a","for_secs":1,"reason":"r","by":"b"}"#,
            r#"{"cmd":"cancel-turn","app":"a"}"#,
            r#"{"cmd":"why","app":"web"}"#,
            r#"{"cmd":"sync","handler":"dns","dry_run":true,"force":true}"#,
            r#"{"cmd":"test-handler","handler":"h","program":"/p","event":"app-up","app":"a","node":"n"}"#,
            r#"{"cmd":"ping-members","node":"par1"}"#,
            r#"{"cmd":"join","targets":["par1:7946"]}"#,
            r#"{"cmd":"forget","node":"par1"}"#,
            r#"{"cmd":"leave"}"#,
            r#"{"cmd":"stop"}"#,
            r#"{"cmd":"restart"}"#,
            r#"{"cmd":"reload"}"#,
            r#"{"cmd":"log-level","level":"debug"}"#,
            r#"{"cmd":"ping"}"#,
        ] {
            assert_eq!(Request::parse(line.as_bytes()).unwrap().to_line(), line);
        }
    }

    #[test]
    fn missing_null_and_unknown_fields_are_accepted() {
        let sync = Request::Sync { handler: None, dry_run: false, force: false };
        assert_eq!(Request::parse(br#"{"cmd":"sync","force":null,"new":[1]}"#), Ok(sync));
        assert_eq!(Request::parse(br#"{"cmd":"stop","new":1}"#), Ok(Request::Stop));
    }

    #[test]
    fn a_bad_request_is_refused_with_the_reason() {
        for (line, reason) in [
            ("hello", r#"{"cmd":"status"}"#),
            (r#"["stop"]"#, "expected a JSON object"),
            ("{}", "missing field `cmd`"),
            (r#"{"cmd":7}"#, "invalid type"),
            (r#"{"cmd":"dance\u001b"}"#, r"`dance\u{1b}`, expected one of `status`"),
            (r#"{"cmd":"app","to":"up"}"#, "missing field `app`"),
            (r#"{"cmd":"app","app":7,"to":"up"}"#, "expected a string"),
            (r#"{"cmd":"app","app":"web","to":"sideways"}"#, "`up`, `down`, `auto`"),
            (r#"{"cmd":"app","app":"web","to":"up","for_secs":99999999999}"#, "at most"),
            (r#"{"cmd":"maint"}"#, "missing field `to`"),
            (r#"{"cmd":"maint","to":"on","for_secs":0}"#, "at least 1"),
            (r#"{"cmd":"status","verbose":1}"#, "expected a boolean"),
            (r#"{"cmd":"events","n":-1}"#, "invalid value"),
        ] {
            let error = Request::parse(line.as_bytes()).unwrap_err();
            assert!(error.contains(reason), "{line}: {error}");
        }
        assert!(Request::parse(b"\xff\xfe").is_err());
    }

    #[test]
    fn the_reason_and_the_operator_name_are_truncated() {
        let line = format!(r#"{{"cmd":"maint","to":"on","reason":"{0}","by":"{0}"}}"#, "x".repeat(1_000));
        let Ok(Request::Maint { reason, by, .. }) = Request::parse(line.as_bytes()) else {
            panic!("{line}");
        };
        assert_eq!((reason.unwrap().len(), by.unwrap().len()), (REASON_MAX, BY_MAX));
    }
}

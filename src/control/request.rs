//! The requests of the control socket.

use log::LevelFilter;
use serde::Serialize;
use serde::de::{DeserializeOwned, IntoDeserializer};

use crate::delivery::EventKind;
use crate::encoding::json::{self, objects};
use crate::encoding::names::names;
use crate::limits::{JOIN_ONCE_MAX, REASON_MAX};
use crate::membership::Target;
use crate::text;

/// One JSON object, such as `{"cmd":"why","app":"web"}`. Unknown fields are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "cmd", rename_all = "kebab-case")]
pub enum Request {
    Status {
        verbose: bool,
    },
    Members,
    /// Lists the newest `n` events, or all. With `follow`, new events are sent as they happen.
    Events {
        n: Option<usize>,
        follow: bool,
    },
    /// Overrides the state of an app on this node.
    App {
        app: String,
        to: ForceTo,
        for_secs: Option<u64>,
        /// The operator's name, as the client reports it.
        by: Option<String>,
    },
    /// Starts or ends maintenance. The defaults are all apps and this node.
    Maint {
        to: Switch,
        /// Ends only the override with exactly this app and node.
        exact: bool,
        app: Option<String>,
        node: Option<String>,
        for_secs: Option<u64>,
        reason: Option<String>,
        by: Option<String>,
    },
    /// `maint on --wait`. The client repeats it until the reply is no longer [`super::NotYet`].
    TakeTurn {
        app: Option<String>,
        for_secs: Option<u64>,
        reason: Option<String>,
        by: Option<String>,
    },
    /// Ends the maintenance that `take-turn` began.
    CancelTurn {
        app: Option<String>,
    },
    /// Explains why each address of one app, or of all apps, is or is not published.
    Why {
        app: Option<String>,
    },
    /// Runs one `sync` handler, or all of them, now.
    Sync {
        handler: Option<String>,
        /// Only reports what would be published.
        dry_run: bool,
        /// Ignores `max_remove` once.
        force: bool,
    },
    /// Runs the handler with PICORED_DRY_RUN=1.
    TestHandler {
        handler: String,
        /// If set, the request is refused unless the handler runs this program.
        program: Option<String>,
        /// See [`event`].
        event: Option<String>,
        app: Option<String>,
        node: Option<String>,
        /// Makes a real run, which delivers a test message.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        send: bool,
    },
    /// Tests UDP and TCP to one member, or to all that have not left.
    PingMembers {
        node: Option<String>,
    },
    /// Tries each of the [`targets`] once.
    Join {
        targets: Vec<String>,
    },
    /// Removes a member that has failed or left.
    Forget {
        node: String,
    },
    Leave,
    Stop,
    /// Stops the daemon and replaces it with the program that is on disk.
    Restart,
    /// Reads the configuration again.
    Reload,
    /// Sets the log [`level`].
    LogLevel {
        level: String,
    },
    /// Tests whether the daemon responds.
    Ping,
}

impl Request {
    /// Parses a line and enforces the limits on overrides. The error is a message for the client.
    pub fn parse(line: &[u8]) -> Result<Self, String> {
        let invalid = |why: &str| {
            format!("not a request ({}); send one line like {{\"cmd\":\"status\"}}", text::visible(why))
        };
        let line: Line = json::read(line).map_err(|error| invalid(&error.to_string()))?;
        let mut request = line.request().map_err(|error| invalid(&error.to_string()))?;
        if let Self::App { for_secs, by, .. }
        | Self::Maint { for_secs, by, .. }
        | Self::TakeTurn { for_secs, by, .. } = &mut request
        {
            if for_secs.is_some_and(|secs| !(1..=FOR_MAX_SECS).contains(&secs)) {
                return Err(format!("\"for_secs\" must be at least 1 and at most {FOR_MAX_SECS}"));
            }
            shorten(by, BY_MAX);
        }
        if let Self::Maint { reason, .. } | Self::TakeTurn { reason, .. } = &mut request {
            shorten(reason, REASON_MAX);
        }
        Ok(request)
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

objects! {
    /// A request as it was written, with the fields of all commands.
    struct Line {
        cmd: Option<Command>,
        app: Option<String>,
        by: Option<String>,
        dry_run: bool,
        event: Option<String>,
        exact: bool,
        follow: bool,
        for_secs: Option<u64>,
        force: bool,
        handler: Option<String>,
        level: Option<String>,
        n: Option<usize>,
        node: Option<String>,
        program: Option<String>,
        reason: Option<String>,
        send: bool,
        targets: Option<Vec<String>>,
        to: Option<String>,
        verbose: bool,
    }
}

names! {
    enum Command {
        Status = "status",
        Members = "members",
        Events = "events",
        App = "app",
        Maint = "maint",
        TakeTurn = "take-turn",
        CancelTurn = "cancel-turn",
        Why = "why",
        Sync = "sync",
        TestHandler = "test-handler",
        PingMembers = "ping-members",
        Join = "join",
        Forget = "forget",
        Leave = "leave",
        Stop = "stop",
        Restart = "restart",
        Reload = "reload",
        LogLevel = "log-level",
        Ping = "ping",
    }
}

impl Line {
    fn request(self) -> serde_json::Result<Request> {
        let Self {
            app,
            by,
            dry_run,
            event,
            exact,
            follow,
            for_secs,
            force,
            handler,
            n,
            node,
            program,
            reason,
            ..
        } = self;
        Ok(match required(self.cmd, "cmd")? {
            Command::Status => Request::Status { verbose: self.verbose },
            Command::Members => Request::Members,
            Command::Events => Request::Events { n, follow },
            Command::App => Request::App { app: required(app, "app")?, to: to(self.to)?, for_secs, by },
            Command::Maint => Request::Maint { to: to(self.to)?, exact, app, node, for_secs, reason, by },
            Command::TakeTurn => Request::TakeTurn { app, for_secs, reason, by },
            Command::CancelTurn => Request::CancelTurn { app },
            Command::Why => Request::Why { app },
            Command::Sync => Request::Sync { handler, dry_run, force },
            Command::TestHandler => Request::TestHandler {
                handler: required(handler, "handler")?,
                program,
                event,
                app,
                node,
                send: self.send,
            },
            Command::PingMembers => Request::PingMembers { node },
            Command::Join => Request::Join { targets: required(self.targets, "targets")? },
            Command::Forget => Request::Forget { node: required(node, "node")? },
            Command::Leave => Request::Leave,
            Command::Stop => Request::Stop,
            Command::Restart => Request::Restart,
            Command::Reload => Request::Reload,
            Command::LogLevel => Request::LogLevel { level: required(self.level, "level")? },
            Command::Ping => Request::Ping,
        })
    }
}

fn required<T>(value: Option<T>, field: &'static str) -> serde_json::Result<T> {
    value.ok_or_else(|| serde::de::Error::missing_field(field))
}

/// The type of `to` depends on the command.
fn to<T: DeserializeOwned>(word: Option<String>) -> serde_json::Result<T> {
    T::deserialize(required(word, "to")?.into_deserializer())
}

/// The longest time for which a state can be forced, or maintenance lasts: a year.
pub const FOR_MAX_SECS: u64 = 366 * 24 * 3600;
/// The default duration of maintenance.
pub const MAINT_SECS: u64 = 24 * 3600;
/// The limit for an operator's name, in bytes.
const BY_MAX: usize = 64;

/// Parses the targets of a `join` request.
pub fn targets(texts: &[String]) -> Result<Vec<Target>, String> {
    if texts.is_empty() || texts.len() > JOIN_ONCE_MAX {
        return Err(format!("\"targets\" must be 1 to {JOIN_ONCE_MAX} addresses with ports"));
    }
    let invalid = |text| format!("{}: must be an address or a host name, with a port", text::typed(text));
    texts.iter().map(|text| parse_target(text).ok_or_else(|| invalid(text))).collect()
}

/// `192.0.2.1:7946`, `[2001:db8::1]:7946`, `par1.example.net:7946`.
pub fn target_text(target: &Target) -> String {
    match target {
        Target::Addr(addr) => addr.to_string(),
        Target::Name { host, port } => format!("{host}:{port}"),
    }
}

/// The inverse of [`target_text`].
fn parse_target(text: &str) -> Option<Target> {
    const HOST_MAX: usize = 254;
    if let Ok(addr) = text.parse() {
        return Some(Target::Addr(addr));
    }
    let (host, port) = text.rsplit_once(':')?;
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
    let port = port.parse().ok().filter(|&port: &u16| port > 0)?;
    let sound = (1..=HOST_MAX).contains(&host.len()) && host.bytes().all(is_name) && !host.starts_with('-');
    sound.then(|| Target::Name { host: host.into(), port })
}

/// Parses a log level.
pub fn level(word: &str) -> Result<LevelFilter, String> {
    word.parse().map_err(|_| {
        let word = text::typed(word);
        format!("{word}: a level is off, error, warn, info, debug or trace")
    })
}

/// Parses the name of an event.
pub fn event(word: &str) -> Result<EventKind, String> {
    EventKind::parse(word)
        .ok_or_else(|| format!("{}: an event is one of {}", text::typed(word), EventKind::NAMES.join(", ")))
}

fn shorten(text: &mut Option<String>, max: usize) {
    if let Some(text) = text {
        *text = text::shortened(text, max).into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Version 0.1.0 uses these names, and both versions meet during an upgrade.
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
    fn a_join_target_needs_a_host_and_a_port() {
        for good in ["[2001:db8::7]:7946", "par1.example.net:7947"] {
            assert_eq!(target_text(&targets(&[good.into()]).unwrap()[0]), good);
        }
        for bad in ["par1", "par1:0", "-x:7946", "a b:7946", ":7946", "192.0.2.1"] {
            assert!(targets(&[bad.into()]).unwrap_err().contains("with a port"), "{bad}");
        }
        assert!(targets(&[]).unwrap_err().contains("1 to 16 addresses"));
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

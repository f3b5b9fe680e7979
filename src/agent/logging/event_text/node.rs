//! The wording of the events about this node: its start and end, whether it may make changes, and its files.

use crate::agent::logging::events::Event;
use crate::agent::logging::names::LogEvent;
use crate::agent::{Identity, VERSION};
use crate::control::{Block, Level};
use crate::delivery::EventKind;
use crate::safety::Reason;
use crate::time::Instant;

// The start and the end.

/// The first log line. It summarizes the configuration by the numbers of apps, handlers and gossip keys.
pub fn started(now: Instant, identity: &Identity, apps: usize, handlers: usize, keys: usize) -> Event {
    let Identity { node, cluster, advertise, .. } = identity;
    let how = if keys == 0 { "not encrypted" } else { "encrypted" };
    let text = format!("picored {VERSION} started as {node} in the cluster {cluster}, {how}");
    Event::info(now, LogEvent::Started, text)
        .with("node", node)
        .with("addr", &advertise.to_string())
        .with("apps", &apps.to_string())
        .with("handlers", &handlers.to_string())
        .with("keys", &keys.to_string())
}

/// The state file was loaded. `from` is the name of the node that has saved it.
pub fn restored(now: Instant, from: &str, members: usize) -> Event {
    let text = format!("loaded the state saved by {from}, with {members} other members");
    Event::info(now, LogEvent::StateRestored, text).with("from", from)
}

pub fn state_of_another_cluster(now: Instant) -> Event {
    let text = "starting without the saved state, because it belongs to a cluster with other servers and another key";
    Event::new(now, Level::Warn, LogEvent::StateForeign, text)
}

pub fn stopping(now: Instant, is_handler_running: bool) -> Event {
    let text =
        if is_handler_running { "stopping after the running handler has finished" } else { "stopping" };
    Event::info(now, LogEvent::Stopping, text)
}

pub fn restarting(now: Instant, is_handler_running: bool) -> Event {
    let text =
        if is_handler_running { "restarting after the running handler has finished" } else { "restarting" };
    Event::info(now, LogEvent::Restarting, text)
}

pub fn leaving(now: Instant) -> Event {
    Event::info(now, LogEvent::Leaving, "withdrawing this node's apps and leaving the cluster")
}

/// The last event of the process. `is_clean` is false if the operator must remove addresses by hand.
pub fn ended(now: Instant, how: &str, is_clean: bool) -> Event {
    Event::new(now, if is_clean { Level::Info } else { Level::Warn }, LogEvent::Ended, how)
}

// Whether this node may make changes.

/// This node may make changes. `joined` is false if the `settle` time ended before all peers were reached. `first` is
/// true if the node has just ended its wait after the start, and false if it has regained the right to act.
pub fn may_act(now: Instant, joined: bool, first: bool) -> Event {
    let text = match (first, joined) {
        (true, true) => "peers reached and local checks done; this node may run handlers",
        (true, false) => "\"settle\" has passed, so this node no longer waits for peers and may run handlers",
        (false, _) => "this node may run handlers again",
    };
    let level = if joined || !first { Level::Info } else { Level::Warn };
    Event::new(now, level, if first { LogEvent::Settled } else { LogEvent::MayAct }, text)
}

pub fn may_not_act(now: Instant, reason: &Reason) -> Event {
    Event::warn(now, LogEvent::Waiting, format!("this node makes no changes: {reason}"))
        .with("blocked_by", Block::from(reason).as_str())
}

pub fn of_quorum(now: Instant, quorum: &Result<(), Reason>) -> Event {
    match quorum {
        Ok(()) => Event::info(now, EventKind::Quorum, "this node has a quorum again"),
        Err(reason) => Event::warn(now, EventKind::NoQuorum, reason.to_string()),
    }
}

/// Too few witnesses answer, as `problem` describes. With `None`, they have recovered.
pub fn of_witnesses(now: Instant, problem: Option<String>) -> Event {
    match problem {
        None => Event::info(now, LogEvent::Witness, "the witnesses answer again"),
        Some(problem) => Event::warn(now, EventKind::WitnessFailing, problem),
    }
}

// The state file and the log.

pub fn state_not_stored(now: Instant, problem: &str) -> Event {
    Event::new(now, Level::Error, LogEvent::StateNotStored, problem)
}

pub fn state_stored(now: Instant) -> Event {
    Event::info(now, LogEvent::StateStored, "the state file can be written again")
}

pub fn log_not_written(now: Instant, why: &str) -> Event {
    Event::new(now, Level::Error, LogEvent::LogFailed, format!("cannot write the log: {why}"))
}

pub fn log_level(now: Instant, level: log::LevelFilter) -> Event {
    let name = level.as_str().to_ascii_lowercase();
    Event::info(now, LogEvent::LogLevel, format!("the log level is {name} until the next restart or reload"))
        .with("to", &name)
}

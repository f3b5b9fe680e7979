//! The wording of the events in the log and in `picored events`.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use crate::agent::inputs::transitions::TagChange;
use crate::agent::logging::events::Event;
use crate::agent::logging::names::{EventName, LogEvent};
use crate::agent::logging::throttle::Kind;
use crate::agent::operator::overrides::Override;
use crate::agent::{Identity, VERSION};
use crate::check::AppState;
use crate::control::{Block, Level, Reloaded};
use crate::delivery::{EventKind, Occurrence};
use crate::limits::{MEMBERS_MAX, REASON_MAX};
use crate::membership::{self, KeyChange, PacketLoss};
use crate::safety::ranking::Instance;
use crate::safety::{Address, Reason};
use crate::text::duration;
use crate::time::Instant;
use crate::wire::crypt::KeyRing;

/// The wording for a server that the deadtime rule has found silent.
pub const SILENT: &str = "the server answers no pings, and nothing answers at its public address";

/// How a membership event is logged.
pub enum LogAs {
    Event(Event),
    Throttled(Kind, String),
    /// A `join` target that could not be reached. Only its first failure and a different `error` are logged.
    FailedTarget {
        kind: Kind,
        name: String,
        error: Box<str>,
        text: String,
    },
    Nothing,
}

pub fn affects_decisions(event: &membership::Event) -> bool {
    use membership::Event as Gossip;
    match event {
        Gossip::Joined { .. }
        | Gossip::Suspected { .. }
        | Gossip::Recovered { .. }
        | Gossip::Failed { .. }
        | Gossip::Left { .. }
        | Gossip::Updated { .. }
        | Gossip::Moved { .. }
        | Gossip::Forgotten { .. }
        | Gossip::FoundFailed { .. }
        | Gossip::PacketLoss { .. }
        | Gossip::PacketLossOver
        | Gossip::LastTags { .. } => true,
        // Reaching a peer may satisfy the settle rule.
        Gossip::Synced { error, .. } => error.is_none(),
        _ => false,
    }
}

pub fn of_membership(now: Instant, event: &membership::Event) -> LogAs {
    use membership::Event as Gossip;
    let about = |node: &str, kind: EventName, what: &str| {
        Event::info(now, kind, format!("{node} {what}")).with("node", node)
    };
    LogAs::Event(match event {
        Gossip::Joined { node, returned: true } => about(node, EventKind::NodeJoined.into(), "is back"),
        Gossip::Joined { node, returned: false } => {
            about(node, EventKind::NodeJoined.into(), "joined the cluster")
        }
        Gossip::Suspected { node, from } => {
            about(node, LogEvent::NodeSuspect.into(), &format!("does not answer {from} and may have failed"))
                .with("from", from)
        }
        Gossip::Recovered { node } => about(node, LogEvent::NodeRecovered.into(), "answers again"),
        Gossip::Failed { node, from } => Event::warn(now, EventKind::NodeFailed, format!("{node} failed"))
            .with("node", node)
            .with("from", from),
        Gossip::FoundFailed { node } => {
            about(node, LogEvent::NodeFailedBefore.into(), "had failed before this node heard of it")
        }
        Gossip::Left { node } => about(node, EventKind::NodeLeft.into(), "left the cluster"),
        Gossip::Moved { node, from, to } => {
            about(node, EventKind::NodeAddress.into(), &format!("moved from {from} to {to}"))
                .with("from", &from.to_string())
                .with("to", &to.to_string())
        }
        Gossip::Forgotten { node } => {
            about(node, LogEvent::NodeForgotten.into(), "was removed from the member list")
        }
        Gossip::Refuted { incarnation } => {
            let text = "other nodes had this node listed as failed or out of date; corrected that";
            Event::info(now, LogEvent::Refuted, text).with("incarnation", &incarnation.to_string())
        }
        Gossip::Synced { addr, join: true, error: None } => {
            Event::info(now, LogEvent::Join, format!("joined the cluster through {addr}"))
                .with("addr", &addr.to_string())
        }
        Gossip::UdpBlocked { node, addr } => udp_blocked(now, node, *addr),
        Gossip::UdpRestored { node } => about(node, LogEvent::UdpRestored.into(), "answers by UDP again"),
        Gossip::PacketLoss { node, only_peer } => {
            Event::warn(now, EventKind::PacketLoss, packet_loss(node, only_peer.as_deref()))
                .with("node", node)
        }
        Gossip::PacketLossOver => Event::info(now, EventKind::PacketLossOver, "the packet loss is over"),
        Gossip::KeysAsked { change, fingerprint, from, changed: true, .. } => {
            key_changed(now, change, fingerprint, from)
        }
        other => return throttled(other),
    })
}

fn udp_blocked(now: Instant, node: &str, addr: SocketAddr) -> Event {
    let port = addr.port();
    let text = format!(
        "UDP to or from {node} is blocked; open UDP port {port} in both directions, and test with \
                 `picored ping {node}`"
    );
    Event::warn(now, LogEvent::UdpBlocked, text).with("node", node).with("addr", &addr.to_string())
}

pub fn packet_loss(node: &str, only_peer: Option<&str>) -> String {
    let evidence = PacketLoss::evidence(only_peer);
    format!("{node} has heavy packet loss ({evidence}); test with `mtr`, and tell the hosting provider")
}

fn key_changed(now: Instant, change: &KeyChange, fingerprint: &str, from: &str) -> Event {
    let (kind, what) = match change {
        KeyChange::Install => (LogEvent::KeysInstall, "is installed"),
        KeyChange::Use => (LogEvent::KeysUse, "encrypts from now on"),
        KeyChange::Remove => (LogEvent::KeysRemove, "is removed"),
    };
    Event::info(now, kind, format!("key {fingerprint} {what}; {from} asked for it"))
        .with("key", fingerprint)
        .with("from", from)
}

fn throttled(event: &membership::Event) -> LogAs {
    use membership::Event as Gossip;
    let target = |kind, name: String, error: &str, what: &str| {
        let text = format!(
            "{name} could not be {what}: {error}; picored keeps trying, without logging each attempt"
        );
        LogAs::FailedTarget { kind, name, error: error.into(), text }
    };
    let (kind, text) = match event {
        Gossip::Synced { addr, join: true, error: Some(error) } => {
            return target(Kind::JoinFailed, addr.to_string(), error, "joined");
        }
        Gossip::NotResolved { host, error } => {
            return target(Kind::NotResolved, host.to_string(), error, "looked up");
        }
        Gossip::Synced { addr, join: false, error: Some(error) } => {
            (Kind::SyncFailed, format!("cannot exchange member lists with {addr}: {error}"))
        }
        Gossip::Conflict { node, addr } => (Kind::Conflict, conflict(node, *addr)),
        Gossip::ForeignCluster { node, cluster, addr } => (
            Kind::ForeignCluster,
            format!("refused {node} at {addr}, which belongs to the cluster {cluster}"),
        ),
        Gossip::TableFull { node } => {
            let limit = format!("this node keeps {MEMBERS_MAX} members at most");
            (Kind::TableFull, format!("the member list is full; {node} is refused: {limit}"))
        }
        Gossip::KeysRefused { change, from, error } => {
            (Kind::KeysRefused, format!("refused a key change ({}) from {from}: {error}", change.as_str()))
        }
        _ => return LogAs::Nothing,
    };
    LogAs::Throttled(kind, text)
}

/// The message about two servers with one name. It allows for a server that has only moved, which takes a few seconds
/// to confirm.
pub fn conflict(node: &str, addr: SocketAddr) -> String {
    format!("{addr} claims the name {node} too; unless that server has moved there, rename one of the two")
}

/// An instance changed its state or has its first check result.
pub fn of_app(now: Instant, event: &Occurrence, forced: bool, change: TagChange, why: Option<&str>) -> Event {
    let app = event.app.as_deref().unwrap_or_default();
    let state = if event.state == AppState::Maint { "in maintenance" } else { event.state.as_str() };
    let mut text = format!("{app} is {state} at {}", event.node);
    if forced {
        text.push_str(", forced");
    }
    if let Some(why) = why {
        text = format!("{text}: {why}");
    }
    if change == TagChange::Learned {
        text.push_str(" (first result)");
    }
    let level = if event.state == AppState::Down { Level::Warn } else { Level::Info };
    Event::new(now, level, event.kind, text)
        .with("app", app)
        .with("node", &event.node)
        .with("addrs", &list(event.addrs.iter()))
}

/// The deadtime rule or the outside rule takes another node's instance out.
pub fn of_fault(now: Instant, app: &str, instance: &Instance) -> Event {
    let node = &instance.node;
    let (kind, text) = match instance.is_silent() {
        true => (EventName::from(LogEvent::AppSilent), format!("{app} is silent at {node}: {SILENT}")),
        false => (
            EventKind::AppUnreachable.into(),
            format!("{app} is up at {node}, but its observers cannot reach it"),
        ),
    };
    Event::warn(now, kind, text).with("app", app).with("node", node)
}

/// One observer cannot reach this node's instance.
pub fn not_reached(now: Instant, app: &str, text: &str) -> Event {
    Event::warn(now, LogEvent::OutsideFailed, format!("{app}: {text}")).with("app", app)
}

/// An alarm about one of this node's apps, or its end.
pub fn of_own_app(now: Instant, kind: EventKind, app: &str, text: &str) -> Event {
    let text = format!("{app}: {text}");
    let event = if kind.is_alarm() { Event::warn(now, kind, text) } else { Event::info(now, kind, text) };
    event.with("app", app)
}

/// The observers cannot reach this node's instance, which `why` describes, or they can again.
pub fn of_reachability(now: Instant, event: &Occurrence, why: Option<&str>) -> Event {
    let app = event.app.as_deref().unwrap_or_default();
    let (level, text) = match why.filter(|_| event.state == AppState::Down) {
        Some(why) => (Level::Warn, format!("{app}: {why}")),
        None => (Level::Info, format!("{app} is reachable from outside again")),
    };
    Event::new(now, level, event.kind, text).with("app", app).with("node", &event.node)
}

/// A different safety rule, or none, now restricts the app's desired set.
pub fn of_guard(now: Instant, app: &str, guard: Option<&Reason>) -> Event {
    let Some(reason) = guard else {
        let text = format!("{app}: the published addresses follow the checks again");
        return Event::info(now, LogEvent::GuardOver, text).with("app", app);
    };
    Event::warn(now, LogEvent::Guard, format!("{app}: {reason}")).with("app", app)
}

pub fn published(now: Instant, app: &str, publish: &[Address]) -> Event {
    let addrs = list(publish.iter().map(|address| &address.addr));
    let text = match publish.len() {
        0 => format!("{app} should have no address"),
        _ => format!("{app} should point to {}", addrs.replace(',', ", ")),
    };
    Event::info(now, LogEvent::Publish, text).with("app", app).with("addrs", &addrs)
}

/// The first log line. It summarizes the configuration.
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

/// This node may make changes. `joined` is false if `settle` expired before all peers were reached. `first` is true
/// once per process.
pub fn may_act(now: Instant, joined: bool, first: bool) -> Event {
    let text = match (first, joined) {
        (true, true) => "peers reached and local checks done; this node may run handlers",
        (true, false) => "\"settle\" has passed, so this node no longer waits for peers and may run handlers",
        (false, _) => "this node may run handlers again",
    };
    let level = if joined || !first { Level::Info } else { Level::Warn };
    Event::new(now, level, if first { LogEvent::Settled } else { LogEvent::MayAct }, text)
}

pub fn of_quorum(now: Instant, quorum: &Result<(), Reason>) -> Event {
    match quorum {
        Ok(()) => Event::info(now, EventKind::Quorum, "this node has a quorum again"),
        Err(reason) => Event::warn(now, EventKind::NoQuorum, format!("this node makes no changes: {reason}")),
    }
}

/// The witnesses began to fail, or recovered, while this node has a majority.
pub fn of_witnesses(now: Instant, problem: Option<String>) -> Event {
    match problem {
        None => Event::info(now, LogEvent::Witness, "the witnesses answer again"),
        Some(problem) => Event::warn(now, EventKind::WitnessFailing, problem),
    }
}

/// The verify rule keeps a failed node published.
pub fn still_serves(now: Instant, app: &str, node: &str) -> Event {
    let text = format!(
        "{node} failed, but {app} still answers there and stays published; check picored and the gossip \
         port on {node}"
    );
    Event::warn(now, LogEvent::UnreachableButServing, text).with("app", app).with("node", node)
}

pub fn may_not_act(now: Instant, reason: &Reason) -> Event {
    Event::warn(now, LogEvent::Waiting, format!("this node makes no changes: {reason}"))
        .with("blocked_by", Block::from(reason).as_str())
}

pub fn stopping(now: Instant, is_running: bool) -> Event {
    let text = if is_running { "stopping after the running handler has finished" } else { "stopping" };
    Event::info(now, LogEvent::Stopping, text)
}

pub fn restarting(now: Instant, is_running: bool) -> Event {
    let text = if is_running { "restarting after the running handler has finished" } else { "restarting" };
    Event::info(now, LogEvent::Restarting, text)
}

pub fn restored(now: Instant, from: &str, members: usize) -> Event {
    let text = format!("loaded the state saved by {from}, with {members} other members");
    Event::info(now, LogEvent::StateRestored, text).with("from", from)
}

pub fn state_of_another_cluster(now: Instant) -> Event {
    let text = "starting without the saved state, because it belongs to a cluster with other servers and another key";
    Event::new(now, Level::Warn, LogEvent::StateForeign, text)
}

pub fn state_not_stored(now: Instant, problem: &str) -> Event {
    Event::new(now, Level::Error, LogEvent::StateNotStored, problem)
}

pub fn log_not_written(now: Instant, why: &str) -> Event {
    Event::new(now, Level::Error, LogEvent::LogFailed, format!("cannot write the log: {why}"))
}

pub fn state_stored(now: Instant) -> Event {
    Event::info(now, LogEvent::StateStored, "the state file can be written again")
}

pub fn leaving(now: Instant) -> Event {
    Event::info(now, LogEvent::Leaving, "withdrawing this node's apps and leaving the cluster")
}

/// The last event of the process. `is_clean` is false if the operator must remove addresses by hand.
pub fn ended(now: Instant, how: &str, is_clean: bool) -> Event {
    Event::new(now, if is_clean { Level::Info } else { Level::Warn }, LogEvent::Ended, how)
}

pub fn forced(now: Instant, app: &str, to: &str, until: Option<Duration>, by: &str) -> Event {
    let operator = operator(by);
    let text = match (to, until) {
        ("auto", _) => format!("{app} follows its checks again, set by {operator}"),
        (_, Some(time)) => format!("{app} is forced {to} for {}, set by {operator}", duration(time)),
        (_, None) => format!("{app} is forced {to} until further notice, set by {operator}"),
    };
    Event::info(now, LogEvent::AppForced, text).with("app", app).with("to", to).with("by", by)
}

/// A maintenance has begun. `own` is this node's name.
pub fn maint_on(now: Instant, entry: &Override, own: &str) -> Event {
    let node = entry.node.as_deref().unwrap_or(own);
    let time = entry
        .until
        .filter(|_| !entry.has_failed())
        .map_or(String::new(), |(_, time)| format!(" for {}", duration(time)));
    let reason = if entry.reason.is_empty() { String::new() } else { format!(": {}", entry.reason) };
    let what = apps_of(node, entry.app.as_deref());
    let text = format!("{what} in maintenance{time}, set by {}{reason}", operator(&entry.by));
    about_apps(Event::info(now, LogEvent::Maint, text), node, entry.app.as_deref()).with("by", &entry.by)
}

pub fn maint_off(now: Instant, node: &str, app: Option<&str>, by: &str) -> Event {
    let text = format!("{} no longer in maintenance, ended by {}", apps_of(node, app), operator(by));
    about_apps(Event::info(now, LogEvent::MaintOver, text), node, app).with("by", by)
}

pub fn turn_over(now: Instant, entry: &Override, own: &str, why: &str) -> Event {
    let text = format!("{} no longer in maintenance: {why}", apps_of(own, entry.app.as_deref()));
    about_apps(Event::info(now, LogEvent::MaintOver, text), own, entry.app.as_deref())
}

pub fn override_expired(now: Instant, entry: &Override, own: &str) -> Event {
    override_over(now, Level::Info, entry, own, "the time has expired")
}

/// An override was dropped because this node no longer serves its app.
pub fn override_dropped(now: Instant, entry: &Override, own: &str) -> Event {
    override_over(now, Level::Warn, entry, own, "this node does not serve the app any more")
}

fn override_over(now: Instant, level: Level, entry: &Override, own: &str, why: &str) -> Event {
    let (kind, state) = match entry.state {
        AppState::Maint => (LogEvent::MaintOver, "in maintenance"),
        AppState::Up => (LogEvent::AppForced, "forced up"),
        _ => (LogEvent::AppForced, "forced down"),
    };
    let (node, app) = (entry.node.as_deref().unwrap_or(own), entry.app.as_deref());
    let text = format!("{} no longer {state}: {why}", apps_of(node, app));
    about_apps(Event::new(now, level, kind, text), node, app)
}

fn about_apps(event: Event, node: &str, app: Option<&str>) -> Event {
    event.with("node", node).with("app", app.unwrap_or("*"))
}

/// The beginning of a sentence: `web at par1 is`, `all apps of par1 are`.
pub fn apps_of(node: &str, app: Option<&str>) -> String {
    match app {
        Some(app) => format!("{app} at {node} is"),
        None => format!("all apps of {node} are"),
    }
}

fn operator(by: &str) -> &str {
    if by.is_empty() { "an operator" } else { by }
}

pub fn log_level(now: Instant, level: log::LevelFilter) -> Event {
    let name = level.as_str().to_ascii_lowercase();
    Event::info(now, LogEvent::LogLevel, format!("the log level is {name} until the next restart or reload"))
        .with("to", &name)
}

pub fn reloaded(now: Instant, reloaded: &Reloaded) -> Event {
    let Reloaded { changed, at_restart, notes } = reloaded;
    let level = if notes.is_empty() { Level::Info } else { Level::Warn };
    let text = format!("configuration reloaded: {}", reloaded.sentences().join("; "));
    let parts =
        [("changed", changed), ("at_restart", at_restart)].into_iter().filter(|part| !part.1.is_empty());
    let event = Event::new(now, level, LogEvent::Reload, text).with("result", "done");
    parts.fold(event, |event, (name, keys)| event.with(name, &keys.join(",")))
}

pub fn not_reloaded(now: Instant, error: &str) -> Event {
    let text =
        format!("reload refused (`picored check-config` lists all problems): {}", error.replace('\n', ";"));
    Event::new(now, Level::Error, LogEvent::Reload, text).with("result", "refused")
}

/// Names keys by their fingerprints only.
pub fn keys_reloaded(now: Instant, before: &KeyRing, after: &KeyRing) -> Event {
    let text = format!("gossip keys reloaded: {}", key_changes(before, after));
    Event::info(now, LogEvent::KeysReload, text).with("keys", &after.keys.len().to_string())
}

/// Describes the difference between two key rings, for example `1a2b3c4d encrypts`.
fn key_changes(before: &KeyRing, after: &KeyRing) -> String {
    let new = after.keys.iter().filter(|key| !before.keys.contains(key));
    let gone = before.keys.iter().filter(|key| !after.keys.contains(key));
    let first = after.keys.first().filter(|key| before.keys.first() != Some(key));
    let mut parts: Vec<String> = new.map(|key| format!("{} is new", key.fingerprint())).collect();
    parts.extend(first.map(|key| format!("{} encrypts", key.fingerprint())));
    parts.extend(gone.map(|key| format!("{} is removed", key.fingerprint())));
    if parts.is_empty() { "the order of the secondary keys changed".into() } else { parts.join(", ") }
}

pub fn keys_not_stored(now: Instant, why: &str) -> Event {
    let text = format!(
        "the keys are in memory only, and a restart would cut this node off: {why}; fix that and repeat \
         the last `serf keys`, or store the keys by hand, the one in use first"
    );
    Event::new(now, Level::Error, LogEvent::KeysNotStored, text)
}

/// The keys were written, but might not survive a power cut.
pub fn keys_stored_with_warning(now: Instant, why: &str) -> Event {
    Event::warn(now, LogEvent::KeysStored, format!("the keys are stored: {why}"))
}

/// Joins as many whole addresses as fit into a field, and counts the rest.
pub fn list<'a>(addrs: impl Iterator<Item = &'a IpAddr>) -> String {
    const MORE: usize = ",+65536".len();
    let mut list = String::new();
    let mut more = 0;
    for addr in addrs.map(IpAddr::to_string) {
        if more > 0 || list.len() + addr.len() + 1 + MORE > REASON_MAX {
            more += 1;
            continue;
        }
        if !list.is_empty() {
            list.push(',');
        }
        list.push_str(&addr);
    }
    if more > 0 {
        list.push_str(&format!(",+{more}"));
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_of_addresses_ends_with_a_whole_one_and_how_many_more_there_are() {
        let addrs: Vec<IpAddr> = (10..74).map(|n| IpAddr::from([203, 0, 113, n])).collect();
        assert_eq!(list(addrs[..2].iter()), "203.0.113.10,203.0.113.11");
        let event =
            Event::new(Instant::ZERO, Level::Info, LogEvent::Publish, "").with("addrs", &list(addrs.iter()));
        let (_, shown) = &event.fields[0];
        assert!(shown.ends_with(",203.0.113.23,+50"), "{shown}");
    }

    #[test]
    fn only_relevant_membership_events_cause_a_pass() {
        let addr = "192.0.2.1:7946".parse().unwrap();
        assert!(affects_decisions(&membership::Event::Updated { node: "a".into() }));
        assert!(affects_decisions(&membership::Event::Synced { addr, join: true, error: None }));
        assert!(!affects_decisions(&membership::Event::Refuted { incarnation: 3 }));
        assert!(!affects_decisions(&membership::Event::Synced { addr, join: true, error: Some("x".into()) }));
    }
}

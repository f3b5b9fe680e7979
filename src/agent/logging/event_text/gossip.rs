//! The wording of the membership's events, such as a member that joins or fails.
//!
//! Changes of the member list become events. Errors that can repeat endlessly, such as a refused stranger, are *throttled*:
//! they go only to the log, and only now and then.

use core::net::SocketAddr;

use crate::agent::logging::events::Event;
use crate::agent::logging::names::{EventName, LogEvent};
use crate::agent::logging::throttle::Kind;
use crate::delivery::EventKind;
use crate::limits::MEMBERS_MAX;
use crate::membership::{Event as Gossip, KeyChange, PacketLoss};
use crate::time::Instant;

/// How a membership event is logged.
pub enum LogAs {
    /// As an event, which `picored events` shows too.
    Event(Event),
    /// As this text, but only now and then.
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

/// Words a membership event, and says how to log it.
pub fn of_membership(now: Instant, event: &Gossip) -> LogAs {
    // An informational event whose text is the node's name followed by `what`.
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
        // The incarnation is the version number of this node's state, which it has raised to correct the others.
        Gossip::Refuted { incarnation } => {
            let text = "other nodes had this node listed as failed or out of date; corrected that";
            Event::info(now, LogEvent::Refuted, text).with("incarnation", &incarnation.to_string())
        }
        // `Synced` is the end of an exchange of member lists. `join` is set if its purpose was to join the cluster.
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

/// The message about heavy packet loss. `only_peer` is set if the loss was seen with that member alone.
pub fn packet_loss(node: &str, only_peer: Option<&str>) -> String {
    let evidence = PacketLoss::evidence(only_peer);
    format!("{node} has heavy packet loss ({evidence}); test with `mtr`, and tell the hosting provider")
}

/// The node `from` has changed a gossip key with `serf keys`.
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

/// Words the errors that can repeat. Other events are not logged.
fn throttled(event: &Gossip) -> LogAs {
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

/// The message about two servers with one name. A server that has moved to another address looks the same for a few
/// seconds, so the text mentions that case too.
pub fn conflict(node: &str, addr: SocketAddr) -> String {
    format!("{addr} claims the name {node} too; unless that server has moved there, rename one of the two")
}

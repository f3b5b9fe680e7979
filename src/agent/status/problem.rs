//! The kinds of problem that `status` lists, and their severity. `problems/` finds them, and `problem_text.rs` words them.

use core::net::IpAddr;
use core::time::Duration;
use std::rc::Rc;

use super::mismatch::Mismatch;
use crate::agent::setup::fingerprint::SettingDifference;
use crate::check::attempt::Unexpected;
use crate::control;
use crate::delivery::FirstRunWait;
use crate::delivery::inputs::server_status::{StandIn, Vacancy};
use crate::delivery::inputs::spare_count::Spares;
use crate::membership::JoinEntry;
use crate::safety::Reason;
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::site::SiteState;

/// Something that `status` reports as wrong. If a safety rule's reason is part of it, `{:#}` leaves out that reason's
/// advice.
pub enum Problem<'a> {
    // Whole sites.
    /// The apps whose sites are in this state. `unexpected` is set if servers answer, but not as the check expects.
    Sites { state: SiteState, unexpected: Option<Unexpected>, apps: Vec<String> },
    /// A large group has few healthy spare servers left.
    SparesLow { app: &'a str, spares: Spares },
    /// A rule has changed the app's desired set, or keeps one of its servers out.
    Safety { app: &'a str, reason: Reason },
    /// Every app that this node serves is down. Apps without checks, which are always up, do not count.
    AllAppsDown,
    /// The last test of these apps' hand-over has found a fault.
    HandOver { apps: Vec<String> },

    // One app on one server.
    /// The app is down on a running node. `checks` is the summary of its checks, which is only known for this node.
    Down { app: &'a str, instance: &'a control::Instance, checks: Option<&'a str> },
    /// The app has not come up on this node: its checks fail, but give no result yet.
    NotStarted { app: &'a str, checks: String },
    /// The app has not come up on another node: its checks fail there, but give no result yet.
    NotStartedAt { app: &'a str, node: &'a str },
    /// A running node cannot start the checks of an app.
    Untried { app: &'a str, node: &'a str, cause: Option<String> },
    /// `node` has another version of the site than the others, and is not kept out of DNS for that. `alarm` says how it
    /// differs.
    SiteVersion { app: &'a str, node: &'a str, alarm: &'a str, advice: &'a str },
    /// An operator has set maintenance here, or forced an app up.
    Override(&'a control::Override),
    /// The maintenance was set on another node. One that was set here is an `Override`.
    Maint { app: &'a str, instance: &'a control::Instance },

    // Primaries and standbys.
    /// The primary is out, and a standby serves in its place.
    StandIn { app: &'a str, standby: StandIn<'a> },
    /// A read-only standby has not refused its last test write, so it may accept real ones.
    Writable { app: &'a str, node: &'a str },
    /// The app has no primary.
    Vacancy { app: &'a str, vacancy: Vacancy<'a> },
    /// The server's role keeps it out of DNS, or keeps it from taking writes.
    Stage { app: &'a str, node: &'a str, stage: Stage },
    /// The standby `node` fails to copy the app's data.
    CopyFailure { app: &'a str, node: &'a str, cause: String },
    /// This node's configuration names `named` as the primary, but the current one is `primary`.
    OtherPrimary { app: &'a str, named: &'a str, primary: &'a str },

    // Whether this node may make changes.
    /// This node has never met another. `electorate` is the number of voters, `awaited` names the missing ones, and
    /// `port` is the gossip port.
    Alone { electorate: usize, awaited: Box<str>, port: u16 },
    /// Running servers have another gossip key, label or cluster name. The severity is that of the worst problem that
    /// was found before it, because those probably follow from it.
    Mismatch(&'a Mismatch<'a>, Severity),
    /// A safety rule keeps this node from making changes.
    MayNotAct(&'a Reason),
    /// `alive` of the `electorate` voters are not enough for a quorum. The `awaited` ones have never joined.
    NoQuorum { alive: usize, electorate: usize, awaited: Option<Box<str>> },
    /// Some entries of `join` were never reached. The list has those that have not answered at all, as opposed to
    /// refusing.
    NotJoined(Vec<JoinEntry<'a>>),

    // Servers and their network.
    /// A member was declared failed `age` ago. `new_address` is set if it now sends from another address.
    Failed { node: &'a str, age: Duration, new_address: Option<IpAddr> },
    /// This server no longer has an address that it should publish.
    LostAddress(IpAddr),
    /// Only TCP or other members reach a running member. `port` is its gossip port.
    UdpBlocked { node: &'a str, port: u16 },
    /// `node` has heavy packet loss. If the loss was seen with `only_peer` alone, that member may be at fault instead.
    PacketLoss { node: &'a str, only_peer: Option<Rc<str>> },
    /// Another node cannot write its state file.
    Disk { node: &'a str },
    /// The tags that a running member sends by TCP do not arrive, so a failure of its apps would go unnoticed.
    StatesUnknown { node: &'a str, port: u16 },
    /// A new server stays out of DNS, because no other server has reached its web port yet.
    Newcomer { node: &'a str },

    // Certificates.
    /// The app's certificate on these nodes expires soon.
    Certificate { app: String, nodes: Vec<String>, left: Duration },
    /// The web server on `node` has no good certificate for one of the app's DNS names.
    FailingName { app: &'a str, node: &'a str, why: String },
    /// Certificates would fail to renew on `node`, because the web server on `cause` does not relay the CA's requests.
    Renewal { node: &'a str, cause: String },

    // Handlers.
    /// The published set is unknown, so the job does not run yet.
    FirstRun { handler: &'a str, app: &'a str, wait: &'a FirstRunWait },
    /// A handler fails or is stuck here, or its runner publishes other addresses.
    Handler(&'a control::Handler, HandlerFault),
    /// A handler makes a server refuse its visitors. `node` is `None` for this server.
    DoorClosed { node: Option<&'a str>, handler: &'a str },
    /// A handler's dry run fails on `node`. `words` is what it printed about the cause.
    Retest { node: &'a str, handler: &'a str, words: String },
    /// The handler's runs succeed, but the name servers keep answering with other addresses. `fault` says how they
    /// differ.
    DnsDiffers { handler: &'a str, fault: String },

    // The configuration.
    /// The nodes' files differ in a setting that decides what is published.
    Differs(SettingDifference<'a>),
    /// A name in the setting `key` that no member has.
    NoSuchServer { key: String, name: &'a str },
    /// `node` publishes the gossip address of `owner`, as after copying a `publish` setting.
    PublishesForOther { node: &'a str, addr: IpAddr, owner: &'a str },

    /// A message that the log has as well, such as that about the state file.
    Logged(String),
}

/// What is wrong with a handler.
#[derive(Clone, Copy)]
pub enum HandlerFault {
    /// This node no longer runs the handler until a reload.
    GaveUp,
    /// The handler keeps failing, which is an alarm. It is still retried.
    Failing,
    /// A run cannot be killed.
    Stuck,
    /// The last run has failed, but that is no alarm yet.
    Failed,
    /// The next run is delayed, although none has failed.
    Postponed,
    /// For this long, the runner has published other addresses than this node would.
    Differs { age: Duration },
}

/// How serious a problem is. The value is the exit code of `picored status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Degraded = 1,
    Critical = 2,
}

impl Problem<'_> {
    pub fn severity(&self) -> Severity {
        match self {
            Self::Mismatch(_, severity) => *severity,
            Self::Sites { state: SiteState::Down, .. }
            | Self::NoQuorum { .. }
            | Self::Vacancy { .. }
            | Self::AllAppsDown
            | Self::DnsDiffers { .. }
            | Self::Handler(_, HandlerFault::GaveUp | HandlerFault::Failing) => Severity::Critical,
            _ => Severity::Degraded,
        }
    }
}

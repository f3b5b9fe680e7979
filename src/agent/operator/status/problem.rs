//! The problems that `status` lists: their kinds, their severity and their wording.

use core::fmt;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use crate::agent::inputs::renewals;
use crate::agent::logging::{event_text, site_text};
use crate::agent::outputs::fingerprint::{HashedPart, SettingDifference};
use crate::check::AppState;
use crate::control::{self, target_text};
use crate::delivery::FirstRunWait;
use crate::delivery::inputs::server_status::{StandIn, Vacancy};
use crate::membership::JoinEntry;
use crate::safety::Reason;
use crate::safety::ranking::Verdict;
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::site::SiteState;
use crate::text::{alike, duration, visible};

/// The most addresses that one problem lists.
const SHOWN_MAX: usize = 3;

/// How serious a problem is. The value is the exit code of `picored status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Degraded = 1,
    Critical = 2,
}

/// Something that `status` reports as wrong. `{:#}` prints it without the advice of a safety rule.
pub enum Problem<'a> {
    /// The apps whose sites are in this state. `lacks_text` means that servers answer, but without the text that the check
    /// expects.
    Sites { state: SiteState, lacks_text: bool, apps: Vec<String> },
    /// The primary is out, and a standby serves in its place.
    StandIn { app: &'a str, standby: StandIn<'a> },
    /// A read-only standby has no proof that it refuses writes.
    Writable { app: &'a str, node: &'a str },
    /// The app has no primary.
    Vacancy { app: &'a str, vacancy: Vacancy<'a> },
    /// The server's role keeps it out of DNS, or keeps it from taking writes.
    Stage { app: &'a str, node: &'a str, stage: Stage },
    /// The standby `node` fails to copy the app's data.
    CopyFailure { app: &'a str, node: &'a str, cause: String },
    /// This node's configuration names a primary that is not the current one.
    OtherPrimary { app: &'a str, named: &'a str, primary: &'a str },
    /// A new server waits for its admission, because no other server has reached its web port yet.
    Newcomer { node: &'a str },
    /// Certificates would fail to renew on `node`, because the web server on `cause` does not relay the CA's requests.
    Renewal { node: &'a str, cause: String },
    /// This node has never met another. `electorate` is the number of voters, and `awaited` names the missing ones.
    Alone { electorate: usize, awaited: Box<str>, port: u16 },
    /// Running servers have another key, label or cluster name. This is as severe as the worst of its consequences.
    Mismatch(&'a Mismatch<'a>, Severity),
    /// Settle, self-check, witness or quorum keeps this node from making changes.
    MayNotAct(&'a Reason),
    /// `alive` of the `electorate` voters are not enough for a quorum. The `awaited` ones have never joined.
    NoQuorum { alive: usize, electorate: usize, awaited: Option<Box<str>> },
    /// A member was declared failed `age` ago.
    Failed { node: &'a str, age: Duration, new_address: Option<IpAddr> },
    /// This server no longer has an address that it should publish.
    LostAddress(IpAddr),
    /// Only TCP or other members reach a running member. `port` is its gossip port.
    UdpBlocked { node: &'a str, port: u16 },
    /// `node` has heavy packet loss. If the loss was seen with `only_peer` alone, that member may be at fault instead.
    PacketLoss { node: &'a str, only_peer: Option<Rc<str>> },
    /// Another node cannot write its state file.
    Disk { node: &'a str },
    /// A running member's long tags do not arrive, so a failure of its apps would go unnoticed.
    StatesUnknown { node: &'a str, port: u16 },
    /// Some entries of `join` were never reached. These have not answered at all.
    NotJoined(Vec<JoinEntry<'a>>),
    /// A rule has changed the app's desired set, or keeps one of its servers out.
    Safety { app: &'a str, reason: Reason },
    /// A running node cannot start the checks of an app.
    Untried { app: &'a str, node: &'a str, cause: Option<String> },
    /// `node` publishes the gossip address of `owner`, as after copying a `publish` setting.
    PublishesForOther { node: &'a str, addr: IpAddr, owner: &'a str },
    /// An operator has set maintenance here, or forced an app up.
    Override(&'a control::Override),
    /// Every app that this node serves is down, apart from those that cannot fail.
    AllAppsDown,
    /// The app is down on a running node. `checks` is the summary of its checks, which is only known for this node.
    Down { app: &'a str, instance: &'a control::Instance, checks: Option<&'a str> },
    /// The app has not come up on this node: its checks fail, but give no result yet.
    NotStarted { app: &'a str, checks: String },
    /// The app has not come up on another node: its checks fail there, but give no result yet.
    NotStartedAt { app: &'a str, node: &'a str },
    /// The maintenance was set on another node. One that was set here is an `Override`.
    Maint { app: &'a str, instance: &'a control::Instance },
    /// The published set is unknown, and the First run rule holds the job back.
    FirstRun { handler: &'a str, app: &'a str, wait: &'a FirstRunWait },
    /// A handler fails or is stuck here, or its runner publishes other addresses.
    Handler(&'a control::Handler, HandlerFault),
    /// A handler makes a server refuse its visitors. `node` is `None` for this server.
    DoorClosed { node: Option<&'a str>, handler: &'a str },
    /// The app's certificate on these nodes expires soon.
    Certificate { app: String, nodes: Vec<String>, left: Duration },
    /// The web server on `node` has no good certificate for one of the app's DNS names.
    FailingName { app: &'a str, node: &'a str, why: String },
    /// The copy on `node` is not like the others, and the server is not kept out for that.
    Copy { app: &'a str, node: &'a str, alarm: &'a str, advice: &'a str },
    /// A handler's dry run fails on `node`. `words` is what it printed about the cause.
    Retest { node: &'a str, handler: &'a str, words: String },
    /// The name servers keep contradicting the handler's successful runs.
    DnsDiffers { handler: &'a str, fault: String },
    /// The last test of these apps' hand-over has found a fault.
    HandOver { apps: Vec<String> },
    /// The nodes' files differ in a setting that decides what is published.
    Differs(SettingDifference<'a>),
    /// A name in the setting `key` that no member has.
    NoSuchServer { key: String, name: &'a str },
    /// A message that the log has as well, such as that about the state file.
    Logged(String),
}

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

/// Running servers with a different key, label or cluster name.
pub enum Mismatch<'a> {
    /// The cluster names differ. The text is the log's message.
    Cluster(&'a str),
    Key(Vec<SocketAddr>),
    Label(Vec<SocketAddr>),
    /// The server refuses this node for an unknown reason.
    Refused(JoinEntry<'a>),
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

impl fmt::Display for Problem<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sites { state, lacks_text, apps } => {
                let (noun, verb) = if apps.len() == 1 { ("site", "is") } else { ("sites", "are") };
                write!(
                    f,
                    "the {noun} {} {verb} {}",
                    alike::few(apps),
                    site_text::describe(*state, *lacks_text)
                )
            }
            Self::StandIn { app, standby } => write!(f, "{app}: {standby}"),
            Self::Writable { app, node } => {
                write!(f, "{app}: the standby {node} may accept writes; run `picored doctor` there")
            }
            Self::Vacancy { app, vacancy } => write!(f, "{app}: {vacancy}"),
            Self::Stage { app, node, stage } => match stage.bar() {
                Some(bar) => {
                    write!(f, "{app}: {node} {bar}, so it stays out of DNS; run `picored doctor` there")
                }
                None => write!(
                    f,
                    "{app}: {node} has rebooted, and refuses writes until it hears from its standbys, for five minutes at most"
                ),
            },
            Self::CopyFailure { app, node, cause } => {
                write!(f, "{app}: the copy on {node} is incomplete: {}", visible(cause))
            }
            Self::OtherPrimary { app, named, primary } => write!(
                f,
                "{app}: {primary} is the primary, but the configuration here names {named}. To keep {primary}, name \
                 it in \"prefer\" on all servers. To move to {named}, run `picored promote {app}` there"
            ),
            Self::Newcomer { node } => write!(
                f,
                "{node} is new, and stays out of DNS until another server reaches its web port; check its firewall, or set \
                 \"outside\" to \"off\""
            ),
            Self::Renewal { node, cause } => {
                write!(f, "certificates would fail to renew on {node}: {}", renewals::explain(cause))
            }
            Self::Alone { electorate, awaited, port } => write!(
                f,
                "no failover yet: 1 of {electorate} alive, waiting for {awaited}; install picored there, and open TCP \
                 and UDP port {port} between the servers"
            ),
            Self::Mismatch(mismatch, _) => mismatch.fmt(f),
            Self::MayNotAct(reason) => {
                f.write_str("this node makes no changes: ")?;
                reason.fmt(f)
            }
            Self::NoQuorum { alive, electorate, awaited } => {
                write!(f, "no quorum: {alive} of {electorate} alive")?;
                optional(f, ", waiting for ", awaited.as_deref())
            }
            Self::Failed { node, age, new_address } => {
                write!(f, "{node} failed {} ago", duration(*age))?;
                optional(f, "; it now connects from ", new_address.map(|addr| addr.to_string()).as_deref())
            }
            Self::LostAddress(addr) => {
                write!(
                    f,
                    "this server has lost the address {addr}; correct \"publish\". If the address is back, \
                     run `picored app APP up --for 1m`"
                )
            }
            Self::UdpBlocked { node, port } => {
                write!(f, "UDP port {port} to or from {node} is blocked (see `picored ping`)")
            }
            Self::Disk { node } => write!(f, "{node} cannot write to its disk"),
            Self::PacketLoss { node, only_peer } => {
                f.write_str(&event_text::packet_loss(node, only_peer.as_deref()))
            }
            Self::StatesUnknown { node, port } => write!(
                f,
                "this node does not receive the check results of {node}, so it would miss a failure there; open TCP \
                 port {port} between the servers (see `picored ping`)"
            ),
            Self::NotJoined(entries) => not_joined(f, entries),
            Self::Safety { app, reason } => {
                write!(f, "{app}: ")?;
                reason.fmt(f)
            }
            Self::Untried { app, node, cause } => {
                write!(f, "{app}: {node} {}", untried_text(cause.as_deref()))
            }
            Self::PublishesForOther { node, addr, owner } => write!(
                f,
                "{node} publishes {addr}, which belongs to {owner}: \"publish\" must list only a server's own \
                 addresses"
            ),
            Self::Override(entry) => of_override(f, entry),
            Self::AllAppsDown => f.write_str("all apps of this node are down"),
            Self::Down { app, instance, checks } => {
                let verdict = instance.verdict.known().unwrap_or(Verdict::Down);
                write!(f, "{app} is {} at {}", verdict.words(), instance.node)?;
                // A check's output does not explain a forced state.
                if instance.forced { f.write_str(", forced") } else { optional(f, ": ", *checks) }
            }
            Self::NotStarted { app, checks } => write!(f, "{app} has not come up here: {checks}"),
            Self::NotStartedAt { app, node } => write!(f, "{app} has not come up at {node}: its checks fail"),
            Self::Maint { app, instance } => {
                write!(f, "{app} is in maintenance at {}", instance.node)?;
                optional(f, ", set on ", instance.withdrawn_by.as_deref())
            }
            Self::FirstRun { handler, app, wait } => {
                write!(f, "handler {handler} for {app} does not run: ")?;
                wait.fmt(f)
            }
            Self::Handler(handler, fault) => of_handler(f, handler, *fault),
            Self::DoorClosed { node, handler } => write!(
                f,
                "{} refuses visitors (handler {handler}), so they go to the other servers",
                node.unwrap_or("this server")
            ),
            Self::Certificate { app, nodes, left } => write!(
                f,
                "{app}: the certificate on {} has {} left; renew it, and reload the web server",
                first_few(nodes.clone(), ", "),
                duration(*left)
            ),
            Self::FailingName { app, node, why } => {
                write!(f, "{app}: on {node}, {why}; run `picored doctor` there")
            }
            Self::Copy { app, node, alarm, advice } => write!(f, "{app}: {node} {alarm}; {advice}"),
            Self::Retest { node, handler, words } => {
                write!(f, "the dry run of {handler} fails on {node}: {words}; run `picored doctor` there")
            }
            Self::DnsDiffers { handler, fault } => write!(
                f,
                "failover does not work: the handler {handler} succeeds, but {fault}; check where the domain is \
                 delegated to (see `picored why`)"
            ),
            Self::HandOver { apps } => write!(
                f,
                "{}: if the application fails here, not every visitor is handed over; run `picored doctor`",
                alike::few(apps)
            ),
            Self::Differs(SettingDifference { part, name, nodes, other }) => {
                let (kind, what) = match part {
                    HashedPart::Handler => ("handler", "program, mode or apps"),
                    HashedPart::DnsNames => ("handler", "DNS_NAME, DNS_ZONE or DNS_TYPES"),
                    HashedPart::Policy => {
                        ("app", "min_up, all_down, verify, hold_up, outside, publish_max, prefer or standby")
                    }
                };
                let nodes = first_few(nodes.iter().map(ToString::to_string).collect(), ", ");
                write!(f, "the {kind} {name} is configured differently on {nodes} than on {other} ({what})")
            }
            Self::NoSuchServer { key, name } => write!(
                f,
                "\"{key}\" names {name}, but no server has this name; names must match letter for letter"
            ),
            Self::Logged(text) => f.write_str(text),
        }
    }
}

impl fmt::Display for Mismatch<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (missing, what, key) = match self {
            Self::Cluster(text) => return write!(f, "{text}: \"cluster\" must be the same on all servers"),
            Self::Refused(entry) => {
                write!(f, "{} cannot be joined", target_text(entry.target))?;
                optional(f, ": ", entry.error.map(|error| &*error.text))?;
                return f.write_str(": compare \"label\", \"keys\", \"cluster\" and \"allow\" on both");
            }
            Self::Key(missing) => (missing, "gossip key", "\"keys\" or \"keys_file\""),
            Self::Label(missing) => (missing, "label", "\"label\""),
        };
        let names = first_few(missing.iter().map(SocketAddr::to_string).collect(), " or ");
        write!(f, "this server and {names} do not have the same {what}: compare {key} on both")
    }
}

pub fn untried_text(cause: Option<&str>) -> String {
    format!("cannot start its checks: {}", visible(cause.unwrap_or("it is out of processes or memory")))
}

fn not_joined(f: &mut fmt::Formatter<'_>, entries: &[JoinEntry<'_>]) -> fmt::Result {
    let why = |entry: &JoinEntry<'_>| Some(format!("{}: {}", target_text(entry.target), entry.error?.text));
    let why = first_few(entries.iter().filter_map(why).collect(), "; ");
    f.write_str("some configured servers have not been reached since picored started")?;
    if why.is_empty() { Ok(()) } else { write!(f, " ({why})") }
}

fn of_override(f: &mut fmt::Formatter<'_>, entry: &control::Override) -> fmt::Result {
    let what = entry.app.as_deref().unwrap_or("all apps");
    if entry.failed {
        return write!(
            f,
            "{what} at {}: its turn has failed: {}; release again, or run `picored maint off`",
            entry.node, entry.reason
        );
    }

    let state = if entry.state == AppState::Maint { "in maintenance" } else { "forced up (checks ignored)" };
    write!(f, "{what} at {}: {state}", entry.node)?;
    optional(f, " for another ", entry.for_secs.map(|secs| duration(Duration::from_secs(secs))).as_deref())?;
    optional(f, ", set by ", control::by::name(&entry.by))?;
    optional(f, ": ", Some(&*entry.reason).filter(|reason| !reason.is_empty()))
}

fn of_handler(f: &mut fmt::Formatter<'_>, handler: &control::Handler, fault: HandlerFault) -> fmt::Result {
    let exit = handler.last_run.as_ref().and_then(|run| run.exit.as_deref());
    let exit = handler.said.as_deref().or(exit).unwrap_or("no exit");
    let times = handler.failures_in_a_row;
    write!(f, "handler {}", handler.name)?;
    optional(f, " for ", handler.app.as_deref())?;
    match fault {
        HandlerFault::GaveUp => {
            write!(f, " gave up here: {exit}; fix the cause (`picored status -v`), then run `picored reload`")
        }
        HandlerFault::Failing => write!(f, " failed {times} times in a row: {exit}; picored keeps retrying"),
        HandlerFault::Postponed => optional(f, " is ", handler.waits.as_deref()),
        HandlerFault::Stuck => f.write_str(" is stuck and cannot be killed"),
        HandlerFault::Failed if times == 1 => write!(f, " failed once: {exit}"),
        HandlerFault::Failed => write!(f, " failed {times} times in a row: {exit}"),
        HandlerFault::Differs { age } => write!(
            f,
            ": for {}, {} has published different addresses than this node would; compare the configuration and \
             `picored why` on both",
            duration(age),
            handler.runner.as_deref().unwrap_or("another server")
        ),
    }
}

fn optional(f: &mut fmt::Formatter<'_>, lead: &str, text: Option<&str>) -> fmt::Result {
    text.map_or(Ok(()), |text| write!(f, "{lead}{text}"))
}

fn first_few(mut names: Vec<String>, between: &str) -> String {
    if names.len() > SHOWN_MAX {
        names.truncate(SHOWN_MAX);
        names.push("…".into());
    }
    names.join(between)
}

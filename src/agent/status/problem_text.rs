//! The sentence that `status` prints for each [`Problem`], in the same order as the variants.

use core::fmt;
use core::time::Duration;

use super::phrases::{first_few, optional};
use super::problem::{HandlerFault, Problem};
use crate::agent::hand_over::renewals;
use crate::agent::logging::{event_text, site_text};
use crate::agent::setup::fingerprint::{HashedPart, SettingDifference};
use crate::check::AppState;
use crate::control::{self, target_text};
use crate::membership::JoinEntry;
use crate::safety::ranking::Verdict;
use crate::safety::ranking::position::Stage;
use crate::text::{alike, duration, visible};

impl fmt::Display for Problem<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Whole sites.
            Self::Sites { state, unexpected, apps } => {
                let (noun, verb) = if apps.len() == 1 { ("site", "is") } else { ("sites", "are") };
                write!(
                    f,
                    "the {noun} {} {verb} {}",
                    alike::few(apps),
                    site_text::describe(*state, *unexpected)
                )
            }
            Self::SparesLow { app, spares } => {
                write!(
                    f,
                    "{app} is low on spare servers: {} of {} are healthy",
                    spares.healthy(),
                    spares.total
                )
            }
            Self::Safety { app, reason } => {
                write!(f, "{app}: ")?;
                reason.fmt(f)
            }
            Self::AllAppsDown => f.write_str("all apps of this node are down"),
            Self::HandOver { apps } => write!(
                f,
                "{}: if the application fails here, not every visitor is handed over; run `picored doctor`",
                alike::few(apps)
            ),

            // One app on one server.
            Self::Down { app, instance, checks } => {
                let verdict = instance.verdict.known().unwrap_or(Verdict::Down);
                write!(f, "{app} is {} at {}", verdict.words(), instance.node)?;
                // `checks` is the summary of the checks, if it is known. It does not explain a state that an operator
                // has forced.
                if instance.forced { f.write_str(", forced") } else { optional(f, ": ", *checks) }
            }
            Self::NotStarted { app, checks } => write!(f, "{app} has not come up here: {checks}"),
            Self::NotStartedAt { app, node } => write!(f, "{app} has not come up at {node}: its checks fail"),
            Self::Untried { app, node, cause } => {
                write!(f, "{app}: {node} {}", untried_text(cause.as_deref()))
            }
            Self::SiteVersion { app, node, alarm, advice } => write!(f, "{app}: {node} {alarm}; {advice}"),
            Self::Override(entry) => of_override(f, entry),
            Self::Maint { app, instance } => {
                write!(f, "{app} is in maintenance at {}", instance.node)?;
                // `withdrawn_by` is the other node that has set the maintenance, if any.
                optional(f, ", set on ", instance.withdrawn_by.as_deref())
            }

            // Primaries and standbys.
            Self::StandIn { app, standby } => {
                write!(f, "{app}: {standby}")?;
                standby.promotion.iter().try_for_each(|promotion| write!(f, ". {promotion}"))
            }
            Self::Writable { app, node } => {
                write!(f, "{app}: the standby {node} may accept writes; run `picored doctor` there")
            }
            Self::Vacancy { app, vacancy } => write!(f, "{app}: {vacancy}"),
            // `bar` says why the server's role forbids it to get visitors. The only other stages that are reported are
            // those of a primary that has just rebooted.
            Self::Stage { app, node, stage } => match stage.bar() {
                Some(bar) if *stage == Stage::Restarting => write!(f, "{app}: {node} {bar}"),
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

            // Whether this node may make changes.
            // `electorate` is the number of voters, and `awaited` names the missing ones.
            Self::Alone { electorate, awaited, port } => write!(
                f,
                "no failover yet: 1 of {electorate} alive, waiting for {awaited}; install picored there, and open TCP \
                 and UDP port {port} between the servers"
            ),
            Self::Mismatch(mismatch, _) => mismatch.fmt(f),
            // A node without a quorum may still repair DNS.
            Self::MayNotAct(reason) if reason.is_no_quorum() => reason.fmt(f),
            Self::MayNotAct(reason) => {
                f.write_str("this node makes no changes: ")?;
                reason.fmt(f)
            }
            Self::NoQuorum { alive, electorate, awaited } => {
                write!(f, "no quorum: {alive} of {electorate} alive")?;
                optional(f, ", waiting for ", awaited.as_deref())
            }
            Self::NotJoined(entries) => not_joined(f, entries),

            // Servers and their network.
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
            Self::Newcomer { node } => write!(
                f,
                "{node} is new, and stays out of DNS until another server reaches its web port; check its firewall, or set \
                 \"outside\" to \"off\""
            ),

            // Certificates.
            Self::Certificate { app, nodes, left } => write!(
                f,
                "{app}: the certificate on {} has {} left; renew it, and reload the web server",
                first_few(nodes.clone(), ", "),
                duration(*left)
            ),
            Self::FailingName { app, node, why } => {
                write!(f, "{app}: on {node}, {why}; run `picored doctor` there")
            }
            Self::Renewal { node, cause } => {
                write!(f, "certificates would fail to renew on {node}: {}", renewals::explain(cause))
            }

            // Handlers.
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
            Self::Retest { node, handler, words } => {
                write!(f, "the dry run of {handler} fails on {node}: {words}; run `picored doctor` there")
            }
            Self::DnsDiffers { handler, fault } => write!(
                f,
                "failover does not work: the handler {handler} succeeds, but {fault}; check where the domain is \
                 delegated to (see `picored why`)"
            ),

            // The configuration.
            Self::Differs(difference) => of_difference(f, difference),
            Self::NoSuchServer { key, name } => write!(
                f,
                "\"{key}\" names {name}, but no server has this name; names must match letter for letter"
            ),
            Self::PublishesForOther { node, addr, owner } => write!(
                f,
                "{node} publishes {addr}, which belongs to {owner}: \"publish\" must list only a server's own \
                 addresses"
            ),

            Self::Logged(text) => f.write_str(text),
        }
    }
}

/// The words that follow the name of a node that cannot start its checks.
pub fn untried_text(cause: Option<&str>) -> String {
    format!("cannot start its checks: {}", visible(cause.unwrap_or("it is out of processes or memory")))
}

// The sentences of `status` that have several variants or optional parts.

/// Says that some `join` entries were not reached, with the errors of the first few.
pub(super) fn not_joined(f: &mut fmt::Formatter<'_>, entries: &[JoinEntry<'_>]) -> fmt::Result {
    let error_of =
        |entry: &JoinEntry<'_>| Some(format!("{}: {}", target_text(entry.target), entry.error?.text));
    let why = first_few(entries.iter().filter_map(error_of).collect(), "; ");
    f.write_str("some configured servers have not been reached since picored started")?;
    if why.is_empty() { Ok(()) } else { write!(f, " ({why})") }
}

/// Describes a failed turn, a maintenance, or an app that is forced up. Apps that are forced down are reported as down.
pub(super) fn of_override(f: &mut fmt::Formatter<'_>, entry: &control::Override) -> fmt::Result {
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

/// Describes a handler's fault.
pub(super) fn of_handler(
    f: &mut fmt::Formatter<'_>,
    handler: &control::Handler,
    fault: HandlerFault,
) -> fmt::Result {
    // The cause of a failure: what the handler has printed about it, or else how its last run has exited.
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

/// Says which nodes have other settings than the node `other`, and which settings those may be.
pub(super) fn of_difference(f: &mut fmt::Formatter<'_>, difference: &SettingDifference<'_>) -> fmt::Result {
    let SettingDifference { part, name, nodes, other } = difference;
    // The nodes compare only a hash of each part, so the text lists all settings that go into it.
    let (kind, what) = match part {
        HashedPart::Handler => ("handler", "program, mode or apps"),
        HashedPart::DnsNames => ("handler", "DNS_NAME, DNS_ZONE or DNS_TYPES"),
        HashedPart::Policy => {
            ("app", "min_up, all_down, verify, hold_up, outside, publish_max, prefer, standby or copy")
        }
    };
    let nodes = first_few(nodes.iter().map(ToString::to_string).collect(), ", ");
    write!(f, "the {kind} {name} is configured differently on {nodes} than on {other} ({what})")
}

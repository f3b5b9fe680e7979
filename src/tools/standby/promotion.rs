//! Makes this server the primary: stops the old one's writes, makes the last copy, and switches.
//!
//! If the old primary runs, the switch loses nothing. It refuses new writes, waits for the requests under way (the *drain*),
//! gives a last copy, and *resigns* its role. If it is down, or that fails, this server goes on with the newest data that it
//! can get, and the operator needs `--force` if `obstacle` finds a risk.
//!
//! `site.copying()` says who copies the data: picored (`Made`), or the operator, whose copy has a known age (`Watched`) or
//! not (`Unknown`). In the daemon's `Role`, `has_writes` means that the primary takes writes. A *lack* is something that this
//! server would miss as the primary, such as a user.

use core::time::Duration;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;

use super::daemon::DaemonClient;
use super::drain::Drained;
use super::fetch::repair::{self, Threshold};
use super::fetch::{self, CopyOccasion};
use super::link::{SshLink, Step};
use super::loss;
use super::record::CopyRecord;
use super::site::{Say, StandbyApp};
use crate::control::copy::CopyStep;
use crate::control::{Member, Role};
use crate::safety::ranking::backup::Copying;
use crate::safety::ranking::position::{Position, Stage};
use crate::safety::role::PROMOTION_LEASE;
use crate::tags::Name;
use crate::text::duration;

/// Why the primary has not resigned.
enum TakeOverError {
    /// The primary's writes may not have ended, or this server would lack something. The copy itself works.
    Refused(String),
    /// A copy has failed, or a request to the primary or to the daemon.
    Copy(String),
}

/// The result of the last copy from the old primary.
enum LastCopy {
    /// The copy is complete, and the old primary has resigned.
    Made,
    /// No running primary has data to give, or picored does not copy this app's data.
    NotTried,
    Failed(String),
}

impl From<String> for TakeOverError {
    fn from(why: String) -> Self {
        Self::Copy(why)
    }
}

/// Promotes this server. The caller must hold the app's lock.
pub fn run(site: &StandbyApp<'_>, is_forced: bool, say: Say<'_>) -> Result<(), String> {
    let (daemon, me) = (site.daemon(), site.node());
    let role = daemon.role()?;
    if !role.has_settled {
        return Err("picored has just started; try again in a minute".into());
    }
    // There is nothing to do if this server is the primary and takes writes, or has only paused them for a freeze.
    if role.primary.as_deref() == Some(me) && (role.stage == Stage::Ready || role.stage == Stage::Frozen) {
        say(&format!("{me} is the primary"));
        return Ok(());
    }

    let members = daemon.members()?;
    let running_primary = role
        .primary
        .as_deref()
        .filter(|name| members.iter().any(|member| member.name == *name && is_source(site, member)));

    let last_copy = match running_primary {
        Some(primary) if site.copying() == Copying::Made => match take_over(site, primary, is_forced, say) {
            Ok(()) => LastCopy::Made,
            Err(TakeOverError::Refused(why)) if is_forced => LastCopy::Failed(why),
            Err(TakeOverError::Refused(why)) => {
                CopyRecord { refusal: Some(why.clone()), ..CopyRecord::read(site) }.write(site)?;
                return Err(format!("{primary} stays the primary: {why}. {}", how_to_force(site)));
            }
            Err(TakeOverError::Copy(why)) => {
                let _ = daemon.report(CopyStep::Fail { why: &why });
                LastCopy::Failed(why)
            }
        },
        _ => LastCopy::NotTried,
    };
    match last_copy {
        LastCopy::Made => {}
        LastCopy::NotTried => go_on_without_primary(site, &role, &members, is_forced, say)?,
        LastCopy::Failed(why) => go_on_without_primary(site, &role, &members, is_forced, say)
            .map_err(|obstacle| format!("the last copy has failed: {why}; {obstacle}"))?,
    }

    daemon.report(CopyStep::Promote)?;
    say(&format!("{me} is the primary now, and takes writes"));
    if site.copying() == Copying::Made {
        let _ = CopyRecord { refusal: None, ..CopyRecord::read(site) }.write(site);
        let _ = loss::note_own_data(site);
    }
    Ok(())
}

/// Says why this server needs `--force` to be promoted without a last copy from the primary. `None` if it does not.
pub fn obstacle(site: &StandbyApp<'_>, role: &Role) -> Option<String> {
    let me = site.node();
    let force_advice = how_to_force(site);
    let primary = role.primary.as_deref().unwrap_or_default();

    // `Behind` is a primary that lacks data which a standby has. In the third case, this server is the primary, but takes no
    // writes because it has yet to hear from a standby.
    if role.stage == Stage::Behind {
        Some(format!("{me} has older data than a standby. {force_advice}"))
    } else if role.stage == Stage::NoData {
        Some(format!("{me} has no copy of the data. {force_advice}"))
    } else if primary == me {
        Some(format!("a standby that {me} cannot reach may have newer data. {force_advice}"))
    } else if role.has_writes && site.copying() == Copying::Made {
        Some(format!("{primary} still takes writes, which would be lost. {force_advice}"))
    } else if role.has_writes {
        Some(format!("{primary} still takes writes; run `picored maint on` there, and copy its data"))
    } else if role.is_stale && site.copying() != Copying::Unknown {
        Some(format!("{}. {force_advice}", describe_age(me, role)))
    } else {
        None
    }
}

fn how_to_force(site: &StandbyApp<'_>) -> String {
    format!("To promote {} anyway, run `picored promote {} --force` on it", site.node(), site.app)
}

pub fn describe_age(me: &str, role: &Role) -> String {
    let Some(age) = role.age_secs else { return format!("it is unknown how old the data on {me} is") };
    let [age, missing] = [age, role.missing_secs].map(|secs| duration(Duration::from_secs(secs)));
    let failure = if role.failure.is_empty() {
        String::new()
    } else {
        format!("; the copy is incomplete: {}", role.failure)
    };
    format!("the data on {me} is {age} old, and lacks up to {missing} of writes{failure}")
}

/// Makes a copy, freezes the primary, makes the last copy, and has the primary resign.
///
/// The first copy keeps the time without writes short, and shows that the last one can work.
fn take_over(
    site: &StandbyApp<'_>,
    primary: &str,
    is_forced: bool,
    say: Say<'_>,
) -> Result<(), TakeOverError> {
    let link = SshLink::open(site, primary)?;
    let lacks = fetch::run(&link, CopyOccasion::Routine, say)?;
    if !lacks.is_empty() && !is_forced {
        return Err(TakeOverError::Refused(lacks.join("; also, ")));
    }

    while_frozen(site.daemon(), || {
        let freeze = drain(&link, is_forced, say).map_err(TakeOverError::Refused)?;
        say(&format!("{primary} has stopped its writes"));
        fetch::run(&link, CopyOccasion::Routine, say)?;
        Ok(link.ask(Step::Resign { freeze })?)
    })
}

/// Waits for the requests on the primary, and returns the number of its freeze.
fn drain(link: &SshLink<'_>, is_forced: bool, say: Say<'_>) -> Result<u64, String> {
    // A primary of version 0.9 knows only the plain step, and never refuses it because of a request.
    if is_forced && let Ok(Drained { freeze, risk }) = link.ask(Step::ForcedDrain) {
        if let Some(risk) = risk {
            say(&format!("a write may be lost on {}: {risk}", link.server));
        }
        return Ok(freeze);
    }
    link.ask(Step::Drain)
}

/// Runs `work` while the primary is asked to refuse writes. A thread renews that request.
///
/// If this process dies, the lease runs out, and the primary takes writes again.
fn while_frozen(
    daemon: DaemonClient<'_>,
    work: impl FnOnce() -> Result<(), TakeOverError>,
) -> Result<(), TakeOverError> {
    daemon.report(CopyStep::Freeze)?;
    let (keep_going, stop) = mpsc::channel::<()>();

    let result = thread::scope(|scope| {
        scope.spawn(move || {
            while stop.recv_timeout(PROMOTION_LEASE / 4) == Err(RecvTimeoutError::Timeout) {
                let _ = daemon.report(CopyStep::Freeze);
            }
        });
        // Dropping the sender ends the thread, even if `work` panics.
        let _keep_going = keep_going;
        work()
    });
    let _ = daemon.report(CopyStep::Thaw);
    result
}

/// Prepares a promotion without a last copy: fetches a newer copy from another standby, or else repairs the data here. Unless
/// `is_forced` is set, it fails if there is an [`obstacle`]. `before` is the role from before the promotion began.
fn go_on_without_primary(
    site: &StandbyApp<'_>,
    before: &Role,
    members: &[Member],
    is_forced: bool,
    say: Say<'_>,
) -> Result<(), String> {
    let is_standby = before.primary.as_deref() != Some(site.node());
    if site.copying() == Copying::Made && is_standby && !before.has_writes {
        let fetched = match newer_standby(site, members) {
            Some(other) => SshLink::open(site, other)
                .and_then(|link| fetch::run(&link, CopyOccasion::FromStandby, say))
                .map(drop)
                .map_err(|why| {
                    format!("{other} has a newer copy, which cannot be fetched: {why}. Promote that server")
                }),
            None => repair::run(site, Threshold::AnyLost),
        };
        if !is_forced {
            fetched?;
        }
    }

    // An attempt that has just failed may have frozen the primary, so the daemon may say that it takes no writes. It will
    // take them again in a moment, so the earlier answer counts too.
    let mut role = site.daemon().role()?;
    role.has_writes |= before.has_writes;
    match obstacle(site, &role) {
        Some(obstacle) if !is_forced => return Err(obstacle),
        _ if site.copying() != Copying::Unknown && is_standby => say(&describe_age(site.node(), &role)),
        _ => {}
    }
    Ok(())
}

/// Finds the running server with the newest copy, if that is newer than the one here.
///
/// A standby announces a serial when its copy begins, and the date only when the copy is complete. A higher serial alone may
/// thus belong to a copy that has broken off, so both must be newer.
fn newer_standby<'a>(site: &StandbyApp<'_>, members: &'a [Member]) -> Option<&'a str> {
    let own = position(site, members.iter().find(|member| member.is_self)?);
    let is_newer = |other: Position<'_>| {
        (other.term, other.serial) > (own.term, own.serial) && other.copied_at > own.copied_at
    };

    let newer = members.iter().filter(|member| is_source(site, member) && is_newer(position(site, member)));
    newer.max_by_key(|member| position(site, member).serial).map(|member| &*member.name)
}

/// Whether a member is another server that runs and has data to give.
fn is_source(site: &StandbyApp<'_>, member: &Member) -> bool {
    let is_running = member.state.known().is_some_and(|state| state.is_running());
    is_running && !member.is_self && !position(site, member).stage.lacks_data()
}

/// Reads the tag in which a member announces its data: the term and serial, when it was copied, and its stage.
fn position<'a>(site: &StandbyApp<'_>, member: &'a Member) -> Position<'a> {
    Position::parse(member.tags.get(&Name::Position(site.app).to_string()).map_or("", String::as_str))
}

//! Makes this server the primary. `picored promote` calls [`run`], and so does the daemon's child.
//!
//! If the old primary runs, the switch loses nothing: it stops its writes, gives a last copy, and resigns (`take_over.rs`). If it
//! is down, or that fails, this server goes on with the newest data that it can get (`sources.rs`). The operator then needs
//! `--force` if `risk.rs` finds that writes could be lost.
//!
//! `site.copying()` says who copies the data: picored (`Made`), or the operator, whose copy has a known age (`Watched`) or
//! not (`Unknown`). In the daemon's `Role`, `has_writes` means that the primary takes writes.

mod risk;
mod sources;
mod take_over;

pub use risk::{describe_age, obstacle};

use super::fetch::repair::{self, Threshold};
use super::fetch::{self, CopyOccasion};
use super::link::SshLink;
use super::record::CopyRecord;
use super::role_command::CommandLock;
use super::site::{Say, StandbyApp};
use super::{jobs, loss, role_command};
use crate::control::copy::CopyStep;
use crate::control::{Member, Role};
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::publish_limit::Copying;
use crate::tools::host::terminal;
use risk::how_to_force;
use take_over::TakeOverError;

/// The result of the last copy from the old primary.
enum LastCopy {
    /// The copy is complete, and the old primary has resigned.
    Made,
    /// No running primary has data to give, or picored does not copy this app's data.
    NotTried,
    Failed(String),
}

/// How the operator agrees to a loss of writes.
#[derive(Clone, Copy, PartialEq)]
pub enum Consent {
    /// Nobody can be asked. The promotion may lose the few writes that a recent copy lacks.
    Implied,
    /// The operator is at a terminal, and is asked before any write is lost.
    Asked,
    /// `--force`
    Forced,
}

/// Promotes this server. The caller must hold the app's lock.
pub fn run(site: &StandbyApp<'_>, consent: Consent, say: Say<'_>) -> Result<(), String> {
    let (daemon, me, is_forced) = (site.daemon(), site.node(), consent == Consent::Forced);
    // The wait for a standby's run comes before the site's writes are paused.
    let lock = CommandLock::take(site);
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
    // If the old primary runs and picored copies the data, try the switch that loses nothing.
    let last_copy = match sources::running_primary(site, &role, &members) {
        Some(primary) if site.copying() == Copying::Made => make_last_copy(site, primary, is_forced, say)?,
        _ => LastCopy::NotTried,
    };
    match last_copy {
        LastCopy::Made => {}
        LastCopy::NotTried => go_on_without_primary(site, &role, &members, consent, &lock, say)?,
        LastCopy::Failed(why) if consent == Consent::Asked => {
            say(&format!("the last copy has failed: {why}"));
            go_on_without_primary(site, &role, &members, consent, &lock, say)?;
        }
        LastCopy::Failed(why) => go_on_without_primary(site, &role, &members, consent, &lock, say)
            .map_err(|obstacle| format!("the last copy has failed: {why}; {obstacle}"))?,
    }

    daemon.report(CopyStep::Promote)?;
    say(&format!("{me} is the primary now, and takes writes"));
    if site.copying() == Copying::Made {
        // Forget any earlier refusal. Record the data as it is now, so that a later loss of it is noticed.
        let _ = CopyRecord::update(site, |record| (record.refusal, record.service) = (None, None));
        let _ = loss::note_own_data(site);
        if let Err(why) = jobs::start(site) {
            say(&format!("WARNING: the database's scheduled events do not run yet: {why}"));
        }
    }
    Ok(())
}

/// Tries to take over from the running primary. A failed copy is no error, but a result. The error is for a take-over
/// that was refused, for example because writes may still arrive, unless the promotion is forced.
fn make_last_copy(
    site: &StandbyApp<'_>,
    primary: &str,
    is_forced: bool,
    say: Say<'_>,
) -> Result<LastCopy, String> {
    match take_over::run(site, primary, is_forced, say) {
        Ok(()) => Ok(LastCopy::Made),
        Err(TakeOverError::Refused(why)) if is_forced => Ok(LastCopy::Failed(why)),
        Err(TakeOverError::Refused(why)) => {
            // The stored refusal keeps the daemon from trying again by itself.
            CopyRecord::update(site, |record| record.refusal = Some(why.clone()))?;
            Err(format!("{primary} stays the primary: {why}. {}", how_to_force(site)))
        }
        Err(TakeOverError::Copy(why)) => {
            let _ = site.daemon().report(CopyStep::Fail { why: &why });
            Ok(LastCopy::Failed(why))
        }
    }
}

/// Prepares a promotion without a last copy. Unless `is_forced` is set, it fails if there is an [`obstacle`], which is
/// a reason why writes could be lost. `before` is the daemon's view from before the promotion began.
fn go_on_without_primary(
    site: &StandbyApp<'_>,
    before: &Role,
    members: &[Member],
    consent: Consent,
    lock: &CommandLock,
    say: Say<'_>,
) -> Result<(), String> {
    let is_forced = consent == Consent::Forced;
    let is_standby = before.primary.as_deref() != Some(site.node());
    if site.copying() == Copying::Made && is_standby && !before.has_writes {
        let fetched = get_newest_data(site, members, say);
        if !is_forced {
            fetched?;
        }
    }

    let role = require_no_obstacle(site, before, consent)?;
    if is_standby && site.copying() != Copying::Unknown {
        say(&describe_age(site.node(), &role));
    }
    if is_standby && consent == Consent::Asked {
        let question = format!("Make {} the primary, without the writes that it lacks?", site.node());
        lock.released_during(|| terminal::confirm(&question))?;
        // The primary may have returned while the question was open.
        require_no_obstacle(site, before, consent)?;
    }
    prepare_application(site, is_forced, say).map_err(|why| format!("{why}. {}", how_to_force(site)))
}

/// Asks the daemon for the roles, and fails if they show an [`obstacle`] to which the operator has not consented.
fn require_no_obstacle(site: &StandbyApp<'_>, before: &Role, consent: Consent) -> Result<Role, String> {
    // A take-over that has just failed may have left the primary frozen, so the daemon may say that it takes no writes.
    // It will take them again in a moment. So it counts as taking writes if it did so before the promotion began.
    let mut role = site.daemon().role()?;
    role.has_writes |= before.has_writes;
    // The operator can judge the age of the data when he is asked.
    role.is_stale &= consent != Consent::Asked;
    match obstacle(site, &role) {
        Some(obstacle) if consent != Consent::Forced => Err(obstacle),
        _ => Ok(role),
    }
}

/// Runs the operator's command for the new primary, before it takes writes.
fn prepare_application(site: &StandbyApp<'_>, is_forced: bool, say: Say<'_>) -> Result<(), String> {
    match role_command::run(site, "primary") {
        Err(why) if is_forced => say(&format!("WARNING: {why}")),
        Err(why) => return Err(why),
        Ok(()) => site.policy.role_command().into_iter().for_each(|line| say(&format!("ran `{line}`"))),
    }
    Ok(())
}

/// Fetches a newer copy from another standby, or else repairs the data here.
fn get_newest_data(site: &StandbyApp<'_>, members: &[Member], say: Say<'_>) -> Result<(), String> {
    let Some(other) = sources::newer_standby(site, members) else {
        return repair::run(site, Threshold::AnyLost);
    };
    match SshLink::open(site, other).and_then(|link| fetch::run(&link, CopyOccasion::FromStandby, say)) {
        Ok(_) => Ok(()),
        Err(why) => {
            Err(format!("{other} has a newer copy, which cannot be fetched: {why}. Promote that server"))
        }
    }
}

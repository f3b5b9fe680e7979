//! Answers the request `copy`, which the programs in `tools/standby/` send to the daemon on their own server.
//!
//! Those programs move a site's data from the primary to a standby, while the daemon keeps this server's role. So they ask
//! for the role, and report each *step* of their work. The steps come in this order:
//!
//! | Task | Steps |
//! | --- | --- |
//! | A copy | `Export` on the primary. On the standby `Begin`, and then `Done`, `Lacks` or `Fail`. |
//! | A promotion | `Freeze` on the standby, a last copy, `Resign` on the primary, `Promote` on the standby. `Thaw` cancels it. |
//! | An inspection of this server's data | `Intact` or `Emptied`. |

use core::time::Duration;

use crate::agent::{CommandResult, Facts, OwnApp};
use crate::control;
use crate::control::copy::{CopyStep, Exported};
use crate::delivery::{AppDecision, test_run};
use crate::membership::Member;
use crate::safety::hand_over::takes_writes;
use crate::safety::ranking::position::{Position, Stage};
use crate::safety::role::{DataCheck, PROMOTION_LEASE};
use crate::time::Instant;

/// Carries out one step for an app, and returns the message of the reply.
pub fn take_step(now: Instant, facts: &Facts, own: &mut OwnApp, step: CopyStep<'_>) -> CommandResult<String> {
    let unix_secs = facts.wall.unix_secs(now);
    let mut message = String::new();

    match step {
        CopyStep::Ask => {}

        // A copy.
        // The primary gives the copy its serial number. `term` and `serial` describe the data that the standby has
        // now.
        CopyStep::Export { standby, term, serial } => {
            let standby = facts.membership.member(standby).ok_or("the standby is no member here")?;
            let standby_has = Position { term, serial, ..Position::default() };
            message = export(own, standby, standby_has, unix_secs)?.to_message();
        }
        // The standby notes which copy it is receiving.
        CopyStep::Begin { term, serial } => {
            require_standby(own)?;
            own.role.saved.term = term;
            own.role.saved.serial = serial;
            own.role.restart.handle_new_data();
        }
        // The data has arrived, and is `age_secs` old. With a `fault`, the copy counts as failed all the same.
        CopyStep::Done { age_secs, fault } => {
            require_standby(own)?;
            own.role.saved.copied_at = unix_secs.saturating_sub(age_secs);
            own.service.handle_copy(now, Duration::from_secs(age_secs.min(u32::MAX.into())));
            match fault {
                None => own.data_copy.handle_success(),
                Some(fault) => own.data_copy.handle_failure(fault),
            }
        }
        // The data has arrived, but this server lacks something else that it would need as the primary.
        CopyStep::Lacks { age_secs, lack } => {
            require_standby(own)?;
            own.role.saved.copied_at = unix_secs.saturating_sub(age_secs);
            own.service.handle_copy(now, Duration::from_secs(age_secs.min(u32::MAX.into())));
            own.data_copy.handle_lack(lack);
        }
        CopyStep::Fail { why } => {
            require_standby(own)?;
            own.data_copy.handle_failure(why);
        }
        // This server had writes that the primary lacks, and has saved them at `place`.
        CopyStep::LostWrites { place } => own.data_copy.handle_lost_writes(place.unwrap_or_default()),

        // A promotion. While `promoting_until` is set, this server's tags ask the primary to refuse writes.
        CopyStep::Freeze => {
            require_standby(own)?;
            own.role.promoting_until = Some(now + PROMOTION_LEASE);
        }
        CopyStep::Thaw => {
            require_standby(own)?;
            own.role.promoting_until = None;
            own.role.restart.handle_promotion_end();
        }
        CopyStep::Resign { freeze } => {
            // The primary numbers its freezes, and `freeze` is the one during which the standby made its last copy.
            // If that freeze has ended, the primary may have taken writes that the copy lacks.
            let is_same_freeze = own.role.stage == Stage::Frozen && own.role.freezes == freeze;
            if !is_same_freeze {
                return Err("the primary has taken writes again".into());
            }
            own.role.resign(unix_secs);
        }
        CopyStep::Promote => own.role.promote(&facts.membership, &own.checks.config().name, unix_secs),

        // An inspection, which tests whether the primary's data is still there. `Emptied` means that most of it is
        // gone.
        CopyStep::Emptied => own.role.handle_inspection(DataCheck::Emptied),
        CopyStep::Intact => own.role.handle_inspection(DataCheck::Intact),
    }

    Ok(message)
}

/// Finds `app` in `apps`. Fails unless this server is its primary or one of its standbys.
pub fn index_of(apps: &[OwnApp], app: &str) -> CommandResult<usize> {
    let Some(index) = apps.iter().position(|own| own.name() == app) else {
        return Err(test_run::unknown("app", app, apps.iter().map(|own| own.name())));
    };
    if !apps[index].has_role() {
        return Err(format!("{app} has no read-only standby, or does not run on this server"));
    }
    Ok(index)
}

/// Builds the reply to [`CopyStep::Ask`]. [`control::Role`] explains the fields.
pub fn role_reply(now: Instant, facts: &Facts, own: &OwnApp, app: &AppDecision) -> control::Role {
    // The primary is the only server that takes writes.
    let primary = app.instances.iter().find(|server| server.is_only_writer);
    let saved = &own.role.saved;
    let copied_at = if saved.copied_at > 0 { Some(saved.copied_at) } else { None };

    control::Role {
        has_settled: facts.rules.has_settled,
        stage: own.role.stage.into(),
        named: saved.named.clone(),
        primary: primary.map(|server| server.node.to_string()),
        has_writes: primary.is_some_and(takes_writes),
        is_called: saved.is_called,
        freezes: own.role.freezes,
        term: saved.term,
        serial: saved.serial,
        age_secs: copied_at.map(|at| facts.wall.unix_secs(now).saturating_sub(at)),
        missing_secs: own.data_copy.missing_secs(saved.copied_at),
        is_stale: own.data_copy.is_stale(saved.copied_at),
        has_served: own.service.has_served(),
        failure: own.data_copy.cause.to_string(),
    }
}

/// On the primary: gives the next serial number to a copy for `standby`, whose data is at the position `standby_has`.
fn export(
    own: &mut OwnApp,
    standby: &Member,
    standby_has: Position,
    unix_secs: u64,
) -> CommandResult<Exported> {
    let Some(serial) = own.role.export(&standby.name, standby_has, unix_secs) else {
        return Err("this server is not the primary, or has older data than the standby".into());
    };
    Ok(Exported { term: own.role.saved.term, serial })
}

/// Refuses a step on the primary, which is the only server whose `role.term` is set.
fn require_standby(own: &OwnApp) -> CommandResult<()> {
    if own.role.term.is_some() { Err("this server is the primary".into()) } else { Ok(()) }
}

//! The request `copy`, by which `tools/standby/` learns this server's role, and reports what it has done.
//!
//! The daemon keeps the role and the child moves the data, so the child reports each *step*. For a copy, the primary
//! numbers it (`Export`), and the standby reports `Begin` and then `Done`, `Lacks` or `Fail`. `Lacks` means that the copy
//! is complete, but the server would miss something as the primary. For a promotion, the standby asks for a `Freeze` and
//! makes a last copy. The primary then gives up its role (`Resign`) and the standby takes it (`Promote`), or `Thaw` calls
//! it off. `Intact` and `Emptied` say whether the primary still has its data. `LostWrites` says where this server has saved
//! writes that the primary lacks.

use crate::agent::operator::Result;
use crate::agent::{Agent, ClientId};
use crate::control::copy::{CopyStep, Exported};
use crate::control::{self, reply_line};
use crate::delivery::test_run;
use crate::safety::hand_over::takes_writes;
use crate::safety::ranking::position::{Position, Stage};
use crate::safety::role::{DataCheck, PROMOTION_LEASE};
use crate::time::Instant;

impl Agent {
    /// Carries out one step for an app. Except for `Ask`, the reply waits until the state file is written.
    pub(super) fn take_copy_step(
        &mut self,
        now: Instant,
        client: ClientId,
        app: &str,
        step: CopyStep<'_>,
    ) -> Result<()> {
        let Some(index) = self.apps.iter().position(|own| own.name() == app) else {
            return Err(test_run::unknown("app", app, self.apps.iter().map(|own| own.name())));
        };
        let unix_secs = self.wall.unix_secs(now);
        let own = &mut self.apps[index];
        if !own.has_role() {
            return Err(format!("{app} has no read-only standby, or does not run on this server"));
        }

        let role = &mut own.role;
        let mut message = String::new();
        match step {
            CopyStep::Ask => {
                self.reply(client, reply_line(&self.role_reply(now, index)));
                return Ok(());
            }
            CopyStep::Export { standby, term, serial } => {
                let standby = self.membership.member(standby).ok_or("the standby is no member here")?;
                let position = Position { term, serial, ..Position::default() };
                let serial = role.export(&standby.name, position, unix_secs).ok_or(NO_SOURCE)?;
                message = Exported { term: role.saved.term, serial }.to_message();
            }
            // The freezes are numbered. If the standby's last copy is from an earlier one, it may lack writes.
            CopyStep::Resign { freeze } if role.stage == Stage::Frozen && role.freezes == freeze => {
                role.resign(unix_secs)
            }
            CopyStep::Resign { .. } => return Err("the primary has taken writes again".into()),
            CopyStep::Promote => role.promote(&self.membership, app, unix_secs),
            CopyStep::Emptied => role.handle_inspection(DataCheck::Emptied),
            CopyStep::Intact => role.handle_inspection(DataCheck::Intact),
            CopyStep::LostWrites { place } => own.data_copy.handle_lost_writes(place.unwrap_or_default()),

            // Only a standby may take the remaining steps.
            _ if role.term.is_some() => return Err("this server is the primary".into()),
            CopyStep::Begin { term, serial } => {
                role.saved.term = term;
                role.saved.serial = serial;
            }
            CopyStep::Done { age_secs, fault } => {
                role.saved.copied_at = unix_secs.saturating_sub(age_secs);
                match fault {
                    None => own.data_copy.handle_success(),
                    Some(fault) => own.data_copy.handle_failure(fault),
                }
            }
            CopyStep::Lacks { age_secs, lack } => {
                role.saved.copied_at = unix_secs.saturating_sub(age_secs);
                own.data_copy.handle_lack(lack);
            }
            CopyStep::Fail { why } => own.data_copy.handle_failure(why),
            CopyStep::Freeze => role.promoting_until = Some(now + PROMOTION_LEASE),
            CopyStep::Thaw => role.promoting_until = None,
        }

        self.run_pass(now);
        self.reply_when_stored(now, client, message);
        Ok(())
    }

    /// Builds the reply to [`CopyStep::Ask`] for the app at this index.
    fn role_reply(&self, now: Instant, index: usize) -> control::Role {
        let (own, app) = (&self.apps[index], &self.decisions[index]);
        let primary = app.instances.iter().find(|server| server.is_only_writer);
        let saved = &own.role.saved;
        let copied_at = if saved.copied_at > 0 { Some(saved.copied_at) } else { None };

        control::Role {
            has_settled: self.rules.has_settled,
            stage: own.role.stage.into(),
            named: saved.named.to_string(),
            primary: primary.map(|server| server.node.to_string()),
            has_writes: primary.is_some_and(takes_writes),
            is_called: saved.is_called,
            freezes: own.role.freezes,
            term: saved.term,
            serial: saved.serial,
            age_secs: copied_at.map(|at| self.wall.unix_secs(now).saturating_sub(at)),
            missing_secs: own.data_copy.missing_secs(saved.copied_at),
            is_stale: own.data_copy.is_stale(saved.copied_at),
            failure: own.data_copy.cause.to_string(),
        }
    }
}

const NO_SOURCE: &str = "this server is not the primary, or has older data than the standby";

//! What counts as a failure of this server when backups are ordered (`safety/steadiness.rs`).

use crate::agent::Agent;
use crate::check::AppState;
use crate::safety::Reason;

impl Agent {
    /// The whole server was away: it has booted, was suspended, or is cut off. In maintenance, that was planned.
    pub(crate) fn note_absence(&mut self) {
        for own in self.apps.iter_mut().filter(|own| own.app.state() != AppState::Maint) {
            own.last_failure.handle_failure();
        }
    }

    /// Runs in every pass.
    pub(crate) fn number_failures(&mut self) {
        // A node that has never had a quorum is only waiting for the others to start.
        let is_cut_off = self.rules.may_act.as_ref().is_err_and(Reason::is_no_quorum);
        if is_cut_off && self.rules.votes.never_seen.is_none() {
            self.note_absence();
        }
        for (own, app) in self.apps.iter_mut().zip(&self.decisions) {
            let Some(instance) = app.instance(&self.identity.node) else { continue };
            let before = own.last_failure;
            match instance.effective() {
                _ if own.policy.backup.is_none() => own.last_failure.0 = None,
                AppState::Down if !instance.forced => own.last_failure.handle_failure(),
                AppState::Up if instance.fault.is_some() => own.last_failure.handle_failure(),
                AppState::Up if self.rules.may_act.is_ok() => own.last_failure.handle_up(&app.instances),
                _ => {}
            }
            self.dirty |= own.policy.backup.is_some() && own.last_failure != before;
        }
    }
}

//! Puts the content of the state file back into a new agent.
//!
//! That takes two steps. `restore` runs while the agent is created. The driver then calls `handle_boot`, which finds out
//! whether the machine has rebooted. If so, the apps start anew too: they get their `grace`, the time that they have to
//! come up, and their saved strain is dropped.

use std::rc::Rc;

use super::saved::Saved;
use crate::agent::inputs::own_addresses::OwnAddresses;
use crate::agent::logging::event_text;
use crate::agent::{Agent, OwnApp};
use crate::check::{AppState, Strain};
use crate::limits::APPS_MAX;
use crate::membership::PacketLoss;
use crate::safety::copies::{CopyState, LEARNING_TIME, OwnCopy};
use crate::safety::role::Role;
use crate::safety::standing::Damping;
use crate::time::Instant;

impl Agent {
    /// Restores the members and the check results. Must run before the first input.
    pub(crate) fn restore(&mut self, now: Instant, saved: Saved) {
        let date = self.wall.date(now);
        for own in &mut self.apps {
            restore_app(now, own, &saved);
        }
        // The strains wait for `handle_boot`.
        self.state_file.strains = saved.strains;
        self.identity.addresses = OwnAddresses::restore(&saved.own_addresses);
        self.membership.restore(now, date, saved.membership);
        self.membership.resume_packet_loss(PacketLoss::from_tag(saved.packet_loss.as_deref()));
        self.state_file.boot = saved.boot;
        self.rules.acts_since = saved.acts_since.map(|unix| date.past(unix));
        self.operator.out_since =
            saved.out_since.into_iter().map(|(node, unix)| (node, date.past(unix))).collect();

        // Restore the last known state of each instance, so that a change during the restart is logged as one. Those of
        // the other members come from their saved tags.
        for (app, state) in saved.check_results.iter().take(APPS_MAX) {
            if let Some(state) = AppState::parse(state) {
                let has_settled = false;
                self.transitions.learn(&self.identity.node, app, state, has_settled);
            }
        }
        let others = self.membership.members().filter(|member| *member.name != *self.identity.node);
        let names: Vec<Rc<str>> = others.map(|member| member.name.clone()).collect();
        for node in &names {
            self.compare_app_tags(now, node);
        }
        self.transitions.mark_restored();
        self.emit(event_text::restored(now, &saved.node, names.len()));
    }

    /// Takes a text that changes whenever the machine boots. Call it once, right after the start.
    pub fn handle_boot(&mut self, now: Instant, boot: &str) {
        self.before_input(now);
        let before = core::mem::replace(&mut self.state_file.boot, boot.into());
        let strains = core::mem::take(&mut self.state_file.strains);
        let has_rebooted = !before.is_empty() && *before != *boot;
        if has_rebooted {
            for own in &mut self.apps {
                own.checks.begin_grace(now);
                own.role.handle_boot();
            }
            // The site may have changed while the server was off.
            self.note_absence(now);
            self.history.has_rebooted = true;
            // Whatever a handler has set up on this machine may be gone.
            let is_alone = self.membership.members().len() == 1;
            self.delivery.handle_reboot(is_alone);
        } else {
            self.resume_strains(now, &strains);
        }
        self.needs_pass = true;
        self.after_input(now);
    }

    /// Restores the apps' saved strains. This is skipped after a reboot, which may repair an app, whereas a restart of
    /// picored does not.
    fn resume_strains(&mut self, now: Instant, strains: &[(Box<str>, Box<str>)]) {
        for own in &mut self.apps {
            if let Some(strain) = entry_of(strains, own.name()).and_then(|strain| Strain::parse(strain)) {
                own.checks.resume(now, strain);
                // The server was kept in DNS despite its failed checks. It stays in for the time that its checks need
                // to forget failures.
                if strain == Strain::Kept {
                    own.standing.despite_failures = Damping::resumed(now + own.checks.config().calm_time());
                }
            }
        }
    }
}

/// Restores what the file has about one of this node's apps, apart from its strain.
fn restore_app(now: Instant, own: &mut OwnApp, saved: &Saved) {
    if saved.has_started(own.name()) {
        own.checks.end_grace(now);
    }

    let app = own.name();
    // `Saved` explains these values.
    let last_failure = entry_of(&saved.last_failures, app).copied();
    let term = entry_of(&saved.terms, app).copied();
    let role = entry_of(&saved.roles, app).cloned();
    let copy = entry_of(&saved.copies, app);
    let lead = entry_of(&saved.leads, app).copied();

    own.last_failure.0 = last_failure.and_then(|number| number.try_into().ok());
    *own.role = Role::restore(term, role);
    if let Some(copy) = copy {
        own.site_version = OwnCopy::restore(copy);
        own.site_version.known_lead = lead;
        // The server was serving despite its old copy. It goes on doing so while it learns how the others are.
        if own.site_version.state == CopyState::StandsIn {
            own.standing.despite_copy = Damping::resumed(now + LEARNING_TIME);
        }
    }
}

/// The value for `app` in one of the state file's lists.
fn entry_of<'a, T>(list: &'a [(impl AsRef<str>, T)], app: &str) -> Option<&'a T> {
    list.iter().find(|(name, _)| name.as_ref() == app).map(|(_, value)| value)
}

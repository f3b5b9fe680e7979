//! Finds the maintenance that explains an outage. The result is the cause of the planned alarm.
//!
//! An outage is *planned* if the operator has announced it. That is done either on the server itself, whose tag for the app
//! then says `maint`, or on another node, which is called a *withdrawal*. A failed member can no longer change its tags, so
//! a maintenance in them only counts until its announced end. In place of an app, `*` means all apps.

use core::cell::OnceCell;
use core::time::Duration;

use super::causes::announced_cause;
use crate::check::AppState;
use crate::check::cause::Cause;
use crate::delivery::inputs::world::World;
use crate::delivery::runs::context::Pass;
use crate::membership::Member;
use crate::tags::{Name, to_text};
use crate::view;

/// How long a failed member's maintenance counts if its tags do not say when it ends.
pub const MAINT_ASSUMED: Duration = Duration::from_hours(24);

/// Looks up maintenances during one pass.
pub(super) struct Maintenance<'a> {
    world: &'a World<'a>,
    /// The tags `m.NODE` of all running members. They are read on first use, because most passes find no outage.
    withdrawals: OnceCell<Vec<Withdrawal<'a>>>,
}

/// A tag `m.NODE`, with which `holder` puts apps of another node into maintenance.
struct Withdrawal<'a> {
    holder: &'a Member,
    node: &'a str,
    /// The apps, separated by commas, or `*`.
    apps: &'a str,
}

impl<'a> Maintenance<'a> {
    pub(super) fn new(world: &'a World<'a>) -> Self {
        Self { world, withdrawals: OnceCell::new() }
    }

    /// The maintenance that explains a failed member. The member is down as planned if it has the turn to reboot, or if
    /// all its apps are in maintenance.
    pub(super) fn of_failed_node(&self, pass: &mut Pass<'_>, member: &Member) -> Option<String> {
        // The tag `Until` is the latest end of the member's turn, so the member has a turn.
        if member.tags().has(Name::Until) && !has_expired(pass, member) {
            return Some(self.of_reboot(member));
        }

        // Every app must be in maintenance, and the last app's maintenance is returned. The initial value is for a
        // member without apps.
        let mut explanation = self.set_by_peer(member, "*");
        for (app, state) in member.tags().each(Name::App) {
            let is_set_locally = is_maint(state) && !has_expired(pass, member);
            explanation = match self.set_by_peer(member, app) {
                Some(explanation) => Some(explanation),
                None if is_set_locally => Some(self.set_locally(member, app)),
                None => return None,
            };
        }
        explanation
    }

    /// Describes a turn to reboot, with the reason that the operator gave, if there is one.
    fn of_reboot(&self, member: &Member) -> String {
        let mut apps = member.tags().each(Name::App).filter(|(_, state)| is_maint(state));
        match apps.find_map(|(app, _)| announced_cause(self.world, member, app)) {
            None => "it is its turn to reboot".into(),
            reason => describe(reason),
        }
    }

    /// Describes the maintenance of an app that `member` itself announces as `maint`.
    pub(super) fn set_locally(&self, member: &Member, app: &str) -> String {
        describe(announced_cause(self.world, member, app))
    }

    /// Describes the maintenance that another node has set for `app` on `member`, if any.
    pub(super) fn set_by_peer(&self, member: &Member, app: &str) -> Option<String> {
        let withdrawals = self.withdrawals.get_or_init(|| withdrawals(self.world));
        let tag =
            withdrawals.iter().find(|tag| *tag.node == *member.name && view::lists_app(tag.apps, app))?;

        Some(describe(tag.holder.tags().get(Name::MaintWhy(tag.node)).map(to_text)))
    }
}

/// Collects the withdrawals from the tags of all running members.
fn withdrawals<'a>(world: &World<'a>) -> Vec<Withdrawal<'a>> {
    let mut withdrawals = Vec::new();
    for &holder in world.members.iter().filter(|member| member.state.is_running()) {
        for (node, apps) in holder.tags().each(Name::Maint) {
            withdrawals.push(Withdrawal { holder, node, apps });
        }
    }
    withdrawals
}

/// Whether the maintenance in a failed member's last tags is over. If not, another pass is scheduled for its end.
fn has_expired(pass: &mut Pass<'_>, member: &Member) -> bool {
    let tags = member.tags();
    // The announced end of the maintenance, or else of the turn.
    let end_unix =
        [Name::MaintEnd, Name::Until].into_iter().find_map(|name| tags.get(name)?.parse::<u64>().ok());

    let end = match end_unix {
        Some(end_unix) => pass.now + Duration::from_secs(end_unix.saturating_sub(pass.world.unix_now)),
        None => member.since + MAINT_ASSUMED,
    };
    pass.has_reached(end)
}

/// Whether the value of an app's tag says `maint`.
fn is_maint(state: &str) -> bool {
    matches!(view::parse_state(state), Some((AppState::Maint, _)))
}

/// The cause of a planned alarm, with the operator's reason if there is one.
fn describe(reason: Option<String>) -> String {
    match reason {
        Some(reason) => Cause::Maintenance { reason: &reason }.to_string(),
        None => "maintenance".into(),
    }
}

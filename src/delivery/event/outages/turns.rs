//! Follows the turns of `maint run`. This is only used for `event` handlers with the setting `group`, which send
//! messages to people.
//!
//! While a turn goes well, no alarm about its server begins or ends. A turn that has failed or is overdue is an outage.

use core::time::Duration;
use std::rc::Rc;

use crate::delivery::inputs::turn_tag::{Stage, TurnTag};
use crate::delivery::runs::context::Pass;
use crate::membership::{Member, State};
use crate::time::Instant;

/// How long a server may take to reboot and to pass its checks.
const RETURN_MAX: Duration = Duration::from_mins(10);

/// The servers that have a turn. There is usually at most one.
#[derive(Clone, Default)]
pub(super) struct Turns(Vec<ServerInTurn>);

#[derive(Clone)]
struct ServerInTurn {
    node: Rc<str>,
    /// The member is suspect or has failed, as during a reboot.
    is_off: bool,
    /// When the server has to be back. It is only set while the server is off or waits for its checks.
    due_back: Option<Instant>,
    progress: TurnProgress,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum TurnProgress {
    GoesWell,
    /// The server has not come back, or has not passed its checks, within [`RETURN_MAX`].
    Overdue,
    /// The server's tag says that the turn has failed.
    Failed,
}

impl Turns {
    /// Reads the turns from the members' tags.
    pub(super) fn update(&mut self, pass: &mut Pass<'_>) {
        let mut servers = Vec::new();
        for member in pass.world.members.iter().filter(|member| member.state != State::Left) {
            if let Some(tag) = TurnTag::of(member) {
                servers.push(self.review(pass, member, tag.stage));
            }
        }
        self.0 = servers;
    }

    /// Judges the turn of `member`, whose tag shows `stage`.
    fn review(&self, pass: &mut Pass<'_>, member: &Member, stage: Stage) -> ServerInTurn {
        let is_off = member.state != State::Alive;
        let due_back = if is_off || stage == Stage::Checking {
            self.earlier_deadline(member).or(Some(pass.now + RETURN_MAX))
        } else {
            None
        };

        let progress = if due_back.is_some_and(|due| pass.has_reached(due)) {
            TurnProgress::Overdue
        } else if stage == Stage::Failed && !is_off {
            TurnProgress::Failed
        } else {
            TurnProgress::GoesWell
        };
        ServerInTurn { node: member.name.clone(), is_off, due_back, progress }
    }

    /// The deadline that an earlier pass has set, if it still applies. It does not apply to a server that missed the
    /// deadline while it was off, and has just come back. That server has had its alarm, and gets a new deadline for
    /// passing its checks.
    fn earlier_deadline(&self, member: &Member) -> Option<Instant> {
        let before = self.find(member)?;
        let boots_late =
            before.is_off && before.progress == TurnProgress::Overdue && member.state == State::Alive;
        if boots_late { None } else { before.due_back }
    }

    /// How the server's turn is going. `None` if it has no turn, or if the turn does not include `app`.
    pub(super) fn progress(&self, member: &Member, app: Option<&str>) -> Option<TurnProgress> {
        let server = self.find(member)?;
        match app {
            Some(app) if !TurnTag::of(member)?.has_app(app) => None,
            _ => Some(server.progress),
        }
    }

    /// If a server is off in its turn, when it has to be back.
    pub(super) fn end_of_reboot(&self) -> Option<Instant> {
        self.0.iter().filter(|server| server.is_off).filter_map(|server| server.due_back).max()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn find(&self, member: &Member) -> Option<&ServerInTurn> {
        self.0.iter().find(|server| server.node == member.name)
    }
}

//! The state of one app's turn, and the reservation that keeps this server's place in DNS meanwhile.

use core::net::SocketAddr;
use core::time::Duration;

use crate::membership::{Tried, TryId};
use crate::safety::ranking::tags::KeptPlace;
use crate::time::Instant;

/// How long a [`Reservation`] lasts. That is enough for a reboot and the checks. After a longer absence, the server
/// that has stood in has the newer data.
pub const RESERVATION_TIME: Duration = Duration::from_mins(10);

/// Keeps this server's place in DNS during its turn, for the apps whose only published server it was when the turn
/// began. The reservation outlasts the turn, until the server is published again.
#[derive(Clone, Debug)]
pub struct Reservation {
    pub apps: Vec<Box<str>>,
    /// Whether the server stays in DNS, serves until its command begins, or only returns afterwards.
    pub how: KeptPlace,
    pub until: Instant,
}

/// The turn of one app on this server.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Turn {
    pub work: Work,
    pub before: StateBefore,
    pub stage: TurnStage,
}

/// What the operator does during the turn.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Work {
    /// The operator works by hand, after `maint on --wait`.
    Manual,
    /// `maint run` runs a command.
    Command,
    /// `maint run` runs a command that changes the site, so a reboot does not fix its failure.
    Release,
}

/// How the app was when the turn began.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum StateBefore {
    Well,
    /// The app was under strain, so other servers under strain are good enough to replace it.
    Strained,
    /// The app was down, so the turn can end without it coming up.
    Down,
    /// `--force` has taken the turn although too few other servers have the app. The app goes on following its checks.
    Needed,
}

/// How far the turn has come.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum TurnStage {
    /// The work is under way.
    Working,
    /// The command has succeeded, or picored has started again. The turn ends when the app is up.
    Checking,
    /// The command has failed. The turn stays failed until a later command succeeds.
    Failed,
    /// picored has started again after a failed command. The turn ends when the app is up.
    Rechecking,
}

impl Work {
    pub fn new(has_command: bool, is_release: bool) -> Self {
        match (has_command, is_release) {
            (_, true) => Self::Release,
            (true, false) => Self::Command,
            (false, false) => Self::Manual,
        }
    }
}

impl TurnStage {
    pub fn has_failed(self) -> bool {
        matches!(self, Self::Failed | Self::Rechecking)
    }

    /// Whether the turn ends as soon as the app is up.
    pub fn awaits_checks(self) -> bool {
        matches!(self, Self::Checking | Self::Rechecking)
    }

    /// The stage after picored has started again, which it takes for a reboot.
    pub fn after_reboot(self) -> Self {
        if self.has_failed() { Self::Rechecking } else { Self::Checking }
    }

    /// The stage to return to when it turns out that a new start of picored was no reboot.
    pub fn without_reboot(self) -> Self {
        if self.has_failed() { Self::Failed } else { Self::Working }
    }
}

/// How far this node has come in telling the other servers of its claim.
#[derive(Clone, Debug, Default)]
pub struct Claim {
    /// When the claim ends, unless the command line repeats its request.
    pub until: Instant,
    /// The servers that know of the claim.
    pub informed: Vec<SocketAddr>,
    /// The push/pull that is under way: its ID, and the address of the other server.
    pub asking: Option<(TryId, SocketAddr)>,
    /// Why the last push/pull has failed.
    pub error: Option<String>,
}

impl Claim {
    /// Takes the result of an operator's ping or join, and ignores it unless it is that of the push/pull in `asking`.
    pub fn handle_result(&mut self, id: TryId, result: &Tried) {
        let Some((asked_id, addr)) = self.asking else { return };
        if asked_id != id {
            return;
        }
        self.asking = None;

        // A push/pull is made as a join.
        let Tried::Join { error } = result else { return };
        if error.is_none() {
            self.informed.push(addr);
        }
        self.error = error.as_ref().map(|error| format!("cannot ask {addr}: {error}"));
    }
}

//! The state of one app's turn.

use core::time::Duration;

use crate::safety::ranking::tags::KeptPlace;
use crate::time::Instant;

/// For a reboot and the checks. After a longer absence, the standby has the newer data.
pub const PLACES_KEPT: Duration = Duration::from_secs(600);

/// The apps whose only published server this was when its turn began. They outlast the turn until it is published again.
#[derive(Clone, Debug)]
pub struct Places {
    pub apps: Vec<Box<str>>,
    pub how: KeptPlace,
    pub until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Turn {
    pub work: Work,
    pub before: Before,
    pub stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Work {
    /// `maint on --wait`.
    Manual,
    /// `maint run`.
    Command,
    /// Its command changes the site, so no reboot mends its failure.
    Release,
}

/// How the app was when the turn began.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Before {
    Well,
    /// Others under strain are good enough in its place.
    Strained,
    /// The turn does not wait for it.
    Down,
    /// `--force` has taken the turn although no other server has the app. The app goes on following its checks.
    Needed,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Stage {
    Working,
    /// The command has succeeded, or picored has started anew. The turn ends when the app is up.
    Checking,
    /// That holds until a later command succeeds.
    Failed,
    /// picored has started anew after a failure.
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

impl Stage {
    pub fn has_failed(self) -> bool {
        matches!(self, Self::Failed | Self::Rechecking)
    }

    pub fn awaits_checks(self) -> bool {
        matches!(self, Self::Checking | Self::Rechecking)
    }

    pub fn after_reboot(self) -> Self {
        if self.has_failed() { Self::Rechecking } else { Self::Checking }
    }

    pub fn without_reboot(self) -> Self {
        if self.has_failed() { Self::Failed } else { Self::Working }
    }
}

//! The tag `t.run`, such as `working:*`: how far a turn of `maint run` is, and which apps it has taken out.

use crate::encoding::names::{Named, names};
use crate::membership::Member;
use crate::tags::{Entry, Name};
use crate::view;

/// What a server announces about its turn.
pub struct TurnTag<'a> {
    pub stage: Stage,
    /// The apps that the turn has taken out, separated by commas, or `*` for all.
    pub apps: &'a str,
}

names! {
    /// How far the turn is.
    pub enum Stage {
        /// The server waits for its visitors to leave, or runs the operator's command.
        Working = "working",
        /// The command or the reboot is over, and the apps are not up yet.
        Checking = "checking",
        /// The turn has failed.
        Failed = "failed",
    }
}

impl<'a> TurnTag<'a> {
    /// The member's tag, if it has a turn.
    pub fn of(member: &'a Member) -> Option<Self> {
        let (stage, apps) = member.tags().get(Name::Run)?.split_once(':')?;
        Some(Self { stage: Stage::named(stage)?, apps })
    }

    /// The tag's name and value, as this node announces them.
    pub fn entry(&self) -> Entry {
        Name::Run.with(&format!("{}:{}", self.stage.as_str(), self.apps))
    }

    pub fn has_app(&self, app: &str) -> bool {
        view::lists_app(self.apps, app)
    }
}

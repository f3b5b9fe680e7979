//! When a standby copies during a release. A copy brings the primary's schema, which must fit the code that runs here.
//!
//! The primary has its turn first, and migrates its database in it. Meanwhile the standbys serve the readers with the
//! old code, which may not work with the new schema. So they make no routine copy then. Each standby copies in its own
//! turn instead, just before the command (`release/`).
//!
//! The *command* is what `maint run` executes in a turn, such as a script that installs the code and migrates the database.
//! `VersionState` is about the site's code, and not about the copy of its data. `role.has_writes` means that the primary takes
//! writes, and `role.is_called` that this server is about to be promoted.

use std::path::Path;

use super::site::StandbyApp;
use crate::config::Config;
use crate::control::{Member, Role};
use crate::delivery::inputs::turn_tag::{Stage, TurnTag};
use crate::safety::ranking::publish_limit::Copying;
use crate::safety::versions::VersionState;
use crate::tags::Name;

/// What a standby does about one app's data before the command of its turn.
pub enum BeforeCommand {
    /// The standby copies the app's data from the primary.
    Copy { app: String },
    /// The standby makes no copy, for the reason `why`.
    Skip { app: String, why: String },
}

/// Why a standby makes no routine copy now.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Pause {
    /// The primary runs the command of its turn, or that command has failed. Its schema may be too new, or half
    /// migrated.
    PrimaryInTurn,
    /// A copy would undo the migration of a release that the primary has not had yet.
    PrimaryLacksRelease,
    /// This server is in its own turn. The turn makes a copy itself, and its command may then change the schema.
    OwnTurn,
}

/// What a standby knows about itself and its primary.
struct ReleaseFacts {
    /// What the local daemon knows about the primary, and about this standby's last copy.
    role: Role,
    is_primary_running: bool,
    /// The stage of the primary's turn, if it has one for this app.
    primary_turn: Option<Stage>,
    /// How the primary's code compares with that of the other servers.
    primary_code: VersionState,
    /// The stage of this server's turn, if it has one for this app.
    own_turn: Option<Stage>,
}

/// Whether the daemon's routine copy leaves this site out for now. `picored copy` and a promotion never pause.
pub(super) fn is_paused(site: &StandbyApp<'_>) -> bool {
    ReleaseFacts::of(site).is_some_and(|facts| facts.pause().is_some())
}

/// Decides whether to copy before the command of a turn, for each app of which this server is a standby, or only for `app`.
pub fn before_command(config: &Config, path: &Path, app: Option<&str>) -> Vec<BeforeCommand> {
    let mut steps = Vec::new();
    for site in StandbyApp::all(config, path).filter(|site| app.is_none_or(|app| app == site.app)) {
        let Some(facts) = ReleaseFacts::of(&site) else { continue };
        let app = site.app.into();

        steps.push(match facts.why_turn_skips() {
            Some(why) => BeforeCommand::Skip { app, why: why.into() },
            None => BeforeCommand::Copy { app },
        });
    }
    steps
}

impl ReleaseFacts {
    /// Returns `None` unless picored copies the site's data to this server from a known primary.
    fn of(site: &StandbyApp<'_>) -> Option<Self> {
        if site.copying() != Copying::Made {
            return None;
        }
        let (role, members) = (site.daemon().role().ok()?, site.daemon().members().ok()?);
        let own = members.iter().find(|member| member.is_self)?;
        let primary =
            members.iter().find(|member| !member.is_self && role.primary.as_ref() == Some(&member.name))?;

        // This tag says how the primary's code compares with the others. It is absent while that code is current.
        let code = primary.tags.get(&Name::Copy(site.app).to_string());
        Some(Self {
            role,
            is_primary_running: primary.state.known().is_some_and(|state| state.is_running()),
            primary_turn: turn_of(primary, site.app),
            primary_code: code.and_then(|code| VersionState::parse(code)).unwrap_or_default(),
            own_turn: turn_of(own, site.app),
        })
    }

    /// Says why the routine copy pauses now, if it does.
    ///
    /// While the primary takes no writes, this standby misses nothing, so a pause may last for any time. While the
    /// primary takes writes, a pause ends once the last copy lacks [`MISSING_MAX_SECS`] of them.
    fn pause(&self) -> Option<Pause> {
        let role = &self.role;
        let is_first_copy = role.age_secs.is_none();
        if is_first_copy || role.is_called {
            return None; // The first copy and a promotion must not wait.
        }
        if !role.has_writes && self.primary_turn.is_some() {
            return Some(Pause::PrimaryInTurn);
        }
        if !role.has_writes && self.primary_code.has_missed_release() {
            return Some(Pause::PrimaryLacksRelease);
        }

        if role.has_writes && role.missing_secs >= MISSING_MAX_SECS {
            return None;
        }
        // `Differs` means that a release is on its way to the primary. A standby can have that release earlier, because one
        // that needs repair gets its turn before the primary.
        if self.primary_code == VersionState::Differs {
            return Some(Pause::PrimaryLacksRelease);
        }
        match self.own_turn {
            Some(Stage::Working | Stage::Checking) => Some(Pause::OwnTurn),
            _ => None,
        }
    }

    /// The reason why this standby's turn makes no copy before its command, if there is one.
    fn why_turn_skips(&self) -> Option<&'static str> {
        if !self.is_primary_running {
            return Some("the primary is down");
        }
        match self.pause()? {
            Pause::PrimaryInTurn => Some("the primary's turn has not ended"),
            Pause::PrimaryLacksRelease => Some("the primary lacks a release"),
            Pause::OwnTurn => None,
        }
    }
}

/// The stage of the member's turn, if it has one that includes this app.
fn turn_of(member: &Member, app: &str) -> Option<Stage> {
    // The tag of a turn has the form `STAGE:APPS`.
    let (stage, apps) = member.tags.get(&Name::Run.to_string())?.split_once(':')?;
    let turn = TurnTag { stage: Stage::parse(stage)?, apps };
    turn.has_app(app).then_some(turn.stage)
}

/// For how long the primary may take writes that this standby lacks, before a pause ends.
///
/// A standby that lacks five minutes of writes cannot be promoted without `--force` or a new copy. The next copy may
/// begin a minute after the pause has ended, and that is still in time.
const MISSING_MAX_SECS: u64 = 180;

#[cfg(test)]
mod tests {
    use super::*;

    fn standby(has_writes: bool, missing_secs: u64) -> ReleaseFacts {
        ReleaseFacts {
            role: Role { has_writes, missing_secs, age_secs: Some(missing_secs), ..Role::default() },
            is_primary_running: true,
            primary_turn: None,
            primary_code: VersionState::Current,
            own_turn: None,
        }
    }

    #[test]
    fn copies_go_on_while_the_primary_drains_and_pause_for_its_command() {
        let in_turn =
            |has_writes| ReleaseFacts { primary_turn: Some(Stage::Working), ..standby(has_writes, 999) };
        assert_eq!([in_turn(true).pause(), in_turn(false).pause()], [None, Some(Pause::PrimaryInTurn)]);
        // `maint on` stops the writes too, so that a last copy can be made.
        assert_eq!(standby(false, 0).pause(), None);
    }

    #[test]
    fn no_pause_lasts_while_the_primary_takes_writes() {
        for (missing_secs, is_paused) in [(179, true), (180, false)] {
            let ahead = ReleaseFacts { primary_code: VersionState::Differs, ..standby(true, missing_secs) };
            let in_turn = ReleaseFacts { own_turn: Some(Stage::Working), ..standby(true, missing_secs) };
            assert_eq!([ahead.pause().is_some(), in_turn.pause().is_some()], [is_paused; 2]);
            assert_eq!(in_turn.why_turn_skips(), None);
        }

        assert_eq!(ReleaseFacts { own_turn: Some(Stage::Failed), ..standby(true, 0) }.pause(), None);
        assert_eq!(ReleaseFacts { primary_code: VersionState::StandsIn, ..standby(true, 0) }.pause(), None);
    }

    #[test]
    fn a_first_copy_and_a_promotion_do_not_wait_for_a_primary_that_has_missed_a_release() {
        let behind = || ReleaseFacts { primary_code: VersionState::KeptOut, ..standby(false, 999) };
        let [mut new, mut called] = [behind(), behind()];
        new.role.age_secs = None;
        called.role.is_called = true;
        assert_eq!(
            [behind().pause(), new.pause(), called.pause()],
            [Some(Pause::PrimaryLacksRelease), None, None]
        );
    }
}

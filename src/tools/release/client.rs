//! What the worker asks and tells the daemon.
//!
//! The *worker* is the process of `maint run` that does the work. The daemon grants it the turn as a *lease*: the worker
//! must keep renewing it, and so the daemon notices if the worker dies. The *command* is the operator's program that runs
//! during the turn. The daemon lists a turn among the overrides in its status.

use core::time::Duration;
use std::path::Path;

use super::caller::release_number;
use super::turn::Lease;
use crate::check::AppState;
use crate::control::{Lapse, NOT_SERVED, Override, Request, Status, TurnKept, Why};
use crate::safety::versions::VersionState;
use crate::tools::client::{Failure, reply_to};

/// The reason why the turn cannot go on yet, or `None` if it can.
pub type Obstacle = Result<Option<String>, Failure>;

/// This server's daemon, as the worker of one turn talks to it.
pub struct TurnClient<'a> {
    pub socket: &'a Path,
    /// The app that the turn is for. `None` means all apps.
    pub app: Option<String>,
    /// The number by which the daemon knows this worker.
    pub run: u64,
}

impl TurnClient<'_> {
    /// Asks the daemon for the turn. The obstacle is the reason why it is not granted yet.
    pub fn take_turn(&self, request: &Request) -> Obstacle {
        Ok(reply_to(self.socket, request)?.value["waiting"].as_str().map(Into::into))
    }

    /// Renews the turn's lease for `time`. `lapse` tells the daemon what to do if the lease runs out. `serves` matters
    /// only on a primary, and says that it may still take the visitors that its standby hands over.
    pub fn keep_turn(&self, time: Duration, lapse: Lapse, serves: bool) -> Result<Lease, Failure> {
        let request =
            Request::KeepTurn { run: self.run, app: self.app.clone(), secs: time.as_secs(), lapse, serves };
        Ok(match reply_to(self.socket, &request)?.parse()? {
            TurnKept { is_held: false, .. } => Lease::NotGranted,
            TurnKept { needed: Some(why), .. } => Lease::ServerNeeded(why),
            TurnKept { needed: None, .. } => Lease::Granted,
        })
    }

    /// Gives the turn back before the command has run.
    pub fn cancel_turn(&self) -> Result<(), Failure> {
        reply_to(self.socket, &Request::CancelTurn { app: self.app.clone() }).map(drop)
    }

    /// Reports the turn's result: a success, or the reason for its `failure`.
    pub fn end_turn(&self, failure: Option<String>) -> Result<(), Failure> {
        reply_to(self.socket, &Request::EndTurn { app: self.app.clone(), reason: failure }).map(drop)
    }

    /// Tells the daemon the number of the new release, if deploy has given one. A failure is ignored, because deploy
    /// sends the number again itself.
    pub fn note_release(&self) {
        if let Some(number) = release_number() {
            let _ = reply_to(self.socket, &Request::Release { number });
        }
    }

    /// The apps that must work after the command: those that are not down now, and were not down when the turn began.
    pub fn working_apps(&self) -> Result<Vec<String>, Failure> {
        let Status { mut apps, overrides, .. } = self.status()?;
        let was_down =
            |name: &String| overrides.iter().any(|entry| entry.was_down && entry.app.as_ref() == Some(name));
        apps.retain(|app| {
            // An old copy is shown as down only because it is kept out of DNS, so it counts as working.
            let is_old_copy = app.copy == Some(VersionState::KeptOut.into());
            let works = app.state != NOT_SERVED && (app.state != AppState::Down || is_old_copy);
            self.covers(&app.name) && works && !was_down(&app.name)
        });
        Ok(apps.into_iter().map(|app| app.name).collect())
    }

    /// The apps for which this server was out of DNS before the turn, each with the time since it left DNS. `working`
    /// is the result of [`Self::working_apps`].
    pub fn apps_that_left(&self, working: &[String]) -> Result<Vec<(String, Duration)>, Failure> {
        let Status { node, mut apps, .. } = self.status()?;
        apps.retain(|app| {
            // `publish` is the desired set, and `published` says whether an instance is in it.
            let is_unwanted =
                app.instances.iter().any(|instance| instance.node == node && !instance.published);
            let is_out = is_unwanted && app.publish.is_some();
            is_out && self.covers(&app.name) && !working.contains(&app.name)
        });
        Ok(apps
            .into_iter()
            .map(|app| (app.name, Duration::from_secs(app.unpublished_secs.unwrap_or(0))))
            .collect())
    }

    /// Whether this server is in maintenance for any of the apps. With `--force`, a turn can be granted although the
    /// server is not put into maintenance.
    pub fn is_out(&self, apps: &[String]) -> Result<bool, Failure> {
        Ok(self.status()?.apps.iter().any(|app| apps.contains(&app.name) && app.state == AppState::Maint))
    }

    /// Says which check has not passed since the command ended. That end was `age` ago.
    pub fn failing_check(&self, apps: &[String], age: Duration) -> Obstacle {
        for app in self.status()?.apps.iter().filter(|app| apps.contains(&app.name)) {
            for check in &app.checks {
                // Both times are in whole seconds. The extra second makes sure that the result is from after the command.
                let is_fresh = check.last_secs_ago.is_some_and(|ago| ago + 1 < age.as_secs());
                let has_passed = is_fresh && check.last_passed == Some(true) && check.state == AppState::Up;
                if !has_passed {
                    let last = check.last.as_deref().unwrap_or("no result");
                    return Ok(Some(format!("{} is not up after the command: {last}", app.name)));
                }
            }
        }
        Ok(None)
    }

    /// Says why this server is not published again yet.
    pub fn not_back(&self, apps: &[String]) -> Obstacle {
        // The daemon ends the turn once the checks have stayed up.
        if !self.turns()?.is_empty() {
            return Ok(Some("the checks do not stay up; see `picored status`".into()));
        }

        let why = self.why(apps)?;
        for address in why.apps.iter().filter(|app| !app.jobs.is_empty()).flat_map(|app| &app.addresses) {
            // An address of this server that should be in DNS (`publish`), but is not known to be there (`shown`).
            if address.node == why.node && address.publish == Some(true) && address.shown != Some(true) {
                return Ok(Some(format!("{} is not published again: {}", address.address, address.why)));
            }
        }
        Ok(None)
    }

    /// The daemon's overrides that belong to a turn and concern this turn's apps. They include those that an earlier,
    /// failed turn has left.
    pub fn turns(&self) -> Result<Vec<Override>, Failure> {
        let mut overrides = self.status()?.overrides;
        overrides.retain(|entry| entry.turn && entry.app.as_deref().is_none_or(|app| self.covers(app)));
        Ok(overrides)
    }

    /// The daemon's reply to `why`, reduced to these apps.
    pub fn why(&self, apps: &[String]) -> Result<Why, Failure> {
        let mut why: Why =
            reply_to(self.socket, &Request::Why { app: self.app.clone() })?.require("apps")?.parse()?;
        why.apps.retain(|app| apps.contains(&app.name));
        Ok(why)
    }

    pub fn status(&self) -> Result<Status, Failure> {
        reply_to(self.socket, &Request::Status { verbose: true })?.parse()
    }

    /// Whether the turn is for this app.
    fn covers(&self, app: &str) -> bool {
        self.app.as_deref().is_none_or(|own| own == app)
    }
}

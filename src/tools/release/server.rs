//! What the worker asks and tells the daemon.

use core::time::Duration;
use std::path::Path;

use super::caller::release_number;
use super::machine::Hold;
use crate::check::AppState;
use crate::control::{Lapse, NOT_SERVED, Override, Request, Status, TurnKept, Why};
use crate::driver::os::exit;
use crate::safety::copies::CopyState;
use crate::tools::commands::client::{Failure, reply_to};

/// What is still in the way, if anything.
pub type Obstacle = Result<Option<String>, Failure>;

pub struct Server<'a> {
    pub socket: &'a Path,
    /// `None` means all apps.
    pub app: Option<String>,
    pub run: u64,
}

impl Server<'_> {
    pub fn take_turn(&self, request: &Request) -> Obstacle {
        Ok(reply_to(self.socket, request)?.value["waiting"].as_str().map(Into::into))
    }

    pub fn keep_turn(&self, time: Duration, lapse: Lapse, serves: bool) -> Result<Hold, Failure> {
        let request =
            Request::KeepTurn { run: self.run, app: self.app.clone(), secs: time.as_secs(), lapse, serves };
        let kept = match reply_to(self.socket, &request) {
            // A daemon of version 0.4 has no leases.
            Err(failure) if failure.code == exit::REFUSED => {
                TurnKept { is_held: !self.turns()?.is_empty(), needed: None }
            }
            reply => reply?.parse()?,
        };
        Ok(if kept.is_held { kept.needed.map_or(Hold::Held, Hold::Needed) } else { Hold::NotHeld })
    }

    pub fn cancel_turn(&self) -> Result<(), Failure> {
        reply_to(self.socket, &Request::CancelTurn { app: self.app.clone() }).map(drop)
    }

    pub fn end_turn(&self, failure: Option<String>) -> Result<(), Failure> {
        reply_to(self.socket, &Request::EndTurn { app: self.app.clone(), reason: failure }).map(drop)
    }

    /// If this fails, deploy repeats it.
    pub fn note_release(&self) {
        if let Some(number) = release_number() {
            let _ = reply_to(self.socket, &Request::Release { number });
        }
    }

    /// The apps that the turn answers for: those that are not down, or were not when it began.
    pub fn working_apps(&self) -> Result<Vec<String>, Failure> {
        let Status { mut apps, overrides, .. } = self.status()?;
        let was_down =
            |name: &String| overrides.iter().any(|entry| entry.was_down && entry.app.as_ref() == Some(name));
        apps.retain(|app| {
            self.has(&app.name)
                && app.state != NOT_SERVED
                && (app.state != AppState::Down || app.copy == Some(CopyState::KeptOut.into()))
                && !was_down(&app.name)
        });
        Ok(apps.into_iter().map(|app| app.name).collect())
    }

    /// The apps that were out before the turn, each with the time since DNS had this server.
    pub fn apps_that_left(&self, working: &[String]) -> Result<Vec<(String, Duration)>, Failure> {
        let Status { node, mut apps, .. } = self.status()?;
        apps.retain(|app| {
            let is_out = app.instances.iter().any(|instance| instance.node == node && !instance.published);
            is_out && app.publish.is_some() && self.has(&app.name) && !working.contains(&app.name)
        });
        Ok(apps
            .into_iter()
            .map(|app| (app.name, Duration::from_secs(app.unpublished_secs.unwrap_or(0))))
            .collect())
    }

    /// With `--force`, it may be out for none of the apps.
    pub fn is_out(&self, apps: &[String]) -> Result<bool, Failure> {
        Ok(self.status()?.apps.iter().any(|app| apps.contains(&app.name) && app.state == AppState::Maint))
    }

    /// A result from before the command's end, `age` ago, says nothing about what it did.
    pub fn failing_check(&self, apps: &[String], age: Duration) -> Obstacle {
        for app in self.status()?.apps.iter().filter(|app| apps.contains(&app.name)) {
            for check in &app.checks {
                let is_fresh = check.last_secs_ago.is_some_and(|ago| ago + 1 < age.as_secs());
                if !is_fresh || check.last_passed != Some(true) || check.state != AppState::Up {
                    let last = check.last.as_deref().unwrap_or("no result");
                    return Ok(Some(format!("{} is not up after the command: {last}", app.name)));
                }
            }
        }
        Ok(None)
    }

    pub fn not_back(&self, apps: &[String]) -> Obstacle {
        if !self.turns()?.is_empty() {
            return Ok(Some("the checks do not stay up; see `picored status`".into()));
        }

        let why = self.why(apps)?;
        for address in why.apps.iter().filter(|app| !app.jobs.is_empty()).flat_map(|app| &app.addresses) {
            if address.node == why.node && address.publish == Some(true) && address.shown != Some(true) {
                return Ok(Some(format!("{} is not published again: {}", address.address, address.why)));
            }
        }
        Ok(None)
    }

    pub fn turns(&self) -> Result<Vec<Override>, Failure> {
        let mut overrides = self.status()?.overrides;
        overrides.retain(|entry| entry.turn && entry.app.as_deref().is_none_or(|app| self.has(app)));
        Ok(overrides)
    }

    pub fn why(&self, apps: &[String]) -> Result<Why, Failure> {
        let mut why: Why =
            reply_to(self.socket, &Request::Why { app: self.app.clone() })?.require("apps")?.parse()?;
        why.apps.retain(|app| apps.contains(&app.name));
        Ok(why)
    }

    pub fn status(&self) -> Result<Status, Failure> {
        reply_to(self.socket, &Request::Status { verbose: true })?.parse()
    }

    fn has(&self, app: &str) -> bool {
        self.app.as_deref().is_none_or(|own| own == app)
    }
}

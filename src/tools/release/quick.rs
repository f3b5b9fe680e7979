//! `--quick`: waits for the hand-over instead of DNS.
//!
//! With `maint run --quick`, the command does not wait until the server has left DNS. It may start as soon as test requests
//! show that the web server passes the visitors on to another server.

use core::time::Duration;
use std::path::Path;

use crate::control::{App, Status};
use crate::safety::hand_over::Protection;
use crate::text::duration;
use crate::tools::web::HandOverPlan;

/// The time from the beginning of a turn until the daemon has set the mark.
const MARKING_TIME: Duration = Duration::from_secs(2);

/// The wait until the web server hands each app's visitors over.
#[derive(Default)]
pub struct Quick {
    /// The apps whose visitors can be handed over, but are not yet.
    awaited: Vec<String>,
    /// The published apps whose visitors no other server can take.
    pub unprotected: Vec<String>,
    /// How long nginx's file cache may hide a new mark from some of nginx's worker processes. A test request reaches
    /// only one of them, and so proves nothing before this time has passed.
    pub delay: Duration,
}

impl Quick {
    /// Sorts the `apps` into those whose visitors can be handed over, and those that are unprotected.
    pub fn new(status: &Status, apps: &[String]) -> Self {
        let is_published =
            |app: &App| status.handlers.iter().any(|handler| handler.app.as_ref() == Some(&app.name));
        let mut quick = Self::default();

        for app in status.apps.iter().filter(|app| apps.contains(&app.name)) {
            // Usually the turn is granted only if another server can take the visitors. There may be none with
            // `--force`, or if all servers fail some requests.
            let has_taker = app.instances.iter().any(|other| other.takes_over);
            // `hand_over` is the result of the daemon's last test of the hand-over.
            if app.hand_over.known().is_some_and(Protection::works) && has_taker {
                quick.awaited.push(app.name.clone());
            } else if is_published(app) {
                quick.unprotected.push(app.name.clone());
            }
        }
        quick
    }

    /// Says why the command must still wait, if it must. `spent` is the time since the turn began.
    pub fn obstacle(&mut self, config: &Path, spent: Duration) -> Option<String> {
        // The plan lists the sites that have the hand-over, and its tester sends the test requests.
        if let Ok(Some(plan)) = HandOverPlan::read(config) {
            let tester = plan.tester();
            for site in plan.sites.iter().filter(|site| self.awaited.contains(&site.app)) {
                self.delay = self.delay.max(tester.mark_delay(site));
            }
            if !self.delay.is_zero() && spent < self.delay + MARKING_TIME {
                return Some(format!(
                    "nginx's open_file_cache can hide the mark for {}",
                    duration(self.delay)
                ));
            }

            // Stop waiting for each app whose test request is handed over now.
            self.awaited
                .retain(|app| !plan.sites.iter().any(|site| site.app == *app && tester.hands_over(site)));
        }
        self.awaited
            .first()
            .map(|app| format!("the visitors of {app} are not handed over; see `picored doctor`"))
    }
}

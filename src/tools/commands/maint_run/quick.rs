//! `--quick`: waits for the hand-over instead of DNS.

use std::path::Path;

use crate::control::{App, Status};
use crate::safety::hand_over::Protection;
use crate::tools::hand_over::plan::Plan;
use crate::tools::hand_over::proof::Tester;

#[derive(Default)]
pub struct Quick {
    /// The apps whose hand-over works, and has yet to begin.
    awaited: Vec<String>,
    /// The published apps whose visitors stay here.
    pub unprotected: Vec<String>,
}

impl Quick {
    pub fn new(status: &Status, apps: &[String]) -> Self {
        let is_published =
            |app: &App| status.handlers.iter().any(|handler| handler.app.as_ref() == Some(&app.name));
        let mut quick = Self::default();

        for app in status.apps.iter().filter(|app| apps.contains(&app.name)) {
            // With `--force`, or if all servers fail some requests, there may be none.
            let has_taker = app.instances.iter().any(|other| other.takes_over);
            if app.hand_over.known().is_some_and(Protection::works) && has_taker {
                quick.awaited.push(app.name.clone());
            } else if is_published(app) {
                quick.unprotected.push(app.name.clone());
            }
        }
        quick
    }

    pub fn obstacle(&mut self, config: &Path) -> Option<String> {
        if let Ok(Some(plan)) = Plan::read(config) {
            let mut tester = Tester::new(&plan);
            self.awaited
                .retain(|app| !plan.sites.iter().any(|site| site.app == *app && tester.hands_over(site)));
        }
        self.awaited
            .first()
            .map(|app| format!("the visitors of {app} are not handed over; see `picored doctor`"))
    }
}

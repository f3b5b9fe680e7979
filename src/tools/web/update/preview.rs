//! Describes an update of the web servers' files to the operator, before `install` or deploy asks whether to go on.

use super::WebUpdate;
use crate::tools::web::facts::FOLDER;
use crate::tools::web::render::relay;

impl WebUpdate {
    /// The lines about this update in the list of steps that `install` shows.
    pub fn steps_for_install(&self) -> Vec<String> {
        let mut places = Vec::from_iter(self.folders().into_iter().map(String::from));
        // The pools file makes nginx keep its connections to the other servers open.
        if let Some(file) = &self.pools_file {
            places.push(file.display().to_string());
        }

        let mut steps = Vec::new();
        if !places.is_empty() {
            steps.push(format!("write {} for the web server", places.join(", ")));
        }
        steps.extend(self.reload_steps());
        steps
    }

    /// The line about this update in the list of steps that deploy shows. It is `None` if nothing changes.
    pub fn step_for_deploy(&self) -> Option<String> {
        let mut parts = Vec::new();
        for (folder, purpose) in [(relay::FOLDER, "the relay for certificates"), (FOLDER, "the hand-over")] {
            if self.changes(folder) {
                parts.push(format!("{purpose} in {folder}"));
            }
        }
        if let Some(file) = &self.pools_file {
            parts.push(format!("{}, which keeps connections to the other servers", file.display()));
        }

        let mut steps = Vec::new();
        if !parts.is_empty() {
            steps.push(format!("write {}", parts.join(" and ")));
        }
        steps.extend(self.reload_steps());
        if steps.is_empty() { None } else { Some(steps.join("; ")) }
    }

    /// A step for each web server that will be reloaded.
    fn reload_steps(&self) -> impl Iterator<Item = String> {
        self.reloads.iter().map(|name| format!("test and reload {name}"))
    }
}

//! Keeps the files that this server's web server includes current, and tests them.

use core::time::Duration;
use std::fs;
use std::path::Path;

use serde::Deserialize;

use super::shell::{Shell, command_line};
use super::terminal::{self, say};
use crate::config::Config;
use crate::encoding::json;
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::hand_over::{self, HandOverTest};
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::learned::Renewals;
use crate::tools::web::facts::plan::Plan;
use crate::tools::web::facts::survey::Survey;
use crate::tools::web::hand_over::survey::survey;
use crate::tools::web::includes::{self, Files};
use crate::tools::web::render::relay;
use crate::tools::web::renewals;
use crate::tools::web::report::{LineAdvice, warning};
use crate::tools::web::servers::WebServers;

/// Some web servers finish a reload after the command has returned.
pub const RELOAD_TIME: Duration = Duration::from_secs(1);

pub struct WebUpdate {
    sites: Option<Survey>,
    renewals: Renewals,
    changed: Files,
    /// The running web servers that include one of those.
    reloads: Vec<String>,
    /// See [`Survey::pools_file`]. It may be empty.
    pools_file: String,
}

/// The part of `__renewals` with the result of its test.
#[derive(Default, Deserialize)]
struct RelayTest {
    faults: Vec<renewals::Fault>,
}

impl WebUpdate {
    /// `file` has the `config`. It changes nothing.
    pub fn plan(config: &Config, file: &str, may_ask: bool) -> Result<Self, String> {
        let sites = survey(config, &|caveat| may_ask.then(|| choose_hand_over(caveat)));
        let renewals = json::read(&renewals::list(file.as_ref())?).unwrap_or_default();
        let mut changed = includes::alone(&renewals, sites.as_ref());
        changed.retain(|path, text| fs::read_to_string(path).ok().as_ref() != Some(text));

        let pools_file = sites.as_ref().and_then(|sites| sites.pools_file.as_ref()?.to_str());
        let pools_file = pools_file.unwrap_or_default().to_owned();
        let mut update = Self { sites, renewals, changed, reloads: Vec::new(), pools_file };

        // No web server reads the plan.
        let is_plan_alone = update.changed.keys().all(|path| path.ends_with("/plan.json"));
        let mut folders = if is_plan_alone { Vec::new() } else { update.folders() };
        folders.extend((!update.pools_file.is_empty()).then_some(FOLDER));
        update.reloads = update.web_servers().users(&folders);
        Ok(update)
    }

    fn web_servers(&self) -> WebServers {
        WebServers::find(self.sites().and_then(Plan::addr))
    }

    pub fn reload(&mut self, web_server: &str) {
        if self.reloads.iter().all(|name| name != web_server) {
            self.reloads.push(web_server.into());
        }
    }

    pub fn sites(&self) -> Option<&Plan> {
        self.sites.as_ref().map(|survey| &survey.plan)
    }

    fn folders(&self) -> Vec<&'static str> {
        let has_change = |folder: &&str| self.changed.keys().any(|path| path.starts_with(folder));
        [FOLDER, relay::FOLDER].into_iter().filter(has_change).collect()
    }

    /// The lines for the plan.
    pub fn steps(&self) -> Vec<String> {
        let mut paths = self.folders();
        paths.extend(Some(&*self.pools_file).filter(|file| !file.is_empty()));

        let write = (!paths.is_empty()).then(|| format!("write {} for the web server", paths.join(", ")));
        write.into_iter().chain(self.reloads.iter().map(|name| format!("test and reload {name}"))).collect()
    }

    /// Says what would break once DNS has several servers.
    pub fn show_warnings(&self) {
        let Some(survey) = self.sites.as_ref().filter(|survey| !survey.warnings.is_empty()) else { return };
        survey.warnings.iter().for_each(|warning| say(&format!("\nWARNING: {warning}")));
        self.show_preparations();
    }

    pub fn show_preparations(&self) {
        for line in self.sites.iter().flat_map(|survey| &survey.preparations) {
            say(line);
        }
    }

    /// A web server whose configuration was copied from another server cannot start without the files. One in a container
    /// may also need them to get its first certificate.
    pub fn is_awaited(&self) -> bool {
        let (folders, web_servers) = (self.folders(), self.web_servers());
        let has_container = self.sites().is_some_and(|plan| plan.container.is_some());

        (has_container && !folders.is_empty() && !Path::new(CONFIG).exists())
            || folders.iter().any(|folder| !Path::new(folder).exists() && web_servers.includes(folder))
    }

    /// Stages the files, and returns the commands that put them into effect.
    pub fn stage(&self, shell: &mut Shell) -> Result<String, String> {
        if let Some(Survey { plan, .. }) = &self.sites {
            let folders =
                [&plan.marks].into_iter().chain(&plan.marks_in_memory).filter_map(|path| path.to_str());
            shell.call(&Vec::from_iter(["make_marks"].into_iter().chain(folders)))?;
        }
        for (path, text) in &self.changed {
            shell.stage("stage_web_file", path, text)?;
        }

        let reloads = self.reloads.join(" ");
        let mut apply = vec!["apply_relay", &reloads, &self.pools_file];
        apply.extend(self.changed.keys().map(String::as_str));

        let mut commands = command_line(&apply);
        if self.folders().contains(&relay::FOLDER) {
            commands += &format!("; {}", command_line(&["keep_only_token", &self.renewals.token]));
        }
        Ok(commands)
    }

    /// Whether this server renews a certificate over HTTP.
    pub fn renews(&self) -> bool {
        self.renewals.is_needed && !self.renewals.renewals.is_empty()
    }

    /// Tests the hand-over and the relay with real requests, and says what is left to do. Both tests fail while this
    /// server `awaits_peer`, so they are not reported then.
    pub fn report(&self, awaits_peer: bool) {
        let Some(Survey { plan, lines, preparations, .. }) = &self.sites else { return };
        if !self.reloads.is_empty() {
            std::thread::sleep(RELOAD_TIME);
        }

        let advice = LineAdvice { lines: lines.clone(), preparations: preparations.clone() };
        let report =
            hand_over::test(HandOverTest { node: plan.node.clone(), advice, must_reload: true, awaits_peer });
        for line in report.for_install(plan, awaits_peer) {
            say(&line);
        }
        if self.renews() && !report.asks_for_line() && !awaits_peer {
            report_relay();
        }
    }
}

fn choose_hand_over(caveat: &str) -> bool {
    say(&format!("\n{caveat}"));
    terminal::confirm("Hand visitors over?").is_ok()
}

fn report_relay() {
    let Ok(Ok(RelayTest { faults })) = renewals::list(CONFIG.as_ref()).map(|text| json::read(&text)) else {
        return;
    };
    let faults = Vec::from_iter(faults.iter().map(|fault| format!("{}: {}", fault.server, fault.text)));

    let heading =
        "certificates may fail to renew. See certificates.md for what each server needs at port 80.";
    match warning(heading, &faults) {
        Some(warning) => say(&warning),
        None => say("Certificates can renew: every server passes the CA's request on to this one."),
    }
}

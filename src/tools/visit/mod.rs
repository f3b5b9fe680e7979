//! Asks a site what a visitor gets from it. Turns, `doctor` and `scripts/deploy` judge a release by that.
//!
//! This file lists what the module offers, and has the command `__visit`. A *published folder* is one into which
//! `deploy --publish` puts a site's releases. A *health page* is a page that one of the app's checks requests. A
//! *private file* is a file of a release that visitors must not get, such as `.env`.

mod answers;
mod assets;
mod browser;
mod cache;
mod home_page;
mod links;
mod outline;
mod private_files;
mod release;
mod site;

pub use answers::{RELOAD_TIME, SiteAnswers};
pub use browser::TIMEOUT;
pub use cache::evidence as cache_evidence;
pub use home_page::{Grade, HomePage, Loss};
pub use outline::Outline;
pub use release::{PublishedFolder, RunningRelease, STALE_ADVICE};
pub use site::{OTHERS_MAX, Website, health_pages};

use std::ffi::OsString;
use std::path::PathBuf;

use serde::Serialize;

use crate::check::CheckConfig;
use crate::config::Config;
use crate::driver::blocking;
use crate::driver::os::console::print_or_fail;
use crate::driver::os::exit;
use crate::encoding::json;
use crate::tools::roster;

/// The internal command for `scripts/deploy`. `FILE` is the configuration file. `FOLDER` is a published folder, and limits the
/// command to the sites that are served from it.
///
/// - `__visit` only shows that this version has the command.
/// - `__visit pages FILE [FOLDER]` prints a line of JSON for each site.
/// - `__visit private FILE FOLDER` fails if a visitor gets a private file.
pub const VISIT: &str = "__visit";

/// One site's line in the output of `__visit pages`.
#[derive(Serialize)]
struct Line<'a> {
    app: &'a str,
    /// The home page's [`Grade`] as a number. Higher is better.
    grade: u8,
    /// Whether the home page is an error, or a check fails.
    fails: bool,
    /// The home page's answer in words, such as `http 500`.
    text: &'a str,
    /// Whether the home page came from a cache.
    is_cached: bool,
    /// Whether a health page shows the ID of the folder's current release, which proves that this release is running.
    proves_release: bool,
}

/// Runs [`VISIT`] with the arguments after its name. Returns the exit code.
pub fn run(mut args: impl Iterator<Item = OsString>) -> u8 {
    let (Some(step), Some(file)) = (args.next(), args.next()) else { return exit::DONE };
    let folder = args.next().map(|root| PublishedFolder(root.into()));

    let loaded = roster::load_staged(&PathBuf::from(file)).map_err(|error| error.text(""));
    let result = loaded.and_then(|(config, _)| match &folder {
        Some(folder) if step == "private" => folder.test_private_files(&config),
        _ => Ok(pages(&config, folder.as_ref())),
    });
    print_or_fail(result, exit::REFUSED)
}

/// Runs a check once, and returns whether it has passed.
fn passes(check: &CheckConfig) -> bool {
    blocking::attempt(&check.target, check.timeout).passed()
}

/// Visits the home page of each site, or of each site in `folder`, and returns a [`Line`] of JSON for each.
fn pages(config: &Config, folder: Option<&PublishedFolder>) -> String {
    let mut lines = String::new();
    for app in config.agent.apps.iter().filter(|app| folder.is_none_or(|folder| folder.has(&app.check))) {
        let Some(site) = Website::of(config, app) else { continue };
        let page = HomePage::visit(&site);
        lines += &json::text(&Line {
            app: &app.check.name,
            grade: page.grade as u8,
            fails: page.grade == Grade::Error || !app.check.checks.iter().all(passes),
            text: &page.text,
            is_cached: page.is_cached,
            proves_release: folder
                .is_some_and(|folder| folder.running(&app.check) == RunningRelease::Current),
        });
        lines.push('\n');
    }
    lines
}

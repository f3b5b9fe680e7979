//! Finds out which of the files that a web server includes must change on this server, and which web servers to reload.
//!
//! The caller stages each changed file as `PATH.new` between [`WebUpdate::plan`] and [`WebUpdate::apply`]. So a full disk
//! stops a set-up before it has changed anything. `preview` describes an update, and `apply` carries it out.

mod apply;
mod preview;

use std::fs;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::facts::plan::HandOverPlan;
use super::facts::survey::WebSurvey;
use super::facts::{FOLDER, learned};
use super::render::relay;
use super::servers::WebServers;
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::encoding::json::objects;
use crate::tools::host::file::Files;

/// The file in picored's folder that lists this server's sites.
const PLAN_FILE: &str = "plan.json";

objects! {
    /// What a set-up changes for the web servers of one server.
    #[derive(Clone, Serialize)]
    pub struct WebUpdate {
        /// The files whose content changes.
        pub paths: Vec<String>,
        /// The names of the running web servers that include one of the changed files.
        pub reloads: Vec<String>,
        /// Set if those web servers are only tested, and their reload is left to the operator.
        is_test_only: bool,
        /// A new file among the operator's own, which makes nginx keep its connections to the other servers open.
        pools_file: Option<PathBuf>,
        /// The name of the file that this server requests from the others to test the relay.
        token: String,
        /// Set if no set-up has written the files here yet. The folder alone does not tell, because Docker creates it for a
        /// mount.
        pub is_first: bool,
        /// Set if a web server is known to need the files before it can serve the site.
        pub is_awaited: bool,
    }

    /// What the operator must be told after [`WebUpdate::apply`].
    #[derive(Serialize)]
    pub struct AppliedUpdate {
        /// Remarks, such as that the operator must restart a container.
        pub notes: Vec<String>,
        /// Why the web servers keep their old files.
        pub failure: Option<String>,
    }
}

impl WebUpdate {
    /// Compares the `wanted` files with those on this server. It changes nothing. `sites` is what was found about this
    /// server's sites and web server, if it shares any site. `token` is the name of its file for the relay's test.
    pub fn plan(wanted: &Files, sites: Option<&WebSurvey>, token: &str) -> Self {
        let changed =
            wanted.iter().filter(|(path, text)| fs::read_to_string(path).ok().as_ref() != Some(text));
        let mut update = Self {
            paths: changed.map(|(path, _)| path.clone()).collect(),
            pools_file: sites.and_then(|survey| survey.pools_file.clone()),
            token: token.into(),
            is_first: !Path::new(FOLDER).join(PLAN_FILE).exists(),
            ..Self::default()
        };

        // The web server is found by a site's address. If this server shares no site any more, the last set-up has
        // recorded one.
        let installed = HandOverPlan::installed();
        let addr = sites.and_then(|survey| survey.plan.addr());
        let web_servers = WebServers::find(addr.or_else(|| installed.as_ref()?.addr()));
        update.reloads = web_servers.users(&update.folders_to_reload());
        // The daemon may have written files that the web server has not loaded yet.
        if update.reloads.is_empty() && installed.is_some_and(|plan| plan.is_loaded() == Some(false)) {
            update.reloads = web_servers.users_of_picored();
        }
        update.is_awaited = is_awaited(&update.folders(), sites, &web_servers);
        update
    }

    /// Also reloads this web server, whether or not one of its files changes.
    pub fn add_reload(&mut self, web_server: &str) {
        if self.reloads.iter().all(|name| name != web_server) {
            self.reloads.push(web_server.into());
        }
    }

    /// The same update, but it writes only picored's own files, and reloads nothing.
    pub fn files_only(&self) -> Self {
        Self { reloads: Vec::new(), pools_file: None, ..self.clone() }
    }

    /// The same update, but it writes only picored's own files, and only tests the web servers with them.
    pub fn without_reload(self) -> Self {
        Self { is_test_only: true, pools_file: None, ..self }
    }

    /// Whether a file changes that a web server reads.
    pub fn has_files_to_load(&self) -> bool {
        !self.paths.iter().all(|path| is_only_for_picored(path))
    }

    /// Whether a file in this folder changes.
    fn changes(&self, folder: &str) -> bool {
        self.paths.iter().any(|path| Path::new(path).starts_with(folder))
    }

    /// The folders in which a file changes.
    fn folders(&self) -> Vec<&'static str> {
        [FOLDER, relay::FOLDER].into_iter().filter(|folder| self.changes(folder)).collect()
    }

    /// The folders whose changes need a reload. A web server is reloaded if it includes a file from one of them.
    fn folders_to_reload(&self) -> Vec<&'static str> {
        let mut folders = Vec::new();
        if self.has_files_to_load() {
            folders = self.folders();
        }
        // A new pools file needs a reload of the web server that has picored's line.
        if self.pools_file.is_some() {
            folders.push(FOLDER);
        }
        folders
    }
}

/// Whether a web server cannot serve the site until the files in these `folders` are written. There are two cases.
///
/// At the first install, a web server in a container may need the relay to get its first certificate. And a web server
/// whose configuration was copied from another server may include a folder that does not exist here yet, so that it
/// cannot start.
fn is_awaited(folders: &[&str], sites: Option<&WebSurvey>, web_servers: &WebServers) -> bool {
    let has_container = sites.is_some_and(|survey| survey.plan.container.is_some());
    // Before the first install, picored's configuration file does not exist.
    if has_container && !folders.is_empty() && !Path::new(CONFIG_DEFAULT).exists() {
        return true;
    }
    folders.iter().any(|folder| !Path::new(folder).exists() && web_servers.includes(folder))
}

/// Whether only picored reads this file, so that its change needs no reload.
fn is_only_for_picored(path: &str) -> bool {
    [PLAN_FILE, learned::FILE].iter().any(|name| Path::new(path) == Path::new(FOLDER).join(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changing(paths: &[&str]) -> WebUpdate {
        WebUpdate { paths: paths.iter().map(|&path| path.into()).collect(), ..WebUpdate::default() }
    }

    #[test]
    fn no_web_server_is_reloaded_for_files_that_only_picored_reads() {
        let mut update = changing(&["/etc/picored-web/plan.json", "/etc/picored-web/learned.json"]);
        assert_eq!(update.folders_to_reload(), [""; 0]);

        update.pools_file = Some("/etc/nginx/conf.d/picored.conf".into());
        assert_eq!(update.folders_to_reload(), [FOLDER]);
        assert_eq!(changing(&["/etc/picored-acme/nginx.conf"]).folders_to_reload(), [relay::FOLDER]);
    }

    #[test]
    fn all_old_files_come_back_if_one_cannot_be_replaced() {
        let folder = std::env::temp_dir().join(format!("picored-web-update-{}", std::process::id()));
        let [first, second] = ["first", "second"].map(|name| folder.join(name).display().to_string());
        fs::create_dir_all(&folder).unwrap();
        for (path, text) in [(&first, "old"), (&second, "old"), (&format!("{first}.new"), "new")] {
            fs::write(path, text).unwrap();
        }

        assert!(changing(&[&first, &second]).apply().failure.is_some());
        assert_eq!([&first, &second].map(|path| fs::read_to_string(path).unwrap()), ["old"; 2]);
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
        fs::remove_dir_all(folder).unwrap();
    }
}

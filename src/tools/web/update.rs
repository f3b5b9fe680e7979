//! Which of the web servers' files change on this server, and how they are put into effect.
//!
//! The caller stages each changed file as `PATH.new` between [`WebUpdate::plan`] and [`WebUpdate::apply`]. So a full disk
//! stops a set-up before it has changed anything.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::facts::plan::HandOverPlan;
use super::facts::survey::WebSurvey;
use super::facts::{FOLDER, learned};
use super::render::relay;
use super::servers::{WebServers, command};
use crate::driver::disk::files::reason;
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::encoding::json::objects;
use crate::tools::host::file::Files;

const PLAN_FILE: &str = "plan.json";

objects! {
    /// What a set-up changes for the web servers of one server.
    #[derive(Clone, Serialize)]
    pub struct WebUpdate {
        /// The files whose content changes.
        pub paths: Vec<String>,
        /// The running web servers that include one of those.
        pub reloads: Vec<String>,
        /// A new file among the operator's own, which makes nginx keep its connections to the other servers open.
        pools_file: Option<PathBuf>,
        /// This server's token for the test of the relay.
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
        pub notes: Vec<String>,
        /// Why the web servers keep their old files.
        pub failure: Option<String>,
    }
}

impl WebUpdate {
    /// Compares the `wanted` files with those on this server. It changes nothing. `sites` is what was found about this
    /// server's sites and web server, if it shares any site.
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

        let addr = sites.and_then(|survey| survey.plan.addr());
        let web_servers = WebServers::find(addr.or_else(|| HandOverPlan::read_in(FOLDER).ok()??.addr()));
        update.reloads = web_servers.users(&update.folders_to_reload());
        update.is_awaited = is_awaited(&update.folders(), sites, &web_servers);
        update
    }

    /// Puts the staged files into effect. If a web server refuses them, the old ones come back.
    pub fn apply(&self) -> AppliedUpdate {
        let mut notes = Vec::new();
        let failure = replace_and_reload(self, &mut notes).err();

        for path in &self.paths {
            if failure.is_some() {
                // A new file has no old one. It stays, because a web server may include it already.
                let _ = fs::rename(old_copy(path), path);
            }
            let _ = fs::remove_file(old_copy(path));
        }
        if let (Some(_), Some(file)) = (&failure, &self.pools_file) {
            let _ = fs::remove_file(file);
        }

        if self.changes(relay::FOLDER) {
            for folder in [format!("{}/webroot", relay::FOLDER), format!("{FOLDER}/tokens")] {
                remove_other_tokens(folder.as_ref(), &self.token);
            }
        }
        AppliedUpdate { notes, failure }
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

    /// The lines for the plan that `install` shows.
    pub fn steps_for_install(&self) -> Vec<String> {
        let mut places = Vec::from_iter(self.folders().into_iter().map(String::from));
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

    /// The line for the plan that deploy shows. It is `None` if nothing changes.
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
        if parts.is_empty() {
            return None;
        }

        let mut steps = vec![format!("write {}", parts.join(" and "))];
        steps.extend(self.reload_steps());
        Some(steps.join("; "))
    }

    fn reload_steps(&self) -> impl Iterator<Item = String> {
        self.reloads.iter().map(|name| format!("test and reload {name}"))
    }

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
        if !self.paths.iter().all(|path| is_only_for_picored(path)) {
            folders = self.folders();
        }
        if self.pools_file.is_some() {
            folders.push(FOLDER);
        }
        folders
    }
}

/// Whether a web server waits for files in these `folders`. One whose configuration was copied from another server cannot
/// start without them. One in a container may also need them to get its first certificate.
fn is_awaited(folders: &[&str], sites: Option<&WebSurvey>, web_servers: &WebServers) -> bool {
    let has_container = sites.is_some_and(|survey| survey.plan.container.is_some());
    if has_container && !folders.is_empty() && !Path::new(CONFIG_DEFAULT).exists() {
        return true;
    }
    folders.iter().any(|folder| !Path::new(folder).exists() && web_servers.includes(folder))
}

/// Whether only picored reads this file, so that its change needs no reload.
fn is_only_for_picored(path: &str) -> bool {
    [PLAN_FILE, learned::FILE].iter().any(|name| Path::new(path) == Path::new(FOLDER).join(name))
}

fn old_copy(path: &str) -> String {
    format!("{path}.old")
}

/// Replaces all files, and then reloads the web servers. It stops at the first failure, and takes nothing back.
fn replace_and_reload(update: &WebUpdate, notes: &mut Vec<String>) -> Result<(), String> {
    // An interrupted run may have left copies, which must not come back after a failure.
    for path in &update.paths {
        let _ = fs::remove_file(old_copy(path));
    }
    for path in &update.paths {
        replace(path).map_err(|error| format!("cannot write {path}: {}", reason(&error)))?;
    }
    if let Some(file) = &update.pools_file
        && let Err(why) = command::add_pools(file)
    {
        notes.push(format!("Note: {why}"));
    }

    for name in &update.reloads {
        match command::reload(name) {
            Ok(note) => notes.extend(note),
            Err(why) => {
                return Err(format!("{name} was not reloaded, and keeps its old files: {}", why.trim_end()));
            }
        }
    }
    Ok(())
}

/// Puts the staged file in place, and keeps the old one as [`old_copy`]. A hard link is preferred, because it needs no room.
fn replace(path: &str) -> io::Result<()> {
    if Path::new(path).exists() && fs::hard_link(path, old_copy(path)).is_err() {
        let copied = fs::copy(path, old_copy(path));
        // Half a copy must not come back.
        copied.inspect_err(|_| drop(fs::remove_file(old_copy(path))))?;
    }
    fs::rename(format!("{path}.new"), path)
}

/// Deletes the test tokens of other servers. A folder that was copied from one has its token, which would make its test
/// pass here.
fn remove_other_tokens(folder: &Path, own_token: &str) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let (name, Ok(kind)) = (entry.file_name(), entry.file_type()) else { continue };
        if kind.is_dir() {
            remove_other_tokens(&entry.path(), own_token);
        } else if kind.is_file() && name.to_string_lossy().starts_with("picored-") && name != own_token {
            let _ = fs::remove_file(entry.path());
        }
    }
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

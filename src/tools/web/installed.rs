//! What an earlier set-up has left on this server. The daemon's child keeps that current, and `uninstall` tells the operator what
//! stays.

use std::fs;
use std::path::Path;

use super::facts::FOLDER;
use super::facts::plan::{HandOverPlan, SharedSite};
use super::marks::{self, MARKS};
use super::render::relay;
use super::request::{TEST_PATH, fetch_at_any_port, is_from, request};
use super::servers::{Leftover, WebServers};

impl HandOverPlan {
    /// The plan in `/etc/picored-web`, if there is a readable one.
    pub fn installed() -> Option<Self> {
        Self::read_in(FOLDER).unwrap_or_default()
    }

    /// Whether the last test that got an answer has found picored's line in effect for any site.
    pub fn had_line(&self) -> bool {
        self.sites.iter().flat_map(|site| &site.names).any(|name| marks::had_line(self, name))
    }

    /// Whether the web server has loaded the files that were written with this plan. `None` if picored's line does not answer.
    pub fn is_loaded(&self) -> Option<bool> {
        let names = self.sites.iter().flat_map(|site| site.names.iter().map(move |name| (site, name)));
        let page = names.filter(|(_, name)| marks::had_line(self, name)).find_map(|(site, name)| {
            fetch_at_any_port(&request(site, name, TEST_PATH, ""))
                .ok()
                .filter(|page| is_from(page, &self.node))
        })?;
        Some(page.header("picored-files") == self.files_id.as_deref())
    }

    /// The sites whose writes the web server refuses after an uninstall, for as long as it has picored's line.
    pub fn standby_sites(&self) -> Vec<&SharedSite> {
        self.sites
            .iter()
            .filter(|site| site.only_writer.is_some() && !marks::is_granted(self, &site.app))
            .collect()
    }
}

impl WebServers {
    /// The folders with picored's files for the web servers, as far as they exist.
    pub fn installed_folders() -> Vec<String> {
        [FOLDER, relay::FOLDER, MARKS]
            .into_iter()
            .filter(|folder| Path::new(folder).exists())
            .map(String::from)
            .collect()
    }

    /// Deletes the marks, once no web server reads them.
    pub fn remove_marks() {
        let _ = fs::remove_dir_all(MARKS);
    }
}

impl Leftover {
    /// Whether the operator's files still include picored's.
    pub fn has_line(&self) -> bool {
        !self.traces.with_line.is_empty()
    }

    /// Tells the operator where picored's line stays, and how to remove it.
    pub fn note(&self) -> String {
        let Self { web_server, traces, is_whole_file, is_in_container } = self;
        let files = Vec::from_iter(traces.with_line.iter().map(|path| path.display().to_string())).join(", ");
        // Traefik has no line. picored has put a whole file into Traefik's folder instead.
        if *is_whole_file {
            return format!("\nNote: {files} stays. To remove the relay, delete that file; see docker.md.");
        }

        let place = if *is_in_container { " in the container" } else { "" };
        format!(
            "\nNote: picored's line stays in {files}{place}. To remove it, take the line out, and reload {web_server}.{}",
            traces.advice()
        )
    }
}

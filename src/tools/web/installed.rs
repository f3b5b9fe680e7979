//! What an earlier set-up has left on this server. The daemon's child keeps that current, and `uninstall` tells the operator what
//! stays.
//!
//! The *plan* lists this server's sites for the hand-over. A [`Leftover`] has the files of one web server that still
//! refer to picored.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::path::Path;

use super::facts::FOLDER;
use super::facts::learned::Learned;
use super::facts::plan::HandOverPlan;
use super::marks;
use super::render::relay;
use super::servers::command::follow_marks;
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

    /// Makes the web server distrust the unfixed addresses in its files, except the `present` ones. That needs no reload.
    pub fn trust_only(&self, present: &BTreeSet<IpAddr>) -> Result<(), String> {
        let before = marks::marked_absent(self);
        marks::write_absent(self, present)
            .map_err(|error| format!("cannot write to {}: {error}", self.marks.display()))?;
        if marks::marked_absent(self) == before { Ok(()) } else { follow_marks(self, FOLDER) }
    }

    /// The addresses of this server and of its peers.
    pub fn addresses(&self) -> BTreeSet<IpAddr> {
        self.sites.iter().map(|site| site.addr).chain(self.peers.iter().map(|peer| peer.addr)).collect()
    }
}

impl WebServers {
    /// The folders with picored's files for the web servers, as far as they exist.
    pub fn installed_folders() -> Vec<String> {
        [FOLDER, relay::FOLDER]
            .into_iter()
            .filter(|folder| Path::new(folder).exists())
            .map(String::from)
            .collect()
    }

    /// The addresses from which the web server accepts handed-over requests, although picored's configuration does not
    /// list them. Deploy has found that the servers' connections come from there.
    pub fn learned_addresses() -> Vec<IpAddr> {
        Learned::stored().iter().flat_map(|learned| &learned.sources).map(|source| source.addr).collect()
    }
}

impl Leftover {
    /// Whether the operator's files still include picored's.
    pub fn has_line(&self) -> bool {
        !self.traces.with_line.is_empty()
    }

    /// Tells the operator where picored's line stays, and how to remove it. `consequence` says why that matters.
    pub fn warning(&self, consequence: &str) -> String {
        let Self { web_server, traces, is_whole_file, is_in_container } = self;
        let files = Vec::from_iter(traces.with_line.iter().map(|path| path.display().to_string())).join(", ");
        // Traefik has no line. picored has put a whole file into Traefik's folder instead.
        if *is_whole_file {
            return format!("\nWARNING: {files} stays. {consequence} Delete that file first; see docker.md.");
        }

        let place = if *is_in_container { " in the container" } else { "" };
        format!(
            "\nWARNING: picored's line stays in {files}{place}. {consequence} To end that, take the line out, and reload {web_server}.{}",
            traces.advice()
        )
    }
}

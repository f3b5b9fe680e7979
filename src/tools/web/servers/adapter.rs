//! The one interface to a web server. An [`Adapter`] finds and reads it, and renders its files. The [`WebServer`] that
//! it has read tells what no request can show, and tests and reloads itself.

use core::net::IpAddr;
use core::time::Duration;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::traces::Traces;
use crate::tools::web::facts;
use crate::tools::web::facts::challenges::Challenges;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::{Copied, Plan};
use crate::tools::web::facts::survey::Survey;
use crate::tools::web::marks::MARKS;
use crate::tools::web::place::Place;
use crate::tools::web::place::process::Process;
use crate::tools::web::render::hand_over::{HandOver, Rendered};
use crate::tools::web::render::relay::Relay;

pub const REFUSE_ADVICE: &str = "It has no hand-over either, so use the handler `refuse`; see refuse.md.";

pub trait Adapter {
    /// The names of its processes.
    fn programs(&self) -> &'static [&'static str];

    /// One of them exists on a host that has it installed.
    fn folders(&self) -> &'static [&'static str];

    fn read(&self, instance: Instance) -> Box<dyn WebServer>;

    /// Its files for the hand-over. A server gets those of all adapters, so that a copied configuration can start.
    fn render(&self, input: &HandOver<'_>) -> Rendered;

    /// Its files for the relay alone.
    fn render_relay(&self, relay: &Relay, copied: &Copied) -> Rendered;

    /// Runs after the marks have changed, for a web server that cannot look at them. `folder` has the `plan`.
    fn follow_marks(&self, _plan: &Plan, _folder: &str) -> Result<(), String> {
        Ok(())
    }
}

pub trait WebServer {
    fn instance(&self) -> &Instance;

    /// `None` if the operator need not add one.
    fn line(&self) -> Option<Line>;

    /// Whether it uses a file from this folder of picored's.
    fn includes(&self, folder: &str) -> bool;

    /// The files of its configuration that lead to picored's.
    fn traces(&self) -> Traces;

    /// Why picored knows only a part of its configuration.
    fn gap(&self) -> Option<Flaw>;

    /// Notes what its files must repeat or take into account.
    fn copy_settings(&self, copied: &mut Copied);

    /// The possible flaws, each with whether it is there. It is empty if no part that serves the name has picored's line.
    fn flaws(&self, site: &Served<'_>) -> Vec<(Flaw, bool)>;

    /// What the operator must change in its files, other than what [`Line::advice`] and [`Self::flaws`] say.
    fn changes(&self, _survey: &Survey) -> Changes {
        Changes::default()
    }

    /// Tests the new files, and puts them into effect. After an error, it runs with the old ones.
    fn reload(&self) -> Result<Reloaded, String>;

    /// The names that it is configured for, in their order, as they are written.
    fn names(&self) -> Vec<String> {
        Vec::new()
    }

    /// The paths under which it serves a folder of another name, as they are written.
    fn aliases(&self) -> Vec<String> {
        Vec::new()
    }

    fn add_challenges(&self, _challenges: &mut Challenges) {}

    /// Those that `acme-clients.sh` cannot find on the host.
    fn renewals(&self) -> Vec<Renewal> {
        Vec::new()
    }

    /// See [`Survey::preparations`].
    fn preparations(&self, _survey: &Survey) -> Vec<String> {
        self.instance().missing_mounts()
    }

    /// See [`Survey::warnings`].
    fn warnings(&self, _survey: &Survey) -> Vec<String> {
        Vec::new()
    }

    /// Why it does not follow the marks now.
    fn fault(&self, _plan: &Plan) -> Option<String> {
        None
    }

    /// What the operator must know before he chooses the hand-over. `None` if adding the line is his choice.
    fn caveat(&self) -> Option<&'static str> {
        None
    }

    /// Whether it hands over only once picored has noticed a fault.
    fn needs_mark(&self) -> bool {
        false
    }

    /// Whether its relay works only behind its redirect to HTTPS.
    fn relays_behind_redirect(&self) -> bool {
        false
    }

    /// How long it can take until all of its processes follow a new mark.
    fn mark_delay(&self, _site: &Served<'_>) -> Duration {
        Duration::ZERO
    }

    /// The directive with which it caches the application's pages for this name.
    fn page_cache(&self, _name: &str) -> Option<&'static str> {
        None
    }

    /// See [`Survey::pools_file`].
    fn pools_file(&self) -> Option<PathBuf> {
        None
    }

    /// Writes that file.
    fn add_pools(&self, _file: &Path) -> Result<(), String> {
        Ok(())
    }

    /// The operator's files with the line added for these names. There are none unless it can test them.
    fn edits(&self, _names: &[&str]) -> Vec<SiteEdit> {
        Vec::new()
    }

    /// The reverse of [`WebServer::edits`] and [`WebServer::add_pools`]. `None` unless it can test the result.
    fn line_removal(&self) -> Option<LineRemoval> {
        None
    }
}

/// A web server that is installed on the host, or that runs in a container.
#[derive(Clone, Default)]
pub struct Instance {
    /// That of its process.
    pub name: String,
    pub place: Place,
    /// Its main process, if it is running.
    pub process: Option<Process>,
    /// The port at which it has taken a connection for the site. `None` if another program has.
    pub port: Option<u16>,
}

/// One name of a site.
pub struct Served<'a> {
    pub plan: &'a Plan,
    pub name: &'a str,
    /// A request has shown that picored's line is in effect.
    pub has_line: bool,
}

/// How a web server includes picored's file.
pub struct Line {
    pub advice: &'static str,
    pub relay_alone: &'static str,
}

/// What the operator's own files still need.
#[derive(Default)]
pub struct Changes {
    /// The exact lines. They include picored's line wherever that is missing.
    pub diff: Vec<String>,
    /// What can only be described. A note may come several times.
    pub notes: Vec<String>,
}

pub enum Reloaded {
    Done,
    /// picored has no safe way to do it. The new files stay.
    ByOperator,
}

/// One of the operator's files, with the line in each block that needs it.
pub struct SiteEdit {
    pub web_server: String,
    /// Without links, so that the one in `sites-enabled` stays a link.
    pub path: PathBuf,
    pub before: String,
    pub after: String,
    pub diff: String,
    /// Why the line must not be added yet.
    pub obstacle: Option<&'static str>,
}

impl Changes {
    pub fn text(self) -> Vec<String> {
        let notes = BTreeSet::from_iter(self.notes).into_iter().map(|note| format!("Note: {note}."));
        self.diff.into_iter().chain(notes).collect()
    }
}

/// The changes that take picored's line out of one web server.
pub struct LineRemoval {
    pub web_server: String,
    /// The operator's files without the line.
    pub edits: Vec<SiteEdit>,
    /// The files of picored's own that only the line has needed.
    pub deletions: Vec<PathBuf>,
}

impl Instance {
    /// The process, if it is known to serve the site. Another of that name may be an application.
    pub fn front(&self) -> Option<&Process> {
        self.process.as_ref().filter(|_| self.port.is_some())
    }

    pub fn arguments(&self) -> Vec<String> {
        self.front().map(Process::arguments).unwrap_or_default()
    }

    /// The lines for the compose file. A folder that was deleted and made again is no longer the container's.
    pub fn missing_mounts(&self) -> Vec<String> {
        let folders = [facts::FOLDER, MARKS];
        if !self.place.is_container() || folders.iter().all(|folder| self.place.shares(folder)) {
            return Vec::new();
        }

        let mut lines = vec![
            format!("{} runs in a container. Give its service in the compose file these lines:", self.name),
            "  volumes:".into(),
        ];
        lines.extend(folders.map(|folder| format!("    - {folder}:{folder}:ro")));
        lines.push("Then run `docker compose up -d --force-recreate`. See docker.md.".into());
        lines
    }
}

/// Runs a program of the host. Both results are what it has printed.
pub fn run(words: &[&str]) -> Result<String, String> {
    let done = Command::new(words[0])
        .args(&words[1..])
        .current_dir("/")
        .output()
        .map_err(|error| format!("{}: {error}", words[0]))?;
    let said = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).trim_end().to_owned();
    if done.status.success() { Ok(said) } else { Err(said) }
}

/// The first three numbers in a text.
pub fn version_in(text: &str) -> Vec<u32> {
    text.split(|letter: char| !letter.is_ascii_digit())
        .filter_map(|number| number.parse().ok())
        .take(3)
        .collect()
}

/// The addresses that none of the networks has, in order. A network is an address, with or without a prefix length.
pub fn outside_of(networks: &[String], addrs: &[IpAddr]) -> Vec<String> {
    let outside = addrs.iter().filter(|addr| !networks.iter().any(|network| contains(network, **addr)));
    BTreeSet::from_iter(outside).iter().map(ToString::to_string).collect()
}

fn contains(network: &str, addr: IpAddr) -> bool {
    let bits = |addr: IpAddr| match addr {
        IpAddr::V4(addr) => u128::from(addr.to_bits()) << 96,
        IpAddr::V6(addr) => addr.to_bits(),
    };
    let (start, length) = network.trim().split_once('/').unwrap_or((network.trim(), "128"));
    let (Ok(start), Ok(length)) = (start.parse::<IpAddr>(), length.parse::<u32>()) else { return false };
    start.is_ipv4() == addr.is_ipv4() && (bits(start) ^ bits(addr)).leading_zeros() >= length
}

/// Other characters would need quotes in a configuration.
pub fn is_header_name(word: &str) -> bool {
    word.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

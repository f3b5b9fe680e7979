//! The one interface to a web server. An [`Adapter`] finds and reads it, and renders its files. The [`WebServer`] that
//! it has read tells what no request can show, and tests and reloads itself.
//!
//! A *flaw* is a setting in the operator's configuration that would harm the hand-over. The *plan* lists this server's
//! shared sites, and the *survey* is the plan with all else that picored's files are made from. "picored's folders" are
//! /etc/picored-web for the hand-over, and /etc/picored-acme for the relay.

use core::net::IpAddr;
use core::time::Duration;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::traces::Traces;
use crate::tools::host::place::Place;
use crate::tools::host::place::process::Process;
use crate::tools::host::program;
use crate::tools::web::facts;
use crate::tools::web::facts::challenges::Challenges;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::{Copied, HandOverPlan};
use crate::tools::web::facts::survey::WebSurvey;
use crate::tools::web::marks::MARKS;
use crate::tools::web::render::hand_over::{HandOverInput, Rendered};
use crate::tools::web::render::relay::RelayInput;

pub const REFUSE_ADVICE: &str = "It has no hand-over either, so use the handler `refuse`; see refuse.md.";

/// One kind of web server, such as nginx.
pub trait Adapter {
    /// The names that the web server's processes can have.
    fn programs(&self) -> &'static [&'static str];

    /// The folders that show that the web server is installed on the host. One is enough.
    fn folders(&self) -> &'static [&'static str];

    /// Reads the configuration of one such web server.
    fn read(&self, instance: WebInstance) -> Box<dyn WebServer>;

    /// Renders the files for the hand-over. A server gets the files of all adapters, so that a web server can start with a
    /// configuration that was copied from another server.
    fn render(&self, input: &HandOverInput<'_>) -> Rendered;

    /// Renders the files for the relay alone.
    fn render_relay(&self, relay: &RelayInput, copied: &Copied) -> Rendered;

    /// Applies changed marks, for a web server that cannot look at them itself. `folder` is the one that has `plan.json`.
    fn follow_marks(&self, _plan: &HandOverPlan, _folder: &str) -> Result<(), String> {
        Ok(())
    }
}

/// One web server whose configuration picored has read.
pub trait WebServer {
    fn instance(&self) -> &WebInstance;

    /// The line that includes picored's file, or `None` if the operator cannot or need not add one.
    fn line(&self) -> Option<LineAdvice>;

    /// Whether the web server uses a file from this folder of picored's.
    fn includes(&self, folder: &str) -> bool;

    /// The configuration files that refer to picored.
    fn traces(&self) -> Traces;

    /// The reason why picored knows only a part of the configuration, if that is so.
    fn gap(&self) -> Option<Flaw>;

    /// Stores the operator's settings that picored's files must repeat or take into account.
    fn copy_settings(&self, copied: &mut Copied);

    /// The flaws in the configuration for this name. Returns `None` if no part that serves the name has picored's line.
    fn flaws(&self, site: &ServedName<'_>) -> Option<Vec<Flaw>>;

    /// The changes that the operator must make in his files, other than what [`LineAdvice::advice`] and [`Self::flaws`]
    /// say.
    fn changes(&self, _survey: &WebSurvey) -> Changes {
        Changes::default()
    }

    /// Tests the new files, and puts them into effect. After an error, the web server keeps running with the old ones.
    fn reload(&self) -> Result<Reloaded, String>;

    /// The host names in the configuration, in their order, as they are written.
    fn names(&self) -> Vec<String> {
        Vec::new()
    }

    /// The URL paths that are mapped to a folder of another name, as they are written.
    fn aliases(&self) -> Vec<String> {
        Vec::new()
    }

    /// Adds the ways in which the operator's own configuration answers ACME challenges.
    fn add_challenges(&self, _challenges: &mut Challenges) {}

    /// The renewals that `acme-clients.sh` cannot find on the host.
    fn renewals(&self) -> Vec<Renewal> {
        Vec::new()
    }

    /// The lines of advice on what the operator must change in the way that the web server is started, such as its mounts.
    fn preparations(&self, _survey: &WebSurvey) -> Vec<String> {
        self.instance().missing_mounts()
    }

    /// The reasons why certificate renewals would fail once DNS has several servers, each with its remedy.
    fn warnings(&self, _survey: &WebSurvey) -> Vec<String> {
        Vec::new()
    }

    /// The reason why the web server does not follow the marks now, if it does not.
    fn fault(&self, _plan: &HandOverPlan) -> Option<String> {
        None
    }

    /// The warning that the operator must read before he chooses the hand-over. `None` if he chooses it by adding the line.
    fn caveat(&self) -> Option<&'static str> {
        None
    }

    /// Whether the web server hands over only once picored has noticed a fault.
    fn needs_mark(&self) -> bool {
        false
    }

    /// Whether the relay works only behind the web server's redirect to HTTPS.
    fn relays_behind_redirect(&self) -> bool {
        false
    }

    /// How long it can take until all of the web server's processes follow a new mark.
    fn mark_delay(&self, _site: &ServedName<'_>) -> Duration {
        Duration::ZERO
    }

    /// The directive with which the web server caches the application's pages for this name.
    fn page_cache(&self, _name: &str) -> Option<&'static str> {
        None
    }

    /// The path of a new file that would make the web server keep its connections to the other servers open, if it needs
    /// one.
    fn pools_file(&self) -> Option<PathBuf> {
        None
    }

    /// Writes the file that [`Self::pools_file`] has named.
    fn add_pools(&self, _file: &Path) -> Result<(), String> {
        Ok(())
    }

    /// The operator's files with picored's line added for these names. There are none unless picored can test the result.
    fn edits(&self, _names: &[&str]) -> Vec<SiteEdit> {
        Vec::new()
    }

    /// The reverse of [`WebServer::edits`] and [`WebServer::add_pools`]. `None` unless picored can test the result.
    fn line_removal(&self) -> Option<LineRemoval> {
        None
    }
}

/// A web server that is installed on the host, or that runs in a container.
#[derive(Clone, Default)]
pub struct WebInstance {
    /// The name of the web server's process.
    pub name: String,
    /// The host or the container, through which the web server's files are read.
    pub place: Place,
    /// The main process, if the web server is running.
    pub process: Option<Process>,
    /// The port at which this web server has taken a connection for the site. `None` if it has not.
    pub port: Option<u16>,
}

/// One name of a site.
pub struct ServedName<'a> {
    pub plan: &'a HandOverPlan,
    pub name: &'a str,
    /// Set if a request has shown that picored's line is in effect for the name.
    pub has_line: bool,
}

/// The advice on how a web server includes picored's file.
pub struct LineAdvice {
    /// The line for the hand-over and the relay, and where to put it.
    pub advice: &'static str,
    /// The line for an operator who wants only the relay.
    pub relay_alone: &'static str,
}

/// The changes that the operator's own files still need.
#[derive(Default)]
pub struct Changes {
    /// The exact changes, as the lines of a diff. They add picored's line wherever that is missing.
    pub diff: Vec<String>,
    /// The changes that can only be described in words. A note may come several times.
    pub notes: Vec<String>,
}

pub enum Reloaded {
    Done,
    /// picored has no safe way to reload the web server, so the operator must do it. The new files stay.
    ByOperator,
}

/// One of the operator's files, before and after picored's line is added or removed.
pub struct SiteEdit {
    pub web_server: String,
    /// The file's path with all links resolved, so that a link in `sites-enabled` stays a link.
    pub path: PathBuf,
    pub before: String,
    pub after: String,
    pub diff: String,
    /// The reason why the line must not be added yet, if there is one.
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
    /// The files that picored has written, and that are of no use without the line.
    pub deletions: Vec<PathBuf>,
}

impl WebInstance {
    /// The main process, if it is known to serve the site. Another process of that name may belong to an application.
    pub fn front(&self) -> Option<&Process> {
        self.process.as_ref().filter(|_| self.port.is_some())
    }

    pub fn arguments(&self) -> Vec<String> {
        self.front().map(Process::arguments).unwrap_or_default()
    }

    /// The advice for a container that does not mount picored's folders. A folder that was deleted and made again counts as
    /// missing, because the container still has the old one.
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

/// Takes a table of flaws, each with whether the configuration has it, and returns those that it has.
pub fn present_flaws(table: impl IntoIterator<Item = (Flaw, bool)>) -> Vec<Flaw> {
    table.into_iter().filter(|(_, is_present)| *is_present).map(|(flaw, _)| flaw).collect()
}

/// Runs a program of the host, and returns all that it has printed: as `Ok` if it has succeeded, and otherwise as `Err`.
pub fn run(words: &[&str]) -> Result<String, String> {
    program::all_output(Command::new(words[0]).args(&words[1..]).current_dir("/"), "")
}

/// The first three numbers in a text.
pub fn version_in(text: &str) -> Vec<u32> {
    text.split(|letter: char| !letter.is_ascii_digit())
        .filter_map(|number| number.parse().ok())
        .take(3)
        .collect()
}

/// The addresses that are in none of the networks, sorted. A network is an address, with or without a prefix length.
pub fn outside_of(networks: &[String], addrs: &[IpAddr]) -> Vec<String> {
    let outside = addrs.iter().filter(|addr| !networks.iter().any(|network| contains(network, **addr)));
    BTreeSet::from_iter(outside).iter().map(ToString::to_string).collect()
}

fn contains(network: &str, addr: IpAddr) -> bool {
    // An IPv4 address goes into the top 32 bits, so that a prefix length counts from the same end in both families.
    let bits = |addr: IpAddr| match addr {
        IpAddr::V4(addr) => u128::from(addr.to_bits()) << 96,
        IpAddr::V6(addr) => addr.to_bits(),
    };
    let (start, length) = network.trim().split_once('/').unwrap_or((network.trim(), "128"));
    let (Ok(start), Ok(length)) = (start.parse::<IpAddr>(), length.parse::<u32>()) else { return false };
    start.is_ipv4() == addr.is_ipv4() && (bits(start) ^ bits(addr)).leading_zeros() >= length
}

/// Whether the word is a header's name that needs no quotes in a configuration.
pub fn is_header_name(word: &str) -> bool {
    word.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

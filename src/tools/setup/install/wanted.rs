//! The operator's file and the secrets beside it, as this server gets them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::json_edit::{member, with_member};
use super::server::{self, CONFIG, Server};
use super::{changes, identity, second_site};
use crate::config::{Config, ReadSecret};
use crate::control::Member;
use crate::driver::disk::files::{self, LoadError, LoadErrorKind};
use crate::encoding::json;
use crate::limits::CONFIG_FILE_MAX;
use crate::tools::lookup;
use crate::tools::setup::check_config;
use crate::tools::web::includes::Files;

pub struct Wanted {
    /// By their paths on the server.
    pub files: Files,
    /// The files of secrets that stay as they are.
    pub kept_secrets: Vec<String>,
    pub source: PathBuf,
    pub config: Config,
    /// The members that the file no longer has.
    pub retired: Vec<String>,
}

impl Wanted {
    pub fn read(path: &Path, server: &Server, chosen: Option<&str>) -> Result<Self, String> {
        let mut text = read_text(path)?;
        let host_name = server.fact("host_name");
        let listed = parse(path, &text, host_name, &mut |secret| check_config::stand_in(path, secret))?;
        let written: Value = json::read(&text).unwrap_or_default();

        let node = if listed.servers.is_empty() {
            chosen.unwrap_or(&listed.agent.membership.node).to_owned()
        } else {
            identity::find(&listed, server, chosen, written["node"].as_str())?
        };

        // With "join", a file need not list all members.
        let lists_all = !listed.servers.is_empty() && written["join"].is_null();
        // A running member that no file here has listed may be a new server, whose file has not arrived yet.
        let installed = server.settings();
        let has_gone =
            |peer: &Member| !server::is_running(peer) || installed["nodes"][&peer.name].is_object();
        let gone = server::peers().into_iter().filter(has_gone).map(|peer| peer.name);
        let retired = Vec::from_iter(gone.filter(|name| lists_all && !lists(&listed, name)));

        text = with_retired(&second_site::with_templates(&text)?, &listed, server, &retired);
        if written["node"].as_str().unwrap_or(host_name) != node {
            text = with_member(&text, "node", &json::text(&node));
        }

        let (mut files, mut kept_secrets) = (Files::new(), Vec::new());
        let config = parse(path, &text, &node, &mut |secret| {
            let Some(content) = secret_beside(path, &node, secret)? else {
                kept_secrets.push(secret.into());
                return files::read_secret(secret);
            };
            files.insert(secret.into(), content.clone());
            Ok(content)
        })?;
        files.insert(CONFIG.into(), text);
        Ok(Self { files, kept_secrets, source: path.into(), config, retired })
    }

    pub fn settings(&self) -> Value {
        json::read(&self.files[CONFIG]).unwrap_or_default()
    }

    /// A file that keeps none of a running server's DNS names, and not all of its peers, is that of another cluster.
    pub fn refuse_other_cluster(&self) -> Result<(), String> {
        let Ok((old, _)) = files::load_parts(Path::new(CONFIG)) else { return Ok(()) };
        let names =
            |config| BTreeSet::from_iter(lookup::managed(config).into_iter().map(|managed| managed.name));
        let dropped = server::peers().into_iter().find(|peer| !lists(&self.config, &peer.name));

        match (names(&old).first(), dropped) {
            (Some(name), Some(peer)) if names(&old).is_disjoint(&names(&self.config)) => Err(format!(
                "this server belongs to another cluster, which has {} and serves {name}. Take it out of that first, \
                 with `picored uninstall --leave`",
                peer.name
            )),
            _ => Ok(()),
        }
    }

    pub fn is_change(&self, server: &Server) -> bool {
        let mut secrets = self.files.iter().filter(|(path, _)| *path != CONFIG);
        self.settings() != server.settings()
            || secrets.any(|(path, text)| read_text(path.as_ref()).as_ref() != Ok(text))
    }

    /// The plan's lines about the files that differ from the server's, and the settings that do.
    pub fn steps(&self, server: &Server) -> Vec<String> {
        let old = server.settings();

        let mut steps = Vec::new();
        for (path, text) in &self.files {
            if read_text(path.as_ref()).as_ref() != Ok(text) {
                steps.push(format!("write {path}"));
            }
            if path == CONFIG && old.is_object() {
                steps.extend(changes::between(&old, &self.settings()).iter().map(|line| format!("  {line}")));
            }
        }
        steps
    }
}

/// A file without `nodes` admits any server.
pub fn lists(config: &Config, name: &str) -> bool {
    config.servers.is_empty() || config.servers.iter().any(|entry| *entry.name == *name)
}

pub fn parse(path: &Path, text: &str, node: &str, read_secret: ReadSecret<'_>) -> Result<Config, String> {
    Config::parse(text, node, Ok(()), read_secret)
        .map_err(|problems| LoadError { path: path.into(), kind: LoadErrorKind::Problems(problems) }.text(""))
}

/// Keeps the servers out that were retired while their picored could not be stopped, until they are in `nodes` again.
fn with_retired(text: &str, config: &Config, server: &Server, now: &[String]) -> String {
    let safety = member(text, "safety").unwrap_or("{}");
    let names_in = |list: &str| json::read::<BTreeSet<String>>(list).unwrap_or_default();
    let written = member(safety, "retired").map(names_in);

    let mut names =
        written.clone().unwrap_or_else(|| names_in(&json::text(&server.settings()["safety"]["retired"])));
    names.extend(now.iter().cloned());
    names.retain(|name| config.servers.iter().all(|entry| *entry.name != **name));

    if names == written.unwrap_or_default() {
        return text.into();
    }
    with_member(text, "safety", &with_member(safety, "retired", &json::text(&names)))
}

/// `None` if the server keeps its own. As for deploy, `NODE/dns.env` comes before `dns.env`.
fn secret_beside(file: &Path, node: &str, secret: &str) -> Result<Option<String>, String> {
    if file == Path::new(CONFIG) {
        return Ok(None);
    }

    let name = Path::new(secret).file_name().unwrap_or_default();
    let common = file.with_file_name(name);
    match [&file.with_file_name(node).join(name), &common].into_iter().find(|copy| copy.is_file()) {
        Some(copy) => read_text(copy).map(Some),
        None if Path::new(secret).exists() => Ok(None),
        None => Err(format!("{} is missing; copy it to this server, beside the file", common.display())),
    }
}

fn read_text(path: &Path) -> Result<String, String> {
    let read = files::read_bounded(path, CONFIG_FILE_MAX).map(|(text, _)| text);
    read.map_err(|error| format!("{}: {}", path.display(), files::reason(&error)))
}

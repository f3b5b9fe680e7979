//! Reads what `install` is to install: the operator's configuration file, and the files of secrets beside it.

use core::net::IpAddr;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::identity;
use super::pool_member::{self, PoolMember};
use super::server::LocalServer;
use crate::config::{Config, ReadSecret};
use crate::driver::disk::files::{self, LoadError, LoadErrorKind};
use crate::encoding::json;
use crate::tools::host::file::Files;
use crate::tools::roster;
use crate::tools::setup::check_config;
use crate::tools::setup::facts::{CONFIG, Facts, settings_in};
use crate::tools::setup::survey::read_text;

/// The configuration that this server should have after the install.
pub struct Wanted {
    /// The configuration and the secrets to install, by their paths on the server.
    pub files: Files,
    /// The paths of the installed files of secrets that stay as they are.
    pub kept_secrets: Vec<String>,
    /// The path of the operator's file.
    pub source: PathBuf,
    pub config: Config,
    /// This server's name in the configuration.
    pub node: String,
}

impl Wanted {
    /// Reads the configuration at `path` with its secrets. `chosen` is this server's name, if the operator has given
    /// one.
    pub fn read(path: &Path, server: &LocalServer, chosen: Option<&str>) -> Result<Self, String> {
        let mut text = pool_member::shared_text(&read_text(path)?);
        // The file is parsed twice, because the secrets depend on this server's name. The first parse uses made-up
        // secrets, and only serves to find that name among the listed servers.
        let host_name = &server.facts.host_name;
        let listed = parse(path, &text, host_name, &mut |secret| check_config::stand_in(path, secret))?;
        let written: Value = json::read(&text).unwrap_or_default();

        let node = if listed.servers.is_empty() {
            chosen.unwrap_or(&listed.agent.membership.node).to_owned()
        } else if let Some(member) = PoolMember::find(&listed, server, chosen)? {
            text = member.add_to(&text);
            member.name
        } else {
            identity::find(&listed, server, chosen, written["node"].as_str())?
        };

        // The second parse reads the real secrets, and collects them.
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
        Ok(Self { files, kept_secrets, source: path.into(), config, node })
    }

    /// The configuration as JSON.
    pub fn settings(&self) -> Value {
        settings_in(&self.files)
    }

    /// Replaces the files with `files`, in which the set-up has added settings such as this server's name.
    pub fn adopt(&mut self, files: &Files) -> Result<(), String> {
        let mut read_secret =
            |path: &str| files.get(path).cloned().map_or_else(|| files::read_secret(path), Ok);
        self.config = parse(&self.source, &files[CONFIG], &self.node, &mut read_secret)?;
        self.files.clone_from(files);
        Ok(())
    }

    /// Whether a setting or a secret differs from the installed one, which `facts` has.
    pub fn is_change(&self, facts: &Facts) -> bool {
        let mut secrets = self.files.iter().filter(|(path, _)| *path != CONFIG);
        self.settings() != facts.settings() || secrets.any(|(path, text)| facts.files.get(path) != Some(text))
    }
}

/// Whether the file has the server `name`. A file without `nodes` admits any server, and so does a pool.
pub fn lists(config: &Config, name: &str) -> bool {
    config.servers.is_empty()
        || config.agent.safety.is_pool
        || config.servers.iter().any(|entry| *entry.name == *name)
}

/// Parses the configuration `text` for the server `node`. `path` is only used in the error message.
pub fn parse(path: &Path, text: &str, node: &str, read_secret: ReadSecret<'_>) -> Result<Config, String> {
    // `Ok(())` allows keys in the text, whatever the file's permissions are. `""` adds nothing to the error message.
    let mut parse_at = |location: Option<(&str, IpAddr)>| {
        Config::parse_at(text, node, location, Ok(()), read_secret).map_err(|problems| {
            LoadError { path: path.into(), kind: LoadErrorKind::Problems(problems) }.text("")
        })
    };
    let config = parse_at(None)?;
    let Some(host) = &config.host else { return Ok(roster::completed(config)) };

    let addr = files::current_address(&config.state, host)?;
    parse_at(Some((host, addr))).map(roster::completed)
}

/// Reads the operator's copy of `secret` from beside the configuration `file`. As for deploy, `NODE/dns.env` is
/// preferred to `dns.env`. Returns `None` if the server keeps its installed one.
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

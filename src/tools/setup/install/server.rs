//! This server as `install` finds it, with the new release unpacked beside the one in use.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rustix::fs::{FlockOperation, flock};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::shell::Shell;
use super::sources::Sources;
use crate::check::https;
use crate::control::{Member, Members, Request, Status};
use crate::driver::disk::files::{self, DNS_PROGRAM};
pub use crate::driver::disk::paths::CONFIG_DEFAULT as CONFIG;
use crate::encoding::json;
use crate::membership::State;
use crate::tools::commands::client;
use crate::tools::web::includes::Files;

pub const INSTALLED: &str = "/etc/picored/";
/// As in deploy-here.
pub const UNPACKED: &str = "/etc/picored/.deploy/release/";
const SOURCES: &str = "/etc/picored/.deploy/sources";
const LOCK: &str = "/run/picored-install.lock";

pub struct Server {
    pub shell: Shell,
    /// The lines of the function `facts` in deploy-here.
    facts: String,
    /// dpkg has installed the program, and only it may replace that.
    pub is_package: bool,
    /// The text of the installed configuration.
    pub file: Option<String>,
    /// `None` if no daemon answers.
    pub status: Option<Status>,
    /// The handlers and checks that the installer will replace.
    replaced: Vec<&'static str>,
}

impl Server {
    pub fn start_shell(sources: Sources) -> Result<Shell, String> {
        let functions = sources.script(&["deploy-here", "relay-here", "undo-here"]);
        Shell::start(&functions).map_err(|error| format!("/bin/sh: {}", files::reason(&error)))
    }

    pub fn survey(sources: Sources) -> Result<Self, String> {
        let mut shell = Self::start_shell(sources)?;
        begin(&mut shell)?;

        Ok(Self {
            facts: shell.call(&["facts"])?,
            is_package: shell.call(&["is_package"]).is_ok(),
            file: installed_file(),
            status: status(),
            replaced: Vec::new(),
            shell,
        })
    }

    pub fn unpack(&mut self, sources: Sources) -> Result<(), String> {
        if self.is_package && self.has_this_program() {
            return Ok(());
        }
        if self.is_package {
            return Err(
                "picored is installed as a package here. Upgrade that, and run `picored install`".into()
            );
        }

        sources.write(SOURCES.as_ref()).map_err(|error| format!("{INSTALLED}: {}", files::reason(&error)))?;
        let program = own_program();
        let mut call = vec!["unpack_own", &program, DNS_PROGRAM];
        call.extend(cfg!(feature = "https").then_some(https::PROGRAM));

        let edited = self.shell.call(&call)?;
        self.replaced = sources.programs().filter(|name| edited.lines().all(|kept| kept != *name)).collect();
        Ok(())
    }

    pub fn has_this_program(&self) -> bool {
        fs::read(self.fact("program")).is_ok_and(|installed| Some(installed) == fs::read(own_program()).ok())
    }

    pub fn fact(&self, name: &str) -> &str {
        self.facts.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
    }

    pub fn prefix(&self) -> String {
        self.fact("program").strip_suffix("/bin/picored").unwrap_or("/usr/local").into()
    }

    /// It is `null` if the file is missing or damaged.
    pub fn settings(&self) -> Value {
        json::read(self.file.as_deref().unwrap_or_default()).unwrap_or_default()
    }

    /// The supervisor to set up. It is empty if the server has one, or with `no_cron` may have one of the operator's own.
    pub fn new_supervisor(&self, no_cron: bool) -> Result<String, String> {
        match self.fact("supervisor") {
            "foreground" if !no_cron => {
                return Err(
                    "picored runs in the foreground. If a supervisor of your own restarts it, use --no-cron"
                        .into(),
                );
            }
            "" => {}
            _ => return Ok(String::new()),
        }

        let mut offered = self.fact("offered").split_whitespace();
        if no_cron {
            return Ok(offered.find(|kind| *kind != "cron").unwrap_or_default().into());
        }
        if self.is_package {
            let other = offered.find(|kind| *kind != "cron").map(String::from);
            return other.ok_or("nothing would start picored: cron does not have the package's line".into());
        }

        let first = offered.next().ok_or(
            "nothing would start picored after a crash or a reboot: cron is not running, nor is systemd, runit, s6 or \
             OpenRC. Install and start cron",
        )?;
        Ok(first.into())
    }

    pub fn stage(&mut self, files: &Files) -> Result<(), String> {
        files.iter().try_for_each(|(path, text)| self.shell.stage("stage", path, text))
    }

    /// Stages the files with the paths of the unpacked handlers and checks.
    pub fn stage_for_tests(&mut self, mut files: Files) -> Result<(), String> {
        let text = files.entry(CONFIG.into()).or_default();
        for name in &self.replaced {
            // Some programs that write JSON escape each slash.
            let path = format!("\"{INSTALLED}{name}\"");
            for written in [path.replace('/', r"\/"), path] {
                *text = text.replace(&written, &format!("\"{UNPACKED}{name}\""));
            }
        }
        self.stage(&files)
    }
}

/// The lock makes sure that of two runs that begin together, the second sees the first.
fn begin(shell: &mut Shell) -> Result<String, String> {
    let lock = OpenOptions::new().append(true).create(true).mode(0o600).open(LOCK);
    if let Ok(file) = &lock {
        let _ = flock(file, FlockOperation::LockExclusive);
    }

    let run = format!("install-{}", crate::driver::os::clock::unix_now().as_nanos());
    let begun = shell.call(&["begin", &run, "install", "give-way"]);
    let _ = fs::remove_file(LOCK);
    begun
}

fn own_program() -> String {
    format!("/proc/{}/exe", std::process::id())
}

pub fn installed_file() -> Option<String> {
    files::read_config(Path::new(CONFIG)).ok().map(|(text, _)| text)
}

pub fn status() -> Option<Status> {
    ask_daemon(&Request::Status { verbose: true })
}

/// The other members that run picored, and have not left.
pub fn peers() -> Vec<Member> {
    let Members { mut members } = ask_daemon(&Request::Members).unwrap_or_default();
    members.retain(|member| !member.is_self && member.version.is_some() && member.state != State::Left);
    members
}

pub fn is_running(member: &Member) -> bool {
    member.state.known().is_some_and(State::is_running)
}

pub fn ask_daemon<T: DeserializeOwned>(request: &Request) -> Option<T> {
    client::reply_to(&client::named(Path::new(CONFIG)).control, request).ok()?.parse().ok()
}

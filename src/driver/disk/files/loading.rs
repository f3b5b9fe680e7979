//! Loads the configuration: reads the file and its secrets, parses it, and checks the programs that it names.
//!
//! A program is *unsafe* if picored runs as root and another user could change it. It is *unusable* if it cannot be run,
//! for example because it is missing.

use core::net::IpAddr;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::load_error::{LoadError, LoadErrorKind};
use super::own_address::current_address;
use super::programs::{ProgramFlaw, inspect_configured};
use super::reading::{host_name, read_bounded, read_config, read_secret};
use crate::config::{Config, Problem, Server, fold};
use crate::driver::net::advertise;
use crate::limits::STATE_FILE_MAX;
use crate::membership::Target;
use crate::migrations;

/// Reads and checks the configuration, its secrets and the programs that it names.
///
/// A program that is unsafe for root is an error. A missing program is only a note, because it may be
/// installed later. `check-config` is stricter.
pub fn load(path: &Path) -> Result<Config, LoadError> {
    let (mut config, [unsafe_programs, unusable_programs]) = load_parts(path)?;
    // `unlisted` is the problem that this machine is not in `nodes`. It is reported alone.
    let problems = match config.unlisted.take() {
        Some(problem) => vec![problem],
        None => unsafe_programs,
    };
    if !problems.is_empty() {
        return Err(LoadError { path: path.into(), kind: LoadErrorKind::Problems(problems) });
    }
    config.notes.extend(unusable_programs);
    config.notes.sort_unstable_by(|a, b| (a.line, a.column, &a.path).cmp(&(b.line, b.column, &b.path)));
    // Free the lists of programs and of servers, which the daemon does not need.
    config.programs = Vec::new();
    config.servers = Vec::new();
    Ok(config)
}

/// The configuration and the problems with its programs: the unsafe ones, and the unusable ones.
type Parts = (Config, [Vec<Problem>; 2]);

/// Loads the configuration. Unlike [`load`], it leaves the problems with the programs to the caller.
pub(crate) fn load_parts(path: &Path) -> Result<Parts, LoadError> {
    load_parts_from(path, &read_secret)
}

/// Like [`load_parts`], but for each file of secrets, such as `dns.env`, it reads the staged `dns.env.new` if that
/// exists.
pub(crate) fn load_staged(path: &Path) -> Result<Parts, LoadError> {
    load_parts_from(path, &|path| {
        let staged = format!("{path}.new");
        read_secret(if Path::new(&staged).exists() { &staged } else { path })
    })
}

/// Like [`load_parts`], but reads files of secrets with `read_secret`.
pub(crate) fn load_parts_from(
    path: &Path,
    read_secret: &dyn Fn(&str) -> Result<String, String>,
) -> Result<Parts, LoadError> {
    let mut config =
        read_and_parse(path, read_secret).map_err(|kind| LoadError { path: path.into(), kind })?;

    let is_root = rustix::process::geteuid().is_root();
    if is_root && let Some(text) = writable_by_others(path) {
        config.notes.push(Problem::unplaced("", text));
    }

    let programs = problems_with_programs(&config, is_root);
    Ok((config, programs))
}

/// Reads the configuration file, and parses it from the point of view of this machine's entry in `nodes`.
fn read_and_parse(
    path: &Path,
    read_secret: &dyn Fn(&str) -> Result<String, String>,
) -> Result<Config, LoadErrorKind> {
    let (text, secrets_allowed) = read_config(path).map_err(LoadErrorKind::Unreadable)?;
    let host = host_name().unwrap_or_default();

    let parse_as = |node: &str, location: Option<(&str, IpAddr)>| {
        Config::parse_at(&text, node, location, secrets_allowed.clone(), &mut |path| read_secret(path))
            .map_err(LoadErrorKind::Problems)
    };
    let mut config = parse_as(&host, None)?;
    // `unlisted` is set if the host name is not in `nodes`. It may still be another spelling of an entry, such as
    // `par1.example.com` for `par1`. Then parse the file again with that entry's name.
    if config.unlisted.is_some()
        && let Some(entry) = confirmed_entry(&config, &host)
    {
        config = parse_as(&entry, None)?;
    }
    // If this server's `publish` has a host name, parse the file again with its address.
    if let Some(name) = config.host.clone().filter(|_| config.unlisted.is_none()) {
        match current_address(&config.state, &name) {
            Ok(addr) => config = parse_as(&config.agent.membership.node.clone(), Some((&name, addr)))?,
            Err(why) => config.unlisted = Some(Problem::unplaced("publish", why)),
        }
    }
    Ok(config)
}

/// Finds the entry of `nodes` whose name differs from `host_name` only in case or by a domain, such as `par1` for
/// `PAR1` or `par1.example.com`.
///
/// A similar name could also belong to another machine. So the entry counts only if the state file has its name, or
/// this machine has one of its addresses. `None` unless exactly one entry counts.
fn confirmed_entry(config: &Config, host_name: &str) -> Option<String> {
    let state = read_bounded(Path::new(&*config.state), STATE_FILE_MAX).ok();
    let saved = state.and_then(|(text, _)| migrations::state(&text).ok());
    let is_confirmed = |server: &&Server| {
        saved.as_ref().is_some_and(|saved| saved.node == server.name)
            || server.addrs.iter().any(|&addr| advertise::is_own(addr))
    };
    let alike = config.servers.iter().filter(|server| Target::are_alike(&server.name, host_name));
    let [only] = alike.filter(is_confirmed).collect::<Vec<_>>()[..] else { return None };
    Some(only.name.to_string())
}

/// Returns the problems with the programs that the configuration names: the unsafe ones, and the unusable ones.
fn problems_with_programs(config: &Config, is_root: bool) -> [Vec<Problem>; 2] {
    let mut unsafe_programs = Vec::new();
    let mut unusable_programs = Vec::new();
    // An entry of `programs` has a program's path as its text, and the place in the file at which to report a flaw.
    for program in &config.programs {
        match inspect_configured(Path::new(&program.text), is_root) {
            Ok(()) => {}
            Err(ProgramFlaw::Unusable(text)) => unusable_programs.push(Problem { text, ..program.clone() }),
            Err(ProgramFlaw::Unsafe(text)) => unsafe_programs.push(Problem { text, ..program.clone() }),
        }
    }
    let passwd = fs::read_to_string("/etc/passwd").unwrap_or_default();
    unusable_programs.extend(unknown_users(config, &passwd));

    // Report a mistake that many sites or nodes share only once.
    fold(&mut unsafe_programs);
    fold(&mut unusable_programs);
    [unsafe_programs, unusable_programs]
}

/// Finds handlers whose user does not exist. Their runs would fail without a retry.
fn unknown_users(config: &Config, passwd: &str) -> impl Iterator<Item = Problem> {
    let is_known = |user: &str| passwd.lines().any(|line| line.split(':').next() == Some(user));
    config.agent.handlers.iter().filter_map(move |handler| {
        let user = handler.user.as_deref().filter(|user| !is_known(user))?;
        let text = format!("there is no user {user} in /etc/passwd");
        Some(Problem::unplaced(&format!("handlers.{}.user", handler.name), text))
    })
}

/// Warns about a world-writable configuration, which lets any user choose what root runs.
pub(super) fn writable_by_others(path: &Path) -> Option<String> {
    let mode = fs::metadata(path).ok()?.mode() & 0o7777;
    (mode & 0o002 != 0).then(|| {
        format!("this file can be written by others (mode {mode:04o}), and the programs in it run as root")
    })
}

//! Parses the command line. `../commands.md` declares the commands and their options.
//!
//! `raw` sorts the arguments into options and *words*, which are all the others. This file then finds the command by its
//! first word, and `commands` interprets the rest. The daemon uses only the small parser [`of_daemon`].

mod commands;
mod init;
mod maint;
mod raw;
mod requests;

use std::path::PathBuf;

use lexopt::prelude::*;

use super::syntax::{OPTIONS, WITH_JSON};
use super::usage;
use crate::config::units;
use crate::control::Request;
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::text::typed;
use crate::tools::dispatch::{Command, CommonOptions};
use raw::RawArgs;

/// The internal command `__release NUMBER`, with which `scripts/deploy` tells the daemon which release this server has.
/// Unlike other internal commands, it takes the common options, such as `--config`.
const RELEASE: &str = "__release";

/// A valid command line.
#[derive(Debug, PartialEq)]
pub struct Invocation {
    pub action: Action,
    pub options: CommonOptions,
}

/// What the command line asks for.
#[derive(Debug, PartialEq)]
pub enum Action {
    /// The help for one command, or for the whole program.
    Help(Option<&'static str>),
    Version,
    /// `picored run`: this process becomes the daemon. `run --cron` is an ordinary command instead.
    Daemon,
    Command(Box<Command>),
}

/// Parses any command line. The error is a message for the operator.
pub fn parse(parser: lexopt::Parser) -> Result<Invocation, String> {
    validate(RawArgs::collect(parser)?)
}

/// Decides what to do. `--version` and `--help` take precedence over a command.
fn validate(args: RawArgs) -> Result<Invocation, String> {
    let name = args.words.first().map(String::as_str);
    let action = match name {
        _ if args.version => Action::Version,
        None if args.help => Action::Help(None),
        None => return Err("no command; see `picored --help`".into()),
        Some("help") => Action::Help(args.words.get(1).map(|word| known_command(word)).transpose()?),
        Some(RELEASE) => release(&args.words[1..])?,
        Some(name) if args.help => Action::Help(Some(known_command(name)?)),
        Some(name) => action(known_command(name)?, &args)?,
    };
    let accepts_json = matches!(action, Action::Help(_) | Action::Version)
        || name.is_some_and(|name| WITH_JSON.contains(&name));
    if args.json && !accepts_json {
        return Err(format!("--json is for {}", WITH_JSON.join(", ")));
    }

    let options = CommonOptions {
        // A file that the operator has named with `--config` must exist.
        is_named: args.config.is_some(),
        config: args.config.unwrap_or_else(|| CONFIG_DEFAULT.into()),
        socket: args.socket,
        json: args.json,
    };
    Ok(Invocation { action, options })
}

/// The command with this name. The error suggests a similar one.
fn known_command(name: &str) -> Result<&'static str, String> {
    // `nearest` finds the most similar name, which is the name itself if it is spelled correctly.
    match units::nearest(name, usage::commands().map(|help| help.name)) {
        Some(same) if same == name => Ok(same),
        Some(near) => Err(format!("unknown command {}; did you mean {near}?", typed(name))),
        None => Err(format!("unknown command {}; see `picored --help`", typed(name))),
    }
}

/// Checks that all options belong to the command `name`, and interprets them.
fn action(name: &'static str, args: &RawArgs) -> Result<Action, String> {
    let is_own = |long| OPTIONS.iter().any(|option| option.command == name && option.long == long);
    if let Some((long, _)) = args.options.iter().find(|(long, _)| !is_own(*long)) {
        return Err(format!("{name} has no option --{long}; see `picored {name} --help`"));
    }

    let words = args.words.get(1..).unwrap_or_default();
    if name == "run" && words.is_empty() && !args.has("cron") {
        return Ok(Action::Daemon);
    }
    Ok(Action::Command(Box::new(commands::command(name, words, args)?)))
}

/// Parses the words after [`RELEASE`].
fn release(words: &[String]) -> Result<Action, String> {
    let number = words.join(" ").parse().map_err(|_| format!("usage: picored {RELEASE} NUMBER"))?;
    Ok(Action::Command(Box::new(Command::Ask(Request::Release { number }))))
}

/// The paths of the configuration and the socket, if the command line is a plain `run`. This small parser keeps [`parse`]
/// and the help out of the daemon's memory.
pub fn of_daemon(mut parser: lexopt::Parser) -> Option<(PathBuf, Option<PathBuf>)> {
    let (mut has_run, mut config, mut socket) = (false, CONFIG_DEFAULT.into(), None);
    while let Some(arg) = parser.next().ok()? {
        match arg {
            Short('c') | Long("config") => config = parser.value().ok()?.into(),
            Long("socket") => socket = Some(parser.value().ok()?.into()),
            Value(word) if word == "run" && !has_run => has_run = true,
            _ => return None,
        }
    }
    has_run.then_some((config, socket))
}

#[cfg(test)]
mod tests;

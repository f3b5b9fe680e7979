//! Sorts the command line's arguments into options and words, without interpreting them.
//!
//! For example, `picored app web down --for 1h` has the words `app`, `web` and `down`, and the option `for` with the value
//! `1h`.

use std::ffi::OsString;
use std::path::PathBuf;

use lexopt::prelude::*;

use crate::cli::syntax::{CommandOption, OPTIONS, USAGES};
use crate::control::FOR_MAX_SECS;
use crate::text::{parse_duration, typed};

/// The arguments before validation. The first five fields are the options that all commands share.
#[derive(Default)]
pub struct RawArgs {
    pub config: Option<PathBuf>,
    pub socket: Option<PathBuf>,
    pub json: bool,
    pub help: bool,
    pub version: bool,
    /// The arguments that are not options. The first is the command's name.
    pub words: Vec<String>,
    /// The options that belong to a particular command, each with its long name and its value. A flag has an empty
    /// value.
    pub options: Vec<(&'static str, String)>,
}

impl RawArgs {
    /// Reads all arguments. Fails for an unknown option or a missing value.
    pub fn collect(mut parser: lexopt::Parser) -> Result<Self, String> {
        let mut args = Self::default();
        while let Some(arg) = parser.next().map_err(syntax_error)? {
            match arg {
                Short('c') | Long("config") => {
                    args.config = Some(parser.value().map_err(syntax_error)?.into())
                }
                Long("socket") => args.socket = Some(parser.value().map_err(syntax_error)?.into()),
                Long("json") => args.json = true,
                Short('h') | Long("help") => args.help = true,
                Short('V') | Long("version") => args.version = true,
                Value(word) => args.words.push(utf8(word)?),
                Short(_) | Long(_) => {
                    let found = find_option(&arg, args.words.first());
                    let Some(option) = found else { return Err(syntax_error(arg.unexpected())) };
                    let value = if option.has_value {
                        parser.value().map_err(syntax_error)?
                    } else {
                        OsString::new()
                    };
                    args.options.push((option.long, utf8(value)?));
                }
            }
        }
        Ok(args)
    }

    pub fn has(&self, option: &str) -> bool {
        self.value(option).is_some()
    }

    pub fn has_any(&self, options: &[&str]) -> bool {
        options.iter().any(|option| self.has(option))
    }

    /// The option's value. The last one wins if an option is repeated.
    pub fn value(&self, option: &str) -> Option<String> {
        self.options.iter().rfind(|(long, _)| *long == option).map(|(_, value)| value.clone())
    }

    /// The comma-separated values of an option that may be repeated.
    pub fn list(&self, option: &str) -> Vec<String> {
        let lists = self.options.iter().filter(|(long, _)| *long == option);
        let items = lists.flat_map(|(_, list)| list.split(','));
        items.map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    /// The value of an option that takes a duration, in seconds.
    pub fn seconds(&self, option: &str) -> Result<Option<u64>, String> {
        let Some(text) = &self.value(option) else { return Ok(None) };
        match parse_duration(text).map(|time| time.as_secs()) {
            Some(secs) if (1..=FOR_MAX_SECS).contains(&secs) => Ok(Some(secs)),
            Some(_) => Err(format!("--{option}: must be from 1 s to a year")),
            None => {
                Err(format!("--{option} {}: expected a duration such as 90s, 15m, 2h or 1d", typed(text)))
            }
        }
    }
}

/// Finds an option of `command`. Before the command's name is known, any command's option is accepted, and checked later.
fn find_option(arg: &lexopt::Arg<'_>, command: Option<&String>) -> Option<&'static CommandOption> {
    let mut candidates = OPTIONS.iter().filter(|option| command.is_none_or(|name| name == option.command));
    candidates
        .find(|option| *arg == Long(option.long) || option.short.is_some_and(|short| *arg == Short(short)))
}

fn syntax_error(error: lexopt::Error) -> String {
    format!("{error}; see `picored --help`")
}

fn utf8(word: OsString) -> Result<String, String> {
    word.into_string().map_err(|word| format!("not UTF-8: {}", typed(&word.to_string_lossy())))
}

/// The message for the command `name` when it has too many or too few words. That is its usage line. If the command
/// takes no words at all, the message quotes `first`, the first word that it was given.
pub fn wrong_words(name: &str, first: &str) -> String {
    match USAGES.iter().find(|(command, _)| *command == name) {
        Some((_, arguments)) => format!("usage: picored {name} {arguments}"),
        None => format!("{name} takes no {}; see `picored {name} --help`", typed(first)),
    }
}

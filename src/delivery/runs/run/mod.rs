//! A run of a handler, ready for the driver to start: its arguments, its environment and its standard input.
//!
//! A job, or a handler of another mode, describes what the run is about in a [`RunInput`], which makes the [`Run`] from
//! that. `variables` writes the environment, and `stdin` the JSON. picored.json(5) describes both for the operator.

mod stdin;
mod variables;

use std::rc::Rc;

use crate::collections::sorted_set;
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::env_file;
use crate::delivery::inputs::env_file::Variables;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::records::record::{Change, Record};
use crate::safety::Address;
use crate::safety::ranking::Instance;
use crate::time::Instant;

/// The variable that gives a handler the path of `picored-dns`.
pub const DNS_PROGRAM_VARIABLE: &str = "PICORED_DNS_PROGRAM";
/// The variable that gives a handler the path of picored itself, for `picored post`. An alert thus needs no second file.
pub const POST_PROGRAM_VARIABLE: &str = "PICORED_POST_PROGRAM";

/// What the driver starts. The driver adds PATH, LANG, HOME, [`DNS_PROGRAM_VARIABLE`] and [`POST_PROGRAM_VARIABLE`]. It
/// starts the program in its own session, writes [`Run::stdin`], and closes standard input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// The handler's name, for the log.
    pub handler: Box<str>,
    pub argv: Vec<Box<str>>,
    pub env: Vec<(Box<str>, Box<str>)>,
    pub stdin: Vec<u8>,
    pub user: Option<Box<str>>,
}

impl Run {
    /// Builds a run with the handler's `env` and `variables`. If both have a name, `variables` wins.
    pub fn new(config: &Config, variables: Variables, stdin: Vec<u8>) -> Self {
        let mut env = config.variables();
        env.retain(|(name, _)| {
            !name.starts_with("PICORED_") && variables.iter().all(|(other, _)| other != name)
        });
        env.extend(variables);
        Self {
            handler: config.name.clone(),
            argv: config.run.to_vec(),
            env,
            stdin,
            user: config.user.clone(),
        }
    }

    /// Sets a variable, replacing any of the same name.
    pub fn set(&mut self, name: &str, value: Box<str>) {
        self.env.retain(|(known, _)| **known != *name);
        self.env.push((name.into(), value));
    }

    /// Updates a run that was built before the handler's file of secrets, `env_file`, was read again. `config` has the
    /// file's new variables, and `before` has the names that the file had when the run was built.
    pub fn update_secrets(&mut self, before: &[Rc<str>], config: &Config) {
        // Drop the old file's variables. Also drop those of the setting `env` that the new file overrides, which
        // `own_env` lists.
        let secrets = env_file::set(&mut config.secrets.iter().map(|name| &**name));
        let overridden = config.own_env.iter().map(|(name, _)| &**name).filter(|name| secrets.contains(name));
        let outdated = env_file::set(&mut before.iter().map(|name| &**name).chain(overridden));
        self.env.retain(|(name, _)| !outdated.contains(&**name));
        // Add what is missing now. The run's other variables keep their values.
        let kept = env_file::set(&mut self.env.iter().map(|(name, _)| &**name));
        let mut new = config.variables();
        new.retain(|(name, _)| !kept.contains(&**name));
        self.env.extend(new);
    }
}

/// What a run is built from.
pub struct RunInput<'a> {
    pub config: &'a Config,
    pub now: Instant,
    pub world: &'a World<'a>,
    /// The app that the run is about. `None` for node events.
    pub app: Option<&'a AppDecision>,
    /// The value of `PICORED_REASON`, such as `change` or `retry`.
    pub reason: &'static str,
    /// The run's number. It rises with each run.
    pub generation: u32,
    /// The number of this attempt, counting from 1.
    pub attempt: u32,
    /// The set to publish, sorted by address.
    pub publish: &'a [Address],
    /// The value of `PICORED_GUARD`.
    pub guard: &'static str,
    /// The job's record of what is published, and the change to make. `None` for events.
    pub change: Option<(&'a Record, &'a Change)>,
    /// The event, or the one address of a `picored1` call.
    pub about: Option<Occurrence>,
}

impl<'a> RunInput<'a> {
    /// The input of a first attempt without addresses or an event. The caller overrides the fields that it needs.
    pub fn new(
        config: &'a Config,
        now: Instant,
        world: &'a World<'a>,
        app: Option<&'a AppDecision>,
        reason: &'static str,
    ) -> Self {
        Self {
            config,
            now,
            world,
            app,
            reason,
            generation: 0,
            attempt: 1,
            publish: &[],
            guard: "",
            change: None,
            about: None,
        }
    }

    /// Builds the run. Its size is bounded by the members, the addresses of an instance, and `REASON_MAX`.
    pub fn run(&self) -> Run {
        let mut run = Run::new(self.config, self.variables(), self.stdin());
        // The original PicoRed calls its handlers with APP IP up|down.
        if let (Mode::Picored1, Some(about)) = (self.config.mode, &self.about) {
            run.argv.push(about.app.clone().unwrap_or_default());
            run.argv.push(join(about.addrs.iter().take(1)));
            run.argv.push(about.state.as_str().into());
        }
        run
    }

    fn app(&self) -> Option<&str> {
        self.app.map(|app| &*app.name).or_else(|| self.about.as_ref()?.app.as_deref())
    }

    fn instances(&self) -> &[Instance] {
        self.app.map_or(&[], |app| &app.instances)
    }
}

/// The nodes that have an address in `set`, sorted. The configured fallback addresses belong to no node.
pub fn nodes(set: &[Address]) -> Vec<&str> {
    sorted_set(set.iter().map(|entry| &*entry.node).filter(|node| !node.is_empty()).collect())
}

/// The items, separated by spaces.
pub fn join(items: impl IntoIterator<Item = impl core::fmt::Display>) -> Box<str> {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(" ").into()
}

//! The warnings about handlers: one that can never do its work, a missing `retest`, and a mistyped variable.

use std::path::Path;

use crate::check::attempt::Target;
use crate::config::{Config, Problem, units};
use crate::delivery;
use crate::driver::disk::files;
use crate::tools::commands::plan;

/// The shortest variable name that is checked for a typo. Shorter names resemble too many others.
const VARIABLE_MIN: usize = 5;
/// How many of a handler's variables are checked. Each one is compared with every word of the script.
const VARIABLES_MAX: usize = 100;

/// Adds the warnings about each handler.
pub fn warn(config: &Config, notes: &mut Vec<Problem>) {
    for handler in &config.agent.handlers {
        let path = format!("handlers.{}", handler.name);
        if gets_no_events(handler) {
            let text = "handles only app events but has no app, so it never runs";
            notes.push(Problem::unplaced(&path, text.into()));
        }
        // With `retest`, each server regularly makes a dry run of the handler, which would show a wrong API key early.
        // It is advised only for the handlers that come with picored, because those are known to support dry runs.
        if handler.retest.is_none() && handler.mode.publishes() && plan::is_shipped(handler) {
            let text =
                "is not set, so a wrong key on a standby shows only when it has to take over; set \"1d\"";
            notes.push(Problem::unplaced(&format!("{path}.retest"), text.into()));
        }
        if let Some(why) = why_never_refuses(config, handler) {
            notes.push(Problem::unplaced(&path, format!("never refuses visitors: {why}")));
        }
        warn_of_mistyped_variables(handler, notes);
    }
}

/// Whether an event handler wants only events about apps, but has no app.
fn gets_no_events(handler: &delivery::Config) -> bool {
    handler.mode == delivery::Mode::Event
        && handler.apps.is_empty()
        && !handler.events.is_empty()
        && handler.events.iter().all(|event| event.is_about_app())
}

/// A handler with the mode `fence` makes a server refuse visitors while it answers wrongly and another server can take them.
/// Says why this one can never do so. `None` if it can, or if the handler has another mode.
fn why_never_refuses(config: &Config, fence: &delivery::Config) -> Option<&'static str> {
    if fence.mode != delivery::Mode::Fence {
        return None;
    }
    let mut apps = config.agent.apps.iter().map(|app| &app.check);
    let app = apps.find(|app| fence.has_app(&app.name) && app.is_served())?;

    if !app.checks.iter().any(|check| matches!(check.target, Target::Http(_))) {
        return Some("only an \"http\" or \"https\" check can tell a wrong answer; add one to its app");
    }
    let mut handlers = config.agent.handlers.iter();
    let has_shared_job = handlers
        .any(|handler| handler.mode.publishes() && handler.place.is_one() && handler.has_app(&app.name));
    if !has_shared_job {
        return Some(
            "no handler with \"where\": \"one\" publishes its app, so no other server is known to be in DNS",
        );
    }
    None
}

/// Warns about a probable typo in the name of a variable: the handler's script does not contain that name, but contains
/// a similar one.
fn warn_of_mistyped_variables(handler: &delivery::Config, notes: &mut Vec<Problem>) {
    let Some(program) = handler.run.first() else { return };
    let words = files::words_of(Path::new(&**program));
    for (name, _) in handler.env.iter().take(VARIABLES_MAX) {
        if name.len() < VARIABLE_MIN || words.contains(&**name) {
            continue;
        }
        // Only words with an underscore are taken for names of variables.
        let mentioned = words.iter().filter(|word| word.len() >= VARIABLE_MIN && word.contains('_'));
        if let Some(near) = units::nearest(name, mentioned.map(String::as_str)) {
            // `secrets` has the names of the variables that come from `env_file`.
            let part = if handler.secrets.contains(name) { "env_file" } else { "env" };
            let text = format!("{program} does not use {name}; did you mean {near}?");
            notes.push(Problem::unplaced(&format!("handlers.{}.{part}", handler.name), text));
        }
    }
}

//! The last step of the start-up: creates the agent and the driver, and runs the event loop.
//!
//! The configuration is kept for comparison at a reload. Its apps and handlers are large, so only the agent keeps those.

use core::mem::take;

use crate::agent::state::Saved;
use crate::agent::{self, Agent, LogEvent};
use crate::config::{self, Config};
use crate::driver::disk::statefile::StateFile;
use crate::driver::log::{self, Level};
use crate::driver::os::{clock, exit};
use crate::driver::{ConfigFile, ConfigReader, Driver, Ended, Failure, Reloader, Sources};
use crate::rng::Seed;

/// Creates the agent and runs the driver's loop.
///
/// This function needs much stack space. If it were inlined, its caller would already reserve that space while the
/// configuration is parsed, which needs much stack too. The stack would then reach a greater depth, and the kernel
/// never takes those pages back.
#[inline(never)]
pub(super) fn drive(
    ConfigFile { path, parsers }: ConfigFile<'_>,
    mut config: Config,
    saved: Option<Saved>,
    state: StateFile,
    sources: Sources,
) -> Result<Ended, Failure> {
    let agent = new_agent(&mut config, saved)?;
    let reader = ConfigReader { reload: reloader(config), path: path.into(), parsers };
    Ok(Driver::new(sources, agent, state, reader).run())
}

/// Creates the agent, and moves the apps and handlers out of `config` into it. A second copy of them would cost memory.
fn new_agent(config: &mut Config, saved: Option<Saved>) -> Result<Agent, Failure> {
    // Warn if a private gossip address would be published in DNS. This is only needed if the address was detected. If
    // the file sets `advertise`, the parser has already given that warning.
    if config.advertise.is_none()
        && let Some(text) = config::private_default(&config.agent, config.agent.membership.advertise.ip())
    {
        log::event(Level::Warn, LogEvent::Config, &[("path", "publish")], &text);
    }
    let seed = seed()
        .map_err(|error| Failure { code: exit::SYSTEM, text: format!("no random numbers: {error}") })?;
    let (apps, handlers) = (take(&mut config.agent.apps), take(&mut config.agent.handlers));
    let settings = agent::Config { apps, handlers, ..config.agent.clone() };
    Ok(Agent::with_state(settings, seed, clock::now(), clock::unix_now(), saved))
}

/// Draws the core's randomness from the kernel. `nonce` is the 96-bit start of the counter for encrypting gossip.
fn seed() -> Result<Seed, getrandom::Error> {
    let mut nonce = [0; 12];
    getrandom::fill(&mut nonce)?;
    Ok(Seed { rng: getrandom::u64()?, nonce })
}

/// Returns the function that the driver calls at a reload, with the new configuration and the agent. It updates
/// `running`, switches the log if its settings have changed, and returns the changes for the agent.
fn reloader(mut running: Config) -> Reloader {
    Box::new(move |new, agent| {
        let log = (new.log != running.log).then(|| new.log.clone());
        // Only the agent keeps the apps and handlers, so copy them back for the comparison, and drop them after it.
        running.agent.apps = agent.app_configs();
        running.agent.handlers = agent.delivery().configs().cloned().collect();
        let reload = running.reload(new);
        (running.agent.apps, running.agent.handlers) = Default::default();
        if let Some(log) = log {
            log::switch_to(&log);
        }
        Box::new(reload)
    })
}

//! Sends requests to the daemon that runs with the installed configuration.

use core::time::Duration;
use std::path::Path;
use std::time::Instant;

use serde::de::DeserializeOwned;

use super::facts::CONFIG;
use crate::check::AppState;
use crate::control::{Member, Members, Request, Status};
use crate::membership::State;
use crate::tools::{client, roster};

/// The pause between two attempts of [`retry`].
const PAUSE: Duration = Duration::from_millis(500);

/// Sends a request and parses the reply. Returns `None` if no daemon answers.
pub fn ask<T: DeserializeOwned>(request: &Request) -> Option<T> {
    client::reply_to(&client::named(Path::new(CONFIG)).control, request).ok()?.parse().ok()
}

pub fn status() -> Option<Status> {
    ask(&Request::Status { verbose: true })
}

/// The daemon's member list, which is empty if no daemon answers.
pub fn members() -> Vec<Member> {
    ask::<Members>(&Request::Members).unwrap_or_default().members
}

/// The other members that run picored, and have not left. A member without a version is a Serf agent.
pub fn peers() -> Vec<Member> {
    let mut members = members();
    members.retain(|member| !member.is_self && member.version.is_some() && member.state != State::Left);
    members
}

/// The other servers of a pool that are off, or whose sites are down. Some always are, so the tests after a set-up leave them
/// out. The list is empty for a closed cluster.
pub fn down_in_pool() -> Vec<String> {
    let (Ok((config, _)), Some(status)) = (roster::load(CONFIG.as_ref()), status()) else {
        return Vec::new();
    };
    if !config.agent.safety.is_pool {
        return Vec::new();
    }

    let instances = status.apps.iter().flat_map(|app| &app.instances);
    let working =
        Vec::from_iter(instances.filter(|one| one.member == State::Alive && one.state != AppState::Down));
    let names = config.servers.iter().map(|server| server.name.to_string());
    names.filter(|name| *name != status.node && working.iter().all(|one| one.node != *name)).collect()
}

/// Repeats `attempt` until it succeeds. Returns the last error once `time` has passed.
pub fn retry<T, E>(time: Duration, mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let deadline = Instant::now() + time;
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => std::thread::sleep(PAUSE),
            result => return result,
        }
    }
}

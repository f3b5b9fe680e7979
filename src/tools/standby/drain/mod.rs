//! On the primary: waits until no write can arrive any more, before the last copy of a promotion. This is the *drain*.
//!
//! The web server refuses new writes at once. But an upload that began earlier still reaches the application. So each
//! connection from before the freeze must be closed, or idle for 30 s. The drain waits up to two minutes for the requests
//! under way, closes the TCP connections, and verifies that they are gone. HTTP/3 connections cannot be closed, so it waits
//! until they are idle. An *obstacle* is a reason why a write may still arrive.

mod datagrams;
mod entrances;
mod obstacle;
mod quic;
mod tcp;
mod watch;

use core::time::Duration;
use std::thread::sleep;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::site::StandbyApp;
use crate::safety::ranking::position::Stage;
use crate::tools::web::{HandOverPlan, SharedSite};
use entrances::Ports;
use obstacle::DrainObstacle;
use watch::ConnectionWatch;

/// The pause between two attempts of [`retry`].
const POLL: Duration = Duration::from_millis(200);
/// The longest wait until the web server refuses writes. The freeze must first arrive by gossip, and the marks must be
/// written.
const REFUSAL_MAX: Duration = Duration::from_secs(20);
/// The longest search for the web server, which may be restarting.
const SEARCH_MAX: Duration = Duration::from_secs(3);
/// The longest wait for the requests under way. Nobody can write meanwhile.
const REQUESTS_MAX: Duration = Duration::from_mins(2);
/// The time for an application that writes after its answer, or after its connection was closed.
const LAST_PAUSE: Duration = Duration::from_secs(2);
const LACKS_LINE: &str = "its web server does not refuse writes; add picored's line there";

/// The result of a drain, which the primary sends to the standby.
#[derive(Serialize, Deserialize)]
pub struct Drained {
    /// The number of the freeze in which the drain took place. The primary counts its freezes, so if it has another
    /// number later, it has taken writes in between.
    pub freeze: u64,
    /// Why a write may still arrive. Only a forced drain ends with such a risk.
    pub risk: Option<String>,
}

/// Waits until the web server refuses writes and the earlier requests have ended, and closes their connections. With
/// `is_forced`, an obstacle is returned as a risk instead of an error.
pub fn run(site: &StandbyApp<'_>, is_forced: bool) -> Result<Drained, String> {
    // The plan describes picored's files in the web server, which also make it refuse writes.
    let plan = HandOverPlan::read(site.path)?.ok_or(LACKS_LINE)?;
    let web_site = plan.sites.iter().find(|web_site| web_site.app == site.app).ok_or(LACKS_LINE)?;
    let freeze = retry(REFUSAL_MAX, || require_refusal(site, web_site))?;
    let deadline = Instant::now() + REQUESTS_MAX;
    let ports = Ports::of(site, web_site, &plan);

    // If some connections cannot be seen, give up after a short search. A longer wait would not make them visible, and would
    // only keep the site from taking writes.
    let mut watch = match retry(SEARCH_MAX, || ConnectionWatch::begin(&ports).require_full_view()) {
        Ok(watch) => watch,
        Err(_) if is_forced => ConnectionWatch::begin(&ports),
        Err(obstacle) => return Err(obstacle.with_advice()),
    };

    // Wait for the requests under way. A TCP request that outlasts the wait is cut off below. Any other obstacle would
    // remain after that, so it refuses the promotion right here, before any visitor is cut off.
    let waited = wait(&mut watch, deadline);
    if let Err(obstacle) = waited
        && !obstacle.ends_by_closing()
        && !is_forced
    {
        return Err(obstacle.with_advice());
    }
    if current_freeze(site)? != freeze {
        return Err("it has taken writes again".into());
    }

    // Idle connections are closed too. One may be a WebSocket, through which a client could still write and be told that it
    // has worked.
    watch.close_connections();
    let risk = match wait(&mut watch, deadline) {
        Ok(()) => None,
        Err(obstacle) if is_forced => Some(obstacle.to_string()),
        Err(obstacle) => return Err(obstacle.with_advice()),
    };

    sleep(LAST_PAUSE);
    Ok(Drained { freeze, risk })
}

/// Waits until no earlier request is under way. At the deadline, it fails with the most serious obstacle.
fn wait(watch: &mut ConnectionWatch, deadline: Instant) -> Result<(), DrainObstacle> {
    retry(deadline.saturating_duration_since(Instant::now()), || watch.require_quiet())
}

/// Repeats an attempt until it succeeds or `limit` has passed. It makes at least one, and returns the result of the last.
fn retry<T, E>(limit: Duration, mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let began = Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < limit => sleep(POLL),
            result => return result,
        }
    }
}

/// Returns the number of the freeze, if the web server refuses new writes.
fn require_refusal(site: &StandbyApp<'_>, web_site: &SharedSite) -> Result<u64, String> {
    let freeze = current_freeze(site)?;
    if web_site.takes_test_write() { Err(LACKS_LINE.into()) } else { Ok(freeze) }
}

/// Asks the daemon for the number of the current freeze. Fails if this server is not frozen.
fn current_freeze(site: &StandbyApp<'_>) -> Result<u64, String> {
    let role = site.daemon().role()?;
    if role.stage == Stage::Frozen { Ok(role.freezes) } else { Err("it has not stopped its writes".into()) }
}

//! Sends the writes of one zone to Hetzner, and waits until they are carried out.
//!
//! Hetzner carries a write out in the background, as an *action* that takes 2 to 17 seconds. We start all writes before
//! we wait for the first, as Hetzner's own clients do (terraform-provider-hcloud, hcloud_zone_rrset). The API may
//! refuse a write because another action has *locked* the zone. That write is sent again once an action has ended.

use core::time::Duration;
use std::collections::VecDeque;
use std::thread;

use super::json::{Action, ActionStatus, ApiError, WithAction};
use super::write::Write;
use crate::dns::api::Api;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::update::Update;

/// The pause between two polls, which ask whether an action has ended. Each poll counts towards the rate limit.
const POLL_PAUSE: Duration = Duration::from_secs(3);
/// How long before the end of the run's time the last poll is made. It is also the shortest pause before a poll.
const LAST_POLL: Duration = Duration::from_secs(1);

/// The writes of one zone.
#[derive(Default)]
struct ZoneWrites {
    /// The writes that have not been started. Either the zone was locked, or the write removes an address and must wait
    /// until the name has one of the wanted addresses.
    waiting: Vec<Write>,
    /// The writes under way, with their actions' IDs, the oldest first.
    running: VecDeque<(Write, u64)>,
    /// Whether the API has refused one of the waiting writes because the zone was locked.
    is_locked: bool,
}

/// Sends `writes`, and returns once their actions have ended.
pub fn carry_out(api: &Api<'_>, update: &mut Update<'_>, writes: Vec<Write>) -> Result<()> {
    let mut progress = ZoneWrites { waiting: writes, ..ZoneWrites::default() };
    progress.start_writes(api, update)?;

    while progress.is_locked || !progress.running.is_empty() {
        let pause = POLL_PAUSE.min(api.time_left().saturating_sub(LAST_POLL));
        if pause < LAST_POLL {
            return Err(unfinished(update));
        }
        thread::sleep(pause);

        let running_before = progress.running.len();
        progress.poll(api, update)?;
        // An action that has ended may have released the lock, or made a waiting deletion safe.
        if progress.running.is_empty() || progress.running.len() < running_before {
            progress.start_writes(api, update)?;
        }
    }
    Ok(())
}

impl ZoneWrites {
    /// Sends the waiting writes that are safe now.
    fn start_writes(&mut self, api: &Api<'_>, update: &mut Update<'_>) -> Result<()> {
        self.is_locked = false;

        for write in core::mem::take(&mut self.waiting) {
            if !update.allows(&write) {
                self.waiting.push(write);
                continue;
            }
            match write.send(api, update) {
                Ok(action) if action.status == ActionStatus::Running => {
                    self.running.push_back((write, action.id))
                }
                Ok(action) => handle_end(update, &write, action),
                Err(error) if is_locked(&error) && api.time_left() > POLL_PAUSE => {
                    self.waiting.push(write);
                    self.is_locked = true;
                }
                // An error that affects only this write is kept for later. Any other ends the zone's update.
                Err(error) => update.handle_failure(error)?,
            }
        }
        Ok(())
    }

    /// Takes the actions that have ended out of `running`. To save requests, it asks about the oldest first, and stops
    /// at the first that still runs.
    fn poll(&mut self, api: &Api<'_>, update: &mut Update<'_>) -> Result<()> {
        while let Some((write, id)) = self.running.front() {
            let action = api.get::<WithAction>(&format!("/actions/{id}"))?.action;
            if action.status == ActionStatus::Running {
                break;
            }
            handle_end(update, write, action);
            self.running.pop_front();
        }
        Ok(())
    }
}

/// Tells `update` how the action of `write` has ended.
fn handle_end(update: &mut Update<'_>, write: &Write, action: Action) {
    if action.status == ActionStatus::Success {
        return update.handle_done(write);
    }
    let ApiError { code, message, .. } = action.error.unwrap_or_default();
    update.refused_writes.push(Error::refused(format!(
        "{message} ({code}), so the Hetzner API could not write {}",
        write.set()
    )));
}

/// Whether a write was refused because another action is running, or because the set has changed during the request.
fn is_locked(error: &Error) -> bool {
    error.has_reason("locked") || error.has_reason("conflict")
}

/// The error for actions that still run when the time is up.
fn unfinished(update: &Update<'_>) -> Error {
    let mut text = format!(
        "out of time: Hetzner has not finished after DNS_TIMEOUT ({} s), but goes on with what it has started. If this \
         repeats, raise DNS_TIMEOUT and the handler's \"timeout\"",
        update.task.settings.timeout.as_secs()
    );
    for refusal in &update.refused_writes {
        text += &format!(". {}", refusal.message);
    }
    Error::new(ErrorClass::Unavailable, text)
}

//! The alarm `handler-failing`, by which a node tells the operator that its own handlers do not work.
//!
//! It has four causes: a job keeps failing, an `event` handler keeps failing, the name servers contradict what a job
//! has published, or the site's names have *unmanaged* DNS records, which no handler updates and which so get no
//! failover. A job's `audit` finds the last two by asking the name servers. The alarm's *key* lists the handlers, and a
//! new key sends the alarm again. Each pass calls `review` before it updates the `event` handlers.

use super::event::{Audiences, Causes};
use super::handler::{Handler, ModeState};
use super::inputs::config::Config;
use super::inputs::event_kind::EventKind;
use super::inputs::occurrence::UNMANAGED;
use super::job::Job;
use super::runs::run_state::RunState;

/// Raises or ends the alarm.
pub fn review(outages: &mut Audiences, jobs: &[(&Config, &Job)], event_handlers: &[&mut Handler]) {
    // A broken `event` handler can only be reported by another one.
    let event_handlers = if event_handlers.len() > 1 { event_handlers } else { &[] };

    let causes = find_causes(jobs, event_handlers);
    if !causes.key.is_empty() {
        outages.set_own(EventKind::HandlerFailing, None, &causes.text(), &causes.key);
        return;
    }
    // No handler keeps failing. But a reload or a restart resets the count of failures, so that proves nothing yet. The
    // alarm only ends once the work is done.
    if !is_work_done(jobs, event_handlers) {
        return;
    }

    // Unmanaged records can stay for weeks. They have their own key, so that a handler that fails meanwhile still
    // raises a new alarm. The arguments are the event, its app (none), its cause and its key.
    match jobs.iter().find_map(|(_, job)| job.audit.unmanaged.as_deref()) {
        Some(records) => outages.set_own(EventKind::HandlerFailing, None, records, UNMANAGED),
        None => outages.set_own(EventKind::HandlerRecovered, None, "", ""),
    }
}

/// The handlers that keep failing, and then those whose runs succeed although the name servers do not show the result.
fn find_causes(jobs: &[(&Config, &Job)], event_handlers: &[&mut Handler]) -> Causes {
    let mut causes = Causes::default();
    for (config, job) in jobs.iter().filter(|(_, job)| job.keeps_failing()) {
        add_failure(&mut causes, config, &format!(" for {}", job.app), &job.state);
    }
    for handler in event_handlers {
        let ModeState::Events(queue) = &handler.work else { continue };
        // `gave_up` is set after a fatal exit code.
        if queue.state.retry.gave_up || queue.state.retry.is_failing() {
            add_failure(&mut causes, &handler.config, "", &queue.state);
        }
    }
    for (config, job) in jobs.iter().filter(|(_, job)| !job.keeps_failing()) {
        if let Some(fault) = &job.audit.fault {
            causes.add(&config.name, format!("failover does not work: {fault}; has the domain moved?"));
        }
    }
    causes
}

/// Whether no job has a run to make, and no `event` handler has events that it has failed to send.
fn is_work_done(jobs: &[(&Config, &Job)], event_handlers: &[&mut Handler]) -> bool {
    let has_failed_events = event_handlers
        .iter()
        .any(|handler| matches!(&handler.work, ModeState::Events(queue) if queue.has_failed_events()));
    !has_failed_events && jobs.iter().all(|(_, job)| job.is_done())
}

/// Adds a handler's failure to `causes`, unless they already have one of that handler. `for_app` is empty, or a phrase
/// such as ` for web`.
fn add_failure(causes: &mut Causes, config: &Config, for_app: &str, state: &RunState) {
    let is_listed = causes.key.split(' ').any(|name| *name == *config.name);
    if !is_listed {
        causes.add(&config.name, format!("{}{for_app} keeps failing: {}", config.name, state.last_failure));
    }
}

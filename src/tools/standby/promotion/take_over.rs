//! Takes the role from a primary that is still running, without losing a write. `mod.rs` calls it on the standby.
//!
//! The primary refuses new writes (the *freeze*), waits for the requests under way (the *drain*), gives a last copy, and resigns.
//! Each freeze has a number, which the request to resign repeats.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;

use super::prepare_application;
use crate::control::copy::CopyStep;
use crate::safety::role::PROMOTION_LEASE;
use crate::tools::standby::daemon::DaemonClient;
use crate::tools::standby::drain::Drained;
use crate::tools::standby::fetch::{self, CopyOccasion};
use crate::tools::standby::link::SshLink;
use crate::tools::standby::protocol::Step;
use crate::tools::standby::site::{Say, StandbyApp};

/// Why the primary has not resigned.
pub enum TakeOverError {
    /// The copy works, but the switch would be unsafe: a write may still reach the primary, or this server would be
    /// missing something as the primary.
    Refused(String),
    /// A copy has failed, or a request to the primary or to this server's daemon has.
    Copy(String),
}

impl From<String> for TakeOverError {
    fn from(why: String) -> Self {
        Self::Copy(why)
    }
}

/// Makes a copy, freezes the primary, makes the last copy, and has the primary resign.
///
/// The first copy keeps the time without writes short, and shows that the last one can work.
pub fn run(site: &StandbyApp<'_>, primary: &str, is_forced: bool, say: Say<'_>) -> Result<(), TakeOverError> {
    let link = SshLink::open(site, primary)?;
    // The first copy. It returns what this server would be missing as the primary, such as a user.
    let lacks = fetch::run(&link, CopyOccasion::Routine, say)?;
    if !lacks.is_empty() && !is_forced {
        return Err(TakeOverError::Refused(lacks.join("; also, ")));
    }

    while_frozen(site.daemon(), || {
        let freeze = drain(&link, is_forced, say).map_err(TakeOverError::Refused)?;
        say(&format!("{primary} has stopped its writes"));
        let lacks = fetch::run(&link, CopyOccasion::Routine, say)?;
        if !lacks.is_empty() && !is_forced {
            return Err(TakeOverError::Refused(lacks.join("; also, ")));
        }
        prepare_application(site, is_forced, say).map_err(TakeOverError::Refused)?;
        Ok(link.ask(Step::Resign { freeze })?)
    })
}

/// Waits for the requests on the primary, and returns the number of its freeze.
fn drain(link: &SshLink<'_>, is_forced: bool, say: Say<'_>) -> Result<u64, String> {
    if !is_forced {
        return link.ask(Step::Drain);
    }
    let Drained { freeze, risk } = link.ask(Step::ForcedDrain)?;
    if let Some(risk) = risk {
        say(&format!("a write may be lost on {}: {risk}", link.server));
    }
    Ok(freeze)
}

/// Runs `work` while the primary is asked to refuse writes. A thread renews that request.
///
/// The request expires after [`PROMOTION_LEASE`]. So if this process dies, the primary soon takes writes again.
fn while_frozen(
    daemon: DaemonClient<'_>,
    work: impl FnOnce() -> Result<(), TakeOverError>,
) -> Result<(), TakeOverError> {
    daemon.report(CopyStep::Freeze)?;
    let (keep_going, stop) = mpsc::channel::<()>();

    let result = thread::scope(|scope| {
        scope.spawn(move || {
            while stop.recv_timeout(PROMOTION_LEASE / 4) == Err(RecvTimeoutError::Timeout) {
                let _ = daemon.report(CopyStep::Freeze);
            }
        });
        // Dropping the sender ends the thread, even if `work` panics.
        let _keep_going = keep_going;
        work()
    });
    // End the freeze, whatever the result.
    let _ = daemon.report(CopyStep::Thaw);
    result
}

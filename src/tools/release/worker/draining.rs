//! The waits of `maint run` until this server's visitors have left, which is called the *drain*.
//!
//! First the DNS provider must drop the server's addresses, and then the zone's name servers. With `--quick`, the worker
//! waits for the web server's hand-over instead of the provider. Each method looks once, and returns the *obstacle*: the
//! reason why the wait must go on. `spent` is the time since that wait began.

use core::time::Duration;

use super::output::refused;
use super::{MARGIN, Worker};
use crate::control::WhyApp;
use crate::tools::client::Failure;
use crate::tools::commands::published;
use crate::tools::release::client::Obstacle;
use crate::tools::release::turn::Lease;

/// The time after which the daemon has certainly applied the safety rules to the turn. It is the daemon's longest rest
/// between two passes.
const DECISION_TIME: Duration = Duration::from_secs(2);
/// The longest wait of `--quick` for the hand-over, after the web server's own delay.
const HAND_OVER_MAX: Duration = Duration::from_secs(15);

impl Worker<'_> {
    /// Says which of this server's addresses the provider still has. `lease` is the daemon's answer to whether this
    /// server still has the turn. If a safety rule keeps the address, this replaces it with [`Lease::ServerNeeded`],
    /// which soon cancels the turn.
    pub(super) fn still_published(
        &mut self,
        spent: Duration,
        lease: &mut Result<Lease, Failure>,
    ) -> Obstacle {
        let mut why = self.daemon.why(&self.apps)?;
        // By now the daemon has applied the safety rules to the turn. If it still wants this server's address published,
        // waiting will not remove it. `--force` then stops waiting for that app.
        let is_decided = spent >= DECISION_TIME;
        if is_decided && self.options.force {
            why.apps.retain(|app| !is_kept(app, &why.node));
        }

        let Some((_, address)) = published::still_published(self.daemon.socket, &why, None, &why.node)?
        else {
            return Ok(None);
        };
        let text = published::still_published_text(&why, address);
        if is_decided && published::is_desired(address) {
            *lease = Ok(Lease::ServerNeeded(format!("{text}; --force runs the command anyway")));
        }
        Ok(Some(text))
    }

    /// Says which name server still answers with this server's address.
    pub(super) fn still_answered(&mut self, spent: Duration) -> Obstacle {
        // There is nothing to watch with `--drain`, or if the server stays published.
        let Some(zones) = &mut self.dns.zones else { return Ok(None) };
        let obstacle = zones.still_answered(&self.daemon.why(&self.apps)?);
        // A wait of a few seconds is normal, and gets no message.
        if spent >= MARGIN
            && let Some(why) = &obstacle
        {
            self.wait_messages.show(why);
        }
        Ok(obstacle.map(|text| text + "; --drain replaces this wait"))
    }

    /// The wait of `--quick`: says why the web server does not hand the visitors over yet.
    pub(super) fn not_handed_over(&mut self, spent: Duration) -> Obstacle {
        let obstacle = self.quick.obstacle(self.file, spent);
        // `quick.delay` is the time for which the web server's cache may hide the mark. The operator is told about that
        // wait at once.
        if spent < self.quick.delay
            && let Some(why) = &obstacle
        {
            self.wait_messages.show(why);
        }

        let is_overdue = spent >= self.quick.delay + HAND_OVER_MAX;
        match obstacle {
            Some(_) if is_overdue && self.options.force => Ok(None),
            Some(why) if is_overdue => Err(refused(&why)),
            obstacle => Ok(obstacle),
        }
    }
}

/// Whether the safety rules want an address of `node` published for this app.
fn is_kept(app: &WhyApp, node: &str) -> bool {
    app.addresses.iter().any(|address| address.node == node && published::is_desired(address))
}

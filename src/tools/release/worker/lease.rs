//! How the worker of `maint run` gets the turn from the daemon, and keeps it.
//!
//! The daemon grants the turn as a *lease*, which the worker renews in each round. So the daemon notices if the worker dies.
//! Each renewal names a [`Lapse`], which is what the daemon does then: for example, cancel the turn before the command, or
//! fail it during the command.

use core::time::Duration;

use super::Worker;
use super::output::refused;
use crate::control::{LEASE_SECS, Lapse};
use crate::driver::os::clock;
use crate::tools::client::Failure;
use crate::tools::lookup;
use crate::tools::release::client::Obstacle;
use crate::tools::release::comparison::PageComparison;
use crate::tools::release::quick::Quick;
use crate::tools::release::turn::{Lease, TurnState};

/// How long a reboot may take to begin. It covers the minute that `shutdown -r` waits, or the 90 s that systemd gives
/// a service to stop.
const REBOOT_WAIT: Duration = Duration::from_mins(2);

impl Worker<'_> {
    /// Asks the daemon for the turn, and says why it is not granted yet.
    pub(super) fn ask_for_turn(&mut self) -> Obstacle {
        // Note before the turn begins which apps can be handed over, by the daemon's last test. The wait of `--quick`
        // then tests the hand-over again, and cancels the turn if it does not work.
        if self.options.is_quick {
            self.quick = Quick::new(&self.daemon.status()?, &self.daemon.working_apps()?);
        }
        let obstacle = self.daemon.take_turn(&self.request)?;
        match &obstacle {
            Some(why) => self.wait_messages.show(why),
            None => self.begin_turn()?,
        }
        Ok(obstacle)
    }

    /// Notes what the later states need, once the turn is granted.
    fn begin_turn(&mut self) -> Result<(), Failure> {
        self.has_lease = true;
        self.choose_apps()?;
        self.has_failed_before = self.daemon.turns()?.iter().any(|turn| turn.failed);
        // Prepare to compare the home pages before and after the command. If an earlier turn has failed, this server's
        // page may be broken already, so the other servers' pages are visited too.
        if !self.options.any_page {
            self.comparison = PageComparison::new(self.config, &self.apps, self.has_failed_before);
        }
        // With `--force`, the server may stay in DNS. There is then no change to wait for at the name servers.
        if !self.daemon.is_out(&self.apps)? {
            self.dns.zones = None;
        }
        // An app that left DNS shortly before the turn may still get visitors. With `--drain`, the operator has given a
        // fixed time to wait instead.
        if self.options.drain.is_none() {
            self.dns.note_apps_that_left(self.config, self.daemon.apps_that_left(&self.apps)?);
        }
        Ok(())
    }

    /// Finds the apps that work now. If they have changed, it looks up their names in DNS to learn the TTL, unless
    /// `--drain` gives the time to wait.
    pub(super) fn choose_apps(&mut self) -> Result<(), Failure> {
        let apps = self.daemon.working_apps()?;
        if self.options.drain.is_none() && apps != self.apps {
            let zones = lookup::drain::Drain::new(self.config, &apps);
            self.dns.zones =
                Some(zones.map_err(|why| refused(&format!("{why}; give the time with --drain")))?);
        }
        self.apps = apps;
        Ok(())
    }

    /// Tells the daemon that this process is alive, and returns whether the server still has the turn.
    pub(super) fn renew_lease(&self) -> Result<Lease, Failure> {
        if !self.has_lease {
            return Ok(Lease::NotGranted);
        }

        // A reboot ends this process, so the lease must last until the reboot begins.
        let may_reboot = self.options.reboots && self.machine.state() == TurnState::Running;
        let time = if may_reboot { reboot_wait() } else { Duration::from_secs(LEASE_SECS) };
        // If this process dies after the command, the daemon lets the server return once its checks pass. The daemon
        // knows nothing of a fault of the home page, so in that case it is told to fail the turn.
        let lapse = if self.comparison.has_fault { Lapse::Fail } else { self.machine.lapse() };
        // Whether this server, if it is a primary, may still take the visitors that its standby hands over.
        let may_serve = self.machine.may_serve(clock::now(), self.times());
        Ok(match self.daemon.keep_turn(time, lapse, may_serve)? {
            // `--force` goes on even if a site needs this server.
            Lease::ServerNeeded(_) if self.options.force => Lease::Granted,
            lease => lease,
        })
    }
}

/// How long the daemon keeps the turn for a reboot that has not begun yet.
pub fn reboot_wait() -> Duration {
    REBOOT_WAIT + time_to_scheduled_reboot()
}

/// The time until a scheduled reboot, or zero. systemd-logind notes the time of `shutdown -r +10` in a file
/// (`update_schedule_file` in logind-dbus.c).
fn time_to_scheduled_reboot() -> Duration {
    let text = std::fs::read_to_string("/run/systemd/shutdown/scheduled").unwrap_or_default();
    let micros = text.lines().find_map(|line| line.strip_prefix("USEC=")?.parse().ok());
    Duration::from_micros(micros.unwrap_or_default()).saturating_sub(clock::unix_now())
}

//! Decides when a standby runs the operator's `role_command`, which restarts its application. Copies replace files that the
//! application has read or has open, so the standby does that before it serves. It gets no visitors meanwhile.

use core::time::Duration;

/// How long the command may take.
pub const COMMAND_TIME_MAX: Duration = Duration::from_mins(2);

pub struct Restart {
    /// Set if data may have arrived since the command last ran.
    is_stale: bool,
    /// Set unless the primary was well at the last update. A standby that is serving already is not restarted.
    was_needed: bool,
    phase: Phase,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Idle,
    Due,
    Running,
}

impl Restart {
    pub const NONE: Self = Self { is_stale: true, was_needed: true, phase: Phase::Idle };

    pub fn handle_new_data(&mut self) {
        self.is_stale = true;
    }

    /// Notes that a promotion has just run the command, or has left the primary in place.
    pub fn handle_promotion_end(&mut self) {
        self.was_needed = true;
    }

    /// `is_needed` says that this standby may get visitors now. Returns whether it must wait for the command.
    pub(super) fn update(&mut self, is_needed: bool) -> bool {
        if is_needed && !self.was_needed && self.is_stale && self.phase == Phase::Idle {
            self.phase = Phase::Due;
            self.is_stale = false;
        }
        self.was_needed = is_needed;
        self.phase != Phase::Idle
    }

    pub fn is_due(&self) -> bool {
        self.phase == Phase::Due
    }

    /// Notes that the child has started, which runs all due commands.
    pub fn handle_start(&mut self) {
        if self.is_due() {
            self.phase = Phase::Running;
        }
    }

    /// Notes that the child has ended. If the command has failed, the checks decide whether the standby can serve.
    pub fn handle_end(&mut self) {
        if self.phase == Phase::Running {
            self.phase = Phase::Idle;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays one failure of the primary. Returns whether the command runs.
    fn fail_over(restart: &mut Restart) -> bool {
        restart.update(false);
        let waits = restart.update(true);
        restart.handle_start();
        restart.handle_end();
        assert!(!restart.update(true));
        waits
    }

    #[test]
    fn the_command_runs_once_for_each_failover_with_new_data() {
        let mut restart = Restart::NONE;
        assert!(!restart.update(true), "a daemon that starts on a serving standby leaves it alone");
        assert_eq!([fail_over(&mut restart), fail_over(&mut restart)], [true, false]);

        restart.handle_new_data();
        assert!(!restart.update(true));
        assert!(fail_over(&mut restart));
    }
}

//! Performs the actions that the agent asks for.
//!
//! Whoever gives the agent an input calls [`Driver::perform_actions`] afterwards. Most actions start or change a
//! connection or a child process, and their code is in `tasks/`.

use super::program::Program;
use super::{Driver, End, net};
use crate::agent::Action;
use crate::delivery::Signal;
use crate::membership::Action::{Resolve, StreamClose, StreamOpen, StreamSend};
use crate::time::Instant;

impl Driver {
    /// Sends the agent's packets and performs its actions until none is left.
    pub(super) fn perform_actions(&mut self, now: Instant) {
        loop {
            self.send_packets(now);
            let Some(action) = self.agent.poll_action() else { return };
            self.perform(now, action);
        }
    }

    fn send_packets(&mut self, now: Instant) {
        self.packet.clear();
        while let Some(to) = self.agent.poll_transmit(now, &mut self.packet) {
            // `send_error` gives `None` for ordinary packet loss, which is not reported to the agent.
            if let Err(error) = self.sockets.send(&self.packet, to)
                && let Some(error) = net::send_error(&error)
            {
                self.agent.handle_send_error(now, to, error);
            }
            self.packet.clear();
        }
    }

    pub(super) fn perform(&mut self, now: Instant, action: Action) {
        match action {
            Action::Membership(StreamOpen { id, to }) => self.open_stream(now, id, to),
            Action::Membership(StreamSend { id, bytes }) => self.send_stream(now, id, &bytes),
            Action::Membership(StreamClose { id }) => self.close_stream(now, id),
            Action::Membership(Resolve { id, host }) => self.start_resolve(now, id, &host),
            Action::Attempt { id, target, timeout } => self.start_attempt(now, id, target, timeout),
            Action::AttemptAbort { id } => self.abort_attempt(id, Signal::Term),
            Action::AttemptKill { id } => self.abort_attempt(id, Signal::Kill),
            Action::Run { id, run } => self.prepare_run(now, id, run),
            Action::Signal { id, signal } => self.signal_run(now, id, signal),
            Action::Reply { client, line, last } => self.reply(client, &line, last),
            Action::Log { level, line } => ::log::log!(level, "{line}"),
            Action::WriteKeys { id, path, keys, known } => self.write_keys(now, id, path, keys, known),
            Action::Reload { client } => self.reload(now, Some(client)),
            Action::LogLevel { level } => ::log::set_max_level(level),
            Action::Persist { text } => self.store(now, text),
            // An audit compares what public DNS answers with the published set.
            Action::Audit { questions } => self.start_audit(now, questions),
            Action::HandOver { job, input } => self.start_hand_over(now, job, input),
            Action::Standby { job } => self.start_standby_job(now, job),
            Action::Upkeep { job, input } => self.start_upkeep(now, job, input),
            Action::History { job, input } => self.start_history(now, job, input),
            // An operator's restart executes the program on disk, which may be an upgrade. Any other restart executes
            // the running program again.
            Action::Restart { by_operator: true } => self.end_loop(now, End::Restart(Program::OnDisk)),
            Action::Restart { by_operator: false } => self.end_loop(now, End::Restart(Program::Running)),
            Action::Exit { code } => self.end_loop(now, End::Exit(code)),
        }
    }

    /// Finishes the pending writes of the state file, the history and the leases, and makes the event loop end after this
    /// iteration.
    fn end_loop(&mut self, now: Instant, end: End) {
        self.finish_storing(now);
        self.finish_history(now);
        self.finish_release();
        self.end = Some(end);
    }
}

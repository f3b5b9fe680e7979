//! Answers the simple requests that `requests.rs` dispatches. A reply is one or more lines of JSON, and the line with
//! `last` closes the connection.

use crate::agent::logging::event_text;
use crate::agent::operator::status::View;
use crate::agent::{Action, Agent, ClientId, Shutdown};
use crate::control::{Done, Events, error_line, reply_line, reply_within_limit};
use crate::limits::CLIENTS_MAX;
use crate::time::Instant;

impl Agent {
    /// Answers `status`, and leaves out the instances if the reply would be too long.
    pub(super) fn reply_status(&mut self, now: Instant, client: ClientId, verbose: bool) {
        let mut status = View::of(self, now).status(verbose);
        let line = reply_within_limit(&mut status, |status| {
            status.apps.iter_mut().for_each(|app| app.instances.clear());
        });
        self.reply(client, line);
    }

    /// Answers `members`, and leaves out the raw tags if the reply would be too long.
    pub(super) fn reply_members(&mut self, now: Instant, client: ClientId) {
        let mut members = View::of(self, now).members();
        let line = reply_within_limit(&mut members, |reply| {
            reply.members.iter_mut().for_each(|member| member.tags = Default::default());
        });
        self.reply(client, line);
    }

    /// Sends the newest `n` events, after a line with their number. With `follow`, the client also gets all later ones.
    pub(super) fn reply_events(&mut self, client: ClientId, n: usize, follow: bool) {
        if follow && self.operator.followers.len() >= CLIENTS_MAX {
            let error = format!("{CLIENTS_MAX} clients already follow the events; stop one of them");
            return self.reply(client, error_line(&error));
        }
        let lines = self.events.newest(n, self.wall);
        let count = lines.len();
        let head = reply_line(&Events { events: count });
        self.actions.push_back(Action::Reply { client, line: head, last: !follow && count == 0 });
        for (index, line) in lines.into_iter().enumerate() {
            let last = !follow && index + 1 == count;
            self.actions.push_back(Action::Reply { client, line, last });
        }
        if follow && !self.operator.followers.contains(&client) {
            self.operator.followers.push(client);
        }
    }

    /// Answers `stop`, `restart` or `leave` with a line that says that the shutdown has begun. The connection stays
    /// open, and gets a final line when the shutdown is complete.
    pub(super) fn reply_ending(&mut self, client: ClientId) {
        if matches!(self.shutdown, Shutdown::Ended) {
            return self.reply(client, reply_line(&Done { message: "picored has already stopped".into() }));
        }
        let mut message = self.shutdown.phase().to_string();
        if self.delivery.is_running() {
            message.push_str("; waiting for the running handler to finish or time out");
        }
        let line = reply_line(&Done { message });
        self.actions.push_back(Action::Reply { client, line, last: false });
        if !self.operator.awaiting_exit.contains(&client) {
            self.operator.awaiting_exit.push(client);
        }
    }

    /// Answers `log-level`.
    pub(super) fn set_log_level(&mut self, now: Instant, client: ClientId, level: log::LevelFilter) {
        self.operator.level_changed = true;
        // Log the change first, because the new level may suppress the message.
        self.emit(event_text::log_level(now, level));
        self.actions.push_back(Action::LogLevel { level });
        let name = level.as_str().to_ascii_lowercase();
        let message = format!("the log level is {name} until the next restart or reload");
        self.reply(client, reply_line(&Done { message }));
    }
}

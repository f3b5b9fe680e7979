//! Dispatches the requests of the control socket.

use core::time::Duration;

use crate::agent::logging::event_text;
use crate::agent::operator::Result;
use crate::agent::operator::maintenance::MaintRequest;
use crate::agent::operator::overrides::{Lease, Scope};
use crate::agent::operator::rolling::TurnRequest;
use crate::agent::operator::status::View;
use crate::agent::{Action, Agent, ClientId, Shutdown};
use crate::control::copy::CopyStep;
use crate::control::{self, Done, Events, Request, Switch, by, error_line, reply_line, reply_within_limit};
use crate::delivery::test_run::TestRequest;
use crate::limits::CLIENTS_MAX;
use crate::membership::NotForgotten;
use crate::text::{nearest, typed, visible};
use crate::time::Instant;

impl Agent {
    pub(crate) fn answer(&mut self, now: Instant, client: ClientId, uid: Option<u32>, line: &[u8]) {
        if let Err(error) = Request::parse(line).and_then(|it| self.dispatch(now, client, uid, it)) {
            self.reply(client, error_line(&error));
        }
    }

    fn dispatch(&mut self, now: Instant, client: ClientId, uid: Option<u32>, request: Request) -> Result<()> {
        match request {
            Request::Status { verbose } => self.reply_status(now, client, verbose),
            Request::Members => self.reply_members(now, client),
            Request::History => self.reply(client, reply_line(&self.pending_history(now))),
            Request::Events { n, follow } => self.reply_events(client, n.unwrap_or(usize::MAX), follow),
            Request::Why { app } => self.reply(client, View::of(self, now).why(app.as_deref())?),
            Request::App { app, to, for_secs, by } => {
                let (time, by) = (for_secs.map(Duration::from_secs), by::encode(by.as_deref(), uid));
                let message = self.force(now, &app, to, time, &by)?;
                self.reply_when_stored(now, client, message);
            }
            Request::Maint { to, exact, app, node, for_secs, reason, by } => {
                let node = node.as_deref().filter(|node| **node != *self.identity.node);
                let asked = MaintRequest {
                    scope: Scope { node, app: app.as_deref() },
                    time: Duration::from_secs(for_secs.unwrap_or(control::MAINT_SECS)),
                    reason: reason.as_deref().unwrap_or_default(),
                    by: &by::encode(by.as_deref(), uid),
                };
                let message = match to {
                    Switch::On => self.begin_maint(now, &asked)?,
                    Switch::Off => self.end_maint(now, &asked, exact)?,
                };
                self.reply_when_stored(now, client, message);
            }
            Request::TakeTurn { app, for_secs, reason, by, run, skip, force, release, quick } => {
                let maint = MaintRequest {
                    scope: Scope { node: None, app: app.as_deref() },
                    time: Duration::from_secs(for_secs.unwrap_or(control::MAINT_SECS)),
                    reason: reason.as_deref().unwrap_or_default(),
                    by: &by::encode(by.as_deref(), uid),
                };
                self.answer_turn(
                    now,
                    client,
                    &TurnRequest { maint, run, skip: &skip.unwrap_or_default(), force, release, quick },
                )?;
            }
            Request::KeepTurn { run, app, secs, lapse, serves } => {
                let until = now + Duration::from_secs(secs.min(control::MAINT_SECS));
                let kept = self.keep_turn(now, Lease { run, app: app.map(Into::into), until, lapse }, serves);
                self.reply(client, reply_line(&kept));
            }
            Request::CancelTurn { app } => {
                self.cancel_turn(now, app.as_deref());
                self.reply_when_stored(now, client, "cancelled".into());
            }
            Request::EndTurn { app, reason } => {
                self.end_work(now, app.as_deref(), reason.as_deref());
                self.reply_when_stored(now, client, "noted".into());
            }
            Request::Sync { handler, dry_run, force } => {
                let synced = self.sync(now, handler.as_deref(), dry_run, force)?;
                self.reply(client, reply_line(&synced));
            }
            Request::TestHandler { handler, program, event, app, node, send } => {
                let event = event.as_deref().map(control::event).transpose()?;
                let (app, node) = (app.as_deref(), node.as_deref());
                let test = TestRequest { handler: &handler, event, app, node, sends: send };
                self.start_test(now, client, test, program.as_deref())?;
            }
            Request::Stop => {
                self.begin_stop(now);
                self.reply_ending(client);
            }
            Request::Restart => {
                self.begin_restart(now)?;
                self.operator.asked_for_restart = true;
                self.reply_ending(client)
            }
            Request::Leave => self.begin_leave(now).map(|()| self.reply_ending(client))?,
            Request::LogLevel { level } => self.set_log_level(now, client, control::level(&level)?),
            Request::Reload => self.actions.push_back(Action::Reload { client }),
            Request::PingMembers { node } => self.begin_pings(now, client, node.as_deref())?,
            Request::Join { targets } => self.begin_joins(now, client, control::targets(&targets)?)?,
            Request::Forget { node } => {
                let message = self.forget_member(now, &node)?;
                self.reply_when_stored(now, client, message);
            }
            Request::Release { number } => {
                self.identity.release = number;
                self.dirty = true;
                self.reply_when_stored(now, client, "noted".into());
            }
            Request::CaughtUp => {
                let message = self.declare_caught_up()?;
                self.reply_when_stored(now, client, message);
            }
            Request::Copy { app, step, text, term, number } => {
                let step = CopyStep::from_fields(step, text.as_deref(), term, number);
                self.take_copy_step(now, client, &app, step)?;
            }
            Request::Ping => self.reply(client, reply_line(&Done { message: "here".into() })),
        }
        Ok(())
    }

    /// Answers `status`, and leaves out the instances if the reply would be too long.
    fn reply_status(&mut self, now: Instant, client: ClientId, verbose: bool) {
        let mut status = View::of(self, now).status(verbose);
        let line = reply_within_limit(&mut status, |status| {
            status.apps.iter_mut().for_each(|app| app.instances.clear());
        });
        self.reply(client, line);
    }

    /// Answers `members`, and leaves out the raw tags if the reply would be too long.
    fn reply_members(&mut self, now: Instant, client: ClientId) {
        let mut members = View::of(self, now).members();
        let line = reply_within_limit(&mut members, |reply| {
            reply.members.iter_mut().for_each(|member| member.tags = Default::default());
        });
        self.reply(client, line);
    }

    pub(crate) fn reply(&mut self, client: ClientId, line: String) {
        self.actions.push_back(Action::Reply { client, line, last: true });
    }

    /// Reports that the shutdown has begun. The final line follows when it is complete.
    fn reply_ending(&mut self, client: ClientId) {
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

    fn reply_events(&mut self, client: ClientId, n: usize, follow: bool) {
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

    fn set_log_level(&mut self, now: Instant, client: ClientId, level: log::LevelFilter) {
        self.operator.level_changed = true;
        // Log the change first, because the new level may suppress the message.
        self.emit(event_text::log_level(now, level));
        self.actions.push_back(Action::LogLevel { level });
        let name = level.as_str().to_ascii_lowercase();
        let message = format!("the log level is {name} until the next restart or reload");
        self.reply(client, reply_line(&Done { message }));
    }

    fn forget_member(&mut self, now: Instant, node: &str) -> Result<String> {
        let name = typed(node);
        match self.membership.forget_member(now, node) {
            Ok(named) => {
                // Remove the member from the voters before the state is stored.
                self.drain_membership(now);
                let advice = "Remove it from \"members\", \"nodes\" and \"join\", or the next start expects it again. ";
                let here = if named { advice } else { "" };
                Ok(format!(
                    "{name} is forgotten here. {here}Other nodes remember it: run the same command on each \
                     node that has handlers"
                ))
            }
            Err(NotForgotten::Unknown) => Err(self.no_such_member(node)),
            Err(NotForgotten::Oneself) => {
                Err(format!("{name} is this node itself; `picored leave` takes it out of the cluster"))
            }
            Err(NotForgotten::Running(state)) => Err(format!(
                "{name} is {}: run `picored leave` there first, or stop it and wait until it is listed as failed",
                state.as_str()
            )),
        }
    }

    /// Returns an error message that suggests existing members.
    pub(crate) fn no_such_member(&self, node: &str) -> String {
        const SHOWN_MAX: usize = 10;
        let names = || self.membership.members().map(|member| &*member.name);
        let name = typed(node);
        if let Some(near) = nearest(node, names()) {
            return format!("no member {name}; did you mean {}?", visible(near));
        }
        let mut known: Vec<_> = names().take(SHOWN_MAX).map(visible).collect();
        if names().nth(SHOWN_MAX).is_some() {
            known.push("…".into());
        }
        format!("no member {name}; members: {}", known.join(", "))
    }
}

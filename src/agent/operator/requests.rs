//! Dispatches the requests of the control socket.
//!
//! A request that fails returns its error as the reply. One that changes the agent's state replies with
//! `reply_when_stored`, which waits until the state file is written. `by` names the operator, together with the client's uid.

use core::time::Duration;

use crate::agent::operator::Result;
use crate::agent::operator::maintenance::MaintRequest;
use crate::agent::operator::overrides::{Lease, Scope};
use crate::agent::operator::rolling::TurnRequest;
use crate::agent::operator::status::View;
use crate::agent::{Action, Agent, ClientId};
use crate::control::copy::CopyStep;
use crate::control::{self, Done, Request, Switch, by, error_line, reply_line};
use crate::delivery::test_run::TestRequest;
use crate::time::Instant;

impl Agent {
    /// Parses and answers one line from a client. `uid` is the client's user, if the kernel has reported it.
    pub(crate) fn answer(&mut self, now: Instant, client: ClientId, uid: Option<u32>, line: &[u8]) {
        if let Err(error) = Request::parse(line).and_then(|request| self.dispatch(now, client, uid, request))
        {
            self.reply(client, error_line(&error));
        }
    }

    fn dispatch(&mut self, now: Instant, client: ClientId, uid: Option<u32>, request: Request) -> Result<()> {
        // cron sends a ping every minute, which should stay cheap.
        if !matches!(request, Request::Ping) {
            self.catch_up(now);
        }
        match request {
            // Questions.
            Request::Ping => self.reply(client, reply_line(&Done { message: "here".into() })),
            Request::Status { verbose } => self.reply_status(now, client, verbose),
            Request::Members => self.reply_members(now, client),
            Request::History => self.reply(client, reply_line(&self.pending_history(now))),
            Request::Events { n, follow } => self.reply_events(client, n.unwrap_or(usize::MAX), follow),
            Request::Why { app } => self.reply(client, View::of(self, now).why(app.as_deref())?),

            // Forced states and maintenance.
            Request::App { app, to, for_secs, by } => {
                let (time, by) = (for_secs.map(Duration::from_secs), by::encode(by.as_deref(), uid));
                let message = self.force(now, &app, to, time, &by)?;
                self.reply_when_stored(now, client, message);
            }
            Request::Maint { to, exact, app, node, for_secs, reason, by } => {
                // In a scope, this node is `None`, even if the operator has named it.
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

            // This server's turn in a rolling maintenance. `TurnRequest` explains the fields of `TakeTurn`.
            Request::TakeTurn { app, for_secs, reason, by, run, skip, force, release, quick } => {
                let maint = MaintRequest {
                    scope: Scope { node: None, app: app.as_deref() },
                    time: Duration::from_secs(for_secs.unwrap_or(control::MAINT_SECS)),
                    reason: reason.as_deref().unwrap_or_default(),
                    by: &by::encode(by.as_deref(), uid),
                };
                let skip = &skip.unwrap_or_default();
                self.answer_turn(now, client, &TurnRequest { maint, run, skip, force, release, quick })?;
            }
            // `maint run` renews its *lease* on the turn for `secs`. `lapse` says what happens if it fails to renew it
            // again.
            Request::KeepTurn { run, app, secs, lapse, serves } => {
                let until = now + Duration::from_secs(secs.min(control::MAINT_SECS));
                let kept = self.keep_turn(now, Lease { run, app: app.map(Into::into), until, lapse }, serves);
                self.reply(client, reply_line(&kept));
            }
            Request::CancelTurn { app } => {
                self.cancel_turn(now, app.as_deref());
                self.reply_when_stored(now, client, "cancelled".into());
            }
            // The turn's command has ended. A `reason` means that it has failed.
            Request::EndTurn { app, reason } => {
                self.end_work(now, app.as_deref(), reason.as_deref());
                self.reply_when_stored(now, client, "noted".into());
            }

            // Handlers.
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

            // The daemon itself.
            Request::Stop => {
                self.begin_stop(now);
                self.reply_ending(client);
            }
            Request::Restart => {
                self.begin_restart(now)?;
                self.operator.asked_for_restart = true;
                self.reply_ending(client)
            }
            Request::Leave => {
                self.begin_leave(now)?;
                self.reply_ending(client);
            }
            Request::LogLevel { level } => self.set_log_level(now, client, control::level(&level)?),
            Request::Reload => self.actions.push_back(Action::Reload { client }),

            // The cluster.
            Request::PingMembers { node } => self.begin_pings(now, client, node.as_deref())?,
            Request::Join { targets } => self.begin_joins(now, client, control::targets(&targets)?)?,
            Request::Forget { node } => {
                let message = self.forget_member(now, &node)?;
                self.reply_when_stored(now, client, message);
            }

            // This server's version of the site, and its data.
            Request::Release { number } => {
                self.identity.release = number;
                self.needs_pass = true;
                self.reply_when_stored(now, client, "noted".into());
            }
            Request::CaughtUp => {
                let message = self.declare_caught_up()?;
                self.reply_when_stored(now, client, message);
            }
            // A step of copying the data to a standby. The meaning of `text`, `term` and `number` depends on the step.
            Request::Copy { app, step, text, term, number } => {
                let step = CopyStep::from_fields(step, text.as_deref(), term, number);
                self.take_copy_step(now, client, &app, step)?;
            }
        }
        Ok(())
    }

    /// Sends a client the last line of its reply, which closes the connection.
    pub(crate) fn reply(&mut self, client: ClientId, line: String) {
        self.actions.push_back(Action::Reply { client, line, last: true });
    }
}

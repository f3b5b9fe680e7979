//! Dispatches the requests of the control socket.
//!
//! A request that fails returns its error as the reply. One that changes the agent's state replies with
//! `reply_when_stored`, which waits until the state file is written. `by` names the operator, together with the client's uid.

use core::time::Duration;

use super::commands::sync::SyncReport;
use super::commands::test_handler::{self, HandlerTest};
use super::logging::{event_text, run_text};
use super::overrides::{Lease, Scope};
use super::overriding::maintenance::MaintRequest;
use super::overriding::turns::{TurnAnswer, TurnRequest};
use super::roles::copy_steps;
use super::state::saving::state_text;
use super::state::writes::DeferredReply;
use super::status::View;
use super::{Action, Agent, ClientId, CommandResult, Shutdown, old_copy};
use crate::control::copy::CopyStep;
use crate::control::{
    self, Done, ForceTo, NotYet, Request, Switch, Synced, by, error_line, reply_line, reply_within_limit,
};
use crate::delivery::test_run::TestRequest;
use crate::membership::NotForgotten;
use crate::text::typed;
use crate::time::Instant;

impl Agent {
    /// Parses and answers one line from a client. `uid` is the client's user, if the kernel has reported it.
    pub(super) fn answer(&mut self, now: Instant, client: ClientId, uid: Option<u32>, line: &[u8]) {
        if let Err(error) = Request::parse(line).and_then(|request| self.dispatch(now, client, uid, request))
        {
            self.outbox.reply(client, error_line(&error));
        }
    }

    fn dispatch(
        &mut self,
        now: Instant,
        client: ClientId,
        uid: Option<u32>,
        request: Request,
    ) -> CommandResult<()> {
        // cron sends a ping every minute, which should stay cheap.
        if !matches!(request, Request::Ping) {
            self.catch_up(now);
        }
        match request {
            // Questions.
            Request::Ping => self.outbox.reply(client, reply_line(&Done { message: "here".into() })),
            Request::Status { verbose } => self.reply_status(now, client, verbose),
            Request::Members => self.reply_members(now, client),
            Request::History => {
                let pending = self.history.pending(now, &self.facts.identity.node, &self.apps);
                self.outbox.reply(client, reply_line(&pending));
            }
            Request::Events { n, follow } => {
                self.outbox.reply_events(client, n.unwrap_or(usize::MAX), follow)
            }
            Request::Why { app } => self.outbox.reply(client, View::of(self, now).why(app.as_deref())?),

            // Forced states and maintenance.
            Request::App { app, to, for_secs, by } => {
                let (time, by) = (for_secs.map(Duration::from_secs), by::encode(by.as_deref(), uid));
                let message =
                    self.with_overrides(now, |overrides| overrides.force(now, &app, to, time, &by))?;
                if to == ForceTo::Up {
                    // If this node has found its gossip address lost, the operator thereby says that it works again.
                    self.facts.membership.reclaim_address();
                }
                self.reply_when_stored(now, client, message);
            }
            Request::Maint { to, exact, app, node, for_secs, reason, by } => {
                // In a scope, this node is `None`, even if the operator has named it.
                let node = node.as_deref().filter(|node| **node != *self.facts.identity.node);
                let asked = MaintRequest {
                    scope: Scope { node, app: app.as_deref() },
                    time: Duration::from_secs(for_secs.unwrap_or(control::MAINT_SECS)),
                    reason: reason.as_deref().unwrap_or_default(),
                    by: &by::encode(by.as_deref(), uid),
                };
                let message = match to {
                    Switch::On => self.with_overrides(now, |overrides| overrides.begin_maint(now, &asked))?,
                    Switch::Off => {
                        self.with_overrides(now, |overrides| overrides.end_maint(now, &asked, exact))?
                    }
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
                let asked = TurnRequest { maint, run, skip, force, release, quick };
                match self.with_overrides(now, |overrides| overrides.take_turn(now, &asked))? {
                    TurnAnswer::NotYet(waiting) => self.outbox.reply(client, reply_line(&NotYet { waiting })),
                    TurnAnswer::Begun(message) => self.reply_when_stored(now, client, message),
                }
            }
            // `maint run` renews its *lease* on the turn for `secs`. `lapse` says what happens if it fails to renew it
            // again.
            Request::KeepTurn { run, app, secs, lapse, serves } => {
                let until = now + Duration::from_secs(secs.min(control::MAINT_SECS));
                let kept = self.with_overrides(now, |overrides| {
                    overrides.keep_turn(now, Lease { run, app: app.map(Into::into), until, lapse }, serves)
                });
                self.outbox.reply(client, reply_line(&kept));
            }
            Request::CancelTurn { app } => {
                self.with_overrides(now, |overrides| overrides.cancel_turn(now, app.as_deref()));
                self.reply_when_stored(now, client, "cancelled".into());
            }
            // The turn's command has ended. A `reason` means that it has failed.
            Request::EndTurn { app, reason } => {
                self.with_overrides(now, |overrides| {
                    overrides.end_work(now, app.as_deref(), reason.as_deref())
                });
                self.reply_when_stored(now, client, "noted".into());
            }

            // Handlers.
            Request::Sync { handler, dry_run, force } => {
                let synced = self.sync(now, handler.as_deref(), dry_run, force)?;
                self.outbox.reply(client, reply_line(&synced));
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
            Request::Reload => self.outbox.push(Action::Reload { client }),

            // The cluster.
            Request::PingMembers { node } => {
                self.pings.begin_pings(now, client, node.as_deref(), &self.facts, &mut self.outbox)?
            }
            Request::Join { targets } => {
                let targets = control::targets(&targets)?;
                self.shutdown.allows_joins()?;
                self.pings.begin_joins(now, client, targets, &mut self.outbox)?;
            }
            Request::Forget { node } => {
                let message = self.forget_member(now, &node)?;
                self.reply_when_stored(now, client, message);
            }

            // This server's version of the site, and its data.
            Request::Release { number } => {
                self.facts.identity.release = number;
                self.needs_pass = true;
                self.reply_when_stored(now, client, "noted".into());
            }
            Request::CaughtUp => {
                if !self.facts.rules.is_past_settle() {
                    return Err("this node has not heard the other servers yet; try again in a minute".into());
                }
                old_copy::declare_caught_up(&mut self.facts.identity, &self.facts.membership, &mut self.apps);
                self.needs_pass = true;
                self.reply_when_stored(now, client, "this server's copy now counts as current".into());
            }
            // A step of copying the data to a standby. The meaning of `text`, `term` and `number` depends on the step.
            Request::Copy { app, step, text, term, number } => {
                let step = CopyStep::from_fields(step, text.as_deref(), term, number);
                let index = copy_steps::index_of(&self.apps, &app)?;
                if matches!(step, CopyStep::Ask) {
                    let role = copy_steps::role_reply(
                        now,
                        &self.facts,
                        &self.apps[index],
                        &self.facts.decisions[index],
                    );
                    self.outbox.reply(client, reply_line(&role));
                } else {
                    let message = copy_steps::take_step(now, &self.facts, &mut self.apps[index], step)?;
                    self.run_pass(now);
                    self.reply_when_stored(now, client, message);
                }
            }
        }
        Ok(())
    }
}

/// The requests that need more than a line.
impl Agent {
    /// Writes the state and replies afterwards. The reply mentions a failed write.
    fn reply_when_stored(&mut self, now: Instant, client: ClientId, message: String) {
        if !self.state_file.exists {
            return self.outbox.reply(client, reply_line(&Done { message }));
        }
        let text = state_text(self, now);
        self.state_file.write(now, text, Some(DeferredReply { client, message }), &mut self.outbox);
    }

    /// Answers `status`, and leaves out the instances if the reply would be too long.
    fn reply_status(&mut self, now: Instant, client: ClientId, verbose: bool) {
        let mut status = View::of(self, now).status(verbose);
        let line = reply_within_limit(&mut status, |status| {
            status.apps.iter_mut().for_each(|app| app.instances.clear());
        });
        self.outbox.reply(client, line);
    }

    /// Answers `members`, and leaves out the raw tags if the reply would be too long.
    fn reply_members(&mut self, now: Instant, client: ClientId) {
        let mut members = View::of(self, now).members();
        let line = reply_within_limit(&mut members, |reply| {
            reply.members.iter_mut().for_each(|member| member.tags = Default::default());
        });
        self.outbox.reply(client, line);
    }

    /// Answers `stop`, `restart` or `leave` with a line that says that the shutdown has begun. The connection stays
    /// open, and gets a final line when the shutdown is complete.
    fn reply_ending(&mut self, client: ClientId) {
        if matches!(self.shutdown, Shutdown::Ended) {
            return self
                .outbox
                .reply(client, reply_line(&Done { message: "picored has already stopped".into() }));
        }
        let mut message = self.shutdown.phase().to_string();
        if self.facts.delivery.is_running() {
            message.push_str("; waiting for the running handler to finish or time out");
        }
        let line = reply_line(&Done { message });
        self.outbox.push(Action::Reply { client, line, last: false });
        if !self.operator.awaiting_exit.contains(&client) {
            self.operator.awaiting_exit.push(client);
        }
    }

    /// Answers `log-level`.
    fn set_log_level(&mut self, now: Instant, client: ClientId, level: log::LevelFilter) {
        self.operator.level_changed = true;
        // Log the change first, because the new level may suppress the message.
        self.outbox.emit(event_text::log_level(now, level));
        self.outbox.push(Action::LogLevel { level });
        let name = level.as_str().to_ascii_lowercase();
        let message = format!("the log level is {name} until the next restart or reload");
        self.outbox.reply(client, reply_line(&Done { message }));
    }

    /// Syncs one handler, or all. A node has no way to ask the runner for a run, so the handler runs here. This node
    /// then has the job's newest run, which makes it the runner.
    fn sync(
        &mut self,
        now: Instant,
        handler: Option<&str>,
        dry_run: bool,
        force: bool,
    ) -> CommandResult<Synced> {
        let before =
            SyncReport { facts: &self.facts, shutdown: &self.shutdown }.before(now, handler, dry_run)?;
        if !dry_run {
            self.facts.delivery.sync(now, handler, force);
            self.run_pass(now);
            self.state_file.note_change();
        }
        Ok(SyncReport { facts: &self.facts, shutdown: &self.shutdown }.after(now, handler, dry_run, &before))
    }

    /// Starts the dry run of `test-handler`.
    fn start_test(
        &mut self,
        now: Instant,
        client: ClientId,
        request: TestRequest<'_>,
        program: Option<&str>,
    ) -> CommandResult<()> {
        self.shutdown.allows_runs()?;
        let run = test_handler::prepare(now, &self.facts, self.operator.test.as_ref(), request, program)?;
        self.operator.test = Some(HandlerTest::start(now, client, run, &mut self.facts.delivery)?);
        self.outbox.emit(run_text::test_started(now, request.handler, request.sends));
        self.needs_pass = true;
        Ok(())
    }

    /// Removes `node` from the member list, and returns the reply.
    fn forget_member(&mut self, now: Instant, node: &str) -> CommandResult<String> {
        let name = typed(node);
        match self.facts.membership.forget_member(now, node) {
            Ok(is_in_config) => {
                // Handle the membership's event now. That takes the member's vote away before the state file is
                // written.
                self.drain_membership(now);
                let advice = "Remove it from \"members\", \"nodes\" and \"join\", or the next start expects it again. ";
                let here = if is_in_config { advice } else { "" };
                Ok(format!(
                    "{name} is forgotten here. {here}Other nodes remember it: run the same command on each \
                     node that has handlers"
                ))
            }
            Err(NotForgotten::Unknown) => Err(self.facts.no_such_member(node)),
            Err(NotForgotten::Oneself) => {
                Err(format!("{name} is this node itself; `picored leave` takes it out of the cluster"))
            }
            Err(NotForgotten::Running(state)) => Err(format!(
                "{name} is {}: run `picored leave` there first, or stop it and wait until it is listed as failed",
                state.as_str()
            )),
        }
    }
}

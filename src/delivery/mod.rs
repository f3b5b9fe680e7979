//! Runs handlers: decides when, on which node and with what input, and keeps the record of what they published.
//!
//! It does not decide which addresses to publish; that comes from `safety` through [`World`]. `README.md` lists the
//! rules by name. Each pass calls [`Delivery::read_tags`], computes the decisions, and calls [`Delivery::update`].
//!
//! A job's *record* holds its published set and each node's last run. The nodes fetch each other's records. `event`
//! handlers are told of *outages*, which begin with an *alarm* and end with a *recovery*. An *audit* asks the name servers
//! whether they really answer with the published set. A *retest* is a periodic dry run of a handler.

mod event;
pub mod fence;
mod handler;
pub mod inputs;
mod job;
mod peers;
mod records;
pub mod runs;
pub mod saved;
mod serf;
pub mod test_run;
#[cfg(test)]
mod tests;

use core::net::SocketAddr;
use std::collections::VecDeque;
use std::rc::Rc;

use serde::ser::{Serialize, SerializeStruct, Serializer};
use serde_json::value::RawValue;

use crate::check::attempt::Exit;
use crate::collections::{long_buffer, queue};
use crate::encoding::json;
use crate::membership::Member;
use crate::rng::Rng;
use crate::tags::{Entry, Name};
use crate::time::{Instant, earliest};
pub use event::MAINT_ASSUMED;
use event::{Audience, Audiences, Causes, OutageFindings, Publication};
use handler::{DeliveryContext, Handler, ModeState, ShutdownState};
pub use inputs::config::{Config, Mode, Place, Where};
pub use inputs::event_kind::{EventKind, MemberEvent, Role};
pub use inputs::occurrence::Occurrence;
use inputs::occurrence::UNMANAGED;
use inputs::tag::{self, Availability, Hash, NUMBER_MAX, Tag};
pub use inputs::world::{AppDecision, Verified, World};
pub use job::{Job, audit};
use peers::fetch::{Fetcher, SharedRecord};
pub use records::record::{Change, Record};
use runs::context::{Outbox, Pass};
pub use runs::output::{Action, Door, HandlerStatus, LastRun, Phase, Report, ReportKind, RunId, Signal};
use runs::pace::Pace;
pub use runs::retry::{RETRY_AFTER, retry_after};
pub use runs::run::Run;
use runs::run_state::RunState;
pub use runs::waiting::{FirstRunWait, Waiting};
pub use saved::Saved;
use serf::coalesce::Coalescer;

/// All handlers of this node. After any `handle_*` call or command, the agent makes a pass.
pub struct Delivery {
    me: Rc<str>,
    handlers: Vec<Handler>,
    /// Handlers that a reload removed or replaced, until their runs end.
    retired: Vec<Handler>,
    fetcher: Fetcher,
    /// Collects member events if there are `serf` handlers.
    members: Option<Coalescer>,
    /// What is wrong now. Handlers with `group` and those without it have separate lists.
    outages: Audiences,
    /// Events that are not part of an outage. They wait here for the next pass.
    news: Vec<Occurrence>,
    /// Whether a child is asking the name servers. One child does that for all jobs.
    is_auditing: bool,
    shutdown: ShutdownState,
    out: Outbox,
}

impl Delivery {
    pub fn new(me: Rc<str>, configs: &[Config], seed: u64, now: Instant) -> Self {
        let rng = Rng::new(seed);
        let mut delivery = Self {
            me,
            handlers: Vec::new(),
            retired: Vec::new(),
            fetcher: Fetcher::default(),
            members: None,
            outages: Audiences::default(),
            news: Vec::new(),
            is_auditing: false,
            shutdown: ShutdownState::Running,
            out: Outbox { actions: VecDeque::new(), deadline: None, rng, next_id: 1, pace: Pace::default() },
        };
        delivery.reconfigure(configs, now);
        delivery
    }

    /// Loads the state file's part, right after [`Delivery::new`]. Skips what is no longer configured.
    pub fn restore(&mut self, now: Instant, unix_now: u64, saved: Saved) {
        self.outages.restore(&saved.outages, saved.grouped_outages.as_deref());
        for saved in saved.handlers {
            if let Some(handler) = self.handlers.iter_mut().find(|handler| saved.belongs_to(&handler.config))
            {
                handler.restore(now, unix_now, saved);
            }
        }
    }

    // One pass.

    /// Takes in the other nodes' tags. This may change records, so it comes before the decisions.
    pub fn read_tags(&mut self, now: Instant, world: &World<'_>) {
        self.out.deadline = None;
        let mut pass = Pass { now, world, out: &mut self.out };
        shared(&mut self.handlers).for_each(|handler| handler.read_tags(&mut pass));
        let replicas: Vec<_> = shared(&mut self.handlers).flat_map(|it| it.work.replicas()).collect();
        let keys: Vec<&str> = replicas.iter().map(|(key, _)| *key).collect();
        self.fetcher.update(&mut pass, &keys, replicas.into_iter().flat_map(|(_, it)| it.missing.iter_mut()));
        self.share_published_sets();
    }

    /// Lets neighbouring jobs with equal published sets share one allocation, as sites on the same servers can. The
    /// decisions then share it too.
    fn share_published_sets(&mut self) {
        let mut previous = None;
        for job in self.handlers.iter_mut().flat_map(|handler| handler.work.jobs_mut()) {
            let published = &mut job.replica.record.published;
            if *published == previous {
                published.clone_from(&previous);
            }
            previous.clone_from(published);
        }
    }

    /// Enforces timeouts and starts the runs that are due.
    pub fn update(&mut self, now: Instant, world: &World<'_>) {
        self.out.pace.count(self.handlers.iter().chain(&self.retired).map(|it| (&it.config, it.load())));
        self.update_handlers(now, world);
        self.start_retests(now, world);
        if !self.is_auditing && self.shutdown == ShutdownState::Running {
            self.start_audit(now, world);
        }
    }

    fn start_audit(&mut self, now: Instant, world: &World<'_>) {
        let mut pass = Pass { now, world, out: &mut self.out };
        let mut questions = String::new();
        for Handler { config, work, .. } in &mut self.handlers {
            for question in work.jobs_mut().iter_mut().filter_map(|job| job.poll_audit(&mut pass, config)) {
                questions += &(json::text(&question) + "\n");
            }
        }

        if !questions.is_empty() {
            self.is_auditing = true;
            self.out.actions.push_back(Action::Audit { questions });
        }
    }

    fn update_handlers(&mut self, now: Instant, world: &World<'_>) {
        let members = self.members.as_mut().map(|members| members.flush(now)).unwrap_or_default();
        let mut pass = Pass { now, world, out: &mut self.out };
        for handler in self.handlers.iter_mut().chain(&mut self.retired) {
            let dry_run = handler.retest.as_mut().and_then(|retest| retest.child.as_mut());
            for child in handler.child.iter_mut().chain(dry_run) {
                child.enforce_timeout(&mut pass, &handler.config);
            }
        }
        let context = DeliveryContext {
            shutdown: self.shutdown,
            retired: &self.retired,
            unasked_peer: self.fetcher.unasked_peer(),
            member_events: &members,
        };

        // The `event` handlers come last, because they report on the others.
        let (mut event_handlers, mut others): (Vec<&mut Handler>, Vec<&mut Handler>) =
            self.handlers.iter_mut().partition(|handler| handler.config.mode == Mode::Event);
        // The handler that has not run for longest is asked first, so that the Pace rule starves none.
        let mut order: Vec<usize> = (0..others.len()).collect();
        order.sort_by_key(|&index| others[index].last_start);
        for index in order {
            others[index].update(&mut pass, &context, None);
        }

        let news = core::mem::take(&mut self.news);
        if event_handlers.is_empty() {
            return;
        }
        let jobs: Vec<_> = others.iter().flat_map(|handler| handler.jobs()).collect();
        let publication = Publication { world, jobs: &jobs };
        if world.is_past_settle {
            review_handlers(&mut self.outages, &jobs, &event_handlers);
        }

        for outages in self.outages.iter_mut() {
            let events = world.is_past_settle.then(|| outages.review(&mut pass, publication, &news));
            let findings = events.as_deref().map(|events| OutageFindings { outages, events, publication });
            for handler in &mut event_handlers {
                if Audience::of(&handler.config) == outages.audience {
                    handler.update(&mut pass, &context, findings);
                }
            }
        }
    }

    // What happened.

    pub fn handle_exit(&mut self, now: Instant, id: RunId, exit: Exit, output: &[u8]) {
        for handler in self.handlers.iter_mut().chain(&mut self.retired) {
            handler.handle_exit(now, id, &exit, output, &mut self.out);
        }
        self.retired.retain(|handler| handler.child.is_some());
    }

    /// The result of [`Action::FetchRecords`]; `None` if the request failed.
    pub fn handle_records(&mut self, now: Instant, node: &str, answer: Option<&[u8]>) {
        let records = answer.and_then(|text| json::read::<Vec<&RawValue>>(text).ok());
        self.fetcher.handle_answer(now, node, records.is_some());
        // One at a time, to keep the memory small.
        for text in records.unwrap_or_default() {
            let Ok(record) = json::read::<SharedRecord>(text.get()) else { continue };
            shared(&mut self.handlers).for_each(|handler| handler.handle_record(now, &record, &mut self.out));
        }
    }

    /// Takes the output of [`Action::Audit`], which is empty if the child has failed.
    pub fn handle_audit(&mut self, now: Instant, output: &str) {
        self.is_auditing = false;

        for finding in output.lines().filter_map(|line| json::read::<audit::AuditFinding>(line).ok()) {
            let handler = self.handlers.iter_mut().find(|handler| handler.config.name == finding.handler);
            let Some(Handler { config, work, .. }) = handler else { continue };
            let [job] = work.jobs_mut() else { continue };

            if job.handle_finding(now, &finding) {
                let fault = job.audit.fault.clone();
                self.out.report(config, Some(&job.app), ReportKind::Audited { fault });
            }
            if job.audit.handle_unmanaged(&finding) {
                let records = job.audit.unmanaged.clone();
                self.out.report(config, Some(&job.app), ReportKind::Unmanaged { records });
            }
        }
    }

    /// A push/pull that this node started has succeeded.
    pub fn handle_sync(&mut self, peer: SocketAddr) {
        for handler in &mut self.handlers {
            if let ModeState::Fence(fence) = &mut handler.work {
                fence.handle_sync(peer);
            }
        }
    }

    /// Notes that the machine has booted since the state file was written, so whatever a `sync` handler set up on it
    /// may be gone. A shared handler writes elsewhere, unless this node `is_alone`.
    pub fn handle_reboot(&mut self, is_alone: bool) {
        for Handler { config, work, .. } in &mut self.handlers {
            let writes_here = config.mode == Mode::Sync && (is_alone || !config.place.is_one());
            if writes_here {
                for job in work.jobs_mut() {
                    job.replica.record.doubt(&[]);
                }
            }
        }
    }

    /// Takes an outdated copy of this node's tags that a peer has. They may be those of the previous process.
    pub fn handle_own_tags(&mut self, now: Instant, unix_now: u64, meta: &[u8]) {
        shared(&mut self.handlers).for_each(|handler| handler.handle_own_tags(now, unix_now, meta));
    }

    /// A node has joined, left or moved, or an app has its first result. If that ends an outage, the next pass finds it.
    pub fn handle_news(&mut self, event: Occurrence) {
        self.news.push(event);
    }

    /// Takes the state of something that only this node knows, such as its quorum. `why` is the cause of an alarm.
    pub fn handle_own_state(&mut self, kind: EventKind, app: Option<&str>, why: &str) {
        // An open alarm is sent again when its key changes. A node may save lost writes more than once, and each save
        // should be reported. So that alarm has its text as its key.
        let key = if kind == EventKind::WritesLost { why } else { "" };
        self.outages.set_own(kind, app, why, key);
    }

    /// Queues an event for `serf` handlers. `member` is `None` if it is no longer in the table.
    pub fn handle_member(&mut self, now: Instant, event: MemberEvent, node: &str, member: Option<&Member>) {
        if let Some(members) = &mut self.members {
            members.push(now, event, node, member.map(serf::line));
        }
    }

    // Commands.

    /// Applies a reloaded configuration. Handlers keep their records and queues, and current runs go on.
    pub fn reconfigure(&mut self, configs: &[Config], now: Instant) {
        let mut old = core::mem::replace(&mut self.handlers, Vec::with_capacity(configs.len()));
        let mut adds_a_queue = false;
        for config in configs {
            let is_same = |it: &Handler| it.config.name == config.name && it.config.kind() == config.kind();
            let kept = old.iter().position(is_same).map(|index| old.remove(index));
            adds_a_queue |= kept.is_none() && config.mode == Mode::Event;
            let mut handler = kept.unwrap_or_else(|| Handler::new(&self.me, config, now));
            handler.reconfigure(&self.me, config, now);
            if let Some(previous) = self.handlers.last() {
                handler.config.share_env(&previous.config);
            }
            self.handlers.push(handler);
        }
        old.iter_mut().for_each(|handler| handler.cancel_retest(&mut self.out));
        self.retired.extend(old.into_iter().filter(|handler| handler.child.is_some()));
        if adds_a_queue || self.jobs().any(|(config, job)| config.place.is_one() && job.is_new(now)) {
            self.fetcher.forget_peers();
        }
        self.outages.reconfigure(configs);
        let has_serf = configs.iter().any(|config| config.mode == Mode::Serf);
        if has_serf {
            self.members.get_or_insert_default();
        } else {
            self.members = None;
        }
    }

    /// `picored sync` for one handler, or for all.
    pub fn sync(&mut self, now: Instant, name: Option<&str>, force: bool) {
        let named = self.handlers.iter_mut().filter(|it| name.is_none_or(|name| *it.config.name == *name));
        named.flat_map(|handler| handler.work.jobs_mut()).for_each(|job| job.sync(now, force));
    }

    /// Starts no more runs, except that a `fence` handler still lets visitors in again.
    pub fn stop(&mut self) {
        self.shutdown = ShutdownState::Stopping;
    }

    /// Hands all jobs over to other nodes.
    pub fn leave(&mut self) {
        self.shutdown = ShutdownState::Leaving;
    }

    // Output and queries.

    pub fn poll_action(&mut self) -> Option<Action> {
        queue::pop(&mut self.out.actions)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest([self.out.deadline, self.members.as_ref().and_then(Coalescer::deadline)])
    }

    pub fn configs(&self) -> impl Iterator<Item = &Config> {
        self.handlers.iter().map(|handler| &handler.config)
    }

    pub fn jobs(&self) -> impl Iterator<Item = (&Config, &Job)> {
        self.handlers.iter().flat_map(Handler::jobs)
    }

    pub fn jobs_of(&self, app: &str) -> impl Iterator<Item = (&Config, &Job)> {
        self.jobs().filter(move |(_, job)| *job.app == *app)
    }

    /// The answer to a peer's request for records.
    pub fn shared_records(&self) -> Vec<u8> {
        let records =
            || self.handlers.iter().filter(|it| it.config.place.is_one()).flat_map(Handler::records);
        json::text_in(long_buffer(), &json::Each(records)).into_bytes()
    }

    /// Whether no shared job knows its published set yet, as in a new cluster. Without shared jobs: whether any job is in
    /// that state and was configured recently. While this holds, the caller keeps counting the expected servers as voters,
    /// even those that do not answer.
    pub fn awaits_first_run(&self, now: Instant) -> bool {
        let mut shared = self.jobs().filter(|(config, _)| config.place.is_one()).peekable();
        match shared.peek() {
            Some(_) => shared.all(|(_, job)| job.record().published.is_none()),
            None => self.jobs().any(|(_, job)| job.is_new(now)),
        }
    }

    /// Whether this node would run an `event` handler for `node-failed` if all suspects failed.
    pub fn would_report_failure(&self, world: &World<'_>) -> bool {
        self.handlers.iter().any(|Handler { config, work, .. }| {
            matches!(work, ModeState::Events(queue) if queue.state.would_run(config, world, queue.tag()))
        })
    }

    /// When the settings or the secrets of a handler with `retest` last changed here, in seconds since 1970.
    pub fn last_change(&self) -> Option<u64> {
        self.handlers.iter().filter_map(|handler| handler.retest.as_ref()?.changed_unix).max()
    }

    /// The name and the error message of each handler whose dry runs fail here.
    pub fn failed_retests(&self) -> impl Iterator<Item = (&str, &str)> {
        self.handlers
            .iter()
            .filter_map(|it| Some((&*it.config.name, it.retest.as_ref()?.last.failure.as_deref()?)))
    }

    /// The name of each handler that the name servers keep contradicting, and what they answer.
    pub fn failed_audits(&self) -> impl Iterator<Item = (&str, &str)> {
        self.jobs().filter_map(|(config, job)| Some((&*config.name, job.audit.fault.as_deref()?)))
    }

    /// The name of each handler whose names have records without failover, and their description.
    pub fn unmanaged_records(&self) -> impl Iterator<Item = (&str, &str)> {
        self.jobs().filter_map(|(config, job)| Some((&*config.name, job.audit.unmanaged.as_deref()?)))
    }

    /// The name of the handler in mode `fence` that makes this server refuse visitors.
    pub fn closed_door(&self) -> Option<&str> {
        self.handlers.iter().find_map(|handler| match &handler.work {
            ModeState::Fence(fence) if fence.is_closed() => Some(&*handler.config.name),
            _ => None,
        })
    }

    /// Whether a run is under way that is not stuck.
    pub fn is_running(&self) -> bool {
        self.handlers.iter().chain(&self.retired).any(Handler::is_running)
    }

    /// Whether other nodes may be waiting for the result of a run here.
    pub fn is_awaited(&self) -> bool {
        self.handlers.iter().any(|handler| handler.config.mode != Mode::Serf && handler.is_running())
    }

    /// When the last run ended here that other nodes may have waited for.
    pub fn last_shared_run_end(&self) -> Option<Instant> {
        let tags =
            self.handlers.iter().filter(|handler| handler.config.place.is_one()).flat_map(Handler::tags);
        tags.filter_map(|(state, _)| state.last.as_ref()?.ended).max()
    }

    /// Whether a leaving node still has events for its `serf` handlers.
    pub fn has_leave_events(&self) -> bool {
        let is_collecting = self.members.as_ref().is_some_and(|members| members.deadline().is_some());
        if self.shutdown != ShutdownState::Leaving {
            return false;
        }
        self.handlers.iter().any(|handler| match &handler.work {
            ModeState::Serf(queue) => {
                handler.starts_runs(self.shutdown) && (is_collecting || !queue.is_empty())
            }
            _ => false,
        })
    }

    /// This node's `h.*` tags.
    pub fn tags(&self) -> Vec<Entry> {
        let tags =
            self.handlers.iter().filter(|handler| handler.config.place.is_one()).flat_map(Handler::tags);
        tags.map(|(state, tag)| Name::Handler(&state.key).with(&tag.to_string())).collect()
    }

    /// The `h.*` tags at their greatest length, to check that they fit into the metadata.
    pub fn tags_max(configs: &[Config]) -> Vec<Entry> {
        let longest = Tag { state: Availability::Running, number: NUMBER_MAX, hash: Hash::Of(u32::MAX) };
        let mut tags = Vec::new();
        for config in configs.iter().filter(|config| config.place.is_one()) {
            match config.mode {
                Mode::Sync | Mode::Picored1 => {
                    tags.extend(config.apps.iter().map(|app| tag_entry(config, Some(app), longest)));
                }
                Mode::Fence => {}
                Mode::Event => tags.push(tag_entry(config, None, longest)),
                Mode::Serf => {
                    tags.push(tag_entry(config, None, Tag { number: 0, hash: Hash::Nothing, ..longest }))
                }
            }
        }
        tags
    }

    pub fn status(&self, world: &World<'_>) -> Vec<HandlerStatus<'_>> {
        self.handlers.iter().flat_map(|handler| handler.status(world)).collect()
    }
}

/// The part of the state file, which reads back as [`Saved`]. It does not change with time alone.
impl Serialize for Delivery {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let outages = self.outages.main.saved();
        let mut saved = serializer.serialize_struct("Saved", 2)?;
        saved.serialize_field("handlers", &json::Each(|| self.handlers.iter().map(Handler::saved)))?;
        if !outages.is_empty() {
            saved.serialize_field("outages", &outages)?;
        }
        if let Some(grouped) = &self.outages.second {
            saved.serialize_field("grouped_outages", &grouped.saved())?;
        }
        saved.end()
    }
}

/// Raises or ends the alarm `handler-failing`. It only ends once the work is done, because a reload or a restart resets
/// the count of failures.
fn review_handlers(outages: &mut Audiences, jobs: &[(&Config, &Job)], event_handlers: &[&mut Handler]) {
    let mut causes = Causes::default();
    let mut is_done = jobs.iter().all(|(_, job)| job.is_done());

    for (config, job) in jobs.iter().filter(|(_, job)| job.keeps_failing()) {
        add_failure(&mut causes, config, &format!(" for {}", job.app), &job.state);
    }
    // A broken `event` handler can only be reported by another one.
    let reportable = if event_handlers.len() > 1 { event_handlers } else { &[] };
    for handler in reportable {
        let ModeState::Events(queue) = &handler.work else { continue };
        is_done &= !queue.has_failed_events();
        if queue.state.retry.gave_up || queue.state.retry.is_failing() {
            add_failure(&mut causes, &handler.config, "", &queue.state);
        }
    }
    for (config, job) in jobs.iter().filter(|(_, job)| !job.keeps_failing()) {
        if let Some(fault) = &job.audit.fault {
            causes.add(&config.name, format!("failover does not work: {fault}; has the domain moved?"));
        }
    }
    if !causes.key.is_empty() {
        outages.set_own(EventKind::HandlerFailing, None, &causes.text(), &causes.key);
    } else if is_done {
        // Unmanaged records can stay for weeks. They have their own key, so that a handler that fails meanwhile still
        // raises a new alarm.
        match jobs.iter().find_map(|(_, job)| job.audit.unmanaged.as_deref()) {
            Some(records) => outages.set_own(EventKind::HandlerFailing, None, records, UNMANAGED),
            None => outages.set_own(EventKind::HandlerRecovered, None, "", ""),
        }
    }
}

/// Adds a handler's failure to `causes`, unless they already have one of that handler. `for_app` is empty, or a phrase
/// such as ` for web`.
fn add_failure(causes: &mut Causes, config: &Config, for_app: &str, state: &RunState) {
    let is_listed = causes.key.split(' ').any(|name| *name == *config.name);
    if !is_listed {
        causes.add(&config.name, format!("{}{for_app} keeps failing: {}", config.name, state.last_failure));
    }
}

/// The name and value of a handler's tag.
fn tag_entry(config: &Config, app: Option<&str>, tag: Tag) -> Entry {
    Name::Handler(&tag::key(&config.name, app)).with(&tag.to_string())
}

/// The handlers that one node runs for the whole cluster.
fn shared(handlers: &mut [Handler]) -> impl Iterator<Item = &mut Handler> {
    handlers.iter_mut().filter(|handler| handler.config.place.is_one())
}

//! The methods by which the driver tells the agent what has happened.
//!
//! Most have the same shape: `before_input`, then a call into the part that the input is for, then `after_input`, which
//! runs a pass if `needs_pass` is set. Inputs that can come by the hundred end with `after_frequent_input`, which may put
//! the pass off for a moment. Afterwards the driver calls the methods in `poll.rs`.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use super::action::StandbyJob;
use super::attempts::Owner;
use super::{Agent, AttemptId, ClientId, HandOverJob, HistoryJob, UNKNOWN_SOURCE, UpkeepJob};
use crate::check::attempt::{Exit, Outcome};
use crate::control::children::proof::ProofMessage;
use crate::delivery::RunId;
use crate::membership::{QueryId, ResolveId, SendError, StreamEvent, StreamId, stamp};
use crate::time::Instant;
use crate::wire::crypt::KeyRing;

/// Time.
impl Agent {
    /// Call this when [`Agent::next_deadline`] has come.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.before_input(now);
        let is_due = |deadline: Option<Instant>| deadline.is_some_and(|at| at <= now);
        if is_due(self.facts.membership.next_deadline()) {
            self.facts.membership.handle_timeout(now);
            self.outbox.log_bad_input(now, UNKNOWN_SOURCE, &self.facts.membership);
        }
        // The checks. Their actions are passed on to the driver, and their failures are counted for the history of
        // uptime.
        let apps = self.apps.iter_mut().chain(&mut self.removed_apps);
        for own in apps.filter(|own| is_due(own.checks.next_deadline())) {
            own.checks.handle_timeout(now);
        }
        self.drain_checks(now);
        self.historian().sample_failures(now);
        self.with_overrides(now, |overrides| overrides.expire_overrides(now));
        if self.rest.is_some() {
            let has_probe_timed_out = self.facts.rules.probes.handle_timeout(now);
            self.needs_pass |= has_probe_timed_out;
        }
        self.needs_pass |= is_due(self.next_pass());
        self.needs_pass |= self.facts.rules.update_self_check(now, &self.facts.membership);
        // Log the repeated messages that were held back.
        while let Some(event) = self.outbox.throttle.poll(now) {
            self.outbox.log(&event);
        }
        self.after_frequent_input(now);
    }

    /// Takes the Unix time at `now`. The driver reports it at the start and periodically.
    pub fn handle_wall_clock(&mut self, now: Instant, unix: Duration) {
        // `stamp` rounds a time down for the state file's own timestamp, so that it rarely changes.
        let stamp_before = self.facts.wall.unix(now).map(stamp);
        let is_off_by_a_second =
            self.facts.wall.unix(now).is_some_and(|known| known.abs_diff(unix).as_secs() > 0);
        // Somebody has set the machine's clock. The history of uptime needs to know when.
        if is_off_by_a_second {
            self.history.clock_set_at = now;
        }
        let has_jumped = self.facts.wall.set(now, unix);
        self.outbox.wall = self.facts.wall;
        // The dates in the state file or its own timestamp have changed.
        if has_jumped || stamp_before != Some(stamp(unix)) {
            self.state_file.note_change();
        }
    }

    /// Restarts the counter of gossip's encryption nonces at the random value `start`. Call this after the machine was
    /// suspended. It may have been cloned meanwhile, and two machines must never use the same nonces with one key.
    pub fn renew_nonces(&mut self, start: [u8; 12]) {
        self.facts.membership.renew_nonces(start);
    }
}

/// Gossip: packets, the TCP streams between members, and the look-ups of their host names.
impl Agent {
    /// Takes a gossip packet. It is mutable because it is decrypted in place.
    pub fn handle_packet(&mut self, now: Instant, from: SocketAddr, packet: &mut [u8]) {
        self.before_input(now);
        self.facts.membership.handle_packet(now, from, packet);
        self.outbox.log_bad_input(now, from, &self.facts.membership);
        self.after_frequent_input(now);
    }

    /// Reports that a packet could not be sent.
    pub fn handle_send_error(&mut self, now: Instant, to: SocketAddr, error: SendError) {
        self.before_input(now);
        self.facts.membership.handle_send_error(now, to, error);
        self.needs_pass |= self.facts.rules.update_self_check(now, &self.facts.membership);
        self.outbox.log_bad_input(now, to, &self.facts.membership);
        self.after_input(now);
    }

    /// Reports an incoming TCP connection. Returns the ID of the new stream, or `None` if it is refused.
    pub fn accept_stream(&mut self, now: Instant, from: SocketAddr) -> Option<StreamId> {
        self.before_input(now);
        let id = self.facts.membership.accept_stream(now, from);
        self.outbox.log_bad_input(now, from, &self.facts.membership);
        self.after_frequent_input(now);
        id
    }

    /// Reports an incoming connection that the driver has refused because it has no room for it.
    pub fn refuse_stream(&mut self, now: Instant, from: SocketAddr) {
        self.before_input(now);
        self.facts.membership.refuse_stream(from);
        self.outbox.log_bad_input(now, from, &self.facts.membership);
        self.after_input(now);
    }

    /// Reports what has happened on a stream, for example that data has arrived.
    pub fn handle_stream(&mut self, now: Instant, id: StreamId, event: StreamEvent<'_>) {
        self.before_input(now);
        let from = self.facts.membership.stream_peer(id).unwrap_or(UNKNOWN_SOURCE); // before it is closed
        self.facts.membership.handle_stream(now, id, event);
        self.outbox.log_bad_input(now, from, &self.facts.membership);
        self.after_frequent_input(now);
    }

    /// Takes the result of looking up a host name. If `addresses` is empty, `error` says why.
    pub fn handle_resolved(&mut self, now: Instant, id: ResolveId, addresses: &[IpAddr], error: &str) {
        self.before_input(now);
        self.facts.membership.handle_resolved(now, id, addresses, error);
        self.needs_pass = true; // the quorum rule may probe these addresses
        self.after_input(now);
    }
}

/// The results of checks, probes, handlers and other children.
impl Agent {
    /// Takes the outcome of an attempt.
    pub fn handle_attempt(&mut self, now: Instant, id: AttemptId, outcome: Outcome) {
        self.before_input(now);
        if let Some(owner) = self.attempts.end(id) {
            self.attempt_ended(now, owner, outcome);
        }
        self.after_frequent_input(now);
    }

    /// Gives the outcome of an attempt to the check or probe that has asked for it.
    fn attempt_ended(&mut self, now: Instant, owner: Owner, outcome: Outcome) {
        match owner {
            Owner::Check { app, check } => {
                let mut apps = self.apps.iter_mut().chain(&mut self.removed_apps);
                if let Some(own) = apps.find(|own| own.number == app) {
                    let outcome = match outcome {
                        // The check could not be started for lack of resources. With the setting `verify`,
                        // `NoResources` makes other nodes probe the app instead. Without that setting they cannot, so
                        // it becomes `NotTried`, which fails the check.
                        Outcome::NoResources(why) if own.policy.verify.is_none() => Outcome::NotTried(why),
                        outcome => outcome,
                    };
                    own.checks.handle_attempt(now, check, outcome);
                    self.drain_checks(now);
                    self.historian().sample_failures(now);
                }
            }
            Owner::Probe(id) => {
                let has_answered_before = self.facts.rules.probes.has_answered_before(id);
                if self.facts.rules.probes.handle_result(now, id, &outcome) {
                    self.note_probe_result(outcome.passed(), has_answered_before);
                }
            }
        }
    }

    /// Takes the answer to [`Agent::poll_listener`]: whether a socket on this machine listens at `addr`.
    pub fn handle_listener(&mut self, now: Instant, addr: SocketAddr, exists: bool) {
        self.before_input(now);
        self.historian().note_listener(now, addr, exists);
        // A check runs early if its socket has appeared or is gone.
        for (position, own) in (0..).zip(&mut self.apps) {
            own.checks.handle_listener(now, addr, exists, EARLY_CHECKS_APART * position);
        }
        self.after_frequent_input(now);
    }

    /// A handler's run ended; `output` is the end of what it printed.
    pub fn handle_exit(&mut self, now: Instant, id: RunId, exit: Exit, output: &[u8]) {
        self.before_input(now);
        // The run is either that of `picored test-handler`, or a real one.
        match self.operator.test.take_if(|test| test.id == id) {
            Some(test) => test.end(now, &exit, output, &mut self.facts.delivery, &mut self.outbox),
            None => self.facts.delivery.handle_exit(now, id, exit, output),
        }
        self.needs_pass = true;
        self.after_frequent_input(now);
    }

    /// Takes the output of the child that asks the name servers (`Action::Audit`). It is empty if the child has failed.
    pub fn handle_audit(&mut self, now: Instant, output: &str) {
        self.before_input(now);
        self.facts.delivery.handle_audit(now, output);
        self.needs_pass = true;
        self.after_frequent_input(now);
    }

    /// Takes the output of `Action::HandOver`, or `None` if the child has failed.
    pub fn handle_hand_over(&mut self, now: Instant, job: HandOverJob, output: Option<&str>) {
        self.before_input(now);
        self.hand_over.handle_end(now, job, output, &mut self.apps);
        // The child that tests the hand-over tests the relay for the renewal of certificates too.
        if let (HandOverJob::Prove, Some(output)) = (job, output) {
            self.renewals.handle_test(output);
            self.web_files.handle_test(ProofMessage(output).wants_updates());
        }
        self.web_files.look_at_peers();
        self.needs_pass = true;
        self.after_frequent_input(now);
    }

    /// Takes the output of `Action::Upkeep`, or why the child has failed.
    pub fn handle_upkeep(&mut self, now: Instant, job: UpkeepJob, result: Result<&str, &str>) {
        self.before_input(now);
        match job {
            UpkeepJob::Locate => {
                if self.address_search.handle_end(now, result, &self.facts, &mut self.outbox) {
                    // If picored cannot restart now, the next look-up finds the same address again.
                    let _ = self.begin_restart(now);
                }
            }
            UpkeepJob::Peers | UpkeepJob::WebFiles => {
                let members = self.facts.membership.members().len();
                self.web_files.handle_end(now, job, result, members, &mut self.hand_over, &mut self.outbox);
            }
            UpkeepJob::Pages => self.home_pages.handle_end(now, result.unwrap_or_default(), &mut self.apps),
            UpkeepJob::Release => {}
        }
        self.needs_pass = true;
        self.after_input(now);
    }
}

/// The machine, the files and the history.
impl Agent {
    /// Takes the addresses of all interfaces. The driver reports them at the start and periodically.
    pub fn handle_interfaces(&mut self, now: Instant, present: &[IpAddr]) {
        self.before_input(now);
        if self.facts.identity.add_new_addresses(present, &self.apps) {
            self.state_file.note_change();
        }
        self.needs_pass |= self.facts.identity.update_presence(present);
        self.after_input(now);
    }

    /// Takes the number of connections that wait at this machine's listening sockets.
    pub fn handle_waiting_connections(&mut self, now: Instant, waiting: u32) {
        self.before_input(now);
        for own in &mut self.apps {
            own.checks.handle_waiting_connections(now, waiting);
        }
        self.drain_checks(now);
        self.after_frequent_input(now);
    }

    /// Takes the output of [`Action::Standby`], or why that has failed.
    pub fn handle_standby_job(&mut self, now: Instant, job: StandbyJob, result: Result<&str, &str>) {
        self.before_input(now);
        self.standby_jobs.handle_end(now, job, result, &self.facts, &mut self.apps, &mut self.outbox);
        self.needs_pass = true;
        self.after_frequent_input(now);
    }

    /// Makes the agent keep a history in `file`. Call it once, right after [`Agent::handle_boot`].
    pub fn keep_history(&mut self, now: Instant, file: &str, booted_at: Instant) {
        self.history.keep(now, &self.facts.identity.node, file, booted_at);
    }

    /// Takes the output of [`Action::History`], or why there is none.
    pub fn handle_history(&mut self, now: Instant, job: HistoryJob, output: Result<&str, String>) {
        self.before_input(now);
        match job {
            HistoryJob::Write => {
                if output.is_err() {
                    // The disk may be full. A write of the state file shows that, and tells the other nodes.
                    self.state_file.test_disk();
                }
                self.historian().end_write(now, output);
            }
            HistoryJob::Answer => {
                if let Some((id, answer)) = self.historian().answer(now, output.unwrap_or_default()) {
                    self.facts.membership.answer_records(now, id, answer.as_bytes());
                }
            }
        }
        self.after_frequent_input(now);
    }

    /// Takes the result of [`Action::WriteKeys`]. A success may carry a warning.
    pub fn handle_keys_written(
        &mut self,
        now: Instant,
        id: QueryId,
        keys: KeyRing,
        result: Result<Option<String>, String>,
    ) {
        self.before_input(now);
        self.key_source.handle_written(now, id, keys, result, &mut self.facts.membership, &mut self.outbox);
        self.after_input(now);
    }

    /// Takes the result of [`Action::Persist`]. The error is shown to the operator.
    pub fn handle_persisted(&mut self, now: Instant, result: Result<(), String>) {
        self.before_input(now);
        // The tag `t.disk` changes when writing begins or ceases to fail.
        self.needs_pass |= result.is_err() != self.state_file.problem().is_some();
        self.state_file.handle_written(now, result, &mut self.outbox);
        self.after_frequent_input(now);
    }

    /// Takes the current error of writing the log, if any.
    pub fn handle_log(&mut self, now: Instant, problem: Option<String>) {
        self.state_file.handle_log(now, problem, &mut self.outbox);
    }
}

/// The control socket and the signals.
impl Agent {
    /// A line from a client of the control socket, without its newline.
    pub fn handle_request(&mut self, now: Instant, client: ClientId, line: &[u8]) {
        self.handle_request_by(now, client, None, line);
    }

    /// Like [`Agent::handle_request`], with the client's uid as the kernel reports it.
    pub fn handle_request_by(&mut self, now: Instant, client: ClientId, uid: Option<u32>, line: &[u8]) {
        self.before_input(now);
        self.answer(now, client, uid, line);
        self.after_input(now);
    }

    /// Forgets a client that has closed its connection, and cancels its pings and joins.
    pub fn handle_client_gone(&mut self, client: ClientId) {
        self.outbox.followers.retain(|&follower| follower != client);
        self.operator.awaiting_exit.retain(|&waiting| waiting != client);
        self.pings.cancel(client, &mut self.facts.membership);
    }

    /// Takes the process's resource usage, for `status`.
    pub fn handle_usage(&mut self, rss_kib: u64, descriptors: u32) {
        self.operator.rss_kib = rss_kib;
        self.operator.descriptors = descriptors;
    }

    /// Exits without leaving the cluster. Waits for running handlers and starts no new ones.
    pub fn stop(&mut self, now: Instant) {
        self.before_input(now);
        self.begin_stop(now);
        self.after_input(now);
    }

    /// Stops like [`Agent::stop`], then starts the running program again. Fails if the agent is already stopping or
    /// leaving, or if the keys in use are not stored.
    pub fn restart(&mut self, now: Instant) -> Result<(), String> {
        self.before_input(now);
        let begun = self.begin_restart(now);
        self.after_input(now);
        begun
    }

    /// Leaves the cluster, then exits.
    pub fn leave(&mut self, now: Instant) {
        self.before_input(now);
        let _ = self.begin_leave(now);
        self.after_input(now);
    }
}

/// The gap between the apps' early checks, so that a web server that has just started does not get them all at once.
const EARLY_CHECKS_APART: Duration = Duration::from_millis(15);

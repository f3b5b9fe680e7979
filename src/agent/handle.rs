//! The methods by which the driver tells the agent what has happened.
//!
//! Most have the same shape: `before_input`, then a call into the part that the input is for, then `after_input`, which
//! runs a pass if `needs_pass` is set. Inputs that can come by the hundred end with `after_frequent_input`, which may put
//! the pass off for a moment. Afterwards the driver calls the methods in `poll.rs`.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use crate::agent::{Agent, AttemptId, ClientId, HandOverJob, UNKNOWN_SOURCE, UpkeepJob};
use crate::check::attempt::{Exit, Outcome};
use crate::control::children::proof::ProofMessage;
use crate::delivery::RunId;
use crate::membership::{ResolveId, SendError, StreamEvent, StreamId, stamp};
use crate::time::Instant;

/// Time.
impl Agent {
    /// Call this when [`Agent::next_deadline`] has come.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.before_input(now);
        let is_due = |deadline: Option<Instant>| deadline.is_some_and(|at| at <= now);
        if is_due(self.membership.next_deadline()) {
            self.membership.handle_timeout(now);
            self.log_bad_input(now, UNKNOWN_SOURCE);
        }
        // The checks. Their actions are passed on to the driver, and their failures are counted for the history of
        // uptime.
        let apps = self.apps.iter_mut().chain(&mut self.removed_apps);
        for own in apps.filter(|own| is_due(own.checks.next_deadline())) {
            own.checks.handle_timeout(now);
        }
        self.drain_checks(now);
        self.sample_failures(now);
        self.expire_overrides(now);
        if self.rest.is_some() {
            let has_probe_timed_out = self.rules.probes.handle_timeout(now);
            self.needs_pass |= has_probe_timed_out;
        }
        self.needs_pass |= is_due(self.next_pass());
        self.update_self_check(now);
        // Log the repeated messages that were held back.
        while let Some(event) = self.log_throttle.poll(now) {
            self.log(&event);
        }
        self.after_frequent_input(now);
    }

    /// Takes the Unix time at `now`. The driver reports it at the start and periodically.
    pub fn handle_wall_clock(&mut self, now: Instant, unix: Duration) {
        // `stamp` rounds a time down for the state file's own timestamp, so that it rarely changes.
        let stamp_before = self.wall.unix(now).map(stamp);
        let is_off_by_a_second = self.wall.unix(now).is_some_and(|known| known.abs_diff(unix).as_secs() > 0);
        // Somebody has set the machine's clock. The history of uptime needs to know when.
        if is_off_by_a_second {
            self.history.clock_set_at = now;
        }
        let has_jumped = self.wall.set(now, unix);
        // The dates in the state file or its own timestamp have changed.
        if has_jumped || stamp_before != Some(stamp(unix)) {
            self.state_file.note_change();
        }
    }

    /// Restarts the counter of gossip's encryption nonces at the random value `start`. Call this after the machine was
    /// suspended. It may have been cloned meanwhile, and two machines must never use the same nonces with one key.
    pub fn renew_nonces(&mut self, start: [u8; 12]) {
        self.membership.renew_nonces(start);
    }
}

/// Gossip: packets, the TCP streams between members, and the look-ups of their host names.
impl Agent {
    /// Takes a gossip packet. It is mutable because it is decrypted in place.
    pub fn handle_packet(&mut self, now: Instant, from: SocketAddr, packet: &mut [u8]) {
        self.before_input(now);
        self.membership.handle_packet(now, from, packet);
        self.log_bad_input(now, from);
        self.after_frequent_input(now);
    }

    /// Reports that a packet could not be sent.
    pub fn handle_send_error(&mut self, now: Instant, to: SocketAddr, error: SendError) {
        self.before_input(now);
        self.membership.handle_send_error(now, to, error);
        self.update_self_check(now);
        self.log_bad_input(now, to);
        self.after_input(now);
    }

    /// Reports an incoming TCP connection. Returns the ID of the new stream, or `None` if it is refused.
    pub fn accept_stream(&mut self, now: Instant, from: SocketAddr) -> Option<StreamId> {
        self.before_input(now);
        let id = self.membership.accept_stream(now, from);
        self.log_bad_input(now, from);
        self.after_frequent_input(now);
        id
    }

    /// Reports an incoming connection that the driver has refused because it has no room for it.
    pub fn refuse_stream(&mut self, now: Instant, from: SocketAddr) {
        self.before_input(now);
        self.membership.refuse_stream(from);
        self.log_bad_input(now, from);
        self.after_input(now);
    }

    /// Reports what has happened on a stream, for example that data has arrived.
    pub fn handle_stream(&mut self, now: Instant, id: StreamId, event: StreamEvent<'_>) {
        self.before_input(now);
        let from = self.membership.stream_peer(id).unwrap_or(UNKNOWN_SOURCE); // before it is closed
        self.membership.handle_stream(now, id, event);
        self.log_bad_input(now, from);
        self.after_frequent_input(now);
    }

    /// Takes the result of looking up a host name. If `addresses` is empty, `error` says why.
    pub fn handle_resolved(&mut self, now: Instant, id: ResolveId, addresses: &[IpAddr], error: &str) {
        self.before_input(now);
        self.membership.handle_resolved(now, id, addresses, error);
        self.needs_pass = true; // the quorum rule may probe these addresses
        self.after_input(now);
    }
}

/// The results of checks, probes, handlers and other children.
impl Agent {
    /// Takes the outcome of an *attempt*: one execution of a check or a probe.
    pub fn handle_attempt(&mut self, now: Instant, id: AttemptId, outcome: Outcome) {
        self.before_input(now);
        if let Some(owner) = self.attempts.end(id) {
            self.attempt_ended(now, owner, outcome);
        }
        self.after_frequent_input(now);
    }

    /// Takes the answer to [`Agent::poll_listener`]: whether a socket on this machine listens at `addr`.
    pub fn handle_listener(&mut self, now: Instant, addr: SocketAddr, exists: bool) {
        self.before_input(now);
        self.note_listener(now, addr, exists);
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
            Some(test) => self.end_test(now, test, &exit, output),
            None => self.delivery.handle_exit(now, id, exit, output),
        }
        self.needs_pass = true;
        self.after_frequent_input(now);
    }

    /// Takes the output of the child that asks the name servers (`Action::Audit`). It is empty if the child has failed.
    pub fn handle_audit(&mut self, now: Instant, output: &str) {
        self.before_input(now);
        self.delivery.handle_audit(now, output);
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
            UpkeepJob::Locate => self.handle_address_search(now, result),
            UpkeepJob::Peers | UpkeepJob::WebFiles => self.handle_web_files(now, job, result),
            UpkeepJob::Release => {}
        }
        self.needs_pass = true;
        self.after_input(now);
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
        self.operator.followers.retain(|&follower| follower != client);
        self.operator.awaiting_exit.retain(|&waiting| waiting != client);
        self.cancel_pings(client);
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

//! The simulator's replacement for the driver's loop. It passes the next deadline or arrival to an agent and performs
//! the agent's actions.

use std::cmp::{Ordering, Reverse};
use std::net::{IpAddr, SocketAddr};

use picored::agent::{Action, AttemptId, UpkeepJob};
use picored::check::attempt::{Exit, Outcome};
use picored::delivery::RunId;
use picored::membership;
use picored::membership::SendError;
use picored::time::Instant;

use crate::engine::invariants;
use crate::engine::net::Segment;
use crate::engine::node::{Input, SOCKET_BUFFER};
use crate::engine::settings::host_of;
use crate::engine::world::World;
use crate::promises;
use crate::{millis, secs};

/// How long a probe of a public address waits.
pub const TRY_TIMEOUT: std::time::Duration = secs(5);

/// A scheduled event.
pub struct Entry {
    pub at: Instant,
    pub sequence: u64,
    pub what: What,
}

pub enum What {
    Packet {
        from: SocketAddr,
        to: SocketAddr,
        bytes: Vec<u8>,
    },
    /// Towards one end of a stream.
    Segment {
        stream: u64,
        towards: usize,
        segment: Segment,
    },
    /// An input for one process. It is dropped if the node has restarted.
    Input {
        node: usize,
        life: u32,
        input: Input,
    },
    /// A connection whose SYN nobody answered is tried again.
    Syn {
        node: usize,
        life: u32,
        id: AttemptId,
        to: SocketAddr,
        times: u32,
    },
    /// A handler that this process started exits.
    Exit {
        node: usize,
        life: u32,
        id: RunId,
        exit: Exit,
    },
    /// The new process of a restart in place starts.
    Start {
        node: usize,
    },
    /// The outage of a home line ends.
    LineBack {
        node: usize,
    },
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}
impl Eq for Entry {}
impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Entry {
    // Reversed, so that the max-heap returns the earliest entry first.
    fn cmp(&self, other: &Self) -> Ordering {
        Reverse((self.at, self.sequence)).cmp(&Reverse((other.at, other.sequence)))
    }
}

impl World {
    pub fn push(&mut self, at: Instant, what: What) {
        self.sequence += 1;
        self.queue.push(Entry { at, sequence: self.sequence, what });
    }

    /// Handles the next arrival or deadline. If there is none before `end`, advances to `end` and returns false.
    pub fn step(&mut self, end: Instant) -> bool {
        let arrival = self.queue.peek().map(|entry| entry.at);
        let timer = self.next_timer();
        // At the same moment arrivals come first, as in the daemon's loop.
        let (at, woken) = match (arrival, timer) {
            (Some(at), Some((wake, _))) if at <= wake => (at, None),
            (_, Some((wake, index))) => (wake, Some(index)),
            (Some(at), None) => (at, None),
            (None, None) => (end, None),
        };
        if at > end || (arrival.is_none() && timer.is_none()) {
            self.now = self.now.max(end);
            return false;
        }
        self.now = self.now.max(at);
        self.steps += 1;
        match woken {
            Some(index) => self.wake(index),
            None => self.arrive(),
        }
        self.check_always();
        if self.now >= self.inspect_at {
            self.inspect_at = self.now + self.inspect_every;
            invariants::inspect(self);
        }
        if self.now >= self.watch.next_look {
            self.note_misbehaviour();
            self.end_orders();
            promises::look(self);
        }
        true
    }

    /// Returns the earliest valid timer. A frozen node's timer is set again when it resumes.
    fn next_timer(&mut self) -> Option<(Instant, usize)> {
        while let Some(&Reverse((at, index))) = self.timers.peek() {
            let node = &self.nodes[index];
            if node.wake == Some(at) && !node.frozen {
                return Some((at, index));
            }
            self.timers.pop();
        }
        None
    }

    fn arm(&mut self, index: usize, at: Option<Instant>) {
        self.nodes[index].wake = at;
        self.timers.extend(at.map(|at| Reverse((at, index))));
    }

    fn wake(&mut self, index: usize) {
        invariants::count_wake(self, index);
        let now = self.now;
        if let Some(agent) = &mut self.nodes[index].agent {
            agent.handle_timeout(now);
            self.drain(index);
        }
    }

    fn arrive(&mut self) {
        let Some(entry) = self.queue.pop() else { return };
        match entry.what {
            What::Packet { from, to, bytes } => {
                let hears = |&node: &usize| self.nodes[node].is_running() && !self.nodes[node].no_uplink;
                if let Some(node) = self.owner(to).filter(hears) {
                    self.deliver(node, Input::Packet { from, bytes });
                }
            }
            What::Segment { stream, towards, segment } => self.segment_arrives(stream, towards, segment),
            What::Syn { node, life, id, to, times } => {
                if self.nodes[node].life == life && self.nodes[node].attempts.contains_key(&id) {
                    self.send_syn(node, id, to, times);
                }
            }
            What::Input { node, life, input } => {
                if self.nodes[node].life == life && self.nodes[node].is_running() {
                    self.deliver(node, input);
                }
            }
            What::Exit { node, life, id, exit } => self.child_ends(node, life, id, exit),
            What::LineBack { node } => {
                self.disturb();
                self.net.set_offline(node, false);
            }
            What::Start { node } => {
                if !self.nodes[node].is_running() && self.nodes[node].powered {
                    self.start_index(node);
                }
            }
        }
    }

    /// Passes the input to the process, or queues it if the process is frozen.
    pub fn deliver(&mut self, index: usize, input: Input) {
        let node = &mut self.nodes[index];
        if !node.frozen {
            self.handle(index, input);
            return;
        }
        let is_packet = |input: &Input| matches!(input, Input::Packet { .. });
        let full = node.inbox.iter().filter(|input| is_packet(input)).count() >= SOCKET_BUFFER;
        if !(full && is_packet(&input)) {
            node.inbox.push(input);
        }
    }

    pub fn thaw_index(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if !node.frozen {
            return;
        }
        node.frozen = false;
        node.suspended = false;
        let (waiting, wake) = (std::mem::take(&mut node.inbox), node.wake);
        self.arm(index, wake);
        self.resume_children(index);
        for input in waiting {
            self.handle(index, input);
        }
    }

    /// One input, then a full drain.
    fn handle(&mut self, index: usize, input: Input) {
        let says = self.nodes[index].says;
        let now = self.now;
        let node = &mut self.nodes[index];
        let Some(agent) = &mut node.agent else { return };
        match input {
            Input::Packet { from, mut bytes } => agent.handle_packet(now, from, &mut bytes),
            Input::Resolved { id, addresses } => agent.handle_resolved(now, id, &addresses, "no such host"),
            Input::Attempt { id, outcome } => {
                if node.attempts.remove(&id).is_some() {
                    agent.handle_attempt(now, id, outcome);
                }
            }
            Input::Exit { id, exit } => agent.handle_exit(now, id, exit, says.as_bytes()),
            Input::Persisted(result) => agent.handle_persisted(now, result),
            Input::HandOver(job, output) => agent.handle_hand_over(now, job, Some(&output)),
            Input::Standby(job, output) => agent.handle_standby_job(now, job, Ok(&output)),
            Input::Upkeep(job, input) => self.end_upkeep(index, job, &input),
            Input::Audit(output) => agent.handle_audit(now, &output),
            Input::History { job, output } => {
                agent.handle_history(now, job, output.as_deref().map_err(Clone::clone))
            }
            Input::Accept { stream, from } => self.accept(index, stream, from),
            Input::Stream { stream, end, segment } => self.stream_event(index, stream, end, segment),
        }
        self.drain(index);
    }

    fn end_upkeep(&mut self, index: usize, job: UpkeepJob, input: &str) {
        let is_fixed = self.settings.listed.is_none() && self.nodes.iter().all(|node| node.line.is_none());
        let result = match job {
            UpkeepJob::Locate => self.locate(index, input),
            UpkeepJob::Pages => Ok(self.compare_pages(index, input)),
            UpkeepJob::Peers | UpkeepJob::Release => {
                Ok(self.nodes[index].update_peers(self.now, is_fixed).as_str().into())
            }
            UpkeepJob::WebFiles => {
                self.nodes[index].update_web_files(self.now).map(|result| result.as_str().into())
            }
        };
        if let Some(agent) = &mut self.nodes[index].agent {
            agent.handle_upkeep(self.now, job, result.as_deref().map_err(String::as_str));
        }
    }

    /// Performs all of the agent's actions. Their results always return through the queue.
    pub fn drain(&mut self, index: usize) {
        let now = self.now;
        let Some(mut agent) = self.nodes[index].agent.take() else { return };
        let mut buffer = std::mem::take(&mut self.buffer);
        let mut actions = 0;
        while let Some(addr) = agent.poll_listener(now) {
            agent.handle_listener(now, addr, self.nodes[index].listens(addr));
        }
        if agent.wants_waiting_connections(now) {
            agent.handle_waiting_connections(now, self.nodes[index].waiting_connections(now));
        }
        loop {
            buffer.clear();
            while let Some(to) = agent.poll_transmit(now, &mut buffer) {
                let node = &self.nodes[index];
                match node.no_uplink || node.no_route.contains(&to) {
                    true => agent.handle_send_error(now, to, SendError::Unreachable),
                    false => self.send_packet(index, to, &buffer),
                }
                buffer.clear();
                actions += 1;
                invariants::check_drain(self, index, actions);
            }
            let Some(action) = agent.poll_action() else { break };
            actions += 1;
            invariants::check_drain(self, index, actions);
            if let Some(trace) = &mut self.trace {
                trace.handle_action(now, index, &action);
            }
            self.perform(index, action);
        }
        if let Some(trace) = &mut self.trace {
            trace.handle_tags(now, index, &self.nodes[index].name, &agent);
        }
        self.buffer = buffer;
        let deadline = agent.next_deadline();
        let lateness = self.nodes[index].lateness;
        let late = self.rng.duration_below(lateness);
        self.arm(index, deadline.map(|at| at.max(now) + late));
        let node = &mut self.nodes[index];
        if node.exited.is_none() {
            node.agent = Some(agent);
            return;
        }
        let (life, restarting) = (node.life, node.restarting);
        node.clear();
        node.restarting = false;
        self.drop_streams(index, life);
        if restarting {
            self.push(now + millis(50), What::Start { node: index });
        }
    }

    fn send_packet(&mut self, index: usize, to: SocketAddr, bytes: &[u8]) {
        invariants::check_packet(self, index, to, bytes);
        let Some(target) = self.owner(to) else { return };
        if target == index && self.nodes[index].lacks_hairpin() {
            return;
        }
        let from = self.nodes[index].source();
        if let Some(overheard) = &mut self.overheard {
            overheard.push((from, to, bytes.to_vec()));
        }
        for at in self.net.datagram(self.now, index, target, bytes.len()).into_iter().flatten() {
            self.push(at, What::Packet { from, to, bytes: bytes.to_vec() });
        }
    }

    fn perform(&mut self, index: usize, action: Action) {
        match action {
            Action::Membership(membership::Action::StreamOpen { id, to }) => self.open_stream(index, id, to),
            Action::Membership(membership::Action::StreamSend { id, bytes }) => {
                self.send_on_stream(index, id, bytes)
            }
            Action::Membership(membership::Action::StreamClose { id }) => {
                if let Some((stream, end)) = self.net.find(index, self.nodes[index].life, id) {
                    self.close_stream(stream, end, "");
                }
            }
            Action::Membership(membership::Action::Resolve { id, host }) => {
                let known = self.nodes.iter().filter(|node| node.name == *host);
                let mut addresses: Vec<IpAddr> = known.map(|node| node.addr.ip()).collect();
                let owner = self.settings.hosts.iter().copied().find(|&owner| host_of(owner) == *host);
                addresses.extend(owner.and_then(|owner| self.look_up_line(index, owner)));
                self.later(index, 5, 40, Input::Resolved { id, addresses });
            }
            Action::Attempt { id, target, .. } => self.start_attempt(index, id, &target),
            Action::AttemptAbort { id } => {
                // An aborted connection has no result. The child of a check has one when it exits.
                match self.nodes[index].attempts.get(&id) {
                    Some(attempt) if attempt.is_child && attempt.public.is_none() => {
                        let outcome = Outcome::Fail("killed by signal 15".into());
                        self.later(index, 5, 50, Input::Attempt { id, outcome });
                    }
                    _ => _ = self.nodes[index].attempts.remove(&id),
                }
            }
            Action::AttemptKill { id } => {
                let outcome = Outcome::Fail("killed by signal 9".into());
                self.later(index, 1, 10, Input::Attempt { id, outcome });
            }
            Action::Run { id, run } => self.start_run(index, id, &run),
            Action::Signal { id, signal } => self.signal(index, id, signal),
            Action::Reply { client, line, last } => {
                let reply = self.nodes[index].replies.entry(client).or_default();
                reply.0.push(line);
                reply.1 |= last;
            }
            Action::Log { line, .. } => {
                let now = self.now;
                self.nodes[index].note(now, &line);
            }
            Action::WriteKeys { .. } | Action::Reload { .. } => unreachable!("nobody here asks for it"),
            Action::LogLevel { .. } => {}
            // Like the audit, it draws no random number.
            Action::Upkeep { job: job @ UpkeepJob::Pages, input } => {
                let (life, input) = (self.nodes[index].life, Input::Upkeep(job, input));
                self.push(self.now + millis(200), What::Input { node: index, life, input });
            }
            Action::Upkeep { job, input } => self.later(index, 20, 300, Input::Upkeep(job, input)),
            Action::HandOver { job, input } => self.run_hand_over(index, job, &input),
            Action::Standby { job } => self.start_standby_job(index, job),
            Action::Audit { questions } => self.run_audit(index, &questions),
            Action::History { job, input } => self.run_history_job(index, job, &input),
            Action::Persist { text } => {
                invariants::check_state(self, index, &text);
                let result = self.nodes[index].disk.write(text);
                self.later(index, 0, 2, Input::Persisted(result));
            }
            Action::Restart { .. } => {
                self.nodes[index].exited = Some(0);
                self.nodes[index].restarting = true;
            }
            Action::Exit { code } => self.nodes[index].exited = Some(code),
        }
    }

    /// Schedules an input for the same process, between `from` and `to` milliseconds from now.
    pub fn later(&mut self, node: usize, from: u64, to: u64, input: Input) {
        let delay = millis(from) + self.rng.duration_below(millis(to - from));
        let life = self.nodes[node].life;
        self.push(self.now + delay, What::Input { node, life, input });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BinaryHeap;

    #[test]
    fn the_queue_is_ordered_by_time_and_then_by_insertion() {
        let entry = |at, sequence| Entry {
            at: Instant::from_micros(at),
            sequence,
            what: What::Segment { stream: sequence, towards: 0, segment: Segment::Syn },
        };
        let mut queue: BinaryHeap<Entry> = [entry(5, 1), entry(3, 2), entry(5, 0), entry(3, 3)].into();
        let order: Vec<u64> = std::iter::from_fn(|| queue.pop()).map(|entry| entry.sequence).collect();
        assert_eq!(order, [2, 3, 0, 1]);
    }
}

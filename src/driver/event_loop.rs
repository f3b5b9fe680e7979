//! The daemon's event loop, from its first round to its end.
//!
//! In each round the loop sleeps until a descriptor is ready or a deadline is due. It passes the inputs to the agent one
//! at a time, and performs all resulting actions after each.
//!
//! mio is edge-triggered. Code that stops reading before `WouldBlock` must note that in the [`Backlog`], or register its
//! descriptor again.

use core::net::Ipv6Addr;
use core::time::Duration;
use std::io;

use mio::Events;
use mio::event::Event;

use super::disk::paths::{HISTORY, beside};
use super::os::clock;
use super::os::slots::{self, CONTROL, LISTENER, SIGNALS, UDP};
use super::{Driver, End, Ended, Slot, log, net};
use crate::agent::LogEvent;
use crate::limits::PACKETS_PER_TURN;
use crate::time::{Instant, earliest};

/// Events taken from the kernel in one round of the loop; the rest come in the next.
const EVENTS_PER_ROUND: usize = 64;

/// Which of the listening sockets may have more input waiting. Each round reads those again.
pub(super) struct Backlog {
    /// Gossip packets. While this is set, the loop does not sleep.
    pub datagrams: bool,
    /// Connections to the gossip port.
    pub streams: bool,
    /// Connections to the control socket.
    pub clients: bool,
}

impl Backlog {
    /// Input may have arrived before the loop began.
    pub const AT_START: Self = Self { datagrams: true, streams: true, clients: true };
}

impl Driver {
    /// Runs until the agent says that the process ends.
    pub fn run(mut self) -> Ended {
        self.agent.handle_boot(clock::now(), &clock::boot());
        let history_file = beside(self.state.path(), HISTORY);
        self.agent.keep_history(clock::now(), &history_file.to_string_lossy(), clock::started());

        let how = self.run_loop();
        self.shut_down(how)
    }

    /// Finishes the start-up, and then runs rounds until `end` is set. An error means that polling has failed.
    fn run_loop(&mut self) -> io::Result<End> {
        let mut events = Events::with_capacity(EVENTS_PER_ROUND);
        self.perform_actions(clock::now());
        self.report_interfaces(clock::now());
        log::report_lost_lines();
        // From here on, a child writes the log file, so that a hung disk cannot block the loop.
        log::use_writer();
        self.notify.ready(&self.ready_text());
        self.warn_of_private_address();

        loop {
            if let Some(end) = self.end {
                return Ok(end);
            }
            match self.poll.poll(&mut events, self.sleep_time(clock::now())) {
                Ok(()) => self.run_round(clock::now(), &events),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Runs one round: handles the `events` that polling has returned, the waiting input, and the deadlines that are
    /// due.
    fn run_round(&mut self, now: Instant, events: &Events) {
        self.renew_nonces();
        self.do_housekeeping(now);
        for event in events {
            self.handle_event(now, event);
        }
        self.read_backlog(now);
        self.look_up_listeners(now);
        self.handle_timeouts(now);
        self.slots.release_closed();

        // Feed systemd's watchdog only after a complete round.
        self.notify.handle_timeout(now);
        if self.agent.is_ending() {
            self.notify.stopping();
        }
    }

    /// Tells systemd how the loop has ended, and closes everything except the clients' connections.
    fn shut_down(mut self, mut how: io::Result<End>) -> Ended {
        if let Ok(End::Restart(_)) = how {
            self.end_children();
            // A signal that was already caught would be lost in the restart.
            if self.has_stop_signal() {
                log::info(LogEvent::Stop, &"a stop signal cancelled the restart");
                how = Ok(End::Exit(0));
            }
        }
        match how {
            Ok(End::Restart(_)) => self.notify.reloading(), // the next program says when it is ready
            _ => self.notify.stopping(),
        }
        self.control.remove(&self.trampoline);

        let clients = self.slots.into_values().filter_map(|slot| match slot {
            Slot::Client(client) => Some(client),
            _ => None,
        });
        Ended { how, clients: clients.collect() }
    }

    /// Returns how long the loop may sleep.
    fn sleep_time(&self, now: Instant) -> Option<Duration> {
        if self.backlog.datagrams {
            return Some(Duration::ZERO);
        }
        earliest([self.agent.next_deadline(), self.next_deadline(), self.notify.next_deadline()])
            .map(|at| at.since(now))
    }

    /// The earliest deadline of the connections and children in `slots`.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        earliest(self.slots.iter().map(|(_, slot)| slot.deadline()))
    }

    /// Passes an event to the owner of its token. For a listening socket, it only notes that input is waiting.
    fn handle_event(&mut self, now: Instant, event: &Event) {
        match event.token() {
            UDP => self.backlog.datagrams = true,
            LISTENER => self.backlog.streams = true,
            CONTROL => self.backlog.clients = true,
            SIGNALS => self.handle_signals(now),
            token => {
                // Any other token belongs to a connection or a child in the table `slots`.
                let Some(index) = slots::index(token) else { return };
                match self.slots.get_mut(index) {
                    Some(Slot::Stream(_)) => self.stream_event(now, index),
                    Some(Slot::Attempt(_)) => self.attempt_event(now, index),
                    Some(Slot::Client(_)) => {
                        let hung_up = event.is_write_closed() || event.is_error();
                        self.client_event(now, index, hung_up);
                    }
                    Some(Slot::Child(_)) => self.child_event(index),
                    None => {} // closed earlier in this round
                }
            }
        }
    }

    fn read_backlog(&mut self, now: Instant) {
        if self.backlog.datagrams {
            self.read_datagrams(now);
        }
        if self.backlog.streams {
            self.accept_streams(now);
        }
        if self.backlog.clients {
            self.accept_clients(now);
        }
    }

    /// Passes waiting gossip packets to the agent, at most [`PACKETS_PER_TURN`] in one round.
    fn read_datagrams(&mut self, now: Instant) {
        let mut errors = 0;
        for _ in 0..PACKETS_PER_TURN {
            match self.sockets.udp.recv_from(&mut self.scratch) {
                Ok((n, from)) => {
                    let packet = self.scratch.get_mut(..n).unwrap_or_default();
                    self.agent.handle_packet(now, net::normalise(from), packet);
                    self.perform_actions(now);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.backlog.datagrams = false;
                    return;
                }
                Err(_) => errors += 1, // caused by an earlier datagram
            }
        }
        // The limit was reached, so more packets may be waiting. But if every read has failed, let the loop sleep, or
        // it would spin on this socket. The next datagram raises a new event.
        self.backlog.datagrams = errors < PACKETS_PER_TURN;
    }

    /// Tells the agent whether the ports that it asks about have a listening socket, and how many connections wait to
    /// be accepted, so that it can run a check early.
    fn look_up_listeners(&mut self, now: Instant) {
        while let (Some(listeners), Some(addr)) = (&self.listeners, self.agent.poll_listener(now)) {
            // A check of `localhost` tries 127.0.0.1 and then ::1, so a listener on ::1 counts too. That is done for
            // every loopback address, which is exact enough because the answer only makes a check run early.
            let exists = listeners.exists(addr)
                || (addr.ip().is_loopback() && listeners.exists((Ipv6Addr::LOCALHOST, addr.port()).into()));
            self.agent.handle_listener(now, addr, exists);
            self.perform_actions(now);
        }
        if self.listeners.is_some() && self.agent.wants_waiting_connections(now) {
            let waiting = net::accept_queues::waiting_connections(&mut self.scratch);
            self.agent.handle_waiting_connections(now, waiting);
            self.perform_actions(now);
        }
    }

    /// Handles the deadlines that are due: the agent's, and those of the connections and children.
    pub(super) fn handle_timeouts(&mut self, now: Instant) {
        if self.agent.next_deadline().is_some_and(|at| at <= now) {
            self.agent.handle_timeout(now);
            self.perform_actions(now);
        }
        for index in 0..self.slots.end() {
            match self.slots.get_mut(index) {
                Some(slot) if slot.deadline().is_none_or(|at| at > now) => {}
                // A gossip connection has a deadline only while it is closing.
                Some(Slot::Stream(_)) => drop(self.slots.close(index)),
                Some(Slot::Attempt(_)) => self.attempt_timeout(now, index),
                Some(Slot::Child(_)) => self.child_timeout(now, index),
                _ => {}
            }
        }
    }

    /// Gives the agent a new random start for the nonces with which it encrypts gossip. A virtual machine may have been
    /// cloned while the loop slept, and two clones must not use the same nonces. If the kernel returns no random bytes,
    /// the agent keeps counting from its last nonce.
    fn renew_nonces(&mut self) {
        let mut start = [0; 12];
        if getrandom::fill(&mut start).is_ok() {
            self.agent.renew_nonces(start);
        }
    }

    /// The status that systemd shows for the running daemon.
    pub(super) fn ready_text(&self) -> String {
        format!("serving at {}", self.sockets.local)
    }
}

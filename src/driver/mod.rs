//! The event loop and all I/O. The [`Agent`] makes the decisions.
//!
//! In each turn the loop sleeps until a descriptor is ready or a deadline is due. It passes the inputs to the agent one
//! at a time, and performs all resulting actions after each.
//!
//! mio is edge-triggered. Code that stops reading before `WouldBlock` must remember that, or register the descriptor
//! again.
//!
//! A *turn* is one round of the loop here, not a server's turn for a release. To *drain* is to perform the agent's actions
//! until none is left. Every connection and child occupies a *slot* in one table, and the slot's index gives its mio token.

pub mod blocking;
pub mod children;
pub mod disk;
pub mod log;
pub mod net;
pub mod os;
pub mod parsers;
pub mod program;
mod sources;
pub mod tasks;

use core::net::{IpAddr, Ipv6Addr};
use core::time::Duration;
use std::io;
use std::path::PathBuf;

use mio::event::Event;
use mio::{Events, Poll};
use rustix::process::Signal as UnixSignal;
use signal_hook_mio::v1_0::Signals;

use crate::agent::reload::Reload;
use crate::agent::{Action, Agent, ClientId, LogEvent};
use crate::check::https::Trusted;
use crate::config::Config;
use crate::delivery::Signal;
use crate::limits::{PACKET_IN_MAX, PACKET_OUT_MAX, PACKETS_PER_TURN};
use crate::membership::Action::{Resolve, StreamClose, StreamOpen, StreamSend};
use crate::time::{Instant, earliest};
use children::Child;
use disk::paths::{HISTORY, beside};
use disk::statefile::StateFile;
use log::Level;
use net::listeners::Listeners;
use net::{Sockets, advertise};
use os::clock;
use os::notify::Notify;
use os::slots::{self, CONTROL, LISTENER, SIGNALS, Slots, UDP};
use parsers::Parsers;
use program::Program;
pub use sources::{ConfigFile, Failure, Opened, Poller, Sources};
use tasks::attempts::Attempt;
use tasks::control::{Client, Control};
use tasks::loading::{Loading, ReadRequest};
use tasks::secrets::Preparing;
use tasks::storing::Storing;
use tasks::streams::Stream;

/// How often the agent gets the wall clock. A machine without a clock battery learns the date only after booting, and
/// the state file should not keep a wrong one for long.
const HOUSEKEEPING_INTERVAL: Duration = Duration::from_secs(10);
/// How often the driver looks for changes to its address, the routes, the control socket and the handlers' secrets.
const RESCAN_INTERVAL: Duration = Duration::from_secs(60);
/// How much of the read buffer streams and pipes use. The rest need not become resident.
const READ_SIZE: usize = 8 * 1024;
/// Events taken from the kernel in one turn; the rest come in the next.
const EVENTS_PER_TURN: usize = 64;

/// The function that applies a reloaded configuration. See [`ConfigReader::reload`].
pub type Reloader = Box<dyn FnMut(Config, &Agent) -> Box<Reload>>;

/// What the driver needs to reload the configuration.
pub struct ConfigReader {
    /// Takes the configuration that a child has loaded, applies its log settings, and returns the changes for the agent.
    pub reload: Reloader,
    pub path: PathBuf,
    pub parsers: Parsers,
}

/// The agent and its descriptors.
pub struct Driver {
    agent: Agent,
    poll: Poll,
    signals: Signals,
    sockets: Sockets,
    /// Asks the kernel whether a check's port has a listening socket. `None` if the kernel does not tell.
    listeners: Option<Listeners>,
    control: Control,
    slots: Slots<Slot>,
    /// The program that children are started through.
    trampoline: PathBuf,
    /// The text that identifies this build ([`parsers::build_of`]). It is empty if the program's file could not be
    /// found.
    build: String,
    state: StateFile,
    /// The pending writes of the state file, and the runs that wait for them.
    storing: Storing,
    reader: ConfigReader,
    /// The pending reads of the configuration and writes of the key file.
    loading: Loading,
    /// The runs that wait until their handler's secrets have been read.
    preparing: Preparing,
    /// The certificate chains that earlier HTTPS checks have verified.
    trusted: Trusted,
    /// The buffer for all reads. It holds the largest datagram.
    scratch: Box<[u8]>,
    packet: Vec<u8>,
    /// Whether more datagrams may be waiting.
    udp_ready: bool,
    /// Whether more gossip connections may be waiting. Each turn tries again, but the loop does not wake up for them.
    accept_again: bool,
    /// Whether more clients may be waiting at the control socket.
    accept_clients_again: bool,
    next_client: u32,
    /// TERM or INT has been received.
    stopping: bool,
    last_housekeeping: Instant,
    /// The advertised address, if it was detected and not configured.
    detected_address: Option<IpAddr>,
    /// The address that should replace the advertised one, as [`Driver::watch_address`] last found it.
    next_address: Option<IpAddr>,
    last_rescan: Instant,
    notify: Notify,
    exit: Option<End>,
}

/// A connection or child process in the slot table.
enum Slot {
    Stream(Stream),
    Attempt(Attempt),
    Client(Client),
    Child(Box<Child>),
}

/// How the loop ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The process ends, with this exit code.
    Exit(u8),
    /// The process executes this program. All children have been killed.
    Restart(Program),
}

/// The result of the loop. Only the clients' connections are still open.
pub struct Ended {
    /// How the loop has ended. An error means that polling failed.
    pub how: io::Result<End>,
    /// The control socket's clients. `picored stop` returns when its connection closes, so drop these last.
    pub clients: Vec<Client>,
}

impl Driver {
    pub fn new(sources: Sources, agent: Agent, state: StateFile, reader: ConfigReader) -> Self {
        let Sources { poll, signals, sockets, control, notify, detected_address } = sources;
        let trampoline = children::trampoline();
        Self {
            agent,
            poll,
            signals,
            listeners: Listeners::open(sockets.local),
            sockets,
            control,
            slots: Slots::new(),
            build: parsers::build_of(&trampoline).unwrap_or_default(),
            trampoline,
            state,
            storing: Storing::default(),
            reader,
            loading: Loading::default(),
            preparing: Preparing::default(),
            trusted: Trusted::default(),
            scratch: vec![0; PACKET_IN_MAX].into_boxed_slice(),
            packet: Vec::with_capacity(PACKET_OUT_MAX),
            udp_ready: true,
            accept_again: true,
            accept_clients_again: true,
            next_client: 0,
            stopping: false,
            last_housekeeping: Instant::ZERO,
            detected_address,
            next_address: None,
            last_rescan: clock::now(),
            notify,
            exit: None,
        }
    }

    /// Runs until the agent says that the process ends.
    pub fn run(mut self) -> Ended {
        self.agent.handle_boot(clock::now(), &clock::boot());
        let history_file = beside(self.state.path(), HISTORY);
        self.agent.keep_history(clock::now(), &history_file.to_string_lossy(), clock::started());
        let mut how = self.run_loop();
        if let Ok(End::Restart(_)) = how {
            self.end_children();
            // A signal that was already caught would be lost in the restart.
            if self.has_stop_signal() {
                log::info(LogEvent::Stop, &"a stop signal cancelled the restart");
                how = Ok(End::Exit(0));
            } else {
                self.notify.reloading(); // the next program says when it is ready
            }
        }
        if !matches!(how, Ok(End::Restart(_))) {
            self.notify.stopping();
        }
        self.control.remove(&self.trampoline);
        let clients = self.slots.into_values().filter_map(|slot| match slot {
            Slot::Client(client) => Some(client),
            _ => None,
        });
        Ended { how, clients: clients.collect() }
    }

    fn run_loop(&mut self) -> io::Result<End> {
        let mut events = Events::with_capacity(EVENTS_PER_TURN);
        self.drain(clock::now());
        self.report_interfaces(clock::now());
        log::report_lost_lines();
        log::use_writer();
        self.notify.ready(&self.ready_text());
        self.warn_of_private_address();
        loop {
            if let Some(end) = self.exit {
                return Ok(end);
            }
            match self.poll.poll(&mut events, self.sleep_time(clock::now())) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                other => other?,
            }
            let now = clock::now(); // the whole turn uses this time
            self.renew_nonces();
            self.housekeeping(now);
            for event in &events {
                self.handle_event(now, event);
            }
            self.handle_readiness(now);
            self.look_up_listeners(now);
            self.handle_timeouts(now);
            self.slots.release_closed();
            // Feed the watchdog only after a complete turn.
            self.notify.handle_timeout(now);
            if self.agent.is_ending() {
                self.notify.stopping();
            }
        }
    }

    /// Logs a warning if the detected address is private, although the node probably should advertise a public one.
    fn warn_of_private_address(&self) {
        let Some(address) = self.detected_address else { return };
        let join = self.agent.membership().join_entries().flat_map(|entry| entry.addrs);
        let join: Vec<IpAddr> = join.map(|addr| addr.ip()).collect();
        if let Some(text) = advertise::private_address_warning(address, self.sockets.local, &join) {
            log::event(Level::Warn, LogEvent::Config, &[("path", "advertise")], &text);
        }
    }

    /// Gives the agent a new random start for its nonces, because the machine may have been cloned while the loop
    /// slept. If the kernel returns no random bytes, the agent keeps counting from its last nonce.
    fn renew_nonces(&mut self) {
        let mut start = [0; 12];
        if getrandom::fill(&mut start).is_ok() {
            self.agent.renew_nonces(start);
        }
    }

    fn ready_text(&self) -> String {
        format!("serving at {}", self.sockets.local)
    }

    /// Returns how long the loop may sleep.
    fn sleep_time(&self, now: Instant) -> Option<Duration> {
        if self.udp_ready {
            return Some(Duration::ZERO);
        }
        earliest([self.agent.next_deadline(), self.next_deadline(), self.notify.next_deadline()])
            .map(|at| at.since(now))
    }

    fn handle_event(&mut self, now: Instant, event: &Event) {
        match event.token() {
            UDP => self.udp_ready = true,
            LISTENER => self.accept_again = true,
            CONTROL => self.accept_clients_again = true,
            SIGNALS => self.handle_signals(now),
            token => {
                let Some(index) = slots::index(token) else { return };
                match self.slots.get_mut(index) {
                    Some(Slot::Stream(_)) => self.stream_event(now, index),
                    Some(Slot::Attempt(_)) => self.attempt_event(now, index),
                    Some(Slot::Client(_)) => {
                        let hung_up = event.is_write_closed() || event.is_error();
                        self.client_event(now, index, hung_up);
                    }
                    Some(Slot::Child(_)) => self.child_event(index),
                    None => {} // closed earlier in this turn
                }
            }
        }
    }

    fn handle_readiness(&mut self, now: Instant) {
        if self.udp_ready {
            self.read_udp(now);
        }
        if self.accept_again {
            self.accept_streams(now);
        }
        if self.accept_clients_again {
            self.accept_clients(now);
        }
    }

    fn read_udp(&mut self, now: Instant) {
        let mut errors = 0;
        for _ in 0..PACKETS_PER_TURN {
            match self.sockets.udp.recv_from(&mut self.scratch) {
                Ok((n, from)) => {
                    let packet = self.scratch.get_mut(..n).unwrap_or_default();
                    self.agent.handle_packet(now, net::normalise(from), packet);
                    self.drain(now);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.udp_ready = false;
                    return;
                }
                Err(_) => errors += 1, // caused by an earlier datagram
            }
        }
        // Do not spin on a socket that returns only errors. The next datagram raises a new event.
        self.udp_ready = errors < PACKETS_PER_TURN;
    }

    fn handle_signals(&mut self, now: Instant) {
        let pending: Vec<i32> = self.signals.pending().collect();
        for signal in pending {
            match UnixSignal::from_named_raw(signal) {
                Some(UnixSignal::TERM | UnixSignal::INT) => self.stop(now, signal),
                Some(UnixSignal::CHILD) => {
                    log::handle_child();
                    self.reap(now);
                }
                Some(UnixSignal::HUP) => {
                    self.reload(now, None);
                    self.drain(now);
                }
                _ => {}
            }
        }
    }

    /// Starts a reload. It restores the control socket first, so that HUP repairs the socket even if the configuration
    /// is invalid.
    fn reload(&mut self, now: Instant, client: Option<ClientId>) {
        self.notify.reloading();
        self.restore_control(Level::Warn);
        self.read_config(now, ReadRequest::Reload(client));
    }

    /// Handles TERM or INT. The first signal stops the daemon gracefully, and the second at once.
    fn stop(&mut self, now: Instant, signal: i32) {
        if self.stopping {
            log::event(Level::Warn, LogEvent::Stop, &[("reason", "second-signal")], &"exiting at once");
            self.exit = Some(End::Exit(u8::try_from(128 + signal).unwrap_or(u8::MAX)));
            return;
        }
        self.stopping = true;
        self.agent.stop(now);
        self.drain(now);
    }

    fn has_stop_signal(&mut self) -> bool {
        let ends =
            |signal| matches!(UnixSignal::from_named_raw(signal), Some(UnixSignal::TERM | UnixSignal::INT));
        self.stopping || self.signals.pending().any(ends)
    }

    /// Does the periodic work. It has no deadline of its own, because the probes wake the loop often enough.
    fn housekeeping(&mut self, now: Instant) {
        if now.since(self.last_housekeeping) < HOUSEKEEPING_INTERVAL {
            return;
        }
        self.last_housekeeping = now;
        self.agent.handle_wall_clock(now, clock::unix_now());
        self.report_interfaces(now);
        let is_rescan_due = now.since(self.last_rescan) >= RESCAN_INTERVAL;
        let source_failed = core::mem::take(&mut self.sockets.source_failed);
        // Look for a new address early if sending from the current one has failed, or if a new one awaits its confirmation.
        if is_rescan_due || source_failed || self.next_address.is_some() {
            self.watch_address(now);
        }
        // This decides whether packets may leave from the advertised address. Ask early while they may not, so that they
        // soon do again. Also ask after an error with IPv6, where datagrams from a lost address would be sent without an
        // error.
        if is_rescan_due || self.sockets.looks_spoofed || (source_failed && self.sockets.prefers_ipv6()) {
            self.sockets.check_routes();
        }
        if is_rescan_due {
            self.last_rescan = now;
            self.restore_control(Level::Debug);
            self.watch_secrets(now);
        }
    }

    fn report_interfaces(&mut self, now: Instant) {
        if !self.agent.watches_interfaces() {
            return;
        }

        let present = advertise::interface_addresses();
        if !present.is_empty() {
            self.agent.handle_interfaces(now, &present);
            self.drain(now);
        }
    }

    /// Restarts the daemon if its address has changed. Otherwise it would keep refuting suspicions, and its peers would
    /// consider it alive at the old address.
    fn watch_address(&mut self, now: Instant) {
        let Some(old) = self.detected_address else { return };
        let new = advertise::new_address(old, self.sockets.local, &self.sockets.join);
        let before = core::mem::replace(&mut self.next_address, new);
        // Require the same result twice, because an address may appear briefly while an interface is reconfigured.
        if new.is_some() && before == new {
            self.read_config(now, ReadRequest::Restart);
        }
    }

    /// Restarts the daemon to advertise its new address, unless `check` says that the configuration file is invalid.
    fn restart_for_address(&mut self, now: Instant, check: Result<(), String>) {
        let (Some(old), Some(new)) = (self.detected_address, self.next_address) else { return };
        let fields = [("old", &*old.to_string()), ("new", &*new.to_string())];
        match check.and_then(|()| self.agent.restart(now)) {
            Ok(()) => {
                self.detected_address = None;
                let text = "restarting to advertise the new address";
                log::event(Level::Warn, LogEvent::AddressChanged, &fields, &text);
                self.drain(now);
            }
            // `watch_address` tries again later.
            Err(error) => {
                self.next_address = None;
                let text =
                    format!("still advertising the old address, because picored cannot restart: {error}");
                log::event(Level::Error, LogEvent::AddressChanged, &fields, &text);
            }
        }
    }

    fn look_up_listeners(&mut self, now: Instant) {
        while let (Some(listeners), Some(addr)) = (&self.listeners, self.agent.poll_listener(now)) {
            // `localhost` also means ::1. The answer is only a hint, so every loopback address is treated that way.
            let exists = listeners.exists(addr)
                || (addr.ip().is_loopback() && listeners.exists((Ipv6Addr::LOCALHOST, addr.port()).into()));
            self.agent.handle_listener(now, addr, exists);
            self.drain(now);
        }
    }

    fn handle_timeouts(&mut self, now: Instant) {
        if self.agent.next_deadline().is_some_and(|at| at <= now) {
            self.agent.handle_timeout(now);
            self.drain(now);
        }
        for index in 0..self.slots.end() {
            match self.slots.get_mut(index) {
                Some(slot) if deadline(slot).is_none_or(|at| at > now) => {}
                Some(Slot::Stream(_)) => drop(self.slots.close(index)),
                Some(Slot::Attempt(_)) => self.attempt_timeout(now, index),
                Some(Slot::Child(_)) => self.child_timeout(now, index),
                _ => {}
            }
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        earliest(self.slots.iter().map(|(_, slot)| deadline(slot)))
    }

    /// Sends the agent's packets and performs its actions until none is left.
    fn drain(&mut self, now: Instant) {
        loop {
            self.packet.clear();
            while let Some(to) = self.agent.poll_transmit(now, &mut self.packet) {
                if let Err(error) = self.sockets.send(&self.packet, to)
                    && let Some(error) = net::send_error(&error)
                {
                    self.agent.handle_send_error(now, to, error);
                }
                self.packet.clear();
            }
            let Some(action) = self.agent.poll_action() else { return };
            self.perform(now, action);
        }
    }

    fn perform(&mut self, now: Instant, action: Action) {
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
            Action::Audit { questions } => self.start_audit(now, questions),
            Action::HandOver { job, input } => self.start_hand_over(now, job, input),
            Action::Standby { job } => self.start_standby_job(now, job),
            Action::History { job, input } => self.start_history(now, job, input),
            Action::Restart { by_operator: true } => self.end(now, End::Restart(Program::OnDisk)),
            Action::Restart { by_operator: false } => self.end(now, End::Restart(Program::Running)),
            Action::Exit { code } => self.end(now, End::Exit(code)),
        }
    }

    fn end(&mut self, now: Instant, end: End) {
        self.finish_storing(now);
        self.finish_history(now);
        self.exit = Some(end);
    }
}

/// The part of the buffer that is for streams and pipes.
fn read_buffer(scratch: &mut [u8]) -> &mut [u8] {
    let size = scratch.len().min(READ_SIZE);
    scratch.get_mut(..size).unwrap_or_default()
}

/// The deadline of a closing stream, an attempt or a child.
fn deadline(slot: &Slot) -> Option<Instant> {
    match slot {
        Slot::Stream(stream) => stream.deadline(),
        Slot::Attempt(attempt) => attempt.rest_until,
        Slot::Child(child) => child.deadline,
        _ => None,
    }
}

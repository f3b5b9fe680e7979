//! The event loop and all I/O of the daemon. The [`Agent`] makes the decisions, and the [`Driver`] carries them out.
//!
//! `daemon.rs` opens the [`Sources`] of events, creates the driver and calls [`Driver::run`]. This file has the driver's
//! data. Its methods are in these files:
//!
//! - `event_loop` waits for inputs and passes them to the agent, and `actions` performs what the agent asks for.
//! - `signals`, `housekeeping` and `address_change` handle Unix signals, periodic work and a new IP address.
//! - [`tasks`] serves the connections and child processes that are in progress.
//!
//! The other modules wrap the operating system, and the command-line tools use them too. `README.md` lists them.

mod actions;
mod address_change;
pub mod blocking;
pub mod children;
pub mod disk;
mod event_loop;
mod housekeeping;
pub mod log;
pub mod net;
pub mod os;
pub mod parsers;
pub mod program;
mod signals;
mod sources;
pub mod tasks;

use std::io;
use std::path::PathBuf;

use mio::Poll;
use signal_hook_mio::v1_0::Signals;

use crate::agent::reload::Reload;
use crate::agent::{Agent, ClientId};
use crate::check::https::Trusted;
use crate::config::Config;
use crate::limits::{PACKET_IN_MAX, PACKET_OUT_MAX};
use crate::time::Instant;
use address_change::AddressWatch;
use children::Child;
use disk::statefile::StateFile;
use event_loop::Backlog;
use housekeeping::Housekeeping;
use net::Sockets;
use net::listeners::Listeners;
use os::clock;
use os::notify::Notify;
use os::slots::Slots;
use parsers::Parsers;
use program::Program;
pub use sources::{ConfigFile, Failure, Opened, Poller, Sources};
use tasks::attempts::Attempt;
use tasks::control::{Client, ControlSocket};
use tasks::loading::Loading;
use tasks::secrets::Preparing;
use tasks::storing::Storing;
use tasks::streams::Stream;

/// How many bytes of the read buffer are used for TCP connections and pipes. Only a large datagram touches the rest,
/// which otherwise takes no memory.
const READ_SIZE: usize = 8 * 1024;

/// The agent, and everything that connects it to the operating system.
pub struct Driver {
    agent: Agent,

    // Where inputs come from.
    poll: Poll,
    signals: Signals,
    sockets: Sockets,
    control: ControlSocket,
    /// All open connections and running children. An entry's index gives its mio token.
    slots: Slots<Slot>,
    /// Which listening sockets may have input that is not read yet.
    backlog: Backlog,
    /// Asks the kernel whether a check's port has a listening socket. `None` if the kernel does not tell.
    listeners: Option<Listeners>,

    // What the children need, and the work that waits for them.
    /// The path of this program. Every child starts as this program, and may then execute a check or a handler.
    trampoline: PathBuf,
    /// The text that identifies this build ([`parsers::build_of`]). Empty if the program's file could not be found.
    build: String,
    state: StateFile,
    /// The pending writes of the state file, and the handler runs that wait for them.
    storing: Storing,
    reader: ConfigReader,
    /// The pending reads of the configuration and writes of the key file.
    loading: Loading,
    /// The runs that wait until their handler's secrets have been read.
    preparing: Preparing,
    /// The certificate chains that earlier HTTPS checks have verified.
    trusted: Trusted,

    /// The buffer for all reads. It has room for the largest datagram.
    scratch: Box<[u8]>,
    /// The buffer for outgoing datagrams.
    packet: Vec<u8>,
    /// The id of the newest client of the control socket.
    last_client_id: ClientId,
    housekeeping: Housekeeping,
    address: AddressWatch,
    /// The messages to systemd.
    notify: Notify,
    /// Whether TERM or INT has been received. The loop goes on until the agent has shut down.
    got_stop_signal: bool,
    /// Set when the loop is to end after its current round.
    end: Option<End>,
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
            backlog: Backlog::AT_START,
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
            last_client_id: 0,
            housekeeping: Housekeeping::new(clock::now()),
            address: AddressWatch::new(detected_address),
            notify,
            got_stop_signal: false,
            end: None,
        }
    }
}

/// An entry in the driver's table of connections and children.
enum Slot {
    /// A TCP connection for gossip.
    Stream(Stream),
    /// The connection of a running check.
    Attempt(Attempt),
    /// A connection to the control socket.
    Client(Client),
    Child(Box<Child>),
}

impl Slot {
    /// When the driver stops waiting for this connection or child.
    fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Stream(stream) => stream.deadline(),
            // The agent enforces a check's timeout. This deadline only ends the reading of a response whose outcome is
            // already known.
            Self::Attempt(attempt) => attempt.rest_until,
            Self::Client(_) => None,
            Self::Child(child) => child.deadline,
        }
    }
}

/// What the driver needs to reload the configuration.
pub struct ConfigReader {
    /// Takes the configuration that a child has loaded, applies its log settings, and returns the changes for the agent.
    pub reload: Reloader,
    pub path: PathBuf,
    /// The parsers that the daemon runs itself if a child cannot hand over its result.
    pub parsers: Parsers,
}

/// The function that applies a reloaded configuration. See [`ConfigReader::reload`].
pub type Reloader = Box<dyn FnMut(Config, &Agent) -> Box<Reload>>;

/// The result of the loop. Only the clients' connections are still open.
pub struct Ended {
    /// How the loop has ended. An error means that polling failed.
    pub how: io::Result<End>,
    /// The control socket's clients. `picored stop` returns when its connection closes, so drop these last.
    pub clients: Vec<Client>,
}

/// How the loop ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The process ends, with this exit code.
    Exit(u8),
    /// The process executes this program. All children have been killed.
    Restart(Program),
}

/// The part of the buffer that is for streams and pipes.
fn read_buffer(scratch: &mut [u8]) -> &mut [u8] {
    let size = scratch.len().min(READ_SIZE);
    scratch.get_mut(..size).unwrap_or_default()
}

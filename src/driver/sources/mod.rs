//! Opens the event loop's sources of input at start-up: the signals, the control socket and the gossip port.
//!
//! `daemon.rs` calls [`Sources::open`]. Right after a boot, the network may not be up yet. `steps` has the two steps that
//! can fail for that reason, and `network_wait` repeats them while it answers the operator.

mod network_wait;
mod steps;

use core::net::{IpAddr, SocketAddr};
use core::ops::ControlFlow::{Break, Continue};
use std::io;
use std::path::Path;

use mio::{Interest, Poll};
use rustix::process::Signal;
use signal_hook_mio::v1_0::Signals;

use super::disk::files;
use super::net::Sockets;
use super::os::exit;
use super::os::notify::Notify;
use super::os::slots::{CONTROL, LISTENER, SIGNALS, UDP};
use super::parsers::Parsers;
use super::tasks::control::ControlSocket;
use super::{Ended, log};
use crate::agent::LogEvent;
use crate::config::Config;
use crate::membership::Target;
use network_wait::NetworkWait;
use steps::{bind_once, explain_choice, find_advertise};

/// The loop's event sources: the gossip port, the signals and the control socket. All are registered with `poll`.
pub struct Sources {
    pub(super) poll: Poll,
    pub(super) signals: Signals,
    pub(super) sockets: Sockets,
    pub(super) control: ControlSocket,
    pub(super) notify: Notify,
    /// The advertised address, if it was detected and not configured.
    pub(super) detected_address: Option<IpAddr>,
}

/// The result of [`Sources::open`].
pub enum Opened {
    /// The sources are open. The address is the one to advertise.
    Ready(Box<Sources>, SocketAddr),
    /// The operator stopped or restarted the daemon while it waited.
    Ended(Ended),
    /// The start-up must begin again by loading the configuration, because of a reload or a changed host name.
    StartOver(Poller),
}

impl Sources {
    /// Opens the sockets and finds the address to advertise, waiting for the network if necessary. The control socket
    /// comes first, so that the operator can ask what the daemon is waiting for.
    ///
    /// `host_name` is the name that the machine had when `config` was loaded.
    pub fn open(
        poller: Poller,
        config_file: ConfigFile<'_>,
        config: &Config,
        host_name: Option<String>,
        join: &[Target],
    ) -> Result<Opened, Failure> {
        let mut waiting = NetworkWait::new(poller, config_file, Path::new(&*config.control))?;
        // Bind the gossip port. `Break` means that the operator has asked for a stop, a restart or a reload meanwhile.
        let mut sockets = match waiting.wait_for(|| bind_once(&config.bind))? {
            Continue(sockets) => sockets,
            Break(interrupt) => return Ok(waiting.end(interrupt)),
        };

        // Find the address to advertise.
        let local = sockets.local;
        let advertise = match waiting.wait_for(|| Ok(find_advertise(config, local, join)))? {
            Continue(advertise) => advertise,
            Break(interrupt) => return Ok(waiting.end(interrupt)),
        };

        // DHCP often sets the host name together with the address. The node's name defaults to the host name, so the
        // configuration must then be loaded again.
        if files::host_name() != host_name {
            log::info(LogEvent::Restart, &"the host name changed while picored waited for its address");
            return Ok(Opened::StartOver(waiting.poller));
        }

        let mut detected_address = None;
        if config.advertise.is_none() && local.ip().is_unspecified() {
            detected_address = Some(advertise.ip());
            explain_choice(advertise, local);
        }
        sockets.join = join.to_vec();
        sockets.send_from(advertise.ip());

        let NetworkWait { poller: Poller { poll, signals }, control, notify, .. } = waiting;
        let mut sources = Self { poll, signals, sockets, control, notify, detected_address };
        sources.register().map_err(|error| Failure::system("cannot register sockets", &error))?;
        Ok(Opened::Ready(Box::new(sources), advertise))
    }

    fn register(&mut self) -> io::Result<()> {
        let registry = self.poll.registry();
        self.sockets.udp.register(registry, UDP)?;
        registry.register(&mut self.sockets.listener, LISTENER, Interest::READABLE)?;
        // This raises a new event for clients that are already waiting.
        registry.reregister(&mut self.control.listener, CONTROL, Interest::READABLE)
    }
}

/// The epoll instance, with the signals registered. It is kept when the start-up begins again, so that no signal gets
/// lost.
pub struct Poller {
    poll: Poll,
    signals: Signals,
}

impl Poller {
    pub fn new() -> Result<Self, Failure> {
        let poll = Poll::new().map_err(|error| Failure::system("cannot open epoll", &error))?;
        let wanted = [Signal::TERM, Signal::INT, Signal::HUP, Signal::CHILD];
        let failed = |error| Failure::system("cannot catch signals", &error);
        let mut signals = Signals::new(wanted.map(Signal::as_raw)).map_err(failed)?;
        poll.registry().register(&mut signals, SIGNALS, Interest::READABLE).map_err(failed)?;
        Ok(Self { poll, signals })
    }
}

/// The configuration file. While the daemon waits for the network, it accepts a reload or a restart only if this file
/// is valid.
#[derive(Clone, Copy)]
pub struct ConfigFile<'a> {
    pub path: &'a Path,
    pub parsers: Parsers,
}

impl ConfigFile<'_> {
    fn check(self) -> Result<(), String> {
        let checked = self.parsers.load_config(self.path).map(drop).map_err(|failure| failure.text(""));
        checked.inspect_err(|error| log::warn(LogEvent::ReloadFailed, &error))
    }
}

/// The message and exit code of a failed start.
#[derive(Debug, PartialEq, Eq)]
pub struct Failure {
    pub code: u8,
    pub text: String,
}

impl Failure {
    fn system(what: &str, error: &io::Error) -> Self {
        Self { code: exit::SYSTEM, text: format!("{what}: {error}") }
    }
}

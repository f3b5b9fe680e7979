//! Opens the loop's event sources at start-up, and waits for the network if it is not up yet.

use core::net::{IpAddr, SocketAddr};
use core::ops::ControlFlow::{self, Break, Continue};
use core::time::Duration;
use std::io;
use std::path::Path;

use mio::{Events, Interest, Poll};
use rustix::process::Signal;
use signal_hook_mio::v1_0::Signals;

use super::disk::files;
use super::log::{self, Level};
use super::net::{BindError, Sockets, advertise};
use super::os::clock;
use super::os::exit;
use super::os::notify::Notify;
use super::os::slots::{CONTROL, LISTENER, SIGNALS, UDP};
use super::parsers::Parsers;
use super::program::Program;
use super::tasks::control::{Client, Control};
use super::{End, Ended};
use crate::agent::LogEvent;
use crate::config::Config;
use crate::control::{Done, Reloaded, Request, error_line, reply_line};
use crate::limits::CLIENTS_MAX;
use crate::membership::Target;

/// The pause between attempts while the network is coming up.
const RETRY: Duration = Duration::from_secs(5);

/// The loop's event sources: the gossip port, the signals and the control socket. All are registered with `poll`.
pub struct Sources {
    pub(super) poll: Poll,
    pub(super) signals: Signals,
    pub(super) sockets: Sockets,
    pub(super) control: Control,
    pub(super) notify: Notify,
    /// The advertised address, if it was detected and not configured.
    pub(super) detected_address: Option<IpAddr>,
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

/// The poll, with the signals registered. It is kept when the start-up begins again, so that no signal gets lost.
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

/// The file that must be valid before the daemon accepts a reload or a restart during start-up.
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

/// The result of [`Sources::open`].
pub enum Opened {
    /// The sources are open. The address is the one to advertise.
    Ready(Box<Sources>, SocketAddr),
    /// The operator stopped or restarted the daemon while it waited.
    Ended(Ended),
    /// The configuration must be loaded again.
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
        let mut sockets = match waiting.wait_for(|| bind_once(&config.bind))? {
            Continue(sockets) => sockets,
            Break(interrupt) => return Ok(waiting.end(interrupt)),
        };
        let local = sockets.local;
        let advertise = match waiting.wait_for(|| Ok(find_advertise(config, local, join)))? {
            Continue(advertise) => advertise,
            Break(interrupt) => return Ok(waiting.end(interrupt)),
        };
        // DHCP often sets the host name together with the address, and the node's name defaults to it.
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

/// The result of a step of the start-up that needs the network.
enum Readiness<T> {
    Ready(T),
    /// The step failed for this reason, but a later attempt may succeed.
    NotYet(String),
}

/// Makes one attempt to bind the gossip port.
fn bind_once(bind: &[SocketAddr]) -> Result<Readiness<Sockets>, Failure> {
    match Sockets::bind(bind) {
        Ok(sockets) => Ok(Readiness::Ready(sockets)),
        Err(error @ BindError::NotYet(_)) => Ok(Readiness::NotYet(error.to_string())),
        Err(error) => Err(Failure { code: exit::SYSTEM, text: error.to_string() }),
    }
}

/// How long after boot to wait for IPv4 before settling for IPv6. The choice is final, and may end up in DNS.
const IPV4_COMES_WITHIN: Duration = Duration::from_secs(60);

/// Returns the address to advertise, or the reason why there is none yet.
fn find_advertise(config: &Config, local: SocketAddr, join: &[Target]) -> Readiness<SocketAddr> {
    if let Some(addr) = config.advertise {
        return Readiness::Ready(if addr.port() == 0 {
            SocketAddr::new(addr.ip(), local.port())
        } else {
            addr
        });
    }
    let found = advertise::find_advertise(local, join);
    let is_ipv6_only =
        local.ip().is_unspecified() && advertise::default_advertise(local).is_some_and(|at| at.is_ipv6());
    if is_ipv6_only && clock::now().since(clock::started()) < IPV4_COMES_WITHIN {
        let why = "no address to advertise yet: only IPv6 has a default route; waiting for IPv4 until one minute \
             after boot (set \"advertise\" to skip this)";
        return Readiness::NotYet(why.into());
    }
    match found {
        Some(addr) => Readiness::Ready(addr),
        None => Readiness::NotYet(
            "no address to advertise: no default route (yet), and \"advertise\" is not set".into(),
        ),
    }
}

/// Logs why the advertised address is not that of the default route, if they differ.
fn explain_choice(advertise: SocketAddr, local: SocketAddr) {
    if let Some(default) = advertise::default_advertise(local).filter(|default| *default != advertise) {
        let text = format!(
            "advertising this address from \"join\", because the default route's address, {}, is private",
            default.ip()
        );
        log::event(Level::Info, LogEvent::Advertise, &[("addr", &advertise.to_string())], &text);
    }
}

/// Handles signals and the control socket while the daemon waits for the network.
struct NetworkWait<'a> {
    poller: Poller,
    control: Control,
    clients: Vec<Client>,
    /// systemd's watchdog keeps running across a restart, so it must be fed here too.
    notify: Notify,
    config_file: ConfigFile<'a>,
}

/// A request that ends the wait. If several arrive together, the greatest wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Interrupt {
    Reload,
    Restart,
    Stop,
}

impl<'a> NetworkWait<'a> {
    fn new(poller: Poller, config_file: ConfigFile<'a>, socket: &Path) -> Result<Self, Failure> {
        let mut control = Control::bind(socket).map_err(|error| control_failure(socket, &error))?;
        (poller.poll.registry().register(&mut control.listener, CONTROL, Interest::READABLE))
            .map_err(|error| Failure::system("cannot listen", &error))?;
        Ok(Self { poller, control, clients: Vec::new(), notify: Notify::from_env(clock::now()), config_file })
    }

    fn end(mut self, interrupt: Interrupt) -> Opened {
        let how = match interrupt {
            Interrupt::Reload => {
                log::info(LogEvent::Restart, &"the configuration was reloaded during startup");
                return Opened::StartOver(self.poller);
            }
            Interrupt::Restart => {
                log::info(LogEvent::Restart, &"a restart was requested during startup");
                End::Restart(Program::OnDisk)
            }
            Interrupt::Stop => {
                self.notify.stopping();
                End::Exit(0)
            }
        };
        Opened::Ended(Ended { how: Ok(how), clients: self.clients })
    }

    /// Repeats `attempt` until it is ready, fails for good, or the operator interrupts the wait.
    fn wait_for<T>(
        &mut self,
        mut attempt: impl FnMut() -> Result<Readiness<T>, Failure>,
    ) -> Result<ControlFlow<Interrupt, T>, Failure> {
        let mut is_logged = false;
        loop {
            let why = match attempt()? {
                Readiness::Ready(done) => return Ok(Continue(done)),
                Readiness::NotYet(why) => why,
            };
            if !is_logged {
                is_logged = true;
                log::warn(LogEvent::Waiting, &format!("{why}; trying again every {} s", RETRY.as_secs()));
                self.notify.status(&format!("waiting: {why}"));
            }
            if let Some(interrupt) = self.sleep(&why)? {
                return Ok(Break(interrupt));
            }
        }
    }

    /// Sleeps until the next attempt is due or the wait is interrupted.
    fn sleep(&mut self, why: &str) -> Result<Option<Interrupt>, Failure> {
        let until = clock::now() + RETRY;
        let mut events = Events::with_capacity(4);
        loop {
            let now = clock::now();
            self.notify.handle_timeout(now);
            let left = until.since(now);
            if left.is_zero() {
                return Ok(None);
            }
            let left = self.notify.next_deadline().map_or(left, |at| left.min(at.since(now)));
            match self.poller.poll.poll(&mut events, Some(left)) {
                Err(error) if error.kind() != io::ErrorKind::Interrupted => {
                    return Err(Failure::system("cannot wait", &error));
                }
                _ => {}
            }
            self.accept_clients();
            // Signals come last, because a restart would lose one that is still pending.
            let from_clients = self.answer_clients(why);
            let from_signals = self.handle_signals();
            if let Some(interrupt) = from_clients.max(from_signals) {
                return Ok(Some(interrupt));
            }
        }
    }

    fn handle_signals(&mut self) -> Option<Interrupt> {
        let interrupt = |signal| match Signal::from_named_raw(signal)? {
            Signal::TERM | Signal::INT => Some(Interrupt::Stop),
            Signal::HUP if self.config_file.check().is_ok() => Some(Interrupt::Reload),
            _ => None,
        };
        self.poller.signals.pending().filter_map(interrupt).max()
    }

    fn accept_clients(&mut self) {
        while let Ok((socket, _)) = self.control.listener.accept() {
            if self.clients.len() >= CLIENTS_MAX {
                self.clients.remove(0);
            }
            let mut client = Client::new(0, socket);
            if client.register(self.poller.poll.registry(), CONTROL).is_ok() {
                self.clients.push(client);
            }
        }
    }

    fn answer_clients(&mut self, why: &str) -> Option<Interrupt> {
        let mut scratch = [0; 1024];
        let mut interrupt = None;
        self.clients.retain_mut(|client| {
            while let Ok(line) = client.next_line(&mut scratch) {
                let Some(line) = line else { return true };
                let reply = match answer(&line, self.config_file, why) {
                    Ok((wanted, reply)) => {
                        interrupt = interrupt.max(Some(wanted));
                        reply
                    }
                    Err(error) => error_line(&error),
                };
                if client.reply(&reply, false).is_err() {
                    break;
                }
            }
            false
        });
        interrupt
    }
}

/// Accepts `stop`, `restart` and `reload`. Any other request is refused with the reason for the wait.
fn answer(request: &[u8], config_file: ConfigFile<'_>, why: &str) -> Result<(Interrupt, String), String> {
    match Request::parse(request) {
        Ok(Request::Stop) => Ok((Interrupt::Stop, reply_line(&Done { message: "stopping".into() }))),
        Ok(Request::Restart) => {
            config_file.check()?;
            Ok((Interrupt::Restart, reply_line(&Done { message: "restarting".into() })))
        }
        Ok(Request::Reload) => {
            config_file.check()?;
            let changed = vec!["everything (picored was still starting, and starts over)".to_owned()];
            Ok((Interrupt::Reload, reply_line(&Reloaded { changed, ..Reloaded::default() })))
        }
        _ => Err(format!("picored has not started yet: {why}; it tries again every {} s", RETRY.as_secs())),
    }
}

fn control_failure(path: &Path, error: &io::Error) -> Failure {
    let (code, why) = match error.kind() {
        io::ErrorKind::AddrInUse => (exit::ALREADY_RUNNING, "another picored answers there".into()),
        io::ErrorKind::AlreadyExists => (exit::SYSTEM, "the file exists and is not a socket".into()),
        _ => (exit::SYSTEM, error.to_string()),
    };
    Failure { code, text: format!("control socket {}: {why}", path.display()) }
}

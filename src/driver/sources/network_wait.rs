//! A small event loop for the time in which the starting daemon waits for the network.
//!
//! It repeats a step of the start-up every 5 s. In between, it handles signals and the control socket. So `picored status`
//! says what the daemon is waiting for, and `stop`, `restart` and `reload` end the wait.

use core::ops::ControlFlow::{self, Break, Continue};
use core::time::Duration;
use std::io;
use std::path::Path;

use mio::{Events, Interest};
use rustix::process::Signal;

use super::steps::Readiness;
use super::{ConfigFile, Failure, Opened, Poller};
use crate::agent::LogEvent;
use crate::control::{Done, Reloaded, Request, error_line, reply_line};
use crate::driver::os::notify::Notify;
use crate::driver::os::slots::CONTROL;
use crate::driver::os::{clock, exit};
use crate::driver::program::Program;
use crate::driver::tasks::control::{Client, ControlSocket};
use crate::driver::{End, Ended, log};
use crate::limits::CLIENTS_MAX;

/// The pause between attempts while the network is coming up.
const RETRY: Duration = Duration::from_secs(5);

/// Handles signals and the control socket while the daemon waits for the network.
pub(super) struct NetworkWait<'a> {
    pub poller: Poller,
    pub control: ControlSocket,
    clients: Vec<Client>,
    /// The messages to systemd. Its watchdog keeps running across a restart, so it must be pinged during this wait too.
    pub notify: Notify,
    config_file: ConfigFile<'a>,
}

/// A request that ends the wait. If several arrive together, the one that is listed last here wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Interrupt {
    Reload,
    Restart,
    Stop,
}

impl<'a> NetworkWait<'a> {
    /// Binds the control socket at the path `socket`.
    pub fn new(poller: Poller, config_file: ConfigFile<'a>, socket: &Path) -> Result<Self, Failure> {
        let mut control = ControlSocket::bind(socket).map_err(|error| control_failure(socket, &error))?;
        let registered = poller.poll.registry().register(&mut control.listener, CONTROL, Interest::READABLE);
        registered.map_err(|error| Failure::system("cannot listen", &error))?;
        Ok(Self { poller, control, clients: Vec::new(), notify: Notify::from_env(clock::now()), config_file })
    }

    /// Gives up the start, as the operator has asked.
    pub fn end(mut self, interrupt: Interrupt) -> Opened {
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
    pub fn wait_for<T>(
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

    /// Sleeps until the next attempt is due or the wait is interrupted. Clients are told `why` the daemon waits.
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
            // Look at the signals after the clients. If a client has asked for a restart, a stop signal that is still
            // pending would otherwise be lost.
            let from_clients = self.answer_clients(why);
            let from_signals = self.handle_signals();
            if let Some(interrupt) = from_clients.max(from_signals) {
                return Ok(Some(interrupt));
            }
        }
    }

    fn handle_signals(&mut self) -> Option<Interrupt> {
        let mut interrupt = None;
        for signal in self.poller.signals.pending() {
            let wanted = match Signal::from_named_raw(signal) {
                Some(Signal::TERM | Signal::INT) => Interrupt::Stop,
                Some(Signal::HUP) if self.config_file.check().is_ok() => Interrupt::Reload,
                _ => continue,
            };
            interrupt = interrupt.max(Some(wanted));
        }
        interrupt
    }

    /// Accepts the waiting connections. If there are too many clients, the oldest is dropped.
    fn accept_clients(&mut self) {
        while let Ok((socket, _)) = self.control.listener.accept() {
            if self.clients.len() >= CLIENTS_MAX {
                self.clients.remove(0);
            }
            // Only the agent uses a client's id, and there is no agent yet.
            let mut client = Client::new(0, socket);
            if client.register(self.poller.poll.registry(), CONTROL).is_ok() {
                self.clients.push(client);
            }
        }
    }

    /// Answers all waiting requests, and drops the clients whose connections have ended.
    fn answer_clients(&mut self, why: &str) -> Option<Interrupt> {
        let mut scratch = [0; 1024];
        let mut interrupt = None;
        self.clients.retain_mut(|client| {
            loop {
                let line = match client.next_line(&mut scratch) {
                    Ok(Some(line)) => line,
                    Ok(None) => return true,
                    Err(_) => return false,
                };
                let reply = match answer(&line, self.config_file, why) {
                    Ok((wanted, reply)) => {
                        interrupt = interrupt.max(Some(wanted));
                        reply
                    }
                    Err(error) => error_line(&error),
                };
                if client.reply(&reply, /* is_last */ false).is_err() {
                    return false;
                }
            }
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

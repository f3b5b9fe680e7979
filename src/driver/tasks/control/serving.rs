//! Accepts the clients of the control socket, passes their requests to the agent, and sends its replies.
//!
//! The event loop calls these methods. `index` is a client's position in `slots`, the driver's table of connections and
//! children. The agent knows a client only by its id, and is told when the client has gone.

use std::io;

use mio::Interest;
use mio::net::UnixStream;

use super::client::Client;
use super::socket::ControlSocket;
use crate::agent::{ClientId, LogEvent};
use crate::driver::log::{self, Level};
use crate::driver::os::slots::{CONTROL, token};
use crate::driver::os::usage;
use crate::driver::{Driver, Slot, read_buffer};
use crate::limits::CLIENTS_MAX;
use crate::time::Instant;

/// Requests of one client that are handled in one round of the loop.
const REQUESTS_PER_ROUND: usize = 16;

impl Driver {
    /// Accepts the connections that are waiting.
    pub fn accept_clients(&mut self, now: Instant) {
        // Accept at most a full table in one round of the loop. Each further client would only push out an earlier one.
        for _ in 0..CLIENTS_MAX {
            match self.control.listener.accept() {
                Ok((socket, _)) => self.accept_client(now, socket),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => {
                    // `WouldBlock` means that no connection is waiting. Any other error is a lack of descriptors, so
                    // leave the flag set that makes the next round try again.
                    self.backlog.clients = error.kind() != io::ErrorKind::WouldBlock;
                    return;
                }
            }
        }
    }

    fn accept_client(&mut self, now: Instant, socket: UnixStream) {
        self.evict_oldest_if_full(now);
        let Some(index) = self.slots.vacant() else { return };
        self.last_client_id = self.last_client_id.wrapping_add(1);
        let mut client = Client::new(self.last_client_id, socket);
        if client.register(self.poll.registry(), token(index)).is_ok() {
            self.slots.put(index, Slot::Client(client));
        }
    }

    fn evict_oldest_if_full(&mut self, now: Instant) {
        let client_count = self.slots.count(|slot| matches!(slot, Slot::Client(_)));
        if client_count >= CLIENTS_MAX
            && let Some(index) = self.oldest_client()
        {
            self.drop_client(index);
            self.perform_actions(now);
        }
    }

    fn oldest_client(&self) -> Option<usize> {
        // Ids are sequential and may wrap around, so the distance from the newest id gives the age.
        let ages = self.slots.iter().filter_map(|(index, slot)| match slot {
            Slot::Client(client) => Some((self.last_client_id.wrapping_sub(client.id), index)),
            _ => None,
        });
        ages.max().map(|(_age, index)| index)
    }

    /// Sends a client's queued replies and handles its requests. `hung_up` means that the client has closed both
    /// directions. Requests that it sent before are still handled.
    pub fn client_event(&mut self, now: Instant, index: usize, hung_up: bool) {
        if let Some(Slot::Client(client)) = self.slots.get_mut(index) {
            client.hung_up |= hung_up;
        }

        for _ in 0..REQUESTS_PER_ROUND {
            // Look the client up each time, because a reply may have closed it.
            let Some(Slot::Client(client)) = self.slots.get_mut(index) else { return };
            if client.is_gone() || client.flush().is_err() {
                return self.drop_client(index);
            }
            if !client.is_reading() {
                return;
            }
            let (id, uid) = (client.id, client.uid);
            match client.next_line(read_buffer(&mut self.scratch)) {
                Ok(None) => return,
                Ok(Some(line)) => self.pass_request(now, id, uid, &line),
                Err(error) => self.handle_read_error(index, error.kind()),
            }
            self.perform_actions(now);
        }

        // More requests may be waiting. They are handled in the next round.
        if let Some(Slot::Client(client)) = self.slots.get_mut(index) {
            let _ = client.reregister(self.poll.registry(), token(index));
        }
    }

    /// Gives the agent a request. It first updates the facts about this process that `status` shows: the memory, the
    /// descriptors and any error of the log.
    fn pass_request(&mut self, now: Instant, id: ClientId, uid: Option<u32>, line: &[u8]) {
        let (rss_kib, descriptors) = usage::read();
        self.agent.handle_usage(rss_kib, descriptors);
        self.agent.handle_log(now, log::problem());
        self.agent.handle_request_by(now, id, uid, line);
    }

    /// Stops reading from a client. Queued replies are still sent.
    fn handle_read_error(&mut self, index: usize, error: io::ErrorKind) {
        let Some(Slot::Client(client)) = self.slots.get_mut(index) else { return };
        client.stop_reading(error);
        if !client.is_closing() {
            return; // It has only closed its sending side, and gets later replies too.
        }
        // The agent is told either way that the client is gone. `Ok` means that replies are still queued, so the
        // connection stays open until they are sent.
        match client.flush() {
            Ok(()) => self.agent.handle_client_gone(client.id),
            Err(_) => self.drop_client(index),
        }
    }

    /// Sends a reply from the agent, if the client is still connected.
    pub fn reply(&mut self, id: ClientId, line: &str, is_last: bool) {
        let index = self.slots.find(|slot| matches!(slot, Slot::Client(client) if client.id == id));
        let Some(index) = index else { return };
        let Some(Slot::Client(client)) = self.slots.get_mut(index) else { return };
        if client.reply(line, is_last).is_err() {
            self.drop_client(index);
        }
    }

    fn drop_client(&mut self, index: usize) {
        if let Some(Slot::Client(client)) = self.slots.close(index) {
            self.agent.handle_client_gone(client.id);
        }
    }

    /// Recreates the socket if its file was removed, for example by a cleaner of /tmp.
    /// A failure is logged at `level`.
    pub fn restore_control(&mut self, level: Level) {
        if self.control.is_missing()
            && let Err(error) = self.bind_control()
        {
            let text = format!("cannot recreate the control socket: {error}");
            log::event(level, LogEvent::ControlFailed, &[], &text);
        }
    }

    fn bind_control(&mut self) -> io::Result<()> {
        let mut control = ControlSocket::bind(&self.control.path)?;
        self.poll.registry().register(&mut control.listener, CONTROL, Interest::READABLE)?;
        self.control = control;
        self.backlog.clients = true;
        Ok(())
    }
}

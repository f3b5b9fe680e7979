//! The control socket: request lines in, reply lines out.
//!
//! A *client* is one connection, usually from the command line. A request may get several replies, at once or later, and
//! the agent marks the `last` one that the connection gets. A *slot* is an entry in the driver's table of connections and
//! children, and `index` is its position. A *turn* is one round of the event loop here. `drain` performs the actions with
//! which the agent has responded to an input.

use core::time::Duration;
use std::ffi::OsString;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::net::UnixStream as BlockingStream;
use std::path::{Path, PathBuf};

use mio::net::{UnixListener, UnixStream};
use mio::{Interest, Registry, Token};
use rustix::fs::{Mode, statfs};

use crate::agent::{ClientId, LogEvent};
use crate::driver::children::{is_running, store_command};
use crate::driver::log::{self, Level};
use crate::driver::os::nonblocking::{Unsent, read_some};
use crate::driver::os::slots::{CONTROL, READ_WRITE, token};
use crate::driver::os::{clock, usage};
use crate::driver::{Driver, Slot, read_buffer};
use crate::limits::{CLIENT_BACKLOG_MAX, CLIENTS_MAX, REQUEST_MAX};
use crate::time::Instant;

/// `__store socket FILE DEVICE INODE` removes the socket's file.
pub const SOCKET: &str = "socket";
/// How long the daemon waits for the child that removes the socket's file.
const REMOVE_MAX: Duration = Duration::from_secs(1);
/// NFS, SMB (two), FUSE, Ceph and 9P, as statfs(2) numbers them.
const REMOTE_FILE_SYSTEMS: [u32; 6] =
    [0x6969, 0xFF53_4D42, 0xFE53_4D42, 0x6573_5546, 0x00C3_6400, 0x0102_1997];
/// Requests of one client that are handled in one turn.
const REQUESTS_PER_TURN: usize = 16;

/// The listening socket. Dropping it removes its file.
pub struct Control {
    pub listener: UnixListener,
    path: PathBuf,
    /// The socket's file, until it is removed.
    file: Option<FileId>,
    /// The file is on a network file system, where even `stat` may hang.
    is_remote: bool,
}

impl Control {
    /// Binds the socket with mode 600, replacing a stale one. Fails with `AddrInUse` if a daemon listens there.
    pub fn bind(path: &Path) -> io::Result<Self> {
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder)?;
        }
        remove_stale(path)?;
        let before = rustix::process::umask(Mode::from_raw_mode(0o177));
        let listener = UnixListener::bind(path);
        rustix::process::umask(before);
        let is_remote = statfs(path).is_ok_and(|found| REMOTE_FILE_SYSTEMS.contains(&(found.f_type as u32)));
        Ok(Self { listener: listener?, path: path.to_owned(), file: file_id(path), is_remote })
    }

    /// Whether the file is still the one that [`Control::bind`] made.
    fn is_there(&self) -> bool {
        self.file.is_some() && file_id(&self.path) == self.file
    }

    /// Removes the file before the daemon exits. A child does that, because the disk may hang.
    pub fn remove(&mut self, trampoline: &Path) {
        let Some(FileId { device, inode }) = self.file else { return };
        let numbers = [device, inode].map(|number| number.to_string());
        if let Ok(mut child) = store_command(trampoline, SOCKET).arg(&self.path).args(numbers).spawn() {
            self.file = None;
            clock::wait_until(REMOVE_MAX, &mut || !is_running(&mut child));
        }
    }
}

/// Implements [`SOCKET`]. A file that another daemon has created meanwhile stays.
pub fn remove_file(mut args: impl Iterator<Item = OsString>) {
    let path = PathBuf::from(args.next().unwrap_or_default());
    let number = |text: OsString| text.to_str()?.parse().ok();
    let Some(device) = args.next().and_then(number) else { return };
    let Some(inode) = args.next().and_then(number) else { return };
    if file_id(&path) == Some(FileId { device, inode }) {
        let _ = std::fs::remove_file(path);
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        // The path may belong to another daemon by now.
        if self.is_there() {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

/// Tells a file from another one that was later created at the same path.
#[derive(Clone, Copy, PartialEq)]
struct FileId {
    device: u64,
    inode: u64,
}

fn file_id(path: &Path) -> Option<FileId> {
    let metadata = std::fs::symlink_metadata(path).ok()?;
    Some(FileId { device: metadata.dev(), inode: metadata.ino() })
}

/// Connects to a daemon without waiting; reading and writing then block.
///
/// Errors: `WouldBlock` if the socket's backlog is full, which means that the daemon hangs.
pub fn connect(path: &Path) -> io::Result<BlockingStream> {
    let socket = BlockingStream::from(UnixStream::connect(path)?);
    socket.set_nonblocking(false)?;
    Ok(socket)
}

fn remove_stale(path: &Path) -> io::Result<()> {
    match std::fs::symlink_metadata(path) {
        Ok(metadata) if metadata.file_type().is_socket() => {}
        Ok(_) => return Err(io::ErrorKind::AlreadyExists.into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    }
    match connect(path).map_err(|error| error.kind()) {
        Err(io::ErrorKind::ConnectionRefused) => std::fs::remove_file(path),
        Err(io::ErrorKind::NotFound) => Ok(()), // gone meanwhile
        // A daemon that was started as root by mistake may have left this socket.
        Err(io::ErrorKind::PermissionDenied) if !is_listened_at(path) => std::fs::remove_file(path),
        Ok(_) | Err(io::ErrorKind::WouldBlock) => Err(io::ErrorKind::AddrInUse.into()),
        Err(other) => Err(other.into()),
    }
}

/// Looks the socket up in the kernel's list. Without that list, assumes that it is in use.
fn is_listened_at(path: &Path) -> bool {
    let Ok(sockets) = std::fs::read("/proc/net/unix") else { return true };
    let end = format!(" {}", path.display());
    String::from_utf8_lossy(&sockets).lines().any(|line| line.ends_with(&end))
}

/// A connection to the control socket.
pub struct Client {
    pub id: ClientId,
    /// The peer's user id, from the kernel.
    uid: Option<u32>,
    socket: UnixStream,
    request: Vec<u8>,
    unsent: Unsent,
    /// The client has sent a request.
    asked: bool,
    /// The client has closed its sending side, but may still read.
    half_closed: bool,
    /// The client has closed both directions.
    hung_up: bool,
    /// Close the connection once `unsent` is empty.
    last: bool,
}

impl Client {
    pub fn new(id: ClientId, socket: UnixStream) -> Self {
        let uid = rustix::net::sockopt::socket_peercred(&socket).ok().map(|peer| peer.uid.as_raw());
        Self {
            id,
            uid,
            socket,
            request: Vec::new(),
            unsent: Unsent::default(),
            asked: false,
            half_closed: false,
            hung_up: false,
            last: false,
        }
    }

    /// Returns the next complete line. Fails if the client has closed the connection or the line is too long.
    pub fn next_line(&mut self, scratch: &mut [u8]) -> io::Result<Option<Vec<u8>>> {
        loop {
            if let Some(end) = self.request.iter().position(|&byte| byte == b'\n') {
                let rest = self.request.split_off(end + 1);
                let mut line = core::mem::replace(&mut self.request, rest);
                line.pop();
                return Ok(Some(line));
            }
            if self.request.len() >= REQUEST_MAX {
                return Err(io::ErrorKind::InvalidData.into());
            }
            let room = scratch.len().min(REQUEST_MAX - self.request.len());
            match read_some(&mut self.socket, &mut scratch[..room])? {
                None => return Ok(None),
                Some([]) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Some(data) => self.request.extend_from_slice(data),
            }
        }
    }

    pub fn reply(&mut self, line: &str, last: bool) -> io::Result<()> {
        self.unsent.push(&[line.as_bytes(), b"\n"], CLIENT_BACKLOG_MAX)?;
        self.last |= last;
        self.flush()
    }

    /// Writes without blocking. An error means that the connection should be closed.
    fn flush(&mut self) -> io::Result<()> {
        let is_all_sent = self.unsent.write_to(&mut self.socket)?;
        if is_all_sent && self.last { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    pub fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        registry.register(&mut self.socket, token, READ_WRITE)
    }
}

impl Driver {
    /// Recreates the socket if its file was removed, for example by a cleaner of /tmp.
    /// A failure is logged at `level`.
    pub fn restore_control(&mut self, level: Level) {
        if !self.control.is_remote
            && !self.control.is_there()
            && let Err(error) = self.bind_control()
        {
            let text = format!("cannot recreate the control socket: {error}");
            log::event(level, LogEvent::ControlFailed, &[], &text);
        }
    }

    fn bind_control(&mut self) -> io::Result<()> {
        let mut control = Control::bind(&self.control.path)?;
        self.poll.registry().register(&mut control.listener, CONTROL, Interest::READABLE)?;
        self.control = control;
        self.accept_clients_again = true;
        Ok(())
    }

    pub fn accept_clients(&mut self, now: Instant) {
        // More clients in one turn would only evict each other.
        for _ in 0..CLIENTS_MAX {
            match self.control.listener.accept() {
                Ok((socket, _)) => self.accept_client(now, socket),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => {
                    // Any other error means a lack of descriptors; retry in a later turn.
                    self.accept_clients_again = error.kind() != io::ErrorKind::WouldBlock;
                    return;
                }
            }
        }
    }

    fn accept_client(&mut self, now: Instant, socket: UnixStream) {
        self.make_room(now);
        let Some(index) = self.slots.vacant() else { return };
        self.next_client = self.next_client.wrapping_add(1);
        let mut client = Client::new(self.next_client, socket);
        if client.register(self.poll.registry(), token(index)).is_ok() {
            self.slots.put(index, Slot::Client(client));
        }
    }

    /// Evicts the oldest client if there are too many. Ids are sequential and may wrap around.
    fn make_room(&mut self, now: Instant) {
        let next = self.next_client;
        let clients = self.slots.iter().filter_map(|(index, slot)| match slot {
            Slot::Client(client) => Some((next.wrapping_sub(client.id), index)),
            _ => None,
        });
        if self.slots.count(|slot| matches!(slot, Slot::Client(_))) >= CLIENTS_MAX
            && let Some((_age, index)) = clients.max()
        {
            self.drop_client(index);
            self.drain(now);
        }
    }

    /// Handles an event on a client's connection. `hung_up` means that the client has closed both directions. Requests
    /// that it sent before are still handled.
    pub fn client_event(&mut self, now: Instant, index: usize, hung_up: bool) {
        if let Some(Slot::Client(client)) = self.slots.get_mut(index) {
            client.hung_up |= hung_up;
        }
        for _ in 0..REQUESTS_PER_TURN {
            let Some(Slot::Client(client)) = self.slots.get_mut(index) else { return };
            // A client that has hung up is kept until its remaining requests are read. Either flag says that the reading is
            // over.
            let is_gone = client.hung_up && (client.last || client.half_closed);
            if is_gone || client.flush().is_err() {
                return self.drop_client(index);
            }
            if client.last || client.half_closed {
                return; // only replies remain to be sent
            }
            match client.next_line(read_buffer(&mut self.scratch)) {
                Ok(None) => return,
                Ok(Some(line)) => {
                    let (rss_kib, descriptors) = usage::read();
                    client.asked = true;
                    self.agent.handle_usage(rss_kib, descriptors);
                    self.agent.handle_log(now, log::problem());
                    self.agent.handle_request_by(now, client.id, client.uid, &line);
                }
                Err(error) => self.end_client(index, error.kind()),
            }
            self.drain(now);
        }
        let Some(Slot::Client(client)) = self.slots.get_mut(index) else { return };
        // More requests may be waiting. Registering again raises a new event for them in the next turn.
        let _ = self.poll.registry().reregister(&mut client.socket, token(index), READ_WRITE);
    }

    /// Stops reading from a client. Queued replies are still sent. A client that only closed its sending side after a
    /// request also gets the replies that come later.
    fn end_client(&mut self, index: usize, why: io::ErrorKind) {
        let Some(Slot::Client(client)) = self.slots.get_mut(index) else { return };
        let is_end = why == io::ErrorKind::UnexpectedEof;
        if is_end && client.asked && !client.hung_up {
            client.half_closed = true;
            return;
        }
        client.last = true;
        match client.flush() {
            Ok(()) => self.agent.handle_client_gone(client.id),
            Err(_) => self.drop_client(index),
        }
    }

    pub fn reply(&mut self, id: ClientId, line: &str, last: bool) {
        let wanted = |slot: &Slot| matches!(slot, Slot::Client(client) if client.id == id);
        let Some(index) = self.slots.find(wanted) else { return };
        let Some(Slot::Client(client)) = self.slots.get_mut(index) else { return };
        if client.reply(line, last).is_err() {
            self.drop_client(index);
        }
    }

    fn drop_client(&mut self, index: usize) {
        if let Some(Slot::Client(client)) = self.slots.close(index) {
            self.agent.handle_client_gone(client.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use rustix::net::{AddressFamily, SocketAddrUnix, SocketType};

    use super::*;
    use std::io::Write;
    use std::os::unix::fs::PermissionsExt;

    fn path(name: &str) -> PathBuf {
        std::env::temp_dir().join(format!("picored-ctl-{}-{name}", std::process::id())).join("sock")
    }

    #[test]
    fn a_stale_socket_is_replaced_and_a_live_one_is_not() {
        let path = path("stale");
        let stale = {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::os::unix::net::UnixListener::bind(&path).unwrap()
        };
        drop(stale); // the file stays, nobody listens
        let live = Control::bind(&path).unwrap();
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(Control::bind(&path).err().unwrap().kind(), io::ErrorKind::AddrInUse);
        drop(live);
        assert!(!path.exists());
        std::fs::write(&path, "precious").unwrap();
        assert_eq!(Control::bind(&path).err().unwrap().kind(), io::ErrorKind::AlreadyExists);
        let _ = std::fs::remove_dir_all(path.parent().unwrap());
    }

    #[test]
    fn another_daemons_socket_is_not_removed() {
        let path = path("others");
        let first = Control::bind(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        assert!(!first.is_there());
        let second = Control::bind(&path).unwrap();
        drop(first);
        assert!(second.is_there() && connect(&path).is_ok());
        drop(second);
        let _ = std::fs::remove_dir_all(path.parent().unwrap());
    }

    #[test]
    fn connecting_to_a_hung_daemon_does_not_block() {
        let path = path("hangs");
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        let family = AddressFamily::UNIX;
        let listener = rustix::net::socket(family, SocketType::STREAM, None).unwrap();
        rustix::net::bind(&listener, &SocketAddrUnix::new(&path).unwrap()).unwrap();
        rustix::net::listen(&listener, 1).unwrap();
        let waiting: Vec<_> = (0..8).map(|_| connect(&path)).collect();
        let last = waiting.last().unwrap().as_ref().map_err(io::Error::kind).err();
        assert_eq!(last, Some(io::ErrorKind::WouldBlock));
        assert_eq!(Control::bind(&path).err().unwrap().kind(), io::ErrorKind::AddrInUse);
        let _ = std::fs::remove_dir_all(path.parent().unwrap());
    }

    #[test]
    fn requests_are_lines_of_limited_length() {
        let (ours, mut theirs) = UnixStream::pair().unwrap();
        let mut client = Client::new(1, ours);
        let mut scratch = [0; 65_536];
        theirs.write_all(b"one\ntw").unwrap();
        assert_eq!(client.next_line(&mut scratch).unwrap(), Some(b"one".to_vec()));
        assert_eq!(client.next_line(&mut scratch).unwrap(), None);
        theirs.write_all(b"o\n").unwrap();
        assert_eq!(client.next_line(&mut scratch).unwrap(), Some(b"two".to_vec()));
        theirs.write_all(&[b'x'; REQUEST_MAX]).unwrap();
        assert_eq!(client.next_line(&mut scratch).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn a_client_that_does_not_read_is_dropped_at_the_limit() {
        let (ours, _theirs) = UnixStream::pair().unwrap();
        let mut client = Client::new(1, ours);
        let line = "x".repeat(64 * 1024);
        let replies = (0..100).take_while(|_| client.reply(&line, false).is_ok()).count();
        assert!((16..40).contains(&replies), "{replies}");
    }
}

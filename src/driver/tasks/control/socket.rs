//! The listening control socket, and its file.
//!
//! The file outlives a daemon that is killed, and another daemon may have created a new one at the same path. So the
//! daemon replaces a file only if nobody listens there, and removes a file only if it has created that very file.

use core::time::Duration;
use std::ffi::OsString;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::net::UnixStream as BlockingStream;
use std::path::{Path, PathBuf};

use mio::net::{UnixListener, UnixStream};
use rustix::fs::{Mode, statfs};

use crate::driver::children::{is_running, store_command};
use crate::driver::os::clock;

/// The subcommand of the child that removes the socket's file: `picored __store socket FILE DEVICE INODE`.
pub const SOCKET: &str = "socket";
/// How long the daemon waits for the child that removes the socket's file.
const REMOVE_MAX: Duration = Duration::from_secs(1);
/// The `f_type` that statfs(2) reports for network file systems: NFS, CIFS, SMB2, FUSE, Ceph and 9P.
const REMOTE_FILE_SYSTEMS: [u32; 6] =
    [0x6969, 0xFF53_4D42, 0xFE53_4D42, 0x6573_5546, 0x00C3_6400, 0x0102_1997];

/// The listening socket. Dropping it removes its file.
pub struct ControlSocket {
    pub listener: UnixListener,
    pub(super) path: PathBuf,
    /// The socket's file, until it is removed.
    file: Option<FileId>,
    /// The file is on a network file system, where even `stat` may hang.
    is_remote: bool,
}

impl ControlSocket {
    /// Binds the socket with mode 600, replacing a stale one. Fails with `AddrInUse` if a daemon listens there.
    pub fn bind(path: &Path) -> io::Result<Self> {
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder)?;
        }
        remove_stale(path)?;
        let old_umask = rustix::process::umask(Mode::from_raw_mode(0o177));
        let listener = UnixListener::bind(path);
        rustix::process::umask(old_umask);
        let is_remote = statfs(path).is_ok_and(|found| REMOTE_FILE_SYSTEMS.contains(&(found.f_type as u32)));
        Ok(Self { listener: listener?, path: path.to_owned(), file: file_id(path), is_remote })
    }

    /// Whether the file was removed or replaced. On a network file system this is always false, because looking could
    /// hang.
    pub(super) fn is_missing(&self) -> bool {
        !self.is_remote && !self.is_there()
    }

    /// Whether the file is still the one that [`ControlSocket::bind`] made.
    fn is_there(&self) -> bool {
        self.file.is_some() && file_id(&self.path) == self.file
    }

    /// Removes the file before the daemon exits. A child does that, because the disk may hang. `trampoline` is the path
    /// of this program.
    pub fn remove(&mut self, trampoline: &Path) {
        let Some(FileId { device, inode }) = self.file else { return };
        let numbers = [device, inode].map(|number| number.to_string());
        if let Ok(mut child) = store_command(trampoline, SOCKET).arg(&self.path).args(numbers).spawn() {
            self.file = None;
            clock::wait_until(REMOVE_MAX, &mut || !is_running(&mut child));
        }
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        // The path may belong to another daemon by now.
        if self.is_there() {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

/// Does the child's work for [`ControlSocket::remove`]. A file that another daemon has created meanwhile stays.
pub fn remove_file(mut args: impl Iterator<Item = OsString>) {
    let path = PathBuf::from(args.next().unwrap_or_default());
    let number = |text: OsString| text.to_str()?.parse().ok();
    let Some(device) = args.next().and_then(number) else { return };
    let Some(inode) = args.next().and_then(number) else { return };
    if file_id(&path) == Some(FileId { device, inode }) {
        let _ = std::fs::remove_file(path);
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

/// Connects to a daemon's control socket. Connecting never blocks, but reads and writes on the returned stream do.
///
/// It fails with `WouldBlock` if the socket's backlog is full, which means that the daemon hangs.
pub fn connect(path: &Path) -> io::Result<BlockingStream> {
    let socket = BlockingStream::from(UnixStream::connect(path)?);
    socket.set_nonblocking(false)?;
    Ok(socket)
}

/// Removes a socket file at which nobody listens. Fails if somebody does, or if the file is not a socket.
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
        // A daemon that was started as root by mistake may have left a socket to which this user cannot connect.
        Err(io::ErrorKind::PermissionDenied) if !is_listened_at(path) => std::fs::remove_file(path),
        Ok(_) | Err(io::ErrorKind::WouldBlock) => Err(io::ErrorKind::AddrInUse.into()),
        Err(other) => Err(other.into()),
    }
}

/// Whether the kernel's list of Unix sockets has one at `path`. If that list cannot be read, it assumes so.
fn is_listened_at(path: &Path) -> bool {
    let Ok(sockets) = std::fs::read("/proc/net/unix") else { return true };
    let end = format!(" {}", path.display());
    String::from_utf8_lossy(&sockets).lines().any(|line| line.ends_with(&end))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use rustix::net::{AddressFamily, SocketAddrUnix, SocketType};

    use super::*;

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
        let live = ControlSocket::bind(&path).unwrap();
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(ControlSocket::bind(&path).err().unwrap().kind(), io::ErrorKind::AddrInUse);
        drop(live);
        assert!(!path.exists());
        std::fs::write(&path, "precious").unwrap();
        assert_eq!(ControlSocket::bind(&path).err().unwrap().kind(), io::ErrorKind::AlreadyExists);
        let _ = std::fs::remove_dir_all(path.parent().unwrap());
    }

    #[test]
    fn another_daemons_socket_is_not_removed() {
        let path = path("others");
        let first = ControlSocket::bind(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        assert!(!first.is_there());
        let second = ControlSocket::bind(&path).unwrap();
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
        assert_eq!(ControlSocket::bind(&path).err().unwrap().kind(), io::ErrorKind::AddrInUse);
        let _ = std::fs::remove_dir_all(path.parent().unwrap());
    }
}

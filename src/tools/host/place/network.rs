//! A network namespace: the host's, or that of a container.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::AsFd;
use std::path::Path;
use std::thread;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::sockets::{self, Socket};
use super::{is_same, link_to};

const OWN: &str = "/proc/self/ns/net";

/// An open namespace. It stays usable when its processes end.
pub struct Network(File);

impl Network {
    /// The namespace of this process.
    pub fn own() -> io::Result<Self> {
        Self::at(OWN.as_ref())
    }

    /// Opens the namespace at `path`, which is a process's `ns/net`.
    pub fn at(path: &Path) -> io::Result<Self> {
        File::open(path).map(Self)
    }

    /// Runs `work` in this network, in a short-lived thread. A socket that it opens stays in this network.
    pub fn enter<T: Send>(&self, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        // Entering a namespace needs a privilege even if the process is in it already, so that case is skipped.
        if is_same(&self.0, OWN.as_ref()) {
            return work();
        }

        thread::scope(|scope| {
            let worker = thread::Builder::new().spawn_scoped(scope, || {
                move_into_link_name_space(self.0.as_fd(), Some(LinkNameSpaceType::Network))?;
                work()
            });
            worker?.join().map_err(|_| ErrorKind::Other)?
        })
    }

    /// The IPv4 and IPv6 sockets of a protocol, such as `udp`.
    pub fn sockets(&self, protocol: &str) -> io::Result<Vec<Socket>> {
        self.enter(|| {
            let table = format!("/proc/thread-self/net/{protocol}");
            let mut found = Vec::from_iter(sockets::read(table.as_ref())?);

            match sockets::read(format!("{table}6").as_ref()) {
                Ok(more) => found.extend(more),
                Err(error) if error.kind() == ErrorKind::NotFound => {} // The kernel has no IPv6.
                Err(error) => return Err(error),
            }
            Ok(found)
        })
    }
}

impl PartialEq for Network {
    fn eq(&self, other: &Self) -> bool {
        is_same(&self.0, &link_to(&other.0))
    }
}

//! A running process, as `/proc` shows it. Most of that needs root.

use core::net::SocketAddr;
use core::time::Duration;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::net::TcpStream;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, kill_process};

use super::Place;
use super::network::Network;

/// How much of a program's file [`Process::find_in_program`] searches.
const PROGRAM_BYTES_MAX: u64 = 1 << 30;
/// The most bytes after a delimiter that [`Process::find_in_program`] looks at.
const PIECE_BYTES_MAX: u64 = 200;

#[derive(Clone, PartialEq)]
pub struct Process {
    pid: i32,
    parent: i32,
    /// The first 15 bytes of its program's name.
    pub name: String,
}

impl Process {
    /// All processes, except zombies.
    pub fn all() -> Vec<Self> {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(|entry| Self::with_pid(entry.file_name().to_str()?.parse().ok()?)).collect()
    }

    pub fn with_pid(pid: i32) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The line is `PID (NAME) STATE PARENT …`, and the name may itself contain parentheses.
        let (name, rest) = stat.split_once('(')?.1.rsplit_once(") ")?;
        let mut fields = rest.split(' ');
        let is_zombie = fields.next()? == "Z";
        if is_zombie {
            return None;
        }
        Some(Self { pid, parent: fields.next()?.parse().ok()?, name: name.into() })
    }

    /// The path of an entry in this process's folder in `/proc`.
    pub fn path(&self, entry: &str) -> PathBuf {
        format!("/proc/{}/{entry}", self.pid).into()
    }

    /// Whether the process runs on the host or in a container.
    pub fn place(&self) -> io::Result<Place> {
        Place::at(&self.path("root"))
    }

    /// The master process if this is one of its workers, or else this process. A worker has the same name as its
    /// parent.
    pub fn master(self) -> Self {
        Self::with_pid(self.parent).filter(|parent| parent.name == self.name).unwrap_or(self)
    }

    pub fn children(&self) -> Vec<Self> {
        Self::all().into_iter().filter(|other| other.parent == self.pid).collect()
    }

    /// Whether the process's /proc is mounted with `hidepid`, as it is under systemd's `ProtectProc`.
    pub fn has_restricted_proc(&self) -> bool {
        let mounts = fs::read_to_string(self.path("mounts")).unwrap_or_default();
        // proc_pid_mounts(5): the device, the mount point, the type, and the options.
        let mut rows = mounts.lines().map(|mount| Vec::from_iter(mount.split(' ')));
        rows.any(|row| matches!(row[..], [_, "/proc", _, options, ..] if options.contains("hidepid=")))
    }

    /// The command line, beginning with the program's name.
    pub fn arguments(&self) -> Vec<String> {
        self.list("cmdline")
    }

    /// The environment, as `NAME=VALUE` strings.
    pub fn variables(&self) -> Vec<String> {
        self.list("environ")
    }

    pub fn variable(&self, name: &str) -> Option<String> {
        self.variables().iter().find_map(|one| Some(one.strip_prefix(name)?.strip_prefix('=')?.into()))
    }

    /// Reads an entry in `/proc` whose strings each end with a NUL.
    fn list(&self, entry: &str) -> Vec<String> {
        let bytes = fs::read(self.path(entry)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).split_terminator('\0').map(String::from).collect()
    }

    /// Resolves a path against the process's working directory. The result starts at the process's own root.
    pub fn absolute(&self, path: &str) -> PathBuf {
        let [root, folder] = ["root", "cwd"].map(|entry| fs::read_link(self.path(entry)).unwrap_or_default());
        Path::new("/").join(folder.strip_prefix(root).unwrap_or(&folder)).join(path)
    }

    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_raw(self.pid).ok_or(io::ErrorKind::NotFound)?, signal)?)
    }

    pub fn network(&self) -> io::Result<Network> {
        Network::at(&self.path("ns/net"))
    }

    /// Connects from this process's network.
    pub fn connect(&self, addr: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
        self.network()?.enter(|| TcpStream::connect_timeout(&addr, timeout))
    }

    /// Searches the process's executable file for a text, such as the version that was compiled in.
    ///
    /// The file is split at each `delimiter`. This finds the first piece that begins with `start`, and returns the rest
    /// of that piece, including its closing delimiter.
    pub fn find_in_program(&self, delimiter: u8, start: &str) -> Option<String> {
        let mut program = BufReader::new(File::open(self.path("exe")).ok()?.take(PROGRAM_BYTES_MAX));
        let mut piece = Vec::new();

        while program.by_ref().take(PIECE_BYTES_MAX).read_until(delimiter, &mut piece).ok()? > 0 {
            if let Some(rest) = piece.strip_prefix(start.as_bytes()) {
                return Some(String::from_utf8_lossy(rest).into());
            }
            // The piece was too long to be read whole, so skip the rest of it.
            if piece.last() != Some(&delimiter) {
                program.skip_until(delimiter).ok()?;
            }
            piece.clear();
        }
        None
    }
}

/// The value of `--name VALUE` or `--name=VALUE`, in any letter case.
pub fn option<'a>(arguments: &'a [String], name: &str) -> Option<&'a str> {
    arguments.iter().enumerate().find_map(|(position, word)| match word.split_once('=') {
        Some((start, value)) if start.eq_ignore_ascii_case(name) => Some(value),
        _ if word.eq_ignore_ascii_case(name) => arguments.get(position + 1).map(String::as_str),
        _ => None,
    })
}

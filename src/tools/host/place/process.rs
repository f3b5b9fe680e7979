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
    pub fn all() -> Vec<Self> {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(|entry| Self::with_pid(entry.file_name().to_str()?.parse().ok()?)).collect()
    }

    fn with_pid(pid: i32) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let (name, rest) = stat.split_once('(')?.1.rsplit_once(") ")?;
        let mut fields = rest.split(' ');
        let is_zombie = fields.next()? == "Z";
        if is_zombie {
            return None;
        }
        Some(Self { pid, parent: fields.next()?.parse().ok()?, name: name.into() })
    }

    pub fn path(&self, entry: &str) -> PathBuf {
        format!("/proc/{}/{entry}", self.pid).into()
    }

    pub fn place(&self) -> io::Result<Place> {
        Place::at(&self.path("root"))
    }

    /// The master process if this is one of its workers, or else this process.
    pub fn master(self) -> Self {
        Self::with_pid(self.parent).filter(|parent| parent.name == self.name).unwrap_or(self)
    }

    pub fn children(&self) -> Vec<Self> {
        Self::all().into_iter().filter(|other| other.parent == self.pid).collect()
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

    /// Searches the program's file for a `delimiter` that is followed by `start`, and returns the text up to the next one.
    pub fn find_in_program(&self, delimiter: u8, start: &str) -> Option<String> {
        let mut program = BufReader::new(File::open(self.path("exe")).ok()?.take(PROGRAM_BYTES_MAX));
        let mut piece = Vec::new();

        while program.by_ref().take(PIECE_BYTES_MAX).read_until(delimiter, &mut piece).ok()? > 0 {
            if let Some(rest) = piece.strip_prefix(start.as_bytes()) {
                return Some(String::from_utf8_lossy(rest).into());
            }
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

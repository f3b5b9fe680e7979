//! The file that a database is sent as.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;

use super::State;
use crate::tools::copy::crypto::Digest;
use crate::tools::copy::{disk, program};

pub const DUMP: &str = "dump";
/// The free space is checked after this many bytes.
const STEP: u64 = 8 << 20;
const PIECE_MAX: u64 = 64 << 10;
/// pg_dump puts a random word after these.
const RANDOM_LINES: [&[u8]; 2] = [b"\\restrict", b"\\unrestrict"];

/// Appends what the command prints. It stops before the disk is full, which would stop the site too.
pub fn append(command: &mut Command, folder: &Path) -> Result<(), String> {
    let path = folder.join(DUMP);
    let mut file = OpenOptions::new().create(true).append(true).open(&path).map_err(disk::error(&path))?;
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.map_err(|error| program::not_started(command, &error))?;

    let mut stdout = child.stdout.take().expect("it is piped");
    let waiter = thread::spawn(move || child.wait_with_output());
    let mut write_all = || loop {
        disk::require_room(&[(folder.into(), STEP)])?;
        if io::copy(&mut stdout.by_ref().take(STEP), &mut file).map_err(disk::error(&path))? < STEP {
            return Ok(());
        }
    };
    let written: Result<(), String> = write_all();
    drop(stdout);

    let output =
        waiter.join().expect("it only waits").map_err(|error| program::not_started(command, &error))?;
    written.and(program::result(command, &output).map(drop))
}

pub fn append_text(text: &str, folder: &Path) -> Result<(), String> {
    let path = folder.join(DUMP);
    let file = OpenOptions::new().create(true).append(true).open(&path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(disk::error(&path))
}

pub fn open(folder: &Path) -> Result<File, String> {
    let path = folder.join(DUMP);
    File::open(&path).map_err(disk::error(&path))
}

pub fn describe(folder: &Path) -> Result<State, String> {
    let bytes = open(folder)?.metadata().map_err(disk::error(folder))?.len();
    Ok(State { digest: digest_of(&folder.join(DUMP))?, bytes, ..State::default() })
}

pub fn digest_of(path: &Path) -> Result<String, String> {
    let mut file = BufReader::new(File::open(path).map_err(disk::error(path))?);
    let is_sql = file.fill_buf().map_err(disk::error(path))?.starts_with(b"--");
    let (mut digest, mut piece) = (Digest::start(), Vec::new());

    loop {
        let mut limited = file.by_ref().take(PIECE_MAX);
        let read =
            if is_sql { limited.read_until(b'\n', &mut piece) } else { limited.read_to_end(&mut piece) };
        if read.map_err(disk::error(path))? == 0 {
            return Ok(digest.text());
        }
        if !(is_sql && RANDOM_LINES.iter().any(|start| piece.starts_with(start))) {
            digest.add(&piece);
        }
        piece.clear();
    }
}

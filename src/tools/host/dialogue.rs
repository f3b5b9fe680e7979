//! Talks to a program that must keep running between two inputs, such as a database's client that holds a lock.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{ChildStdout, Command, Output, Stdio};
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};

use super::program::{self, PIPE_BUFFER};

/// A running program. Dropping it closes the program's input and output.
pub struct Dialogue {
    name: String,
    /// Leads to a thread that writes the program's input, so that a full pipe cannot block the reader.
    input: Sender<String>,
    pub output: BufReader<ChildStdout>,
    waiter: JoinHandle<io::Result<Output>>,
}

impl Dialogue {
    /// Starts the command. Errors call the program `name`.
    pub fn start(name: &str, command: &mut Command) -> Result<Self, String> {
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = child.map_err(|error| program::not_started(command, &error))?;
        let mut stdin = child.stdin.take().expect("it is piped");
        let output = BufReader::with_capacity(PIPE_BUFFER, child.stdout.take().expect("it is piped"));

        let (input, texts) = mpsc::channel::<String>();
        thread::spawn(move || texts.iter().try_for_each(|text| stdin.write_all(text.as_bytes())));
        Ok(Self { name: name.into(), input, output, waiter: thread::spawn(move || child.wait_with_output()) })
    }

    pub fn say(&self, text: impl Into<String>) {
        // If the program has ended, its output ends too, and `end` says why.
        let _ = self.input.send(text.into());
    }

    /// Reads a line, without its newline.
    pub fn line(&mut self) -> Result<String, String> {
        let mut line = String::new();
        self.output.read_line(&mut line).map_err(|error| format!("{}: {error}", self.name))?;
        line.strip_suffix('\n').map(String::from).ok_or_else(|| format!("{} has ended early", self.name))
    }

    /// Ends the program, and returns `result`. If the program has reported an error, that is returned instead, because it is
    /// the likely cause of any other.
    pub fn end<T>(self, result: Result<T, String>) -> Result<T, String> {
        let Self { name, input, mut output, waiter } = self;
        drop(input);
        if result.is_ok() {
            let _ = io::copy(&mut output, &mut io::sink());
        }
        drop(output);

        let ended = waiter.join().expect("it only waits").map_err(|error| format!("{name}: {error}"))?;
        let has_failed =
            !ended.status.success() && (result.is_ok() || program::cause(&ended.stderr).is_some());
        if has_failed { Err(program::failure(&name, &ended)) } else { result }
    }
}

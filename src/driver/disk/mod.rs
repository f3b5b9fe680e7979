//! The daemon's files. The submodules load the configuration, and handle the state file, its lock and the key file.
//! This file records and replays file reads, so that the event loop never waits for a disk.
//!
//! Code that loads a file makes each read through [`Disk::ask`]. A child runs that code and prints the results in order,
//! which is a *recording*. The daemon then runs the same code on a *replay*, where each call returns the next result. So
//! both must make the same calls in the same order.
//!
//! A handler's secrets are always read this way. At a reload, the child normally passes on the parsed configuration, in a
//! form that only the same build of picored can read. If the child is another build, it prints a recording instead.

pub mod files;
pub mod keyfile;
pub mod lock;
pub mod paths;
pub mod statefile;

use crate::check::attempt::Exit;

/// The text that was read, or an error message.
pub type Answer = Result<String, String>;

/// The way in which files are read: directly, while recording, or from a recording.
#[derive(Clone)]
pub enum Disk {
    /// Reads from the disk.
    Direct,
    /// Reads from the disk, and appends each result to this recording.
    Noted(Vec<u8>),
    /// Returns the results of a recording, from this offset.
    Replay(Vec<u8>, usize),
}

/// The first byte of a recorded `Ok`. The length of its text and the text follow.
const OK_MARK: u8 = b'+';
/// The first byte of a recorded `Err`. The length of its text and the text follow.
const ERROR_MARK: u8 = b'-';

impl Disk {
    /// Replays what a child has recorded.
    pub(super) fn replay(recording: &[u8]) -> Self {
        Self::Replay(recording.to_vec(), 0)
    }

    /// Returns the result of one read. `question` does the reading, and is not called during a replay.
    pub fn ask(&mut self, question: impl FnOnce() -> Answer) -> Answer {
        match self {
            Self::Direct => question(),
            Self::Noted(recording) => {
                let answer = question();
                let (kind, text) = match &answer {
                    Ok(text) => (OK_MARK, text),
                    Err(why) => (ERROR_MARK, why),
                };
                recording.push(kind);
                recording.extend(text.len().to_ne_bytes());
                recording.extend(text.as_bytes());
                answer
            }
            Self::Replay(recording, at) => next_answer(recording, at)
                .unwrap_or_else(|| Err("the process that reads the file failed".into())),
        }
    }
}

/// Returns the output of a child that has read a file, unless the child has failed.
pub(super) fn whole_output<'a>(result: Result<(&Exit, &'a [u8]), String>) -> Result<&'a [u8], String> {
    match result? {
        (Exit::Code(0), output) => Ok(output),
        (exit, _) => Err(format!("the process that reads it ended too early ({exit:?})")),
    }
}

/// Decodes the recorded result at the offset `at`, and advances the offset. Returns `None` if it is cut short.
fn next_answer(recording: &[u8], at: &mut usize) -> Option<Answer> {
    let (kind, rest) = recording.get(*at..)?.split_first()?;
    let (length, rest) = rest.split_first_chunk()?;
    let length = usize::from_ne_bytes(*length);
    let text = String::from_utf8_lossy(rest.get(..length)?).into_owned();
    *at += 1 + size_of::<usize>() + length;
    Some(if *kind == OK_MARK { Ok(text) } else { Err(text) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replay_returns_the_recorded_results() {
        let answers = [Ok("a\nb".to_owned()), Err("no such file".to_owned()), Ok(String::new())];
        let mut noted = Disk::Noted(Vec::new());
        for answer in &answers {
            assert_eq!(noted.ask(|| answer.clone()), *answer);
        }
        let Disk::Noted(recording) = noted else { unreachable!() };
        for length in [recording.len(), recording.len() - 1] {
            let mut told = Disk::Replay(recording[..length].to_vec(), 0);
            let heard = answers.each_ref().map(|_| told.ask(|| unreachable!("the loop asks no disk")));
            assert_eq!(heard == answers, length == recording.len());
            assert!(told.ask(|| unreachable!()).is_err(), "there are no more");
        }
    }
}

//! Talks to the operator.

use std::io::{self, BufRead, IsTerminal, Read};
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use crate::driver::os::console::print;
use crate::text::visible;

/// A terminal passes no longer line on.
const ANSWER_MAX: u64 = 4096;

static IS_HIDING: AtomicBool = AtomicBool::new(false);

pub fn exists() -> bool {
    io::stdin().is_terminal()
}

/// What a server or DNS has said must not control the terminal.
pub fn say(text: &str) {
    for line in text.split('\n') {
        print(&format!("{}\n", visible(line)));
    }
}

/// An empty answer takes the `proposal`.
pub fn ask(question: &str, proposal: &str) -> Result<String, String> {
    let offer = if proposal.is_empty() { String::new() } else { format!(" [{}]", visible(proposal)) };
    let answer = read(&format!("{question}{offer}: "))?;
    Ok(if answer.is_empty() { proposal.into() } else { answer })
}

pub fn ask_secret(question: &str) -> Result<String, String> {
    IS_HIDING.store(true, Ordering::SeqCst);
    set_echo(false);
    let answer = read(&format!("{question} (not shown): "));
    show_typing();
    say("");
    answer
}

pub fn confirm(question: &str) -> Result<(), String> {
    match &*read(&format!("{question} [y/N] "))?.to_ascii_lowercase() {
        "y" | "yes" => Ok(()),
        _ => Err("cancelled".into()),
    }
}

pub fn show_typing() {
    if IS_HIDING.swap(false, Ordering::SeqCst) {
        set_echo(true);
    }
}

fn set_echo(is_on: bool) {
    if let Ok(mut settings) = tcgetattr(io::stdin()) {
        settings.local_modes.set(LocalModes::ECHO, is_on);
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &settings);
    }
}

fn read(prompt: &str) -> Result<String, String> {
    print(prompt);
    let mut line = Vec::new();
    if io::stdin().lock().take(ANSWER_MAX).read_until(b'\n', &mut line).unwrap_or(0) == 0 {
        say("");
        return Err("there was no answer; a script needs --yes and a file".into());
    }
    Ok(String::from_utf8_lossy(&line).trim().into())
}

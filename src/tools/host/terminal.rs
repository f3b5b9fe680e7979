//! Talks to the operator.

use std::io::{self, BufRead, IsTerminal, Read};
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use crate::driver::os::console::print;
use crate::text::visible;

/// The longest answer in bytes. A terminal does not pass on a longer line.
const ANSWER_MAX: u64 = 4096;

/// Whether the terminal's echo is off, because a secret is being typed.
static IS_HIDING: AtomicBool = AtomicBool::new(false);

/// Whether standard input is a terminal, so that questions can be asked.
pub fn exists() -> bool {
    io::stdin().is_terminal()
}

/// Prints the text with its control characters escaped, because it may come from another server or from DNS.
pub fn say(text: &str) {
    for line in text.split('\n') {
        print(&format!("{}\n", visible(line)));
    }
}

/// Asks a question, and returns the answer. An empty answer selects the `proposal`.
pub fn ask(question: &str, proposal: &str) -> Result<String, String> {
    let offer = if proposal.is_empty() { String::new() } else { format!(" [{}]", visible(proposal)) };
    let answer = read(&format!("{question}{offer}: "))?;
    Ok(if answer.is_empty() { proposal.into() } else { answer })
}

/// Asks a question with the terminal's echo off.
pub fn ask_secret(question: &str) -> Result<String, String> {
    IS_HIDING.store(true, Ordering::SeqCst);
    set_echo(false);
    let answer = read(&format!("{question} (not shown): "));
    show_typing();
    say("");
    answer
}

/// Asks a question that takes yes or no. Any answer but yes is an error.
pub fn confirm(question: &str) -> Result<(), String> {
    match &*read(&format!("{question} [y/N] "))?.to_ascii_lowercase() {
        "y" | "yes" => Ok(()),
        _ => Err("cancelled".into()),
    }
}

/// Switches the terminal's echo on again, if [`ask_secret`] has switched it off.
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

/// Prints the prompt, and reads one line. Fails at the end of the input.
fn read(prompt: &str) -> Result<String, String> {
    print(prompt);
    let mut line = Vec::new();
    if io::stdin().lock().take(ANSWER_MAX).read_until(b'\n', &mut line).unwrap_or(0) == 0 {
        say("");
        return Err("there was no answer; a script needs --yes and a file".into());
    }
    Ok(String::from_utf8_lossy(&line).trim().into())
}

//! Formats the lines of `picored events`.

use super::lines::{or_dash, padded};
use crate::control::EventLine;
use crate::text::{columns, visible};
use crate::tools::commands::table::{Tone, WIDTH, wrap};

/// Formats an event. It is wrapped between words on a terminal, and is otherwise one line, for programs such as grep.
pub fn event(event: &EventLine, is_terminal: bool, colour: bool) -> String {
    let tone = Tone::from(&event.level);
    let (time, name) = (visible(or_dash(&event.time)), visible(&event.event));
    // The longest level, `error`, has 5 letters.
    let level = tone.paint(&padded(&visible(&event.level), 5), colour);
    let message = visible(&event.message);
    if !is_terminal {
        return [&time, " ", &level, " ", &padded(&name, 16), " ", &message, "\n"].concat();
    }

    // A terminal gets the time without fractions of a second.
    let time = time.split_once('.').map_or(time.to_string(), |(seconds, _)| [seconds, "Z"].concat());
    // Further lines are indented past the time and the level.
    let indent = columns(&time) + " error ".len();
    let lines = wrap(&[&name, ": ", &*message].concat(), WIDTH.saturating_sub(indent));
    [&time, " ", &level, " ", &lines.join(&["\n", &" ".repeat(indent)].concat()), "\n"].concat()
}

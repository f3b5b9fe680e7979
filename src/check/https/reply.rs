//! Writes and reads the reply of the daemon's HTTPS child. The first line has a word for the kind of [`Outcome`], and its
//! text. Further lines have the [`Remarks`], and the hash of a newly verified certificate chain. For example:
//!
//! ```text
//! pass http 200
//! valid 1790000000
//! hash 12345
//! ```

use super::PROGRAM;
use crate::check::attempt::{Exit, Expiry, Outcome, Remarks, clean};

/// A variant of [`Outcome`], used as a function that builds the outcome from its text.
type MakeOutcome = fn(Box<str>) -> Outcome;
/// The words that a reply can begin with, each with its kind of outcome.
pub(super) const WORDS: [(&str, MakeOutcome); 6] = [
    ("pass", Outcome::Pass),
    ("fail", Outcome::Fail),
    ("wrong", Outcome::Wrong),
    ("server-error", Outcome::ServerError),
    ("no-status", Outcome::NoStatus),
    ("untried", Outcome::NoResources),
];

/// An extra line that turns `fail` into [`Outcome::Closed`].
const CLOSED: &str = "closed 1";
/// A line that turns `wrong` into [`Outcome::Mismatch`].
const MISMATCH: &str = "mismatch 1";

/// Encodes the child's reply. `trusted` is the hash of a chain that was verified for the first time.
pub fn reply(outcome: &Outcome, trusted: Option<&str>) -> String {
    let text = outcome.text();
    // `PassWith` and `Mismatch` share the word of a simpler outcome. For any other outcome, search `WORDS` for the
    // variant that builds an equal outcome from the same text. A variant that is not listed there is sent as `fail`.
    let word = match outcome {
        Outcome::PassWith(..) => "pass",
        Outcome::Mismatch(..) => "wrong",
        _ => WORDS.iter().find(|(_, kind)| kind(text.into()) == *outcome).map_or("fail", |(word, _)| word),
    };
    let mut lines = vec![format!("{word} {}", clean(text.as_bytes()))];
    let Remarks { is_rate_limited, certificate, certificate_hash, was_redirected, .. } = outcome.remarks();
    if let Some(hash) = trusted {
        lines.push(format!("trusted {hash}"));
    }
    match outcome {
        Outcome::Closed(_) => lines.push(CLOSED.into()),
        Outcome::Mismatch(..) => lines.push(MISMATCH.into()),
        _ => {}
    }
    if is_rate_limited {
        lines.push("limited 1".into());
    }
    if let Some(Expiry { at, is_near }) = certificate {
        let word = if is_near { "expiring" } else { "valid" };
        lines.push(format!("{word} {at}"));
        lines.push(format!("hash {certificate_hash}"));
    }
    if was_redirected {
        lines.push("redirected 1".into());
    }
    lines.join("\n") + "\n"
}

/// Reads the reply. A program that is missing, crashes or says something else proves nothing about the server.
pub fn outcome(exit: &Exit, output: &[u8]) -> Outcome {
    if *exit == Exit::Code(0)
        && let Some(outcome) = parse_reply(output)
    {
        return outcome;
    }

    let printed = clean(output);
    Outcome::NoResources(match printed.strip_prefix("picored: ") {
        // This prefix marks the trampoline's message about why it could not start the program.
        Some(of_trampoline) => of_trampoline.into(),
        None => clean(format!("{PROGRAM} gave no result ({exit}) {printed}").as_bytes()).into(),
    })
}

/// Decodes what [`reply`] has written. Returns `None` unless the output begins with one of the [`WORDS`].
fn parse_reply(output: &[u8]) -> Option<Outcome> {
    let line = output.split(|&byte| byte == b'\n').next().unwrap_or_default();
    let (make_outcome, text) = WORDS
        .into_iter()
        .find_map(|(word, make)| Some((make, line.strip_prefix(word.as_bytes())?.strip_prefix(b" ")?)))?;

    let remarks = remarks(output);
    Some(match make_outcome(clean(text).into()) {
        Outcome::Pass(text) if remarks != Remarks::default() => Outcome::PassWith(text, remarks),
        Outcome::Fail(text) if has_line(output, CLOSED) => Outcome::Closed(text),
        Outcome::Wrong(text) if has_line(output, MISMATCH) => Outcome::Mismatch(text, remarks),
        outcome => outcome,
    })
}

/// Collects the remarks from the lines of a reply. Unknown lines are ignored.
fn remarks(output: &[u8]) -> Remarks {
    let mut remarks = Remarks::default();
    for (word, value) in String::from_utf8_lossy(output).lines().filter_map(|line| line.split_once(' ')) {
        remarks.is_rate_limited |= word == "limited";
        remarks.was_redirected |= word == "redirected";
        if word == "hash" {
            remarks.certificate_hash = value.parse().unwrap_or_default();
        }
        if let ("valid" | "expiring", Ok(at)) = (word, value.parse()) {
            remarks.certificate = Some(Expiry { at, is_near: word == "expiring" });
        }
    }
    remarks
}

fn has_line(output: &[u8], wanted: &str) -> bool {
    String::from_utf8_lossy(output).lines().any(|line| line == wanted)
}

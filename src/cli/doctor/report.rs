//! The lines that `doctor` prints. Each goes out at once, because a test may take seconds.

use crate::cli::screen::padded;
use crate::cli::table::Tone;
use crate::cli::{exit, has_colour, print};
use crate::text::passwords;
use crate::text::visible;

#[derive(Default)]
pub struct Report {
    failures: usize,
}

impl Report {
    pub fn ok(&mut self, what: &str, text: &str) {
        line(Tone::Good, "ok", what, text);
    }

    /// Something that could not be tested, or that may be a mistake.
    pub fn note(&mut self, what: &str, text: &str) {
        line(Tone::Warning, "note", what, text);
    }

    /// `advice` is empty if `text` already says what to do.
    pub fn fail(&mut self, what: &str, text: &str, advice: &str) {
        self.failures += 1;
        line(Tone::Bad, "FAIL", what, text);
        if !advice.is_empty() {
            line(Tone::Bad, "", "", advice);
        }
    }

    /// Prints the verdict, and returns the exit code.
    pub fn finish(self) -> u8 {
        print(&match self.failures {
            0 => "no test failed\n".into(),
            1 => "1 test failed\n".into(),
            count => format!("{count} tests failed\n"),
        });
        exit::done_if(self.failures == 0)
    }
}

fn line(tone: Tone, verdict: &str, what: &str, text: &str) {
    let (verdict, what) = (tone.paint(&padded(verdict, 4), has_colour()), padded(&visible(what), 12));
    print(&format!("{verdict}  {what}  {}\n", visible(&passwords::hidden(text))));
}

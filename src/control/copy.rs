//! The steps of a copy or a promotion, which `tools/standby/` sends to the daemon as [`Request::Copy`].
//!
//! In the JSON, all steps share the fields `text`, `term` and `number`. Only this file knows what they mean for each step.
//!
//! A *term* numbers the primaries, and rises with each promotion. A *serial* numbers the copies within a term. A *freeze* is
//! the time during a promotion in which the primary refuses writes.

use super::request::{CopyStepName, Request};
use crate::text::shortened;

/// The limit for a step's text, in bytes. A request has room for this much, even if each byte must be escaped.
const TEXT_MAX: usize = 512;

/// One step of a copy or a promotion. "On the primary" and "on a standby" say which server's daemon gets the step.
///
/// Except for `Ask`, the daemon replies with [`super::Done`] once it has written the state file. The reply's message is
/// empty unless that write has failed, or the step is `Export`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyStep<'a> {
    /// Asks for this server's [`super::Role`], and changes nothing.
    Ask,
    /// On the primary: `standby` is about to get a copy. `term` and `serial` are those of the data that it has so far.
    /// The reply's message is an [`Exported`].
    Export { standby: &'a str, term: u64, serial: u64 },
    /// On the primary: the standby has made its last copy, so the primary gives up its role. Freezes are numbered, and
    /// `freeze` is the one during which that copy was made.
    Resign { freeze: u64 },
    /// On a standby: its data is about to reach this term and serial.
    Begin { term: u64, serial: u64 },
    /// On a standby: its copy is complete, and the data is `age_secs` old. If `fault` gives a reason, such as that the
    /// data is too old, the copy counts as failed.
    Done { age_secs: u64, fault: Option<&'a str> },
    /// On a standby: its copy is complete, but the server lacks something that it would need as the primary. `lack`
    /// says what.
    Lacks { age_secs: u64, lack: &'a str },
    /// Says where this server has saved writes that the primary lacks. `place` is `None` if there are no such writes.
    LostWrites { place: Option<&'a str> },
    /// On the primary: its data was created anew, and most of it is gone.
    Emptied,
    /// On the primary: it still has its data.
    Intact,
    /// On a standby: its copy has failed.
    Fail { why: &'a str },
    /// On a standby: asks the primary to refuse writes. The standby must repeat this step, or the freeze expires.
    Freeze,
    /// On a standby: ends the freeze, so that the primary takes writes again.
    Thaw,
    /// Makes this server the primary.
    Promote,
}

impl<'a> CopyStep<'a> {
    /// Reads a step from the fields of [`Request::Copy`]. A missing field counts as empty or 0.
    pub fn from_fields(
        name: CopyStepName,
        text: Option<&'a str>,
        term: Option<u64>,
        number: Option<u64>,
    ) -> Self {
        let text = text.unwrap_or_default();
        let optional_text = if text.is_empty() { None } else { Some(text) };
        let term = term.unwrap_or(0);
        let number = number.unwrap_or(0);

        match name {
            CopyStepName::Ask => Self::Ask,
            CopyStepName::Export => Self::Export { standby: text, term, serial: number },
            CopyStepName::Resign => Self::Resign { freeze: number },
            CopyStepName::Begin => Self::Begin { term, serial: number },
            CopyStepName::Done => Self::Done { age_secs: number, fault: optional_text },
            CopyStepName::Lacks => Self::Lacks { age_secs: number, lack: text },
            CopyStepName::LostWrites => Self::LostWrites { place: optional_text },
            CopyStepName::Emptied => Self::Emptied,
            CopyStepName::Intact => Self::Intact,
            CopyStepName::Fail => Self::Fail { why: text },
            CopyStepName::Freeze => Self::Freeze,
            CopyStepName::Thaw => Self::Thaw,
            CopyStepName::Promote => Self::Promote,
        }
    }

    /// Builds the request for this step of an app. A field that the step lacks is sent as empty or 0, and a long text is cut.
    pub fn to_request(self, app: &str) -> Request {
        // Each arm gives the step's name, and its values for the fields `text`, `term` and `number`.
        let (name, text, term, number) = match self {
            Self::Ask => (CopyStepName::Ask, None, None, None),
            Self::Export { standby, term, serial } => {
                (CopyStepName::Export, Some(standby), Some(term), Some(serial))
            }
            Self::Resign { freeze } => (CopyStepName::Resign, None, None, Some(freeze)),
            Self::Begin { term, serial } => (CopyStepName::Begin, None, Some(term), Some(serial)),
            Self::Done { age_secs, fault } => (CopyStepName::Done, fault, None, Some(age_secs)),
            Self::Lacks { age_secs, lack } => (CopyStepName::Lacks, Some(lack), None, Some(age_secs)),
            Self::LostWrites { place } => (CopyStepName::LostWrites, place, None, None),
            Self::Emptied => (CopyStepName::Emptied, None, None, None),
            Self::Intact => (CopyStepName::Intact, None, None, None),
            Self::Fail { why } => (CopyStepName::Fail, Some(why), None, None),
            Self::Freeze => (CopyStepName::Freeze, None, None, None),
            Self::Thaw => (CopyStepName::Thaw, None, None, None),
            Self::Promote => (CopyStepName::Promote, None, None, None),
        };

        Request::Copy {
            app: app.into(),
            step: name,
            text: Some(shortened(text.unwrap_or_default(), TEXT_MAX).into()),
            term: Some(term.unwrap_or(0)),
            number: Some(number.unwrap_or(0)),
        }
    }
}

/// The reply to [`CopyStep::Export`]: the term and the serial that the primary has given the new copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exported {
    pub term: u64,
    pub serial: u64,
}

impl Exported {
    /// Writes the message of the reply, such as `7 12`.
    pub fn to_message(self) -> String {
        format!("{} {}", self.term, self.serial)
    }

    /// Reads the message of the reply. If the daemon could not save the new serial, it appends a warning to the
    /// message. The message then does not parse, and this returns `None`.
    pub fn from_message(message: &str) -> Option<Self> {
        let (term, serial) = message.split_once(' ')?;
        Some(Self { term: term.parse().ok()?, serial: serial.parse().ok()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_reads_as(line: &str, expected: CopyStep<'_>) {
        let Ok(Request::Copy { step, text, term, number, .. }) = Request::parse(line.as_bytes()) else {
            panic!("{line}");
        };
        assert_eq!(CopyStep::from_fields(step, text.as_deref(), term, number), expected, "{line}");
    }

    /// During an upgrade, the new program talks to the old daemon.
    #[test]
    fn every_step_keeps_its_wire_format() {
        let steps = [
            (CopyStep::Ask, r#""ask","text":"","term":0,"number":0"#),
            (
                CopyStep::Export { standby: "fra1", term: 7, serial: 12 },
                r#""export","text":"fra1","term":7,"number":12"#,
            ),
            (CopyStep::Resign { freeze: 3 }, r#""resign","text":"","term":0,"number":3"#),
            (CopyStep::Begin { term: 7, serial: 14 }, r#""begin","text":"","term":7,"number":14"#),
            (CopyStep::Done { age_secs: 5, fault: None }, r#""done","text":"","term":0,"number":5"#),
            (
                CopyStep::Done { age_secs: 999, fault: Some("old") },
                r#""done","text":"old","term":0,"number":999"#,
            ),
            (
                CopyStep::Lacks { age_secs: 5, lack: "a user" },
                r#""lacks","text":"a user","term":0,"number":5"#,
            ),
            (CopyStep::LostWrites { place: None }, r#""lost-writes","text":"","term":0,"number":0"#),
            (CopyStep::LostWrites { place: Some("/x") }, r#""lost-writes","text":"/x","term":0,"number":0"#),
            (CopyStep::Emptied, r#""emptied","text":"","term":0,"number":0"#),
            (CopyStep::Intact, r#""intact","text":"","term":0,"number":0"#),
            (CopyStep::Fail { why: "no login" }, r#""fail","text":"no login","term":0,"number":0"#),
            (CopyStep::Freeze, r#""freeze","text":"","term":0,"number":0"#),
            (CopyStep::Thaw, r#""thaw","text":"","term":0,"number":0"#),
            (CopyStep::Promote, r#""promote","text":"","term":0,"number":0"#),
        ];
        for (step, fields) in steps {
            let line = format!(r#"{{"cmd":"copy","app":"web","step":{fields}}}"#);
            assert_eq!(step.to_request("web").to_line(), line);
            assert_reads_as(&line, step);
        }
        for name in CopyStepName::NAMES {
            assert!(steps.iter().any(|(_, fields)| fields.starts_with(&format!("\"{name}\""))), "{name}");
        }
    }

    #[test]
    fn missing_null_and_needless_fields_are_accepted() {
        assert_reads_as(
            r#"{"cmd":"copy","app":"web","step":"done"}"#,
            CopyStep::Done { age_secs: 0, fault: None },
        );
        assert_reads_as(
            r#"{"cmd":"copy","app":"web","step":"ask","text":null,"term":null,"number":null}"#,
            CopyStep::Ask,
        );
        assert_reads_as(
            r#"{"cmd":"copy","app":"web","step":"thaw","text":"x","term":1,"number":2}"#,
            CopyStep::Thaw,
        );
    }

    #[test]
    fn a_long_text_is_cut() {
        let why = "x".repeat(2 * TEXT_MAX);
        let line = CopyStep::Fail { why: &why }.to_request("web").to_line();
        assert_reads_as(&line, CopyStep::Fail { why: &shortened(&why, TEXT_MAX) });
    }

    #[test]
    fn the_reply_to_export_reads_back_unless_it_has_a_warning() {
        let exported = Exported { term: 7, serial: 12 };
        assert_eq!(exported.to_message(), "7 12");
        assert_eq!(Exported::from_message("7 12"), Some(exported));
        for message in ["", "7", "7 12. This could not be saved and is lost at the next restart: disk full"] {
            assert_eq!(Exported::from_message(message), None, "{message}");
        }
    }
}

//! Writes and reads the *cause*: the text that says why an app is down or in maintenance. It appears in the tag
//! `w.APP`, in the state file and in the handlers' variable `PICORED_WHY`. Other versions read this format.

use core::fmt;

/// The causes that have a fixed format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause<'a> {
    /// A check has failed `fails` times in a row, and `fall` failures take it down: `2/3 failed: connection refused`.
    Check { fails: u16, fall: u16, outcome: &'a str },
    /// An operator has put the app into maintenance: `maintenance: new kernel`.
    Maintenance { reason: &'a str },
}

/// The word before the colon in a [`Cause::Check`].
const CHECK: &str = "failed";
/// The word before the colon in a [`Cause::Maintenance`].
const MAINTENANCE: &str = "maintenance";

impl<'a> Cause<'a> {
    /// Parses a cause that `Display` has written. Returns `None` for any other text, because a cause may also be free
    /// text.
    pub fn decode(value: &'a str) -> Option<Self> {
        let (kind, text) = value.split_once(": ")?;
        if kind == MAINTENANCE {
            return Some(Self::Maintenance { reason: text });
        }
        let (fails, fall) = kind.strip_suffix(CHECK)?.trim_end().split_once('/')?;
        Some(Self::Check { fails: fails.parse().ok()?, fall: fall.parse().ok()?, outcome: text })
    }
}

impl fmt::Display for Cause<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Check { fails, fall, outcome } => write!(f, "{fails}/{fall} {CHECK}: {outcome}"),
            Self::Maintenance { reason } => write!(f, "{MAINTENANCE}: {reason}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_that_of_the_released_versions() {
        for (value, cause) in [
            (
                "2/3 failed: exit 1: maintenance: x",
                Cause::Check { fails: 2, fall: 3, outcome: "exit 1: maintenance: x" },
            ),
            ("maintenance: 1/2 failed: disks", Cause::Maintenance { reason: "1/2 failed: disks" }),
        ] {
            assert_eq!((Cause::decode(value), &*cause.to_string()), (Some(cause), value));
        }
        assert_eq!(["maintenance", "dns failed: x", "a/b failed: x", ""].map(Cause::decode), [None; 4]);
    }
}

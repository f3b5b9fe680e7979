//! Why a packet or a stream of the gossip protocol could not be decoded. Bad input is dropped, and counted by its kind.

use core::fmt;

/// Why input could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Error {
    /// The input ends too early.
    Truncated,
    /// The input violates the protocol.
    Malformed,
    /// A message type, algorithm or version that is not known here.
    Unsupported(u8),
    /// The packet has more levels of compression or bundling, or more compressed parts, than any real peer sends.
    TooDeep,
    /// The input is larger than the limit, before or after decompression.
    TooLong,
    /// The *label*, a text before each message that keeps clusters apart, is missing or differs from ours.
    WrongLabel,
    /// None of our keys decrypts it, or only one side uses encryption.
    NotAuthentic,
    /// The CRC header does not match.
    Checksum,
}

impl Error {
    /// The names under which `status -v` shows the counts of errors, in the order of [`Error::kind`].
    pub const KINDS: [&'static str; 8] = [
        "truncated",
        "malformed",
        "unsupported",
        "too-deep",
        "too-long",
        "wrong-label",
        "wrong-key",
        "bad-checksum",
    ];

    /// The position of this error's name in [`Error::KINDS`].
    pub fn kind(self) -> usize {
        match self {
            Self::Truncated => 0,
            Self::Malformed => 1,
            Self::Unsupported(_) => 2,
            Self::TooDeep => 3,
            Self::TooLong => 4,
            Self::WrongLabel => 5,
            Self::NotAuthentic => 6,
            Self::Checksum => 7,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::KINDS[self.kind()])
    }
}

impl core::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_has_a_kind_and_a_name_of_its_own() {
        use Error::*;
        let all =
            [Truncated, Malformed, Unsupported(7), TooDeep, TooLong, WrongLabel, NotAuthentic, Checksum];
        for (kind, error) in all.into_iter().enumerate() {
            assert_eq!(error.kind(), kind);
            assert_eq!(error.to_string(), Error::KINDS[kind]);
        }
    }
}

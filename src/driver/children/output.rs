//! Limits how much of a child's output is kept in memory.
//!
//! Of a handler, the end is kept, because its last lines say why it failed. Of any other child, the start is kept.

use super::purpose::{DiskJob, Purpose};
use crate::limits::{CONFIG_FILE_MAX, HANDLERS_MAX, OUTPUT_MAX};

/// How many bytes are kept of the output of a check, or of a child that writes the state or the keys.
const SHORT_OUTPUT_MAX: usize = 1024;
/// How many bytes are kept of the output of a child that prints data. This leaves room for the configuration, each
/// handler's secrets, the key file and /etc/passwd.
const LONG_OUTPUT_MAX: usize = (HANDLERS_MAX + 3) * CONFIG_FILE_MAX;

/// The part of the output that is kept.
pub(super) enum KeptOutput {
    /// The first bytes, up to this limit.
    Start(Vec<u8>, usize),
    /// The last [`OUTPUT_MAX`] bytes. Up to twice as many are stored, so that not every read moves them.
    End(Vec<u8>),
}

impl KeptOutput {
    pub fn for_purpose(purpose: &Purpose) -> Self {
        match purpose {
            Purpose::Run { .. } => Self::End(Vec::new()),
            Purpose::Check { .. } | Purpose::Disk(DiskJob::WriteState | DiskJob::WriteKeys) => {
                Self::Start(Vec::new(), SHORT_OUTPUT_MAX)
            }
            Purpose::Resolve { .. } | Purpose::Disk(_) => Self::Start(Vec::new(), LONG_OUTPUT_MAX),
        }
    }

    /// Adds output that was just read, and drops what exceeds the limit.
    pub fn push(&mut self, data: &[u8]) {
        match self {
            Self::Start(kept, max) => {
                let room = max.saturating_sub(kept.len());
                kept.extend_from_slice(data.get(..room).unwrap_or(data));
            }
            Self::End(kept) => {
                // If the new bytes alone fill the limit, none of the old ones are needed.
                if data.len() >= OUTPUT_MAX {
                    kept.clear();
                } else if kept.len() + data.len() > 2 * OUTPUT_MAX {
                    trim(kept);
                }
                let skipped = data.len().saturating_sub(OUTPUT_MAX);
                kept.extend_from_slice(data.get(skipped..).unwrap_or_default());
            }
        }
    }

    pub fn bytes(&mut self) -> &[u8] {
        match self {
            Self::Start(kept, _) => kept,
            Self::End(kept) => {
                trim(kept);
                kept
            }
        }
    }
}

/// Drops all but the last [`OUTPUT_MAX`] bytes.
fn trim(kept: &mut Vec<u8>) {
    let surplus = kept.len().saturating_sub(OUTPUT_MAX);
    kept.drain(..surplus);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_handlers_output_is_kept() {
        let mut kept = KeptOutput::End(Vec::new());
        for n in 0..10_000u32 {
            kept.push(format!("line {n}\n").as_bytes());
        }
        assert_eq!(kept.bytes().len(), OUTPUT_MAX);
        assert!(kept.bytes().ends_with(b"line 9998\nline 9999\n"));
        kept.push(&[b'x'; 3 * OUTPUT_MAX]);
        assert_eq!(kept.bytes(), [b'x'; OUTPUT_MAX]);
    }

    #[test]
    fn the_start_of_a_checks_output_is_kept() {
        let mut kept = KeptOutput::Start(Vec::new(), SHORT_OUTPUT_MAX);
        kept.push(b"DISK CRITICAL\n");
        kept.push(&[b'x'; 5000]);
        assert_eq!(kept.bytes().len(), SHORT_OUTPUT_MAX);
        assert!(kept.bytes().starts_with(b"DISK CRITICAL\nxxx"));
    }
}

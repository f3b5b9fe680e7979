//! Masks the values of `env_file`, and the secrets in `env`, in a run's output before it is stored or shown.

use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::env_file;
use crate::limits::OUTPUT_MAX;
use crate::text::passwords::{MASK, is_secret};

/// Shorter values are not masked, because they would match ordinary text.
const SECRET_MIN: usize = 6;

/// The secret values of one run.
#[derive(Clone, Default)]
pub struct Secrets(Vec<Box<str>>);

impl Secrets {
    /// The values from the handler's `env_file`, and those of other variables whose names suggest a secret.
    pub fn of(config: &Config) -> Self {
        let names = env_file::set(&mut config.secrets.iter().map(|name| &**name));
        let secrets = config.env.iter().filter(|(name, _)| names.contains(&**name) || is_secret(name));
        Self::new(secrets.map(|(_, value)| &**value))
    }

    /// Collects the values to mask. That includes the part after a value's last colon, because a program may print that
    /// part alone, such as the password of `user:password`.
    pub fn new<'a>(values: impl Iterator<Item = &'a str>) -> Self {
        let parts = values.flat_map(|value| [Some(value), value.rsplit_once(':').map(|(_, last)| last)]);
        Self(parts.flatten().filter(|part| part.len() >= SECRET_MIN).map(Into::into).collect())
    }

    /// Masks all secrets in `output`. Truncated output may start in the middle of a secret, and that part is masked
    /// too.
    ///
    /// All matches are found before any is replaced, so overlapping secrets are masked completely.
    pub fn mask(&self, output: &[u8]) -> Vec<u8> {
        // Only the last `OUTPUT_MAX` bytes of a run's output are kept, so an output of that length may have lost its
        // beginning.
        let is_cut = output.len() >= OUTPUT_MAX;
        let mut is_hidden = vec![false; output.len()];
        // There may be thousands of secrets. They are sorted into 256 lists by a checksum of their first bytes, so that
        // each position of the output is compared with only one list.
        let mut by_sum = vec![Vec::new(); 256];
        for secret in self.0.iter().map(|secret| secret.as_bytes()) {
            by_sum[prefix_checksum(secret)].push(secret);
            // If the output is cut, hide its longest beginning that is the end of this secret.
            let is_end_of_secret =
                |len: &usize| output.get(..*len).is_some_and(|start| secret.ends_with(start));
            if is_cut && let Some(len) = (1..secret.len().min(OUTPUT_MAX)).rev().find(is_end_of_secret) {
                is_hidden[..len].fill(true);
            }
        }
        // Find the complete secrets.
        for at in 0..output.len() {
            let rest = &output[at..];
            let found = by_sum[prefix_checksum(rest)].iter().filter(|secret| rest.starts_with(secret));
            found.for_each(|secret| is_hidden[at..at + secret.len()].fill(true));
        }
        // Replace each stretch of hidden bytes with one mask.
        let mut masked = Vec::with_capacity(output.len());
        let mut was_hidden = false;
        for (byte, hidden) in output.iter().zip(is_hidden) {
            match (was_hidden, hidden) {
                (_, false) => masked.push(*byte),
                (false, true) => masked.extend_from_slice(MASK.as_bytes()),
                (true, true) => {}
            }
            was_hidden = hidden;
        }
        masked
    }
}

/// The sum of the first [`SECRET_MIN`] bytes, modulo 256.
fn prefix_checksum(text: &[u8]) -> usize {
    text.iter().take(SECRET_MIN).fold(0u8, |sum, byte| sum.wrapping_add(*byte)).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(values: &[&str], output: &str) -> String {
        let secrets = Secrets(values.iter().map(|value| (*value).into()).collect());
        String::from_utf8(secrets.mask(output.as_bytes())).expect("text")
    }

    #[test]
    fn every_value_is_masked_completely() {
        let values = ["token-1", "token-1-long", "long-tail"];
        assert_eq!(
            masked(&values, "token-1-long, token-1! xtoken-1-long-tail"),
            "********, ********! x********"
        );
        assert_eq!(masked(&values, "token- 1-long"), "token- 1-long");
        assert_eq!(masked(&["aaaaaa"], "aaaaaaaa b"), "******** b", "found in itself");
        assert_eq!(masked(&values, ""), "");
    }

    /// A partial match counts only if the output was truncated.
    #[test]
    fn a_truncated_value_is_masked() {
        let full = |start: &str| format!("{start}{}", "x".repeat(OUTPUT_MAX - start.len()));
        for rest in ["2345", "12345", "5", "12345 and 012345"] {
            let shown = masked(&["012345"], &full(rest));
            assert!(shown.starts_with("********") && !shown.contains('5'), "{rest}: {:?}", shown.get(..40));
        }
        assert!(masked(&["012345"], &full("1234")).starts_with("1234x"), "no end of it");
        assert_eq!(masked(&["012345"], "2345 is short"), "2345 is short");
    }
}

//! Finds a text, the *needle*, in a body that arrives in pieces, without keeping the pieces.
//!
//! The search is that of Knuth, Morris and Pratt (1977), which takes linear time for any input. It looks at single
//! bytes, which is slow. So while no match has begun, it skips all words of eight bytes in which none can begin.

/// A search in progress.
pub struct Search {
    /// The text to find.
    needle: Box<str>,
    /// For each prefix of the needle, the length of its longest proper prefix that is also a suffix.
    fallback: Box<[u32]>,
    /// How many bytes at the start of the needle match the end of the input so far.
    matched: usize,
}

impl Search {
    pub fn new(needle: &str) -> Self {
        let bytes = needle.as_bytes();
        let mut search = Self { needle: needle.into(), fallback: vec![0; bytes.len()].into(), matched: 0 };
        // Build `fallback` by searching the needle in itself, from its second byte on.
        for (i, &byte) in bytes.iter().enumerate().skip(1) {
            search.step(byte);
            // The size limit of the configuration keeps this within `u32`.
            search.fallback[i] = search.matched as u32;
        }
        search.matched = 0;
        search
    }

    pub fn needle(&self) -> &str {
        &self.needle
    }

    pub fn found(&self) -> bool {
        self.matched == self.needle.len()
    }

    /// Consumes the next piece of the body. Returns true once the needle has been found.
    pub fn feed(&mut self, mut data: &[u8]) -> bool {
        while !self.found() {
            if self.matched == 0 {
                data = skip(data, self.needle.as_bytes());
            }
            let Some((&byte, rest)) = data.split_first() else { return false };
            self.step(byte);
            data = rest;
        }
        true
    }

    /// Consumes one byte. The needle must not have been found yet.
    fn step(&mut self, byte: u8) {
        let bytes = self.needle.as_bytes();
        while self.matched > 0 && bytes.get(self.matched) != Some(&byte) {
            self.matched = self.fallback.get(self.matched - 1).map_or(0, |&len| len as usize);
        }
        if bytes.get(self.matched) == Some(&byte) {
            self.matched += 1;
        }
    }
}

/// Returns `data` from the first position at which `needle` may begin: its first byte is there, and its last byte is at
/// the right distance. Positions too near the end of `data` for that test are never skipped.
fn skip<'d>(data: &'d [u8], needle: &[u8]) -> &'d [u8] {
    let (Some(&first), Some(&last)) = (needle.first(), needle.last()) else { return data };
    let (firsts, lasts) = (ONES * u64::from(first), ONES * u64::from(last));

    let mut starts = data;
    let mut ends = data.get(needle.len() - 1..).unwrap_or_default();
    while let (Some((start, next_starts)), Some((end, next_ends))) =
        (starts.split_first_chunk(), ends.split_first_chunk())
    {
        // A byte of this word is zero if both bytes fit at its position.
        let differences = (u64::from_le_bytes(*start) ^ firsts) | (u64::from_le_bytes(*end) ^ lasts);
        if let Some(position) = first_zero_byte(differences) {
            return &starts[position..];
        }
        (starts, ends) = (next_starts, next_ends);
    }
    starts
}

/// The position of the lowest byte of `word` that is zero.
fn first_zero_byte(word: u64) -> Option<usize> {
    // Subtracting 1 turns a byte's top bit from 0 to 1 only if the byte is zero. The borrow disturbs only higher bytes.
    let top_bits = word.wrapping_sub(ONES) & !word & (ONES << 7);
    (top_bits != 0).then_some(top_bits.trailing_zeros() as usize / 8)
}

/// A word in which each byte is 1.
const ONES: u64 = u64::from_le_bytes([1; 8]);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_page_is_skipped_up_to_the_needle() {
        for len in 0..40 {
            let page = format!("{}</html>, and more", &"<p>some text</p>\n\n".repeat(3)[..len]);
            assert_eq!(skip(page.as_bytes(), b"</html>"), b"</html>, and more");
        }
    }

    #[test]
    fn a_needle_is_found_at_any_position_and_across_any_border() {
        for len in 0..40 {
            let page = format!("{}</html>{}", "x".repeat(len), "x".repeat(20));
            for cut in 0..page.len() {
                let (before, after) = page.as_bytes().split_at(cut);
                let mut search = Search::new("</html>");
                assert_eq!(search.feed(before), cut >= len + "</html>".len(), "{len} {cut}");
                assert!(search.feed(after), "{len} {cut}");
            }
        }
    }

    proptest! {
        /// The page consists of beginnings of the needle, with runs of any byte between them.
        #[test]
        fn after_each_piece_the_search_agrees_with_a_naive_one(
            needle in "[ab]{1,20}|[ab\0\u{1}é]{1,6}",
            parts in prop::collection::vec((0usize..20, any::<u8>(), prop_oneof![0usize..2, 0usize..30]), 0..12),
            piece_len in 1usize..100,
        ) {
            let mut page = Vec::new();
            for (prefix_len, filler, filler_len) in parts {
                page.extend(needle.bytes().take(prefix_len));
                page.extend(vec![filler; filler_len]);
            }

            let mut search = Search::new(&needle);
            let mut seen = 0;
            for piece in page.chunks(piece_len) {
                seen += piece.len();
                let expected = page[..seen].windows(needle.len()).any(|window| window == needle.as_bytes());
                prop_assert_eq!(search.feed(piece), expected);
            }
        }
    }
}

//! Writes and reads lists of numbers as text. A large history has half a million numbers, and `write!` and `parse`
//! would be too slow for that many.

use crate::limits::HISTORY_SUMS_MAX;

/// Room for seven numbers of up to ten digits, each with a space after it.
pub(super) type Buffer = [u8; 77];

/// Writes up to seven numbers, each followed by a space.
pub(super) fn join<'a>(buffer: &'a mut Buffer, numbers: &[u32]) -> &'a str {
    // Fill the buffer from its end, because division gives the last digit first.
    let mut at = buffer.len();
    for mut number in numbers.iter().rev().copied() {
        at -= 1;
        buffer[at] = b' ';
        loop {
            at -= 1;
            buffer[at] = b'0' + (number % 10) as u8;
            number /= 10;
            if number == 0 {
                break;
            }
        }
    }
    str::from_utf8(&buffer[at..]).unwrap_or_default()
}

/// Reads numbers that are each followed by a space, and calls `item` on each group of `N` of them. Returns `None` if
/// the text is malformed, if `item` refuses a group, or if there are more groups than a row of the history can have.
pub(super) fn groups<const N: usize, T>(text: &str, item: fn([u32; N]) -> Option<T>) -> Option<Vec<T>> {
    // Allocate once. With musl's allocator, a growing vector costs system calls at most steps.
    let mut items = Vec::with_capacity(text.bytes().filter(|&byte| byte == b' ').count() / N);
    let mut group = [0_u32; N];
    // How many numbers of the current group are complete.
    let mut count = 0;
    let mut is_in_number = false;

    for &byte in text.as_bytes() {
        match byte {
            b'0'..=b'9' => group[count] = group[count].checked_mul(10)?.checked_add((byte - b'0').into())?,
            b' ' if is_in_number => count += 1,
            _ => return None,
        }
        is_in_number = byte != b' ';

        if count == N {
            items.push(item(group)?);
            group = [0; N];
            count = 0;
        }
    }

    let is_whole = count == 0 && !is_in_number;
    (is_whole && items.len() <= 2 * HISTORY_SUMS_MAX).then_some(items)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(48), failure_persistence: None, ..Config::default() })]

        #[test]
        fn numbers_are_written_as_usual_and_read_back(numbers: [u32; 6], shift in 0..33_u32) {
            let numbers = numbers.map(|number| number.checked_shr(shift).unwrap_or(0));
            let usual: String = numbers.iter().map(|number| format!("{number} ")).collect();
            prop_assert_eq!(&join(&mut [0; 77], &numbers).to_owned(), &usual);
            prop_assert_eq!(groups(&usual.repeat(2), Some), Some(vec![numbers; 2]));
        }
    }

    #[test]
    fn a_list_that_is_cut_off_or_has_other_text_is_refused() {
        for text in ["1 2 3 4 5 ", "1 2 3 4 5 6", "1 2 3 4 5  ", "1 2 3 4 5 -6 ", "1 2 3 4 5 4294967296 "] {
            assert_eq!(groups::<6, _>(text, Some), None, "{text}");
        }
    }
}

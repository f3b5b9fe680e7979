//! Lists of numbers as text. A large history has half a million, for which `write!` and `parse` take too long.

use crate::limits::HISTORY_SUMS_MAX;

/// Holds six numbers and their separators.
pub(super) type Buffer = [u8; 66];

/// Writes up to six numbers, each followed by a space.
pub(super) fn join<'a>(buffer: &'a mut Buffer, numbers: &[u32]) -> &'a str {
    let mut at = buffer.len();
    for mut number in numbers.iter().rev().copied() {
        at -= 1;
        buffer[at] = b' ';
        loop {
            at -= 1;
            (buffer[at], number) = (b'0' + (number % 10) as u8, number / 10);
            if number == 0 {
                break;
            }
        }
    }
    str::from_utf8(&buffer[at..]).unwrap_or_default()
}

/// Reads numbers that are each followed by a space, and makes an item of every six.
pub(super) fn sextets<T>(text: &str, item: fn([u32; 6]) -> Option<T>) -> Option<Vec<T>> {
    let (mut numbers, mut count, mut digits) = ([0_u32; 6], 0, 0);
    // musl maps and unmaps memory for most steps of a growing vector.
    let mut all = Vec::with_capacity(text.bytes().filter(|&byte| byte == b' ').count() / 6);
    for &byte in text.as_bytes() {
        match byte {
            b'0'..=b'9' => {
                numbers[count] = numbers[count].checked_mul(10)?.checked_add((byte - b'0').into())?;
                digits += 1;
            }
            b' ' if digits > 0 => (count, digits) = (count + 1, 0),
            _ => return None,
        }
        if count == numbers.len() {
            all.push(item(numbers)?);
            (numbers, count) = ([0; 6], 0);
        }
    }
    (count + digits == 0 && all.len() <= 2 * HISTORY_SUMS_MAX).then_some(all)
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
            prop_assert_eq!(&join(&mut [0; 66], &numbers).to_owned(), &usual);
            prop_assert_eq!(sextets(&usual.repeat(2), Some), Some(vec![numbers; 2]));
        }
    }

    #[test]
    fn a_list_that_is_cut_off_or_has_other_text_is_refused() {
        for text in ["1 2 3 4 5 ", "1 2 3 4 5 6", "1 2 3 4 5  ", "1 2 3 4 5 -6 ", "1 2 3 4 5 4294967296 "] {
            assert_eq!(sextets(text, Some), None, "{text}");
        }
    }
}

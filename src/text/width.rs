//! How many columns a text takes on a terminal, so that tables line up.

/// Returns the width of `text` on a terminal.
pub fn columns(text: &str) -> usize {
    text.chars().map(width).sum()
}

/// The columns that one character takes: 0, 1 or 2.
pub fn width(c: char) -> usize {
    match c {
        ' '..='~' => 1,
        _ if WIDE.iter().any(|&(first, last)| (first..=last).contains(&u32::from(c))) => 2,
        _ => usize::from(!is_combining(c)),
    }
}

/// Whether `c` combines with the letter before it, like the dots of a decomposed umlaut. The standard library does not tell
/// that directly, but it escapes such a character only at the start of a string.
pub(super) fn is_combining(c: char) -> bool {
    // A combining character is escaped when it stands alone, but not after an `x`.
    !c.is_ascii()
        && c.escape_debug().len() > 1
        && ['x', c].iter().collect::<String>().escape_debug().count() == 2
}

/// Double-width characters (Unicode East Asian Width W and F). Gaps between emoji are treated as emoji.
const WIDE: [(u32, u32); 47] = [
    (0x1100, 0x115F),
    (0x231A, 0x231B),
    (0x2329, 0x232A),
    (0x23E9, 0x23EC),
    (0x23F0, 0x23F0),
    (0x23F3, 0x23F3),
    (0x25FD, 0x25FE),
    (0x2614, 0x2615),
    (0x2648, 0x2653),
    (0x267F, 0x267F),
    (0x2693, 0x2693),
    (0x26A1, 0x26A1),
    (0x26AA, 0x26AB),
    (0x26BD, 0x26BE),
    (0x26C4, 0x26C5),
    (0x26CE, 0x26CE),
    (0x26D4, 0x26D4),
    (0x26EA, 0x26EA),
    (0x26F2, 0x26F3),
    (0x26F5, 0x26F5),
    (0x26FA, 0x26FA),
    (0x26FD, 0x26FD),
    (0x2705, 0x2705),
    (0x270A, 0x270B),
    (0x2728, 0x2728),
    (0x274C, 0x274C),
    (0x274E, 0x274E),
    (0x2753, 0x2755),
    (0x2757, 0x2757),
    (0x2795, 0x2797),
    (0x27B0, 0x27B0),
    (0x27BF, 0x27BF),
    (0x2B1B, 0x2B1C),
    (0x2B50, 0x2B50),
    (0x2B55, 0x2B55),
    (0x2E80, 0x303E),
    (0x3041, 0xA4C6),
    (0xA960, 0xA97C),
    (0xAC00, 0xD7A3),
    (0xF900, 0xFAFF),
    (0xFE10, 0xFE6B),
    (0xFF01, 0xFF60),
    (0xFFE0, 0xFFE6),
    (0x16FE0, 0x1B2FB),
    (0x1F191, 0x1F64F),
    (0x1F680, 0x1FAFF),
    (0x20000, 0x3FFFD),
];

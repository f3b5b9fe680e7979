//! The methods with which `schema` completes a declaration: they add a default, or limit where the key applies.
//!
//! A *variant* is a profile, a handler's mode or a kind of check. A key may be limited to some variants, or have another
//! default in one. A *word* is one of a key's fixed choices, such as `off`. A default outside the key's range does not
//! compile.

use core::time::Duration;

use super::{Setting, Size, Text, WordOr, narrow};
use crate::config::key::{Type, Unset, VARIANTS_MAX, Variant};
use crate::encoding::names::Named;

impl<O> Setting<O, Option<Duration>> {
    pub(in crate::config) const fn default(self, value: Duration) -> Setting<O, Duration> {
        self.number_default(value.as_millis() as u64)
    }
}

impl<O> Setting<O, Option<u64>> {
    pub(in crate::config) const fn default(self, value: u64) -> Setting<O, u64> {
        self.number_default(value)
    }
}

impl<O> Setting<O, Option<Size>> {
    pub(in crate::config) const fn default(self, bytes: usize) -> Setting<O, Size> {
        self.number_default(bytes as u64)
    }
}

impl<O> Setting<O, Option<Text>> {
    pub(in crate::config) const fn default(self, text: &'static str) -> Setting<O, Text> {
        assert!(self.key.of.range().contains(text.len() as u64), "the default has the wrong length");
        if let Type::Path { .. } = self.key.of {
            assert!(matches!(text.as_bytes(), [b'/', ..]), "the default is not an absolute path");
        }
        self.if_unset(Unset::Text(text))
    }
}

impl<O, W: Named, T> Setting<O, WordOr<W, T>> {
    pub(in crate::config) const fn default(self, word: &str) -> Self {
        self.if_unset(word_default(W::NAMES, word))
    }
}

impl<O, T> Setting<O, T> {
    /// Also accepts the words of `W`.
    pub(in crate::config) const fn or_word<W: Named>(mut self) -> Setting<O, WordOr<W, T>> {
        self.key.words = W::NAMES;
        Setting::of(self.key)
    }

    pub(in crate::config) const fn required(self) -> Self {
        self.if_unset(Unset::Required)
    }

    /// The same key in another kind of object.
    pub(in crate::config) const fn repeated<Other>(&self) -> Setting<Other, T> {
        Setting::of(self.key)
    }

    /// The same key in an inner object, such as a check, without the default. If the inner object does not set it, the
    /// code that reads it uses the outer object's value.
    pub(in crate::config) const fn inherited<Other>(&self) -> Setting<Other, Option<T>> {
        self.repeated().if_unset(Unset::NoDefault)
    }

    /// Adds a variant to those that the key is limited to.
    pub(in crate::config) const fn used_by(mut self, variant: Variant) -> Self {
        self.key.only |= 1 << variant;
        self
    }

    /// Gives one variant its own default. Depending on the key's type, `value` is a number, a duration in milliseconds,
    /// or the position of a word.
    pub(in crate::config) const fn variant_default(mut self, variant: Variant, value: u64) -> Self {
        match &mut self.key.unset {
            Unset::Number(numbers) => numbers[variant] = in_range(&self.key.of, value),
            Unset::Word(positions) => positions[variant] = value as u8,
            _ => panic!("the key has no common default"),
        }
        self
    }

    /// Gives all variants the same default.
    const fn number_default<U>(self, value: u64) -> Setting<O, U> {
        let value = in_range(&self.key.of, value);
        self.if_unset(Unset::Number([value; VARIANTS_MAX]))
    }
}

/// The default `word`, stored as its position among `words`.
pub(super) const fn word_default(words: &[&str], word: &str) -> Unset {
    let mut position = 0;
    while !are_equal(words[position].as_bytes(), word.as_bytes()) {
        position += 1;
        assert!(position < words.len(), "the default is not one of the key's words");
    }
    Unset::Word([position as u8; VARIANTS_MAX])
}

/// Compares two slices, which a `const fn` cannot do with `==`.
const fn are_equal(left: &[u8], right: &[u8]) -> bool {
    match (left, right) {
        ([a, left @ ..], [b, right @ ..]) => *a == *b && are_equal(left, right),
        _ => left.is_empty() && right.is_empty(),
    }
}

/// Returns `default` in 32 bits, after checking that it is within the range of the type `of`.
const fn in_range(of: &Type, default: u64) -> u32 {
    assert!(of.range().contains(default), "the default is out of range");
    narrow(default)
}

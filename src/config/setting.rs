//! A key with a Rust type, and the functions with which `schema` declares one.
//!
//! They all run in the compiler, so a failed assertion here is a compile error.
//!
//! A *word* is one of a key's fixed choices, such as `off`. A *variant* is a profile, a handler's mode or a kind of check;
//! a key may be limited to some variants, or have another default in one. The empty structs such as [`Text`] are markers,
//! which only select the code that reads the value.

use core::marker::PhantomData;
use core::ops::{Deref, RangeInclusive};
use core::time::Duration;

use super::key::{Format, Key, ObjectKind, PATH_MAX, SOCKET_PATH_MAX, Type, Unset, VARIANTS_MAX, Variant};
use crate::encoding::names::Named;

/// A key of the object `O` whose value is read as `T`.
///
/// `T` is `bool`, `u64`, `Duration`, an enum, an [`Object`], or one of the markers below. A single value without a
/// default is an `Option`.
pub struct Setting<O, T> {
    pub key: Key,
    types: PhantomData<(O, T)>,
}

/// A kind of object with fixed keys.
pub trait Object {
    const KIND: ObjectKind;
    /// The object's keys, in the order of the manual.
    const KEYS: &'static [&'static Key];
}

/// A string or a path.
pub struct Text;
pub struct Size;
pub struct Percentage;
pub struct List;
/// A list of the words of the enum `W`.
pub struct Words<W>(PhantomData<W>);
pub struct Map;
pub struct Command;
/// A word of the enum `W`, or else a `T`.
pub struct WordOr<W, T>(PhantomData<(W, T)>);

/// Declares a flag, which is false by default.
pub const fn flag<O>(name: &str) -> Setting<O, bool> {
    Setting::<O, bool>::new(name, Type::Flag).if_unset(Unset::False)
}

pub const fn duration<O>(name: &str, range: RangeInclusive<Duration>) -> Setting<O, Option<Duration>> {
    let min_millis = narrow(range.start().as_millis() as u64);
    Setting::new(name, Type::Duration { min_millis, max_millis: range.end().as_millis() as u64 })
}

pub const fn number<O>(name: &str, range: RangeInclusive<usize>) -> Setting<O, Option<u64>> {
    let (min, max) = ends(range);
    Setting::new(name, Type::Number { min, max })
}

pub const fn number_or_percentage<O>(name: &str, range: RangeInclusive<usize>) -> Setting<O, Option<u64>> {
    let (min, max) = ends(range);
    Setting::new(name, Type::NumberOrPercentage { min, max })
}

pub const fn percentage<O>(name: &str) -> Setting<O, Percentage> {
    Setting::new(name, Type::Percentage)
}

pub const fn size<O>(name: &str, bytes: RangeInclusive<usize>) -> Setting<O, Option<Size>> {
    let (min, max) = ends(bytes);
    Setting::new(name, Type::Size { min, max })
}

pub const fn text<O>(name: &str, length: RangeInclusive<usize>, format: Format) -> Setting<O, Option<Text>> {
    Setting::new(name, texts(length, format))
}

/// The strings in a list or map.
pub const fn texts(length: RangeInclusive<usize>, format: Format) -> Type {
    let (min, max) = ends(length);
    Type::Text { min, max, format }
}

pub const fn path<O>(name: &str) -> Setting<O, Option<Text>> {
    Setting::new(name, Type::Path { max: PATH_MAX })
}

pub const fn socket_path<O>(name: &str) -> Setting<O, Option<Text>> {
    Setting::new(name, Type::Path { max: SOCKET_PATH_MAX })
}

/// Declares a key that takes one word of the enum `W`. `default` is a variant's `as_str()`, which a generic `const fn`
/// cannot call itself.
pub const fn word<O, W: Named>(name: &str, default: &str) -> Setting<O, W> {
    let mut setting = Setting::<O, W>::new(name, Type::Word);
    setting.key.words = W::NAMES;
    setting.if_unset(word_default(W::NAMES, default))
}

pub const fn words<O, W: Named>(name: &str) -> Setting<O, Words<W>> {
    let mut setting = Setting::new(name, list_type(0..=W::NAMES.len(), false, &Type::Word));
    setting.key.words = W::NAMES;
    setting
}

pub const fn list<O>(name: &str, length: RangeInclusive<usize>, of: &'static Type) -> Setting<O, List> {
    Setting::new(name, list_type(length, false, of))
}

/// A list without duplicates.
pub const fn set<O>(name: &str, length: RangeInclusive<usize>, of: &'static Type) -> Setting<O, List> {
    Setting::new(name, list_type(length, true, of))
}

pub const fn map<O>(name: &str, max: usize, names: Format, of: &'static Type) -> Setting<O, Map> {
    Setting::new(name, Type::Map { max: narrow(max as u64), names, of })
}

pub const fn object<O, Inner: Object>(name: &str) -> Setting<O, Inner> {
    Setting::new(name, Type::Object(Inner::KIND))
}

pub const fn command<O>(name: &str) -> Setting<O, Command> {
    Setting::new(name, Type::Command)
}

impl<O> Setting<O, Option<Duration>> {
    pub(super) const fn default(self, value: Duration) -> Setting<O, Duration> {
        self.number_default(value.as_millis() as u64)
    }
}

impl<O> Setting<O, Option<u64>> {
    pub(super) const fn default(self, value: u64) -> Setting<O, u64> {
        self.number_default(value)
    }
}

impl<O> Setting<O, Option<Size>> {
    pub(super) const fn default(self, bytes: usize) -> Setting<O, Size> {
        self.number_default(bytes as u64)
    }
}

impl<O> Setting<O, Option<Text>> {
    pub(super) const fn default(self, text: &'static str) -> Setting<O, Text> {
        assert!(self.key.of.range().contains(text.len() as u64), "the default has the wrong length");
        if let Type::Path { .. } = self.key.of {
            assert!(matches!(text.as_bytes(), [b'/', ..]), "the default is not an absolute path");
        }
        self.if_unset(Unset::Text(text))
    }
}

impl<O, W: Named, T> Setting<O, WordOr<W, T>> {
    pub(super) const fn default(self, word: &str) -> Self {
        self.if_unset(word_default(W::NAMES, word))
    }
}

impl<O, T> Setting<O, T> {
    /// Also accepts the words of `W`.
    pub(super) const fn or_word<W: Named>(mut self) -> Setting<O, WordOr<W, T>> {
        self.key.words = W::NAMES;
        Setting::of(self.key)
    }

    pub(super) const fn required(self) -> Self {
        self.if_unset(Unset::Required)
    }

    /// The same key in another kind of object.
    pub(super) const fn repeated<Other>(&self) -> Setting<Other, T> {
        Setting::of(self.key)
    }

    /// The same key in another kind of object, without the default.
    pub(super) const fn inherited<Other>(&self) -> Setting<Other, Option<T>> {
        self.repeated().if_unset(Unset::NoDefault)
    }

    /// Adds a variant to those that the key is limited to.
    pub(super) const fn used_by(mut self, variant: Variant) -> Self {
        self.key.only |= 1 << variant;
        self
    }

    /// Changes the default of one variant to a number, to milliseconds, or to the position of a word.
    pub(super) const fn variant_default(mut self, variant: Variant, value: u64) -> Self {
        match &mut self.key.unset {
            Unset::Number(numbers) => numbers[variant] = in_range(&self.key.of, value),
            Unset::Word(positions) => positions[variant] = value as u8,
            _ => panic!("the key has no common default"),
        }
        self
    }

    const fn number_default<U>(self, value: u64) -> Setting<O, U> {
        let value = in_range(&self.key.of, value);
        self.if_unset(Unset::Number([value; VARIANTS_MAX]))
    }

    const fn if_unset<U>(mut self, unset: Unset) -> Setting<O, U> {
        self.key.unset = unset;
        Setting::of(self.key)
    }

    const fn new(name: &str, of: Type) -> Self {
        Self::of(Key::new(name, of))
    }

    const fn of(key: Key) -> Self {
        Self { key, types: PhantomData }
    }
}

impl<O, T> Deref for Setting<O, T> {
    type Target = Key;

    fn deref(&self) -> &Key {
        &self.key
    }
}

const fn list_type(length: RangeInclusive<usize>, is_set: bool, of: &'static Type) -> Type {
    let (min, max) = ends(length);
    assert!(min <= 1, "readers only check whether a list is empty");
    Type::List { min: min as u8, max, is_set, of }
}

const fn word_default(words: &[&str], word: &str) -> Unset {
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

const fn in_range(of: &Type, default: u64) -> u32 {
    assert!(of.range().contains(default), "the default is out of range");
    narrow(default)
}

const fn ends(range: RangeInclusive<usize>) -> (u32, u32) {
    (narrow(*range.start() as u64), narrow(*range.end() as u64))
}

const fn narrow(number: u64) -> u32 {
    assert!(number <= u32::MAX as u64, "a key stores this number in 32 bits");
    number as u32
}

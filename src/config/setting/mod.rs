//! A key of the configuration together with the Rust type of its value.
//!
//! `schema` declares each key as a static, such as `duration("interval", range).default(secs(3))`. The first function
//! comes from `constructors`, and the methods after it from `modifiers`. They all run in the compiler, so a failed
//! assertion in them is a compile error.
//!
//! The empty structs such as [`Text`] are markers, which only select the code that reads the value. A *word* is one of a
//! key's fixed choices, such as `off`.

mod constructors;
mod modifiers;

use core::marker::PhantomData;
use core::ops::Deref;

use super::key::{Key, ObjectKind, Type, Unset};
pub use constructors::{
    command, duration, flag, list, map, number, number_or_percentage, object, path, percentage, set, size,
    socket_path, text, texts, word, words,
};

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
/// A number of bytes, such as `"1MiB"`.
pub struct Size;
/// A share such as `"50%"`.
pub struct Percentage;
/// A list, whose elements the caller reads one by one.
pub struct List;
/// A list of the words of the enum `W`.
pub struct Words<W>(PhantomData<W>);
/// An object whose keys the operator chooses.
pub struct Map;
/// A program and its arguments.
pub struct Command;
/// A word of the enum `W`, or else a `T`.
pub struct WordOr<W, T>(PhantomData<(W, T)>);

impl<O, T> Setting<O, T> {
    const fn new(name: &str, of: Type) -> Self {
        Self::of(Key::new(name, of))
    }

    const fn of(key: Key) -> Self {
        Self { key, types: PhantomData }
    }

    /// Sets what applies if the file lacks the key. The result may have another value type `U`. For example, a default
    /// turns `Option<Duration>` into `Duration`.
    const fn if_unset<U>(mut self, unset: Unset) -> Setting<O, U> {
        self.key.unset = unset;
        Setting::of(self.key)
    }
}

impl<O, T> Deref for Setting<O, T> {
    type Target = Key;

    fn deref(&self) -> &Key {
        &self.key
    }
}

/// Converts a number to the 32 bits in which a key stores it.
const fn narrow(number: u64) -> u32 {
    assert!(number <= u32::MAX as u64, "a key stores this number in 32 bits");
    number as u32
}

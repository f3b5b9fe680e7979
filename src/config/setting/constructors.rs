//! One function for each type of key, with which `schema` begins a declaration.
//!
//! For example, `number("rise", 1..=100)` declares a whole number in that range. Most keys start without a default, so
//! their type is an `Option` until `.default(…)` follows. `O` is the kind of object that has the key.

use core::ops::RangeInclusive;
use core::time::Duration;

use super::modifiers::word_default;
use super::{Command, List, Map, Object, Percentage, Setting, Size, Text, Words, narrow};
use crate::config::key::{Format, PATH_MAX, SOCKET_PATH_MAX, Type, Unset};
use crate::encoding::names::Named;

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

/// The type of a string with `length` bytes. It declares no key, but the elements of a list or a map.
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

/// Declares a key whose value is a *word*: the name of one variant of the enum `W`.
///
/// The default is passed as a string, such as `Level::Info.as_str()`. A generic `const fn` could not get the name from
/// a variant itself.
pub const fn word<O, W: Named>(name: &str, default: &str) -> Setting<O, W> {
    let mut setting = Setting::<O, W>::new(name, Type::Word);
    setting.key.words = W::NAMES;
    setting.if_unset(word_default(W::NAMES, default))
}

/// Declares a key whose value is a list of words of the enum `W`.
pub const fn words<O, W: Named>(name: &str) -> Setting<O, Words<W>> {
    let mut setting = Setting::new(name, list_type(0..=W::NAMES.len(), false, &Type::Word));
    setting.key.words = W::NAMES;
    setting
}

/// Declares a list with elements of the type `of`. It may have duplicates.
pub const fn list<O>(name: &str, length: RangeInclusive<usize>, of: &'static Type) -> Setting<O, List> {
    Setting::new(name, list_type(length, false, of))
}

/// A list without duplicates.
pub const fn set<O>(name: &str, length: RangeInclusive<usize>, of: &'static Type) -> Setting<O, List> {
    Setting::new(name, list_type(length, true, of))
}

/// Declares an object with up to `max` members, whose keys the operator chooses. The keys have the format `names`, and
/// the values the type `of`.
pub const fn map<O>(name: &str, max: usize, names: Format, of: &'static Type) -> Setting<O, Map> {
    Setting::new(name, Type::Map { max: narrow(max as u64), names, of })
}

/// Declares an inner object with fixed keys.
pub const fn object<O, Inner: Object>(name: &str) -> Setting<O, Inner> {
    Setting::new(name, Type::Object(Inner::KIND))
}

/// Declares a program with its arguments.
pub const fn command<O>(name: &str) -> Setting<O, Command> {
    Setting::new(name, Type::Command)
}

/// The type of a list. `is_set` forbids duplicates.
const fn list_type(length: RangeInclusive<usize>, is_set: bool, of: &'static Type) -> Type {
    let (min, max) = ends(length);
    assert!(min <= 1, "readers only check whether a list is empty");
    Type::List { min: min as u8, max, is_set, of }
}

/// The two ends of a range, in the 32 bits in which a key stores them.
const fn ends(range: RangeInclusive<usize>) -> (u32, u32) {
    (narrow(*range.start() as u64), narrow(*range.end() as u64))
}

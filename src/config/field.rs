//! Reads the value of one key: checks it, supplies the default, and records it for `check-config --show`.
//!
//! A *key* is the declaration of a setting, with its type and default. A *field* is that key in one object of the file, and
//! its *spot* is the value there, with its path and position. A *word* is one of a key's fixed choices, such as `off`. A
//! getter reports an invalid value and goes on as if the key were not set, so that one reading finds all mistakes.

use core::marker::PhantomData;
use core::ops::Deref;
use core::time::Duration;

use super::file::{Kind, Spot};
use super::key::{Key, Range, Type, Unset, Variant};
use super::report::{Report, join, quoted};
use super::setting::{List, Map, Setting, Size, Text, WordOr, Words};
use super::spot::word_position;
use super::units;
use crate::encoding::names::{Named, position};

/// A key in one object of the file, which may or may not set it. `T` decides which getters it has.
pub struct Field<'s, 'v, T> {
    any: AnyField<'s, 'v>,
    value: PhantomData<T>,
}

/// The part of a [`Field`] that is the same for all types.
#[derive(Clone, Copy)]
pub struct AnyField<'s, 'v> {
    object: &'s ObjectValues<'v>,
    pub key: &'static Key,
}

/// The values that one object of the file has for its known keys.
#[derive(Clone)]
pub struct ObjectValues<'v> {
    pub path: String,
    pub at: usize,
    /// The file's profile or the handler's mode. Defaults can depend on it.
    pub variant: Variant,
    values: Vec<(&'static Key, Spot<'v>)>,
}

/// The type of a setting that `get` can read. A key without a default has an `Option` as its type. Any other number,
/// duration, size, text or word was declared with a default, so its getter can rely on finding one.
pub trait Read<'v>: Sized {
    type Value;

    fn read(field: Field<'_, 'v, Self>, report: &mut Report) -> Self::Value;
}

impl<'s, 'v, T> Field<'s, 'v, T> {
    pub fn new<O>(object: &'s ObjectValues<'v>, setting: &'static Setting<O, T>) -> Self {
        AnyField::new(object, setting).typed()
    }

    pub fn get(self, report: &mut Report) -> T::Value
    where
        T: Read<'v>,
    {
        T::read(self, report)
    }
}

impl Read<'_> for bool {
    type Value = Self;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Self {
        let mut flag = false;
        if let Some(spot) = field.spot() {
            match spot.value.kind {
                Kind::Bool(value) => flag = value,
                _ => report.wrong_bare_type(spot, "true or false"),
            }
        }
        report.show(field.key, flag);
        flag
    }
}

impl Read<'_> for Duration {
    type Value = Self;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Self {
        field.without_default().get_or(report, Self::from_millis(field.default_number()))
    }
}

impl Read<'_> for Option<Duration> {
    type Value = Self;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Self {
        let spot = field.spot()?;
        let read =
            spot.value.whole().map(Duration::from_secs).or_else(|| units::duration(spot.value.text()?));
        let Some(duration) = read else {
            report.wrong_type(spot, "a duration (\"500ms\", \"10s\", \"5m\", \"24h\", or whole seconds)");
            return None;
        };

        let Range { min, max } = field.key.of.range();
        let (from, to) = (Duration::from_millis(min), Duration::from_millis(max));
        if !(from..=to).contains(&duration) {
            let [shown, from, to] = [duration, from, to].map(units::show_duration);
            report.at(spot, format!("must be from {from} to {to}, not {shown}"));
            return None;
        }

        report.show(field.key, units::show_duration(duration));
        Some(duration)
    }
}

impl<'s, 'v> Field<'s, 'v, Duration> {
    pub fn without_default(self) -> Field<'s, 'v, Option<Duration>> {
        self.typed()
    }
}

impl Field<'_, '_, Option<Duration>> {
    /// Reads a duration whose default depends on other settings.
    pub fn get_or(self, report: &mut Report, default: Duration) -> Duration {
        report.show(self.key, units::show_duration(default));
        self.get(report).unwrap_or(default)
    }
}

impl Read<'_> for u64 {
    type Value = Self;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Self {
        field.typed::<Option<Self>>().get_or(report, field.default_number())
    }
}

impl Field<'_, '_, Option<u64>> {
    /// Reads a number whose default depends on other settings.
    pub fn get_or(self, report: &mut Report, default: u64) -> u64 {
        let mut number = default;
        if let Some(spot) = self.spot() {
            let Range { min, max } = self.key.of.range();
            let out_of_range =
                |digits: &str| format!("must be a whole number from {min} to {max}, not {}", quoted(digits));

            match (spot.value.count(), &spot.value.kind) {
                (Some(read), _) if (min..=max).contains(&read) => number = read,
                (_, Kind::Number(digits)) => report.at(spot, out_of_range(digits)),
                (Some(_), Kind::Text(digits)) => report.at(spot, out_of_range(digits)),
                _ => report.wrong_bare_type(spot, "a whole number"),
            }
        }
        report.show(self.key, number);
        number
    }
}

impl Read<'_> for Size {
    type Value = u64;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> u64 {
        let mut size = field.default_number();
        if let Some(spot) = field.spot() {
            let range = field.key.of.range();
            match spot.value.whole().or(units::size(field.written())) {
                Some(read) if range.contains(read) => size = read,
                _ => {
                    let (from, to) = (units::show_size(range.min), units::show_size(range.max));
                    let text = format!(
                        "must be a size from {from} to {to}, such as \"1MiB\" or \"64KiB\", or bytes"
                    );
                    report.at(spot, text);
                }
            }
        }
        report.show(field.key, units::show_size(size));
        size
    }
}

impl Read<'_> for Text {
    type Value = Box<str>;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Box<str> {
        let Unset::Text(default) = field.key.unset else { unreachable!() };
        report.show(field.key, default);
        field.typed::<Option<Self>>().get(report).unwrap_or(default).into()
    }
}

impl<'v> Read<'v> for Option<Text> {
    type Value = Option<&'v str>;

    fn read(field: Field<'_, 'v, Self>, report: &mut Report) -> Option<&'v str> {
        let (spot, max) = (field.spot()?, field.key.of.length_max());
        let text = match field.key.of {
            Type::Path { .. } => spot.path(report, max)?,
            _ => spot.text(report, max)?,
        };
        report.show(field.key, text);
        Some(text)
    }
}

impl<W: Named> Read<'_> for W {
    type Value = Self;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Self {
        Self::at(field.checked_word(report))
    }
}

impl<'s, 'v, W: Named, T> Field<'s, 'v, WordOr<W, T>> {
    /// The word that is set or is the default. If there is none, read [`Field::otherwise`].
    pub fn word(self, report: &mut Report) -> Option<W> {
        self.optional_word(report).map(W::at)
    }

    /// The same key, to be read as its other type if it is not one of the words.
    pub fn otherwise(self) -> Field<'s, 'v, T> {
        self.typed()
    }
}

impl<W: Named> Read<'_> for Words<W> {
    type Value = Vec<W>;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Vec<W> {
        let mut words = Vec::new();
        for spot in &field.typed::<List>().limited(report, "words") {
            if let Some(position) = spot.word(report, field.key.words) {
                words.push(W::at(position));
            }
        }
        report.show_list(field.key, words.iter().copied().map(W::name));
        words
    }
}

impl<'v> Field<'_, 'v, List> {
    /// Returns the list's elements. There are none if the key is not set.
    pub fn list(self, report: &mut Report) -> Vec<Spot<'v>> {
        self.spot().and_then(|spot| spot.list(report)).unwrap_or_default()
    }

    /// Returns the list's elements up to the key's limit, and reports any more. That message calls them `what`.
    pub fn limited(self, report: &mut Report, what: &str) -> Vec<Spot<'v>> {
        let (mut spots, max) = (self.list(report), self.key.of.length_max());
        if let Some(spot) = spots.get(max) {
            report.at(spot, too_many(spots.len(), what, max));
        }
        spots.truncate(max);
        spots
    }

    /// The valid strings of a [limited](Field::limited) list.
    pub fn texts(self, report: &mut Report, what: &str) -> Vec<(&'v str, Spot<'v>)> {
        let (spots, max) = (self.limited(report, what), self.key.of.element().length_max());
        spots.into_iter().filter_map(|spot| Some((spot.text(report, max)?, spot))).collect()
    }

    pub fn is_empty_list(self) -> bool {
        self.spot().is_some_and(|spot| matches!(&spot.value.kind, Kind::List(items) if items.is_empty()))
    }
}

impl<'v> Field<'_, 'v, Map> {
    /// Returns the object's [members](Spot::members) up to the key's limit, and refuses the file if there are more.
    pub fn members(self, report: &mut Report) -> Vec<(&'v str, usize, Spot<'v>)> {
        let Some(spot) = self.spot() else { return Vec::new() };
        let mut members = spot.members(report).unwrap_or_default();

        let max = self.key.of.length_max();
        if members.len() > max {
            report.refuse(spot.value.at, &spot.path, too_many(members.len(), self.key.name(), max));
        }
        members.truncate(max);
        members
    }
}

impl<'s, 'v> AnyField<'s, 'v> {
    pub fn new(object: &'s ObjectValues<'v>, key: &'static Key) -> Self {
        Self { object, key }
    }

    /// The value, if the file sets it.
    pub fn spot(self) -> Option<&'s Spot<'v>> {
        // Each key is a static, so its address identifies it.
        let (_, spot) = self.object.values.iter().rfind(|(key, _)| core::ptr::eq(*key, self.key))?;
        Some(spot)
    }

    pub fn is_set(self) -> bool {
        self.spot().is_some()
    }

    /// The unchecked string in the file. Empty if the key is not set, or has another type of value.
    pub fn written(self) -> &'v str {
        self.spot().and_then(|spot| spot.value.text()).unwrap_or_default()
    }

    pub fn path(self) -> String {
        join(&self.object.path, self.key.name())
    }

    /// Reports a problem at the value, if the file sets it.
    pub fn reject(self, report: &mut Report, text: &str) {
        if let Some(spot) = self.spot() {
            report.at(spot, text);
        }
    }

    /// Like [`AnyField::reject`], for a warning.
    pub fn warn(self, report: &mut Report, text: &str) {
        if let Some(spot) = self.spot() {
            report.warn(spot, text);
        }
    }

    /// Returns the parsed value, or reports the error at this key.
    pub fn parsed<T>(self, report: &mut Report, result: Result<T, String>) -> Option<T> {
        result.map_err(|why| self.reject(report, &why)).ok()
    }

    /// Reads the value as an object with these keys.
    pub fn open(self, report: &mut Report, keys: &[&'static Key]) -> ObjectValues<'v> {
        match self.spot() {
            Some(spot) => ObjectValues::open(report, spot, keys),
            None => ObjectValues::empty(self.path(), self.object.at),
        }
    }

    /// The position of the value among the key's words. Reports any other value.
    fn checked_word(self, report: &mut Report) -> usize {
        let written = self.spot().and_then(|spot| spot.word(report, self.key.words));
        let Some(word) = written.or(self.default_word()) else { unreachable!() };
        report.show(self.key, self.key.words[word]);
        word
    }

    /// The position of the value among the key's words, if it is one of them.
    fn optional_word(self, report: &mut Report) -> Option<usize> {
        let word =
            if self.is_set() { word_position(self.key.words, self.written())? } else { self.default_word()? };
        report.show(self.key, self.key.words[word]);
        Some(word)
    }

    fn default_word(self) -> Option<usize> {
        let Unset::Word(positions) = &self.key.unset else { return None };
        Some(positions[self.object.variant].into())
    }

    fn default_number(self) -> u64 {
        let Unset::Number(numbers) = &self.key.unset else { unreachable!() };
        numbers[self.object.variant].into()
    }

    fn typed<T>(self) -> Field<'s, 'v, T> {
        Field { any: self, value: PhantomData }
    }
}

impl<'v> ObjectValues<'v> {
    pub fn open(report: &mut Report, spot: &Spot<'v>, keys: &[&'static Key]) -> Self {
        let mut fields = Self::empty(spot.path.clone(), spot.value.at);
        let known: Vec<&str> = keys.iter().map(|key| key.name()).collect();
        for (name, at, value) in spot.members(report).unwrap_or_default() {
            match position(&known, name) {
                Some(position) => fields.set(keys[position], value),
                None => report.unknown(at, &value.path, "unknown key", name, &known),
            }
        }
        fields
    }

    pub fn empty(path: String, at: usize) -> Self {
        Self { path, at, variant: 0, values: Vec::new() }
    }

    /// Sets a key's value, replacing any earlier one.
    pub fn set(&mut self, key: &'static Key, value: Spot<'v>) {
        self.values.push((key, value));
    }
}

// `derive` would ask for `T: Copy`.
impl<T> Copy for Field<'_, '_, T> {}

impl<T> Clone for Field<'_, '_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<'s, 'v, T> Deref for Field<'s, 'v, T> {
    type Target = AnyField<'s, 'v>;

    fn deref(&self) -> &Self::Target {
        &self.any
    }
}

fn too_many(count: usize, what: &str, max: usize) -> String {
    format!("there are {count} {what}; at most {max} are allowed")
}

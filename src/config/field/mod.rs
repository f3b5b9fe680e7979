//! Reads the value of one key: checks it, supplies the default, and records it for `check-config --show`.
//!
//! A [`Key`] is the declaration of a setting, with its type and default. A [`Field`] is that key in one object of the
//! file, and its [`Spot`] is the value there, with its path and position.
//!
//! The getters for each type are in `scalars`, `words` and `collections`. A getter reports an invalid value and goes on as
//! if the key were not set, so that one reading finds all mistakes.

mod collections;
mod scalars;
mod words;

use core::marker::PhantomData;
use core::ops::Deref;

use super::file::Spot;
use super::key::{Key, Variant};
use super::report::{Report, join};
use super::setting::Setting;
use crate::encoding::names::position;

/// A key in one object of the file, which may or may not set it. `T` decides which getters it has.
pub struct Field<'s, 'v, T> {
    any: AnyField<'s, 'v>,
    value: PhantomData<T>,
}

/// A type of setting that [`Field::get`] can read.
///
/// A key without a default has a type such as `Option<Duration>`. A plain type such as `Duration` means that the key
/// was declared with a default, so the getter can rely on finding one.
pub trait Read<'v>: Sized {
    /// What reading the setting returns.
    type Value;

    fn read(field: Field<'_, 'v, Self>, report: &mut Report) -> Self::Value;
}

impl<'s, 'v, T> Field<'s, 'v, T> {
    pub fn new<O>(object: &'s ObjectValues<'v>, setting: &'static Setting<O, T>) -> Self {
        AnyField::new(object, setting).typed()
    }

    /// Reads the value, or the default if the key is not set.
    pub fn get(self, report: &mut Report) -> T::Value
    where
        T: Read<'v>,
    {
        T::read(self, report)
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

/// The part of a [`Field`] that is the same for all types.
#[derive(Clone, Copy)]
pub struct AnyField<'s, 'v> {
    object: &'s ObjectValues<'v>,
    pub key: &'static Key,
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

    /// The key's path for messages, such as `apps.web.interval`.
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

    /// Turns this into a [`Field`] of the type `T`, which decides which getters it has. One getter also uses this to
    /// hand the work to the getter of another type.
    fn typed<T>(self) -> Field<'s, 'v, T> {
        Field { any: self, value: PhantomData }
    }
}

/// The values that one object of the file has for its known keys.
#[derive(Clone)]
pub struct ObjectValues<'v> {
    /// The object's path, such as `apps.web`.
    pub path: String,
    /// The object's byte offset in the file.
    pub at: usize,
    /// Selects among a key's defaults. At the top level, it is the position of the file's `profile` in its enum. In a
    /// handler, it is that of the handler's `mode`.
    pub variant: Variant,
    values: Vec<(&'static Key, Spot<'v>)>,
}

impl<'v> ObjectValues<'v> {
    /// Collects the values of the object at `spot`, and reports the keys that are not among `keys`.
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

    /// An object in which no key is set.
    pub fn empty(path: String, at: usize) -> Self {
        Self { path, at, variant: 0, values: Vec::new() }
    }

    /// Sets a key's value, replacing any earlier one.
    pub fn set(&mut self, key: &'static Key, value: Spot<'v>) {
        self.values.push((key, value));
    }
}

//! Reads one JSON object according to its settings in `schema`. A *field* is one key of that object, whether it is set or
//! not, and a *spot* is a value with its place in the file. A *variant* is the profile or mode that selects the defaults.
//!
//! The compiler makes a copy of a generic function for each type, which enlarges the program. So the generic methods
//! here do very little. Their types make sure that a setting belongs to this kind of object, and the work is done in
//! `field`, mostly by code that is not generic.

use core::marker::PhantomData;
use core::ops::Deref;

use super::field::{AnyField, Field, ObjectValues, Read};
use super::file::Spot;
use super::key::Variant;
use super::report::Report;
use super::schema::handler::Handler;
use super::schema::node::{NodeEntry, REPLACEMENTS};
use super::schema::top::{Profile, Top};
use super::setting::{Object, Setting};
use crate::delivery::Mode;

/// An object of the kind `O`. Its getters report an invalid value, and go on as if the key were not set.
pub struct Section<'v, O> {
    fields: ObjectValues<'v>,
    kind: PhantomData<O>,
}

impl<'v, O: Object> Section<'v, O> {
    /// Opens an object, and reports unknown and duplicate keys. A value of another type is reported and treated as
    /// empty.
    pub fn open(report: &mut Report, spot: &Spot<'v>) -> Self {
        Self::of(ObjectValues::open(report, spot, O::KEYS))
    }

    /// An object in which no key is set.
    pub fn empty() -> Self {
        Self::of(ObjectValues::empty(String::new(), 0))
    }

    /// Checks a single value, supplies the default, and records the result for `check-config --show`.
    pub fn get<T: Read<'v>>(&self, setting: &'static Setting<O, T>, report: &mut Report) -> T::Value {
        self.field(setting).get(report)
    }

    /// Opens an inner object. If the file has none, all its keys have their defaults.
    pub fn child<Inner: Object>(
        &self,
        setting: &'static Setting<O, Inner>,
        report: &mut Report,
    ) -> Section<'v, Inner> {
        Section::of(self.field(setting).open(report, Inner::KEYS))
    }

    /// Returns a key of this object without reading its value. Use this for a list or a map, or to pass the key to a
    /// function that reads several keys alike.
    pub fn field<T>(&self, setting: &'static Setting<O, T>) -> Field<'_, 'v, T> {
        Field::new(&self.fields, setting)
    }

    /// All keys of this kind of object, whether they are set or not.
    pub fn all_fields(&self) -> impl Iterator<Item = AnyField<'_, 'v>> {
        O::KEYS.iter().map(|key| AnyField::new(&self.fields, key))
    }

    pub fn spot<T>(&self, setting: &'static Setting<O, T>) -> Option<&Spot<'v>> {
        self.field(setting).spot()
    }

    pub fn is_set<T>(&self, setting: &'static Setting<O, T>) -> bool {
        self.field(setting).is_set()
    }

    fn of(fields: ObjectValues<'v>) -> Self {
        Self { fields, kind: PhantomData }
    }
}

impl<'v> Section<'v, Top> {
    pub fn use_defaults_of(&mut self, profile: Profile) {
        self.fields.variant = profile as Variant;
    }

    pub fn profile(&self) -> Profile {
        Profile::ALL[self.fields.variant]
    }

    /// The top level as one node sees it. The addresses in the node's `entry` in `nodes` replace those at the top
    /// level.
    pub fn overlaid(&self, entry: &Section<'v, NodeEntry>) -> Self {
        let mut fields = self.fields.clone();
        for (own, common) in &REPLACEMENTS {
            if let Some(spot) = AnyField::new(&entry.fields, own).spot() {
                fields.set(common, spot.clone());
            }
        }
        Self::of(fields)
    }
}

impl Section<'_, Handler> {
    pub fn use_defaults_of(&mut self, mode: Mode) {
        self.fields.variant = mode as Variant;
    }
}

impl<'v, O> Deref for Section<'v, O> {
    type Target = ObjectValues<'v>;

    fn deref(&self) -> &ObjectValues<'v> {
        &self.fields
    }
}

//! The getters for lists, and for objects whose keys the operator chooses, such as `apps`.
//!
//! They return each element as a [`Spot`], a value with its place in the file, for the caller to read. Most of them also
//! enforce the key's limit on the number of elements.

use super::Field;
use crate::config::file::{Kind, Spot};
use crate::config::report::Report;
use crate::config::setting::{List, Map};

impl<'v> Field<'_, 'v, List> {
    /// Returns the list's elements. There are none if the key is not set.
    pub fn list(self, report: &mut Report) -> Vec<Spot<'v>> {
        self.spot().and_then(|spot| spot.list(report)).unwrap_or_default()
    }

    /// Returns the list's elements up to the key's limit, and reports an error if there are more. `what` is the plural
    /// noun for the elements in that error, such as `checks`.
    pub fn limited(self, report: &mut Report, what: &str) -> Vec<Spot<'v>> {
        // `key.of` is the key's declared type, which has the limit.
        let (mut spots, max) = (self.list(report), self.key.of.length_max());
        if let Some(spot) = spots.get(max) {
            report.at(spot, too_many(spots.len(), what, max));
        }
        spots.truncate(max);
        spots
    }

    /// Like [`Field::limited`], for a list of strings. Returns each string with its spot. An invalid one is reported
    /// and left out.
    pub fn texts(self, report: &mut Report, what: &str) -> Vec<(&'v str, Spot<'v>)> {
        let (spots, max) = (self.limited(report, what), self.key.of.element().length_max());
        spots.into_iter().filter_map(|spot| Some((spot.text(report, max)?, spot))).collect()
    }

    pub fn is_empty_list(self) -> bool {
        self.spot().is_some_and(|spot| matches!(&spot.value.kind, Kind::List(items) if items.is_empty()))
    }
}

impl<'v> Field<'_, 'v, Map> {
    /// Returns the object's members, each as its key, the key's byte offset and its value. If there are more than the
    /// limit, the whole file is refused as too large.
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

fn too_many(count: usize, what: &str, max: usize) -> String {
    format!("there are {count} {what}; at most {max} are allowed")
}

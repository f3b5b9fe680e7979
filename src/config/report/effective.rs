//! Collects the *effective values*: what each key amounts to once its default is applied.
//!
//! `check-config --show` prints them as JSON. For any other command `Report::shown` is `None`, and nothing is recorded.

use serde_json::Value;

use super::Report;
use crate::config::key::Key;

impl Report {
    /// Records the effective value of a key, replacing any earlier one. The getters of `Section` call this.
    /// Other code calls it for lists and for values that it computes or normalises.
    pub fn show(&mut self, key: &Key, value: impl Into<Value>) {
        self.show_as(key.name(), value);
    }

    /// Like [`Report::show`], under a name that is not a declared key. That may be a comment such as `// env`, or a
    /// name that the operator chose, such as an app's.
    pub fn show_as(&mut self, name: &str, value: impl Into<Value>) {
        if let Some(shown) = &mut self.shown {
            shown.insert(name.into(), value.into());
        }
    }

    pub fn show_list(&mut self, key: &Key, items: impl IntoIterator<Item: ToString>) {
        self.show(key, items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>());
    }

    /// Removes a key from the effective values.
    pub fn hide(&mut self, key: &Key) {
        if let Some(shown) = &mut self.shown {
            shown.remove(key.name());
        }
    }

    /// Runs `read` and records the values that it shows as an object under `key`.
    pub fn nested<T>(&mut self, key: &str, read: impl FnOnce(&mut Self) -> T) -> T {
        let (result, object) = self.capture(read);
        self.show_as(key, object);
        result
    }

    /// Runs `read` and returns the values that it shows, instead of recording them.
    pub fn capture<T>(&mut self, read: impl FnOnce(&mut Self) -> T) -> (T, Value) {
        // Set the values so far aside, let `read` fill an empty object, and then put them back.
        let outer = self.shown.as_mut().map(core::mem::take);
        let result = read(self);
        (result, core::mem::replace(&mut self.shown, outer).into())
    }
}

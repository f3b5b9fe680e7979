//! [`Word`], the type of a reply's field that holds the name of an enum's variant, such as the state `up`.

use core::marker::PhantomData;
use core::ops::Deref;
use std::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::encoding::names::Named;

/// The name of a variant of the enum `T` in a reply. A daemon of another version may send a name that is unknown here. Such a
/// name is shown as it came, and equals no `T`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word<T>(Cow<'static, str>, PhantomData<T>);

impl<T> Word<T> {
    /// Makes a word from any text. This is for a value that `T` has no variant for, such as `none` in place of an app's
    /// state.
    pub const fn other(word: &'static str) -> Self {
        Self(Cow::Borrowed(word), PhantomData)
    }
}

impl<T: Named> Word<T> {
    /// The variant with this name, or `None` if this version has none.
    pub fn known(&self) -> Option<T> {
        T::named(self)
    }
}

impl<T: Named> From<T> for Word<T> {
    fn from(value: T) -> Self {
        Self::other(value.name())
    }
}

impl<T: Named> PartialEq<T> for Word<T> {
    fn eq(&self, value: &T) -> bool {
        self.0 == value.name()
    }
}

impl<T> Default for Word<T> {
    fn default() -> Self {
        Self::other("")
    }
}

impl<T> Deref for Word<T> {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl<T> Serialize for Word<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

impl<'de, T> Deserialize<'de> for Word<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|word| Self(word.into(), PhantomData))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::State;

    #[test]
    fn the_word_of_a_later_version_is_kept_and_equals_no_state() {
        let [failed, later] = [r#""failed""#, r#""draining""#]
            .map(|text| crate::encoding::json::read::<Word<State>>(text).unwrap());
        assert_eq!((failed.known(), failed == State::Dead), (Some(State::Dead), true));
        assert_eq!((later.known(), &*later), (None, "draining"));
        assert!(State::ALL.into_iter().all(|state| later != state));
    }
}

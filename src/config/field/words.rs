//! The getters for keys whose value is a *word*: one of a fixed set of strings, such as `"off"` or `"auto"`.
//!
//! The words are the names of an enum `W`, and a word's position among them selects the variant. A key may take one word
//! (`W`), a list of words ([`Words`]), or either a word or a value of another type ([`WordOr`]).
//!
//! `report.show` records a value for `check-config --show`. `spot()` is the value in the file, if the key is set.

use super::{AnyField, Field, Read};
use crate::config::key::Unset;
use crate::config::report::Report;
use crate::config::setting::{List, WordOr, Words};
use crate::config::spot::word_position;
use crate::encoding::names::Named;

impl<W: Named> Read<'_> for W {
    type Value = Self;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Self {
        Self::at(field.checked_word(report))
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

impl<'s, 'v, W: Named, T> Field<'s, 'v, WordOr<W, T>> {
    /// The word that the file sets, or the default word if the key is not set. Returns `None` if the value is not a
    /// word. The caller then reads it with [`Field::otherwise`].
    pub fn word(self, report: &mut Report) -> Option<W> {
        self.optional_word(report).map(W::at)
    }

    /// The same key, to be read as its other type if it is not one of the words.
    pub fn otherwise(self) -> Field<'s, 'v, T> {
        self.typed()
    }
}

impl AnyField<'_, '_> {
    /// For a key that takes only words: the position of its value among them. If the key is not set, or after reporting
    /// an invalid value, it is the position of the default. Such a key always has one.
    fn checked_word(self, report: &mut Report) -> usize {
        let written = self.spot().and_then(|spot| spot.word(report, self.key.words));
        let Some(word) = written.or(self.default_word()) else { unreachable!() };
        report.show(self.key, self.key.words[word]);
        word
    }

    /// For a key that also takes another type: the position of its value or its default among the words. Returns `None`
    /// for any other value, and reports nothing.
    fn optional_word(self, report: &mut Report) -> Option<usize> {
        let word = match self.is_set() {
            true => word_position(self.key.words, self.written())?,
            false => self.default_word()?,
        };
        report.show(self.key, self.key.words[word]);
        Some(word)
    }

    /// The position of the default word, if the key has one. It may depend on the object's `variant`, which is the
    /// file's profile or the handler's mode.
    fn default_word(self) -> Option<usize> {
        let Unset::Word(positions) = &self.key.unset else { return None };
        Some(positions[self.object.variant].into())
    }
}

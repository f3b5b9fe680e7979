//! Reads a member's gossip tags, such as `a.web=up`. Each value is parsed by the module that gives it meaning, and
//! `src/tags.md` describes the values.
//!
//! A member gossips its tags as its *metadata*, a MessagePack map of at most 512 bytes. If they do not fit, the metadata
//! has only some of them, and announces the complete set with a hash. That set travels separately, and is called the *long
//! tags*.
//!
//! `name` lists the tags, and `spelling` spells them. `meta` and `long` store the two forms, and `entries` encodes this
//! node's own tags.

mod entries;
mod long;
mod meta;
mod name;
mod spelling;

use crate::wire::serf;
pub use entries::{Entry, encode, from_text, size, size_of, to_text};
use long::Bounds;
pub use long::{Announcement, Packed};
use meta::Index;
pub use meta::Meta;
pub use name::Name;
pub use spelling::node_in_maint;

/// A member's tags: those in its metadata, or else its long tags.
#[derive(Clone, Copy)]
pub struct Tags<'a> {
    /// The encoded metadata. It has no tags if the long tags are used.
    meta: &'a [u8],
    /// The index of `meta`, if that is stored as a [`Meta`].
    index: Option<&'a Index>,
    /// The names and values of the long tags, one after the other. See [`Packed`].
    text: &'a str,
    /// The position of each long tag in `text`, sorted by name.
    long: &'a [Bounds],
}

impl<'a> Tags<'a> {
    /// The tags in this encoded metadata.
    pub fn of(meta: &'a [u8]) -> Self {
        Self { meta, index: None, text: "", long: &[] }
    }

    /// The value of a tag. If the metadata has the name twice, the last one wins, as it does in Serf's Go code.
    pub fn get(self, name: Name<'_>) -> Option<&'a str> {
        if let Some(index) = self.index {
            return index.get(self.meta, name);
        }
        // Only one of the two forms has tags. The long tags are searched here, and the metadata below.
        if let Some((key, value)) = self.long_from(name).first().map(|bounds| self.at(bounds)) {
            return if name.is(key.as_bytes()) { Some(value) } else { None };
        }
        // For `a.web`, `start` is the fixed `a.`, and `rest` is `web`.
        let (start, rest) = name.parts();
        serf::tag_by_parts(self.meta, start, rest)
    }

    pub fn has(self, name: Name<'_>) -> bool {
        self.get(name).is_some()
    }

    /// The subject and the value of each tag of one kind. The *subject* is the app, node or handler in a tag's name,
    /// such as `web` in `a.web`. So `each(Name::App)` yields pairs such as `("web", "up")`.
    pub fn each(self, kind: fn(&'a str) -> Name<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.starting(kind(""))
    }

    /// Like [`Tags::each`], but only for the subjects that begin with the subject of `first`. For example,
    /// `Name::Handler("dns.")` finds `h.dns.web` and `h.dns.shop`.
    pub fn starting(self, first: Name<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
        let (start, rest) = first.parts();
        let subject =
            move |name: &'a str| name.strip_prefix(start).filter(|subject| subject.starts_with(rest));
        // The long tags are sorted, so the matching ones stand together, from `first` on.
        let long = self.long_from(first);
        let long = &long[..long.iter().take_while(|bounds| subject(self.at(bounds).0).is_some()).count()];
        // The metadata is read only if the index says that it may have such a name.
        let may_match = self.index.is_none_or(|index| index.admits(start, rest));
        let meta = if may_match { self.meta } else { serf::NO_TAGS };
        let tags = serf::tags_starting(meta, start).chain(long.iter().map(move |bounds| self.at(bounds)));
        tags.filter_map(move |(name, value)| Some((subject(name)?, value)))
    }

    /// All names and values, including the operator's.
    pub fn all(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        serf::tags(self.meta).chain(self.long.iter().map(move |bounds| self.at(bounds)))
    }

    /// The long tags from `name` on, in sorted order. If the tag `name` exists, it is the first of them.
    fn long_from(self, name: Name<'_>) -> &'a [Bounds] {
        if self.long.is_empty() {
            return self.long;
        }
        let (start, rest) = name.parts();
        // Whether `key` sorts before the name, which is `start` followed by `rest`.
        let is_before = |key: &str| key.strip_prefix(start).map_or_else(|| key < start, |key| key < rest);
        &self.long[self.long.partition_point(|bounds| is_before(self.at(bounds).0))..]
    }

    /// The name and the value of the long tag at this position.
    fn at(self, &Bounds { name_start, value_start, end }: &Bounds) -> (&'a str, &'a str) {
        (
            &self.text[name_start as usize..value_start as usize],
            &self.text[value_start as usize..end as usize],
        )
    }
}

/// Whether this version of picored is older than 0.10, the oldest that may run beside this one.
pub fn is_too_old(version: &str) -> bool {
    // Those versions have a single digit between the dots.
    matches!(version.as_bytes(), [b'0', b'.', _, b'.', ..])
}

/// The message about a server whose version [`is_too_old`].
pub fn too_old_text(node: &str, version: &str) -> String {
    format!(
        "{node} runs picored {version}, which is too old for this version; upgrade it to 0.10 first (see upgrading.md)"
    )
}

#[cfg(test)]
mod tests;

//! What the parser knows about a key. `settings.md` declares the keys, and `schema` is generated from it.

/// One key that an object may have.
#[derive(Debug)]
pub struct Key {
    pub name: &'static str,
    pub of: Type,
    /// The default, then those of profiles or modes: `3s;lan=1s;wan=5s`. Empty if there is no fixed default.
    defaults: &'static str,
    /// The modes or kinds of check that use the key. Empty means all.
    pub only: &'static [&'static str],
}

/// What a key's value must be. Ranges include both ends.
#[derive(Debug)]
pub enum Type {
    Flag,
    /// A string of at most this many bytes.
    Text(usize),
    /// An absolute path of at most this many bytes.
    Path(usize),
    /// In milliseconds.
    Duration(u64, u64),
    Whole(u64, u64),
    /// In bytes.
    Size(u64, u64),
    /// One of these.
    Word(&'static [&'static str]),
    /// At most this many elements of a type.
    List(usize, &'static Type),
    /// An object with at most this many keys, which the operator chooses.
    Map(usize),
    /// A value with its own parser.
    Other,
}

pub const fn key(name: &'static str, of: Type, defaults: &'static str) -> Key {
    Key { name, of, defaults, only: &[] }
}

impl Key {
    pub const fn only(self, only: &'static [&'static str]) -> Self {
        Self { only, ..self }
    }

    /// In the notation of the file, without quotes.
    pub fn default(&self, variant: &str) -> &'static str {
        let (common, others) = self.defaults.split_once(';').unwrap_or((self.defaults, ""));
        others.split(';').find_map(|other| other.strip_prefix(variant)?.strip_prefix('=')).unwrap_or(common)
    }

    pub fn is_for(&self, variant: &str) -> bool {
        self.only.is_empty() || self.only.contains(&variant)
    }
}

impl Type {
    /// The most bytes of a string, or elements of a list or map.
    pub fn length_max(&self) -> usize {
        match *self {
            Self::Text(max) | Self::Path(max) | Self::List(max, _) | Self::Map(max) => max,
            _ => 0,
        }
    }

    /// The type of a list's elements.
    pub fn element(&self) -> &Self {
        if let Self::List(_, of) = self { of } else { self }
    }
}

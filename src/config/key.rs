//! What the parser and the manual know about a key. `setting` gives it a Rust type, and `schema` declares the keys.

use core::time::Duration;

use super::units;
use crate::encoding::names::names;

/// One key that an object may have.
///
/// Keys are statics. A pointer in a static must be adjusted when the program starts, which makes its page take memory
/// in every daemon. So the name and the defaults are stored inside the struct, and most keys contain no pointer at all.
#[derive(Clone, Copy)]
pub struct Key {
    name: [u8; NAME_LENGTH_MAX],
    name_length: u8,
    /// The type that the value must have.
    pub of: Type,
    /// The fixed strings, or *words*, that the key accepts. For [`Type::Word`] they are the only choices. For another
    /// type they are accepted too, as `"off"` may be in place of a duration.
    pub words: &'static [&'static str],
    /// What applies if the file does not set the key.
    pub unset: Unset,
    /// One bit for each [`Variant`] that uses the key. 0 means that all do.
    pub(super) only: u8,
}

/// Which variety of an object a key is read in. At the top level that is the `profile`, in a handler its `mode`, and in
/// a check its kind, such as `tcp`. The number is the position in the respective enum. It selects the key's default,
/// and decides whether the key applies at all.
pub type Variant = usize;

/// What a key's value must be. Ranges include both ends, and strings are measured in bytes.
#[derive(Clone, Copy)]
pub enum Type {
    Flag,
    Percentage,
    Duration {
        min_millis: u32,
        max_millis: u64,
    },
    Number {
        min: u32,
        max: u32,
    },
    NumberOrPercentage {
        min: u32,
        max: u32,
    },
    /// A size in bytes.
    Size {
        min: u32,
        max: u32,
    },
    Text {
        min: u32,
        max: u32,
        format: Format,
    },
    /// An absolute path.
    Path {
        max: u32,
    },
    /// One of [`Key::words`].
    Word,
    /// The name of an event. The handler's mode decides which there are.
    Event,
    /// A list. If it is a set, it may have no duplicates.
    List {
        min: u8,
        max: u32,
        is_set: bool,
        of: &'static Type,
    },
    /// An object whose keys the operator chooses.
    Map {
        max: u32,
        names: Format,
        of: &'static Type,
    },
    Object(ObjectKind),
    /// A program and its arguments.
    Command,
}

/// What applies if the file does not set a key.
#[derive(Clone, Copy)]
pub enum Unset {
    /// There is no declared default. The code that reads the key decides.
    NoDefault,
    Required,
    /// The default of a flag.
    False,
    Text(&'static str),
    /// The default for each [`Variant`]. A duration is in milliseconds, and a size in bytes.
    Number([u32; VARIANTS_MAX]),
    /// The default for each [`Variant`], as a position in [`Key::words`].
    Word([u8; VARIANTS_MAX]),
}

/// What a string must look like. The key's reader checks that, and the JSON schema has a pattern for it.
#[derive(Clone, Copy)]
pub enum Format {
    Anything,
    Printable,
    WithoutNul,
    /// The name of an app or a handler.
    Name,
    SiteName,
    /// DNS names with spaces between them.
    DnsNames,
    NodeName,
    ClusterName,
    TagName,
    /// The name of an environment variable.
    Variable,
    User,
    HeaderName,
    HostHeader,
    HttpUrl,
    HttpsUrl,
    PathOrUrl,
    /// An entry of `copy`: a folder or a database.
    Data,
    Ip,
    /// An IP address, or a host name with a domain.
    IpOrHost,
    /// An IP address with an optional port.
    Socket,
    /// An IP address or a host name, with an optional port.
    JoinTarget,
    /// A network such as `203.0.113.0/24`, or a single address.
    Network,
    /// An IP address or `localhost`, with a port.
    Tcp,
    /// The `address` of an HTTPS check.
    CheckAddress,
    /// The `tcp://` or `http://` URL of a witness.
    Witness,
    /// `off`, or a URL with `{addr}` as its host.
    Verify,
    GossipKey,
}

names! {
    /// The objects that have fixed keys.
    pub enum ObjectKind {
        Top = "file",
        Node = "node",
        App = "app",
        Check = "check",
        Handler = "handler",
        Safety = "safety",
        StatusPage = "status_page",
        Log = "log",
    }
}

/// A range of numbers that includes both ends.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Range {
    pub min: u64,
    pub max: u64,
}

impl Key {
    pub(super) const fn new(name: &str, of: Type) -> Self {
        assert!(name.len() <= NAME_LENGTH_MAX, "raise NAME_LENGTH_MAX");
        let mut bytes = [0; NAME_LENGTH_MAX];
        bytes.split_at_mut(name.len()).0.copy_from_slice(name.as_bytes());

        Self { name: bytes, name_length: name.len() as u8, of, words: &[], unset: Unset::NoDefault, only: 0 }
    }

    pub fn name(&self) -> &str {
        str::from_utf8(&self.name[..self.name_length.into()]).unwrap_or_default()
    }

    /// Whether the key applies in this variant.
    pub fn is_for(&self, variant: Variant) -> bool {
        self.only == 0 || self.only & (1 << variant) != 0
    }

    /// Returns the names of the variants that the key is limited to, given the names of all. Empty if it is not
    /// limited.
    pub fn only(&self, variants: &[&'static str]) -> Vec<&'static str> {
        let mut names = Vec::new();
        for (variant, name) in variants.iter().enumerate() {
            if self.only & (1 << variant) != 0 {
                names.push(*name);
            }
        }
        names
    }

    /// The default in the notation of the file, without quotes.
    pub fn written_default(&self, variant: Variant) -> Option<String> {
        match self.unset {
            Unset::NoDefault | Unset::Required => None,
            Unset::False => Some("false".into()),
            Unset::Text(text) => Some(text.into()),
            Unset::Number(numbers) => Some(self.of.written(numbers[variant].into())),
            Unset::Word(positions) => Some(self.words[usize::from(positions[variant])].into()),
        }
    }
}

impl Type {
    /// The range of a value, or of its length. It is 0 to 0 for a type that has none.
    pub const fn range(&self) -> Range {
        match *self {
            Self::Duration { min_millis, max_millis } => Range { min: min_millis as u64, max: max_millis },
            Self::Number { min, max }
            | Self::NumberOrPercentage { min, max }
            | Self::Size { min, max }
            | Self::Text { min, max, .. } => Range { min: min as u64, max: max as u64 },
            Self::List { min, max, .. } => Range { min: min as u64, max: max as u64 },
            Self::Path { max } | Self::Map { max, .. } => Range { min: 0, max: max as u64 },
            Self::Flag | Self::Percentage | Self::Word | Self::Event | Self::Object(_) | Self::Command => {
                Range { min: 0, max: 0 }
            }
        }
    }

    /// The most bytes of a string, or elements of a list or map.
    pub fn length_max(&self) -> usize {
        self.range().max as usize
    }

    /// The type of the values in a list or map. Any other type is returned as it is.
    pub fn element(&self) -> &Self {
        match self {
            Self::List { of, .. } | Self::Map { of, .. } => of,
            other => other,
        }
    }

    /// Formats a number of this type as one would write it in the file.
    pub fn written(&self, number: u64) -> String {
        match self {
            Self::Duration { .. } => units::show_duration(Duration::from_millis(number)),
            Self::Size { .. } => units::show_size(number),
            _ => number.to_string(),
        }
    }
}

impl Range {
    pub const fn contains(self, number: u64) -> bool {
        self.min <= number && number <= self.max
    }
}

/// The end of a range without a limit.
pub const UNLIMITED: usize = u32::MAX as usize;
/// Linux's length limit for the path of a file.
pub const PATH_MAX: u32 = 4_095;
/// Linux's length limit for the path of a Unix socket.
pub(super) const SOCKET_PATH_MAX: u32 = 107;
/// The most profiles or modes.
pub(super) const VARIANTS_MAX: usize = 5;
/// The room for a key's name, in bytes.
const NAME_LENGTH_MAX: usize = 22;

//! The gossip tags: their names, how to read them, and their size. Each value is parsed by the module that gives it
//! meaning, and `tags.md` describes the values.
//!
//! A member gossips its tags as its *metadata*, a MessagePack map of at most 512 bytes. If they do not fit, the metadata
//! has only some of them, and announces the complete set with a hash. That set travels separately, and is called the *long
//! tags*.
//!
//! Many names consist of a fixed start and a *subject*, which is an app, a node or a handler: `a.web` has the subject
//! `web`. In the comments on [`Name`], "the node" is the one that has the tag, and "this app" is the subject.

use core::fmt;
use core::ops::Deref;

use crate::encoding::hash::Fnv;
use crate::limits::LONG_TAGS_COUNT_MAX;
use crate::wire::serf;

/// The name of one of picored's own tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Name<'a> {
    Cluster,
    Version,
    /// The addresses to publish for the node.
    Publish,
    /// The addresses to publish for this app.
    PublishApp(&'a str),
    /// The state of this app.
    App(&'a str),
    /// Why this app is down or in maintenance.
    Why(&'a str),
    /// What the node has observed of this app on other servers.
    Observer(&'a str),
    /// The apps of this other node that the node has put into maintenance.
    Maint(&'a str),
    /// Why the node has put this other node into maintenance.
    MaintWhy(&'a str),
    /// When the maintenance that was set on the node itself ends, in seconds since 1970.
    MaintEnd,
    /// Why the dry runs of this handler fail.
    Retest(&'a str),
    /// What the name servers keep answering instead of this handler's published set.
    DnsDiffers(&'a str),
    /// The records of this handler's names that get no failover.
    Unmanaged(&'a str),
    /// A hash that changes when a dry run fails for a new reason.
    RetestHash,
    /// When this app's certificate expires, in seconds since 1970, once that is near.
    Certificate(&'a str),
    /// Which of this app's DNS names has no good certificate, and why.
    FailingName(&'a str),
    /// The number of this app's last failure, if `publish_max` keeps some of its servers out of DNS as backups.
    LastFailure(&'a str),
    /// The node takes itself for this app's primary. The value is its term.
    Writer(&'a str),
    /// Which data the node has, as the primary or a read-only standby of this app.
    Position(&'a str),
    /// Why the node's copies of this app's data keep failing.
    CopyFailure(&'a str),
    /// The node is a read-only standby of this app, and has no proof that it refuses writes.
    Writable(&'a str),
    /// The node was this app's only published server when its turn began.
    Place(&'a str),
    /// The verdict that the node has reached on its own instance of this app, if that is impaired or failing.
    Finding(&'a str),
    /// What this app's latest checks say, if that differs from the finding.
    Latest(&'a str),
    /// How this app is doing, while it fails only some checks.
    Strain(&'a str),
    /// This app's last page has lacked the text that its check looks for.
    MissingText(&'a str),
    /// The last release that the node got from `scripts/deploy`.
    Release,
    /// What this app's `version` setting has read, as a hash, with a number that rises with each change. It shows who has
    /// missed a release.
    Content(&'a str),
    /// How the node's copy of this site differs from the latest release. A current copy has no such tag.
    Copy(&'a str),
    /// Why the node, as a runner, does not publish this other node yet.
    HeldOut(&'a str),
    /// The node has heavy packet loss.
    PacketLoss,
    /// Why the node cannot write its state file.
    Disk,
    /// The handler that has closed the node's door, so that it refuses visitors.
    Door,
    /// Hashes of the settings that all nodes must share.
    Fingerprint,
    /// Hashes of the node's `nodes` setting, its checks and its alerts.
    Setup,
    /// When the settings or the secrets of one of the node's handlers last changed, in seconds since 1970.
    Changed,
    /// The node is new, and no other server has reached its web port yet.
    Newcomer,
    /// The server that would make this node's renewal of a certificate fail.
    Renewal,
    /// The runs of `HANDLER` or `HANDLER.APP`.
    Handler(&'a str),
    /// A value that differs between a node's processes. It shows whether a server was off, or had only paused.
    Start,
    /// The node claims the turn of a rolling maintenance.
    Claim,
    /// When the node's turn ends at the latest, in seconds since 1970.
    Until,
    /// How far the turn of `maint run` is.
    Run,
    /// The hash of the long tags, as an [`Announcement`].
    Long,
}

/// A tag's name and value.
pub type Entry = (String, String);

impl<'a> Name<'a> {
    /// Returns `None` for a name that only an operator or another program uses.
    pub fn parse(name: &'a str) -> Option<Self> {
        use Name::*;
        let subject = name.split_once('.').map_or("", |(_, subject)| subject);
        // List every name that `name` could be, and take the one that is spelled like it. Many names have two prefixes: for
        // `w.c.web`, `subject` is `c.web` here, and the second prefix is stripped below.
        let with_subject = [PublishApp, App, Why, Observer, Maint, Handler];
        let plain = [
            Cluster,
            Version,
            Publish,
            Start,
            Claim,
            Until,
            Run,
            MaintEnd,
            Fingerprint,
            Setup,
            Changed,
            Newcomer,
            Renewal,
            RetestHash,
            Door,
            Long,
            PacketLoss,
            Disk,
            Release,
        ];
        plain
            .into_iter()
            .chain(subject.strip_prefix("m.").map(MaintWhy))
            .chain(subject.strip_prefix("h.").map(Retest))
            .chain(subject.strip_prefix("z.").map(DnsDiffers))
            .chain(subject.strip_prefix("u.").map(Unmanaged))
            .chain(subject.strip_prefix("c.").map(Certificate))
            .chain(subject.strip_prefix("n.").map(FailingName))
            .chain(subject.strip_prefix("f.").map(LastFailure))
            .chain(subject.strip_prefix("p.").map(Writer))
            .chain(subject.strip_prefix("r.").map(Position))
            .chain(subject.strip_prefix("e.").map(CopyFailure))
            .chain(subject.strip_prefix("w.").map(Writable))
            .chain(subject.strip_prefix("t.").map(Place))
            .chain(subject.strip_prefix("q.").map(Finding))
            .chain(subject.strip_prefix("l.").map(Latest))
            .chain(subject.strip_prefix("s.").map(Strain))
            .chain(subject.strip_prefix("b.").map(MissingText))
            .chain(subject.strip_prefix("v.").map(Content))
            .chain(subject.strip_prefix("d.").map(Copy))
            .chain(subject.strip_prefix("o.").map(HeldOut))
            .chain(with_subject.map(|kind| kind(subject)))
            .find(|known| known.is(name.as_bytes()))
    }

    /// The tag with this name and `value`.
    pub fn with(self, value: &str) -> Entry {
        (self.to_string(), value.into())
    }

    /// The fixed start of the name, and the rest.
    fn parts(self) -> (&'static str, &'a str) {
        match self {
            Self::Cluster => ("cluster", ""),
            Self::Version => ("v", ""),
            Self::Publish => ("p", ""),
            Self::PublishApp(app) => ("p.", app),
            Self::App(app) => ("a.", app),
            Self::Why(app) => ("w.", app),
            Self::Observer(app) => ("o.", app),
            Self::Maint(node) => ("m.", node),
            Self::MaintWhy(node) => ("w.m.", node),
            Self::MaintEnd => ("t.end", ""),
            Self::Retest(handler) => ("w.h.", handler),
            Self::DnsDiffers(handler) => ("w.z.", handler),
            Self::Unmanaged(handler) => ("w.u.", handler),
            Self::RetestHash => ("t.dry", ""),
            Self::Certificate(app) => ("w.c.", app),
            Self::FailingName(app) => ("w.n.", app),
            Self::LastFailure(app) => ("w.f.", app),
            Self::Writer(app) => ("w.p.", app),
            Self::Position(app) => ("w.r.", app),
            Self::CopyFailure(app) => ("w.e.", app),
            Self::Writable(app) => ("w.w.", app),
            Self::Place(app) => ("w.t.", app),
            Self::Finding(app) => ("w.q.", app),
            Self::Latest(app) => ("w.l.", app),
            Self::Strain(app) => ("w.s.", app),
            Self::MissingText(app) => ("w.b.", app),
            Self::Release => ("t.release", ""),
            Self::Content(app) => ("w.v.", app),
            Self::Copy(app) => ("w.d.", app),
            Self::HeldOut(node) => ("w.o.", node),
            Self::PacketLoss => ("t.loss", ""),
            Self::Disk => ("t.disk", ""),
            Self::Door => ("t.door", ""),
            Self::Fingerprint => ("t.file", ""),
            Self::Setup => ("t.setup", ""),
            Self::Changed => ("t.changed", ""),
            Self::Newcomer => ("t.new", ""),
            Self::Renewal => ("t.renew", ""),
            Self::Handler(job) => ("h.", job),
            Self::Start => ("t.start", ""),
            Self::Claim => ("t.claim", ""),
            Self::Run => ("t.run", ""),
            Self::Until => ("t.until", ""),
            Self::Long => ("t.long", ""),
        }
    }

    fn is(self, name: &[u8]) -> bool {
        let (start, rest) = self.parts();
        name.len() == start.len() + rest.len()
            && name.split_at(start.len()) == (start.as_bytes(), rest.as_bytes())
    }
}

impl fmt::Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (start, rest) = self.parts();
        write!(f, "{start}{rest}")
    }
}

/// A member's metadata.
#[derive(Clone, Debug, PartialEq)]
pub struct Meta {
    bytes: Box<[u8]>,
    filter: NameFilter,
}

impl Meta {
    pub fn tags(&self) -> Tags<'_> {
        Tags { filter: self.filter, ..Tags::of(&self.bytes) }
    }
}

impl<T: AsRef<[u8]>> From<T> for Meta {
    fn from(bytes: T) -> Self {
        Self { bytes: bytes.as_ref().into(), filter: NameFilter::of(bytes.as_ref()) }
    }
}

impl Deref for Meta {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A Bloom filter of how the names in some metadata begin. Each pass asks every member for dozens of tags, and a
/// healthy member has few of them.
#[derive(Clone, Copy, Debug, PartialEq)]
struct NameFilter(u64);

impl NameFilter {
    const ANY: Self = Self(u64::MAX);

    fn of(meta: &[u8]) -> Self {
        let mut bits = 0;
        for (name, _) in serf::raw_tags(meta) {
            // The first bit serves a search for a prefix such as `a.`, which has no third byte.
            bits |= Self::bit(name.first(), None) | Self::bit(name.first(), name.get(2));
        }
        Self(bits)
    }

    /// Whether the metadata may have a name that begins with `start` followed by `rest`. Only "no" is certain.
    fn admits(self, start: &str, rest: &str) -> bool {
        let (start, rest) = (start.as_bytes(), rest.as_bytes());
        let third = if start.len() > 2 { start.get(2) } else { rest.get(2 - start.len()) };
        self.0 & Self::bit(start.first(), third) != 0
    }

    /// The filter's bit for a name with this first and third byte. The second byte is left out, because it is nearly always
    /// a dot.
    fn bit(first: Option<&u8>, third: Option<&u8>) -> u64 {
        let [first, third] = [*first.unwrap_or(&0), *third.unwrap_or(&0)];
        1 << (first.wrapping_mul(5).wrapping_add(third) % 64)
    }
}

/// A member's tags: those in its metadata, or else its long tags.
#[derive(Clone, Copy)]
pub struct Tags<'a> {
    meta: &'a [u8],
    filter: NameFilter,
    /// The names and values of the long tags, one after the other. See [`Packed`].
    text: &'a str,
    /// The position of each long tag in `text`, sorted by name.
    long: &'a [Bounds],
}

/// Sorted tags in two allocations. A string for each would take three times the memory.
#[derive(Clone, Debug)]
pub struct Packed {
    text: Box<str>,
    bounds: Box<[Bounds]>,
}

/// The position of one tag in the text of a [`Packed`]. The name ends where the value starts.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    name_start: u32,
    value_start: u32,
    end: u32,
}

impl Packed {
    /// Packs `tags`. Of several with the same name, the first wins.
    pub fn new<'a>(tags: &mut dyn Iterator<Item = (&'a str, &'a str)>) -> Self {
        let tags = sorted(&mut tags.take(LONG_TAGS_COUNT_MAX));
        let mut text = String::with_capacity(tags.iter().map(|(name, value)| name.len() + value.len()).sum());
        let mut bounds = Vec::with_capacity(tags.len());
        for (name, value) in tags {
            let name_start = text.len() as u32;
            let value_start = (text.len() + name.len()) as u32;
            text.extend([name, value]);
            bounds.push(Bounds { name_start, value_start, end: text.len() as u32 });
        }
        Self { text: text.into(), bounds: bounds.into() }
    }

    pub fn tags(&self) -> Tags<'_> {
        Tags { text: &self.text, long: &self.bounds, ..Tags::of(serf::NO_TAGS) }
    }

    pub fn encode(&self) -> Vec<u8> {
        serf::encode_tags(sorted(&mut self.tags().all()).into_iter())
    }
}

impl<'a> Tags<'a> {
    pub fn of(meta: &'a [u8]) -> Self {
        Self { meta, filter: NameFilter::ANY, text: "", long: &[] }
    }

    /// The value of a tag. The last duplicate wins, as in Go's map.
    pub fn get(self, name: Name<'_>) -> Option<&'a str> {
        let (start, rest) = name.parts();
        if !self.filter.admits(start, rest) {
            return None;
        }
        // With long tags, `meta` is empty. Without them, `long` is.
        if let Some((key, value)) = self.long_from(name).first().map(|bounds| self.at(bounds)) {
            return if name.is(key.as_bytes()) { Some(value) } else { None };
        }
        serf::tag_by_parts(self.meta, start, rest)
    }

    pub fn has(self, name: Name<'_>) -> bool {
        self.get(name).is_some()
    }

    /// The subject and the value of each tag of one kind. `each(Name::App)` yields pairs such as `("web", "up")`.
    pub fn each(self, kind: fn(&'a str) -> Name<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.starting(kind(""))
    }

    /// Like [`Tags::each`], but only for the subjects that begin with the subject of `first`.
    pub fn starting(self, first: Name<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
        let (start, rest) = first.parts();
        let subject =
            move |name: &'a str| name.strip_prefix(start).filter(|subject| subject.starts_with(rest));
        let long = self.long_from(first);
        let long = &long[..long.iter().take_while(|bounds| subject(self.at(bounds).0).is_some()).count()];
        let meta = if self.filter.admits(start, rest) { self.meta } else { serf::NO_TAGS };
        let tags = serf::tags_starting(meta, start).chain(long.iter().map(move |bounds| self.at(bounds)));
        tags.filter_map(move |(name, value)| Some((subject(name)?, value)))
    }

    /// All names and values, including the operator's.
    pub fn all(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        serf::tags(self.meta).chain(self.long.iter().map(move |bounds| self.at(bounds)))
    }

    /// Whether the tags are from a version of picored that cannot read long tags.
    pub fn predate_long_tags(self) -> bool {
        self.predate(4)
    }

    /// Whether the tags are from a version of picored before 0.`minor`.
    pub fn predate(self, minor: u32) -> bool {
        let own = self.get(Name::Version).and_then(|version| version.strip_prefix("0.")?.split_once('.'));
        own.is_some_and(|(own, _)| own.parse().is_ok_and(|own: u32| own < minor))
    }

    /// The long tags that do not sort before `name`.
    fn long_from(self, name: Name<'_>) -> &'a [Bounds] {
        if self.long.is_empty() {
            return self.long;
        }
        let (start, rest) = name.parts();
        let is_before = |key: &str| key.strip_prefix(start).map_or_else(|| key < start, |key| key < rest);
        &self.long[self.long.partition_point(|bounds| is_before(self.at(bounds).0))..]
    }

    fn at(self, &Bounds { name_start, value_start, end }: &Bounds) -> (&'a str, &'a str) {
        (
            &self.text[name_start as usize..value_start as usize],
            &self.text[value_start as usize..end as usize],
        )
    }
}

/// The tag `t.long`, which announces long tags. It has their hash, followed by `!` if they are needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Announcement {
    hash: u32,
    /// The metadata lacks tags that decide what is published, and not only explanations.
    pub is_needed: bool,
}

impl Announcement {
    pub fn of(meta: &[u8]) -> Option<Self> {
        let value = Tags::of(meta).get(Name::Long)?;
        Some(Self { hash: u32::from_str_radix(value.get(..8)?, 16).ok()?, is_needed: value.ends_with('!') })
    }

    pub fn entry(long: &[u8], is_needed: bool) -> Entry {
        let mark = if is_needed { "!" } else { "" };
        Name::Long.with(&format!("{:08x}{mark}", Fnv::start().write(long).hash()))
    }

    /// Whether `long` are the encoded tags that this announces.
    pub fn is_of(self, long: &[u8]) -> bool {
        self.hash == Fnv::start().write(long).hash()
    }
}

/// A character that looks like a comma, and replaces commas in free text. Scripts for Serf split a member's tags at real
/// ones.
const COMMA: &str = "\u{201A}";

/// Free text as the value of a `w.*` tag.
pub fn from_text(text: &str) -> String {
    text.replace(',', COMMA)
}

/// The inverse of [`from_text`].
pub fn to_text(value: &str) -> String {
    value.replace(COMMA, ",")
}

fn sorted<'a>(tags: &mut dyn Iterator<Item = (&'a str, &'a str)>) -> Vec<(&'a str, &'a str)> {
    let mut sorted: Vec<(&str, &str)> = tags.collect();
    sorted.sort_by_key(|&(name, _)| name);
    sorted.dedup_by_key(|&mut (name, _)| name);
    sorted
}

/// Encodes the entries as metadata, sorted by name. Of several with the same name, the first wins.
pub fn encode(entries: &[Entry]) -> Vec<u8> {
    serf::encode_tags(sorted(&mut entries.iter().map(|(name, value)| (&**name, &**value))).into_iter())
}

/// The bytes that the entries take as metadata.
pub fn size(entries: &[Entry]) -> usize {
    // The type byte, and MessagePack's head of a map.
    let head = if entries.len() < 16 { 2 } else { 4 };
    head + entries.iter().map(size_of).sum::<usize>()
}

/// The bytes that one entry adds.
pub fn size_of((name, value): &Entry) -> usize {
    // MessagePack's head of a string has one byte, or three from 32 bytes on.
    let with_head = |text: &str| text.len() + if text.len() < 32 { 1 } else { 3 };
    with_head(name) + with_head(value)
}

/// The node whose maintenance the tag with this name announces.
pub fn node_in_maint(name: &str) -> Option<&str> {
    if let Name::Maint(node) = Name::parse(name)? { Some(node) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Other versions read these names.
    #[test]
    fn every_name_keeps_its_spelling() {
        for (name, text) in [
            (Name::Cluster, "cluster"),
            (Name::Version, "v"),
            (Name::Publish, "p"),
            (Name::PublishApp("web"), "p.web"),
            (Name::App("web"), "a.web"),
            (Name::Why("web"), "w.web"),
            (Name::Observer("web"), "o.web"),
            (Name::Maint("par1.example.net"), "m.par1.example.net"),
            (Name::Handler("dns.web"), "h.dns.web"),
            (Name::MaintWhy("par1.example.net"), "w.m.par1.example.net"),
            (Name::MaintEnd, "t.end"),
            (Name::Retest("dns"), "w.h.dns"),
            (Name::Fingerprint, "t.file"),
            (Name::Setup, "t.setup"),
            (Name::Changed, "t.changed"),
            (Name::Newcomer, "t.new"),
            (Name::Renewal, "t.renew"),
            (Name::Start, "t.start"),
            (Name::Claim, "t.claim"),
            (Name::Run, "t.run"),
            (Name::Until, "t.until"),
            (Name::Long, "t.long"),
        ] {
            assert_eq!((name.to_string(), Name::parse(text)), (text.to_owned(), Some(name)));
        }
        for other in ["", "a", "vv", "t.zone", "dc.a.web", "ü.ü"] {
            assert_eq!(Name::parse(other), None, "{other}");
        }
    }

    #[test]
    fn the_filter_admits_every_start_of_a_name_and_no_absent_kind() {
        for name in ["v", "p.", "a.w", "a.ü", "cluster", "w.q.web"] {
            let filter = NameFilter::of(&serf::encode_tags([(name, "")].into_iter()));
            for end in (1..=name.len()).filter(|&end| name.is_char_boundary(end)) {
                for middle in (1..=end).filter(|&middle| name.is_char_boundary(middle)) {
                    assert!(filter.admits(&name[..middle], &name[middle..end]), "{name} {middle} {end}");
                }
            }
            assert!(!filter.admits("m.", "") && !filter.admits("w.l.", "web"), "{name}");
        }
    }

    #[test]
    fn tags_are_found_by_their_whole_name() {
        let meta = serf::encode_tags([("a.web", "up"), ("a.web2", "down"), ("p.web", "x")].into_iter());
        let packed = Packed::new(&mut Tags::of(&meta).all());
        for tags in [Tags::of(&meta), Meta::from(&meta).tags(), packed.tags()] {
            let names = [Name::App("web"), Name::App("we"), Name::Publish, Name::Version];
            assert_eq!(names.map(|it| tags.get(it)), [Some("up"), None, None, None]);
            assert!(tags.each(Name::App).eq([("web", "up"), ("web2", "down")]));
            assert!(tags.starting(Name::App("web2")).eq([("web2", "down")]));
        }
    }

    #[test]
    fn versions_are_compared_as_numbers() {
        for (version, minor, is_older) in [
            ("0.1.0", 2, true),
            ("0.10.0", 2, false),
            ("0.10.0", 9, false),
            ("0.10.0", 10, false),
            ("0.9.0", 10, true),
            ("0.9.12", 10, true),
            ("1.0.0", 10, false),
        ] {
            let meta = encode(&[Name::Version.with(version)]);
            assert_eq!(Tags::of(&meta).predate(minor), is_older, "{version} and 0.{minor}");
        }
    }

    #[test]
    fn the_size_is_that_of_the_encoding() {
        let entries: Vec<Entry> = (0..300).map(|len| ("n".repeat(len), "v".repeat(300 - len))).collect();
        for count in 0..entries.len() {
            assert_eq!(size(&entries[..count]), encode(&entries[..count]).len());
        }
    }
}

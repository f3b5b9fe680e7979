//! How the names of the tags are written and parsed. A name consists of a fixed start and perhaps a *subject*, which is an
//! app, a node or a handler: `Name::App("web")` is `a.web`. Other versions read these names, so they must not change.

use core::fmt;

use super::Name;

impl<'a> Name<'a> {
    /// Parses the name of one of picored's own tags. Returns `None` for any other name, such as an operator's.
    pub fn parse(name: &'a str) -> Option<Self> {
        use Name::*;
        // What follows the first dot: `web` for `a.web`, and `c.web` for `w.c.web`.
        let after_dot = name.split_once('.').map_or("", |(_, rest)| rest);
        // List every name that `name` could be, and take the first one that is spelled like it. The names with two
        // prefixes, such as `w.c.web`, are tried before those with one, because `w.` would match them too.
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
            Host,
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
            .chain(after_dot.strip_prefix("m.").map(MaintWhy))
            .chain(after_dot.strip_prefix("h.").map(Retest))
            .chain(after_dot.strip_prefix("z.").map(DnsDiffers))
            .chain(after_dot.strip_prefix("u.").map(Unmanaged))
            .chain(after_dot.strip_prefix("c.").map(Certificate))
            .chain(after_dot.strip_prefix("n.").map(FailingName))
            .chain(after_dot.strip_prefix("f.").map(LastFailure))
            .chain(after_dot.strip_prefix("p.").map(Writer))
            .chain(after_dot.strip_prefix("r.").map(Position))
            .chain(after_dot.strip_prefix("e.").map(CopyFailure))
            .chain(after_dot.strip_prefix("w.").map(Writable))
            .chain(after_dot.strip_prefix("t.").map(Place))
            .chain(after_dot.strip_prefix("q.").map(Finding))
            .chain(after_dot.strip_prefix("l.").map(Latest))
            .chain(after_dot.strip_prefix("s.").map(Strain))
            .chain(after_dot.strip_prefix("b.").map(Unexpected))
            .chain(after_dot.strip_prefix("v.").map(Content))
            .chain(after_dot.strip_prefix("d.").map(Copy))
            .chain(after_dot.strip_prefix("o.").map(HeldOut))
            .chain(with_subject.map(|kind| kind(after_dot)))
            .find(|known| known.is(name.as_bytes()))
    }

    /// The fixed start of the name, and its subject, which is empty if it has none.
    pub(super) fn parts(self) -> (&'static str, &'a str) {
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
            Self::Unexpected(app) => ("w.b.", app),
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
            Self::Host => ("t.host", ""),
            Self::Renewal => ("t.renew", ""),
            Self::Handler(job) => ("h.", job),
            Self::Start => ("t.start", ""),
            Self::Claim => ("t.claim", ""),
            Self::Run => ("t.run", ""),
            Self::Until => ("t.until", ""),
            Self::Long => ("t.long", ""),
        }
    }

    /// Whether this name is spelled as `name`.
    pub(super) fn is(self, name: &[u8]) -> bool {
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

/// If `name` is `m.NODE`, the tag that puts another node into maintenance, this returns NODE.
pub fn node_in_maint(name: &str) -> Option<&str> {
    if let Name::Maint(node) = Name::parse(name)? { Some(node) } else { None }
}

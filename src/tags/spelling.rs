//! How the names of the tags are written and parsed. A name consists of a fixed start and perhaps a *subject*, which is an
//! app, a node or a handler: `Name::App("web")` is `a.web`. Other versions read these names, so they must not change.

use core::fmt;

use super::Name;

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

    /// The fixed start of the name, and the rest.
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

/// The node whose maintenance the tag with this name announces.
pub fn node_in_maint(name: &str) -> Option<&str> {
    if let Name::Maint(node) = Name::parse(name)? { Some(node) } else { None }
}

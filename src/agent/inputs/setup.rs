//! Whether all servers have the same `nodes`, checks and alerts, and when a difference is an alarm.
//!
//! The tag `t.setup` has the number of servers in the file, and a hash of each part. The file itself never travels.

use core::fmt;
use core::time::Duration;

use crate::delivery::EventKind;
use crate::encoding::packed::packed;
use crate::membership::{Member, State};
use crate::tags::Name;
use crate::text::alike;
use crate::time::Instant;

const PARTS: [&str; 3] = ["nodes", "checks", "alerts"];
/// The time for installing a new file on one server after the other.
const ALARM_AFTER: Duration = Duration::from_secs(600);
/// A server relays no certificate challenges for a running one that its file lacks.
const UNLISTED_ALARM_AFTER: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Setup {
    servers: u16,
    /// In the order of [`PARTS`]. A part that the file lacks has 0.
    hashes: [u16; 3],
}

packed! {
    struct Setup { servers, hashes }
}

/// The servers whose set-up is not that of most others.
pub struct Difference<'a> {
    odd: Vec<(Setup, &'a str)>,
    usual: (Setup, &'a str),
    /// Some file lists fewer servers than were compared.
    lacks_a_server: bool,
    /// The first server that has alerts.
    reporter: Option<&'a str>,
}

#[derive(Default)]
pub struct SetupAlarm {
    differs_since: Option<Instant>,
    due: Option<Instant>,
    /// By this node or by another reporter. `None` until this process has decided.
    is_raised: Option<bool>,
}

impl Setup {
    pub fn new(servers: usize, hashes: [u32; 3]) -> Self {
        let short = |hash: u32| ((hash ^ (hash >> 16)) as u16).max(u16::from(hash != 0));
        Self { servers: servers as u16, hashes: hashes.map(short) }
    }

    /// `None` for an old version, or a file without `nodes`.
    pub fn parse(tag: &str) -> Option<Self> {
        let mut fields = tag.split('.').map(|field| u16::from_str_radix(field, 16).ok());
        Some(Self { servers: fields.next()??, hashes: [fields.next()??, fields.next()??, fields.next()??] })
    }

    pub fn tag(self) -> String {
        let [nodes, checks, alerts] = self.hashes.map(u32::from);
        format!("{:x}.{nodes:x}.{checks:x}.{alerts:x}", u32::from(self.servers))
    }

    pub fn differences(self, other: Self) -> impl Iterator<Item = &'static str> {
        (0..PARTS.len()).filter(move |&part| self.hashes[part] != other.hashes[part]).map(|part| PARTS[part])
    }

    fn has_alerts(self) -> bool {
        self.hashes[2] != 0
    }
}

impl<'a> Difference<'a> {
    /// Compares the members that run. A `retired` one is meant to keep its old file.
    pub fn among_running(members: impl Iterator<Item = &'a Member>, retired: &[Box<str>]) -> Option<Self> {
        Self::among(&mut members.filter(|member| member.state.is_running() && member.heard), retired)
    }

    fn among(members: &mut dyn Iterator<Item = &'a Member>, retired: &[Box<str>]) -> Option<Self> {
        let mut all: Vec<(Setup, &str)> = Vec::new();
        for member in members.filter(|member| retired.iter().all(|name| **name != *member.name)) {
            all.extend(
                member.tags().get(Name::Setup).and_then(Setup::parse).map(|setup| (setup, &*member.name)),
            );
        }

        // Boyer and Moore's vote finds a majority. Without one, it takes any set-up.
        let (mut usual, mut lead) = (*all.first()?, 0);
        for &one in &all {
            if lead == 0 {
                usual = one;
            }
            lead += if one.0 == usual.0 { 1 } else { -1 };
        }

        let lacks_a_server = all.iter().any(|(setup, _)| usize::from(setup.servers) < all.len());
        let reporter = all.iter().filter(|(setup, _)| setup.has_alerts()).map(|(_, name)| *name).min();
        all.retain(|(setup, _)| *setup != usual.0);
        (!all.is_empty()).then_some(Self { odd: all, usual, lacks_a_server, reporter })
    }
}

impl fmt::Display for Difference<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (usual, other) = self.usual;
        let names = alike::few(&Vec::from_iter(self.odd.iter().map(|(_, name)| name.to_string())));
        let differs =
            |part: &&str| self.odd.iter().any(|(odd, _)| odd.differences(usual).any(|one| one == *part));
        let parts = Vec::from_iter(PARTS.into_iter().filter(differs)).join(", ");
        write!(
            f,
            "the set-up on {names} differs from that on {other} ({parts}); install the same file on all servers"
        )
    }
}

impl SetupAlarm {
    /// Returns the alarm's new state with its text, if that has changed.
    pub fn update<'a>(
        &mut self,
        now: Instant,
        me: &str,
        members: impl Iterator<Item = &'a Member> + Clone,
        retired: &[Box<str>],
    ) -> Option<(EventKind, String)> {
        self.due = None;
        let Some(difference) = Difference::among_running(members.clone(), retired) else {
            self.differs_since = None;
            return self.end(members, retired);
        };

        let wait = if difference.lacks_a_server { UNLISTED_ALARM_AFTER } else { ALARM_AFTER };
        let due = *self.differs_since.get_or_insert(now) + wait;
        if now < due {
            self.due = Some(due);
            return None;
        }
        if self.is_raised == Some(true) {
            return None;
        }
        self.is_raised = difference.reporter.map(|_| true);
        (difference.reporter == Some(me)).then(|| (EventKind::SetupDiffers, difference.to_string()))
    }

    /// A server with another file that has failed still has that file.
    fn end<'a>(
        &mut self,
        members: impl Iterator<Item = &'a Member>,
        retired: &[Box<str>],
    ) -> Option<(EventKind, String)> {
        let mut staying = members.filter(|member| member.state != State::Left);
        if self.is_raised == Some(false) || Difference::among(&mut staying, retired).is_some() {
            return None;
        }
        self.is_raised = Some(false);
        Some((EventKind::SetupRecovered, String::new()))
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.due
    }
}

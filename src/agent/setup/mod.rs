//! Finds the servers whose `nodes`, checks or alerts differ from those of the others, or whose picored is too old.
//! `alarm.rs` raises the alarm.
//!
//! Each server announces a summary of its configuration file in the tag `t.setup`: the number of servers, and a hash of
//! each of the three parts, as in `3.9f1c.20ab.0`. The file itself never travels.

pub mod alarm;
pub mod fingerprint;

use core::fmt;

use crate::encoding::packed::packed;
use crate::membership::Member;
use crate::tags::{Name, is_too_old, too_old_text};
use crate::text::{alike, printable};

/// The names of the parts of the configuration that are compared.
const PARTS: [&str; 3] = ["nodes", "checks", "alerts"];

/// A summary of the settings that must be the same on all servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Setup {
    /// The number of servers in `nodes`.
    servers: u16,
    /// The hash of each of the [`PARTS`], in that order. It is 0 for a part that the file lacks.
    hashes: [u16; 3],
}

packed! {
    struct Setup { servers, hashes }
}

/// What is wrong with the set-up of some servers.
pub struct SetupFault<'a> {
    pub text: String,
    /// Set if the alarm should not wait for the operator to reach the other servers.
    pub is_urgent: bool,
    /// The server that raises the alarm: the first by name that has alerts.
    pub reporter: Option<&'a str>,
}

/// The servers whose set-up is not that of most others.
struct SetupDifference<'a> {
    /// The servers that differ from `usual`.
    odd: Vec<ServerSetup<'a>>,
    /// One of the servers that have the most common set-up.
    usual: ServerSetup<'a>,
    /// Set if some file lists fewer servers than were compared.
    lacks_a_server: bool,
    reporter: Option<&'a str>,
}

#[derive(Clone, Copy)]
struct ServerSetup<'a> {
    node: &'a str,
    setup: Setup,
}

impl Setup {
    /// `hashes` are in the order of [`PARTS`], with 0 for a part that the file lacks.
    pub fn new(servers: usize, hashes: [u32; 3]) -> Self {
        // Folds a hash into 16 bits. Only 0 may become 0, because that stands for a missing part.
        let fold = |hash: u32| ((hash ^ (hash >> 16)) as u16).max(u16::from(hash != 0));
        Self { servers: servers as u16, hashes: hashes.map(fold) }
    }

    /// Reads the value of the tag `t.setup`. A node whose file has no `nodes` has no such tag.
    pub fn parse(tag: &str) -> Option<Self> {
        let mut fields = tag.split('.').map(|field| u16::from_str_radix(field, 16).ok());
        Some(Self { servers: fields.next()??, hashes: [fields.next()??, fields.next()??, fields.next()??] })
    }

    /// The value of the tag `t.setup`.
    pub fn tag(self) -> String {
        let [nodes, checks, alerts] = self.hashes.map(u32::from);
        format!("{:x}.{nodes:x}.{checks:x}.{alerts:x}", u32::from(self.servers))
    }

    /// The names of the parts in which the two differ.
    pub fn differences(self, other: Self) -> impl Iterator<Item = &'static str> {
        (0..PARTS.len()).filter(move |&part| self.hashes[part] != other.hashes[part]).map(|part| PARTS[part])
    }

    fn has_alerts(self) -> bool {
        self.hashes[2] != 0
    }
}

impl<'a> SetupFault<'a> {
    /// Compares the running members that this process has heard of, and not only read from its state file.
    pub fn among_running(members: impl Iterator<Item = &'a Member>, retired: &[Box<str>]) -> Option<Self> {
        Self::among(&mut members.filter(|member| member.state.is_running() && member.heard), retired)
    }

    /// Compares `members`. It skips the `retired` ones, which are out of service and keep their old file.
    pub fn among(members: &mut dyn Iterator<Item = &'a Member>, retired: &[Box<str>]) -> Option<Self> {
        let (mut current, mut too_old) = (Vec::new(), None);
        for member in members.filter(|member| retired.iter().all(|name| **name != *member.name)) {
            match member.tags().get(Name::Version).filter(|version| is_too_old(version)) {
                Some(version) => too_old = Some(too_old_text(&printable(&member.name), version)),
                None => current.push(member),
            }
        }

        if let Some(text) = too_old {
            let reporter =
                current.iter().filter(|member| may_have_alerts(member)).map(|member| &*member.name).min();
            return Some(Self { text, is_urgent: true, reporter });
        }
        let difference = SetupDifference::among(&current)?;
        Some(Self {
            text: difference.to_string(),
            is_urgent: difference.lacks_a_server,
            reporter: difference.reporter,
        })
    }
}

fn may_have_alerts(member: &Member) -> bool {
    let tags = member.tags();
    tags.has(Name::Version) && tags.get(Name::Setup).and_then(Setup::parse).is_none_or(Setup::has_alerts)
}

impl<'a> SetupDifference<'a> {
    /// `None` if all have the same set-up.
    fn among(members: &[&'a Member]) -> Option<Self> {
        let mut all = Vec::new();
        for member in members {
            if let Some(setup) = member.tags().get(Name::Setup).and_then(Setup::parse) {
                all.push(ServerSetup { node: &member.name, setup });
            }
        }

        // Find the most common set-up by Boyer and Moore's vote. `usual` is the candidate. `lead` rises for each server
        // that agrees with it and falls for each other one, and at 0 the candidate is replaced. If more than half of
        // the servers have the same set-up, that one wins. Otherwise any of them may win.
        let (mut usual, mut lead) = (*all.first()?, 0);
        for &server in &all {
            if lead == 0 {
                usual = server;
            }
            lead += if server.setup == usual.setup { 1 } else { -1 };
        }

        let lacks_a_server = all.iter().any(|server| usize::from(server.setup.servers) < all.len());
        let reporter = all.iter().filter(|server| server.setup.has_alerts()).map(|server| server.node).min();
        all.retain(|server| server.setup != usual.setup);
        if all.is_empty() { None } else { Some(Self { odd: all, usual, lacks_a_server, reporter }) }
    }
}

impl fmt::Display for SetupDifference<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ServerSetup { node: other, setup: usual } = self.usual;
        let names = alike::few(&Vec::from_iter(self.odd.iter().map(|server| server.node.to_string())));
        let differs =
            |part: &&str| self.odd.iter().any(|odd| odd.setup.differences(usual).any(|one| one == *part));
        let parts = Vec::from_iter(PARTS.into_iter().filter(differs)).join(", ");
        write!(
            f,
            "the set-up on {names} differs from that on {other} ({parts}); install the same file on all servers"
        )
    }
}

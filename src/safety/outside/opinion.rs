//! How an observer's opinion of a server is written in the tag `o.APP`: the hash of the server's name, and one character.
//! For example, `1a2b3c4d+` says that the server answers.
//!
//! A server counts as answering if any of its addresses answers. If it has several addresses, each is also observed by
//! itself, under the name that [`subject`] gives it.

use core::net::IpAddr;
use std::rc::Rc;

use crate::encoding::hash::Fnv;
use crate::encoding::names::names;

names! {
    /// An observer's opinion of one server. In the tag it follows the hash of the server's name.
    pub(super) enum Opinion {
        /// The server answers the observer's probes.
        Answers = "+",
        /// The server has not answered yet, but fewer than three probes were made.
        FirstFailed = "?",
        /// Three probes in a row failed.
        Fails = "-",
        /// Three probes in a row failed, while another server answers. So the cause is neither a firewall at the
        /// observer nor a mistake in the app's `verify` setting, which would affect all servers.
        FailsWhileOthersAnswer = "!",
        /// The rule has removed the server or the address, and no observer has got an answer since.
        Removed = "x",
    }
}

impl Opinion {
    pub(super) fn is_failure(self) -> bool {
        matches!(self, Self::Fails | Self::FailsWhileOthersAnswer)
    }
}

/// One entry of an observer's tag.
pub(super) struct ObserverReport {
    /// The hash of the observed server's name; see [`id`].
    pub(super) id: u32,
    pub(super) opinion: Opinion,
    pub(super) observer: Rc<str>,
}

impl ObserverReport {
    /// Returns `None` for an entry that this version does not know.
    pub(super) fn parse(observer: &Rc<str>, entry: &str) -> Option<Self> {
        // The hash has eight hexadecimal digits.
        let (id, opinion) = entry.split_at_checked(8)?;
        Some(Self {
            id: u32::from_str_radix(id, 16).ok()?,
            opinion: Opinion::parse(opinion)?,
            observer: observer.clone(),
        })
    }
}

/// Whether an observer's `tag` says that `node` answers.
pub fn has_answered(tag: &str, node: &str) -> bool {
    // The observer's name does not matter here, so it is left empty.
    let observer = "".into();
    let mut reports = tag.split(',').filter_map(|entry| ObserverReport::parse(&observer, entry));
    reports.any(|report| report.id == id(node) && report.opinion == Opinion::Answers)
}

/// Whether an observer's `tag` has any opinion other than that a server answers.
pub fn reports_failure(tag: &str) -> bool {
    tag.split(',').any(|entry| !entry.is_empty() && !entry.ends_with(Opinion::Answers.as_str()))
}

/// The name under which a single address is observed.
pub fn subject(addr: IpAddr) -> Rc<str> {
    format!("@{addr}").into()
}

/// The hash that stands for a server's name in the tag. It gives the tag a known size.
pub(super) fn id(node: &str) -> u32 {
    Fnv::start().write(node.as_bytes()).hash()
}

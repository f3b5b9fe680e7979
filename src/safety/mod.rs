//! The safety rules. A rule that prevents a change returns a [`Reason`]. `README.md` explains each rule.
//!
//! - Whether this node may act: [`settle`], [`self_check`], and [`quorum`] with the witness rule.
//! - Which addresses are desired: [`ranking`], which also calls [`stranger`] and [`max_remove`].
//! - Which instances have a fault that they do not announce: [`deadtime`] and [`outside`].
//! - Whether this server has missed a release: [`copies`].
//! - Whether this server has moved to the address of its host name: [`changing_address`].
//! - Whether this server refuses its visitors, or passes them on: [`fence`] and [`hand_over`].
//! - Whether it is the primary of read-only standbys: [`role`].
//! - Support: [`voters`] counts the votes, [`verify`] schedules probes, and [`addresses`] has the set operations.

pub mod addresses;
pub mod changing_address;
mod config;
pub mod deadtime;
pub mod fence;
pub mod hand_over;
pub mod max_remove;
pub mod outside;
mod public_endpoint;
pub mod quorum;
pub mod ranking;
mod reason;
mod reason_text;
pub mod role;
pub mod self_check;
pub mod settle;
pub mod standing;
pub mod stranger;
pub mod verify;
pub mod versions;
pub mod voters;

use core::net::IpAddr;
use core::time::Duration;
use std::rc::Rc;

use crate::time::Instant;
pub use addresses::{Address, Addresses};
pub use config::{Config, OnNoQuorum, Waiver};
pub use public_endpoint::Verify;
use ranking::publish_limit::{AGE_PREFIX, Copying};
pub use reason::Reason;
pub use reason_text::advise;
pub use voters::Saved;

/// An app's settings for the safety rules.
#[derive(Clone, Debug, PartialEq)]
pub struct AppPolicy {
    /// How many servers must be up for failed ones to be removed as usual.
    pub min_up: MinUp,
    /// What to publish while fewer are up.
    pub all_down: AllDown,
    /// How to probe whether a failed node still serves the app, if that is possible.
    pub verify: Option<Rc<Verify>>,
    /// How long a member must be back after a failure before its address is published again.
    pub hold_up: Duration,
    /// The settings of the outside rule, by which observers probe each server's public endpoint. It needs `verify`.
    /// `None` turns the rule off.
    pub outside: Option<outside::Outside>,
    /// The settings of the rule of `publish_max`, which publishes at most `publish_max` servers and keeps the rest as spares. With
    /// `None`, there is no such limit.
    pub publish_limit: Option<Box<ranking::publish_limit::PublishLimit>>,
}

impl AppPolicy {
    /// Whether one server is published at a time.
    pub fn has_primary(&self) -> bool {
        self.publish_limit.as_ref().is_some_and(|limit| limit.publish_max == 1)
    }

    /// The primary that the configuration names: the first entry of the setting `prefer`, if one server is published at
    /// a time.
    pub fn named_primary(&self) -> Option<&str> {
        self.publish_limit.as_ref()?.named_primary()
    }

    pub fn has_read_only_standby(&self) -> bool {
        self.publish_limit
            .as_ref()
            .is_some_and(|limit| limit.standby == ranking::publish_limit::Standby::ReadOnly)
    }

    /// The entries of the `copy` setting, which lists the data that a standby copies from the primary.
    pub fn copied(&self) -> &[Box<str>] {
        self.publish_limit.as_ref().map_or(&[], |limit| &limit.copy)
    }

    /// How long a standby keeps the data that a newer copy has replaced.
    pub fn copy_retention(&self) -> Duration {
        self.publish_limit.as_ref().map_or(Duration::ZERO, |limit| limit.copy_retention)
    }

    pub fn role_command(&self) -> Option<&str> {
        self.publish_limit.as_ref()?.role_command.as_deref()
    }

    /// Whether a standby needs a child process: to copy the data, to ask for its age, or to run the `role_command` of a promotion.
    pub fn has_standby_work(&self) -> bool {
        !self.copied().is_empty() || self.role_command().is_some()
    }

    /// Who copies the data to the standbys. Without a `copy` setting, picored knows nothing about it. An `age:` entry
    /// names a program that watches the operator's own copy. With any other entry, picored makes the copies.
    pub fn copying(&self) -> Copying {
        match self.copied().first() {
            None => Copying::Unknown,
            Some(first) if first.starts_with(AGE_PREFIX) => Copying::Watched,
            Some(_) => Copying::Made,
        }
    }
}

/// The setting `min_up`: how many instances must be up and reachable. With fewer, [`AllDown`] decides what is
/// published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MinUp {
    /// A fixed number.
    Count(u32),
    /// A share of the app's known nodes that are not in maintenance, rounded up.
    Percent(u8),
}

/// What to publish when fewer than `min_up` instances are up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllDown {
    /// The default. It is like `Keep`, except while no server at all is up. Then those that fail in the least bad way
    /// are published, so a server that answers with errors replaces a dead one.
    Best,
    /// Remove nothing: the published addresses stay.
    Keep,
    /// Publish all servers that have not left and are not in maintenance.
    All,
    /// Publish no address.
    Empty,
    /// Publish these addresses instead.
    Fallback(Vec<IpAddr>),
}

/// What the safety rules decide for one job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// The set to publish; `None` if it cannot be decided yet.
    pub desired: Option<Addresses>,
    /// The rule that made the set differ from the instances that are up.
    pub guard: Option<Reason>,
    /// Addresses that stay as they are, published or not, and why.
    pub held: Vec<(Address, Reason)>,
    /// Addresses that only `publish_max` keeps out, the best first.
    pub spares: Vec<(Address, Reason)>,
    /// The nodes in `spares`, sorted by name.
    pub spare_nodes: Box<[Rc<str>]>,
    /// The set without this node's addresses. It is set only if this node has lost the quorum, and `on_no_quorum:
    /// withdraw_self` lets it remove itself.
    pub withdrawal: Option<Addresses>,
    /// When a hold ends, so that the decision must be made again.
    pub until: Option<Instant>,
}

impl Decision {
    /// Whether the desired set has an address of `node`.
    pub fn desires(&self, node: &str) -> bool {
        addresses::has_node(self.desired.as_deref().unwrap_or_default(), node)
    }

    /// Whether only `publish_max` keeps `node` out of the desired set.
    pub fn is_spare(&self, node: &str) -> bool {
        self.spare_nodes.binary_search_by(|spare| (**spare).cmp(node)).is_ok()
    }

    /// The value of `PICORED_GUARD`.
    pub fn guard(&self) -> &'static str {
        self.guard.as_ref().map_or("", Reason::guard)
    }
}

#[cfg(test)]
mod tests;

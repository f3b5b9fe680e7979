//! Describes an endpoint that the agent wants probed: a witness, or an app on another node. Its *targets* are its
//! addresses, such as one for IPv4 and one for IPv6. The key includes the purpose, so two rules that probe the same app
//! each get their own result.

use core::time::Duration;
use std::rc::Rc;

use crate::check::attempt::Target;
use crate::safety::Verify;
use crate::time::Instant;

/// An endpoint to probe.
#[derive(Clone, Debug, PartialEq)]
pub struct WantedProbe {
    pub key: ProbeKey,
    /// When the reason for probing arose, such as the node's failure. If this changes, the earlier results are
    /// discarded.
    pub since: Instant,
    /// One answering target is enough. Without targets the probe has no result.
    pub targets: Rc<[Target]>,
    /// The same endpoint on up to [`super::HEALTHY_PEERS_MAX`] healthy servers. A wrong answer is compared with theirs.
    pub healthy_peers: Rc<[Target]>,
    /// The request that all addresses get. If it is set, `targets` and `healthy_peers` have only addresses and ports.
    /// Storing the request in each of them would take 2 KB per site.
    pub request: Option<Rc<Verify>>,
    /// Set if a stranger may have the address. An HTTPS request that fails at an open port then counts as no answer, even
    /// if no healthy server does better. A timeout is compared as usual, because all servers may be slow.
    pub needs_reply: bool,
    /// The interval between two probes.
    pub every: Duration,
}

/// Identifies an endpoint.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProbeKey {
    /// An index into the configured witnesses.
    Witness(usize),
    /// An index into the configured witnesses too. These separate probes run in a cluster of two while the other server
    /// is suspected, to show that this node's own network works.
    PairWitness(usize),
    /// The public endpoint of an app on another node. Each purpose has its own probe and result.
    Node { app: Box<str>, node: Rc<str>, purpose: Purpose },
}

/// Why a node's app is probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// The node has failed, is missing, or cannot start its checks.
    Failed,
    /// One of the deadtime rule's overlapping probes of a suspect. The number tells them apart.
    Suspect(u32),
    /// The node is suspected. The probe is made so that the alarm about its failure can say whether its site still
    /// serves.
    Alarm,
    /// This node is one of the server's observers, and regularly tests whether visitors can reach it.
    Observed,
    /// The observed node does not answer. This probe shows whether other servers do.
    OtherServers,
    /// One of this node's own published addresses is no longer on any of its network interfaces. The probe shows
    /// whether the app still answers there.
    AbsentAddress,
    /// A failed node seems to have left one of its addresses.
    OldAddress,
}

impl ProbeKey {
    pub fn node(app: &str, node: &Rc<str>, purpose: Purpose) -> Self {
        Self::Node { app: app.into(), node: node.clone(), purpose }
    }

    /// Whether this is a [`Purpose::Failed`] probe of `app`.
    pub(super) fn is_failed_node_of(&self, app: &str) -> bool {
        matches!(self, Self::Node { app: own_app, purpose: Purpose::Failed, .. } if **own_app == *app)
    }
}

impl WantedProbe {
    /// Returns `target`, which is one of `targets` or `healthy_peers`, with `request` filled in.
    pub(super) fn with_request(&self, target: &Target) -> Target {
        match (&self.request, target.addr()) {
            (Some(request), Some(addr)) => request.target(addr.ip()),
            _ => target.clone(),
        }
    }

    /// Uses the allocation of `other` for each list that is equal in both. The sites on one port mostly have equal lists.
    pub(super) fn share_lists(&mut self, other: &Self) {
        if self.targets == other.targets {
            self.targets = other.targets.clone();
        }
        if self.healthy_peers == other.healthy_peers {
            self.healthy_peers = other.healthy_peers.clone();
        }
    }

    /// Whether the results for this endpoint stay valid for `new`. The interval and the healthy servers may differ.
    pub(super) fn is_same_probe(&self, new: &Self) -> bool {
        (&self.key, self.since, &self.request) == (&new.key, new.since, &new.request)
            && self.targets == new.targets
    }

    /// Whether both probe the same node at the same addresses and ports, for the same purpose.
    pub(super) fn has_port_of(&self, other: &Self) -> bool {
        let (
            ProbeKey::Node { node, purpose, .. },
            ProbeKey::Node { node: other_node, purpose: other_purpose, .. },
        ) = (&self.key, &other.key)
        else {
            return false;
        };
        (purpose, node) == (other_purpose, other_node)
            && self.targets.iter().map(Target::addr).eq(other.targets.iter().map(Target::addr))
    }
}

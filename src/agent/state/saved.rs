//! The content of the state file, as it is read at the start. `saving.rs` writes the same fields.
//!
//! Two words recur. In a restart in place, picored executes itself again, so it knows that it was hardly away. An app's
//! `grace` is the time that it has to come up before a failed check counts.

use std::rc::Rc;

use serde::Serialize;

use crate::agent::VERSION;
use crate::agent::overrides::Saved as SavedOverrides;
use crate::encoding::json::{self, objects};
use crate::encoding::packed::packed;
use crate::membership::{self, Listed};
use crate::safety::role::SavedRole;
use crate::safety::versions::Lead;
use crate::{delivery, safety};

/// The format that is written. `migrations` converts the earlier ones.
pub const FORMAT: u32 = 2;

/// The state file that the set-up writes for a new server, which stays out of DNS until another server has reached its
/// web port.
pub const OF_NEWCOMER: &str = r#"{"v":2,"node":"","is_newcomer":true}"#;

objects! {
    /// The content of the state file.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Saved requires v, node {
        /// The version of the format.
        pub v: u32,
        /// The name of the node that has written the file.
        pub node: Box<str>,
        /// The fingerprints of the gossip keys. An old state file lacks them.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub keys: Vec<Box<str>>,
        /// The member list.
        pub membership: membership::Saved,
        /// The handlers' records.
        pub delivery: delivery::Saved,
        /// The voters.
        pub safety: safety::Saved,
        pub overrides: SavedOverrides,
        /// The last state of each local app, so that the log shows a change during a restart.
        pub check_results as "verdicts": Vec<(Box<str>, Box<str>)>,
        /// The text that identifies the machine's boot; see `Agent::handle_boot`. Empty if unknown.
        #[serde(skip_serializing_if = "str::is_empty")]
        pub boot: Box<str>,
        /// Since when this node may act, in Unix time. Only a restart in place saves it: after any other end, the next
        /// process cannot know how long it was away.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub acts_since: Option<u64>,
        /// The apps that need no `grace` after the next start. For a restart in place, these are all that have come up.
        /// Otherwise they are only those that answer, but without the text that their check expects. Such an app has
        /// come up too, but no check would pass and end its `grace`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub started_apps: Option<Vec<Box<str>>>,
        /// Since when each server has been failed, down or in maintenance, in Unix time. Turns wait for such a server for a
        /// day.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub out_since: Vec<(Rc<str>, u64)>,
        /// For each app with spares, the number by which its servers are ordered. The lowest has gone longest without
        /// a failure.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub last_failures: Vec<(Rc<str>, u64)>,
        /// The term of each app whose primary this server is.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub terms: Vec<(Rc<str>, u64)>,
        /// This server's role, apart from the term, in each app with read-only standbys.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub roles: Vec<(Rc<str>, SavedRole)>,
        /// The strain of each local app that has one.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub strains: Vec<(Box<str>, Box<str>)>,
        /// The tag `t.loss`, so that a restart does not end its alarm.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub packet_loss: Option<Box<str>>,
        /// The published addresses that this machine has or once had, and which of them are lost.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub own_addresses: Vec<(Box<str>, Box<str>)>,
        /// The last release that this server got. It stays valid if the server is renamed or cloned.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub release: Option<u64>,
        /// For each app, which version of the site this server has, and whether that is an old copy.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub copies: Vec<(Box<str>, Box<str>)>,
        /// For each app, how far the other servers' versions of the site were ahead of this server's when it last
        /// served.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub leads: Vec<(Box<str>, Lead)>,
        /// Set while this server is new, and no other server has reached its web port yet. See `addresses/admission.rs`.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        pub is_newcomer: bool,
        /// The address for which the host name in this server's `publish` has stood.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub changing_address: Option<Box<str>>,
    }
}

packed! {
    struct Saved {
        v, node, keys, membership, delivery, safety, overrides, check_results, boot, acts_since, started_apps,
        out_since, last_failures, terms, roles, strains, packet_loss, own_addresses, release, copies, leads,
        is_newcomer, changing_address,
    }
}

impl Saved {
    /// Parses a state file of today's format. The error is a message for the operator.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.trim_matches(['\0', ' ', '\n']).is_empty() {
            return Err("it is empty".into());
        }
        let damaged = |error: serde_json::Error| format!("it is damaged: {error}");
        match Self::format_of(text).map_err(damaged)? {
            FORMAT => json::read(text).map_err(damaged),
            other => Err(format!(
                "it has format {other}, but this picored ({VERSION}) reads formats 1 to {FORMAT}"
            )),
        }
    }

    /// Reads only the version of the format.
    pub fn format_of(text: &str) -> serde_json::Result<u32> {
        objects! {
            struct Header requires v {
                v: u32,
            }
        }
        json::read(text).map(|Header { v }| v)
    }

    /// Whether the set-up has written this file before the first start. It then contains no earlier state.
    pub fn is_placeholder(&self) -> bool {
        self.node.is_empty()
    }

    /// Whether `app` needs no `grace`.
    pub fn has_started(&self, app: &str) -> bool {
        self.started_apps.iter().flatten().any(|name| **name == *app)
    }

    /// Whether the server has moved to another cluster since it saved this state. The state must then be dropped,
    /// because it would bring the old members and their addresses along.
    pub fn is_of_another_cluster(&self, config: &membership::Config) -> bool {
        // How many of the saved members the configuration still names, and how many it does not.
        let Listed { named: still_configured, unnamed: not_configured } = self.membership.listed_in(config);
        if not_configured == 0 {
            return false; // All saved members are still configured, so at most the key has changed.
        }
        if self.keys.is_empty() {
            // No keys were saved, so decide by the servers alone. The cluster is another one if the configuration lists
            // all its servers, and none of the saved members is among them.
            let lists_all_servers =
                !config.members.is_empty() && config.join.iter().all(|target| target.addr().is_some());
            return still_configured == 0 && lists_all_servers;
        }
        // The cluster is another one if it has none of the saved keys.
        !config.keys.keys.iter().any(|key| self.keys.contains(&key.fingerprint().into()))
    }

    /// Drops the node-specific parts if the file has another node's name, as on a cloned or renamed server.
    pub fn keep_for(&mut self, node: &str) {
        if *self.node != *node {
            self.membership.incarnation = 0;
            self.delivery.drop_own();
            self.started_apps = None;
            self.last_failures.clear();
            self.terms.clear();
            self.roles.clear();
            self.strains.clear();
            self.packet_loss = None;
            self.own_addresses.clear();
            self.safety = Default::default();
            self.overrides = Default::default();
            self.check_results = Vec::new();
            self.acts_since = None;
        }
    }
}

//! Reads the results of pings and probes for the rules verify and deadtime. `probes` and `suspects` ask for them.
//!
//! The verify rule asks whether a failed member's app still answers at its public address, its endpoint. The deadtime rule
//! asks whether a suspect is silent. A *watch* holds the results of the extra pings that this node sends to one suspect.
//! The *partner* is the other voter in a cluster of two, where no majority can confirm a silence and the witnesses do so
//! instead.

use std::rc::Rc;

use crate::agent::OwnApp;
use crate::agent::node_rules::NodeRules;
use crate::membership::{Membership, Watch};
use crate::safety::deadtime::{Deadtime, Endpoint, PROBES};
use crate::safety::quorum::Partner;
use crate::safety::ranking::{Instance, Probe, Probed};
use crate::safety::verify::{LastProbe, ProbeKey, Purpose};
use crate::time::Instant;

/// Read-only access to the results of pings and probes, and to the state that is needed to judge them.
#[derive(Clone, Copy)]
pub struct Evidence<'a> {
    pub now: Instant,
    /// This node.
    pub me: &'a Rc<str>,
    pub membership: &'a Membership,
    pub rules: &'a NodeRules,
}

impl<'a> Evidence<'a> {
    /// The results of the pings and probes of one instance, which earlier passes have asked for.
    pub fn probed(&self, own: &OwnApp, instance: &Instance) -> Probed {
        let probes = &self.rules.probes;
        // The verify rule probes an instance only if its node has failed or cannot start its checks, and the app was
        // neither down nor in maintenance.
        let key = if instance.may_still_serve() {
            Some(ProbeKey::node(own.name(), &instance.node, Purpose::Failed))
        } else {
            None
        };
        let answered_at = key.as_ref().and_then(|key| probes.answered_at(key));
        let result = if key.is_some() { self.probe_result(own, instance) } else { Probe::Failed };
        // A suspect's tags may be out of date, so the deadtime rule's probe speaks for its page.
        let suspect_key = |_| ProbeKey::node(own.name(), &instance.node, Purpose::Suspect(0));
        let keys = self.watch_of(instance).map(suspect_key).into_iter().chain(key.clone());
        let unexpected = keys.filter_map(|key| probes.unexpected(&key)).min();

        Probed {
            result,
            // `Probed` explains the fields.
            unexpected,
            shares_error: key.as_ref().is_some_and(|key| probes.shared_error(key)),
            is_only_open: key.is_some_and(|key| probes.was_only_open(&key)),
            // A success counts for as long as one of the app's checks would still take the app for merely busy.
            has_recent_success: answered_at
                .is_some_and(|at| own.checks.checks().any(|check| self.now < at + check.silence_max())),
            is_silent: self.is_silent(own, instance),
            has_moved: instance.old_address.is_some() && probes.has_moved(own.name(), &instance.node),
        }
    }

    /// What the deadtime rule knows about the partner. Only the apps with the setting `verify` can be probed. The
    /// partner `Serves` if any of them answers, and is `Silent` if all of them are silent. Otherwise the result is
    /// `None`.
    pub fn partner(&self, apps: &[OwnApp]) -> Option<Partner> {
        let watch = self.partner_watch()?;
        let mut has_instance = false;
        let mut are_all_silent = true;

        for own in apps.iter().filter(|own| own.policy.verify.is_some()) {
            let instances = Instance::all(own.name(), self.membership.members());
            // Skip an instance that another node has put into maintenance.
            let found = instances.iter().find(|it| it.node == watch.node && it.withdrawn_by.is_none());
            let Some(instance) = found else { continue };
            // The partner sends from a new address, so its silence at the old one says nothing.
            if self.rules.probes.has_moved(own.name(), &watch.node) {
                return None;
            }
            if self.deadtime().has_just_served(self.endpoint(own, watch)) {
                return Some(Partner::Serves);
            }
            has_instance = true;
            are_all_silent = are_all_silent && self.is_silent(own, instance);
        }
        if has_instance && are_all_silent { Some(Partner::Silent) } else { None }
    }

    /// The verify rule's result for an instance.
    fn probe_result(&self, own: &OwnApp, instance: &Instance) -> Probe {
        let result = Probe::of(self.last_probe(own.name(), instance));
        // The deadtime rule's probes are more frequent, so their newer results correct this one.
        let watch = self.watch_of(instance);
        watch.map_or(result, |watch| self.deadtime().correct(result, self.endpoint(own, watch)))
    }

    fn is_silent(&self, own: &OwnApp, instance: &Instance) -> bool {
        self.watch_of(instance)
            .is_some_and(|watch| self.deadtime().is_silent(watch, self.endpoint(own, watch)))
    }

    /// Whether the deadtime rule judges this instance.
    pub fn deadtime_applies(&self, instance: &Instance) -> bool {
        self.deadtime().applies(instance, self.membership.watch_of(&instance.node).is_some())
    }

    /// The deadtime rule, with its input.
    pub fn deadtime(&self) -> Deadtime<'a> {
        let rules = self.rules;
        // When enough witnesses have confirmed that this node's network works, for judging the partner.
        let witnessed_at = rules.probes.pair_witnessed_at(rules.config.witness_min);
        let (me, config) = (self.me, &rules.config);
        Deadtime {
            now: self.now,
            me,
            primary: rules.primary.as_deref(),
            config,
            voters: &rules.voters,
            votes: &rules.votes,
            witnessed_at,
        }
    }

    /// The watch of the instance's node, if it has one and the deadtime rule judges the instance.
    pub fn watch_of(&self, instance: &Instance) -> Option<&'a Watch> {
        let watch = self.membership.watch_of(&instance.node)?;
        if self.deadtime_applies(instance) { Some(watch) } else { None }
    }

    /// The watch of the partner, while it has answered none of the extra pings.
    pub fn partner_watch(&self) -> Option<&'a Watch> {
        self.membership.watches().find(|watch| !watch.answered && self.deadtime().is_partner(&watch.node))
    }

    /// What all probes of one app of a suspect have found together. The deadtime rule makes [`PROBES`] overlapping
    /// probes. The probe of the verify rule (`Failed`) and this node's probe as an observer (`Observed`) count too.
    pub fn endpoint(&self, own: &OwnApp, watch: &Watch) -> Endpoint {
        let probes = &self.rules.probes;
        let mut answered_at = None;
        let mut failed_at = None;
        for purpose in (0..PROBES).map(Purpose::Suspect).chain([Purpose::Failed, Purpose::Observed]) {
            let key = ProbeKey::node(own.name(), &watch.node, purpose);
            answered_at = answered_at.max(probes.answered_at(&key));
            failed_at = failed_at.max(probes.last(&key).filter(|last| !last.answered).map(|last| last.began));
        }
        // The endpoint has failed if the last failed probe began no earlier than the last answer, and no earlier than
        // the watch. `None` is less than any time.
        Endpoint { answered_at, has_failed: failed_at >= answered_at.max(Some(watch.since)) }
    }

    /// Returns the last probe that began after the node failed.
    pub fn last_probe(&self, app: &str, instance: &Instance) -> Option<LastProbe> {
        let last = self.rules.probes.last(&ProbeKey::node(app, &instance.node, Purpose::Failed));
        last.filter(|last| last.began >= instance.since)
    }
}

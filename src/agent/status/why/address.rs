//! Builds the entry of one address in the reply to `why`: a text for people, and flags for programs.
//!
//! An example of the text: `down: http 502; not yet applied by dns`. It has the server's state, and then remarks. In the
//! reply, `publish` says whether the address is in the desired set, and `shown` whether the handlers have published it.

use crate::agent::OwnApp;
use crate::agent::observer::reachability::{unreachable_text, unreached};
use crate::agent::status::view::{View, hold};
use crate::control::{Flag, WhyAddress};
use crate::delivery::{AppDecision, Place};
use crate::safety::addresses::{Address, contains, difference, union};
use crate::safety::outside::Reports;
use crate::safety::ranking::Instance;

/// The parts of an address's explanation.
struct Explanation {
    /// How the server is.
    state: String,
    /// What follows the state. Each remark begins with its own punctuation.
    remarks: String,
    /// The same facts for programs.
    flags: Vec<Flag>,
}

/// Whether one handler has published an address.
struct HandlerState<'a> {
    name: &'a str,
    /// `None` if it is unknown.
    has_published: Option<bool>,
}

impl View<'_> {
    /// Explains the addresses of all instances, of the published set and of the desired set.
    pub(super) fn why_addresses(&self, own: &OwnApp, decision: &AppDecision) -> Vec<WhyAddress> {
        let published = own.published(&self.facts.delivery);
        let desired = decision.overall.desired.as_deref();
        let in_sets = union(published.as_deref().unwrap_or_default(), desired.unwrap_or_default());
        // Start with the addresses in those sets that no instance has any more, and add the addresses of all instances.
        let mut known = difference(&in_sets, &decision.addresses(&|_| true));
        known.extend(decision.instances.iter().flat_map(Instance::addresses));
        known.sort_unstable();

        // What the observers say about the app's servers.
        let reports = Reports::read(own.name(), &own.policy, self.facts.membership.members());
        known.iter().map(|entry| self.why_address(own, decision, &reports, entry)).collect()
    }

    /// Explains one address.
    fn why_address(&self, own: &OwnApp, app: &AppDecision, reports: &Reports, entry: &Address) -> WhyAddress {
        let is_desired = app.overall.desired.as_deref().map(|set| contains(set, entry.addr));
        let instance = app.instance(&entry.node);
        let handlers = self.handler_states(&app.name, entry);

        let Explanation { state, mut remarks, mut flags } = match instance {
            Some(instance) => self.explain_instance(own, app, reports, instance, entry),
            None => explain_without_instance(entry),
        };
        if entry.node == self.facts.identity.node {
            remarks += self.refusal_remark(own, app, entry);
        }
        if let Some(remark) = pending_remark(app, instance, is_desired, &handlers) {
            remarks += &remark;
            flags.push(Flag::Pending);
        }
        // An address keeps the flag `Well` only if there is no remark about it.
        flags.retain(|flag| *flag != Flag::Well || remarks.is_empty());

        WhyAddress {
            address: entry.addr.to_string(),
            node: entry.node.to_string(),
            publish: is_desired,
            shown: common_value(handlers.iter().map(|handler| handler.has_published)),
            verdict: instance.map(|instance| app.status(instance).verdict.into()),
            strain: instance.and_then(|instance| app.status(instance).strain).map(Into::into),
            flags: flags.into_iter().map(Into::into).collect(),
            why: state + &remarks,
        }
    }

    /// The server's state, with the remarks on the safety rules and on what its observers say.
    fn explain_instance(
        &self,
        own: &OwnApp,
        app: &AppDecision,
        reports: &Reports,
        instance: &Instance,
        entry: &Address,
    ) -> Explanation {
        let (state, state_flag) = self.why_state(own, app, instance);
        let (mut remarks, rule_flag) = self.rule_remark(app, instance, entry);
        let mut flags = Vec::from_iter(state_flag.into_iter().chain(rule_flag));

        if let Some(text) = unreachable_text(&self.facts.identity.node, own, reports, instance) {
            remarks += &format!("; {text}");
            // A silent server has the flag already.
            let is_agreed = unreached(reports, instance).is_some_and(|found| found.is_agreed);
            if is_agreed && !instance.is_silent() {
                flags.push(Flag::Unreachable);
            }
        }
        Explanation { state, remarks, flags }
    }

    /// Asks each of the app's handlers about `entry`. Those with `where: self` count only for this node's addresses.
    fn handler_states<'a>(&'a self, app: &'a str, entry: &Address) -> Vec<HandlerState<'a>> {
        let is_own = entry.node == self.facts.identity.node;
        let jobs =
            self.facts.delivery.jobs_of(app).filter(|(config, _)| is_own || config.place != Place::SelfOnly);
        let mut states = Vec::new();
        for (config, job) in jobs {
            // After a change of the settings, such as another DNS name, the record no longer says what is published.
            let published = if job.has_new_settings(config) { None } else { job.record().published.as_ref() };
            states.push(HandlerState {
                name: &config.name,
                has_published: published.map(|set| contains(set, entry.addr)),
            });
        }
        states
    }
}

/// Explains an address that no instance has. An address without a node comes from the setting `all_down`, which names
/// the addresses to publish while all servers are down.
fn explain_without_instance(entry: &Address) -> Explanation {
    let state = if entry.node.is_empty() {
        "a fallback address of `all_down`".into()
    } else {
        format!("{} no longer has this app", entry.node)
    };
    Explanation { state, remarks: String::new(), flags: Vec::new() }
}

/// The remark that some handlers have not yet added or removed the address as the desired set demands, or are not known
/// to have. `None` if all have, or if the desired set is unknown.
fn pending_remark(
    app: &AppDecision,
    instance: Option<&Instance>,
    is_desired: Option<bool>,
    handlers: &[HandlerState<'_>],
) -> Option<String> {
    let is_desired = is_desired?;
    let late = handlers.iter().filter(|handler| handler.has_published != Some(is_desired));
    let late: Vec<&str> = late.map(|handler| handler.name).collect();
    if late.is_empty() {
        return None;
    }
    Some(match instance.and_then(|instance| hold(app, instance)) {
        Some(reason) if is_desired => format!("; not published yet, because {reason}"),
        _ => format!("; not yet applied by {}", late.join(", ")),
    })
}

/// Returns the common value, or `None` if the values differ or there are none.
fn common_value(mut all: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let first = all.next()??;
    all.all(|other| other == Some(first)).then_some(first)
}

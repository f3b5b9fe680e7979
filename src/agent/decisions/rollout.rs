//! The rollout rule: a server whose file lacks an app has not failed.
//!
//! A new file reaches the servers one at a time. Without this rule, a site that leaves the file would shrink to the last
//! server that has it, and a renamed one to the first. A server that keeps the app's handler, as with `"apps"` in `nodes`,
//! knows the app and does not serve it. The rule does not apply to that server.

use std::rc::Rc;

use super::Inputs;
use crate::agent::OwnApp;
use crate::agent::outputs::fingerprint;
use crate::delivery::inputs::tag::jobs_of;
use crate::delivery::{ROLLOUT_TIME, Record};
use crate::membership::{Knowledge, Member, State};
use crate::safety::Address;
use crate::tags::Name;
use crate::view::{self, Instance};

impl Inputs<'_> {
    /// The instances of an app, including the published servers whose files have dropped it.
    pub(super) fn instances_in_rollout(&self, own: &mut OwnApp) -> Vec<Instance> {
        let (now, app) = (self.evidence.now, own.name());
        let published = own.shared_record(self.delivery).map_or(&[][..], Record::addresses);
        let mut instances = view::instances_with(app, self.evidence.membership.members(), &|member| {
            dropped(app, member, published)
        });
        let is_forced = self.delivery.jobs_of(app).any(|(_, job)| job.is_forced(now));

        let intended_at = &mut own.drop_is_intended_at;
        if !self.evidence.rules.config.has_nodes && may_be_intended(&instances) {
            intended_at.get_or_insert(now + ROLLOUT_TIME);
        } else {
            *intended_at = None;
        }

        if is_forced || intended_at.is_some_and(|at| at <= now) {
            instances.retain(|instance| !instance.has_dropped);
        }
        instances
    }

    /// A running member whose file should have the app, and has not: either one file is meant for all servers, or the
    /// member writes the app's DNS names with another handler.
    pub(super) fn member_with_other_file(&self, own: &OwnApp) -> Option<Rc<str>> {
        let app = own.name();
        own.shared_record(self.delivery)?;

        for member in self.evidence.membership.members() {
            if !member.state.is_running() || member.name == self.identity.node || !lacks_app(member, app) {
                continue;
            }
            let mut jobs = self.delivery.jobs_of(app);
            if self.evidence.rules.config.has_nodes
                || jobs.any(|(config, _)| fingerprint::has_names_of(member, config))
            {
                return Some(member.name.clone());
            }
        }
        None
    }
}

/// With separate files, an operator also drops an app to take it off a server. That is plausible while most have it.
fn may_be_intended(instances: &[Instance]) -> bool {
    let dropped = instances.iter().filter(|instance| instance.has_dropped).count();
    let serving =
        instances.iter().filter(|instance| instance.may_be_up() && instance.member.is_running()).count();
    dropped > 0 && 2 * dropped < serving
}

fn dropped(app: &str, member: &Member, published: &[Address]) -> Option<Instance> {
    if member.state == State::Left || !lacks_app(member, app) {
        return None;
    }
    let addresses = published.iter().filter(|address| address.node == member.name);
    let addrs: Vec<_> = addresses.map(|address| address.addr).collect();
    (!addrs.is_empty()).then(|| Instance::dropped_by(member, addrs))
}

/// Whether the member is a picored that has neither the app nor a handler for it.
fn lacks_app(member: &Member, app: &str) -> bool {
    !member.tags().has(Name::App(app))
        && member.tags().has(Name::Version)
        && member.knowledge() != Knowledge::Partial
        && jobs_of(member).all(|(_, other)| other != app)
}

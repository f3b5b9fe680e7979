//! The mistakes in the configuration that show only in a running cluster, for `status`.

use core::net::IpAddr;

use crate::agent::setup::{self, fingerprint};
use crate::agent::status::problem::Problem;
use crate::agent::status::view::View;
use crate::safety::ranking::Instance;

impl<'a> View<'a> {
    /// Adds the settings that must be the same on all servers, but are not.
    pub(super) fn of_differing_settings(&'a self, problems: &mut Vec<Problem<'a>>) {
        // The settings that decide what is published.
        let differences = fingerprint::differences(self.facts.membership.members());
        problems.extend(differences.into_iter().map(Problem::Differs));

        // The `nodes`, checks and alerts, and the version of picored.
        let setups = setup::SetupFault::among_running(
            self.facts.membership.members(),
            &self.facts.rules.config.retired,
        );
        problems.extend(setups.map(|fault| Problem::Logged(fault.text)));
    }

    /// Adds the server names in the settings `members` and `prefer` that no member has. It waits until all `join`
    /// entries are reached, because until then a missing server is already reported.
    pub(super) fn of_unknown_names(&'a self, problems: &mut Vec<Problem<'a>>) {
        if !self.facts.rules.is_past_settle() || !self.facts.membership.is_joined() {
            return;
        }

        // Each name with the key of the setting that has it.
        let mut names: Vec<(String, &str)> =
            self.facts.rules.expected.iter().map(|name| ("members".into(), &**name)).collect();
        for own in &self.apps {
            let prefer = own.policy.publish_limit.iter().flat_map(|limit| &limit.prefer);
            names.extend(prefer.map(|name| (format!("apps.{}.prefer", own.checks.config().name), &**name)));
        }
        let is_known = |name| {
            self.facts.membership.member(name).is_some() || self.facts.membership.is_forgotten(self.now, name)
        };
        names.retain(|(_, name)| !is_known(name));
        problems.extend(names.into_iter().map(|(key, name)| Problem::NoSuchServer { key, name }));
    }

    /// Finds a server that publishes another server's address, as happens when a `publish` setting is copied. That
    /// address would stay in DNS while its owner is down.
    pub(super) fn published_by_others(&'a self) -> Option<Problem<'a>> {
        for app in &self.facts.decisions {
            // The servers that publish their own gossip address, sorted for a binary search.
            let mut owners: Vec<(IpAddr, &str)> = Vec::new();
            for instance in &app.instances {
                if let Some(addr) = self.gossip_address(instance)
                    && instance.addrs.contains(&addr)
                {
                    owners.push((addr, &instance.node));
                }
            }
            owners.sort_unstable();

            for instance in &app.instances {
                // Look up each address that this instance publishes, other than its own gossip address, among the
                // owners.
                let Some(gossip) = self.gossip_address(instance) else { continue };
                for &addr in instance.addrs.iter().filter(|addr| **addr != gossip) {
                    let at = owners.partition_point(|(owned, _)| *owned < addr);
                    if let Some(&(owned, owner)) = owners.get(at)
                        && owned == addr
                    {
                        return Some(Problem::PublishesForOther { node: &instance.node, addr, owner });
                    }
                }
            }
        }
        None
    }

    /// The gossip address of the instance's node, if that is running.
    fn gossip_address(&self, instance: &Instance) -> Option<IpAddr> {
        let member =
            self.facts.membership.member(&instance.node).filter(|member| member.state.is_running())?;
        Some(member.addr.ip().to_canonical())
    }
}

//! The `PICORED_*` variables that describe a run to its handler, as picored.json(5) lists them.
//!
//! A list, such as the addresses in `PICORED_UP_ADDRS`, is separated by spaces. `event` handlers get further variables
//! from `event/message/`.

use core::net::IpAddr;

use super::{RunInput, join, nodes};
use crate::collections::sorted_set;
use crate::delivery::inputs::env_file::Variables;

impl RunInput<'_> {
    /// The `PICORED_*` variables.
    pub(super) fn variables(&self) -> Variables {
        let mut env = Variables::new();
        self.add_common_variables(&mut env);
        // The run is about one event, or about the one address of a `picored1` call.
        if let Some(about) = &self.about {
            put(&mut env, "PICORED_NODE", (*about.node).into());
            put(&mut env, "PICORED_ADDR", join(about.addrs.iter().find(|addr| addr.is_ipv4())));
            put(&mut env, "PICORED_ADDR6", join(about.addrs.iter().find(|addr| addr.is_ipv6())));
            put(&mut env, "PICORED_STATE", about.server_state().into());
        }
        // The run is that of a job, which adds and removes addresses.
        if let Some((_, change)) = self.change {
            put(&mut env, "PICORED_ADD", join(change.add.iter().map(|address| address.addr)));
            put(&mut env, "PICORED_REMOVE", join(change.remove.iter().map(|address| address.addr)));
        }
        env
    }

    /// Adds the variables that every run gets.
    fn add_common_variables(&self, env: &mut Variables) {
        let addrs = self.publish.iter().map(|entry| entry.addr);
        let instances = self.instances();
        let known =
            sorted_set(instances.iter().flat_map(|instance| instance.addrs.iter().copied()).collect());

        put(env, "PICORED_MODE", self.config.mode.as_str().into());
        put(env, "PICORED_EVENT", self.about.as_ref().map_or("sync", |about| about.kind.as_str()).into());
        put(env, "PICORED_APP", self.app().unwrap_or_default().into());
        put(env, "PICORED_UP_ADDRS", join(addrs.clone()));
        put(env, "PICORED_UP_ADDRS4", join(addrs.clone().filter(IpAddr::is_ipv4)));
        put(env, "PICORED_UP_ADDRS6", join(addrs.filter(IpAddr::is_ipv6)));
        put(env, "PICORED_UP_NODES", join(nodes(self.publish)));
        put(env, "PICORED_ALL_ADDRS", join(known));
        put(env, "PICORED_ALL_NODES", join(instances.iter().map(|instance| &instance.node)));
        put(env, "PICORED_REASON", self.reason.into());
        put(env, "PICORED_GUARD", self.guard.into());
        put(env, "PICORED_GENERATION", self.generation.to_string().into());
        put(env, "PICORED_ATTEMPT", self.attempt.to_string().into());
        put(env, "PICORED_SELF", self.world.node.into());
        put(env, "PICORED_CLUSTER", self.world.cluster.into());
        // A test run changes this afterwards.
        put(env, "PICORED_DRY_RUN", "0".into());
    }
}

fn put(env: &mut Variables, name: &str, value: Box<str>) {
    env.push((name.into(), value));
}

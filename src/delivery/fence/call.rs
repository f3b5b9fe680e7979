//! The input of a `fence` handler's run: whether to refuse visitors, for how long, and which ports must stay open.
//!
//! The handler refuses visitors with a firewall rule that expires by itself. It gets the addresses of the substitutes,
//! the healthy servers that the visitors can go to instead.

use super::{FenceStep, LAPSE, app};
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::world::World;
use crate::delivery::runs::run::{Run, RunInput, join};
use crate::safety::Address;
use crate::time::Instant;

/// The input of one run of a `fence` handler.
pub struct FenceCall<'a> {
    /// Whether to begin refusing visitors, to go on, or to stop.
    pub(super) step: FenceStep,
    /// The number of this attempt, counting from 1.
    pub(super) attempt: u32,
    /// After how many seconds the firewall rule must expire.
    pub(super) lapse_secs: u64,
    pub(super) substitutes: &'a [Address],
}

impl FenceCall<'_> {
    /// The input of `picored test-handler`: a first attempt to close the door, without substitutes.
    pub const TEST: Self =
        Self { step: FenceStep::Close, attempt: 1, lapse_secs: LAPSE.as_secs(), substitutes: &[] };

    /// Builds the run. The substitutes take the place of the addresses that other handlers get to publish.
    pub fn run(self, config: &Config, now: Instant, world: &World<'_>) -> Run {
        let Self { step, attempt, lapse_secs, substitutes: publish } = self;
        let fenced_app = app(config).and_then(|name| world.app(name));
        let reason = step.as_str();
        let mut run =
            RunInput { attempt, publish, ..RunInput::new(config, now, world, fenced_app, reason) }.run();

        run.set("PICORED_EVENT", reason.into());
        run.set("PICORED_LAPSE", lapse_secs.to_string().into());
        run.set("PICORED_FAMILIES", families(publish).into());
        // The firewall rule must not block gossip, nor the ports at which this node's other apps still serve.
        let others = world.apps.iter().filter(|app| !config.has_app(&app.name));
        let gossip = world.member(world.node).map_or(0, |own| own.addr.port());
        set_ports(&mut run, gossip, others.flat_map(|app| app.serving_ports.to_vec()).collect());
        run
    }
}

/// The value of `PICORED_FAMILIES`: the address families that have a substitute.
fn families(substitutes: &[Address]) -> &'static str {
    let has_ipv4 = substitutes.iter().any(|address| address.addr.is_ipv4());
    let has_ipv6 = substitutes.iter().any(|address| address.addr.is_ipv6());
    match (has_ipv4, has_ipv6) {
        (true, false) => "IPv4",
        (false, true) => "IPv6",
        // Without substitutes the run opens the door or is a test, and concerns both families.
        (true, true) | (false, false) => "IPv4 IPv6",
    }
}

/// Tells the handler which ports it must leave open.
pub fn set_ports(run: &mut Run, gossip: u16, of_other_apps: Vec<u16>) {
    run.set("PICORED_GOSSIP_PORT", gossip.to_string().into());
    run.set("PICORED_KEEP_PORTS", join(of_other_apps));
}

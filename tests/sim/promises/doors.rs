//! Simulates the firewall rule of a `fence` handler for the first app, and judges it once a second in every history.
//!
//! The promise: no healthy server refuses for longer than [`LAPSE`], and never do all for longer than [`ALL_MAX`].

use std::net::IpAddr;
use std::time::Duration;

use picored::delivery::{Config, Mode, Place, Run};
use picored::time::Instant;

use crate::engine::node::{Behaviour, Health};
use crate::engine::settings::Settings;
use crate::engine::world::World;
use crate::secs;

pub const LAPSE: Duration = secs(9);
const ALL_MAX: Duration = secs(10);

#[derive(Default)]
pub struct Door {
    until: Option<Instant>,
    families: String,
    /// The `PICORED_EVENT` of each run.
    pub runs: Vec<String>,
    /// The `PICORED_KEEP_PORTS` of the last one.
    pub kept_ports: String,
    /// Since when it has been closed although the app is healthy.
    needless_since: Option<Instant>,
}

impl Door {
    pub fn handle_run(&mut self, now: Instant, run: &Run, behaviour: Behaviour) {
        let value = |name: &str| run.env.iter().find(|(key, _)| **key == *name).expect(name).1.to_string();
        let event = value("PICORED_EVENT");
        if !matches!(behaviour, Behaviour::Fail(_) | Behaviour::Hang) {
            let lapse = secs(value("PICORED_LAPSE").parse().expect("seconds"));
            assert!(event == "open" || !lapse.is_zero(), "nftables takes a timeout of 0 as none");
            (self.until, self.families) =
                ((event != "open").then_some(now + lapse), value("PICORED_FAMILIES"));
        }
        self.kept_ports = value("PICORED_KEEP_PORTS");
        self.runs.push(event);
    }

    pub fn flush(&mut self) {
        self.until = None;
    }

    pub fn is_closed(&self, now: Instant) -> bool {
        self.until > Some(now)
    }

    pub fn refuses(&self, now: Instant, addr: IpAddr) -> bool {
        self.is_closed(now) && self.families.contains(if addr.is_ipv4() { "IPv4" } else { "IPv6" })
    }
}

pub fn handler(settings: &Settings) -> Config {
    let (mode, place, apps) = (Mode::Fence, Place::SelfOnly, vec!["web".into()]);
    Config { name: "refuse".into(), mode, place, apps, timeout: secs(5), ..settings.handler() }
}

pub fn look(world: &mut World) {
    let now = world.now;
    let lasts = |since: &mut Option<Instant>, holds: bool| {
        *since = since.or(Some(now)).filter(|_| holds);
        since.map_or(Duration::ZERO, |since| now.since(since))
    };
    for index in 0..world.nodes.len() {
        let node = &mut world.nodes[index];
        let is_needless =
            node.door.is_closed(now) && node.health[0] == Health::Up && node.failure_share == 0.0;
        let time = lasts(&mut node.door.needless_since, is_needless);
        assert!(time <= LAPSE, "{}", world.blame(&format!("n{} is healthy and refuses", index + 1)));
    }
    let mut powered = world.nodes.iter().filter(|node| node.powered).peekable();
    let are_closed = powered.peek().is_some() && powered.all(|node| node.door.is_closed(now));
    assert!(
        lasts(&mut world.all_closed_since, are_closed) <= ALL_MAX,
        "{}",
        world.blame("all servers refuse")
    );
}

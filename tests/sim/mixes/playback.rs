//! Makes the steps of a plot happen, and knows what they have caused so far.

use std::ops::Range;

use picored::time::Instant;
use serde_json::json;

use super::draw::AFTERMATH;
use super::plot::{Change, IDLE, Mix};
use crate::engine::net::INTERNET;
use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::plot::Plot;
use crate::secs;
use crate::stories::addresses::{change_address, restore_address};
use crate::stories::rolling::gets_turn;

pub struct Playback {
    /// Each with the index of its server, the earliest first.
    changes: Vec<(Instant, usize, Change)>,
    done: usize,
    pub load: f64,
    pub in_turn: Option<usize>,
    pub apart: Option<usize>,
    pub without_address: Option<usize>,
    /// The server that a release has left out, and when.
    pub behind: Option<(usize, Instant)>,
    /// The new member of a pool.
    pub newcomer: Option<usize>,
}

impl Playback {
    pub fn starting_now(world: &World, plot: &Plot<Mix>) -> Self {
        let mut changes = Vec::new();
        for step in &plot.steps {
            let servers = step.servers(world.nodes.len());
            changes.extend(servers.map(|server| (world.now + step.at, server, step.change)));
        }
        let newcomer = world.nodes.iter().position(|node| node.life == 0);
        Self {
            changes,
            done: 0,
            load: IDLE,
            in_turn: None,
            apart: None,
            without_address: None,
            behind: None,
            newcomer,
        }
    }

    /// From the first change until the last has had its effect.
    pub fn busy_time(&self) -> Option<Range<Instant>> {
        let mut times = self
            .changes
            .iter()
            .filter(|(.., change)| !matches!(change, Change::MaintOff))
            .map(|(at, ..)| *at);
        let first = times.next()?;
        Some(first..times.next_back().unwrap_or(first) + AFTERMATH)
    }

    /// When the last overload has begun.
    pub fn overloaded_at(&self) -> Option<Instant> {
        let is_overload = |change: &Change| matches!(change, Change::Load(load) if *load > 1.0);
        self.changes.iter().rfind(|(.., change)| is_overload(change)).map(|(at, ..)| *at)
    }

    /// Whether nothing has happened, except to this server's picored.
    pub fn is_only_unheard(&self, server: usize) -> bool {
        let is_harmless =
            |change: &Change| matches!(change, Change::Crash(Down::Process) | Change::BlockGossip);
        self.changes.iter().all(|(_, index, change)| *index == server && is_harmless(change))
    }

    /// Whether it has asked for a turn, which the operator has not ended by hand yet.
    pub fn awaits_maint_off(&self, server: usize) -> bool {
        let own = self.changes[..self.done].iter().filter(|(_, index, _)| *index == server);
        let last = own
            .map(|(.., change)| change)
            .rfind(|change| matches!(change, Change::TakeTurn | Change::MaintOff));
        matches!(last, Some(Change::TakeTurn))
    }

    pub fn advance(&mut self, world: &mut World) {
        while let Some(&(_, server, change)) = self.changes.get(self.done).filter(|(at, ..)| *at <= world.now)
        {
            self.done += 1;
            self.apply(world, server, change);
        }

        // Visitors cannot reach a server at the address that it has lost.
        for node in world.nodes.iter().filter(|node| node.line.is_some()) {
            if node.is_behind_its_line() {
                world.cut_off.insert(node.index);
            } else if !world.net.is_cut(node.index, INTERNET) {
                world.cut_off.remove(&node.index);
            }
        }
    }

    pub fn end_faults(&mut self, world: &mut World) {
        use Change::{EndTurn, Failures, Heal, LacksText, Load, RestoreAddress, SlowSecs, Start};

        for server in 0..world.nodes.len() {
            for repair in [
                Load(IDLE),
                Failures(0.0),
                SlowSecs(0),
                Change::Health(Health::Up),
                LacksText(false),
                RestoreAddress,
                Heal,
                Start,
                EndTurn,
            ] {
                self.apply(world, server, repair);
            }
        }
        if let Some((server, _)) = self.behind.take() {
            world.nodes[server].site_version = "two";
        }
    }

    /// The servers that the operator would put into DNS by hand.
    pub fn chosen(&self, world: &World) -> Vec<usize> {
        (0..world.nodes.len()).filter(|&server| self.in_turn != Some(server)).take(places(world)).collect()
    }

    fn apply(&mut self, world: &mut World, server: usize, change: Change) {
        let name = &world.nodes[server].name.clone();
        let is_running = world.nodes[server].is_running();

        match change {
            Change::Load(load) => self.load = load * places(world) as f64 / world.nodes.len() as f64,
            Change::Failures(share) => world.nodes[server].failure_share = share,
            Change::SlowSecs(time) => world.nodes[server].slowness = secs(time),
            Change::Health(health) => world.set_health(name, "web", health),
            Change::Resume => world.resume_app(server, 0),
            Change::MissRelease => {
                for node in world.nodes.iter_mut().filter(|node| node.index != server) {
                    node.site_version = "two";
                }
                self.behind = Some((server, world.now));
            }
            Change::TakeTurn if is_running => {
                self.in_turn = gets_turn(world, name, secs(3)).then_some(server);
            }
            Change::EndTurn if self.in_turn == Some(server) => {
                if is_running {
                    world.command(server, &json!({"cmd": "end-turn"}));
                }
                self.in_turn = None;
            }
            Change::MaintOff if is_running => {
                world.say(server, r#"{"cmd":"maint","to":"off"}"#);
            }
            Change::Crash(how) => world.crash(name, how),
            Change::Start if !is_running => world.start(name),
            Change::Cut => {
                world.partition(&[name]);
                world.cut_from_internet(name);
                world.cut_off.insert(server);
                self.apart = Some(server);
            }
            Change::BlockGossip => {
                world.block_gossip(name);
                self.apart = Some(server);
            }
            Change::Heal => {
                world.heal();
                world.cut_off.clear();
                self.apart = None;
            }
            Change::LacksText(lacks_text) => {
                world.nodes[server].lacks_text = lacks_text;
                world.nodes[server].text_lost_at = lacks_text.then_some(world.now);
            }
            Change::LoseAddress => {
                change_address(world, name);
                world.cut_off.insert(server);
                self.apart = Some(server);
                self.without_address = Some(server);
            }
            Change::RestoreAddress if self.without_address == Some(server) => {
                restore_address(world, name);
                self.without_address = None;
            }
            Change::NewAddress { outage_secs, lag_secs } => {
                world.change_line(name, secs(outage_secs), secs(lag_secs));
            }
            Change::TakeTurn
            | Change::EndTurn
            | Change::MaintOff
            | Change::Start
            | Change::RestoreAddress => {}
        }
    }
}

pub fn places(world: &World) -> usize {
    world.settings.backup.as_ref().map_or(world.nodes.len(), |backup| backup.publish_max)
}

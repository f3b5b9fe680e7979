//! Clusters that are split, and servers that are up by turns. The faults last for minutes and the timing is the
//! default, so the promises cover what DNS answers meanwhile.

use std::time::Duration;

use picored::membership::State;
use picored::rng::Rng;
use picored::safety::ranking::publish_limit::PublishLimit;
use serde::{Deserialize, Serialize};

use crate::engine::node::{Health, Node};
use crate::engine::settings::Protocol;
use crate::engine::world::{Down, World};
use crate::plot::{Cluster, Plot, Server, Step, generator, play_stored, secs_below};
use crate::promises::mailbox;
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::swarm::draw::one_of;
use crate::swarm::is_right;
use crate::{for_seeds, mins, search, secs};

const NODES_MAX: usize = 9;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Splits {
    servers: usize,
    /// Without this, the settings are those that `init` writes.
    protocol: Option<Protocol>,
    /// Which of the ways to set up the handler `mail`.
    mail: u64,
    /// Only n2 is published while it is well.
    backups: bool,
    /// When everything is repaired.
    faults_secs: u64,
}

impl Cluster for Splits {
    type Change = Change;
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum Change {
    /// Replaces any earlier cut.
    Split {
        side: Vec<Server>,
        visitors_lose: Vec<Server>,
    },
    PowerCut,
    Start,
    /// This and the next one spare the servers that are not in DNS.
    PowerCutIfPublished,
    HealthIfPublished(Health),
}

#[test]
fn splits() {
    search(120, |seed| draw(seed).play_or_shrink(|plot| play(plot, seed)));
}

#[test]
fn stored_plots() {
    play_stored("splits", play);
}

pub fn draw(seed: u64) -> Plot<Splits> {
    let mut author = Author { rng: generator(seed), steps: Vec::new(), at: Duration::ZERO };
    let kinds = [Author::lasting_split, Author::moving_cut, Author::up_by_turns];
    let servers = kinds[seed as usize % 3](&mut author, seed as usize / 3);
    let cluster = Splits { faults_secs: author.at.as_secs(), ..settings(&mut author.rng, servers) };
    Plot { cluster, steps: author.steps }
}

fn settings(rng: &mut Rng, servers: usize) -> Splits {
    Splits {
        servers,
        protocol: one_of(rng, [None, Some(Protocol::Tcp), Some(Protocol::Http), Some(Protocol::Https)]),
        mail: rng.below(8) as u64,
        backups: rng.chance(0.2),
        faults_secs: 0,
    }
}

/// Each kind of plot goes through the sizes with its `number`, and returns the number of servers.
struct Author {
    rng: Rng,
    steps: Vec<Step<Change>>,
    at: Duration,
}

impl Author {
    /// After a while, the published servers die, or their web servers stop or answer 502.
    fn lasting_split(&mut self, number: usize) -> usize {
        let shapes: Vec<_> =
            (2..=NODES_MAX).flat_map(|nodes| (1..=nodes / 2).map(move |few| (nodes, few))).collect();
        let (servers, few) = shapes[number % shapes.len()];
        let order = self.shuffled(servers);
        self.split(&order, few);
        self.wait(secs(30), mins(12));

        let health = if self.rng.chance(0.4) { Health::Wrong } else { Health::Down };
        let change = if self.rng.chance(0.7) {
            Change::PowerCutIfPublished
        } else {
            Change::HealthIfPublished(health)
        };
        self.steps.push(Step::on_all(self.at, change));
        self.at += mins(4);
        servers
    }

    fn moving_cut(&mut self, number: usize) -> usize {
        let servers = 3 + number % (NODES_MAX - 2);
        let usual = self.shuffled(servers);
        for _ in 0..2 + self.rng.below(4) {
            let order = if self.rng.chance(0.7) { usual.clone() } else { self.shuffled(servers) };
            let count = 1 + self.rng.below(servers - 1);
            self.split(&order, count);
            self.wait(secs(10), mins(3));
        }
        self.wait(secs(10), mins(10));
        servers
    }

    /// Some servers are switched off, and then some of those that were off before are switched on.
    fn up_by_turns(&mut self, number: usize) -> usize {
        let servers = 2 + number % 4;
        let mut is_on = vec![true; servers];
        for _ in 0..3 + self.rng.below(4) {
            let was_on = is_on.clone();
            for server in (0..servers).filter(|&server| was_on[server] && self.rng.chance(0.6)) {
                self.steps.push(Step::on(self.at, server, Change::PowerCut));
                is_on[server] = false;
            }
            self.wait(secs(0), secs(40));
            for server in (0..servers).filter(|&server| !was_on[server] && self.rng.chance(0.8)) {
                self.steps.push(Step::on(self.at, server, Change::Start));
                is_on[server] = true;
            }
            self.wait(secs(20), mins(5));
        }
        servers
    }

    fn shuffled(&mut self, servers: usize) -> Vec<Server> {
        let mut order = Vec::from_iter((0..servers).map(Server));
        self.rng.shuffle(&mut order);
        order
    }

    /// Visitors lose one side, or neither.
    fn split(&mut self, order: &[Server], count: usize) {
        let (one, other) = order.split_at(count);
        let visitors_lose = one_of(&mut self.rng, [one, other, &[]]).to_vec();
        self.steps.push(Step::on_all(self.at, Change::Split { side: one.to_vec(), visitors_lose }));
    }

    fn wait(&mut self, least: Duration, most: Duration) {
        self.at += least + secs_below(&mut self.rng, most - least);
    }
}

fn play(plot: &Plot<Splits>, seed: u64) {
    let mut world = start(&plot.cluster, seed);
    let began = world.now;
    for (done, step) in plot.steps.iter().enumerate() {
        world.run_to(began + step.at);
        if let [Step { at, change: Change::Split { side, .. }, .. }] = &plot.steps[..done]
            && step.at - *at > mins(3)
            && 2 * side.len() < world.nodes.len()
        {
            for &Server(index) in side {
                let quorum = world.ask(index, r#"{"cmd":"status"}"#)["quorum"].take();
                assert!(quorum["has"] == false, "{}", world.blame("a minority has a quorum"));
            }
        }
        apply(&mut world, step);
    }
    world.run_to(began + secs(plot.cluster.faults_secs));

    world.heal();
    world.cut_off.clear();
    world.names().iter().for_each(|name| world.set_health(name, "web", Health::Up));
    world.start_all();
    world.expect_within(mins(12), "all are published again", |world| is_right(world));
    world.run_for(mins(5));
    mailbox::judge(&mut world);
}

fn apply(world: &mut World, step: &Step<Change>) {
    let names = &world.names()[step.servers(world.nodes.len())];
    let mut published = world.records("web");
    published.retain(|name| names.contains(name));

    match &step.change {
        Change::Split { side, visitors_lose } => {
            let side = Vec::from_iter(side.iter().copied().map(String::from));
            world.heal();
            world.partition(&Vec::from_iter(side.iter().map(String::as_str)));
            world.cut_off = visitors_lose.iter().map(|server| server.0).collect();
        }
        Change::PowerCut => names.iter().for_each(|name| world.crash(name, Down::Machine)),
        Change::Start => {
            for name in names {
                if !world.node(name).is_running() {
                    world.start(name);
                }
            }
        }
        Change::PowerCutIfPublished => published.iter().for_each(|name| world.crash(name, Down::Machine)),
        Change::HealthIfPublished(health) => {
            published.iter().for_each(|name| world.set_health(name, "web", *health));
        }
    }
}

fn start(cluster: &Splits, seed: u64) -> World {
    let mut world = World::new(seed).nodes(cluster.servers).app("web");
    if let Some(protocol) = cluster.protocol {
        world.settings.protocol = protocol;
        world.settings.witnesses = 1;
        world.settings.members = true;
        world.settings.handlers.push(mailbox::handler(&world, cluster.mail));
    } else {
        world.settings = readme::settings(false);
    }
    world.settings.backup = cluster.backups.then(|| PublishLimit::new(1, vec!["n2".into()]));

    let mut world = at_rest(world);
    world.always("the name is never empty", |world| !world.records("web").is_empty());
    world
}

fn cluster(seed: u64, servers: usize) -> World {
    start(&settings(&mut generator(seed), servers), seed)
}

/// Goal: a suspect is no part of a stable majority.
/// Method: two of five are cut off. Before the other three have been alone for a minute, one of them changes sides.
#[test]
fn a_minority_gains_no_quorum_when_the_cut_moves() {
    for_seeds(30, |seed| {
        let mut world = cluster(seed, 5);
        world.partition(&["n4", "n5"]);
        let has_lost_two =
            |world: &mut World| world.view(0).iter().filter(|it| it.is(&["failed"])).count() == 2;
        world.expect_within(mins(2), "two have failed", has_lost_two);
        world.run_for(secs(20 + seed % 25));
        world.heal();
        world.partition(&["n1", "n2"]);
        world.run_for(mins(5));
        for index in [0, 1] {
            let quorum = &world.ask(index, r#"{"cmd":"status"}"#)["quorum"];
            assert!(quorum["has"] == false && quorum["electorate"] == 5, "{quorum}");
        }
        assert!(world.records("web").iter().all(|name| name.as_str() >= "n3"), "{}", world.picture());
    });
}

/// Goal: servers that have returned count in the next split, however soon it comes.
/// Method: the larger side of a split becomes the voters. The split heals. Soon afterwards, a minority is cut off that has
/// half of those voters, or more.
#[test]
fn a_minority_gains_no_quorum_from_a_split_just_after_another() {
    for_seeds(10, |seed| {
        for (nodes, minority) in [(7, 3), (21, 9)] {
            let mut world = cluster(seed, nodes);
            // An inspection would end the rest of the nodes in reserve.
            world.inspect_every = mins(60);
            let names = world.names();
            let names = Vec::from_iter(names.iter().map(String::as_str));
            world.partition(&names[nodes - minority..]);
            world.run_for(mins(4));
            assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["quorum"]["electorate"], nodes - minority);

            world.heal();
            let is_whole = |node: &Node| {
                let mut members = node.agent.as_ref().expect("it runs").membership().members();
                members.all(|member| member.state == State::Alive && member.heard)
            };
            world.expect_within(mins(3), "all see all", |world| world.nodes.iter().all(is_whole));
            world.partition(&names[..minority]);
            world.run_for(mins(4));
            for index in 0..minority {
                let quorum = &world.ask(index, r#"{"cmd":"status"}"#)["quorum"];
                assert!(quorum["has"] == false && quorum["electorate"] == nodes, "{quorum}");
            }
        }
    });
}

#[test]
fn a_half_of_other_servers_waits_anew() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 4);
        let sees_n2 = |state| {
            move |world: &mut World| world.view(0).iter().any(|it| it.name == "n2" && it.is(&[state]))
        };
        let acts = |world: &mut World| world.node("n1").agent.as_ref().is_some_and(|it| !it.waits());
        world.crash("n3", Down::Machine);
        world.crash("n4", Down::Machine);
        world.run_for(mins(3));
        assert!(acts(&mut world));
        world.crash("n2", Down::Machine);
        world.expect_within(secs(30), "n2 is suspected", sees_n2("suspect"));
        world.start("n3");
        world.expect_within(mins(2), "n2 has failed", sees_n2("failed"));
        let since = world.now;
        world.expect_within(mins(1), "the new half acts", acts);
        assert!(world.now.since(since) >= secs(14), "{:?}", world.now.since(since));
    });
}

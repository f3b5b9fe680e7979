//! Random clusters under random faults. The promises must hold throughout, and the cluster must reach the right state when
//! the faults stop.

pub mod draw;
pub mod faults;
mod plot;

use std::time::Duration;

use picored::agent::Setup;
use picored::delivery::{Config, Place};
use picored::safety::outside::Outside;
use picored::safety::ranking::publish_limit::PublishLimit;
use picored::safety::{AllDown, MinUp, OnNoQuorum};

use crate::engine::disk::Memory;
use crate::engine::settings::Settings;
use crate::engine::world::{Down, World};
use crate::plot::{Plot, Server, play_stored};
use crate::promises::{doors, mailbox, rest, truth};
use crate::stories::{admission, readme, rollouts};
use crate::{for_seeds, millis, mins, search, secs};
use draw::Recipe;
use plot::{Custom, LastRestart, Swarm, Switch};

/// The longest time that the configuration can delay the last correction. It covers a `hold_up` that has
/// doubled to 10 min, a failing node's pause of 10 min, a backoff of 5 min and a `resync`.
const LIVE_WITHIN: Duration = mins(30);

/// Goal: after any sequence of faults, the cluster reaches the right state and stays there.
#[test]
fn swarm() {
    search_with(100, |_, _| {});
}

#[test]
fn swarm_with_many_sites() {
    search_with(4, |_, recipe| (recipe.has_many_sites, recipe.is_readme) = (true, false));
}

#[test]
fn swarm_with_long_tags_on_some_nodes() {
    search_with(8, |_, recipe| recipe.has_long_tags = true);
}

#[test]
fn swarm_with_a_half_set_up() {
    search_with(12, |_, recipe| (recipe.is_half_set_up, recipe.is_readme) = (true, true));
}

/// Two thirds of these clusters have spare servers, and a fifth has long tags on some nodes.
#[test]
fn swarm_with_a_reserve() {
    search_with(8, |seed, recipe| {
        recipe.has_reserve = true;
        recipe.publish_max = (!seed.is_multiple_of(3)).then_some(2 + seed % 2);
        recipe.has_long_tags = seed.is_multiple_of(5);
    });
}

#[test]
fn swarm_with_backups() {
    search_with(40, |seed, recipe| {
        recipe.publish_max = Some(1 + seed % 2);
        recipe.prefer = [Server(1), Server(0)][..seed % 3].to_vec();
    });
}

#[test]
fn swarm_with_doors() {
    search_with(40, |seed, recipe| {
        recipe.publish_max = seed.is_multiple_of(5).then_some(1);
        (recipe.has_doors, recipe.has_wrong_answers) = (true, true);
    });
}

fn search_with(count: u64, adjust: fn(usize, &mut Recipe)) {
    search(count, |seed| {
        draw::plot(seed, |recipe| adjust(seed as usize, recipe)).play_or_shrink(|plot| play(plot, seed));
    });
}

#[test]
fn stored_plots() {
    play_stored("swarm", play);
}

#[test]
fn a_plot_and_a_seed_repeat_a_run_exactly() {
    let trace = |seed| {
        let plot = draw::plot(seed, |_| {});
        let mut world = start(&plot.cluster, seed);
        faults::play(&mut world, &plot);
        (world.steps, world.now, world.net.datagrams, world.net.bytes, world.rng.next_u64())
    };
    for_seeds(3, |seed| assert_eq!(trace(seed), trace(seed)));
}

#[test]
fn the_timing_of_the_checks_changes_no_fault() {
    let plot: Plot<Swarm> = "servers 3\nfaults-secs 300\n20s n1 crash machine\n50s n2 health [0,\"hang\"]\n\
        90s n1 start kept\n130s n2 resume 0\n170s n3 freeze\n200s n3 thaw"
        .parse()
        .unwrap();
    let history = |interval| {
        let mut world =
            World::new(1).nodes(3).app("web").with(|settings| settings.check_interval = interval).settled();
        let (began, states) = (world.now, std::rc::Rc::new(std::cell::RefCell::new(Vec::new())));
        let seen = states.clone();
        world.always("", move |world| {
            let state = Vec::from_iter(world.nodes.iter().map(|node| (node.is_awake(), node.health[0])));
            if seen.borrow().last().is_none_or(|(_, last)| *last != state) {
                seen.borrow_mut().push((world.now.since(began).as_secs() / 10, state));
            }
            true
        });
        faults::play(&mut world, &plot);
        (states.take(), world.rng.next_u64())
    };

    let (usual, quick) = (history(secs(10)), history(secs(7)));

    assert_ne!(usual.1, quick.1, "the checks draw from the world's generator");
    assert_eq!((usual.0.len(), usual.0), (7, quick.0));
}

fn play(plot: &Plot<Swarm>, seed: u64) {
    let mut world = start(&plot.cluster, seed);
    faults::play(&mut world, plot);
    world.expect_within(mins(5), "all see all after the faults", World::all_see_all);
    if plot.cluster.half_set_up {
        finish_set_up(&mut world);
    }
    comes_to_rest(&mut world);
    rest::after_the_faults(&mut world);
    assert!(is_right(&world), "{}", world.blame("the records did not stay right"));
    assert!(world.all_see_all(), "{}", world.full_picture());
    world.expect_within(mins(1), "all nodes know what DNS has", truth::all_know_dns);
    mailbox::judge(&mut world);
    restarts_change_nothing(&mut world, plot.cluster.last_restart);
}

fn start(cluster: &Swarm, seed: u64) -> World {
    let mut world = World::new(seed).nodes(cluster.servers);
    match &cluster.custom {
        Some(custom) => apply_custom(&mut world, custom, cluster.refuse),
        None => world.settings = readme::settings(cluster.refuse),
    }
    let prefer = cluster.prefer.iter().map(|&server| String::from(server).into());
    world.settings.backup = cluster.publish_max.map(|places| PublishLimit::new(places, prefer.collect()));
    if let Some(Server(first)) = cluster.long_tags_from {
        world.settings.long_tags_from = first;
    }
    if cluster.half_set_up {
        set_up_halfway(&mut world);
    }
    if cluster.unsettled { world.started() } else { world.settled() }
}

fn set_up_halfway(world: &mut World) {
    let count = world.nodes.len();
    world.settings.hands_over = true;
    world.settings.setup = Some(Setup::new(count, [1, 1, 1]));
    admission::mark_as_new(world, &format!("n{count}"));

    let other = Settings { setup: Some(Setup::new(count, [1, 2, 1])), ..world.settings.clone() };
    world.nodes[0].settings = Some(other);
    world.nodes[0].lacks_relay = true;
}

fn finish_set_up(world: &mut World) {
    world.nodes[0].lacks_relay = false;
    if world.nodes[0].is_running() {
        rollouts::reload(world, "n1", |_| {});
    } else {
        world.forget_everywhere("n1");
    }
}

fn apply_custom(world: &mut World, custom: &Custom, refuse: bool) {
    let has = |switch| custom.with.contains(&switch);
    let settings = &mut world.settings;
    settings.key = has(Switch::Key).then_some([3; 16]);
    settings.resync = mins(custom.resync_mins);
    settings.joins = custom.joins;
    settings.members = has(Switch::Members);
    settings.quorum = !has(Switch::NoQuorum);
    settings.witnesses = if has(Switch::Witnesses) { 2 } else { 0 };
    settings.verify = !has(Switch::NoVerify);
    settings.protocol = custom.protocol;
    settings.outside = has(Switch::Outside).then_some(Outside::every(secs(30)));
    settings.patient = has(Switch::Patient);
    settings.min_up = match custom.min_up {
        plot::MinUp::One => MinUp::Count(1),
        plot::MinUp::Two => MinUp::Count(2),
        plot::MinUp::Half => MinUp::Percent(50),
    };
    settings.all_down = match custom.all_down {
        plot::AllDown::Best => AllDown::Best,
        plot::AllDown::Keep => AllDown::Keep,
        plot::AllDown::All => AllDown::All,
        plot::AllDown::Empty => AllDown::Empty,
        plot::AllDown::Fallback => AllDown::Fallback(vec!["192.0.2.99".parse().expect("an address")]),
    };
    if has(Switch::WithdrawSelf) {
        settings.on_no_quorum = OnNoQuorum::WithdrawSelf;
    }

    settings.apps = ["web", "mail"].into_iter().take(custom.apps).map(String::from).collect();
    if custom.apps > 2 {
        settings.set_sites(custom.apps);
    }
    if has(Switch::Hosts) {
        settings.handlers.push(Config { name: "hosts".into(), place: Place::All, ..settings.handler() });
    }
    world.settings.handlers.push(mailbox::handler(world, custom.mail));
    world.settings.handlers.extend(refuse.then(|| doors::handler(&world.settings)));
}

pub fn is_right(world: &World) -> bool {
    world.records_are_right() && world.own_records_are_right()
}

fn sync_all(world: &mut World) {
    for index in 0..world.nodes.len() {
        if world.nodes[index].is_running() {
            let name = world.nodes[index].name.clone();
            world.sync(&name);
        }
    }
}

/// DNS becomes right after any history. If state or servers were lost, the operator may have to help.
pub fn comes_to_rest(world: &mut World) {
    let needs_operator = world
        .nodes
        .iter()
        .any(|node| node.forgot_all || node.disk.failed || node.restored || node.gone_for_good);
    // DNS may be right by chance while the stranger rule stops every node and asks for `sync`.
    let is_done = |world: &mut World| is_right(world) && truth::all_know_dns(world);
    if needs_operator && world.run_until(LIVE_WITHIN, is_done).is_none() {
        sync_all(world);
        // The lost servers may be half of some node's voters.
        if world.run_until(LIVE_WITHIN, |world| is_right(world)).is_none() {
            let gone = world.nodes.iter().filter(|node| node.gone_for_good).map(|node| node.name.clone());
            for name in gone.collect::<Vec<_>>() {
                world.forget_everywhere(&name);
            }
            sync_all(world);
        }
    }
    world.expect_within(LIVE_WITHIN, "the records are right after the faults", |world| is_right(world));
}

/// Goal: a restart changes nothing, with or without the state file.
fn restarts_change_nothing(world: &mut World, restart: LastRestart) {
    let LastRestart { server: Server(index), memory, away_millis } = restart;
    if !world.nodes[index].is_running() {
        return;
    }
    // A run's result is saved within 5 s. After an earlier crash, the run counts as interrupted.
    let mut ran = world.now;
    let is_at_rest = |world: &mut World| {
        // A short run may start and end between two calls of this closure.
        let is_running = world.nodes.iter().any(|node| !node.runs.is_empty());
        if is_running || world.outside.starts.iter().any(|start| start.at > ran) {
            ran = world.now;
        }
        world.now.since(ran) > secs(6)
    };
    world.expect_within(mins(2), "no run is under way", is_at_rest);
    let since = world.now;
    let name = world.nodes[index].name.clone();
    let subject = ("no-quorum".into(), String::new(), name.clone());
    let lacked_quorum = world.outside.last_words.get(&subject).is_some_and(|(is_open, _)| *is_open);
    world.crash_index(index, Down::Process);
    // The node is back before its peers declare it failed, which takes them 15 s. If it knows nobody, they must also
    // find it in that time, and the probes of a cluster of three can be 9 s apart.
    let join = world.settings.join_of(index, world.nodes[index].addr, world.nodes.len());
    let knows_nobody = memory == Memory::Lost && join.is_empty();
    world.run_for(millis(away_millis).min(secs(if knows_nobody { 6 } else { 9 })));
    world.start_index_with(index, memory);
    world.run_for(mins(2));
    // Peers have no record of a `where: all` handler.
    let fresh = |start: &&crate::engine::outside::Start| start.told.handler != "hosts";
    let runs = world.outside.starts_since(since).filter(fresh).count();
    // The Forgotten run rule causes one run for each app.
    let allowed = if memory == Memory::Kept { 0 } else { world.settings.apps.len() };
    let what = format!("{name} restarted with {memory:?} and {runs} ran");
    // Without its state, the node counts its voters anew. If that gives it a quorum, it must close its alarm.
    let has_closed = world.outside.starts_since(since).any(|start| start.told.event == "quorum");
    // A failing server that `min_up` has kept is in doubt too. The run removes it, and an alert says so.
    let has_told_removal = world.outside.changes_since(since) > 0
        && world.outside.starts_since(since).any(|start| start.told.event == "app-down");
    let has_news = (lacked_quorum && has_closed) || has_told_removal;
    let is_news = memory != Memory::Kept && has_news && runs == allowed + 1;
    assert!(
        is_news || runs <= allowed,
        "{what}\n{}{}",
        mailbox::list(&world.outside.mails),
        world.full_picture()
    );
    assert!(world.records_are_right(), "{}", world.full_picture());
}

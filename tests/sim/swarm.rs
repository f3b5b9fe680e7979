//! Random clusters under random faults, all drawn from one seed. Each seed enables only some classes of
//! faults. The invariants must hold throughout, and the cluster must reach the right state when the faults
//! stop.

use std::time::Duration;

use picored::agent::Setup;
use picored::delivery::inputs::line::FIRST_FEW;
use picored::delivery::{Config, Place};
use picored::rng::Rng;
use picored::safety::outside::Outside;
use picored::safety::ranking::backup::Backup;
use picored::safety::{AllDown, MinUp, OnNoQuorum};

use crate::engine::disk::Memory;
use crate::engine::faults::{Faults, play, stop_faults};
use crate::engine::settings::{Joins, Protocol, Settings};
use crate::engine::world::{Down, World};
use crate::judges::doors;
use crate::judges::mailbox;
use crate::stories::{admission, readme, rollouts};
use crate::{for_seeds, mins, search, secs};

/// The longest time that the configuration can delay the last correction. It covers a `hold_up` that has
/// doubled to 10 min, a failing node's pause of 10 min, a backoff of 5 min and a `resync`.
const LIVE_WITHIN: Duration = mins(30);
/// Once nothing has changed for this long, no handler may run.
pub const QUIET_AFTER: Duration = mins(15);
pub const QUIET_FOR: Duration = mins(5);

/// What a search chooses about a history. The world draws the rest.
#[derive(Default)]
pub struct Recipe {
    /// The settings are those that `init` writes, instead of random ones.
    pub is_readme: bool,
    pub protocol: Protocol,
    pub has_wrong_answers: bool,
    backup: Option<Backup>,
    has_doors: bool,
    has_many_sites: bool,
    has_long_tags: bool,
    /// The last server is new. The first has another file, and lacks the relay, until the faults stop.
    is_half_set_up: bool,
    /// There are more nodes than the first few in line, and those may die together.
    has_reserve: bool,
}

impl Recipe {
    /// Has its own random numbers, so that a test with a fixed recipe keeps its history.
    pub fn draw(seed: u64) -> Self {
        let mut rng = Rng::new(!seed);
        Self {
            is_readme: rng.chance(0.25),
            protocol: [Protocol::Tcp, Protocol::Http, Protocol::Https][rng.below(3)],
            has_wrong_answers: rng.chance(0.4),
            ..Self::default()
        }
    }
}

fn cluster(seed: u64, recipe: &Recipe) -> World {
    let mut world = World::new(seed);
    let nodes = if recipe.has_reserve { FIRST_FEW + 1 + world.rng.below(12) } else { 2 + world.rng.below(6) };
    world = world.nodes(nodes);
    if recipe.is_readme {
        world.settings = readme::settings(recipe.has_doors);
    } else {
        world = with_random_settings(world, recipe);
    }
    world.settings.backup.clone_from(&recipe.backup);
    if recipe.has_long_tags {
        world.settings.long_tags_from = 1 + world.rng.below(nodes - 1);
    }
    if recipe.is_half_set_up {
        set_up_halfway(&mut world);
    }
    // For half of the seeds, the faults begin while the cluster is still forming.
    if world.rng.chance(0.5) { world.settled() } else { world.started() }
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

fn with_random_settings(mut world: World, recipe: &Recipe) -> World {
    let apps = 1 + world.rng.below(2);
    let key = world.rng.chance(0.3).then_some([3; 16]);
    let resync = mins(2 + world.rng.below(9) as u64);
    let first = 1 + world.rng.below(3.min(world.nodes.len()));
    let joins = if world.rng.chance(0.2) { Joins::Chain } else { Joins::First(first) };
    let [members, quorum, withdraw, witness, verify, hosts, outside, patient] =
        [0.3, 0.9, 0.2, 0.5, 0.9, 0.2, 0.3, 0.2].map(|part| world.rng.chance(part));
    let min_up = [MinUp::Count(1), MinUp::Count(2), MinUp::Percent(50)][world.rng.below(3)];
    let list = AllDown::Fallback(vec!["192.0.2.99".parse().expect("an address")]);
    let unset = || AllDown::Best;
    let all_down =
        [unset(), unset(), AllDown::Keep, AllDown::All, AllDown::Empty, list][world.rng.below(6)].clone();
    world = world.with(|settings| {
        settings.key = key;
        settings.resync = resync;
        settings.joins = joins;
        settings.members = members;
        settings.quorum = quorum;
        settings.witnesses = if witness { 2 } else { 0 };
        settings.verify = verify;
        settings.protocol = recipe.protocol;
        settings.outside = outside.then_some(Outside::every(secs(30)));
        settings.patient = patient;
        settings.min_up = min_up;
        settings.all_down = all_down;
        if withdraw {
            settings.on_no_quorum = OnNoQuorum::WithdrawSelf;
        }
    });
    for app in ["web", "mail"].into_iter().take(apps) {
        world = world.app(app);
    }
    if recipe.has_many_sites {
        world.settings.set_sites(6 + world.rng.below(4));
    }
    if hosts {
        let base = world.settings.handler();
        world.settings.handlers.push(Config { name: "hosts".into(), place: Place::All, ..base });
    }
    world.settings.handlers.push(mailbox::handler(&world, world.seed));
    world.settings.handlers.extend(recipe.has_doors.then(|| doors::handler(&world.settings)));
    world
}

pub fn is_right(world: &World) -> bool {
    world.records_are_right() && world.own_records_are_right()
}

/// Whether every running node is certain of the addresses that DNS really has. Below `min_up` there may be no
/// run that could establish this.
pub fn all_hold_the_true_record(world: &World) -> bool {
    world.settings.apps.iter().all(|app| {
        let mut records =
            world.nodes.iter().filter_map(|node| node.record(&world.settings.handler_of(app), app));
        records.all(|record| {
            let addrs = record.addresses().iter().map(|address| &address.addr);
            record.published.is_none() || (record.certain && addrs.eq(world.outside.records(app)))
        })
    })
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
    let is_done = |world: &mut World| is_right(world) && all_hold_the_true_record(world);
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
fn restarts_change_nothing(world: &mut World) {
    let index = world.rng.below(world.nodes.len());
    if !world.nodes[index].is_running() {
        return;
    }
    let memory = [Memory::Kept, Memory::Kept, Memory::Damaged, Memory::Lost][world.rng.below(4)];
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
    let away = secs(1) + world.rng.duration_below(secs(if knows_nobody { 5 } else { 8 }));
    world.run_for(away);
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
    let is_news = memory != Memory::Kept && lacked_quorum && has_closed && runs == allowed + 1;
    assert!(
        crate::judges::excuses::is_excused("restarts", &[("quorum by new voters", is_news)])
            || runs <= allowed,
        "{what}\n{}{}",
        mailbox::list(&world.outside.mails),
        world.full_picture()
    );
    assert!(world.records_are_right(), "{}", world.full_picture());
}

fn story(seed: u64, recipe: Recipe) {
    let mut world = cluster(seed, &recipe);
    let mut faults = Faults::draw(&mut world);
    if recipe.has_wrong_answers {
        faults.add_wrong_answers();
    }
    if recipe.has_reserve {
        faults.add_deaths_of_the_first_few();
    }
    let time = mins(3 + world.rng.below(10) as u64);
    play(&mut world, &mut faults, time);
    stop_faults(&mut world);
    world.expect_within(mins(5), "all see all after the faults", World::all_see_all);
    if recipe.is_half_set_up {
        finish_set_up(&mut world);
    }
    comes_to_rest(&mut world);
    world.run_for(QUIET_AFTER);
    let since = world.now;
    world.run_for(QUIET_FOR);
    // A maintenance that goes on is told after 15 minutes and the handler's `group` time, which is just after `since`.
    let is_due = |start: &&crate::engine::outside::Start| start.told.is_planned && start.at < since + mins(1);
    let runs = world.outside.starts_since(since).filter(|start| !is_due(start)).count();
    assert_eq!(runs, 0, "{}", world.blame("runs did not stop"));
    assert!(is_right(&world), "{}", world.blame("the records did not stay right"));
    assert!(world.all_see_all(), "{}", world.full_picture());
    world.expect_within(mins(1), "all nodes hold the true record", |world| all_hold_the_true_record(world));
    mailbox::judge(&world);
    restarts_change_nothing(&mut world);
}

/// Goal: after any sequence of faults, the cluster reaches the right state and stays there.
#[test]
fn swarm() {
    search(100, |seed| story(seed, Recipe::draw(seed)));
}

#[test]
fn swarm_with_many_sites() {
    search(4, |seed| story(seed, with_many_sites(seed)));
}

fn with_many_sites(seed: u64) -> Recipe {
    Recipe { has_many_sites: true, is_readme: false, ..Recipe::draw(seed) }
}

#[test]
fn swarm_with_long_tags_on_some_nodes() {
    search(8, |seed| story(seed, Recipe { has_long_tags: true, ..Recipe::draw(seed) }));
}

#[test]
fn swarm_with_a_half_set_up() {
    search(12, |seed| story(seed, half_set_up(seed)));
}

fn half_set_up(seed: u64) -> Recipe {
    Recipe { is_half_set_up: true, is_readme: true, ..Recipe::draw(seed) }
}

/// A peer hears of a failed run, and cannot fetch its record.
#[test]
fn a_lost_run_puts_the_address_of_a_dead_server_in_doubt() {
    story(43_000_419, half_set_up(43_000_419));
}

/// All running nodes lose their state, and hear only of the failure of three others.
#[test]
fn strangers_may_be_published_if_nobody_knows_the_last_write() {
    story(44_000_706, half_set_up(44_000_706));
}

#[test]
fn swarm_with_a_reserve() {
    search(8, |seed| story(seed, with_a_reserve(seed)));
}

/// Two thirds of these clusters have spare servers, and a fifth has long tags on some nodes.
fn with_a_reserve(seed: u64) -> Recipe {
    let backup = (!seed.is_multiple_of(3)).then(|| Backup::new(2 + seed as usize % 2, Vec::new()));
    Recipe { has_reserve: true, backup, has_long_tags: seed.is_multiple_of(5), ..Recipe::draw(seed) }
}

/// A runner with a full disk writes DNS, is cut off at once, and crashes.
#[test]
fn a_resync_repairs_a_write_that_nobody_remembers() {
    story(11_349_286, Recipe { has_long_tags: true, ..Recipe::draw(11_349_286) });
}

/// A node wakes up, and alone takes a dead member for alive. Nobody is left to confirm its suspicion.
#[test]
fn the_list_of_a_peer_confirms_a_suspicion() {
    story(44_000_449, Recipe { has_long_tags: true, ..Recipe::draw(44_000_449) });
}

/// One side of a split reports an app as down, and the other that its node has left. The node returns, still down.
#[test]
fn an_alarm_from_before_a_goodbye_is_sent_again() {
    story(43_000_575, Recipe::draw(43_000_575));
}

/// The runner misses the gossip about a hanging app, and then keeps suspecting healthy servers.
#[test]
fn heavy_packet_loss_delays_a_removal() {
    story(46_000_051, Recipe::draw(46_000_051));
}

/// Three nodes start together, and each has another site that is down.
#[test]
fn a_site_that_fails_to_start_delays_the_others_only_by_its_grace() {
    story(10_116_128, with_many_sites(10_116_128));
}

/// One node had last seen another leave. That one returned and died while the first was away.
#[test]
fn a_node_learns_that_a_member_has_failed_after_its_goodbye() {
    story(12_153_780, Recipe { has_long_tags: true, ..Recipe::draw(12_153_780) });
}

/// A member leaves, returns on the other side of a split, and dies there, before any list of voters has been stable.
#[test]
fn a_member_that_has_failed_after_its_goodbye_is_an_initial_voter() {
    story(41_000_211, Recipe { has_long_tags: true, ..Recipe::draw(41_000_211) });
}

/// Fifteen of twenty servers die in two waves, and the quorum is off.
#[test]
fn dead_relays_do_not_slow_the_probes_of_the_survivors() {
    story(8_253_627, with_a_reserve(8_253_627));
}

/// The runner dies a moment after a run, and the others wait for its end.
#[test]
fn a_run_whose_end_nobody_has_heard_of_is_waited_for() {
    story(43_000_135, Recipe::draw(43_000_135));
}

/// For three minutes, a server with many sites sends gossip and receives none.
#[test]
fn a_server_whose_long_tags_do_not_arrive_is_probed() {
    story(10_326_095, with_many_sites(10_326_095));
}

/// No run has succeeded yet, and a failed server hangs like one that still counts as healthy.
#[test]
fn a_first_run_keeps_a_failed_server_that_has_just_answered_like_a_healthy_one() {
    story(1_999_489, Recipe::draw(1_999_489));
}

/// A standby had dropped a recovery because its server died, and kept the alarm until it took over much later.
#[test]
fn a_standby_keeps_no_alarm_that_is_long_over() {
    // With the second seed, the server never returns.
    for seed in [26, 4_788_365] {
        story(seed, Recipe { has_long_tags: true, ..Recipe::draw(seed) });
    }
}

/// Two nodes lost their state in turn while the third was dead. The second never heard of it, and wrote that it had left.
#[test]
fn a_dead_server_is_not_forgotten_when_the_others_are_reinstalled() {
    story(17_656_042, with_backups(17_656_042));
}

/// Most servers have failed several times and count as strained, so one that serves without its picored returns.
#[test]
fn a_server_without_its_picored_helps_strained_ones() {
    story(9_934_675, with_many_sites(9_934_675));
}

/// After a restart, a job had nothing to publish, and kept the alarm about the handlers open.
#[test]
fn a_site_without_anything_to_publish_keeps_no_alarm_open() {
    story(6_319_995, with_many_sites(6_319_995));
}

/// A node with a failing disk started from an old state, and sent an alarm under a number that it had used for the recovery.
#[test]
fn an_alarm_with_a_used_number_is_closed() {
    story(6_319_996, with_doors(6_319_996));
    [9_934_688, 16_559_393].into_iter().for_each(|seed| story(seed, with_many_sites(seed)));
}

/// A node without its state file had reported a lost quorum, and took a recovery in its peer's log for a later one.
#[test]
fn a_node_that_has_lost_its_state_ends_its_own_alarm() {
    story(4_100_026, Recipe { has_long_tags: true, ..Recipe::draw(4_100_026) });
}

/// With and without its state file, it joins with metadata that lacks its apps.
#[test]
fn a_restarted_node_with_long_tags_stays_published() {
    for seed in [8_317_457, 4_292_256] {
        story(seed, Recipe { has_long_tags: true, ..Recipe::draw(seed) });
    }
}

/// An old record brought back an alarm that `node-left` had closed. A planned alarm was lost after a failed run.
/// An outage was told as over because a maintenance had begun. A suspended run sent its mail after a later one.
#[test]
fn histories_that_once_left_a_false_word() {
    [1_568, 1_636, 2_387, 3_574].into_iter().for_each(|seed| story(seed, Recipe::default()));
}

#[test]
fn swarm_with_backups() {
    search(40, |seed| story(seed, with_backups(seed)));
}

fn with_backups(seed: u64) -> Recipe {
    let prefer = ["n2", "n1"].into_iter().take(seed as usize % 3).map(Into::into).collect();
    Recipe { backup: Some(Backup::new(1 + seed as usize % 2, prefer)), ..Recipe::draw(seed) }
}

/// All servers fail three times in three minutes. The primary stays as strained, and gives way to one that is well again.
#[test]
fn a_primary_that_has_failed_repeatedly_may_lose_its_place() {
    let seed = 9_000_006;
    story(seed, Recipe { backup: Some(Backup::new(1, Vec::new())), ..Recipe::draw(seed) });
}

/// A server left and came back with its app down. One message then both opened and closed that alarm.
#[test]
fn a_message_has_one_word_about_each_subject() {
    let backup = Some(Backup::new(2, vec!["n2".into()]));
    story(289, Recipe { backup, ..Recipe::default() });
}

#[test]
fn a_half_does_not_act_when_the_probe_for_an_alarm_has_reached_the_other_half() {
    story(704, Recipe::default());
}

/// `min_up` kept a dead address while two healthy servers waited out the long hold of a flapping app.
#[test]
fn a_long_hold_ends_below_min_up() {
    let backup = Some(Backup::new(2, vec!["n2".into()]));
    story(343, Recipe { backup, ..Recipe::draw(343) });
}

/// All servers answer 502. A failed one counts for `min_up` until the checks of the others notice.
#[test]
fn a_502_on_all_servers_beside_a_failed_one() {
    for seed in [236, 262] {
        story(seed, Recipe { has_doors: true, has_wrong_answers: true, ..Recipe::default() });
    }
}

/// Two nodes have no quorum for good, because half of their voters are gone. One of them loses its state.
#[test]
fn a_node_that_gets_a_quorum_by_its_restart_says_so() {
    story(17_192_410, Recipe::draw(17_192_410));
}

/// Four of seven run, but one of them had been back for only 30 s when the third failed.
#[test]
fn a_server_that_has_just_returned_completes_no_majority() {
    story(2_141_282, with_doors(2_141_282));
}

/// One of the servers that were to stay had stopped answering since its last regular probe.
#[test]
fn a_server_probes_the_others_again_before_it_withdraws() {
    let seed = 6_528_368;
    story(seed, Recipe { has_doors: true, has_wrong_answers: true, ..Recipe::draw(seed) });
}

#[test]
fn a_502_on_all_servers_brings_no_failed_one_back() {
    let seed = 7_000_008;
    story(seed, Recipe { has_doors: true, has_wrong_answers: true, ..Recipe::draw(seed) });
}

/// The judge of the mailbox once objected to a true message in this history.
#[test]
fn a_true_message_about_a_cluster_with_doors_is_accepted() {
    story(41, Recipe { has_doors: true, has_wrong_answers: true, ..Recipe::draw(41) });
}

#[test]
fn swarm_with_doors() {
    search(40, |seed| story(seed, with_doors(seed)));
}

fn with_doors(seed: u64) -> Recipe {
    let backup = seed.is_multiple_of(5).then(|| Backup::new(1, Vec::new()));
    Recipe { backup, has_doors: true, has_wrong_answers: true, ..Recipe::draw(seed) }
}

/// Three servers die, while the DNS handler hangs on the runner.
#[test]
fn another_node_takes_over_from_a_handler_that_hangs() {
    story(8_253_638, Recipe { has_long_tags: true, ..Recipe::draw(8_253_638) });
}

/// The DNS handler of two apps hangs on two nodes, and four runners die one after another.
#[test]
fn hanging_handlers_and_dying_runners_delay_a_removal_by_under_90_s() {
    story(53_000_172, with_a_reserve(53_000_172));
}

/// The same seed gives the same history.
#[test]
fn a_seed_repeats_its_run_exactly() {
    let trace = |seed| {
        let mut world = cluster(seed, &Recipe::draw(seed));
        let mut faults = Faults::draw(&mut world);
        play(&mut world, &mut faults, mins(3));
        (world.steps, world.now, world.net.datagrams, world.net.bytes, world.rng.next_u64())
    };
    for_seeds(3, |seed| assert_eq!(trace(seed), trace(seed)));
}

/// The partner has answered again after a failed probe, and the deadtime rule's watch ends before the next one.
#[test]
fn half_of_a_pair_remembers_that_the_other_half_has_just_answered() {
    story(14_570_074, Recipe::draw(14_570_074));
}

/// A runner with a full disk restarts from an old state, and reaches the number of its last run again while it is cut off.
#[test]
fn an_alarm_under_a_reused_run_number_is_ended() {
    story(15_930_777, Recipe { is_half_set_up: true, is_readme: true, ..Recipe::draw(15_930_777) });
}

/// A member returns while the voters have a majority, which is over a few seconds later.
#[test]
fn a_brief_majority_gives_a_vote_back() {
    story(43_000_243, with_backups(43_000_243));
}

//! The safety rules on a single agent with scripted peers.

use super::cluster::dns;
use super::pings::{hear, with_member, with_members};
use super::reload::reload;
use super::state::stored;
use super::*;
use crate::safety::Verify;
use crate::wire::{Claim, Message};

/// `fra1` with a witness, and `par1.example.net` in `join`.
fn with_name() -> World {
    let mut config = config(vec![dns()]);
    config.apps[0].policy.verify = Some(Verify::Tcp { port: 443 }.into());
    config.safety.witness = vec![Target::Tcp("198.51.100.53:53".parse().unwrap())];
    config.membership.join = vec![membership::Target::Name { host: "par1.example.net".into(), port: 7946 }];
    World::of(Agent::new(config, Seed::from_u64(7), Instant::ZERO))
}

impl World {
    /// Answers the pending look-ups and returns their number.
    fn resolve(&mut self, addresses: &[IpAddr]) -> usize {
        let lookup = |action: &Action| match action {
            Action::Membership(membership::Action::Resolve { id, .. }) => Some(*id),
            _ => None,
        };
        let ids: Vec<_> = self.done.iter().filter_map(lookup).collect();
        self.done.clear();
        for id in &ids {
            self.agent.handle_resolved(
                self.now,
                *id,
                addresses,
                if addresses.is_empty() { "no such host" } else { "" },
            );
            self.drain();
        }
        ids.len()
    }

    fn waiting(&mut self) -> String {
        self.status().waiting.unwrap_or_default()
    }

    /// Answers the pending attempts.
    fn answer_attempts(&mut self, passes: impl Fn(&str) -> bool) {
        let attempt = |action: &Action| match action {
            Action::Attempt { id, target, .. } => Some((*id, passes(&target.to_string()))),
            _ => None,
        };
        let open: Vec<(AttemptId, bool)> = self.done.iter().filter_map(attempt).collect();
        for (id, passes) in open {
            let outcome =
                if passes { Outcome::Pass("connected".into()) } else { Outcome::Fail("refused".into()) };
            self.agent.handle_attempt(self.now, id, outcome);
            self.drain();
        }
    }

    fn probes_at(&self, to: &str) -> Vec<AttemptId> {
        let probed = |action: &Action| match action {
            Action::Attempt { id, target, .. } if target.to_string() == format!("tcp {to}") => Some(*id),
            _ => None,
        };
        self.done.iter().filter_map(probed).collect()
    }
}

#[test]
fn an_unreached_join_name_is_probed_at_its_hosts() {
    let mut world = with_name();
    world.run_for(secs(60));
    assert!(world.resolve(&[]) > 0);
    assert!(world.waiting().contains("par1.example.net:7946 is still being tested"), "{}", world.waiting());
    world.run_for(secs(120));
    // Attempts pass, so the host counts as serving.
    assert!(world.resolve(&[[203, 0, 113, 7].into(), [203, 0, 113, 8].into()]) > 0);
    assert_eq!((world.probes_at("203.0.113.7:443").len(), world.probes_at("203.0.113.8:443").len()), (1, 1));
    assert!(world.waiting().contains("par1.example.net:7946 still serves"), "{}", world.waiting());
    // From now on the host does not answer.
    world.attempts_hang = true;
    for _ in 0..40 {
        world.done.clear();
        world.run_for(secs(1));
        world.answer_attempts(|target| !target.contains(":443"));
    }
    assert_eq!(world.waiting(), "");
    let why = world.ask(r#"{"cmd":"why"}"#).concat();
    assert!(why.contains("par1.example.net:7946, which was never seen alive"), "{why}");
}

#[test]
fn status_warns_of_problems_before_they_matter() {
    let mut config = config(vec![dns()]);
    config.safety.witness = vec![Target::Tcp("198.51.100.53:53".parse().unwrap())];
    config.publish = vec![[192, 0, 2, 2].into()];
    let mut world = World::of(Agent::new(config, Seed::from_u64(7), Instant::ZERO));
    world.run_for(secs(60));
    assert_eq!(world.status().problems, Vec::<String>::new());
    with_member(&mut world, "par1", 2);
    let problems = world.status().problems;
    assert!(
        problems.iter().any(|text| text.contains("fra1 publishes 192.0.2.2, which belongs to par1")),
        "{problems:?}"
    );
    world.attempts_hang = true;
    world.run_for(secs(600));
    let problems = world.status().problems;
    assert!(problems.iter().any(|text| text.contains("0/1 witnesses answer, but 1 must")), "{problems:?}");
}

/// A renamed handler has no published set. A server that still serves without its picored must stay.
#[test]
fn a_renamed_handler_removes_no_serving_node() {
    let mut config = config(vec![dns()]);
    config.apps[0].policy.verify = Some(Verify::Tcp { port: 443 }.into());
    config.safety.quorum = false;
    let mut world = World::of(Agent::new(config.clone(), Seed::from_u64(7), Instant::ZERO));
    with_member(&mut world, "par1", 2);
    fail(&mut world, "par1");
    world.run_for(secs(600));
    assert_eq!(published(&mut world), ["192.0.2.1", "192.0.2.2"]);
    for (name, place) in [("dns2", Place::One), ("lb", Place::All)] {
        let mut new = reload(KeyRing::default(), None);
        let handler = delivery::Config { name: name.into(), place, ..dns() };
        (new.handlers, new.apps) = (vec![handler], config.apps.clone());
        new.safety.quorum = false;
        world.reload(new);
        world.run_for(secs(600));
        assert_eq!(published(&mut world), ["192.0.2.1", "192.0.2.2"], "{name}");
    }
}

/// Setting only `"interval": "5s"` has this effect. The next attempt starts just as the hanging one is aborted.
#[test]
fn a_check_whose_timeout_is_its_interval_counts_each_run_once_and_leaves_none_behind() {
    let mut config = config(Vec::new());
    let check = &mut config.apps[0].check.checks[0];
    (check.interval, check.timeout, check.fall) = (secs(5), secs(5), 3);
    let mut world = World::of(Agent::new(config, Seed::from_u64(7), Instant::ZERO));
    world.run_for(secs(30));
    world.done.clear();
    world.attempts_hang = true;
    let (mut begun, mut ended) = (0, 0);
    for _ in 0..600 {
        world.run_for(secs(1));
        begun += world.done.iter().filter(|action| matches!(action, Action::Attempt { .. })).count();
        ended += world.done.iter().filter(|action| matches!(action, Action::AttemptAbort { .. })).count();
        assert!(begun - ended <= 1, "{begun} were begun and {ended} ended");
        assert_eq!(&*world.status().apps[0].state == "up", ended < 3, "after {ended}");
    }
    assert!((119..=121).contains(&begun), "{begun}");
}

/// Returns the numbers of live voters and of all voters.
fn votes(world: &mut World) -> (usize, usize) {
    let quorum = world.status().quorum.expect("it is on");
    (quorum.alive, quorum.electorate)
}

fn published(world: &mut World) -> Vec<String> {
    world.status().apps[0].publish.clone().unwrap_or_default()
}

#[test]
fn an_app_added_by_a_reload_blocks_only_its_own_jobs() {
    let of = |apps: &[&str]| {
        let apps = apps.iter().map(|&app| app.into()).collect();
        vec![delivery::Config { apps, ..dns() }]
    };
    let mut world = World::new(of(&["web"]));
    world.run_for(secs(60));
    let mut new = reload(KeyRing::default(), None);
    (new.handlers, new.publish) = (of(&["db", "web"]), vec![[203, 0, 113, 9].into()]);
    let mut db = new.apps[0].clone();
    db.check.name = "db".into();
    new.apps.push(db);
    world.attempts_hang = true;
    world.reload(new);
    world.run_for(secs(4));
    assert_eq!((world.runs(), world.waiting()), (1, String::new()), "web's set is another one");
    world.attempts_hang = false;
    world.done.clear();
    world.run_for(secs(30));
    assert_eq!(world.runs(), 1);
}

/// The published set is known, and another node joins during the wait.
#[test]
fn an_app_with_restarted_checks_waits_for_their_result() {
    let mut world = World::new(vec![dns()]);
    world.run_for(secs(60));
    let mut new = reload(KeyRing::default(), None);
    new.handlers = vec![dns()];
    new.apps[0].check.checks[0].target = Target::Tcp("127.0.0.1:81".parse().unwrap());
    world.attempts_hang = true;
    world.reload(new);
    with_members(&mut world, 1);
    world.run_for(Duration::from_millis(500)); // before it is suspected
    assert_eq!((world.runs(), world.waiting()), (0, String::new()));
    let why = world.ask(r#"{"cmd":"why"}"#).concat();
    assert!(why.contains("the checks of web have no result here yet"), "{why}");
}

#[test]
fn expected_members_follow_the_configuration() {
    let mut world = World::new(vec![dns()]);
    world.run_for(secs(1));
    assert_eq!(votes(&mut world), (1, 1));
    let mut new = reload(KeyRing::default(), None);
    new.handlers = vec![dns()];
    new.membership.members = vec!["fra1".into(), "par1".into()];
    world.reload(new);
    assert_eq!(votes(&mut world), (1, 2));
}

/// The peers answer no pings, so they are probed seldom and need not vote.
fn with_mute_peers(handler: delivery::Config) -> Config {
    let mut config = config(vec![handler]);
    (config.safety.quorum, config.membership.timing.probe_interval) = (false, secs(600));
    config
}

fn fail(world: &mut World, node: &str) {
    hear(world, &Message::Dead(Claim { node, from: "n9", incarnation: 1 }));
}

/// The run that would remove the node does not end before the restart.
#[test]
fn no_rule_keeps_a_forgotten_node_after_a_restart() {
    let stored = |saved| {
        let config = with_mute_peers(dns());
        World::of(Agent::with_state(config, Seed::from_u64(7), Instant::ZERO, secs(1_800_000_000), saved))
    };
    let mut world = stored(None);
    world.run_for(secs(30));
    with_members(&mut world, 1);
    world.run_for(secs(4));
    fail(&mut world, "n000");
    world.ask(r#"{"cmd":"app","app":"web","to":"down"}"#);
    assert_eq!(published(&mut world), ["192.0.2.1", "192.0.2.10"]);
    world.runs_hang = true;
    world.ask(r#"{"cmd":"forget","node":"n000"}"#);
    let saved = world.last_saved();
    let mut again = stored(Some(saved));
    again.runs_hang = true;
    again.run_for(secs(30));
    assert_eq!(published(&mut again), ["192.0.2.1"]);
}

/// Renaming a node causes no run, so the published set may keep the old name for a long time.
#[test]
fn a_renamed_node_is_kept_though_its_old_name_was_forgotten() {
    let config = with_mute_peers(delivery::Config { place: Place::All, ..dns() });
    let mut world = World::of(Agent::new(config, Seed::from_u64(7), Instant::ZERO));
    world.run_for(secs(30));
    with_member(&mut world, "n000", 10);
    world.run_for(secs(4));
    assert_eq!(published(&mut world), ["192.0.2.1", "192.0.2.10"]);
    fail(&mut world, "n000");
    with_member(&mut world, "renamed", 10);
    world.ask(r#"{"cmd":"forget","node":"n000"}"#);
    world.run_for(secs(1));
    fail(&mut world, "renamed");
    assert_eq!(published(&mut world), ["192.0.2.1", "192.0.2.10"], "it failed just now");
}

#[test]
fn a_forgotten_node_has_no_vote_even_if_it_is_configured() {
    let expects = |saved| {
        let mut config = config(vec![dns()]);
        config.membership.members = vec!["fra1".into(), "n000".into()];
        World::of(Agent::with_state(config, Seed::from_u64(7), Instant::ZERO, secs(1_800_000_000), saved))
    };
    let mut world = expects(None);
    with_members(&mut world, 1);
    assert_eq!(votes(&mut world), (2, 2));
    fail(&mut world, "n000");
    assert_eq!(votes(&mut world), (1, 2));
    world.ask(r#"{"cmd":"forget","node":"n000"}"#);
    let saved = world.last_saved();
    assert_eq!(votes(&mut world), (1, 1));
    assert_eq!(votes(&mut expects(Some(saved))), (1, 1));
}

#[test]
fn a_restored_member_does_not_count_as_alive() {
    let mut world = stored(vec![dns()], None);
    with_members(&mut world, 1);
    world.run_for(secs(6));
    let saved = world.last_saved();
    assert_eq!(votes(&mut stored(vec![dns()], Some(saved))), (1, 2));
}

#[test]
fn a_forgotten_node_loses_its_vote_before_the_state_is_stored() {
    let mut world = stored(vec![dns()], None);
    with_members(&mut world, 1);
    world.run_for(secs(6));
    let mut saved = world.last_saved();
    saved.safety.voters = Some(vec!["fra1".into(), "n000".into()].into());
    let mut again = stored(vec![dns()], Some(saved));
    fail(&mut again, "n000");
    assert!(again.ask(r#"{"cmd":"forget","node":"n000"}"#).concat().contains("is forgotten here"));
    assert_eq!(again.last_saved().safety.voters, Some(vec!["fra1".into()].into()));
}

/// With `"flaky": "off"`, a check that passes and fails in turn never has a result.
#[test]
fn an_app_without_a_result_blocks_the_node_only_for_minutes() {
    let mut config = config(vec![dns()]);
    (config.apps[0].check.checks[0].rise, config.apps[0].check.checks[0].fall) = (2, 2);
    config.apps[0].check.removes_flaky = false;
    let mut world = World::of(Agent::new(config, Seed::from_u64(7), Instant::ZERO));
    world.attempts_hang = true;
    let (mut passes, mut waited) = (false, Vec::new());
    for _ in 0..300 {
        let open = world.done.iter().any(|action| matches!(action, Action::Attempt { .. }));
        passes ^= open;
        world.answer_attempts(|_| passes);
        world.done.clear();
        world.run_for(secs(1));
        waited.push(world.agent.facts.rules.may_act.is_err());
    }
    assert!(waited[100] && !waited[299], "{:?}", world.waiting());
    assert_eq!(&*world.status().apps[0].state, "unknown");
}

//! The setup that the README's `picored init` writes. A quarter of the random histories run it.

use std::process::Command;

use picored::delivery::{Config, Mode, Place};
use picored::limits::{PARALLEL_MAX, RUNS_PER_PROGRAM_MAX};
use picored::safety::outside::Outside;

use crate::engine::disk::Memory;
use crate::engine::settings::{Joins, Protocol, SITE, Settings, first_address, parse, witness_address};
use crate::engine::world::{Down, World};
use crate::promises::doors;
use crate::{for_seeds, hours, mins, secs};

/// `refuse` stands for `init --refuse`.
pub fn settings(refuse: bool) -> Settings {
    let mut settings = Settings {
        apps: vec!["web".into()],
        protocol: Protocol::Https,
        retest: Some(hours(24)),
        outside: Some(Outside::AUTO),
        parallel: PARALLEL_MAX as u8,
        joins: Joins::All,
        members: true,
        has_nodes: true,
        witnesses: 2,
        key: Some([3; 16]),
        ..Settings::default()
    };
    settings.handlers.push(Config {
        name: "mail".into(),
        mode: Mode::Event,
        place: Place::OnePerSide,
        min_interval: secs(0),
        group: Some(secs(20)),
        remind: Some(hours(24)),
        ..settings.handler()
    });
    settings.handlers.extend(refuse.then(|| doors::handler(&settings)));
    // Only the DNS handler has the larger default.
    settings.handlers.iter_mut().for_each(|handler| handler.parallel = RUNS_PER_PROGRAM_MAX as u8);
    settings
}

/// The file that the real program writes, with the simulator's witnesses. Its checks go to localhost, as behind NAT.
fn init(refuse: bool) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_picored"))
        .args(["init", SITE, "--dns", "cloudflare", "--mail", "you@example.com"])
        .args(["--nodes", "n1=10.0.0.1,n2=10.0.0.2,n3=10.0.0.3"])
        .args(refuse.then_some("--refuse"))
        .output()
        .expect("cargo has built it");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout)
        .replace("{addr}", "localhost")
        .replace("1.1.1.1:53", &witness_address(0).to_string())
        .replace("9.9.9.9:53", &witness_address(1).to_string())
}

/// The simulator runs no programs, so their names and variables do not matter.
fn without_programs(handlers: Vec<Config>) -> Vec<Config> {
    let bare = |handler| Config {
        run: [].into(),
        env: Vec::new(),
        own_env: Vec::new(),
        secrets: Vec::new(),
        env_file: None,
        ..handler
    };
    handlers.into_iter().map(bare).collect()
}

#[test]
fn the_settings_are_those_that_init_writes() {
    for refuse in [false, true] {
        let settings = settings(refuse);
        let names = ["n1", "n2", "n3"].map(String::from);
        let simulated = settings.config(0, &names, first_address(0), &settings.timing);
        let written = parse(&init(refuse));
        assert_eq!(simulated.apps, written.apps);
        assert_eq!(simulated.safety, written.safety);
        assert_eq!(without_programs(simulated.handlers), without_programs(written.handlers));
        assert_eq!(simulated.membership.timing, written.membership.timing);
        assert_eq!(simulated.membership.join, written.membership.join);
        assert_eq!(simulated.membership.members, written.membership.members);
        assert_eq!(simulated.membership.keys.keys.len(), written.membership.keys.keys.len());
    }
}

#[test]
fn so_are_those_of_a_pool_with_a_host_name() {
    let settings = Settings { listed: Some(3), hosts: vec![1], ..settings(false) };
    let names = ["n1", "n2", "n3", "n4"].map(String::from);
    let simulated = settings.config(0, &names, first_address(0), &settings.timing);

    // `init` would look the name up.
    let file = init(false).replace("10.0.0.2", "home2.example.net");
    let written = parse(&file.replacen(r#""nodes":"#, r#""pool": true, "nodes":"#, 1));
    assert_eq!(simulated.safety, written.safety);
    assert_eq!(simulated.membership.join, written.membership.join);
    assert_eq!(simulated.membership.members, written.membership.members);
}

/// Goal: a node that has lost its state file refutes its suspicion in time, because `nodes` tells it whom to ask. One
/// that knows nobody has to wait for a probe, which may come too late.
#[test]
fn a_restart_without_the_state_file_raises_no_alarm() {
    for_seeds(10, |seed| {
        let world = World::new(seed).nodes(3).with(|own| *own = settings(false));
        let mut world = crate::stories::failover::at_rest(world);
        world.crash("n1", Down::Process);
        world.run_for(secs(14));
        world.start_with("n1", Memory::Lost);
        world.run_for(mins(1));
        assert_eq!(world.failures(), 0, "{}", world.picture());
    });
}

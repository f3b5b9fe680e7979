//! The `refuse` handler under a real daemon, judged by what a visitor's connection gets.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use crate::scenario::{BACK, Row, scenario};
use crate::support::namespaces::net::{addr, pipe};
use crate::verdict::Limits;
use crate::world::{Setup, World};

/// The lapse of 9 s, and a margin for a busy machine.
const LAPSED: Duration = Duration::from_secs(13);

fn refuses(n: u8) -> bool {
    let tried = TcpStream::connect_timeout(&SocketAddr::new(addr(n), 80), Duration::from_secs(2));
    tried.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

fn answer(world: &mut World, n: u8, body: &str) {
    world.node(n).web.folder.write("health", body);
}

/// Three servers, of which the second answers wrongly.
fn start() -> World {
    let mut world = World::start(&Setup::picored(3).with(|config| {
        let run = [concat!(env!("CARGO_MANIFEST_DIR"), "/etc/handlers/refuse"), "80"];
        config["handlers"]["door"] = json!({ "run": run, "mode": "fence" });
    }));
    answer(&mut world, 2, "broken");
    world.wait_for_records(&[1, 3], BACK);
    world
}

/// Waits until the second server's door is closed, and then until `change` has opened it.
fn opens(world: &mut World, row: &Row, what: &str, change: impl FnOnce(&mut World)) {
    world.wait(&format!("the door to close before {what}"), BACK, || refuses(2));
    change(world);
    let took = world.wait(&format!("the door to open after {what}"), LAPSED, || !refuses(2));
    row.remark(&format!("open {:.0} s after {what}", took.as_secs_f64()));
}

fn flush(world: &World) {
    world.net.within(2, || pipe("nft", &["-f", "-"], "flush ruleset\n"));
}

fn end(mut world: World, row: &Row, writes: u32) {
    opens(&mut world, row, "the repair", |world| answer(world, 2, "OK"));
    world.wait_for_records(&[1, 2, 3], BACK);
    row.judge(&world.verdict(), &Limits::new(None, writes, &[1, 2, 3]));
}

#[test]
fn a_door_fails_open() {
    scenario("3 servers with `refuse`: one answers wrongly, and its picored fails", |row| {
        let mut world = start();
        opens(&mut world, row, "a hang", |world| world.node(2).agent.stop());
        world.node(2).agent.cont();
        opens(&mut world, row, "a kill", |world| world.node(2).agent.kill());
        world.node(2).agent.start();
        // A reboot, at which the firewall loads rules that were saved while the door was closed.
        opens(&mut world, row, "a reboot", |world| {
            let list = || Command::new("nft").args(["--stateless", "list", "ruleset"]).output();
            let saved = world.net.within(2, list).expect("nft is installed").stdout;
            world.kill_all(2, false);
            flush(world);
            world.net.within(2, || pipe("nft", &["-f", "-"], &String::from_utf8_lossy(&saved)));
            world.start_web(2);
            answer(world, 2, "broken");
        });
        world.node(2).agent.start();
        end(world, row, 2);
    });
}

#[test]
fn a_door_follows_the_cluster() {
    scenario("3 servers with `refuse`: one answers wrongly, and then all do", |row| {
        let mut world = start();
        for command in ["status", "why"] {
            world.wait(command, BACK, || world.output(2, &[command]).contains("refuses visitors"));
        }
        let doctor = world.net.within(2, || world.output(2, &["doctor"]));
        assert!(doctor.contains("can refuse port 80"), "{doctor}");
        flush(&world);
        opens(&mut world, row, "`maint on`", |world| drop(world.output(2, &["maint", "on"])));
        world.output(2, &["maint", "off"]);
        opens(&mut world, row, "a split", |world| world.cut(2));
        world.heal();
        opens(&mut world, row, "all broke", |world| {
            [1, 3].into_iter().for_each(|n| answer(world, n, "broken"))
        });
        world.wait("all doors to be open", LAPSED, || !(1..=3).any(refuses));
        [1, 3].into_iter().for_each(|n| answer(&mut world, n, "OK"));
        // The other two may break and return one after the other, which takes up to three updates.
        end(world, row, 5);
    });
}

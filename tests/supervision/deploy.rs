//! On a server without cron, `scripts/deploy` and `picored install` set up the supervisor that runs there.

use std::process::Command;

use serde_json::json;

use crate::managers::OPENRC;
use crate::room::{Room, SOON, can_test, config};
use crate::support::wait_for;

/// The room is both the operator's machine and the server.
const SSH: (&str, &str) = ("usr/local/bin/ssh", "#!/bin/sh\nexec sh\n");
/// The room shares /usr with the machine that runs the tests.
const DEPLOY: &str =
    "cd /root; scripts/deploy --yes --prefix /opt --program /usr/local/bin/picored picored.json";

fn bring_sources(room: &Room) {
    let mut copy = Command::new("cp");
    copy.current_dir(env!("CARGO_MANIFEST_DIR")).args([
        "-R",
        "scripts",
        "etc",
        "LICENSE-MIT",
        "LICENSE-APACHE",
    ]);
    assert!(copy.arg(room.path("root")).status().expect("cp starts").success());
    let nodes = json!({ "n1": { "ssh": "here" } });
    room.write(
        "root/picored.json",
        &config(json!({ "node": "n1", "nodes": nodes, "safety": { "settle": "1s" } })),
    );
}

fn is_set_up(room: &Room, supervisor: &str, is_ready: &str) {
    bring_sources(room);
    wait_for("the supervisor", SOON, || room.run(is_ready).status.success());
    let said = room.must(DEPLOY);
    assert!(said.contains(&format!("let {supervisor} supervise")), "{said}");
    comes_back(room);
    assert!(
        room.must(DEPLOY).contains("on the servers: nothing") && room.read("etc/cron.d/picored").is_empty()
    );

    room.must("cp /opt/bin/picored /root; /root/picored uninstall --purge && ! pidof picored");
    room.must("mount -t tmpfs -o mode=755 local /usr/local");
    let said = room.must("cd /root; ./picored install --yes picored.json");
    assert!(said.contains(&format!("let {supervisor} supervise")), "{said}");
    comes_back(room);
}

fn comes_back(room: &Room) {
    let (first, _) = room.wait_for_daemon(None, SOON);
    room.must(&format!("kill -KILL {first}"));
    room.wait_for_daemon(Some(first), SOON);
}

#[test]
fn runit_and_s6() {
    for (supervisor, program) in [("runit", "runsvdir"), ("s6", "s6-svscan")] {
        if can_test(&[program, "python3"]) {
            let room = Room::new(
                &[SSH],
                &format!("ip link set lo up; mkdir /etc/service; {program} /etc/service &"),
            );
            is_set_up(&room, supervisor, &format!("pgrep -x {program}"));
        }
    }
}

#[test]
fn openrc() {
    if can_test(&["openrc-run", "python3"]) {
        let room = Room::new(
            &[SSH, ("etc/rc.conf", "rc_provide=\"net\"\n")],
            &format!("mkdir /etc/init.d; {OPENRC}"),
        );
        is_set_up(&room, "openrc", "test -e /run/openrc/softlevel");
    }
}

#[test]
fn systemd() {
    if can_test(&["systemctl", "python3"]) {
        is_set_up(&Room::with_systemd(&[SSH], "basic.target"), "systemd", "systemctl is-active room.target");
    }
}

#[test]
fn without_any_it_refuses() {
    if can_test(&["python3"]) {
        let room = Room::new(&[SSH], "ip link set lo up");
        bring_sources(&room);
        let said = room.must(&format!("! ({DEPLOY})"));
        assert!(
            said.contains("FAIL  n1: nothing would start picored") && !room.path("etc/picored").exists(),
            "{said}"
        );
    }
}

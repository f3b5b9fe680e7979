//! Tests the shipped files for runit, s6, OpenRC and systemd.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::room::{Room, SOON, can_test, config, shipped};
use crate::support::{Folder, picored, wait_for};

/// Makes the folders that `openrc sysinit` would.
pub const OPENRC: &str = "ip link set lo up; mkdir -p /etc/runlevels/default; for folder in starting started stopping \
    inactive wasinactive failed hotplugged daemons options exclusive scheduled tmp; do mkdir -p /run/openrc/$folder; \
    done; echo default >/run/openrc/softlevel";

/// Asserts that the supervisor restarts a killed daemon, and that its `stop` and `start` commands work.
fn supervises(room: &Room, stop: &str, start: &str) {
    let (first, _) = room.wait_for_daemon(None, SOON);
    room.must(&format!("kill -KILL {first}"));
    let (second, took) = room.wait_for_daemon(Some(first), SOON);
    println!("started again after {took:?}");
    room.wait_for_only(second);
    room.must(stop);
    assert!(room.daemons().is_empty() && room.status().is_none());
    let log = room.read("var/log/picored.log");
    assert!(
        log.lines().last().is_some_and(|line| line.contains("event=stopped") || line.contains("stopped")),
        "{log}"
    );
    room.must(start);
    room.wait_for_daemon(Some(second), SOON);
}

#[test]
fn under_runit() {
    if !can_test(&["runsvdir", "sv", "svlogd"]) {
        return;
    }
    let room = Room::new(
        &[
            ("etc/picored.json", &config(json!({}))),
            ("etc/sv/picored/run", &shipped("etc/runit/run")),
            ("etc/sv/picored/log/run", &shipped("etc/runit/log/run")),
        ],
        "ip link set lo up; mkdir /etc/service; ln -s /etc/sv/picored /etc/service/; runsvdir /etc/service &",
    );
    supervises(&room, "sv -w 90 stop /etc/service/picored", "sv start /etc/service/picored");
    // Without a configured log file, the log goes to svlogd.
    room.write("etc/picored.json", &config(json!({ "log": { "level": "info" } })));
    let old = room.holder();
    room.must("sv restart /etc/service/picored");
    room.wait_for_daemon(old, SOON);
    wait_for("svlogd to write", SOON, || room.read("var/log/picored/current").contains("event=started"));
}

#[test]
fn under_s6() {
    if !can_test(&["s6-svscan", "s6-svc", "s6-log"]) {
        return;
    }
    let room = Room::new(
        &[
            ("etc/picored.json", &config(json!({}))),
            ("run/service/picored/run", &shipped("etc/s6/run")),
            ("run/service/picored/log/run", &shipped("etc/s6/log/run")),
        ],
        "ip link set lo up; s6-svscan /run/service &",
    );
    supervises(&room, "s6-svc -wD -T 90000 -d /run/service/picored", "s6-svc -u /run/service/picored");
    room.write("etc/picored.json", &config(json!({ "log": { "level": "info" } })));
    let old = room.holder();
    room.must("s6-svc -r /run/service/picored");
    room.wait_for_daemon(old, SOON);
    wait_for("s6-log to write", SOON, || room.read("var/log/picored/current").contains("event=started"));
}

#[test]
fn under_openrc() {
    if !can_test(&["openrc-run", "supervise-daemon", "rc-service"]) {
        return;
    }
    let room = Room::new(
        &[
            ("etc/picored.json", &config(json!({}))),
            ("etc/init.d/picored", &shipped("etc/openrc/picored")),
            // OpenRC is not process 1 here, and does not manage mounts.
            ("etc/rc.conf", "rc_provide=\"net\"\n"),
        ],
        &format!("{OPENRC}; rc-service picored start"),
    );
    supervises(&room, "rc-service picored stop", "rc-service picored start");
    room.must("rc-service picored reload");
    wait_for("the reload in the log", SOON, || room.read("var/log/picored.log").contains("event=reload"));
    room.must("rc-service picored status");
}

/// Does what ordinary handlers and checks need to do. It replaces /etc/hosts, creates directories for a mail
/// queue and a records file, and finds another program's file in /tmp, such as a database socket. It also
/// reads root's msmtp settings, and runs ping and df.
const USUAL: &str = "#!/bin/sh
set -ex
echo '127.0.0.1 localhost' >/etc/hosts.new
mv /etc/hosts.new /etc/hosts
mkdir -p /var/spool/postfix/maildrop /srv/dns
test -e /tmp/of-another
cat /root/.msmtprc
busybox-static ping -c 1 127.0.0.1
df /root
echo all of it
";

/// Runs the shipped unit under a real systemd.
#[test]
fn under_systemd() {
    if !can_test(&["systemctl", "systemd-analyze"]) {
        return;
    }
    let handlers = json!({
        "who": { "run": ["/bin/sh", "-c", "id -un >/tmp/who"], "user": "nobody" },
        "set-gid": { "run": ["/bin/sh", "-c", "/var/lib/set-gid -gn >/tmp/set-gid; true"], "user": "nobody" },
        "usual": { "run": ["/bin/sh", "-c", "/etc/usual >/tmp/usual; true"] },
    });
    // Binding a port below 1024 needs a capability.
    let config = config(
        json!({ "bind": "127.0.0.1:746", "handlers": handlers, "apps": { "web": { "checks": [{ "exec": ["/bin/true"] }], "rise": 1 } } }),
    );
    let unit = shipped("etc/systemd/picored.service");
    let files = [
        ("etc/picored.json", config.as_str()),
        ("etc/systemd/system/picored.service", &unit),
        ("etc/usual", USUAL),
        ("root/.msmtprc", "account default\n"),
    ];
    let room = Room::with_systemd(&files, "picored.service");
    let (first, _) = room.wait_for_daemon(None, SOON);
    let status = || room.must("systemctl --no-pager status picored");
    wait_for("it to be ready", SOON, || room.run("systemctl is-active picored").status.success());
    assert!(status().contains("Status: \"serving at 127.0.0.1:746\""), "{}", status());
    room.must("touch /tmp/of-another");
    // Mail needs set-gid programs, such as Postfix's postdrop.
    room.must(
        "cp /usr/bin/id /var/lib/set-gid && chgrp mail /var/lib/set-gid && chmod 2755 /var/lib/set-gid",
    );
    // Trigger real runs. The daemon starts the handlers, so they run inside the unit's sandbox.
    wait_for("sync to be accepted", SOON, || room.run("picored sync").status.success());
    for (handler, end) in [("who", "nobody\n"), ("set-gid", "mail\n"), ("usual", "all of it\n")] {
        wait_for(&format!("{handler} to print {end}"), SOON, || {
            room.read(&format!("tmp/{handler}")).ends_with(end)
        });
    }
    room.must("systemctl reload picored");
    room.must("picored restart");
    wait_for("it to be there again", SOON, || room.status().is_some());
    room.wait_for_only(first); // the same process

    room.must(&format!("kill -STOP {first}"));
    let (second, took) = room.wait_for_daemon(Some(first), SOON * 3);
    println!("replaced after {took:?}");
    assert!(room.must("systemctl show --property=NRestarts picored").contains("NRestarts=1"));
    supervises(&room, "systemctl stop picored", "systemctl start picored");
    assert_ne!(room.holder(), Some(second));
}

#[test]
fn under_systemd_refuse_works_only_with_the_drop_in_of_its_page() {
    if !can_test(&["systemctl", "nft"]) {
        return;
    }
    let config = config(json!({
        "apps": { "web": { "checks": [{ "http": "http://127.0.0.1/" }] } },
        "handlers": { "door": { "run": ["/etc/refuse", "80"], "mode": "fence", "apps": ["web"] } },
    }));
    let files = [
        ("etc/picored.json", config.as_str()),
        ("etc/systemd/system/picored.service", &shipped("etc/systemd/picored.service")),
        ("etc/refuse", &shipped("etc/handlers/refuse")),
    ];
    let room = Room::with_systemd(&files, "picored.service");
    let (first, _) = room.wait_for_daemon(None, SOON);
    let said = room.must("! picored test-handler door 2>&1");
    assert!(said.contains("CAP_NET_ADMIN"), "{said}");

    room.must("mkdir /etc/systemd/system/picored.service.d");
    let page = shipped("etc/docs/refuse.md");
    let drop_in = page.split("```").find_map(|block| block.strip_prefix("ini\n")).expect("a drop-in");
    room.write("etc/systemd/system/picored.service.d/override.conf", drop_in);
    room.must("systemctl daemon-reload && systemctl restart picored");
    room.wait_for_daemon(Some(first), SOON);
    let said = room.must("picored test-handler door");
    assert!(said.contains("can refuse port 80"), "{said}");
}

/// msmtp needs a file in /tmp.
#[test]
fn under_systemd_the_drop_in_for_mail_gives_handlers_a_tmp_of_their_own() {
    if !can_test(&["systemctl"]) {
        return;
    }
    let page = shipped("etc/docs/alerts.md");
    let setting = page.split('`').find(|code| code.starts_with("TemporaryFileSystem=")).expect("a drop-in");
    let script = "test ! -e /tmp/logs && mktemp /tmp/mail.XXXXXX && stat -f -c %T /tmp";
    let config =
        config(json!({ "handlers": { "mail": { "run": ["/bin/sh", "-c", script], "mode": "event" } } }));
    let files = [
        ("etc/picored.json", config.as_str()),
        ("etc/systemd/system/picored.service", &shipped("etc/systemd/picored.service")),
        ("etc/systemd/system/picored.service.d/override.conf", &format!("[Service]\n{setting}\n")),
    ];
    let room = Room::with_systemd(&files, "picored.service");
    room.wait_for_daemon(None, SOON);

    room.must("touch /tmp/logs");
    let said = room.must("picored test-handler mail");
    assert!(said.contains("tmpfs"), "{said}");
}

#[test]
fn systemd_finds_nothing_wrong_with_the_unit() {
    if !can_test(&["systemd-analyze"]) {
        return;
    }
    // Point the unit at the built binary, because picored may not be installed here.
    let folder = Folder::new();
    let unit = folder.file("picored.service");
    let text = shipped("etc/systemd/picored.service").replace("/usr/local/bin/picored", picored());
    // systemd-analyze would also look for the man page.
    let text = text.replace("Documentation=man:picored(8)\n", "");
    fs::write(&unit, text).expect("own folder");
    let analyze = |args: &[&str]| {
        let output = Command::new("systemd-analyze").args(args).arg(&unit).output().expect("it was found");
        let said = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8_lossy(&said).into_owned())
    };
    assert_eq!(analyze(&["verify"]), (true, String::new()));
    // The exposure score goes from 0 (locked down) to 10 (unrestricted).
    let (ok, said) = analyze(&["security", "--offline=yes", "--threshold=40", "--no-pager"]);
    assert!(ok, "{said}");
    println!("{}", said.lines().last().unwrap_or_default());
}

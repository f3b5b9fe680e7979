//! `picored install FILE` when it fails, is interrupted, or meets servers that are not as the file says.

use std::path::Path;

use serde_json::json;

use super::stage::{FRA1, PAIR, PAR1, SERVERS};
use super::terminal::converse;
use crate::certificates::moving::wait_for_dns;
use crate::machines::{Machine, Net, wait_for};
use crate::site::{self, FILTER};

pub const INSTALL: &str = "cd; ./picored install --yes picored.json";
/// Stands in for `mv`, and runs the script /tmp/fault before the call with the number in /tmp/due.
const FAULTY_MV: &str = r#"#!/bin/sh
read -r due </tmp/due; echo $((due - 1)) >/tmp/due
[ "$due" != 1 ] || . /tmp/fault
exec /bin/mv "$@"
"#;

#[test]
fn the_program_brings_the_same_files_as_the_sources() {
    let Some(net) = pair() else { return };
    let server = net.at("fra1");
    server.show(Path::new(env!("CARGO_MANIFEST_DIR")), "/srv/picored");
    server.run(&format!("mount -t tmpfs -o noexec tmp /tmp; umask 077; {INSTALL}"));

    server.run(
        "set -e; cd /srv/picored; mkdir /release; scripts/lib/stage /release ~/picored
         /release/install --destdir /expected; cd /expected
         for path in usr/local/bin usr/local/share etc/cron.d/picored etc/picored/handlers etc/picored/checks; do
             diff -r $path /$path
         done",
    );
}

#[test]
fn a_failed_or_interrupted_install_or_upgrade_leaves_the_server_as_it_was() {
    let Some(net) = pair() else { return };
    let server = net.at("fra1");
    server.write("/usr/local/sbin/mv", FAULTY_MV);
    server.run("chmod 755 /usr/local/sbin/mv");

    for is_upgrade in [false, true] {
        let before = state(server);
        // The last fault hits between the secrets and the configuration.
        let signal = |name| format!("pkill -{name} -f '^./picored install'");
        let at_the_file = "[ $1 != /etc/picored.json.new ] || exit 1; echo 1 >/tmp/due".into();
        for (due, fault) in [
            (3, "exit 1".into()),
            (7, signal("INT")),
            (12, signal("KILL")),
            (20, signal("HUP")),
            (1, at_the_file),
        ] {
            server.write("/tmp/fault", &fault);
            let (code, said) = server.code(&format!("echo {due} >/tmp/due; {INSTALL}"));
            wait_for("its shell to end", || (!server.try_run("pgrep -f '[p]icored-deploy'")).then_some(()));
            assert!(code != 0 && said.contains("What would change"), "{fault}: {said}");
            assert_eq!(state(server), before, "{fault}: {said}");
            assert_eq!(server.try_run("picored members"), is_upgrade);
        }

        server.run(&format!("echo 0 >/tmp/due; {INSTALL}"));
        server.run(&format!("cmp ~/picored /proc/{}/exe", server.daemon()));
        server.run("cd; echo | tee -a picored picored.json dns.env");
    }
}

#[test]
fn a_full_disk_a_second_run_and_a_wrong_file_change_nothing() {
    let Some(net) = pair() else { return };
    let [fra1, par1] = SERVERS.map(|name| net.at(name));

    fra1.run("mount -t tmpfs -o size=200k small /usr/local/share");
    is_refused(fra1, INSTALL, "No space left");
    fra1.run("umount /usr/local/share");
    is_refused(fra1, "cd; ./picored install", "no terminal");
    is_refused(fra1, "cd; echo n | ./picored install picored.json", "cancelled");
    is_refused(fra1, "cd; cp picored.json /tmp; ./picored install /tmp", "/tmp/dns.env is missing");
    is_refused(fra1, &format!("{INSTALL} --node par1"), "cannot be par1");
    is_refused(fra1, &edited(&format!("s/{FRA1}/203.0.113.11/")), "no single entry");

    fra1.run("cd; mkfifo keys; { ./picored install picored.json; echo ended $?; } <>keys >said 2>&1 &");
    wait_for("its question", || fra1.try_run("grep 'Go live' ~/said").then_some(()));
    is_refused(fra1, INSTALL, "try again when it has ended");
    fra1.run("echo y >~/keys");
    wait_for("its end", || fra1.try_run("grep 'ended 0' ~/said").then_some(()));

    is_refused(par1, &edited(r#"s|"[^"]\{43\}="|"AAECAwQFBgcICQoLDA0ODw=="|"#), "compare \"keys\"");
    par1.run(&edited(r#"1s/{/{"node":"fra1",/"#));
    wait_for_dns(&net, &SERVERS);
    is_refused(par1, &edited("s/www/staging/; s/fra1/nyc1/"), "belongs to another cluster");
}

#[test]
fn it_follows_edits_and_retires_a_dead_server() {
    let Some(net) = pair() else { return };
    let [desk, fra1, par1] = ["desk", "fra1", "par1"].map(|name| net.at(name));

    // par1's nginx has a copy of a configuration with the line.
    fra1.run(INSTALL);
    par1.run(
        "nginx -s stop; sed -i 's|listen 443|include /etc/picored-web/nginx.conf; &|' /etc/nginx/nginx.conf",
    );
    assert_eq!(par1.code(INSTALL).0, 2);
    par1.run(&format!("set -e; test ! -e /etc/picored.json; nginx; {INSTALL}"));

    for server in [fra1, par1] {
        assert_eq!(site::answers(desk, "shop.example.com"), [""; 0]);
        server.run(r#"sed -i '1s/{/{"sites":{"shop":"shop.example.com"},/' /etc/picored.json; picored install --yes"#);
    }
    assert_eq!(site::answers(desk, "shop.example.com"), [PAR1, FRA1]);

    par1.run(&format!("{FILTER} iif eth0 drop; ip link set eth0 down"));
    wait_for("par1 to fail", || fra1.try_run("picored status | grep 'par1 failed'").then_some(()));
    fra1.run("picored install --yes");

    site::edit(fra1, |file| file["nodes"] = json!({ "fra1": file["nodes"]["fra1"] }));
    // That copy lacks the second site.
    is_refused(fra1, INSTALL, "--go-back");
    for option in ["--go-back", ""] {
        fra1.run(&format!("{INSTALL} {option}"));
        fra1.run(r#"grep '"retired": \["par1"\]' /etc/picored.json"#);
    }
    assert!(!fra1.try_run(&format!("grep -r {PAR1} /etc/picored-web /etc/picored-acme")));
    assert_eq!(site::dns(desk), [FRA1]);
}

#[test]
fn a_mistyped_address_and_a_blocked_gossip_port_are_refused() {
    let Some(net) = pair() else { return };
    let [fra1, par1] = SERVERS.map(|name| net.at(name));
    let typo =
        format!("sed s/{PAR1}/198.51.100.77/ picored.json >typo.json; ./picored install --yes typo.json");

    let screen = converse(par1, &format!("{typo}; [ $? = 1 ]"), &[("is this", "par1")]);
    assert!(screen.contains("FAIL  address"));

    // The first server has the typo already. A corrected folder must not be ignored.
    fra1.run(&format!("cd; {typo}; mkdir picored-setup; cp picored.json dns.env picored-setup"));
    converse(fra1, "picored install", &[("Apply it now?", "y"), ("Add it?", "n"), ("Go live?", "y")]);

    fra1.run(&format!("{FILTER} iif eth0 th dport 7946 drop"));
    is_refused(par1, INSTALL, "Open TCP and UDP port 7946");

    fra1.run("nft flush ruleset");
    par1.run(INSTALL);
    wait_for_dns(&net, &SERVERS);
}

/// Two servers with the program, a file and its secret in root's home.
pub fn pair() -> Option<Net> {
    let net = site::with_bind(PAIR, "")?;
    let desk = net.at("desk");
    site::init(desk, "www.example.com", &format!("fra1={FRA1},par1={PAR1}"));
    desk.show(&crate::bare::program()?, "/root/picored");
    for address in [FRA1, PAR1] {
        desk.run(&format!("cd; scp picored picored.json dns.env {address}:"));
    }
    Some(net)
}

/// The command that installs the file with this edit by sed.
fn edited(script: &str) -> String {
    format!("cd; sed '{script}' picored.json >other.json; ./picored install --yes other.json")
}

pub fn is_refused(server: &Machine, command: &str, cause: &str) {
    let before = state(server);
    let (code, said) = server.code(command);
    assert!(code == 1 && said.contains(cause), "{command}: {said}");
    assert_eq!(state(server), before, "{command}: {said}");
}

/// All of picored's files with their modes and contents, and the program that runs.
fn state(server: &Machine) -> String {
    let running = server.code(&format!("cksum </proc/{}/exe", server.daemon())).1;
    running
        + &server.run(
            "{ find /etc /usr/local -path '*picored*' -printf '%p %m %u\\n' -type f -exec cksum {} +
               find /var/lib /var/log /run -maxdepth 1 -name '*picored*'; } | sort",
        )
}

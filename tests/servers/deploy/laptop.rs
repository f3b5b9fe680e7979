//! Follows etc/docs/deploy.md with the operator's archive, on a machine that has only ssh and Python.

use std::process::Command;

use serde_json::json;

use crate::machines::{Machine, Net, wait_for};
use crate::site::{ADDRESSES, NODES, THREE, dns, edit, with_bind};
use crate::support::Folder;

const SERVERS: [&str; 3] = ["fra1", "par1", "nyc1"];
/// The archive has no program for the processor that `linux32` reports.
const DEPLOY: &str = "cd ~/'my tools'/picored-*; linux32 env PATH=$HOME/bin scripts/deploy";
const INIT: &str = "init www.example.com --dns nsupdate --dns-server 192.0.2.53";

#[test]
fn the_archive_does_everything_without_running_picored_on_the_laptop() {
    let Some(net) = with_bind(THREE, "") else { return };
    let desk = net.at("desk");
    unpack_the_archive(desk);

    init_keeps_the_key(desk);
    a_mistake_is_told_with_the_files_own_name(desk);
    a_dry_run_leaves_nothing(&net);

    desk.run(&format!("{DEPLOY} --yes ~/picored.json"));
    assert_eq!(dns(desk), ADDRESSES);
    desk.run(&format!("{DEPLOY} --yes --skip par1,nyc1 --drain 1s --run 'touch /run/new' ~/picored.json"));
    net.at("fra1").run("test -e /run/new");
    let (code, said) = desk.code(&format!("{DEPLOY} --status ~/picored.json"));
    assert!(code == 1 && said.contains("par1: it lacks the last release"), "{said}");
    desk.run(&format!("{DEPLOY} --yes --catch-up --drain 1s ~/picored.json"));

    the_key_leaves_the_file(&net);
    the_laptop_is_lost(&net);
    the_status_shows_a_server_that_cannot_be_reached(&net);
}

fn unpack_the_archive(desk: &Machine) {
    let folder = Folder::new();
    for script in ["scripts/dev/dist", "scripts/dev/dist-deploy"] {
        let output = Command::new(script).env("OUT", &folder.path).env("VERSION", "1.0").output();
        assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
    }
    desk.show(&folder.path, "/srv/out");
    desk.run(
        "set -e; umount /srv/picored; cd /srv/out; sha256sum -c SHA256SUMS
        cd; mkdir bin 'my tools'; tar -C 'my tools' -xzf /srv/out/picored-1.0.tar.gz
        ln -s $(command -v ssh) $(command -v python3) bin/",
    );
}

fn init_keeps_the_key(desk: &Machine) {
    desk.run(&format!("{DEPLOY} {INIT} --nodes fra1=203.0.113.10 >~/picored.json"));
    let key = desk.run("grep '\"keys\"' ~/picored.json");

    let said = desk.run(&format!("{DEPLOY} -p 22 {INIT} --nodes {NODES} -o ~/picored.json 2>&1"));
    assert!(said.contains("/picored.json.old"), "{said}");
    assert_eq!(desk.run("grep -q nyc1 ~/picored.json && grep '\"keys\"' ~/picored.json"), key);
    assert_eq!(desk.run("stat -c %a ~/picored.json*"), "600\n600\n");
    assert_eq!(desk.code(&format!("{DEPLOY} {INIT} --nodes {NODES} --wrong -o ~/picored.json")).0, 64);
    assert!(desk.run(&format!("{DEPLOY} --help")).contains("--release"));

    edit(desk, |file| {
        file["safety"]["witness"] = json!(["tcp://192.0.2.53:53"]);
        for key in ["interval", "timeout", "hold_up"] {
            file["apps"]["web"][key] = json!("3s");
        }
    });
}

fn a_mistake_is_told_with_the_files_own_name(desk: &Machine) {
    for (mistake, words) in [("s/\"checks\"/\"chekcs\"/", "chekcs"), ("$d", "not valid JSON")] {
        let (code, said) =
            desk.code(&format!("sed '{mistake}' ~/picored.json >~/bad.json; {DEPLOY} ~/bad.json"));
        assert!(code == 78 && said.contains("/bad.json") && said.contains(words), "{said}");
    }
}

fn a_dry_run_leaves_nothing(net: &Net) {
    let desk = net.at("desk");
    let said = desk.run(&format!("{DEPLOY} --yes --dry-run --user picored ~/picored.json"));

    assert!(said.contains("install picored") && dns(desk) == ["198.18.0.99"], "{said}");
    for name in SERVERS {
        let has_files = || net.at(name).try_run("ls -d /etc/picored* || command -v picored");
        wait_for("the server to clean up", || (!has_files()).then_some(()));
    }
}

fn the_key_leaves_the_file(net: &Net) {
    let desk = net.at("desk");
    edit(desk, |file| {
        let keys = file.as_object_mut().and_then(|file| file.remove("keys")).expect("init wrote them");
        desk.write("~/gossip.keys", &keys.to_string());
        file["keys_file"] = json!("/etc/picored/gossip.keys");
    });
    desk.run("chmod 644 ~/picored.json"); // as git makes it

    let said = desk.run(&format!("{DEPLOY} --yes ~/picored.json"));
    assert!(!said.contains("change the gossip key"), "{said}");
}

fn the_laptop_is_lost(net: &Net) {
    let desk = net.at("desk");
    desk.run("cd; rm picored.json* dns.env gossip.keys");

    let page = include_str!("../../../etc/docs/deploy.md");
    let (_, section) = page.split_once("## If the laptop is lost").expect("the section");
    let commands = section.split("```").nth(1).expect("its commands").trim_start_matches("sh");
    desk.run(&format!("set -e; cd; {commands}"));

    let said = desk.run(&format!("{DEPLOY} --yes ~/picored.json"));
    assert!(said.contains("change the gossip key") && dns(desk) == ADDRESSES, "{said}");
    assert_eq!(net.at("nyc1").run("cat /etc/picored/gossip.keys"), desk.run("cat ~/gossip.keys"));
}

fn the_status_shows_a_server_that_cannot_be_reached(net: &Net) {
    let status = || net.at("desk").code(&format!("{DEPLOY} --status ~/picored.json"));
    // A warning may outlast the deploy.
    let said = wait_for("a good status", || Some(status()).filter(|(code, _)| *code == 0)).1;
    assert!(SERVERS.iter().all(|name| said.contains(&format!("OK - {name}"))), "{said}");

    net.at("par1").run("echo yes >/etc/picored/.deployed/unfinished");
    net.at("nyc1").run("cp /etc/picored.json /root/; sed -i s/203.0.113.10/203.0.113.11/ /etc/picored.json");
    let (code, said) = status();
    assert!(code == 1 && said.contains("par1: a deploy has not finished"), "{said}");
    assert!(said.contains("nyc1: its file differs") && !said.contains("fra1: its file"), "{said}");
    net.at("par1").run("rm /etc/picored/.deployed/unfinished");
    net.at("nyc1").run("cp /root/picored.json /etc/");

    net.at("fra1").run("pkill -x sshd");
    let (code, said) =
        wait_for("par1 to be well", || Some(status()).filter(|(_, said)| said.contains("OK - par1")));
    assert!(code == 1 && said.contains("fra1: cannot log in"), "{said}");
}

//! A cluster's life, in which the operator uses only the file and `scripts/deploy`.

use std::time::Duration;

use serde_json::{Value, json};

use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::providers::show_released_deploy;
use crate::site::{ADDRESSES, DEPLOY, NODES, THREE, deploy, dns, edit, init, new_dns_key, with_bind};

const SITE: &str = "http://www.example.com:8080/";
const NYC1: &str = ADDRESSES[0];
const PAR1: &str = ADDRESSES[1];
const FRA1: &str = ADDRESSES[2];
const OSA1: &str = "203.0.113.77";
const SERVERS: [&str; 4] = ["fra1", "par1", "nyc1", "osa1"];

#[test]
fn dns_is_right_after_each_step() {
    let Some(net) = with_bind(&format!("{THREE}\n{OSA1} osa1"), "") else { return };
    let desk = net.at("desk");
    init(desk, SITE, NODES);
    // As in an old file.
    desk.run("sed -i 's|http://{addr}|http://127.0.0.1|' ~/picored.json");
    edit(desk, |file| drop(file["apps"]["web"].as_object_mut().expect("an app").remove("outside")));
    // A shallow clone does not have the last release, and begins with this version.
    let released = show_released_deploy(desk);
    match &released {
        Some((_, old_deploy)) => {
            desk.run(&format!("cd /srv/released; {old_deploy} --yes ~/picored.json 2>&1"))
        }
        None => deploy(desk, ""),
    };
    assert_eq!(dns(desk), ADDRESSES);
    net.at("par1").run("nginx -s stop");
    dns_becomes(desk, &[NYC1, FRA1]);
    let (code, said) = desk.code(&format!("{DEPLOY} --dry-run"));
    assert!(code == 0 && said.contains("down on par1"), "{said}");
    net.at("par1").run("nginx");

    // The upgrade. An edited handler keeps the files that it needs.
    net.at("nyc1").run("echo '# mine' >>/etc/picored/handlers/nsupdate");
    deploy(desk, "");
    net.at("nyc1").run("tail -n 1 /etc/picored/handlers/nsupdate | grep mine && picored test-handler dns");
    let sum = desk.run("sha256sum </srv/picored/target/static/picored-x86_64");
    for server in SERVERS[..3].iter().map(|name| net.at(name)) {
        assert_eq!(server.run("sha256sum </proc/$(pgrep -of '[_]_daemon')/exe"), sum);
    }
    assert_eq!(dns(desk), ADDRESSES);

    init(desk, SITE, &format!("{NODES},osa1={OSA1}"));
    assert!(!deploy(desk, "").contains("gossip key"));
    assert_eq!(dns(desk), [NYC1, PAR1, FRA1, OSA1]);
    a_second_run_changes_nothing(&net);
    change_the_dns_key_while_one_is_dead(&net);
    change_the_gossip_key(&net);
    retire_a_running_and_a_dead_server(&net);
}

#[test]
fn retiring_a_dead_majority_gives_the_last_server_its_quorum_back() {
    let Some(net) = with_bind(THREE, "") else { return };
    let desk = net.at("desk");
    init(desk, SITE, NODES);
    deploy(desk, "");
    power_off(net.at("par1"));
    power_off(net.at("nyc1"));
    wait_up_to(Duration::from_secs(150), "both to fail", || {
        (status(net.at("fra1"))["members"]["failed"] == 2).then_some(())
    });
    assert_eq!(dns(desk), ADDRESSES);
    init(desk, SITE, &format!("fra1={FRA1}"));
    deploy(desk, "");
    assert_eq!(dns(desk), [FRA1]);
}

fn a_second_run_changes_nothing(net: &Net) {
    let look = "find /etc/picored* /etc/cron.d /usr/local -type f -printf '%p %i %T@\n' | sort
        grep -c 'event=\\(reload\\|started\\)' /var/log/picored.log";
    let before = SERVERS.map(|name| net.at(name).run(look));
    assert!(deploy(net.at("desk"), "").contains("on the servers: nothing"));
    assert_eq!(SERVERS.map(|name| net.at(name).run(look)), before);
}

fn change_the_dns_key_while_one_is_dead(net: &Net) {
    let (desk, nyc1) = (net.at("desk"), net.at("nyc1"));
    power_off(nyc1);
    dns_becomes(desk, &[PAR1, FRA1, OSA1]);
    let secret = new_dns_key(net);
    let have_it =
        || SERVERS.map(|name| net.at(name).try_run(&format!("grep -qF {secret} /etc/picored/dns.env")));
    let (code, said) = desk.code(DEPLOY);
    assert!(code == 1 && said.contains("--skip nyc1") && have_it() == [false; 4], "{said}");
    assert!(deploy(desk, "--skip nyc1").contains("nyc1 left out"));
    assert_eq!(have_it(), [true, true, false, true]);
    assert_eq!(dns(desk), [PAR1, FRA1, OSA1]);
    power_on(nyc1);
    deploy(desk, "");
    assert_eq!(have_it(), [true; 4]);
    assert_eq!(dns(desk), [NYC1, PAR1, FRA1, OSA1]);
}

fn change_the_gossip_key(net: &Net) {
    let desk = net.at("desk");
    let bad_packets = || SERVERS.map(|name| status(net.at(name))["counters"]["bad"].clone());
    let serial = || desk.run("dig +short @192.0.2.53 example.com SOA");
    let before = (bad_packets(), serial());
    edit(desk, |file| file["keys"] = json!(["AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="]));
    deploy(desk, "");
    assert_eq!((bad_packets(), serial()), before);
    assert!(
        SERVERS
            .iter()
            .all(|name| net.at(name).run("cat /etc/picored.json") == desk.run("cat ~/picored.json"))
    );
}

fn retire_a_running_and_a_dead_server(net: &Net) {
    let [desk, fra1, par1, osa1] = ["desk", "fra1", "par1", "osa1"].map(|name| net.at(name));
    power_off(par1);
    wait_for("par1 to fail", || (status(fra1)["members"]["failed"] == 1).then_some(()));
    init(desk, SITE, &format!("fra1={FRA1},nyc1={NYC1}"));
    deploy(desk, "");
    assert_eq!(dns(desk), [NYC1, FRA1]);
    let now = status(fra1);
    assert!(now["code"] == 0 && now["quorum"]["electorate"] == 2, "{now}");
    run_cron_line(osa1);
    assert_eq!(osa1.daemon(), "");

    let serial = || desk.run("dig +short @192.0.2.53 example.com SOA");
    let before = serial();
    power_on(par1);
    wait_for("par1 to be up and kept out", || {
        let its = status(par1);
        let own = its["apps"][0]["instances"].as_array()?.iter().find(|it| it["node"] == "par1")?;
        (own["state"] == "up" && own["withdrawn_by"].is_string() && its["waiting"].is_null()).then_some(())
    });
    deploy(desk, "");
    run_cron_line(par1);
    assert_eq!((par1.daemon(), serial()), (String::new(), before));
}

fn power_off(server: &Machine) {
    server.run("ip link set eth0 down; pkill -9 -x cron; pkill -9 picored");
}

fn power_on(server: &Machine) {
    server.run("ip link set eth0 up; ip route add default dev eth0; cron");
    run_cron_line(server);
}

/// Saves the wait for cron's next minute.
fn run_cron_line(server: &Machine) {
    server.run("sed -n 's/^@reboot *root //p' /etc/cron.d/picored | sh");
}

fn status(server: &Machine) -> Value {
    serde_json::from_slice(&server.output("picored status -v --json").stdout).unwrap_or_default()
}

fn dns_becomes(desk: &Machine, addresses: &[&str]) {
    wait_up_to(Duration::from_mins(2), "DNS to follow", || (dns(desk) == addresses).then_some(()));
}

//! Changes a server's addresses that the configuration has as fixed.

use std::time::Duration;

use serde_json::{Value, json};

use crate::machines::{Machine, Net, wait_up_to};
use crate::site::{self, NODES, THREE};

const OLD: &str = "198.51.100.7";
const NEW: &str = "198.51.100.99";

fn deploy(net: &Net, nodes: &str, par1: Value) {
    let desk = net.at("desk");
    site::init(desk, "www.example.com --mail ops@example.com", nodes);
    site::edit(desk, |file| {
        file["nodes"]["par1"] = par1;
        file["apps"]["web"]["hold_up"] = json!("10s");
        file["handlers"]["mail"]["group"] = json!("15s");
    });
    site::deploy(desk, "");
}

fn mails(net: &Net, servers: &[&str]) -> String {
    servers.iter().map(|name| net.at(name).run("cat /var/mail/root")).collect()
}

fn is_published(net: &Net, addr: &str) -> bool {
    site::dns(net.at("desk")).iter().any(|published| published == addr)
}

/// Looks only once a second, because each look starts several programs.
fn within_90_s(what: &str, is_done: impl Fn() -> bool) {
    wait_up_to(Duration::from_secs(90), what, || {
        std::thread::sleep(Duration::from_secs(1));
        is_done().then_some(())
    });
}

fn assert_objects(server: &Machine, addr: &str) {
    within_90_s("the warning", || {
        let (code, said) = server.code("picored status");
        code == 1 && said.lines().next().is_some_and(|summary| summary.contains(addr))
    });

    let (code, said) = server.code("picored doctor");
    assert!(code == 1 && said.contains(&format!("{addr} does not lead to this server")), "{said}");
}

fn assert_is_repaired(net: &Net, servers: &[&str]) {
    within_90_s("the new address", || is_published(net, NEW));
    within_90_s("the recovery", || mails(net, servers).contains("all is well"));
    within_90_s("a good status", || {
        let mut statuses = servers.iter().map(|name| net.at(name).code("picored status"));
        statuses.find(|(code, _)| *code != 0).inspect(|(_, said)| println!("{:.200}", said)).is_none()
    });
    within_90_s("doctor", || net.at("par1").try_run("picored doctor"));
}

#[test]
fn a_routers_old_address_leaves_dns_when_it_goes_to_a_stranger() {
    let Some(mut net) = site::with_bind(THREE, &format!("home A {OLD}")) else { return };
    let servers = ["fra1", "par1", "nyc1"];

    // par1 has a private address. The router does not lead its own connections back to it.
    net.add("router", OLD);
    let (router, par1) = (net.at("router"), net.at("par1"));
    par1.run("ip -4 address flush eth0; ip address add 10.0.0.2/24 dev eth0; ip route replace default via 10.0.0.1");
    router.run("ip address add 10.0.0.1/24 dev eth0; cd /proc/sys/net/ipv4; echo 1 >ip_forward");
    router.run("echo 0 | tee /proc/sys/net/ipv4/conf/*/send_redirects");
    router.run(&nat(OLD));

    deploy(&net, NODES, json!({ "publish": [OLD] }));
    assert!(!par1.run("picored doctor --json").contains(r#""test":"address""#));

    router.run(&format!("ip address add {NEW}/32 dev eth0; ip address del {OLD}/32 dev eth0; {}", nat(NEW)));
    net.at("dns").run(&format!("ip address add {OLD}/32 dev eth0; {STRANGER}"));
    for name in ["fra1", "nyc1"] {
        net.at(name).run("ip neighbour flush all");
    }
    within_90_s("the removal", || !is_published(&net, OLD));
    within_90_s("the alarm", || mails(&net, &servers).contains(&format!("changed to {NEW}")));
    assert_objects(par1, OLD);
    assert!(!mails(&net, &servers).contains("all is well"));
}

#[test]
fn a_second_address_that_changes_while_picored_is_off_goes_until_a_deploy_has_the_new_one() {
    const SECOND: &str = "198.51.100.8";
    let Some(net) = site::with_bind("203.0.113.10 fra1\n198.51.100.7 par1", "") else { return };
    let servers = ["fra1", "par1"];
    let (desk, par1) = (net.at("desk"), net.at("par1"));
    par1.run(&format!("ip address add {SECOND}/32 dev eth0"));
    deploy(&net, "fra1=203.0.113.10,par1=198.51.100.7", json!({ "publish": [OLD, SECOND] }));
    assert!(is_published(&net, SECOND));

    par1.run(&format!(
        "picored stop; ip address del {SECOND}/32 dev eth0; ip address add {NEW}/32 dev eth0; picored run --cron"
    ));
    within_90_s("the removal", || !is_published(&net, SECOND));
    within_90_s("the alarm", || mails(&net, &servers).contains(&format!("its addresses, {SECOND}")));
    assert_objects(par1, SECOND);
    assert!(is_published(&net, OLD) && !mails(&net, &servers).contains("all is well"));

    site::edit(desk, |file| file["nodes"]["par1"]["publish"][1] = json!(NEW));
    site::deploy(desk, "");
    assert_is_repaired(&net, &servers);
}

/// 1:1 NAT between `public` and par1. It keeps no state, because a real router forgets that together with its address.
fn nat(public: &str) -> String {
    format!(
        "nft 'flush ruleset; add table ip t
        add chain t in {{ type filter hook prerouting priority -100; }}
        add chain t out {{ type filter hook postrouting priority 100; }}
        add rule t in ip saddr != 10.0.0.2 ip daddr {public} ip daddr set 10.0.0.2
        add rule t out ip saddr 10.0.0.2 ip saddr set {public}'"
    )
}

/// Somebody else's web server.
const STRANGER: &str =
    "cd /tmp; openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=stranger
    openssl s_server -www -accept 443 -key key -cert cert >/dev/null 2>&1 &";

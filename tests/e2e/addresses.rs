//! Tests which address a node advertises and sends from, and how peers verify a server's address.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::json;

use crate::host::{assert_restart_runs_the_new_program, install, replace_program};
use crate::support::{Daemon, Folder, free_addr, picored, skip, wait_for};

const SOON: Duration = Duration::from_mins(1);

/// Starts a web server that drops requests for other hosts, like nginx's `return 444`. Setting the returned flag turns
/// it into a stranger's server, which answers 404.
fn strict_web(addr: SocketAddr) -> Arc<AtomicBool> {
    let listener = TcpListener::bind(addr).expect("all of 127.0.0.0/8 is this machine's");
    let is_strangers = Arc::new(AtomicBool::new(false));
    let of_thread = is_strangers.clone();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = [0; 2048];
            let n = stream.read(&mut request).unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..n]).into_owned();
            let status = match of_thread.load(Ordering::SeqCst) {
                true => "404 Not Found",
                false if !request.contains("\r\nHost: www.example.com\r\n") => continue,
                false => "200 OK",
            };
            drop(write!(stream, "HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"));
        }
    });
    is_strangers
}

/// A server stays in DNS when only its picored dies. It is removed once a stranger's web server has its address.
#[test]
fn a_server_that_serves_stays_without_picored_and_a_strangers_answer_does_not_keep_it() {
    let folder = Folder::new();
    let handler = folder.script(
        "handler",
        "#!/bin/sh\nprintf '%s\\n' \"$PICORED_UP_ADDRS\" > \"$1/new.$$\" && mv \"$1/new.$$\" \"$1/records\"\n",
    );
    let gossip: Vec<SocketAddr> = (0..3).map(|_| free_addr()).collect();
    let join: Vec<String> = gossip.iter().map(ToString::to_string).collect();
    let port = free_addr().port();
    let addr = |n: u8| SocketAddr::from(([127, 0, 7, n], port));
    let strangers: Vec<_> = (1..=3).map(|n| strict_web(addr(n))).collect();
    let mut nodes: Vec<Daemon> = (1..=3u8)
        .map(|n| {
            let extra = json!({
                "join": join, "publish": [addr(n).ip()],
                "apps": { "web": {
                    "interval": "300ms", "timeout": "300ms", "rise": 1, "fall": 9, "grace": "0s", "hold_up": "0s",
                    "checks": [{ "http": format!("http://{}/health", addr(n)), "host": "www.example.com" }],
                } },
                "handlers": { "dns": {
                    "run": [handler, folder.path], "apps": ["web"], "debounce": "300ms", "min_interval": "0s",
                } },
            });
            Daemon::at(&format!("n{n}"), gossip[usize::from(n) - 1], extra)
        })
        .collect();
    nodes.iter_mut().for_each(Daemon::start);
    let records = || folder.read("records").trim().to_owned();
    wait_for("all to be published", SOON, || records() == "127.0.7.1 127.0.7.2 127.0.7.3");
    nodes[2].kill();
    let is_kept = |node: &Daemon| node.log().contains("event=unreachable-but-serving");
    wait_for("the others to see that it serves", SOON, || nodes[..2].iter().all(is_kept));
    assert_eq!(records(), "127.0.7.1 127.0.7.2 127.0.7.3");
    strangers[2].store(true, Ordering::SeqCst);
    wait_for("the stranger's address to be gone", SOON, || records() == "127.0.7.1 127.0.7.2");
}

/// fra1 binds the wildcard address and advertises a secondary one. par1 allows only that one.
#[test]
fn packets_come_from_the_advertised_address() {
    let second = SocketAddr::from(([127, 0, 7, 8], free_addr().port()));
    let other = SocketAddr::from(([127, 0, 7, 9], free_addr().port()));
    let all = SocketAddr::from(([0, 0, 0, 0], second.port()));
    let extra = json!({ "advertise": second.to_string(), "join": [other.to_string()], "insecure": true });
    let mut fra1 = Daemon::at("fra1", all, extra);
    let mut par1 = Daemon::at("par1", other, json!({ "allow": [second.ip(), other.ip()] }));
    par1.start();
    fra1.start();
    wait_for("both to meet", SOON, || fra1.member_state("par1") == "alive");
    let said = fra1.run(&["ping", "par1"]);
    assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stdout));
    assert!(!par1.log().contains("event=not-allowed"), "{}", par1.log());
}

/// Returns a command that runs picored in new namespaces, which `script` sets up. Returns `None` without root.
fn machine(script: &str) -> Option<Command> {
    machine_with(script, Path::new(picored()))
}

fn machine_with(script: &str, program: &Path) -> Option<Command> {
    let may = Command::new("unshare").args(["--net", "ip", "link", "add", "eth0", "type", "veth"]).output();
    if !may.is_ok_and(|output| output.status.success()) {
        skip("no namespaces: this takes root, unshare and ip");
        return None;
    }
    let script = format!("set -e; ip link set lo up; {script}; exec \"$0\" \"$@\"");
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--uts", "sh", "-c", &script]).arg(program);
    Some(command)
}

/// Two network cards, which lead nowhere.
const CARDS: &str = "for card in eth0 wg0; do ip link add $card type veth peer name to$card; ip link set $card up; \
                     ip link set to$card up; done";

fn advertised(node: &Daemon) -> Option<String> {
    Some(node.ask("members")?["members"][0]["address"].as_str()?.to_owned())
}

/// An alias of the host name in /etc/hosts is the node's own name. A name left over from a cloned server is not.
#[test]
fn an_alias_is_distinguished_from_the_name_of_a_cloned_server() {
    for (hosts, is_own) in [("127.0.1.1 one.example.com vps1", true), ("127.0.1.1 one.example.com", false)] {
        let mut node = Daemon::new(
            "n1",
            json!({ "bind": "0.0.0.0:7946", "join": ["one.example.com", "localhost"], "insecure": true }),
        );
        let file = node.folder.script("hosts", &format!("127.0.0.1 localhost\n{hosts}\n"));
        let network = format!(
            "hostname vps1; mount --bind {} /etc/hosts; {CARDS}; ip addr add 203.0.113.10/24 dev eth0; ip route add default dev eth0",
            file.display()
        );
        let Some(command) = machine(&network) else { return };
        node.start_as(command);
        wait_for("the names to be looked up", SOON, || {
            node.log().contains("event=settled") || node.log().contains("event=not-resolved")
        });
        assert_eq!(!node.log().contains("correct it in /etc/hosts"), is_own, "{hosts}: {}", node.log());
    }
}

#[test]
fn a_self_assigned_address_is_not_advertised() {
    let v6 = "ip addr add 2001:db8::5/64 dev eth0 nodad; ip -6 route add default via fe80::1 dev eth0";
    for makeshift in ["192.0.0.1/32", "169.254.7.7/16"] {
        let network = format!("{CARDS}; {v6}; ip addr add {makeshift} dev wg0; ip route add default dev wg0");
        let Some(command) = machine(&network) else { return };
        let extra = json!({ "bind": "[::]:7946", "insecure": true });
        let mut node = Daemon::new("fra1", extra);
        node.start_as(command);
        assert_eq!(advertised(&node).as_deref(), Some("[2001:db8::5]:7946"), "{makeshift}");
    }
}

/// With a private default route, `join` decides whether to advertise the public address. If it does not, the log
/// suggests that address. The networks imitate a provider's failover address on `lo`, and a VPN for all traffic.
#[test]
fn the_public_address_that_join_names_goes_before_a_private_default_route() {
    let lo = "ip addr add 203.0.113.10/32 dev lo; ip addr add 10.0.0.5/24 dev eth0; ip route add default via 10.0.0.1";
    let vpn =
        "ip addr add 203.0.113.10/24 dev eth0; ip addr add 10.0.0.5/24 dev wg0; ip route add default dev wg0";
    for (network, join, expected) in [
        (lo, &["203.0.113.10", "198.51.100.7"][..], "203.0.113.10:7946"),
        (vpn, &["203.0.113.10", "198.51.100.7"], "203.0.113.10:7946"),
        (lo, &["198.51.100.7"], "10.0.0.5:7946"),
        (lo, &["203.0.113.10"], "10.0.0.5:7946"),
        (lo, &["203.0.113.10", "10.0.0.6"], "10.0.0.5:7946"),
    ] {
        let Some(command) = machine(&format!("{CARDS}; {network}")) else { return };
        let mut node = Daemon::new("fra1", json!({ "bind": "0.0.0.0:7946", "join": join, "insecure": true }));
        node.start_as(command);
        assert_eq!(advertised(&node).as_deref(), Some(expected), "{join:?}");
        let said = match expected {
            "10.0.0.5:7946" => r#"set "advertise": "203.0.113.10""#,
            _ => "event=advertise addr=203.0.113.10:7946",
        };
        assert!(node.log().contains(said), "{}", node.log());
    }
}

/// An upgrade must not move a cluster off its private network. The state file comes from the first release.
#[test]
fn servers_that_met_on_a_private_network_stay_there() {
    let network = "ip addr add 203.0.113.10/24 dev wg0; ip addr add 10.0.0.5/24 dev eth0; ip route add default via 10.0.0.1";
    let Some(command) = machine(&format!("{CARDS}; {network}")) else { return };
    let join = ["203.0.113.10", "198.51.100.7"];
    let mut node = Daemon::new("fra1", json!({ "bind": "0.0.0.0:7946", "join": join, "insecure": true }));
    let state = r#"{"v":1,"node":"fra1","membership":{"incarnation":4,"at":1798012800,"members":[{"name":"par1",
        "addr":"10.0.0.6:7946","incarnation":2,"state":"alive","since":1798015803,"tags":"","vsn":[1,5,2,2,5,5]}],
        "forgotten":[]},"delivery":{"handlers":[]},"safety":{"voters":["fra1","par1"],"seen":["fra1","par1"]},
        "overrides":{"words":[]},"verdicts":[]}"#;
    std::fs::create_dir(node.folder.file("state")).expect("own folder");
    std::fs::write(node.folder.file("state/state.json"), state).expect("own folder");
    node.start_as(command);
    assert_eq!(advertised(&node).as_deref(), Some("10.0.0.5:7946"), "{}", node.log());
    assert!(node.log().contains("event=state-restored"), "{}", node.log());
}

/// In most clouds, a server does not have its public address on any interface.
#[test]
fn behind_nat_the_log_asks_for_the_public_address() {
    let network = format!("{CARDS}; ip addr add 172.31.5.5/20 dev eth0; ip route add default via 172.31.0.1");
    for (join, is_said) in [("198.51.100.7", true), ("172.31.5.6", false)] {
        let Some(command) = machine(&network) else { return };
        let mut node =
            Daemon::new("fra1", json!({ "bind": "0.0.0.0:7946", "join": [join], "insecure": true }));
        node.start_as(command);
        assert_eq!(node.log().contains("path=advertise is not set"), is_said, "{}", node.log());
    }
}

/// fra1 sends all traffic through a VPN to par1, which drops packets from fra1's public address as spoofed.
#[test]
fn a_tunnel_gets_no_packets_from_the_address_of_another_card() {
    let network = "ip link add eth0 type veth peer name toeth0; ip link set eth0 up; ip link set toeth0 up; \
                   ip addr add 203.0.113.10/24 dev eth0; while ! ip link set wg0 up 2>/dev/null; do sleep 0.1; done; \
                   ip addr add 10.8.0.2/24 dev wg0; ip route add default via 10.8.0.1";
    let Some(command) = machine(network) else { return };
    let all = json!({
        "bind": "0.0.0.0:7946", "advertise": "203.0.113.10", "join": ["198.51.100.7"], "insecure": true
    });
    let mut fra1 = Daemon::new("fra1", all);
    fra1.spawn_as(command);
    let network = format!(
        "ip link add eth0 type veth peer name wg0 netns {}; ip link set eth0 up; ip addr add 10.8.0.1/24 dev eth0; \
         ip addr add 198.51.100.7/32 dev lo; ip route add default via 10.8.0.2; \
         ip rule add pref 1 from 203.0.113.10 blackhole; ip rule add pref 2 lookup local; ip rule del pref 0",
        fra1.pid()
    );
    let mut par1 = Daemon::new("par1", json!({ "bind": "198.51.100.7:7946", "insecure": true }));
    par1.start_as(machine(&network).expect("as before"));
    wait_for("both to meet", SOON, || fra1.member_state("par1") == "alive");
    let said = fra1.run(&["ping", "par1"]);
    assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stdout));
}

/// This network has no default route.
#[test]
fn packets_come_from_the_advertised_ipv6_address() {
    let network = "for n in 1 2 9; do ip addr add 2001:db8::$n/128 dev eth0 nodad; done";
    let Some(command) = machine(&format!("{CARDS}; {network}")) else { return };
    let all = json!({
        "bind": "[::]:7946", "advertise": "2001:db8::2", "join": ["[2001:db8::9]:7947"], "insecure": true
    });
    let mut fra1 = Daemon::new("fra1", all);
    fra1.start_as(command);
    let mut beside = Command::new("nsenter");
    beside.args(["-t", &fra1.pid().to_string(), "-n", picored()]);
    let one = json!({ "bind": "[2001:db8::9]:7947", "allow": ["2001:db8::2"], "insecure": true });
    let mut par1 = Daemon::new("par1", one);
    par1.start_as(beside);
    wait_for("both to meet", SOON, || fra1.member_state("par1") == "alive");
    let said = fra1.run(&["ping", "par1"]);
    assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stdout));
    assert!(!par1.log().contains("event=not-allowed"), "{}", par1.log());
}

/// The change must be noticed even with `ip_nonlocal_bind`, which keepalived setups use.
#[test]
fn an_address_change_restarts_the_running_program() {
    let network = format!(
        "{CARDS}; echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind; ip addr add 192.0.2.5/24 dev eth0; \
         ip route add default via 192.0.2.1"
    );
    let extra = json!({ "bind": "0.0.0.0:7946", "join": ["198.51.100.7"], "insecure": true });
    let mut node = Daemon::new("fra1", extra);
    let Some(command) = machine_with(&network, &install(&node)) else { return };
    node.start_as(command);
    replace_program(&node);
    assert_eq!(advertised(&node).as_deref(), Some("192.0.2.5:7946"));
    let script =
        "ip addr flush dev eth0; ip addr add 192.0.2.6/24 dev eth0; ip route add default via 192.0.2.1";
    let moved =
        Command::new("nsenter").args(["-t", &node.pid().to_string(), "-n", "sh", "-c", script]).output();
    assert!(moved.as_ref().is_ok_and(|output| output.status.success()), "{moved:?}");
    // The daemon checks its address after a failed send, and again 10 s later.
    wait_for("the new address", SOON, || advertised(&node).as_deref() == Some("192.0.2.6:7946"));
    let name = std::fs::read_to_string(format!("/proc/{}/comm", node.pid())).expect("it runs");
    assert_eq!(name, "picored\n");
    assert_restart_runs_the_new_program(&mut node);
}

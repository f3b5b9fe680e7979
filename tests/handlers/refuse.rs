//! The `refuse` handler with real nftables. Node 1 is the server, and the visitor is on the router.

use std::fs;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{IpAddr, TcpListener, TcpStream, UdpSocket};
use std::process::Command;
use std::time::Duration;

use crate::support::namespaces::net::{self, Net, addr, addr6, pipe};
use crate::support::{Folder, run, shells, skip, wait_for, which};

const SOON: Duration = Duration::from_secs(20);
const CLOSE: [(&str, &str); 5] = [
    ("PICORED_MODE", "fence"),
    ("PICORED_EVENT", "close"),
    ("PICORED_LAPSE", "99"),
    ("PICORED_FAMILIES", "IPv4 IPv6"),
    ("PICORED_GOSSIP_PORT", "7946"),
];
const OPEN: (&str, &str) = ("PICORED_EVENT", "open");
const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/etc/handlers/refuse");

fn network() -> Option<Net> {
    let missing = net::missing(&[]);
    let net = missing.is_none().then(|| Net::new(2)).filter(Net::has_v6);
    if net.is_none() {
        skip(&format!("refuse is not tested: {}", missing.unwrap_or("there is no IPv6".into())));
    }
    net
}

fn refuse(net: &Net, ports: &[&str], env: &[(&str, &str)]) -> (i32, String) {
    net.within(1, || run(Command::new(PROGRAM).args(ports).envs(CLOSE).envs(env.iter().copied())))
}

fn listen(net: &Net, n: u8, port: u16) -> TcpListener {
    net.within(n, || TcpListener::bind(("::", port)).expect("the namespace is new"))
}

fn is_refused(ip: IpAddr, port: u16) -> bool {
    let error = TcpStream::connect_timeout(&(ip, port).into(), SOON).err();
    error.inspect(|error| assert_eq!(error.kind(), ErrorKind::ConnectionRefused)).is_some()
}

fn assert_reset(mut stream: TcpStream) {
    stream.set_read_timeout(Some(SOON)).expect("a socket");
    stream.write_all(b"GET").expect("it was open");
    assert_eq!(stream.read(&mut [0]).map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
}

fn assert_udp_refused(ip: IpAddr) {
    let udp = UdpSocket::bind(("::", 0)).expect("a port");
    udp.connect((ip, 443)).and(udp.set_read_timeout(Some(SOON))).and(udp.send(b"quic")).expect("a route");
    assert_eq!(udp.recv(&mut [0]).map_err(|error| error.kind()), Err(ErrorKind::ConnectionRefused));
}

fn rules(net: &Net) -> String {
    net.within(1, || run(Command::new("nft").args(["list", "ruleset"])).1)
}

#[test]
fn it_refuses_new_and_old_connections_and_udp_and_leaves_the_firewall_as_it_was() {
    let Some(net) = network() else { return };
    let firewall = "table inet filter {
        chain input { type filter hook input priority 0; policy drop;
            ct state established,related accept; meta l4proto icmpv6 accept; th dport { 443, 8443 } accept; }
        chain output { type filter hook output priority 0; ct state invalid drop; }
    }\n";
    net.within(1, || pipe("nft", &["-f", "-"], firewall));
    let (before, _listeners) = (rules(&net), [listen(&net, 1, 443), listen(&net, 1, 8443)]);
    let _http3 = net.within(1, || UdpSocket::bind(("::", 443)).expect("the namespace is new"));
    for ip in [addr(1), addr6(1)] {
        let kept_alive = TcpStream::connect((ip, 443)).expect("it is open");
        assert_eq!(refuse(&net, &["443"], &[]), (0, "refuses port 443\n".into()));
        assert_reset(kept_alive);
        assert!(is_refused(ip, 443) && !is_refused(ip, 8443));
        assert!(!net.within(1, || is_refused(ip, 443)), "the server's own checks get through");
        assert_udp_refused(ip);
        for _ in 0..2 {
            assert_eq!(refuse(&net, &["443"], &[OPEN]).0, 0);
        }
        assert!(!is_refused(ip, 443));
        assert_eq!(rules(&net), before);
    }
}

fn configure(net: &Net, n: u8, commands: &str) {
    // One batch would remember the index of a link that it has deleted.
    net.within(n, || commands.lines().for_each(|line| pipe("ip", &["-batch", "-"], &format!("{line}\n"))));
}

/// Makes node 2 a container on the server's bridge `pods`, with NAT as for Docker's `-p 443:8080`.
fn add_container(net: &Net) {
    let host = net.within(1, || fs::File::open("/proc/thread-self/ns/net").expect("Linux"));
    let host = format!("/proc/{}/fd/{}", std::process::id(), std::os::fd::AsRawFd::as_raw_fd(&host));
    let nat = "table inet nat {
        chain pre { type nat hook prerouting priority -100;
            fib daddr type local meta l4proto { tcp, udp } th dport 443 dnat ip to 172.17.0.2:8080
            fib daddr type local meta l4proto { tcp, udp } th dport 443 dnat ip6 to [fd17::2]:8080; }
        chain post { type nat hook postrouting priority 100;
            ip saddr 172.17.0.2 masquerade; ip6 saddr fd17::2 meta l4proto tcp masquerade; }
    }\n";
    net.within(1, || {
        fs::write(net::FORWARDING, "1")
            .and(fs::write("/proc/sys/net/ipv6/conf/all/forwarding", "1"))
            .and(fs::write("/proc/sys/net/ipv6/conf/default/accept_dad", "0"))
            .expect("namespaces have settings of their own");
        pipe("nft", &["-f", "-"], nat);
    });
    let container = format!(
        "link del eth0
        link add eth0 up type veth peer name pod1 netns {host}
        addr add 172.17.0.2/16 dev eth0
        addr add fd17::2/64 dev eth0 nodad
        route add default via 172.17.0.1
        route add ::/0 via fd17::1"
    );
    configure(net, 2, &container);
    let bridge = "link add pods up type bridge
        link set pod1 up master pods
        link set pod1 type bridge_slave hairpin on
        addr add 172.17.0.1/16 dev pods
        addr add fd17::1/64 dev pods";
    configure(net, 1, bridge);
}

/// Moves the server's addresses and routes to a bridge.
fn bridge_the_uplink(net: &Net) {
    let (v4, v6, router, router6) = (addr(1), addr6(1), net::ROUTER, addr6(u8::MAX));
    let commands = format!(
        "link set eth0 down
        addr flush dev eth0
        link add br0 up type bridge
        link set eth0 up master br0
        addr add {v4}/24 dev br0
        addr add {v6}/64 dev br0
        route add default via {router}
        route add ::/0 via {router6}"
    );
    configure(net, 1, &commands);
    configure(net, 0, "neigh flush dev n1");
}

/// Port 80 is the server's own, and 443 is the container's.
fn assert_closed_only_to_visitors(net: &Net) {
    let _listeners = [listen(net, 1, 80), listen(net, 2, 8080), listen(net, 0, 443)];
    let _http3 = net.within(2, || UdpSocket::bind(("::", 8080)).expect("the namespace is new"));
    // With br_netfilter, the rules also see bridged packets, and the kernel sends resets in another way.
    for filters_bridges in ["0", "1"] {
        for (ip, elsewhere, tables) in
            [(addr(1), net::ROUTER.into(), "iptables"), (addr6(1), addr6(u8::MAX), "ip6tables")]
        {
            println!("{ip}, br_netfilter {filters_bridges}");
            // The module may be missing.
            let setting = format!("/proc/sys/net/bridge/bridge-nf-call-{tables}");
            drop(net.within(1, || fs::write(setting, filters_bridges)));
            let kept_alive = [80, 443]
                .map(|port| TcpStream::connect_timeout(&(ip, port).into(), SOON).expect("it is open"));
            assert_eq!(refuse(net, &["80", "443"], &[]), (0, "refuses port 80 443\n".into()));
            kept_alive.into_iter().for_each(assert_reset);
            assert!(is_refused(ip, 80) && is_refused(ip, 443));
            assert_udp_refused(ip);
            for (target, port) in [(elsewhere, 443), (ip, 80), (ip, 443)] {
                assert!(!net.within(2, || is_refused(target, port)), "the container reaches {target} {port}");
            }
            assert_eq!(refuse(net, &["80", "443"], &[OPEN]).0, 0);
        }
    }
}

#[test]
fn it_closes_a_published_port_to_visitors_but_not_to_containers() {
    let Some(net) = network() else { return };
    add_container(&net);
    assert_closed_only_to_visitors(&net);
}

#[test]
fn it_refuses_visitors_if_the_uplink_is_a_bridge() {
    let Some(net) = network() else { return };
    add_container(&net);
    bridge_the_uplink(&net);
    assert_closed_only_to_visitors(&net);
}

#[test]
fn a_bridge_is_refused_while_it_leads_outside() {
    let Some(net) = network() else { return };
    add_container(&net);
    let _listener = listen(&net, 1, 80);
    for change in [
        "route add default via 172.17.0.9 table 7",
        "route add ::/0 via fd17::9 metric 2000",
        "route add default metric 9 nexthop via 10.77.0.254 nexthop via 172.17.0.9",
        "link add lan link eth0 master pods type macvlan",
    ] {
        for (verb, leads_outside) in [("add", true), ("del", false)] {
            configure(&net, 1, &change.replace("add", verb));
            assert_eq!(refuse(&net, &["80"], &[]).0, 0);
            assert_eq!(net.within(2, || is_refused(addr(1), 80)), leads_outside, "{change}");
        }
    }
}

#[test]
fn with_the_ip_of_busybox_it_closes_and_asks_for_iproute2() {
    let Some(net) = network() else { return };
    let Some(busybox) = which("busybox") else { return skip("busybox is not installed") };
    let (folder, _listener) = (Folder::public(), listen(&net, 1, 443));
    std::os::unix::fs::symlink(busybox, folder.path.join("ip")).expect("a link");
    let (exit, said) =
        refuse(&net, &["443"], &[("PATH", &format!("{}:/usr/bin:/bin", folder.path.display()))]);
    assert!(exit == 0 && said.contains("install the package iproute2") && is_refused(addr(1), 443), "{said}");
}

#[test]
fn each_run_replaces_the_ports_the_families_and_the_lapse() {
    let Some(net) = network() else { return };
    let _listeners = [listen(&net, 1, 80), listen(&net, 1, 443)];
    for shell in shells() {
        let (exit, said) = net.within(1, || run(shell.handler("refuse").args(["80", "443"]).envs(CLOSE)));
        assert!(exit == 0 && is_refused(addr(1), 80) && is_refused(addr6(1), 443), "{}: {said}", shell.name);
        let (_, said) =
            refuse(&net, &["80", "443"], &[("PICORED_KEEP_PORTS", "25 80"), ("PICORED_FAMILIES", "IPv4")]);
        assert_eq!(said, "refuses port 443; port 80 stays open while another app serves there\n");
        assert!(is_refused(addr(1), 443) && !is_refused(addr(1), 80) && !is_refused(addr6(1), 443));
    }
    assert_eq!(refuse(&net, &["80", "443"], &[("PICORED_LAPSE", "1")]).0, 0);
    wait_for("the lapse", SOON, || !is_refused(addr(1), 443));
}

#[test]
fn a_dry_run_and_a_mistake_change_nothing() {
    let Some(net) = network() else { return };
    let dry = ("PICORED_DRY_RUN", "1");
    for (ports, variable, exit, words) in [
        (&["443"][..], dry, 0, "can refuse port 443"),
        (&[], dry, 78, "name the ports"),
        (&["443", "22"], CLOSE[1], 78, "port 22 belongs to SSH"),
        (&["7946"], CLOSE[1], 78, "gossip"),
        (&["022"], CLOSE[1], 78, "not a port"),
        (&["65536"], CLOSE[1], 78, "not a port"),
        (&["1; flush ruleset"], OPEN, 78, "not a port"),
        (&["443"], ("PICORED_LAPSE", "0"), 78, "PICORED_LAPSE"),
        (&["443"], ("PICORED_MODE", "sync"), 78, "fence"),
        (&["443"], ("PICORED_KEEP_PORTS", "443"), 75, "another app"),
    ] {
        let (code, said) = refuse(&net, ports, &[variable]);
        assert!(code == exit && said.contains(words), "{ports:?}: {code} {said}");
    }
    let under = |words: &[&str]| {
        net.within(1, || {
            run(Command::new(words[0]).args(&words[1..]).args([PROGRAM, "2222"]).envs(CLOSE).envs([dry]))
        })
    };
    let (exit, said) = under(&["setpriv", "--bounding-set=-net_admin", "--inh-caps=-all"]);
    assert!(exit == 77 && said.contains("CAP_NET_ADMIN"), "{said}");
    for line in ["Port 2222", " port=2222", "ListenAddress [::1]:2222", "ListenAddress 192.0.2.1:2222"] {
        let script = r#"mount -t tmpfs none /etc/ssh && echo "$0" >/etc/ssh/sshd_config && exec "$@""#;
        let (exit, said) = under(&["unshare", "--mount", "sh", "-c", script, line]);
        assert!(exit == 78 && said.contains("belongs to SSH"), "{line}: {said}");
    }
    assert_eq!(rules(&net), "");
}

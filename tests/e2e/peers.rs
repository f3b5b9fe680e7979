//! Tests `ping`, `join` and `forget`, and members whose UDP is blocked.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::{Value, json};

use crate::support::{Daemon, free_addr, skip, wait_for};

const SOON: Duration = Duration::from_secs(30);

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Exit code and all that was printed.
fn said(output: &Output) -> (Option<i32>, String) {
    (output.status.code(), text(&output.stdout) + &text(&output.stderr))
}

fn wait_for_state(node: &Daemon, member: &str, state: &str) {
    wait_for(&format!("{member} to be {state:?}"), SOON, || node.member_state(member) == state);
}

/// What `ping --json` says of each member, by its name.
fn pings(node: &Daemon, args: &[&str]) -> Vec<Value> {
    let output = node.run(&[&["ping", "--json"], args].concat());
    let mut lines: Vec<Value> =
        text(&output.stdout).lines().map(|line| serde_json::from_str(line).expect("a JSON line")).collect();
    lines.sort_by_key(|line| line["node"].to_string());
    lines
}

fn is_time(ms: &Value) -> bool {
    ms.as_f64().is_some_and(|ms| (0.0..3_000.0).contains(&ms))
}

#[test]
fn an_operator_joins_pings_and_forgets_members() {
    let mut nodes = ["n1", "n2", "n3"].map(|name| Daemon::new(name, json!({})));
    nodes.iter_mut().for_each(Daemon::start);
    let [n1, n2, n3] = &mut nodes;
    let nobody = free_addr().to_string();
    let (code, out) = said(&n1.run(&["join", &nobody]));
    assert_eq!((code, out), (Some(1), format!("{nobody}: not joined: connection refused\n")));
    // Also join by host name, which a child process resolves.
    let (addr2, name3) = (n2.addr.to_string(), format!("localhost:{}", n3.addr.port()));
    let (code, out) = said(&n1.run(&["join", &nobody, &addr2, &name3]));
    assert_eq!(code, Some(0), "{out}");
    assert!(
        out.contains(&format!("{addr2}: joined\n")) && out.contains(&format!("{name3}: joined\n")),
        "{out}"
    );
    let file = n1.config_path();
    assert!(out.contains(&format!("add it to \"join\" in {}", file.display())), "{out}");
    for node in [&*n1, n2, n3] {
        ["n1", "n2", "n3"].iter().for_each(|name| wait_for_state(node, name, "alive"));
    }

    let (code, out) = said(&n1.run(&["ping"]));
    assert_eq!((code, out.lines().count(), out.matches(" ms").count()), (Some(0), 3, 6), "{out}");
    let told = pings(n1, &["n2"]);
    assert_eq!((told.len(), &told[0]["node"], &told[0]["via"]), (1, &json!("n2"), &json!("n3")));
    for way in ["udp_ms", "indirect_ms", "tcp_ms"] {
        assert!(is_time(&told[0][way]), "{told:?}");
    }
    let (code, out) = said(&n1.run(&["ping", "n4"]));
    assert!(code == Some(1) && out.contains("did you mean n"), "{out}");

    let (code, out) = said(&n1.run(&["forget", "n2"]));
    assert!(code == Some(1) && out.contains("n2 is alive"), "{out}");
    n2.kill();
    wait_for_state(n1, "n2", "failed");
    let (code, out) = said(&n1.run(&["ping"]));
    assert!(code == Some(1) && out.contains("n2 does not answer at all (connection refused)"), "{out}");
    let told = pings(n1, &[]);
    assert_eq!((&told[0]["udp_why"], &told[0]["state"]), (&json!("no answer"), &json!("failed")));
    assert!(is_time(&told[1]["udp_ms"]) && told[1]["problem"].is_null(), "{told:?}");
    wait_for_state(n3, "n2", "failed");
    assert_eq!(said(&n1.run(&["forget", "n2"])).0, Some(0));
    assert_eq!((n1.member_state("n2"), n3.member_state("n2")), (String::new(), "failed".into()));
    // n3's member list includes n2.
    let (code, out) = said(&n1.run(&["join", &n3.addr.to_string()]));
    assert_eq!((code, n1.member_state("n2")), (Some(0), String::new()), "{out}");
    assert!(n1.log().contains("event=node-forgotten node=n2"));
    n2.start();
    assert_eq!(said(&n2.run(&["join", &n3.addr.to_string()])).0, Some(0));
    wait_for_state(n1, "n2", "alive");
}

#[test]
fn a_client_that_goes_away_while_it_pings_leaves_nothing_behind() {
    let mut node = Daemon::new("n1", json!({}));
    let mut gone = Daemon::new("n2", json!({ "join": [node.addr.to_string()] }));
    node.start();
    gone.start();
    wait_for_state(&node, "n2", "alive");
    gone.kill();
    wait_for_state(&node, "n2", "failed");
    for _ in 0..20 {
        // Use more clients than can ping at once. Each disconnects well before the 3 s timeout.
        let client = asking(&node, "{\"cmd\":\"ping-members\"}\n");
        let mut line = String::new();
        BufReader::new(client).read_line(&mut line).expect("it answers");
        assert_eq!(line, "{\"ok\":true,\"count\":1}\n");
    }
    let told = pings(&node, &[]);
    assert_eq!((told.len(), &told[0]["node"]), (1, &json!("n2")), "{told:?}");
}

/// Connects and sends a request.
fn asking(node: &Daemon, request: &str) -> UnixStream {
    let mut client = UnixStream::connect(node.folder.file("picored.sock")).expect("it listens");
    client.set_read_timeout(Some(SOON)).expect("a socket");
    client.write_all(request.as_bytes()).expect("it listens");
    client
}

/// Sends a request and shuts down the writing side.
fn half_closed(node: &Daemon, request: &str) -> BufReader<UnixStream> {
    let client = asking(node, request);
    client.shutdown(Shutdown::Write).expect("a socket");
    BufReader::new(client)
}

fn rest(mut client: BufReader<UnixStream>) -> Vec<String> {
    let mut all = String::new();
    client.read_to_string(&mut all).expect("it answers and closes");
    all.lines().map(str::to_owned).collect()
}

/// `echo … | socat` behaves like this.
#[test]
fn a_half_closed_client_receives_the_whole_reply() {
    let mut node = Daemon::new("n1", json!({}));
    let mut gone = Daemon::new("n2", json!({ "join": [node.addr.to_string()] }));
    node.start();
    gone.start();
    wait_for_state(&node, "n2", "alive");
    gone.kill();
    wait_for_state(&node, "n2", "failed");
    let told = rest(half_closed(&node, "{\"cmd\":\"ping-members\"}\n"));
    assert_eq!((told.len(), &*told[0]), (2, "{\"ok\":true,\"count\":1}"), "{told:?}");
    assert!(told[1].contains("n2"), "{told:?}");
    assert_eq!(rest(half_closed(&node, "{\"cmd\":\"ping\"}\n")), ["{\"ok\":true,\"message\":\"here\"}"]);
    assert!(rest(half_closed(&node, "{\"cmd\":\"st")).is_empty(), "nothing was asked");

    let mut followers: Vec<_> =
        (0..10).map(|_| half_closed(&node, "{\"cmd\":\"events\",\"n\":1,\"follow\":true}\n")).collect();
    assert_eq!(said(&node.run(&["forget", "n2"])).0, Some(0));
    for follower in &mut followers {
        assert!(follower.lines().map_while(Result::ok).any(|line| line.contains("node-forgotten")));
    }
    let (followed, count) = (node.descriptors(), followers.len());
    assert!(followed > count);
    drop(followers);
    wait_for("the followers' places to be free", SOON, || node.descriptors() + count <= followed);
    let told = rest(half_closed(&node, "{\"cmd\":\"stop\"}\n"));
    assert!(told.len() == 2 && told[1].contains("stopped"), "{told:?}");
    assert_eq!(node.wait(SOON), Some(0));
}

/// A network namespace with a loopback of its own, for the thread that made it. A process holds it.
struct Space(Child);

impl Space {
    /// Reports a skipped test and returns `None` if privileges or programs are missing.
    fn enter() -> Option<Self> {
        let mut holder = Command::new("unshare");
        holder.args(["--net", "cat"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let entered = holder.spawn().ok().map(Space).filter(Space::is_entered);
        let works =
            entered.filter(|_| run("ip", &["link", "set", "lo", "up"]) && run("nft", &["list", "ruleset"]));
        if works.is_none() {
            skip(
                "no network namespace with nftables: root, unshare, ip and nft; scripts/dev/setup installs them",
            );
        }
        works
    }

    fn is_entered(&self) -> bool {
        let own = std::fs::read_link("/proc/thread-self/ns/net").expect("Linux");
        let path = format!("/proc/{}/ns/net", self.0.id());
        let is_made = || std::fs::read_link(&path).is_ok_and(|net| net != own);
        let deadline = std::time::Instant::now() + Duration::from_secs(5);
        while !is_made() && std::time::Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(10));
        }
        let entered = std::fs::File::open(&path).ok().filter(|_| is_made()).and_then(|file| {
            use std::os::fd::AsFd;
            move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network)).ok()
        });
        entered.is_some()
    }
}

impl Drop for Space {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

fn run(program: &str, args: &[&str]) -> bool {
    let output = Command::new(program).args(args).output();
    output.is_ok_and(|output| output.status.success())
}

/// What `members` says of a member.
fn member(node: &Daemon, name: &str) -> Value {
    let members = node.ask("members").unwrap_or_default();
    let found = members["members"].as_array().into_iter().flatten().find(|m| m["name"] == name);
    found.cloned().unwrap_or_default()
}

/// Blocks UDP between two of three members. Both must report it once, with advice, and no member may fail.
fn blocked_udp() {
    let Some(_space) = Space::enter() else { return };
    let addrs = [(); 3].map(|()| free_addr());
    let join = json!(addrs.map(|addr| addr.to_string()));
    let mut nodes =
        [0, 1, 2].map(|i| Daemon::at(&format!("n{}", i + 1), addrs[i], json!({ "join": join.clone() })));
    nodes.iter_mut().for_each(Daemon::start);
    let [n1, n2, n3] = &nodes;
    for node in [n1, n2, n3] {
        ["n1", "n2", "n3"].iter().for_each(|name| wait_for_state(node, name, "alive"));
    }
    let (p1, p2) = (addrs[0].port(), addrs[1].port());
    let rules = format!(
        "table ip cut {{ chain incoming {{ type filter hook input priority 0; \
         udp sport {p1} udp dport {p2} drop; udp sport {p2} udp dport {p1} drop; }}; }}"
    );
    assert!(run("nft", &[&rules]), "{rules}");
    let named = |node: &Daemon| node.log().matches("event=udp-blocked").count();
    for (node, other) in [(n1, "n2"), (n2, "n1")] {
        wait_for("UDP to be called blocked", SOON, || member(node, other)["udp_blocked"] == true);
        assert_eq!((named(node), &member(node, "n3")["udp_blocked"]), (1, &json!(false)));
    }
    let status = n1.run(&["status"]);
    assert_eq!(status.status.code(), Some(1));
    assert!(text(&status.stdout).contains(&format!("UDP port {p2} to or from n2 is blocked")));
    let table = text(&n1.run(&["members"]).stdout);
    assert!(
        table.contains("alive (no UDP)") && table.lines().all(|line| line.chars().count() <= 80),
        "{table}"
    );
    let told = pings(n1, &["n2"]);
    assert!(told[0]["udp_ms"].is_null() && is_time(&told[0]["indirect_ms"]) && is_time(&told[0]["tcp_ms"]));
    assert_eq!(told[0]["via"], "n3");
    let (code, out) = said(&n1.run(&["ping"]));
    // Undo the line wrapping.
    let flat = out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(code == Some(1) && flat.contains(&format!("open UDP port {p2} there and {p1} here")), "{out}");

    assert!(run("nft", &["delete", "table", "ip", "cut"]));
    for (node, other) in [(n1, "n2"), (n2, "n1")] {
        wait_for("UDP to be free again", SOON, || member(node, other)["udp_blocked"] == false);
        wait_for("that to be said", SOON, || {
            node.log().contains(&format!("event=udp-restored node={other}"))
        });
        assert_eq!(named(node), 1, "once, in all of that time");
        assert!(!node.log().contains("event=node-failed"), "{}", node.log());
    }
    assert_eq!(said(&n1.run(&["ping"])).0, Some(0));
}

#[test]
fn udp_blocked_by_a_firewall_is_named_once_and_so_is_its_end() {
    // Use a separate thread, because entering a namespace affects the calling thread.
    if let Err(panic) = std::thread::spawn(blocked_udp).join() {
        std::panic::resume_unwind(panic);
    }
}

/// The peer does not list this server in "join", so only this server's own attempts can reveal the mismatch.
#[test]
fn a_label_mismatch_is_reported_without_advice_to_forget() {
    let mut n1 = Daemon::new("n1", json!({ "label": "ours" }));
    let mut n2 = Daemon::new("n2", json!({ "join": [n1.addr.to_string()] }));
    n1.start();
    n2.start();
    let status = || text(&n2.run(&["status"]).stdout);
    wait_for("it to settle", SOON, || !status().contains("settling"));
    wait_for("the label", SOON, || status().lines().next().is_some_and(|line| line.contains("label")));
    assert!(!status().contains("forget"), "{}", status());
}

/// Advice to forget the other servers would split a healthy cluster.
#[test]
fn a_server_that_serves_and_has_another_key_is_not_to_be_forgotten() {
    let web = std::net::TcpListener::bind("0.0.0.0:0").expect("a free port");
    let at = format!("127.0.0.1:{}", web.local_addr().expect("it is bound").port());
    let apps = json!({ "web": { "interval": "300ms", "rise": 1, "checks": [{ "tcp": at }] } });
    let keys = |letter: &str| [format!("{}=", letter.repeat(43))];
    let mut n1 = Daemon::new("n1", json!({ "keys": keys("A"), "apps": apps, "publish": ["127.0.0.1"] }));
    let join = [n1.addr.to_string()];
    let config =
        |letter| json!({ "keys": keys(letter), "apps": apps, "publish": ["127.0.0.2"], "join": join });
    let mut n2 = Daemon::new("n2", config("A"));
    let mut changed = Daemon::at("n2", n2.addr, config("E"));
    n1.start();
    n2.start();
    let status = || text(&n1.run(&["status"]).stdout);
    wait_for("both to be published", SOON, || {
        n1.status()["apps"][0]["publish"] == json!(["127.0.0.1", "127.0.0.2"])
    });
    n2.kill();
    changed.start();
    wait_for("both to be said", SOON, || {
        let said = status();
        said.contains("same gossip key") && said.contains("still serves")
    });
    assert!(!status().contains("forget"), "{}", status());
    let why = text(&n1.run(&["why"]).stdout);
    assert!(why.contains("still serves") && !why.contains("forget"), "{why}");
}

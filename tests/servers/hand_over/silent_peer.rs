//! fra1 hands its visitors over to par1, which is first slow, and then drops all packets.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use super::PAR1;
use super::sites::{SERVERS, Sites, Web};
use crate::machines::wait_for;
use crate::site::{self, FILTER};

const PEERS: [(&str, &str); 2] = [("par1", PAR1), ("nyc1", "192.0.2.5")];
/// The longest wait for another server's answer, and that for an error.
const WAIT_MAX: Duration = Duration::from_secs(9);
const HANG_MAX: Duration = Duration::from_secs(30);

#[test]
fn nginx_waits_for_a_slow_peer_but_not_for_a_dead_one() {
    waits_only_for_a_slow_peer(Web::Nginx);
}

#[test]
fn caddy_waits_for_a_slow_peer_but_not_for_a_dead_one() {
    waits_only_for_a_slow_peer(Web::Caddy);
}

#[test]
fn apache_waits_for_a_slow_peer_but_not_for_a_dead_one() {
    waits_only_for_a_slow_peer(Web::Apache);
}

fn waits_only_for_a_slow_peer(web: Web) {
    let Some(sites) = Sites::new(web) else { return };
    hand_over_to(&sites, &PEERS);
    slow_answers_arrive_once(&sites);

    let (under_way, later) = par1_dies_during_requests(&sites);
    for answer in under_way.iter().chain(&later) {
        assert!(answer.took < HANG_MAX, "{answer:?}");
    }
    assert!(under_way.iter().all(|answer| answer.text.ends_with(" 502")), "{under_way:?}");
    assert!(!sites.at("nyc1").run("cat /tmp/requests").contains("/last"), "a request was repeated");
    // Caddy asks a peer before it sends a request.
    for answer in later.iter().filter(|_| web == Web::Caddy) {
        answer.assert_from("nyc1", WAIT_MAX);
    }
    sites.wait_for_mark("fra1", "app", PAR1, false);
    ask(&sites, "/", "").assert_from("nyc1", WAIT_MAX);
}

#[test]
fn a_standby_with_nginx_keeps_no_connection_to_its_primary() {
    let Some(sites) = Sites::new(Web::Nginx) else { return };
    site::edit(sites.at("desk"), |file| {
        file["apps"]["{site}"]["publish_max"] = json!(1);
        file["apps"]["{site}"]["prefer"] = json!(["par1", "fra1"]);
    });
    hand_over_to(&sites, &PEERS[..1]);

    for answer in par1_dies(&sites) {
        assert!(answer.text.ends_with(" 200") && answer.took < WAIT_MAX, "{answer:?}");
    }
}

#[test]
fn a_peer_on_which_only_picored_has_stopped_finishes_its_answers() {
    let Some(sites) = Sites::new(Web::Nginx) else { return };
    hand_over_to(&sites, &PEERS);
    thread::scope(|scope| {
        let under_way = scope.spawn(|| ask(&sites, "/last?slow=par1", "-d a=1"));
        wait_for_requests(&sites, 1);
        sites.at("par1").stop_cron();
        sites.at("par1").run("pkill -9 -x picored");
        under_way.join().expect("it ends").assert_from("par1", Duration::MAX);
    });
}

#[derive(Debug)]
struct Answer {
    text: String,
    took: Duration,
}

impl Answer {
    #[track_caller]
    fn assert_from(&self, server: &str, limit: Duration) {
        assert!(
            self.text.starts_with(server) && self.text.ends_with(" 200") && self.took < limit,
            "{self:?}"
        );
    }
}

fn hand_over_to(sites: &Sites, peers: &[(&str, &str)]) {
    sites.deploy("");
    SERVERS.into_iter().for_each(|server| sites.add_line(server));
    sites.deploy("");
    for (name, address) in peers {
        sites.wait_for_mark(name, "app", "out", false);
        sites.wait_for_mark("fra1", "app", address, true);
    }

    sites.at("fra1").run("picored maint on");
    sites.wait_for_mark("fra1", "app", "pass", true);
}

fn slow_answers_arrive_once(sites: &Sites) {
    let requests = [("/read?slow=par1", ""), ("/write?slow=par1", "-d a=1"), ("/events", "")];
    let answers = ask_at_once(sites, &requests);
    for answer in &answers {
        answer.assert_from("par1", Duration::MAX);
    }
    assert!(answers[2].text.contains("and ends"), "{answers:?}");
    assert_eq!(sites.at("par1").run("grep -c -e /read -e /write -e /events /tmp/requests"), "3\n");
}

/// Returns the answers to a GET and a POST that par1 has received, and those of [`par1_dies`].
fn par1_dies_during_requests(sites: &Sites) -> (Vec<Answer>, Vec<Answer>) {
    thread::scope(|scope| {
        let requests = &[("/last?slow=par1", ""), ("/last?slow=par1", "-d a=1")];
        let under_way = scope.spawn(|| ask_at_once(sites, requests));
        wait_for_requests(sites, requests.len());
        let later = par1_dies(sites);
        (under_way.join().expect("they end"), later)
    })
}

fn wait_for_requests(sites: &Sites, count: usize) {
    let test = format!("test $(grep -c /last /tmp/requests) = {count}");
    wait_for("the requests", || sites.at("par1").try_run(&test).then_some(()));
}

/// Returns the answers to some GETs that begin after its death. The same GETs have just used their connections.
fn par1_dies(sites: &Sites) -> Vec<Answer> {
    let requests = [("/", ""); 6];
    for answer in ask_at_once(sites, &requests) {
        answer.assert_from("par1", WAIT_MAX);
    }

    sites.at("par1").run(&format!("{FILTER} iif eth0 drop; ip route replace blackhole default"));
    ask_at_once(sites, &requests)
}

/// Each request has a path, and options for curl.
fn ask_at_once(sites: &Sites, requests: &[(&str, &str)]) -> Vec<Answer> {
    thread::scope(|scope| {
        let visitors =
            Vec::from_iter(requests.iter().map(|(path, options)| scope.spawn(|| ask(sites, path, options))));
        visitors.into_iter().map(|visitor| visitor.join().expect("it ends")).collect()
    })
}

fn ask(sites: &Sites, path: &str, options: &str) -> Answer {
    let began = Instant::now();
    let text = sites.ask("app", path, &format!("-m 50 {options}"));
    Answer { text, took: began.elapsed() }
}

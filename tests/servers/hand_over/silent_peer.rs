//! fra1 hands its visitors over to par1, which is first slow, and then drops all packets.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use super::sites::{SERVERS, Sites, Web};
use super::{PAR1, kill_picored};
use crate::machines::wait_for;
use crate::site::{self, FILTER};

const PEERS: [(&str, &str); 2] = [("par1", PAR1), ("nyc1", "192.0.2.5")];
const WAIT_MAX: Duration = Duration::from_secs(15);

#[test]
fn nginx_waits_for_a_slow_peer_but_not_for_a_dead_one() {
    let Some(sites) = Sites::new(Web::Nginx) else { return };
    hand_over_to(&sites, &PEERS);
    slow_answers_arrive(&sites);

    let (under_way, later) = par1_dies_during_a_get(&sites);
    for answer in later.iter().chain([&under_way]) {
        answer.assert_from("nyc1", WAIT_MAX);
    }
    assert!(later.iter().any(|answer| answer.took.as_secs() >= 10), "none has met a kept connection");
}

#[test]
fn a_standby_with_nginx_keeps_no_connection_to_its_primary() {
    let Some(sites) = Sites::new(Web::Nginx) else { return };
    site::edit(sites.at("desk"), |file| {
        file["apps"]["{site}"]["publish_max"] = json!(1);
        file["apps"]["{site}"]["prefer"] = json!(["par1", "fra1"]);
    });
    hand_over_to(&sites, &PEERS[..1]);

    let (under_way, later) = par1_dies_during_a_get(&sites);
    under_way.assert_from("fra1", WAIT_MAX);
    for answer in later {
        answer.assert_from("fra1", Duration::from_secs(9));
    }
}

#[test]
fn caddy_waits_for_a_slow_peer_and_sends_nothing_to_a_dead_one() {
    let Some(sites) = Sites::new(Web::Caddy) else { return };
    hand_over_to(&sites, &PEERS);
    slow_answers_arrive(&sites);

    for answer in par1_dies(&sites) {
        answer.assert_from("nyc1", WAIT_MAX);
    }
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

/// Afterwards no daemon runs, so the web server gets no help.
fn hand_over_to(sites: &Sites, peers: &[(&str, &str)]) {
    sites.deploy("");
    SERVERS.into_iter().for_each(|server| sites.add_line(server));
    sites.deploy("");
    for (name, address) in peers {
        sites.wait_for_mark(name, "app", "out", false);
        sites.wait_for_mark("fra1", "app", address, true);
    }

    kill_picored(sites);
    sites.at("fra1").run("for app in /var/lib/picored-web/apps/*; do touch $app/pass; done");
}

fn slow_answers_arrive(sites: &Sites) {
    let requests =
        [("/?slow=par1", ""), ("/write?slow=par1", "-d a=1"), ("/events", "-H 'Accept: text/event-stream'")];
    for answer in ask_at_once(sites, &requests) {
        answer.assert_from("par1", Duration::MAX);
    }
    assert_eq!(sites.at("par1").run("grep -c /write /tmp/requests"), "1\n");
}

/// Returns the answer to a GET that par1 has received, and those of [`par1_dies`].
fn par1_dies_during_a_get(sites: &Sites) -> (Answer, Vec<Answer>) {
    thread::scope(|scope| {
        let under_way = scope.spawn(|| ask(sites, "/last?slow=par1", ""));
        wait_for("the request", || sites.at("par1").try_run("grep /last /tmp/requests").then_some(()));
        let later = par1_dies(sites);
        (under_way.join().expect("it ends"), later)
    })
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

//! What a visitor who keeps fra1's address loses while its application is stopped or recreated.

use std::time::Instant;

use super::stage::{FRA1, PAR1, Stage, compose};
use crate::machines::wait_for;

/// At ten requests a second, the application stays stopped for 20 s.
const REQUESTS_WHILE_STOPPED: usize = 200;
const REQUESTS_AROUND: usize = 30;

pub struct Visit {
    pub began: f64,
    pub is_get: bool,
    pub has_failed: bool,
}

pub fn through_a_stop(stage: &Stage, label: &str) -> Vec<Visit> {
    let visits = visit(stage, label, || {
        compose(stage.at("fra1"), "stop app");
        wait_for_requests(stage, REQUESTS_WHILE_STOPPED);
    });
    compose(stage.at("fra1"), "start app");
    stage.wait_for_own_page(stage.at("fra1"));
    visits
}

pub fn through_a_recreation(stage: &Stage, label: &str) -> Vec<Visit> {
    visit(stage, label, || {
        compose(stage.at("fra1"), "up -d --force-recreate --no-deps app");
        stage.wait_for_own_page(stage.at("fra1"));
        wait_for_requests(stage, REQUESTS_AROUND);
    })
}

/// They are in the order in which they began. No POST may be stored twice, and none that was acknowledged may be lost.
fn visit(stage: &Stage, label: &str, fault: impl FnOnce()) -> Vec<Visit> {
    let desk = stage.at("desk");
    desk.run(&format!(
        "rm -f /tmp/stop; : >/tmp/visits; python3 /srv/picored/tests/servers/docker/visitor.py {FRA1} {label} >>/tmp/visits 2>&1 &"
    ));
    wait_for_requests(stage, REQUESTS_AROUND);
    fault();
    desk.run("touch /tmp/stop");
    wait_for("the last answers", || (!desk.try_run("pidof python3")).then_some(()));

    println!("{}", desk.run("sort -n /tmp/visits | cut -d' ' -f4 | uniq -c"));
    let stored = Vec::from_iter(stage.names().flat_map(|name| stage.writes(name)));
    let mut visits = Vec::new();
    for line in desk.run("sort -n /tmp/visits").lines() {
        let [began, method, path, status] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        let copies = stored.iter().filter(|write| *write == path).count();
        assert!(
            copies <= 1 && (copies == 1 || (method, status) != ("POST", "200")),
            "{line}: stored {copies} times"
        );

        visits.push(Visit {
            began: began.parse().expect("a time"),
            is_get: method == "GET",
            has_failed: status != "200",
        });
    }
    visits
}

fn wait_for_requests(stage: &Stage, more: usize) {
    let count = || stage.at("desk").run("cat /tmp/visits").lines().count();
    let goal = count() + more;
    wait_for("the visitor", || (count() >= goal).then_some(()));
}

/// For the table of figures.
pub fn describe(visits: &[Visit]) -> String {
    let failed = Vec::from_iter(visits.iter().filter(|visit| visit.has_failed));
    let span = failed.last().zip(failed.first()).map(|(last, first)| last.began - first.began);
    let span = span.map(|secs| format!(", over {secs:.1} s")).unwrap_or_default();
    format!("{} of {}{span}", failed.len(), visits.len())
}

/// Compares a marked GET with a plain router to the same server. The two take turns, and each figure is a median.
pub fn cost_in_traefik(stage: &Stage) -> String {
    const REQUESTS: u32 = 1_000;
    let fra1 = stage.at("fra1");
    stage.wait_for_hand_over("on");
    fra1.write("/srv/site/dynamic/plain.yml", &PLAIN_ROUTER.replace("PEER", PAR1));
    fra1.run("picored maint on");
    wait_for("the mark", || stage.ask("fra1", "/", "").starts_with("par1").then_some(()));

    let cpu_ms = || -> f64 {
        let nanoseconds = "cat /proc/$(pidof traefik)/task/*/schedstat | cut -d' ' -f1";
        let text = String::from_iter(stage.names().map(|name| stage.at(name).run(nanoseconds)));
        text.lines().filter_map(|line| line.parse::<f64>().ok()).sum::<f64>() / 1e6
    };
    let measure = |options| {
        let (before, began) = (cpu_ms(), Instant::now());
        let said = stage.ask("fra1", &format!("/?[1-{REQUESTS}]"), options);
        let took_ms = began.elapsed().as_secs_f64() * 1e3;
        assert_eq!(said.matches("par1 serves").count(), REQUESTS as usize);
        [cpu_ms() - before, took_ms].map(|all| all / f64::from(REQUESTS))
    };

    let rounds = Vec::from_iter((0..5).map(|_| ["", "-H 'Plain: 1'"].map(measure)));
    let median = |kind: usize, figure: usize| {
        let mut all = Vec::from_iter(rounds.iter().map(|round| round[kind][figure]));
        all.sort_by(f64::total_cmp);
        all[all.len() / 2]
    };
    let [cpu, time] = [0, 1].map(|figure| {
        let (marked, plain) = (median(0, figure), median(1, figure));
        format!("{:.1} times ({marked:.2} ms against {plain:.2})", marked / plain)
    });
    format!(
        "Beside a plain router, a marked GET through Traefik has a CPU time of {cpu}, and a time without any delay of {time}."
    )
}

const PLAIN_ROUTER: &str = "http:
  routers: {plain: {rule: 'Header(`Plain`, `1`)', priority: 2100000000, tls: {}, service: plain}}
  services: {plain: {loadBalancer: {serversTransport: plain, servers: [{url: 'https://PEER'}]}}}
  serversTransports: {plain: {serverName: www.example.com}}
";

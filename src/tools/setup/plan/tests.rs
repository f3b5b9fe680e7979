use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::admission::{self, Tested};
use super::*;
use crate::tools::setup::doctor::DoctorVerdict;
use crate::tools::setup::facts::{Facts, ManagedName};

fn address(name: char) -> String {
    format!("192.0.2.{}", name as u8)
}

/// Each letter is a server.
fn file(servers: &str, dns_names: &str) -> Value {
    let nodes = Value::from_iter(servers.chars().map(|name| (name, json!({ "publish": [address(name)] }))));
    let dns = json!({ "run": ["/dns"], "apps": ["web"], "env": { "DNS_NAME": dns_names } });
    json!({ "insecure": true, "nodes": nodes, "apps": { "web": { "checks": "always_up" } }, "handlers": { "dns": dns } })
}

fn with(mut file: Value, key: &str, value: Value) -> Value {
    file[key] = value;
    file
}

/// A server that runs with `installed`. In `members`, a capital is a failed server.
fn running(own: &str, installed: &Value, members: &str) -> Value {
    let member = |letter: char| {
        let (name, state) =
            (letter.to_ascii_lowercase(), if letter.is_lowercase() { "alive" } else { "failed" });
        let address = format!("{}:7946", address(name));
        json!({ "name": name, "self": own.starts_with(name), "state": state, "version": "0.10.0", "address": address })
    };
    let instances = Value::from_iter(members.to_lowercase().chars().map(|name| json!({ "node": name })));
    json!({
        "host_name": own, "program": "/usr/local/bin/picored", "release": "digest", "user": "root", "supervisor": "cron",
        "files": { CONFIG: installed.to_string() }, "members": Value::from_iter(members.chars().map(member)),
        "status": { "node": own, "version": "0.10.0", "apps": [{ "name": "web", "instances": instances }] },
    })
}

fn fresh(name: &str) -> Value {
    json!({ "host_name": name, "offered": "cron systemd" })
}

fn read<T: serde::de::DeserializeOwned>(value: &Value) -> T {
    json::read(&value.to_string()).unwrap()
}

fn request(wanted: &Value, servers: &[Value]) -> PlanRequest {
    let surveyed = |facts: &Value| json!({ "name": facts["host_name"], "files": { CONFIG: wanted.to_string() }, "facts": facts, "digest": "digest" });
    read(
        &json!({ "servers": Value::from_iter(servers.iter().map(surveyed)), "options": { "is_for_all": true } }),
    )
}

fn plan(wanted: &Value, servers: &[Value]) -> Plan {
    make(&request(wanted, servers)).unwrap()
}

fn refusal(wanted: &Value, servers: &[Value]) -> String {
    make(&request(wanted, servers)).err().unwrap()
}

fn former(request: &PlanRequest) -> String {
    make(request).unwrap().former.into_iter().map(|former| former.name).collect()
}

#[test]
fn a_server_is_retired_if_it_has_left_the_file_or_should_be_in_it() {
    let (wanted, servers) = (file("ab", "www"), [running("a", &file("abc", "www"), "abdE")]);
    assert_eq!(former(&request(&wanted, &servers)), "cde");
    assert_eq!(former(&request(&with(wanted.clone(), "join", json!(["x.test"])), &servers)), "c");

    // d may be a new server, whose file has not arrived here yet.
    let mut alone = request(&wanted, &servers);
    alone.options.is_for_all = false;
    assert_eq!(former(&alone), "ce");
}

#[test]
fn a_server_of_another_cluster_is_refused() {
    let servers = [running("a", &file("a", "www"), "a"), running("x", &file("xyz", "www"), "xyz")];
    assert!(refusal(&file("ax", "www"), &servers).contains("x runs in another cluster, with y, z"));
}

#[test]
fn a_file_for_other_sites_retires_nobody() {
    let installed = file("abc", "www");
    for first in
        [running("a", &installed, "aBC"), with(fresh("a"), "files", json!({ CONFIG: installed.to_string() }))]
    {
        let servers = [first, fresh("x")];
        let said = refusal(&file("ax", "staging"), &servers);
        assert!(said.contains("a belongs to another cluster, which has b, c and serves www"), "{said}");
        assert_eq!(former(&request(&file("ax", "staging www"), &servers)), "bc");
        assert_eq!(former(&request(&file("abcx", "staging"), &servers)), "");
    }
}

#[test]
fn a_server_that_is_not_stopped_is_kept_out_until_it_is_in_the_file_again() {
    let installed = with(file("adef", "www"), "safety", json!({ "retired": ["b", "c"] }));
    let mut wanted = with(file("ab", "www"), "safety", json!({ "retired": ["z"] }));
    wanted["nodes"]["renamed"] = installed["nodes"]["f"].clone();

    let mut request = request(&wanted, &[running("a", &installed, "aDEf")]);
    request.gone.push("e".into());
    let plan = make(&request).unwrap();
    assert_eq!(plan.kept_out, ["c", "d", "z"]);
    assert!(plan.work[0].files[CONFIG].contains(r#""retired":["c","d","z"]"#));
}

#[test]
fn the_only_server_that_works_is_not_retired_unless_a_new_one_comes() {
    for (state, verdict, is_refused) in
        [("down", "down", true), ("up", "unreachable", true), ("up", "well", false)]
    {
        let mut server = running("a", &file("ab", "www"), "ab");
        server["status"]["apps"][0]["instances"] = json!([
            { "node": "a", "member": "alive", "state": state, "verdict": verdict },
            { "node": "b", "member": "alive", "state": "up", "verdict": "well" },
        ]);

        let refusal = make(&request(&file("ac", "www"), core::slice::from_ref(&server))).err();
        assert_eq!(
            refusal.is_some_and(|text| text.starts_with("b leaves the file, but no server")),
            is_refused
        );
        assert!(make(&request(&file("ac", "www"), &[server, fresh("c")])).is_ok());
    }
}

#[test]
fn only_a_difference_is_work() {
    let (installed, servers) = (file("a", "www"), [running("a", &file("a", "www"), "a")]);
    let same = &plan(&installed, &servers).work[0];
    assert!(
        same.lines.is_empty()
            && same.installer.is_empty()
            && same.release.is_none()
            && same.new_apps.is_empty()
    );

    let changed = &plan(&file("a", "www shop"), &servers).work[0];
    assert_eq!(changed.lines, [format!("write {CONFIG}")]);
    assert_eq!(changed.settings, [r#"change handlers.dns.env.DNS_NAME from "www" to "www shop""#]);

    let changes: [fn(&mut PlanRequest); 3] = [
        |request| request.servers[0].digest = "other".into(),
        |request| request.options.user = "picored".into(),
        |request| request.options.prefix = "/opt/".into(),
    ];
    for change in changes {
        let mut request = request(&installed, &servers);
        change(&mut request);
        let work = &make(&request).unwrap().work[0];
        assert!(work.lines == ["upgrade picored"] && !work.installer.is_empty());
    }
}

#[test]
fn a_package_keeps_its_program() {
    let packaged =
        with(with(running("a", &file("a", "www"), "a"), "is_package", json!(true)), "release", json!(""));
    for is_same in [true, false] {
        let work =
            &plan(&file("a", "www"), &[with(packaged.clone(), "has_new_program", json!(is_same))]).work[0];
        assert!(work.installer.is_empty() && work.obstacle.is_none() == is_same);
    }
}

#[test]
fn there_is_always_a_supervisor() {
    let choose = |facts: Value, no_cron| program::supervisor(&read(&facts), no_cron).ok();
    assert_eq!([false, true].map(|no_cron| choose(fresh("a"), no_cron).unwrap()), ["cron", "systemd"]);

    for (facts, no_cron) in
        [(json!({}), false), (json!({ "status": {} }), true), (json!({ "supervisor": "foreground" }), false)]
    {
        assert_eq!(choose(facts, no_cron), None);
    }
}

#[test]
fn two_apps_with_the_same_data_are_refused_unless_they_are_installed_already() {
    let app = json!({ "checks": "always_up", "publish_max": 1, "prefer": ["a"], "standby": "read-only", "copy": ["/srv"] });
    let one = with(file("ab", "www"), "apps", json!({ "web": app }));
    let two = with(one.clone(), "apps", json!({ "shop": app, "web": app }));

    assert!(refusal(&two, &[running("a", &one, "ab")]).contains("lists /srv, which shop lists too"));
    plan(&two, &[running("a", &two, "ab"), fresh("b")]);
}

#[test]
fn a_new_server_gets_the_last_release() {
    let installed = file("abc", "www");
    let [mut a, b] = ["a", "b"].map(|name| running(name, &installed, "ab"));
    a["members"][0]["tags"] = json!({ crate::tags::Name::Release.to_string(): "7" });

    let numbers = plan(&installed, &[a, b, fresh("c")]).work.into_iter().map(|work| work.release);
    assert_eq!(Vec::from_iter(numbers), [None, None, Some(7)]);
}

#[test]
fn a_member_that_is_too_old_is_an_obstacle_until_it_has_left() {
    let installed = file("ab", "www");
    for (state, is_refused) in [("alive", true), ("failed", true), ("left", false)] {
        let mut server = running("a", &installed, "ab");
        server["members"][1]["version"] = json!("0.9.0");
        server["members"][1]["state"] = json!(state);

        let obstacle = plan(&installed, &[server]).work.remove(0).obstacle;
        assert_eq!(
            obstacle.is_some_and(|why| why.starts_with("b runs picored 0.9.0")),
            is_refused,
            "{state}"
        );
    }
}

#[test]
fn an_alert_is_tested_when_it_is_new_or_changed_or_its_test_has_failed() {
    let with_chat = |url: &str| {
        let mut file = file("a", "www");
        file["handlers"]["chat"] =
            json!({ "run": ["/handlers/webhook"], "mode": "event", "env": { "WEBHOOK_URL": url } });
        file
    };
    let mut server = running("a", &with_chat("old"), "a");
    let is_due = |url, server: &Value| {
        plan(&with_chat(url), core::slice::from_ref(server)).work[0].untested_alerts == ["chat"]
    };

    assert!(is_due("old", &server));
    server["status"]["handlers"] = json!([{ "name": "chat" }]);
    assert!(!is_due("old", &server) && is_due("new", &server));
    assert!(is_due("old", &with(server, "untested_alerts", json!(["chat"]))));
}

#[test]
fn a_name_that_leaves_keeps_the_best_servers_that_stay() {
    let kept = |answered: Option<&str>, up: &str, down: &str| {
        let instance =
            |name: char, state| json!({ "node": name, "addrs": [name], "member": "alive", "state": state });
        let instances = up
            .chars()
            .map(|name| instance(name, "up"))
            .chain(down.chars().map(|name| instance(name, "down")));
        let app = json!({ "name": "blog", "publish": Value::from_iter(up.chars().map(String::from)), "instances": Value::from_iter(instances) });
        let addresses = answered.map(|names| Vec::from_iter(names.chars()));
        let facts: Facts = read(
            &json!({ "status": { "apps": [app] }, "answers": { "b.test": { "addresses": addresses } } }),
        );

        let name = ManagedName { app: "blog".into(), handler: "dns".into(), dns: "b.test".into() };
        last_run::plan(name, &facts, &BTreeSet::from(["r".into()]))
            .map(|run| String::from_iter(run.kept.into_keys()))
    };

    for (answered, up, down) in
        [(Some("abr"), "a", "b"), (Some("r"), "a", "b"), (Some("r"), "", "a"), (None, "ar", "")]
    {
        assert_eq!(kept(answered, up, down).unwrap(), "a");
    }
    assert_eq!(kept(Some("x"), "ar", "").unwrap(), "x");
    assert!(kept(Some("r"), "r", "").unwrap_err().contains("two steps"));
}

#[test]
fn a_name_does_not_leave_with_a_server_that_would_go_on_writing_it() {
    let installed = file("ab", "www blog");
    let mut request = request(&file("a", "www"), &[running("a", &installed, "ab")]);
    assert!(make(&request).err().unwrap().contains("`picored uninstall --leave` on b first"));

    request.leaving.push(read(&json!({ "name": "b", "facts": running("b", &installed, "ab") })));
    assert_eq!(make(&request).unwrap().sites, ["blog gets no more failover: it keeps its records"]);
}

fn judged(servers: Vec<Value>) -> Vec<Tested> {
    admission::judge(read(&json!({ "servers": servers })))
}

/// One letter for each server: whether it passes, gets a note or fails.
fn verdicts(servers: Vec<Value>) -> String {
    let letter = |server: Tested| {
        let has = |verdict| server.findings.iter().any(|finding| finding.verdict == verdict);
        if has(DoctorVerdict::Fail) {
            'F'
        } else if has(DoctorVerdict::Note) {
            'n'
        } else {
            '-'
        }
    };
    judged(servers).into_iter().map(letter).collect()
}

fn prober(own: char, closed: &str, new: &str) -> Value {
    let probe = |name| {
        let verdict = if closed.contains(name) { "note" } else { "ok" };
        json!({ "verdict": verdict, "test": "verify", "name": name, "app": "", "text": "", "advice": "" })
    };
    let findings = Value::from_iter("abc".chars().filter(|name| *name != own).map(probe));
    json!({ "name": own, "must_answer": new.contains(own), "findings": findings })
}

#[test]
fn only_a_new_server_that_nobody_reaches_is_refused_and_not_behind_a_cdn() {
    let ports = |closed, new| verdicts("abc".chars().map(|own| prober(own, closed, new)).collect());
    assert_eq!(
        [ports("", "abc"), ports("bc", "abc"), ports("c", "a"), ports("abc", "abc")],
        ["---", "-FF", "--n", "nnn"]
    );
}

#[test]
fn a_new_server_that_no_other_has_probed_waits_for_its_admission() {
    let joins = |server| with(server, "visits", json!([{ "live": [["a", {}]] }]));
    let awaits = |servers| judged(servers)[0].awaits_admission;

    assert!(awaits(vec![joins(prober('c', "", "c"))]));
    assert!(!awaits(vec![joins(prober('c', "", "c")), prober('a', "", "c")]));
    assert!(!awaits(vec![joins(prober('c', "ab", "c"))]) && !awaits(vec![prober('c', "", "c")]));
}

#[test]
fn the_port_of_a_lone_server_is_unknown_unless_visitors_get_it_already() {
    let alone = |is_published| json!({ "must_answer": true, "visits": [{ "is_published": is_published }] });
    assert_eq!([verdicts(vec![alone(false)]), verdicts(vec![alone(true)])], ["n", "-"]);
}

#[test]
fn a_new_page_must_be_like_a_live_one_and_no_worse_than_any() {
    let page = |title: &str| match title {
        "Error" | "Refusal" => json!({ "grade": title }),
        _ => json!({ "grade": "Page", "outline": { "title": title, "words": [title] } }),
    };
    let old = |own| json!({ "name": "old", "visits": [{ "app": "web", "own": page(own) }] });
    let new = |own, live: Option<&str>| {
        let live = Vec::from_iter(live.map(|live| json!(["old", page(live)])));
        json!({ "name": own, "new_apps": ["web"], "visits": [{ "app": "web", "own": page(own), "live": live }] })
    };

    assert_eq!(verdicts(vec![new("bakery", Some("bakery")), new("nginx", Some("bakery"))]), "-F");
    assert_eq!(verdicts(vec![new("bakery", None), new("nginx", None), new("Refusal", None)]), "--F");
    // Behind a firewall that admits only a CDN, only the live server itself can tell.
    assert_eq!(verdicts(vec![new("nginx", Some("Error"))]), "n");
    assert_eq!(
        verdicts(vec![new("nginx", Some("Error")), new("bakery", Some("Error")), old("bakery")]),
        "F--"
    );
}

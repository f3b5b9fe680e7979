//! Counts the mails of real daemons that have the README's `mail` handler and a real msmtp.
//!
//! Each story ends with one more fault. Its mail comes after any that the story has caused, so nothing has to sleep.

use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::mail::{MailServer, can_mail, set_up_msmtp, settings};
use crate::support::{Daemon, Folder, code, free_addr, readme_configuration, released, text, wait_for};

const SOON: Duration = Duration::from_secs(150);

struct Cluster {
    nodes: Vec<Daemon>,
    server: MailServer,
    home: Folder,
    /// All apps are checked at this port.
    _web: TcpListener,
}

impl Cluster {
    fn new(count: usize, apps: &[&str], profile: &str, change: impl FnOnce(&mut Value)) -> Self {
        let (home, server) = (Folder::public(), MailServer::start("", ""));
        set_up_msmtp(&home, &settings(server.port));
        let web = TcpListener::bind("127.0.0.1:0").expect("a port");
        let (accepting, at) = (web.try_clone().expect("a descriptor"), web.local_addr().expect("an address"));
        std::thread::spawn(move || accepting.incoming().for_each(drop));
        let readme: Value = serde_json::from_str(&readme_configuration()).expect("JSON");
        let mut mail = readme["handlers"]["mail"].clone();
        mail["run"][0] = concat!(env!("CARGO_MANIFEST_DIR"), "/etc/handlers/mail").into();
        mail["env"] = json!({ "HOME": home.path, "PATH": format!("{}:/usr/bin:/bin", home.path.display()) });
        change(&mut mail);
        let script =
            "#!/bin/sh\necho \"$PICORED_UP_NODES\" >\"$1.$PICORED_APP\"\necho \"now $PICORED_UP_NODES\"\n";
        let dns = json!({ "run": [home.script("dns", script), home.file("dns")], "apps": apps });
        let app = json!({ "checks": [{ "tcp": at.to_string() }], "interval": "2s", "timeout": "2s", "hold_up": "1s",
                          "verify": "off" });
        let apps: serde_json::Map<_, _> = apps.iter().map(|name| (name.to_string(), app.clone())).collect();
        let addrs: Vec<SocketAddr> = (0..count).map(|_| free_addr()).collect();
        let node = |index: usize| {
            let config = json!({
                "join": addrs[..3], "profile": profile, "publish": [format!("192.0.2.{}", index + 1)], "apps": apps,
                "safety": {}, "handlers": { "dns": dns, "mail": mail },
            });
            Daemon::at(&format!("n{}", index + 1), addrs[index], config)
        };
        Self { nodes: (0..count).map(node).collect(), server, home, _web: web }
    }

    fn wait_for_published(&self, count: usize) {
        wait_for("the addresses", SOON, || self.home.read("dns.web").split_whitespace().count() == count);
    }

    fn subjects(&self) -> Vec<String> {
        let subject =
            |mail: &String| mail.lines().find_map(|it| it.strip_prefix("Subject: picored: ")).map(Into::into);
        self.server.mails().iter().map(|mail| subject(mail).unwrap_or(mail.clone())).collect()
    }

    fn wait_for_mail(&self, part: &str) {
        wait_for(part, SOON, || self.subjects().iter().any(|subject| subject.contains(part)));
    }

    /// Ends the story, and returns the subjects of its mails.
    fn end(&self) -> Vec<String> {
        assert_eq!(code(&self.nodes[0].run(&["app", "web", "down"])), 0);
        self.wait_for_mail("forced down");
        let mut subjects = self.subjects();
        let last = subjects.pop().expect("it has come");
        assert!(last.contains("forced down") && !last.contains(" more)"), "{subjects:#?} {last}");
        subjects
    }
}

#[test]
fn a_death_makes_two_mails_and_a_rolling_reboot_one_for_each_server() {
    if !can_mail() {
        return;
    }
    let mut cluster = Cluster::new(4, &["api", "web"], "lan", |_| {});
    cluster.nodes.iter_mut().for_each(Daemon::start);
    cluster.wait_for_published(4);
    cluster.nodes[3].kill();
    cluster.wait_for_mail("n4 is down");
    cluster.nodes[3].start();
    cluster.wait_for_mail("n4 is back");
    assert!(cluster.server.mails()[0].contains(": now n1 n2 n3\n"), "the handler's own words");
    for index in 0..4 {
        let said = cluster.nodes[index].run(&["maint", "on", "--wait", "2m", "--reason", "new kernel"]);
        assert_eq!(code(&said), 0, "{}", text(&said));
        cluster.nodes[index].kill();
        let (name, other) = (format!("n{}", index + 1), &cluster.nodes[(index + 1) % 4]);
        wait_for("its failure", SOON, || other.member_state(&name) == "failed");
        cluster.nodes[index].start();
        cluster.wait_for_published(4);
    }
    wait_for("the last return", SOON, || cluster.server.mails().concat().contains("web on n4, from"));
    let subjects = cluster.end();
    let down = "api, web: n4 is down (not reachable) and was removed";
    assert_eq!(subjects[0], down);
    assert!(
        subjects[1].ends_with("; all is well") && cluster.server.mails()[1].contains("and is published"),
        "{subjects:#?}"
    );
    let is_planned = |subject: &String| subject.contains("as planned");
    assert!(
        cluster.server.mails()[2..subjects.len()]
            .iter()
            .all(|mail| mail.contains("(maintenance: new kernel)"))
    );
    assert!(subjects.len() <= 2 + 4 && subjects[2..].iter().all(is_planned), "{subjects:#?}");
    println!("{subjects:#?}");
}

#[test]
fn a_first_start_of_64_servers_makes_no_mail_and_a_test_makes_one() {
    if !can_mail() {
        return;
    }
    let mut cluster = Cluster::new(64, &["web"], "picored", |_| {});
    cluster.nodes.iter_mut().for_each(Daemon::start);
    cluster.wait_for_published(64);
    let said = cluster.nodes[7].run(&["test-handler", "mail", "--send"]);
    assert!(code(&said) == 0 && text(&said).contains("250 taken"), "{}", text(&said));
    let refused = cluster.nodes[7].run(&["test-handler", "dns", "--send"]);
    assert!(code(&refused) == 1 && text(&refused).contains("--send is only for"), "{}", text(&refused));
    assert_eq!(cluster.end(), ["this is a test, sent by n8"]);
}

/// Three nodes of the last release.
fn old_cluster() -> Option<Cluster> {
    let old = released().filter(|_| can_mail())?;
    let without_group = |mail: &mut Value| {
        mail.as_object_mut().expect("an object").retain(|key, _| key != "group" && key != "retest")
    };
    let mut cluster = Cluster::new(3, &["web"], "picored", without_group);
    cluster.nodes.iter_mut().for_each(|node| node.start_as(Command::new(&old)));
    cluster.wait_for_published(3);
    // One node is enough to publish. The others must be able to act too before the story begins.
    wait_for("all to act", SOON, || cluster.nodes.iter().all(|node| node.log().contains("event=settled")));
    Some(cluster)
}

fn upgrade(node: &mut Daemon) {
    assert_eq!(code(&node.run(&["stop"])), 0);
    node.wait(SOON);
    node.start();
    wait_for("it to act", SOON, || node.log().matches("event=settled").count() == 2);
}

#[test]
fn an_upgrade_makes_no_mail() {
    let Some(mut cluster) = old_cluster() else { return };
    let runner_of = |node: &Daemon| {
        let status = node.status();
        let mail = status["handlers"].as_array()?.iter().find(|it| it["name"] == "mail")?;
        mail["runner"].as_str().map(str::to_owned)
    };
    let mut runner = None;
    wait_for("all to agree on the runner", SOON, || {
        runner = runner_of(&cluster.nodes[0]);
        runner.is_some() && cluster.nodes.iter().all(|node| runner_of(node) == runner)
    });
    let runner = runner.expect("it was waited for");
    let runner: usize = runner[1..].parse().expect("its number");
    (0..3).for_each(|nth| upgrade(&mut cluster.nodes[(runner + nth) % 3]));
    let mails = cluster.end();
    let by_new = |node: &Daemon| {
        let log = node.log();
        let lines = log.rsplit("event=started").next().unwrap_or_default().lines();
        lines.filter(|line| line.contains("event=handler-started") && line.contains("handler=mail")).count()
    };
    assert_eq!(cluster.nodes.iter().map(by_new).sum::<usize>(), 1, "only the last mail: {mails:#?}");
}

#[test]
fn an_alarm_of_the_old_version_gets_its_recovery_from_the_new_one() {
    let Some(mut cluster) = old_cluster() else { return };
    assert_eq!(code(&cluster.nodes[2].run(&["app", "web", "down"])), 0);
    cluster.wait_for_mail("app-down web n3");
    cluster.nodes.iter_mut().for_each(upgrade);
    assert_eq!(code(&cluster.nodes[2].run(&["app", "web", "auto"])), 0);
    cluster.wait_for_mail("app-up web n3 after");
}

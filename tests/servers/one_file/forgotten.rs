//! A cluster lives through its first months with `picored install` alone. Each change forgets one server at first.

use std::time::Duration;

use serde_json::{Value, json};

use super::bad_days::INSTALL;
use super::stage::{FRA1, PAR1};
use crate::machines::{Net, wait_for, wait_up_to};
use crate::site::{self, THREE};

const NYC1: &str = "192.0.2.5";
const OSA1: &str = "203.0.113.77";

#[test]
fn no_server_says_ok_while_one_lacks_a_change() {
    let Some(net) = site::with_bind(&format!("{THREE}\n{OSA1} osa1"), "") else { return };
    let desk = net.at("desk");
    site::init(desk, "www.example.com", &format!("fra1={FRA1},par1={PAR1}"));
    desk.show(&crate::bare::program().expect("BIND's setup has found it"), "/root/picored");
    install(&net, &["fra1", "par1"]);
    are_ok(&net, &["fra1", "par1"]);

    // A third server.
    site::edit(desk, |file| file["nodes"]["nyc1"] = json!({ "publish": [NYC1] }));
    forget_then_finish(&net, &["fra1", "nyc1"], "par1");
    assert_eq!(site::dns(desk), [NYC1, PAR1, FRA1]);

    // It dies, and is replaced.
    net.at("nyc1").run("ip link set eth0 down; pkill -9 -x cron; pkill -9 picored");
    wait_for("nyc1 to fail", || net.at("fra1").try_run("picored status | grep 'nyc1 failed'").then_some(()));
    site::edit(desk, |file| {
        file["nodes"].as_object_mut().expect("an object").remove("nyc1");
        file["nodes"]["osa1"] = json!({ "publish": [OSA1] });
    });
    forget_then_finish(&net, &["fra1", "osa1"], "par1");
    assert_eq!(site::dns(desk), [PAR1, FRA1, OSA1]);

    site::edit(desk, |file| file["sites"] = json!({ "shop": "shop.example.com" }));
    forget_then_finish(&net, &["par1", "osa1"], "fra1");
    assert_eq!(site::answers(desk, "shop.example.com"), [PAR1, FRA1, OSA1]);

    site::new_dns_key(&net);
    forget_then_finish(&net, &["fra1", "par1"], "osa1");

    let mail =
        json!({ "run": ["/etc/picored/handlers/mail", "ops@example.com"], "mode": "event", "group": "1s" });
    site::edit(desk, |file| file["handlers"]["mail"] = mail);
    forget_then_finish(&net, &["fra1", "osa1"], "par1");
}

fn forget_then_finish(net: &Net, first: &[&str], forgotten: &str) {
    let said = install(net, first);
    assert!(said.contains(&format!("@{}", address_of(net, forgotten))), "no command for {forgotten}: {said}");

    let all = [first, &[forgotten]].concat();
    for name in &all {
        wait_up_to(Duration::from_secs(150), &format!("a warning about {forgotten} on {name}"), || {
            let status = status(net, name);
            (status["code"] != 0 && status["problems"].to_string().contains(forgotten)).then_some(())
        });
    }
    install(net, &[forgotten]);
    are_ok(net, &all);
}

/// Returns what the last server has said.
fn install(net: &Net, servers: &[&str]) -> String {
    let mut said = String::new();
    for name in servers {
        net.at("desk").run(&format!("cd; scp picored picored.json dns.env {}:", address_of(net, name)));
        said = net.at(name).run(INSTALL);
        println!("{name}$ {INSTALL}\n{said}");
    }
    said
}

fn are_ok(net: &Net, servers: &[&str]) {
    for name in servers {
        wait_up_to(Duration::from_secs(150), &format!("{name} to be OK"), || {
            (status(net, name)["code"] == 0).then_some(())
        });
    }
}

fn status(net: &Net, name: &str) -> Value {
    serde_json::from_slice(&net.at(name).output("picored status --json").stdout).unwrap_or_default()
}

fn address_of(net: &Net, name: &str) -> String {
    let file: Value = serde_json::from_str(&net.at("desk").run("cat ~/picored.json")).expect("JSON");
    file["nodes"][name]["publish"][0].as_str().expect("it is in the file").into()
}

//! A primary that `nodes` has by its host name.

use serde_json::json;

use super::stage::{App, FRA1, PAR1, Stage};
use crate::pair::within;
use crate::site;

const NEW: &str = "203.0.113.99";

#[test]
fn the_copy_follows_a_primary_to_its_new_address() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let set_host_name = |addr: &str| {
        let update =
            format!("server 192.0.2.53\ndel home.example.com A\nadd home.example.com 60 A {addr}\nsend");
        stage.at("dns").run(&format!("echo '{update}' | nsupdate -k /etc/bind.key"));
    };

    set_host_name(FRA1);
    site::edit(stage.at("desk"), |file| file["nodes"]["fra1"]["publish"] = json!(["home.example.com"]));
    for name in ["fra1", "par1"] {
        stage.at(name).run("echo nameserver 192.0.2.53 >/etc/resolv.conf");
        assert_eq!(stage.install(name).0, 0);
    }
    stage.wait_until_well("par1");
    let mut entries = stage.write(FRA1, 1);

    stage.at("fra1").run(&format!("ip address add {NEW}/32 dev eth0; ip address del {FRA1}/32 dev eth0"));
    set_host_name(NEW);
    within(120, "the new address", || site::dns(stage.at("desk")) == [NEW]);
    entries.extend(stage.write(NEW, 1));
    // The standby hands this write over.
    entries.extend(stage.write(PAR1, 1));

    stage.copy_as_standby("par1");
    assert_eq!(stage.stored("fra1"), entries);
    assert_eq!(stage.stored("par1"), entries);
    for name in ["fra1", "par1"] {
        stage.wait_until_well(name);
    }
}

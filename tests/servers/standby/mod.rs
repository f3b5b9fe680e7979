//! A primary whose data picored copies, as `etc/docs/standby.md` describes it, with real applications and databases.

mod applications;
mod bad_days;
mod costs;
mod current_folder;
mod lacks;
mod moving;
mod promotions;
mod proofs;
mod random;
mod releases;
mod roles;
mod second_site;
mod sshd;
mod stage;
mod store;
mod upgrade;
mod uploads;

use std::time::Duration;

use serde_json::Value;

use crate::machines::{Machine, wait_up_to};
use crate::recipes::code_blocks;
use crate::site::{NODES, THREE, deploy, dns, edit, init, with_bind};
use stage::{FRA1, PAR1};

#[test]
fn the_sorry_page_is_published_only_while_all_others_are_down() {
    let Some(net) = with_bind(THREE, "") else { return };
    let desk = net.at("desk");
    let setting = |part| serde_json::from_str::<Value>(&format!("{{{}}}", from_manual(part))).expect("JSON");

    init(desk, "www.example.com --primary fra1", NODES);
    edit(desk, |file| {
        assert!(
            setting("prefer")
                .as_object()
                .expect("keys")
                .iter()
                .all(|(key, value)| file["apps"]["web"][key] == *value)
        );
        file["nodes"]["nyc1"] = setting("nyc1")["nyc1"].take();
        file["apps"]["web"]["all_down"] = setting("all_down")["all_down"].take();
    });
    deploy(desk, "");
    let par1 = net.at("par1");
    par1.run("sed -i 's|listen 443 ssl;|include /etc/picored-web/nginx.conf; &|' /etc/nginx/nginx.conf");
    par1.reload("nginx");
    deploy(desk, "");
    wait_for_dns(desk, FRA1);

    for (server, command, address) in
        [("fra1", "pkill nginx", PAR1), ("par1", "pkill nginx", "192.0.2.5"), ("fra1", "nginx", FRA1)]
    {
        net.at(server).run(command);
        wait_for_dns(desk, address);
    }
}

fn from_manual(part: &str) -> &'static str {
    code_blocks(include_str!("../../../etc/docs/standby.md"))
        .find(|block| block.contains(part))
        .expect("the page has it")
}

fn wait_for_dns(desk: &Machine, address: &str) {
    wait_up_to(Duration::from_mins(2), address, || (dns(desk) == [address]).then_some(()));
}

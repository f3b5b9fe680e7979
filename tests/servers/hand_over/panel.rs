//! A hosting panel's nginx passes each request to a second `server` block. With picored's line there, no hand-over works.

use serde_json::json;

use super::sites::{SERVERS, Sites, Web};
use crate::machines::wait_for;
use crate::site;

const SECOND_BLOCK: &str = "s|^    upstream app|server { # LINE\\n listen 127.0.0.1:8080; location / { proxy_pass http://127.0.0.1:3000; } }\\n&|
    s|server 127.0.0.1:3000|server 127.0.0.1:8080|";

#[test]
fn a_hand_over_that_ends_in_an_error_is_not_used_and_is_a_warning_until_it_is_waived_or_mended() {
    let Some(sites) = Sites::new(Web::Nginx) else { return };
    let fra1 = sites.at("fra1");
    let wait_for_status = |code: i32, words: &str| {
        wait_for(words, || {
            Some(fra1.code("picored status")).filter(|said| said.0 == code && said.1.contains(words))
        });
    };
    sites.deploy("");
    for server in SERVERS {
        sites.edit(server, SECOND_BLOCK);
        sites.add_line(server);
    }

    let said = sites.deploy("");
    assert!(said.contains("the home page has the status 502 instead of 200"), "{said}");
    wait_for_status(1, "not every visitor is handed over");
    fra1.run("picored maint on");
    sites.wait_for_mark("fra1", "www", "pass", true);
    assert!(sites.ask("app", "/", "").starts_with("fra1 GET"));
    fra1.run("picored maint off");

    site::edit(sites.at("desk"), |file| file["safety"]["without"] = json!(["hand-over"]));
    assert!(!sites.deploy("").contains("status 502"));
    wait_for_status(0, "PICORED OK");

    site::edit(sites.at("desk"), |file| file["safety"]["without"] = json!([]));
    sites.deploy("");
    wait_for_status(1, "not every visitor is handed over");

    // Nothing tells the daemons of this.
    for server in SERVERS {
        sites.edit(server, "s|^server { include /etc/picored-web/nginx.conf;|server {|");
    }
    sites.wait_until_well();
}

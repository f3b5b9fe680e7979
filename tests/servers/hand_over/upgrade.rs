//! An upgrade from version 0.6, whose files the web servers include until deploy replaces them.

use super::sites::{SERVERS, SITES, STOP_APPS, Sites, Web};
use crate::providers::show_released;
use crate::site::DEPLOY;

#[test]
fn nginx_loses_no_request() {
    upgrade(Web::Nginx);
}

#[test]
#[ignore = "takes minutes, and only its files differ from those of nginx"]
fn caddy_loses_no_request() {
    upgrade(Web::Caddy);
}

/// fra1's applications are stopped, and the others are well.
fn upgrade(web: Web) {
    let Some(sites) = Sites::new(web) else { return };
    let desk = sites.at("desk");
    let Some(_sources) = show_released(desk, "0.6", "5c73d3cded89") else { return };

    // The released version is built without picored-https.
    desk.run("cp /srv/picored/target/static/picored-https-x86_64 /srv/picored-https-0.6");
    let old_deploy = "/srv/released/scripts/deploy --yes --program /srv/picored-0.6 ~/picored.json 2>&1";
    desk.run(old_deploy);
    for server in SERVERS {
        sites.add_line(server);
    }
    assert!(desk.run(old_deploy).contains("The hand-over works"));

    sites.at("fra1").run(STOP_APPS);
    for site in SITES {
        sites.wait_for_mark("fra1", site, "pass", true);
    }
    // Any reload of nginx closes the HTTP/2 connections that have no request yet, and curl does not try again.
    let said = sites.under_a_visitor("--http1.1", DEPLOY);
    assert!(said.contains("The hand-over works"), "{said}");
    assert!(sites.at("fra1").run("picored --version").contains(env!("CARGO_PKG_VERSION")));
}

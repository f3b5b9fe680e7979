//! An upgrade from a released version, whose files the web servers include until deploy replaces them.

use super::sites::{SERVERS, SITES, STOP_APPS, Sites, Web};
use crate::providers::show_released_deploy;
use crate::site::DEPLOY;

#[test]
fn nginx_loses_no_request_from_0_7() {
    upgrade(Web::Nginx, "0.7");
}

#[test]
fn nginx_loses_no_request_from_0_6() {
    upgrade(Web::Nginx, "0.6");
}

#[test]
#[ignore = "make test-long"]
fn caddy_loses_no_request() {
    upgrade(Web::Caddy, "0.6");
    upgrade(Web::Caddy, "0.7");
}

/// fra1's applications are stopped, and the others are well.
fn upgrade(web: Web, version: &str) {
    let Some(sites) = Sites::new(web) else { return };
    let desk = sites.at("desk");
    let Some((_sources, deploy)) = show_released_deploy(desk, version) else { return };

    let old_deploy = &format!("{deploy} --yes ~/picored.json 2>&1");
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

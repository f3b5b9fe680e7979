//! An upgrade from the last release, whose files the web servers include until deploy replaces them.

use super::sites::{SERVERS, SITES, STOP_APPS, Sites, Web};
use crate::providers::show_released_deploy;
use crate::site::DEPLOY;

#[test]
fn nginx_loses_no_request() {
    upgrade(Web::Nginx);
}

#[test]
fn apache_loses_no_request() {
    upgrade(Web::Apache);
}

#[test]
#[ignore = "make test-long"]
fn caddy_loses_no_request() {
    upgrade(Web::Caddy);
}

#[test]
fn install_loses_no_request_and_takes_turns_with_deploy() {
    let install = "for at in 203.0.113.10 198.51.100.7 192.0.2.5; do
        scp /srv/picored/target/static/picored-x86_64 $at:picored && ssh $at ./picored install --yes; echo exit $?; done";
    let Some(sites) = upgrade_by(install, Web::Nginx) else { return };

    let said = sites.under_a_visitor("--http1.1", DEPLOY);
    assert!(!said.contains("write /etc/picored.json"), "{said}");
    let said = sites.under_a_visitor("--http1.1", install);
    assert!(said.matches("exit 0").count() == 3 && !said.contains("\n  write "), "{said}");
    let said = sites.deploy("");
    assert!(said.contains("on the servers: nothing"), "{said}");
}

fn upgrade(web: Web) {
    upgrade_by(DEPLOY, web);
}

/// fra1's applications are stopped, and the others are well.
fn upgrade_by(command: &str, web: Web) -> Option<Sites> {
    let sites = Sites::new(web)?;
    let desk = sites.at("desk");
    let (_sources, deploy) = show_released_deploy(desk)?;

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
    let said = sites.under_a_visitor("--http1.1", command);
    assert!(said.contains("The hand-over works"), "{said}");
    assert!(sites.at("fra1").run("picored --version").contains(env!("CARGO_PKG_VERSION")));
    Some(sites)
}

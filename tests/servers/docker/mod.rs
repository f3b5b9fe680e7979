//! Follows etc/docs/docker.md, with a real Docker engine on each server.

mod load;
pub mod stage;
mod without_engine;

use serde_json::json;

use crate::machines::{Machine, wait_for};
use crate::one_file::terminal::converse;
use crate::pair::within;
use crate::recipes::code_blocks;
use crate::site::{self, THREE};
use stage::{FRA1, INSTALL, PAGE, PAR1, Proxy, Stage, compose, wait_until_relayed};

const PAIR: &str = "203.0.113.10 fra1\n198.51.100.7 par1";
const VISITOR: &str = "198.18.0.1";
const SHOWS_SUCCESS: [&str; 2] = [
    "The hand-over works: a test request was served by another server.",
    "Certificates can renew: every server passes the CA's request on to this one.",
];

#[test]
fn nginx_renews_hands_over_and_stands_by() {
    let Some(stage) = moved_in(Proxy::Nginx) else { return };
    all_that_the_page_promises(&stage, the_sites_own_timeout_and_error_page_stay);
}

#[test]
fn caddy_renews_hands_over_and_stands_by() {
    let Some(stage) = moved_in(Proxy::Caddy) else { return };
    all_that_the_page_promises(&stage, an_address_rule_ends_the_hand_over);
}

#[test]
fn traefik_renews_hands_over_and_stands_by() {
    let Some(stage) = moved_in(Proxy::Traefik) else { return };
    all_that_the_page_promises(&stage, a_wrong_file_beside_picoreds_is_no_protection);

    let par1 = stage.at("par1");
    a_standby_without_its_file_takes_no_write(&stage);
    assert!(par1.run("picored uninstall --yes").contains("it was not the site's primary"));
    wait_for("the former standby to refuse writes", || {
        stage.ask("par1", "/", "-d a=1").ends_with(" 503").then_some(())
    });
}

#[test]
fn three_traefiks_relay_without_the_hand_over_and_past_a_dead_one() {
    let Some(stage) = Stage::new(Proxy::Traefik, THREE) else { return };
    let fra1 = stage.at("fra1");

    switch_to_tls_alpn(&stage, fra1);
    let said = stage.install(fra1);
    assert!(
        said.split("picored runs with").next().is_some_and(|plan| plan.contains("uses TLS-ALPN")),
        "{said}"
    );

    stage.write_project(fra1, |_| true);
    compose(fra1, "up -d");
    stage.wait_for_own_page(fra1);
    stage.install(fra1);
    for name in ["par1", "nyc1"] {
        add_server(&stage, stage.at(name));
    }
    stage.wait_for_dns(&site::ADDRESSES);
    stage.wait_for_hand_over("off");
    assert!(fra1.code("picored doctor").1.contains("every server passes the CA's request on"));

    // In the order of their addresses, par1 stands between the others.
    compose(stage.at("par1"), "down");
    wait_until_relayed(stage.at("nyc1"), fra1);

    switch_to_tls_alpn(&stage, fra1);
    fra1.run("picored reload");
    wait_for("a warning", || fra1.code("picored status").1.contains("fail to renew").then_some(()));
}

#[test]
fn traefik_follows_a_member_of_a_pool() {
    follows_a_member(Proxy::Traefik);
}

#[test]
#[ignore = "make test-long"]
fn nginx_follows_a_member_of_a_pool() {
    follows_a_member(Proxy::Nginx);
}

#[test]
#[ignore = "make test-long"]
fn caddy_follows_a_member_of_a_pool() {
    follows_a_member(Proxy::Caddy);
}

/// par1 has a lease only while both daemons run. Otherwise the relay reaches it by its certificate.
fn follows_a_member(proxy: Proxy) {
    let Some(stage) = moved_in(proxy) else { return };
    let (fra1, par1) = (stage.at("fra1"), stage.at("par1"));
    site::edit(stage.at("desk"), |file| {
        file["pool"] = json!(true);
        file["nodes"] = json!({ "fra1": file["nodes"]["fra1"] });
    });
    stage.share_file();
    stage.install(fra1);
    stage.install(par1);

    let has_lease = || fra1.try_run(&format!("test -f /var/lib/picored-web/leases/{PAR1}"));
    let is_believed = || {
        let step = if proxy == Proxy::Caddy { "caddy" } else { "nginx" };
        let claim = ["Picored-Visitor", "X-Real-IP", "X-Forwarded-For"]
            .map(|name| format!("-H '{name}: 192.0.2.9'"))
            .join(" ");
        let curl = format!(
            "curl -skm 20 -H 'Picored-Step: {step}' {claim} --connect-to ::{FRA1}: https://www.example.com/"
        );
        // A request may fail while the proxy takes the change, which shows nothing.
        let (code, page) = par1.code(&curl);
        (code == 0).then(|| page.contains("serves 192.0.2.9"))
    };
    par1.try_run("umount /usr/bin/curl");
    for server in [par1, fra1] {
        within(120, "the lease", || has_lease() && is_believed() == Some(true));
        wait_until_relayed(fra1, par1);
        stage.wait_for_hand_over("on");

        server.stop_cron();
        server.run("picored stop");
        within(120, "the end of the lease", || !has_lease() && is_believed() == Some(false));
        wait_until_relayed(fra1, par1);
        server.run("cron; picored run --cron");
    }
}

fn switch_to_tls_alpn(stage: &Stage, server: &Machine) {
    server.run("sed -i 's/httpchallenge.entrypoint=web/tlschallenge=true/' /srv/site/compose.yml");
    compose(server, "up -d");
    stage.wait_for_own_page(server);
}

#[test]
#[ignore = "scripts/dev/docker-losses"]
fn losses_table() {
    for proxy in [Proxy::Nginx, Proxy::Caddy, Proxy::Traefik] {
        let stage = Stage::new(proxy, PAIR).expect("the programs are installed");
        let alone = [load::through_a_stop(&stage, "a"), load::through_a_recreation(&stage, "b")];

        follow_the_page(&stage);
        let stop = load::through_a_stop(&stage, "c");
        stage.wait_for_hand_over("on");
        let recreation = load::through_a_recreation(&stage, "d");

        let cells = [&alone[0], &stop, &alone[1], &recreation].map(|visits| load::describe(visits));
        println!("\nrow\t{}\t{}", proxy.title(), cells.join("\t"));
        if proxy == Proxy::Traefik {
            println!("cost\t{}", load::cost_in_traefik(&stage));
        }
    }
}

pub fn moved_in(proxy: Proxy) -> Option<Stage> {
    Stage::new(proxy, PAIR).inspect(follow_the_page)
}

fn follow_the_page(stage: &Stage) {
    let (fra1, par1) = (stage.at("fra1"), stage.at("par1"));
    let install = |server| {
        if stage.proxy == Proxy::Traefik {
            let dialogue = [("Hand visitors over?", "y"), ("Go live?", "y")];
            converse(server, "./picored install picored.json", &dialogue)
        } else {
            stage.install(server)
        }
    };

    // Each of picored's lines in the manual's compose file is one that `install` prints.
    let said = install(fra1);
    assert!(
        said.split("picored runs with").next().is_some_and(|plan| plan.contains("Most renewals will fail")),
        "{said}"
    );
    if stage.proxy == Proxy::Nginx {
        let shown = code_blocks(PAGE).next().expect("the page shows the advice");
        assert!(shown.lines().all(|line| said.contains(line.trim())), "{said}");
    }
    stage.write_project(fra1, |_| true);
    for line in fra1.run("grep picored /srv/site/compose.yml").lines() {
        assert!(said.contains(line.split(" #").next().unwrap_or_default().trim()), "{line}: {said}");
    }
    compose(fra1, "up -d");
    stage.wait_for_own_page(fra1);
    assert!(!stage.install(fra1).contains("compose"));

    if stage.proxy == Proxy::Traefik {
        par1.run("mkdir /etc/picored-web; echo yes >/etc/picored-web/hand-over");
    }
    let said = add_server(stage, par1);
    assert!(SHOWS_SUCCESS.iter().all(|line| said.contains(line) && PAGE.contains(line)), "{said}");
    assert!(include_str!("../../../etc/docs/hand-over.md").contains(SHOWS_SUCCESS[0]));
    assert!(include_str!("../../../etc/docs/certificates.md").contains(SHOWS_SUCCESS[1]));
    stage.wait_for_dns(&[PAR1, FRA1]);
    stage.wait_for_hand_over("on");
}

fn add_server(stage: &Stage, server: &Machine) -> String {
    stage.write_project(server, |_| true);
    stage.start_without_certificate(server);
    if stage.proxy == Proxy::Traefik {
        wait_for("Traefik", || server.try_run("curl 127.0.0.1").then_some(()));
    }

    let (code, said) = server.code(INSTALL);
    assert!(code == 2 && said.lines().last().is_some_and(|last| PAGE.contains(last)), "{said}");
    stage.get_certificate(server);
    stage.install(server)
}

fn all_that_the_page_promises(stage: &Stage, own_part: fn(&Stage)) {
    assert!(site::deploy(stage.at("desk"), "").contains("The hand-over works"));
    twelve_renewals_work(stage);
    own_part(stage);
    everything_survives_a_new_container_and_a_boot(stage);
    a_stopped_application_costs_no_get(stage);
    a_standby_stores_nothing(stage);
}

/// The daemons are stopped meanwhile. They would take so many restarts in a minute for an overload of both servers.
fn twelve_renewals_work(stage: &Stage) {
    for name in stage.names() {
        stage.at(name).stop_cron();
        stage.at(name).run("picored stop");
    }
    for name in ["fra1", "par1"].repeat(6) {
        assert_eq!(site::dns(stage.at("desk")), [PAR1, FRA1]);
        stage.renew(stage.at(name));
    }
    for name in stage.names() {
        stage.at(name).run("cron; picored run --cron");
    }
    stage.wait_for_hand_over("on");
}

/// Docker starts first, and finds neither picored nor its files in memory.
fn everything_survives_a_new_container_and_a_boot(stage: &Stage) {
    let fra1 = stage.at("fra1");
    compose(fra1, "down");
    stage.install(stage.at("par1"));
    compose(fra1, "up -d");

    fra1.stop_cron();
    fra1.run("pkill -9 -x picored; rm -r /run/picored-web");
    fra1.start_docker();
    stage.wait_for_own_page(fra1);
    fra1.run("cron; picored run --cron");
    stage.wait_for_hand_over("on");
}

fn a_stopped_application_costs_no_get(stage: &Stage) {
    for fault in [load::through_a_stop, load::through_a_recreation] {
        let visits = fault(stage, &format!("{}", stage.writes("fra1").len()));
        // Traefik has to notice the stop first. tests/FIGURES.md has how long that takes.
        let counted = if stage.proxy == Proxy::Traefik { &visits[visits.len() - 30..] } else { &visits[..] };
        assert!(!counted.iter().any(|visit| visit.is_get && visit.has_failed), "{}", load::describe(&visits));
        assert!(visits.iter().filter(|visit| visit.has_failed).count() < visits.len() / 2);
        stage.wait_for_hand_over("on");
    }

    let fra1 = stage.at("fra1");
    // Otherwise the next wait could end before picored has noticed the stop.
    stage.wait_for_dns(&[PAR1, FRA1]);
    compose(fra1, "stop app");
    stage.wait_for_dns(&[PAR1]);
    let claims = "-H 'X-Forwarded-For: 192.0.2.1' -H 'Picored-Visitor: 192.0.2.1'";
    let answer = stage.ask("fra1", "/", claims);
    assert!(answer.starts_with(&format!("par1 serves {VISITOR}")), "{answer}");
    compose(fra1, "start app");
    stage.wait_for_hand_over("on");
}

/// Makes par1 a read-only standby of fra1. No container is restarted for this change.
pub fn make_standby(stage: &Stage) {
    site::edit(stage.at("desk"), |file| {
        for (key, value) in
            [("publish_max", json!(1)), ("prefer", json!(["fra1"])), ("standby", json!("read-only"))]
        {
            file["apps"]["web"][key] = value;
        }
    });
    stage.share_file();
    // As the manual says, a server leaves DNS before copies overwrite its data.
    let par1 = stage.at("par1");
    let has_copy = stage.at("desk").try_run(r#"grep -q '"copy"' ~/picored.json"#);
    if has_copy {
        par1.run("picored maint on");
        stage.wait_for_dns(&[FRA1]);
    }
    stage.install(stage.at("fra1"));
    assert!(stage.install(par1).contains("The standby par1 refuses writes."));
    if has_copy {
        par1.run("picored maint off");
    }
    stage.wait_for_dns(&[FRA1]);
}

fn a_standby_stores_nothing(stage: &Stage) {
    make_standby(stage);
    systemd_takes_the_primarys_grant_at_a_boot(stage);

    let stored = stage.writes("par1");
    wait_for("the primary to get a write", || {
        stage.ask("par1", "/", "-d a=1").starts_with("fra1").then_some(())
    });

    compose(stage.at("fra1"), "stop app");
    stage.wait_for_dns(&[PAR1]);
    assert!(stage.ask("par1", "/", "").starts_with("par1 serves"));
    for options in [
        "-d a=1",
        "-d a=1 -H 'Host: WWW.example.com.'",
        "--http1.1 -H 'Connection: upgrade' -H 'Upgrade: websocket'",
    ] {
        for name in ["par1", "fra1"] {
            let answer = stage.ask(name, "/", options);
            assert!(!answer.contains("serves"), "{name} {options}: {answer}");
        }
    }
    wait_for("the standby's own refusal", || {
        stage.ask("par1", "/", "-i -d a=1").to_lowercase().contains("retry-after").then_some(())
    });
    assert_eq!(stage.writes("par1"), stored);
}

/// The container cannot see /run, so its grant is on the disk.
fn systemd_takes_the_primarys_grant_at_a_boot(stage: &Stage) {
    let fra1 = stage.at("fra1");
    let is_stored = || stage.ask("fra1", "/", "-d a=1").starts_with("fra1");
    within(60, "a write", is_stored);

    let daemon = fra1.daemon();
    fra1.run(&format!("kill -STOP {daemon}; systemd-tmpfiles --boot --create --remove picored.conf"));
    within(10, "the refusal", || stage.ask("fra1", "/", "-d a=1").ends_with(" 503"));
    fra1.run(&format!("kill -CONT {daemon}; picored reload"));
    within(60, "the next grant", is_stored);
    stage.wait_for_dns(&[FRA1]);
}

fn the_sites_own_timeout_and_error_page_stay(stage: &Stage) {
    let fra1 = stage.at("fra1");
    let rules = "proxy_read_timeout 1s; error_page 504 /late; location = /late { return 504 late; }";
    fra1.run(&format!("sed -i '/listen 443/a {rules}' /srv/site/nginx/https.conf"));
    assert!(stage.install(fra1).contains("test and reload nginx"));

    assert_eq!(stage.ask("fra1", "/slow", "-d a=1"), "late 504");
    assert!(stage.writes("fra1") == ["/slow"] && stage.writes("par1").is_empty());

    fra1.run("sed -i '/proxy_read_timeout/c nonsense; client_max_body_size 7m;' /srv/site/nginx/https.conf");
    let (code, said) = fra1.code(INSTALL);
    assert!(code == 2 && said.contains("nginx was not reloaded"), "{said}");
    fra1.run("sed -i /nonsense/d /srv/site/nginx/https.conf");
    stage.install(fra1);
}

fn an_address_rule_ends_the_hand_over(stage: &Stage) {
    let fra1 = stage.at("fra1");
    let doctor = || fra1.code("picored doctor").1;
    fra1.run("cd /srv/site/caddy; echo '@office remote_ip 192.0.2.1' >rules; sed -i '/picored-web/a import rules' Caddyfile");
    assert!(doctor().contains("would be a server instead of the visitor"), "{}", doctor());

    // In the container, this link leads nowhere.
    fra1.run("cd /srv/site/caddy; echo log >/etc/of-the-host; ln -sf /etc/of-the-host rules");
    assert!(doctor().contains("cannot read all of the configuration"), "{}", doctor());
    fra1.run("sed -i '/import rules/d' /srv/site/caddy/Caddyfile");
}

fn a_wrong_file_beside_picoreds_is_no_protection(stage: &Stage) {
    let fra1 = stage.at("fra1");
    fra1.run("echo 'http: {nonsense: {a: 1}}' >/srv/site/dynamic/other.yml; picored maint on");
    wait_for("the alarm", || fra1.code("picored status").1.contains("broken").then_some(()));
    let doctor = fra1.code("picored doctor").1;
    assert!(doctor.contains("another file in that folder may be wrong"), "{doctor}");
    fra1.run("rm /srv/site/dynamic/other.yml; picored maint off");
    stage.wait_for_hand_over("on");

    fra1.run("! cat /dev/zero >/srv/site/dynamic/filler");
    for (command, server) in [("on", "par1"), ("off", "fra1")] {
        fra1.run(&format!("picored maint {command}"));
        wait_for("the mark on a full disk", || stage.ask("fra1", "/", "").starts_with(server).then_some(()));
    }
    fra1.run("rm /srv/site/dynamic/filler");
}

fn a_standby_without_its_file_takes_no_write(stage: &Stage) {
    let par1 = stage.at("par1");
    let label = PAGE.lines().find(|line| line.contains("picored-guard")).expect("the label");
    assert!(par1.code("picored doctor").1.contains(label.trim()));
    par1.run(&format!("sed -i '/labels:/a\\{label}' /srv/site/compose.yml"));
    compose(par1, "up -d");
    stage.wait_for_own_page(par1);
    assert!(!par1.code("picored doctor").1.contains(label.trim()));

    par1.run("echo 'http: {nonsense: {a: 1}}' >/srv/site/dynamic/other.yml");
    compose(par1, "restart traefik");
    wait_for("the router's error", || {
        par1.try_run("cd /srv/site; docker compose logs traefik | grep 'picored-guard.*does not exist'")
            .then_some(())
    });
    assert!(stage.ask("par1", "/", "-d a=1").ends_with(" 404"));
    par1.run("rm /srv/site/dynamic/other.yml");
    stage.wait_for_own_page(par1);
}

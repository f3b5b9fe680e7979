//! An operator does what the first `install` prints, once, and nothing else. His site answers all the time, the next
//! `install` asks for nothing, and each protection holds against a real fault.

mod stage;

use serde_json::json;

use crate::docker;
use crate::docker::stage::{Proxy, compose};
use crate::machines::{Machine, wait_for};
use crate::one_file::stage::PAIR;
use crate::site;
use stage::{FRA1, PAR1, Stage, VISITOR, Web};

#[test]
fn what_install_prints_for_nginx_is_enough() {
    let Some(stage) = followed(Web::Nginx, change_nginx) else { return };
    assert_eq!(stage.ask(FRA1, "https://www.example.com/missing"), "own page 404");
    a_token_is_relayed(&stage);
    visitors_outlive_the_faults(&stage);
}

#[test]
fn what_install_prints_for_caddy_is_enough() {
    let Some(stage) = followed(Web::Caddy, apply_diff) else { return };
    assert_eq!(stage.ask(FRA1, "https://www.example.com/error"), "own page 500");
    assert_eq!(stage.ask(FRA1, "https://other.example.com/"), format!("fra1 serves {VISITOR} 200"));
    a_token_is_relayed(&stage);
    visitors_outlive_the_faults(&stage);
}

#[test]
fn what_install_prints_for_apache_is_enough() {
    let Some(stage) = followed(Web::Apache, change_apache) else { return };
    a_token_is_relayed(&stage);
    visitors_outlive_the_faults(&stage);
}

#[test]
fn what_install_prints_for_traefik_is_enough() {
    let Some(stage) = followed(Web::Traefik, change_traefik) else { return };
    a_new_site_gets_its_certificates(&stage);
    visitors_outlive_the_faults(&stage);
}

/// Its one dynamic file lies in a read-only mount, and has a middleware without which the site's router is off.
#[test]
fn what_install_prints_for_traefik_in_docker_keeps_its_one_dynamic_file() {
    let Some(stage) = docker::stage::Stage::new(Proxy::Traefik, PAIR) else { return };
    let fra1 = stage.at("fra1");
    fra1.write("/srv/site/own/routes.yml", "http: {middlewares: {strict: {headers: {stsSeconds: 600}}}}\n");
    fra1.run(
        "cd /srv/site; sed -i -e 's|directory=.*|filename=/etc/traefik/routes.yml|; s|./dynamic:.*|./own:/etc/traefik:ro|' \
         -e '/labels:/a\\      - traefik.http.routers.app.middlewares=strict@file' compose.yml",
    );
    compose(fra1, "up -d");
    stage.wait_for_own_page(fra1);

    let said = stage.install(fra1);
    for line in said.split_once("picored runs with").expect("it is installed").1.lines().map(str::trim) {
        let add_below = |known| format!("sed -i '\\|{known}|a\\      {line}' compose.yml");
        let command = if line.starts_with("- --") {
            add_below("command:")
        } else if line.starts_with("- ./") {
            add_below("./own:")
        } else if line.starts_with("mkdir ") {
            line.into()
        } else {
            continue;
        };
        fra1.run(&format!("cd /srv/site; {command}"));
    }
    compose(fra1, "up -d --force-recreate");
    stage.wait_for_own_page(fra1);

    let said = stage.install(fra1);
    assert!(!said.contains("compose") && fra1.try_run("test -s /srv/site/dynamic/picored.yml"), "{said}");
}

fn followed(web: Web, change: fn(&Machine, &str)) -> Option<Stage> {
    let stage = Stage::new(web)?;
    stage.start_visitor();

    let printed = stage.servers().map(|server| stage.install(server));
    for (server, said) in stage.servers().into_iter().zip(printed) {
        change(server, &said);
        stage.reload(server);
    }

    let [_, said] = stage.servers().map(|server| stage.install(server));
    assert!(said.contains("The hand-over works"), "{said}");
    for server in stage.servers() {
        let said = stage.install(server) + &server.code("picored doctor").1;
        for request in ["WARNING", "picored's line", "still needs", "install again"] {
            assert!(!said.contains(request), "{request}: {said}");
        }
    }
    stage.wait_until_protected();
    stage.assert_no_visit_failed();
    Some(stage)
}

fn change_nginx(server: &Machine, said: &str) {
    apply_diff(server, said);
    assert!(said.contains("repeat that in the server block"), "{said}");
    server.run("sed -i '/server_name/a error_page 404 /own;' /etc/nginx/nginx.conf");
}

fn change_apache(server: &Machine, said: &str) {
    let quoted = |start: &str| said.split('`').find(|text| text.starts_with(start)).expect(start);
    let (_, rest) =
        said.split_once("first in the site's <VirtualHost> for ports 80 and 443: ").expect("the line");
    server.run(&format!(
        "{}; sed -i -e '/<VirtualHost/a {}' -e '/^RemoteIPInternalProxy/a {}' /etc/apache2/sites-enabled/site.conf",
        quoted("a2enmod"),
        rest.lines().next().unwrap_or_default(),
        quoted("RemoteIPInternalProxy"),
    ));
}

fn change_traefik(server: &Machine, said: &str) {
    // A warning before the question has shown the same advice.
    let (_, said) = said.split_once("picored runs with").expect("it is installed");
    assert!(said.contains("write yes or no to /etc/picored-web/hand-over"), "{said}");
    server.run("echo yes >/etc/picored-web/hand-over");

    for line in said.lines().map(str::trim) {
        if line.starts_with("--") {
            server.run(&format!("echo '{line}' >>/etc/traefik.flags"));
        } else if line.starts_with("mkdir ") {
            server.run(line);
        } else if let Some(option) = line.strip_prefix("For yes, also set Traefik's option ") {
            let flag = option.trim_end_matches('.').replace(" to ", "=");
            server.run(&format!("echo '--{flag}' >>/etc/traefik.flags"));
        }
    }
}

/// A hunk begins with `PATH, line NUMBER:`. The last comes first, so that the numbers stay right.
fn apply_diff(server: &Machine, said: &str) {
    let lines = Vec::from_iter(said.lines());
    for (position, heading) in lines.iter().enumerate().rev() {
        let Some((path, number)) = heading.strip_suffix(':').and_then(|rest| rest.split_once(", line "))
        else {
            continue;
        };
        let text = server.run(&format!("cat {path}"));
        let mut file = Vec::from_iter(text.lines());
        let mut at = number.parse::<usize>().expect("a number") - 1;

        for line in &lines[position + 1..] {
            match line.split_at_checked(2) {
                Some(("+ ", new)) => file.insert(at, new),
                Some(("  ", kept)) => assert_eq!(file[at].trim(), kept.trim()),
                Some(("- ", old)) => {
                    assert_eq!(file.remove(at).trim(), old);
                    continue;
                }
                _ => break,
            }
            at += 1;
        }
        server.write(path, &(file.join("\n") + "\n"));
    }
}

/// Like the CA, this follows a redirect.
fn a_token_is_relayed(stage: &Stage) {
    let path = "/.well-known/acme-challenge/of-par1";
    stage.at("par1").run(&format!("printf proof >/etc/picored-acme/webroot{path}"));
    for name in ["www.example.com", "example.com"] {
        assert_eq!(stage.ask(FRA1, &format!("-L http://{name}{path}")), "proof 200", "{name}");
    }
}

/// In the order of sites.md. Traefik's relay is the one that takes only the names that it knows.
fn a_new_site_gets_its_certificates(stage: &Stage) {
    let name = "www.shop.example.com";
    stage
        .at("dns")
        .run(&format!("echo 'server 192.0.2.53\nadd {name} 60 A {FRA1}\nsend' | nsupdate -k /etc/bind.key"));
    let router =
        json!({ "rule": format!("Host(`{name}`)"), "service": "app", "tls": { "certResolver": "ca" } });

    for server in stage.servers() {
        assert_eq!(site::answers(stage.at("desk"), name), [FRA1]);
        server.write(
            "/etc/traefik/dynamic/shop.yml",
            &json!({ "http": { "routers": { "shop": router } } }).to_string(),
        );
        let visit = format!("curl -f -A picored --connect-to ::127.0.0.1: https://{name}/");
        wait_for("a certificate", || server.try_run(&visit).then_some(()));

        site::edit(server, |file| file["sites"] = json!({ "shop": name }));
        stage.install(server);
    }
    wait_for("the new site's records", || {
        (site::answers(stage.at("desk"), name) == [PAR1, FRA1]).then_some(())
    });
}

/// One request ends fra1's application, and then its web server stops.
fn visitors_outlive_the_faults(stage: &Stage) {
    let home = "https://www.example.com/";
    assert!(stage.ask(FRA1, home).starts_with("fra1 serves"));
    stage.ask(FRA1, "https://www.example.com/crash");

    let is_served_by_par1 = |address| stage.ask(address, home).starts_with(&format!("par1 serves {VISITOR}"));
    assert!(is_served_by_par1(PAR1), "the request has reached both applications");
    if [Web::Nginx, Web::Caddy].contains(&stage.web) {
        assert!(is_served_by_par1(FRA1), "these two need no mark");
    }
    wait_for("the hand-over", || is_served_by_par1(FRA1).then_some(()));

    stage.stop(stage.at("fra1"));
    wait_for("fra1 to leave DNS", || (site::dns(stage.at("desk")) == [PAR1]).then_some(()));
}

//! Follows first-cluster.md from one server with a certificate to three, and then renews.
//!
//! `make certificates` sets `RENEWALS=5`. Each server then renews that often in DNS, out of it, and while another is dead.
//! Otherwise each renews once, and only one meets the faults.

use std::time::Duration;

use serde_json::json;

use super::web::{PROGRAMS, Web};
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::site::{self, FILTER, THREE};
use crate::three_servers::commands_for_bind;

const SERVERS: [&str; 3] = ["fra1", "par1", "nyc1"];
const WARNING: &str = "certificates will fail to renew";

#[test]
fn a_site_with_certbots_nginx_plugin_moves_in_and_renews() {
    moves_in_and_renews(Web::Nginx);
}

#[test]
#[ignore = "make certificates"]
fn a_site_with_a_webroot_moves_in_and_renews() {
    moves_in_and_renews(Web::Webroot);
}

#[test]
#[ignore = "make certificates"]
fn a_site_with_apache_moves_in_and_renews() {
    moves_in_and_renews(Web::Apache);
}

#[test]
fn a_site_with_caddy_moves_in_and_renews() {
    moves_in_and_renews(Web::Caddy);
}

fn moves_in_and_renews(web: Web) {
    let Some(net) = site_on_one_server(web) else { return };
    let desk = net.at("desk");
    desk.run("python3 /srv/picored/tests/servers/certificates/visitor.py example.com www.example.com >~/visits 2>&1 &");
    wait_for_visit(desk, "203.0.113.10");

    follow_the_page(&net, web);

    for address in site::ADDRESSES {
        wait_for_visit(desk, address);
    }
    desk.run("pkill -x python3");
    assert_eq!(desk.code("grep -v ' OK$' ~/visits").1, "", "requests were lost");

    if web == Web::Caddy {
        // These renewals delete the certificate of a server that is in DNS.
        SERVERS.into_iter().for_each(|server| web.include_relay(net.at(server)));
    }
    renew_everywhere(&net, web);
    retire_par1(&net, web);
    if web == Web::Nginx {
        a_running_cluster_without_the_line_is_only_warned(&net);
    }
}

fn a_running_cluster_without_the_line_is_only_warned(net: &Net) {
    let (nyc1, line) = (net.at("nyc1"), Web::Nginx.include_line());
    nyc1.run("sed -i /picored-web/d /etc/nginx/80.site");
    nyc1.reload("nginx");

    let said = site::deploy(net.at("desk"), "");
    assert!(said.contains(WARNING) && said.contains(line), "{said}");
    let (_, said) = nyc1.code("picored doctor");
    assert!(said.contains(line), "{said}");
}

/// The other two have a copy of the site, and no certificate.
fn site_on_one_server(web: Web) -> Option<Net> {
    Net::new(&PROGRAMS)?;
    let net = site::with_bind(THREE, "@ A 203.0.113.10")?;
    net.at("dns").run("sed -i '/AAAA/d; s/198.18.0.99/203.0.113.10/' /var/lib/bind/example.com");
    site::new_dns_key(&net);
    start_pebble(&net);

    for server in SERVERS {
        web.start(net.at(server));
    }
    web.get_certificate(net.at("fra1"));
    Some(net)
}

pub fn start_pebble(net: &Net) {
    start_pebble_for(net, &SERVERS);
}

pub fn start_pebble_for(net: &Net, servers: &[&str]) {
    let desk = net.at("desk");
    let settings = json!({ "pebble": {
        "listenAddress": "198.18.0.1:14000", "managementListenAddress": "198.18.0.1:15000",
        "certificate": "site.pem", "privateKey": "site.key", "httpPort": 80, "tlsPort": 443,
        "certificateValidityPeriod": 90 * 86_400,
    } });
    desk.write("~/pebble.json", &settings.to_string());
    desk.run(
        "cd; PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0 \
         pebble -config pebble.json -dnsserver 192.0.2.53:53 >pebble.log 2>&1 &",
    );
    wait_for("Pebble", || {
        desk.try_run("curl -fsk https://198.18.0.1:15000/roots/0 >~/root.pem").then_some(())
    });

    let roots = desk.run("cat ~/ca.pem ~/root.pem");
    for server in servers.iter().map(|name| net.at(name)) {
        server.write("/etc/ssl/certs/ca-certificates.crt", &roots);
        server.run("umount /usr/bin/curl; echo 198.18.0.1 ca.example.com >>/etc/hosts");
    }
}

fn follow_the_page(net: &Net, web: Web) {
    let desk = net.at("desk");
    let [init, deploy] = commands_for_bind();
    let deploy = |options: &str| desk.code(&format!("cd /srv/picored; yes | {deploy} {options} 2>&1"));

    // "Use your site's names". There is no Internet here for the other witnesses.
    desk.run(&format!("cd /srv/picored; {}", init.replace("www.example.com", "www.example.com example.com")));
    site::edit(desk, |file| file["safety"]["witness"] = json!(["tcp://192.0.2.53:53"]));

    if web == Web::Caddy {
        let (_, said) = deploy("--dry-run");
        assert!(said.contains("write the relay") && said.contains("no certificate"), "{said}");
        net.at("fra1").run("test ! -e /etc/picored-acme");
    }

    let (code, said) = deploy("");
    let line = web.include_line().replace("picored-acme", "picored-web");
    assert!(code == 1 && said.contains("nyc1, par1: no certificate") && said.contains(&line), "{said}");
    wait_for_dns(net, &["fra1"]);

    let page = include_str!("../../../etc/docs/first-cluster.md");
    let steps =
        ["**4. Deploy,**", "**5. Set up nginx.**", "**6. Get the certificates,**", "**7. Deploy again.**"];
    assert!(steps.iter().all(|step| page.contains(step)));
    for server in SERVERS {
        web.include_hand_over(net.at(server));
    }
    for server in ["par1", "nyc1"] {
        web.get_certificate(net.at(server));
    }
    if web == Web::Nginx {
        include_in_certbots_new_block(net);
    }

    let (code, said) = deploy("");
    assert!(code == 0 && !said.contains(WARNING), "{said}");
    wait_for_dns(net, &SERVERS);
    let said = net.at("nyc1").run("picored doctor");
    assert!(said.contains("ok    renewal"), "{said}");
    // With a webroot, only port 80 has the line.
    assert!(web == Web::Webroot || said.contains("a request was handed over"), "{said}");
}

/// certbot has moved port 80 to a server block without the line. Only a request shows that.
fn include_in_certbots_new_block(net: &Net) {
    let (code, said) = net.at("desk").code("cd /srv/picored; echo n | scripts/deploy ~/picored.json");
    assert!(code == 1 && said.contains("par1: port 80 of 198.51.100.7 does not relay"), "{said}");
    assert!(said.contains("Go on although") && !said.contains("fra1: port 80"), "{said}");

    for server in ["par1", "nyc1"] {
        Web::Nginx.include_hand_over(net.at(server));
    }
}

fn renew_everywhere(net: &Net, web: Web) {
    let times: usize = std::env::var("RENEWALS").map_or(1, |times| times.parse().expect("a number"));
    let renew = |server| {
        for _ in 0..times {
            web.renew(net.at(server));
        }
        println!(
            "{web:?}: {server} renewed {times} of {times} times, with {:?} in DNS",
            site::dns(net.at("desk"))
        );
    };
    for server in SERVERS {
        renew(server);
    }

    // `edit` has sorted the nodes. So in the first two rounds, the published server asks the dead one first.
    let rounds = [["par1", "nyc1", "fra1"], ["nyc1", "fra1", "par1"], ["fra1", "par1", "nyc1"]];
    for [renewing, dead, published] in rounds.into_iter().take(times) {
        net.at(renewing).run("picored maint on --for 1h");
        wait_for_dns(net, &[dead, published]);
        renew(renewing);

        net.at(dead).run(&format!("{FILTER} iif eth0 drop"));
        wait_for_dns(net, &[published]);
        renew(renewing);

        net.at(dead).run("nft flush ruleset");
        net.at(renewing).run("picored maint off");
        wait_for_dns(net, &SERVERS);
    }
}

/// Its address may go to a stranger, who must not be asked for tokens.
fn retire_par1(net: &Net, web: Web) {
    let desk = net.at("desk");
    let ask_fra1 =
        "curl -fkL --connect-to ::203.0.113.10: example.com/.well-known/acme-challenge/picored-70617231";
    desk.run(ask_fra1);

    site::edit(desk, |file| _ = file["nodes"].as_object_mut().expect("nodes").remove("par1"));
    let said = site::deploy(desk, "");
    assert!(said.contains("test and reload") && !said.contains(WARNING), "{said}");
    wait_for("fra1 to stop asking par1", || (!desk.try_run(ask_fra1)).then_some(()));

    desk.run("cd /srv/picored; scripts/uninstall --purge root@198.51.100.7");
    web.test_configuration(net.at("par1"));
}

pub fn wait_for_visit(desk: &Machine, address: &str) {
    wait_for(&format!("a visit to {address}"), || {
        desk.try_run(&format!("grep -q {address} ~/visits")).then_some(())
    });
}

pub fn wait_for_dns(net: &Net, servers: &[&str]) {
    let hosts = THREE.lines().filter_map(|line| line.split_once(' '));
    let mut wanted: Vec<_> =
        hosts.filter(|(_, name)| servers.contains(name)).map(|(address, _)| address).collect();
    wanted.sort_unstable();

    wait_up_to(Duration::from_secs(400), &format!("DNS to have {servers:?}"), || {
        // Asking more often would cost more CPU time than the renewals.
        std::thread::sleep(Duration::from_secs(1));
        (site::dns(net.at("desk")) == wanted).then_some(())
    });
}

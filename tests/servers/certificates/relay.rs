//! Each web server's relay, with the peers of peers.py.

use std::path::Path;

use super::web::{PROGRAMS, Web};
use crate::machines::{Net, wait_for};
use crate::site::FILTER;

const PEERS: &str = "python3 -B /srv/picored/tests/servers/certificates/peers.py";

#[test]
fn nginx_asks_each_peer_once() {
    asks_each_peer_once(Web::Nginx);
}

#[test]
fn apache_asks_each_peer_once() {
    asks_each_peer_once(Web::Apache);
}

#[test]
fn caddy_asks_each_peer_once() {
    asks_each_peer_once(Web::Caddy);
}

fn asks_each_peer_once(web: Web) {
    let Some(net) = relay_with_peers(web) else { return };
    let (server, peers) = (net.at("web"), net.at("peers"));
    let get = |rest: &str| {
        peers.run(&format!(
            "curl -s -m 10 -w ' %{{http_code}}' -b a=b -H 'Host: example.com' 10.0.0.9/.well-known/acme-challenge/{rest}"
        ))
    };
    let take_requests = || peers.run("cat /requests; : >/requests");
    let listening = ["10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5", "10.0.0.6", "2001:db8::7"];
    let each_once = listening.map(|address| format!("{address} example.com 1 None\n")).concat();

    assert_eq!(get("far"), "2001:db8::7 200", "{}", server.code("tail /var/log/*/*.log").1);
    assert_eq!(take_requests(), each_once);

    // It comes after the wait for the hanging peer.
    assert_eq!(get("slow -m 20"), "2001:db8::7 200");
    take_requests();

    // Another server has named /etc as its folder. nginx leaves the request to the site, which redirects.
    let answer = get("passwd");
    assert!(answer.ends_with(if web == Web::Nginx { " 301" } else { " 404" }), "{answer}");
    assert_eq!(take_requests(), each_once, "a peer that has just failed is asked again");

    server
        .run("mkdir -p /srv/acme/.well-known/acme-challenge; cd /srv/acme/.well-known/*/; printf here >near");
    assert_eq!(get("near"), "here 200");
    assert!(get("far -H 'Picored-Relay: 1'").ends_with(" 404"));
    get("far/more");
    get("index.php");
    assert_eq!(take_requests(), "");

    if web != Web::Caddy {
        // The root of another site may belong to another customer.
        server.run("for site in own other; do mkdir -p /srv/$site/.well-known/acme-challenge; cd /srv/$site/.w*/*; printf $site >$site; done");
        assert_eq!(get("own -H 'Picored-Relay: 1'"), "own 200");
        assert!(get("other -H 'Picored-Relay: 1'").ends_with(" 404"));
    }
    if web == Web::Caddy {
        peers
            .run("curl -si -H 'Host: example.com' 10.0.0.9/page | grep 'Location: https://example.com/page'");
        server
            .run(r"cd /etc/caddy; printf 'http://example.com {\nrespond OK\n}\n' >>Caddyfile; caddy reload");
        assert_eq!(get("near"), "here 200");
    }
    if web == Web::Nginx {
        // This is certbot's rule while it renews here.
        server.run(
            "sed -i '1a rewrite ^(/.well-known/acme-challenge/.*) $1 break; add_header Renewing 1;' /etc/nginx/80.site",
        );
        server.reload("nginx");
        assert!(get("near -i").contains("Renewing"));
        assert_eq!(get("far"), "2001:db8::7 200");
        assert!(get("unknown").ends_with(" 404"));
    }
}

#[test]
fn a_web_server_that_fails_its_test_keeps_the_old_relay() {
    let Some(net) = relay_with_peers(Web::Nginx) else { return };
    let server = net.at("web");
    let said = server.run(
        r#"echo 'nonsense;' >/etc/picored-acme/nginx.conf.new
           echo '{"paths":["/etc/picored-acme/nginx.conf"],"reloads":["nginx"]}' | /srv/program __setup web-apply"#,
    );
    assert!(said.contains("nginx was not reloaded") && said.contains("nonsense"), "{said}");
    Web::Nginx.test_configuration(server);
}

fn relay_with_peers(web: Web) -> Option<Net> {
    let mut net = Net::new(&PROGRAMS)?;
    for (name, last) in [("web", 9), ("peers", 7)] {
        net.add(name, &format!("10.0.0.{last}"));
        net.at(name).run(&format!("ip address add 2001:db8::{last}/64 dev eth0 nodad"));
        net.at(name).show(Path::new(env!("CARGO_MANIFEST_DIR")), "/srv/picored");
    }

    let (server, peers) = (net.at("web"), net.at("peers"));
    peers.run(&format!(
        "for last in 1 2 3 4 5 6; do ip address add 10.0.0.$last dev eth0; done
         {FILTER} ip daddr 10.0.0.1 tcp dport 80 reject with tcp reset
         {PEERS} serve >>/requests 2>/dev/null &"
    ));
    wait_for("the peers", || server.try_run("curl -I -m 5 'http://[2001:db8::7]'").then_some(()));

    server.show(Path::new(crate::support::picored()), "/srv/program");
    server.run(&format!("{PEERS} write"));
    web.start(server);
    web.include_relay(server);
    Some(net)
}

//! Sites with several names, and servers with IPv6.

use std::time::Duration;

use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::site::{DEPLOY, THREE, deploy, edit, init, new_dns_key, with_bind};

const PATIENCE: Duration = Duration::from_secs(150);

const ZONE: &str = r#"shop A 203.0.113.10
shop AAAA 2001:db8::10
shop HTTPS 1 . alpn=h2 ipv4hint=203.0.113.10
shop MX 10 shop
shop MX 20 mail.shop
shop TXT "v=spf1 ip4:203.0." "113.10 -all"
mail.shop A 203.0.113.10
*.shop A 203.0.113.10
www.shop CNAME shop"#;

/// Each name has a certificate file, which nginx reads for each connection.
const NGINX: &str = "user root; events { } pid /run/nginx.pid; error_log /var/log/nginx/error.log;
http { log_format hosts $host$uri; access_log /var/log/hosts hosts;
    ssl_certificate /etc/nginx/$ssl_server_name.pem; ssl_certificate_key site.key;
    server { listen 443 ssl; server_name shop.example.com; return 301 https://www.$host$request_uri; }
    server { listen 443 ssl; server_name www.shop.example.com; return 200 OK; } }\n";
const BARE: &str = "shop.example.com";
const WWW: &str = "www.shop.example.com";

#[test]
fn a_site_with_a_redirect_and_a_cname_moves_in_and_each_certificate_is_watched() {
    let Some(net) = with_bind("203.0.113.10 fra1\n198.51.100.7 par1", ZONE) else { return };
    let [desk, fra1, par1] = ["desk", "fra1", "par1"].map(|name| net.at(name));
    let both = ["198.51.100.7", "203.0.113.10", "shop.example.com."];
    let nodes = "fra1=203.0.113.10,par1=198.51.100.7";
    for server in [fra1, par1] {
        certify(desk, server, WWW, WWW);
        server.write("/etc/nginx/nginx.conf", NGINX);
        restart_nginx(server);
    }
    certify(desk, fra1, BARE, BARE);
    certify(desk, par1, BARE, WWW);

    // The bare domain is tested even if only its CNAME is named.
    init(desk, WWW, nodes);
    let (code, said) = desk.code(&format!("{DEPLOY} 2>&1"));
    assert!(code == 1 && said.contains("a test failed on par1:"), "{said}");
    assert!(said.contains("not for shop.example.com"), "{said}");

    certify(desk, par1, BARE, BARE);
    assert!(deploy(desk, "--dry-run").contains("shop.example.com: would add"));
    init(desk, &format!("{BARE} {WWW} --mail root"), nodes);
    let said = deploy(desk, "");
    assert_eq!(answers(desk, WWW, "A"), both);
    for advice in [
        "also has AAAA 2001:db8::10",
        "HTTPS record of shop.example.com has 203.0.113.10",
        "points to shop.example.com, so its mail",
        "mail.shop.example.com at 203.0.113.10",
        "lists 203.0.113.10, but not 198.51.100.7",
        "*.shop.example.com points to these servers",
    ] {
        assert!(said.contains(advice), "{advice}");
    }

    assert_eq!(answers(desk, BARE, "AAAA"), ["2001:db8::10"], "the file leaves AAAA records alone");
    wait_for("the warning about that record", || {
        par1.code("picored status").1.contains("AAAA records of shop.example.com").then_some(())
    });

    // A renewal drops the bare domain.
    fra1.run(": >/var/log/hosts");
    certify(desk, par1, BARE, WWW);
    certify(desk, par1, WWW, WWW);
    wait_for_mail(par1, "shop.example.com fails");
    let (code, status) = fra1.code("picored status");
    assert!(code == 1 && status.contains("on par1, shop.example.com fails"), "{status}");
    // The test of the hand-over asks each name.
    let requests = fra1.run("grep -vF /.picored-web/test/ /var/log/hosts | sort -u");
    assert_eq!(requests.trim(), format!("{WWW}/"), "the checks remember the redirect");
    assert_eq!(answers(desk, WWW, "A"), both);

    // The fault stops no deploy, because that makes nothing worse.
    init(desk, &format!("{WWW} {BARE} --mail root"), nodes);
    assert!(deploy(desk, "").contains("come here already"));
    assert_eq!(par1.code("picored doctor").0, 1);

    edit(desk, |file| file["apps"]["web"]["untested_names"] = [BARE].into());
    deploy(desk, "");
    wait_for_mail(par1, "no domain fails");
}

#[test]
fn a_server_with_both_families_and_two_with_only_ipv6_fail_over() {
    let Some(net) = with_ipv6(&["par1", "nyc1"]) else { return };
    let desk = net.at("desk");
    init_with_ipv6(desk, "fra1=203.0.113.10+2001:db8::1,par1=2001:db8::2,nyc1=2001:db8::3");
    let said = deploy(desk, "");
    assert!(said.matches("Note:").count() == 1 && said.contains("no ACME client for HTTP-01 was found"));
    assert_eq!(answers(desk, "www.example.com", "A"), ["203.0.113.10"]);
    assert_eq!(answers(desk, "www.example.com", "AAAA").len(), 3);

    net.at("nyc1").run("ip link set eth0 down");
    wait_for_ipv6(desk, &["2001:db8::1", "2001:db8::2"]);
}

#[test]
fn the_survivor_of_a_pair_with_only_ipv6_reaches_its_witness() {
    let Some(net) = with_ipv6(&["par1", "nyc1"]) else { return };
    let desk = net.at("desk");
    init_with_ipv6(desk, "par1=2001:db8::2,nyc1=2001:db8::3");
    assert!(deploy(desk, "").contains("also has A 198.18.0.99"));
    assert_eq!(answers(desk, "www.example.com", "AAAA").len(), 2);

    net.at("nyc1").run("ip link set eth0 down");
    wait_for_ipv6(desk, &["2001:db8::2"]);
}

/// Gives each machine an IPv6 address, and takes IPv4 from some. On this closed link, BIND also stands in for the
/// public witnesses.
fn with_ipv6(without_ipv4: &[&str]) -> Option<Net> {
    let net = with_bind(THREE, "")?;
    for (name, host) in [("fra1", 1), ("par1", 2), ("nyc1", 3), ("dns", 53), ("desk", 99)] {
        net.at(name).run(&format!(
            "ip address add 2001:db8::{host}/64 dev eth0 nodad && ip -6 route add default dev eth0 &&
             echo 2001:db8::53 primary >>/etc/hosts"
        ));
    }
    for name in without_ipv4 {
        net.at(name).run("ip -4 address flush dev eth0");
    }
    for name in ["fra1", "par1", "nyc1"] {
        net.at(name).run("sed -i 's/listen 443 ssl;/& listen [::]:443 ssl;/' /etc/nginx/nginx.conf");
        restart_nginx(net.at(name));
    }

    net.at("dns").run(
        "for witness in 2606:4700:4700::1111 2620:fe::fe; do ip address add $witness dev eth0 nodad; done
         sed -i 's/listen-on-v6 { none/listen-on-v6 { any/' /etc/named.conf",
    );
    new_dns_key(&net);
    Some(net)
}

/// The name server is given by name, so that it does not become a witness.
fn init_with_ipv6(desk: &Machine, nodes: &str) {
    desk.run(&format!(
        "/srv/picored/target/static/picored-x86_64 init www.example.com --dns nsupdate --dns-server primary \
         --nodes {nodes} --output ~/picored.json"
    ));
}

fn wait_for_ipv6(desk: &Machine, expected: &[&str]) {
    wait_up_to(PATIENCE, "the failover", || {
        (answers(desk, "www.example.com", "AAAA") == expected).then_some(())
    });
}

fn restart_nginx(server: &Machine) {
    wait_for("nginx to stop", || (!server.try_run("nginx -s stop")).then_some(()));
    server.run("nginx");
}

/// Lets `server` answer visitors of `asked` with a new certificate for `name`.
fn certify(desk: &Machine, server: &Machine, asked: &str, name: &str) {
    let certificate = desk.run(&format!(
        "cd; openssl req -x509 -key site.key -days 90 -subj /CN=site -CA ca.pem -CAkey ca.key \
         -addext subjectAltName=DNS:{name} -addext basicConstraints=CA:FALSE"
    ));
    server.write("/etc/nginx/new", &certificate);
    server.run(&format!("mv /etc/nginx/new /etc/nginx/{asked}.pem"));
}

fn wait_for_mail(server: &Machine, text: &str) {
    let script = format!("timeout 150 sh -c 'until grep -q \"{text}\" /var/mail/root; do sleep 1; done'");
    let has_arrived = server.try_run(&script);
    println!("{}", server.run("cat /var/mail/root"));
    assert!(has_arrived, "no mail says {text:?}");
}

fn answers(desk: &Machine, name: &str, kind: &str) -> Vec<String> {
    crate::site::answers(desk, &format!("{name} {kind}"))
}

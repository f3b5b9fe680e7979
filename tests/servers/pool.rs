//! Follows etc/docs/pool.md. fra1 and par1 are listed, and the other servers all have the host name `vps`.

use std::time::Duration;

use serde_json::{Value, json};

use crate::bare;
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::one_file::bad_days::is_refused;
use crate::one_file::stage::{FRA1, PAIR, PAR1};
use crate::one_file::terminal::converse;
use crate::site::{self, FILTER};

const PAGE: &str = include_str!("../../etc/docs/pool.md");
const THIRD: &str = "192.0.2.5";
const FOURTH: &str = "192.0.2.6";
const FILE: &str = "~/picored-setup/picored.json";
const INSTALL: &str = "cd; chmod +x picored-x86_64; ./picored-x86_64 install --yes picored-setup";
const AGREE: [(&str, &str); 2] = [("Add it?", "y"), ("Go live?", "y")];

/// The application at port 8080 names its server in a header, and fails while /run/broken exists.
const NGINX: &str = "events { } pid /run/nginx.pid; error_log /var/log/nginx/error.log;
http {
    access_log off; ssl_certificate site.pem; ssl_certificate_key site.key; include conf.d/*.conf;
    server {
        listen 80;
        listen 443 ssl;
        server_name www.example.com;
        location / { proxy_pass http://127.0.0.1:8080; }
    }
    server {
        listen 127.0.0.1:8080;
        if (-e /run/broken) { return 444; }
        default_type text/html;
        add_header Served-By ADDRESS;
        return 200 '<html><title>The shop</title><h1>Welcome</h1></html>';
    }
}
";
const RENEWAL: &str = "cert = /etc/nginx/site.pem
[renewalparams]
authenticator = webroot
[[webroot_map]]
www.example.com = /var/acme
";

#[test]
fn a_server_joins_and_leaves_without_a_command_on_the_others() {
    let Some(net) = stage(&[("third", THIRD)]) else { return };
    let [desk, fra1, par1, third] = ["desk", "fra1", "par1", "third"].map(|name| net.at(name));
    let said = desk.run(&format!(
        "cd; cp picored-x86_64 picored; chmod +x picored; ./picored -c {FILE} check-config 2>&1"
    ));
    assert!(said.contains("picored.json: ok") && said.contains("to join the pool"), "{said}");
    for server in [fra1, par1, third] {
        server.write("/etc/letsencrypt/renewal/www.example.com.conf", RENEWAL);
    }
    start_pool(&net);
    wait_until_healthy(&[fra1, par1]);
    let workers = |server: &Machine| server.run("pgrep -f '^nginx: worker process *$'");
    let workers_before = [fra1, par1].map(workers);

    let [copy, install] = block("sh").lines().collect::<Vec<_>>()[..] else {
        panic!("pool.md must have two commands")
    };
    converse(desk, copy, &[]);
    let screen = converse(desk, install, &AGREE);
    assert_is_calm(&screen);
    assert!(screen.contains("Certificates can renew"));
    for line in block("text").lines().filter(|line| *line != "…") {
        assert!(screen.contains(line), "pool.md has: {line}");
    }
    assert_eq!(site::dns(desk), [THIRD, PAR1, FRA1]);
    wait_until_healthy(&[fra1, par1, third]);

    // Each relays the other's challenge.
    for (renewing, asked) in [(third, FRA1), (fra1, THIRD)] {
        let token = format!(".well-known/acme-challenge/for-{}", renewing.name);
        renewing
            .run(&format!("mkdir -p /var/acme/.well-known/acme-challenge; echo proof >/var/acme/{token}"));
        assert_eq!(desk.run(&format!("curl -s -H 'Host: www.example.com' {asked}/{token}")), "proof\n");
    }
    third.run("touch /run/broken");
    let taker = wait_for("a listed server to get the third's visitors", || served_by(desk, THIRD));
    assert!(taker == FRA1 || taker == PAR1, "{taker}");
    third.run("rm /run/broken");
    for server in [fra1, par1] {
        server.run("touch /run/broken");
    }
    wait_for("the third to get fra1's visitors", || served_by(desk, FRA1).filter(|server| server == THIRD));
    for server in [fra1, par1] {
        server.run("rm /run/broken");
    }

    wait_until_healthy(&[fra1, par1, third]);
    assert_eq!([fra1, par1].map(workers), workers_before, "nginx was reloaded");
    let search = format!("find /var/lib/picored-web/lists /var/lib/picored-web/senders | grep -wF {THIRD}");
    assert!(fra1.try_run(&search) && par1.try_run(&search));
    third.run("picored uninstall --leave");
    wait_for_dns(&net, &[PAR1, FRA1]);
    for server in [fra1, par1] {
        wait_for("the marks to lose the address", || (!server.try_run(&search)).then_some(()));
    }
    wait_until_healthy(&[fra1, par1]);
}

#[test]
fn while_a_listed_server_is_off_only_a_reachable_server_with_the_same_site_joins() {
    let Some(net) = stage(&[("third", THIRD), ("fourth", FOURTH)]) else { return };
    let [desk, fra1, par1, third, fourth] =
        ["desk", "fra1", "par1", "third", "fourth"].map(|name| net.at(name));
    bring_folder(&net, &[THIRD, FOURTH]);
    is_refused(third, INSTALL, "no listed server answers");
    start_pool(&net);
    is_refused(third, &format!("{INSTALL} --node par1"), "par1 is already running at");
    par1.run("ip link set eth0 down");
    wait_for_dns(&net, &[FRA1]);

    let screen = converse(third, "chmod +x picored-x86_64; ./picored-x86_64 install", &AGREE);
    assert!(screen.contains("par1 does not answer") && screen.contains("The hand-over works"));
    for misleading in ["\nWARNING", "waits for", "firewall", "broken"] {
        assert!(!screen.contains(misleading), "it says {misleading}");
    }
    wait_for_dns(&net, &[THIRD, FRA1]);

    // Only the unlisted server is in DNS, and the operator has rebuilt the folder from that one.
    fra1.run("nginx -s stop");
    wait_for_dns(&net, &[THIRD]);
    desk.run(&format!("scp {THIRD}:/etc/picored.json {FILE}"));
    bring_folder(&net, &[FOURTH, FRA1]);
    edit_site(fourth, "s/return 200 .*/return 200 '<html><title>Welcome to nginx<\\/title><\\/html>';/");
    is_refused(fourth, INSTALL, &format!("would not get the site of {THIRD}"));

    fourth.write("/etc/nginx/nginx.conf", &NGINX.replace("ADDRESS", FOURTH));
    fourth.reload("nginx");
    fourth.run(&format!("{FILTER} iif eth0 tcp dport 443 drop"));
    let (code, said) = fourth.code(INSTALL);
    assert!(code == 2 && said.contains("no other server reaches its web port"), "{said}");
    assert_eq!(site::dns(desk), [THIRD]);
    fourth.run("nft flush ruleset");
    wait_for_dns(&net, &[THIRD, FOURTH]);
    assert!(name_of(fourth).starts_with("vps-") && name_of(fourth) != name_of(third));

    fra1.run(&format!("nginx; {INSTALL}; ! grep -wF {THIRD} /etc/picored.json"));
    assert_eq!(name_of(fra1), "fra1");
}

#[test]
fn a_closed_list_becomes_a_pool_which_keeps_its_members_through_changes_and_releases() {
    let Some(net) = stage(&[("third", THIRD), ("fourth", FOURTH)]) else { return };
    let [desk, fra1, par1, third, fourth] =
        ["desk", "fra1", "par1", "third", "fourth"].map(|name| net.at(name));
    let deploy = |options: &str| {
        let (code, said) = desk.code(&format!("cd /srv/picored; scripts/deploy --yes {options} {FILE}"));
        println!("$ deploy {options}\n{said}");
        (code, said)
    };
    edit(&net, |file| {
        file["pool"] = json!(false);
        file["nodes"]["nyc1"] = json!({ "publish": [THIRD] });
        file["handlers"]["dns"]["env"]["DNS_TTL"] = json!("1");
    });
    assert_eq!(deploy("").0, 0);
    bring_folder(&net, &[FOURTH]);
    is_refused(fourth, INSTALL, "no single entry");

    edit(&net, |file| {
        file["pool"] = json!(true);
        file["nodes"].as_object_mut().expect("an object").remove("nyc1");
    });
    let (code, said) = deploy("");
    assert!(code == 0 && !said.contains("retire") && said.contains("`picored install` on nyc1"), "{said}");
    bring_folder(&net, &[THIRD]);
    third.run(INSTALL);
    assert_eq!(name_of(third), "nyc1");
    wait_until_healthy(&[fra1, par1, third]);

    // The change is applied while the unlisted member is off.
    edit(&net, |file| file["apps"]["web"]["checks"][0]["body_contains"] = json!("Welcome"));
    bring_folder(&net, &[FRA1, PAR1, THIRD]);
    third.run("ip link set eth0 down");
    wait_for_dns(&net, &[PAR1, FRA1]);
    for server in [fra1, par1] {
        server.run(&format!("{INSTALL} && ! grep nyc1 /etc/picored.json"));
    }
    third.run("ip link set eth0 up; ip route add default dev eth0");
    wait_for_dns(&net, &[THIRD, PAR1, FRA1]);
    wait_for("status to name it", || fra1.try_run("picored status | head -n 1 | grep nyc1").then_some(()));
    third.run(INSTALL);
    wait_until_healthy(&[fra1, par1, third]);

    assert_eq!(deploy("--drain 1s --run 'touch /run/released'").0, 0);
    assert!([fra1, par1, third].iter().all(|server| server.try_run("test -e /run/released")));
    assert_eq!(site::dns(desk), [THIRD, PAR1, FRA1]);

    edit(&net, |file| {
        file["apps"]["web"]["publish_max"] = json!(1);
        file["apps"]["web"]["prefer"] = json!(["fra1"]);
        file["apps"]["web"]["standby"] = json!("read-only");
        file["keys"] = json!(["AAECAwQFBgcICQoLDA0ODw=="]);
    });
    bring_folder(&net, &[FOURTH]);
    is_refused(fourth, INSTALL, "web has a primary, so only the servers in \"nodes\" can serve it");
    let (code, said) = deploy("");
    assert!(code == 1 && said.contains("would cut nyc1 off"), "{said}");
}

#[test]
fn a_server_behind_nat_and_a_cloned_one_join_under_names_of_their_own() {
    const ROUTER: &str = "192.0.2.7";
    let others = [("third", THIRD), ("clone", FOURTH), ("router", ROUTER), ("home", "10.0.0.2")];
    let Some(net) = stage(&others) else { return };
    let [desk, fra1, third, clone, router, home] =
        ["desk", "fra1", "third", "clone", "router", "home"].map(|name| net.at(name));
    router.run(&format!(
        "set -e; ip address add 10.0.0.1 dev eth0; cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/send_redirects
         nft 'add table ip n; add chain ip n in {{ type nat hook prerouting priority -100; }}
              add chain ip n out {{ type nat hook postrouting priority 100; }}
              add rule ip n in ip daddr {ROUTER} dnat to 10.0.0.2; add rule ip n out ip saddr 10.0.0.2 snat to {ROUTER}'"
    ));
    home.run("ip route replace default via 10.0.0.1 dev eth0 onlink");
    start_pool(&net);
    bring_folder(&net, &[THIRD, ROUTER]);

    is_refused(home, INSTALL, "Behind NAT, add --node NAME=ADDRESS");
    assert_is_calm(&converse(home, &format!("./picored-x86_64 install --node home={ROUTER}"), &AGREE));
    home.run(INSTALL);
    assert_eq!(name_of(home), "home");

    // A server that joins later is trusted by the unlisted members too.
    assert_is_calm(&converse(third, "chmod +x picored-x86_64; ./picored-x86_64 install", &AGREE));
    assert_eq!(site::dns(desk), [THIRD, ROUTER, PAR1, FRA1]);

    // The clone's cron starts picored before the operator logs in.
    let disk = "etc/picored* etc/cron.d etc/nginx usr/local var/lib/picored*";
    desk.run(&format!("ssh {THIRD} 'cd /; tar c {disk}' | ssh {FOURTH} tar xC /"));
    clone.reload("nginx");
    clone.run("picored run --cron");
    let name = name_of(third);
    let said = clone.run("picored install --yes");
    assert!(name_of(clone) != name && name_of(third) == name, "{said}");
    wait_for_dns(&net, &[THIRD, FOURTH, ROUTER, PAR1, FRA1]);
    wait_until_healthy(&[fra1, third, clone, home]);
}

/// Servers with the site, and a laptop with the program and the folder of a pool.
fn stage(others: &[(&str, &str)]) -> Option<Net> {
    let hosts =
        others.iter().fold(PAIR.to_owned(), |hosts, (name, address)| format!("{hosts}\n{address} {name}"));
    let net = site::with_bind(&hosts, "")?;
    for (name, address) in [("fra1", FRA1), ("par1", PAR1)].iter().chain(others) {
        let server = net.at(name);
        server.run("mkdir -p /etc/nginx/conf.d; rm -f /etc/nginx/conf.d/*");
        server.write("/etc/nginx/nginx.conf", &NGINX.replace("ADDRESS", address));
        // A reload cannot move port 8080 to another address.
        wait_for("nginx to stop", || (!server.try_run("nginx -s stop")).then_some(()));
        server.run("nginx");
    }
    for (name, _) in others {
        net.at(name).run("hostname vps; echo 127.0.1.1 vps >>/etc/hosts");
    }

    let desk = net.at("desk");
    site::init(desk, "www.example.com", &format!("fra1={FRA1},par1={PAR1}"));
    desk.show(&bare::program()?, "/srv/program");
    desk.run("cd; cat /srv/program >picored-x86_64; mkdir -m 700 picored-setup; mv picored.json dns.env picored-setup");
    desk.run(&format!("sed -i '1a {}' {FILE}", block("json").trim()));
    edit(&net, |file| {
        file["apps"]["web"]["checks"][0]["body_contains"] = json!("</html>");
        file["apps"]["web"]["hold_up"] = json!("1s");
    });
    Some(net)
}

/// Installs picored with its line on the listed servers.
fn start_pool(net: &Net) {
    bring_folder(net, &[FRA1, PAR1]);
    for name in ["fra1", "par1"] {
        let screen = converse(net.at(name), "chmod +x picored-x86_64; ./picored-x86_64 install", &AGREE);
        assert!(!screen.contains("\nWARNING"));
    }
    wait_for_dns(net, &[PAR1, FRA1]);
}

fn bring_folder(net: &Net, addresses: &[&str]) {
    for address in addresses {
        net.at("desk").run(&format!("cd; scp -r picored-x86_64 picored-setup {address}:"));
    }
}

fn edit(net: &Net, change: impl FnOnce(&mut Value)) {
    let desk = net.at("desk");
    let mut file = serde_json::from_str(&desk.run(&format!("cat {FILE}"))).expect("JSON");
    change(&mut file);
    desk.write(FILE, &format!("{file:#}"));
}

fn edit_site(server: &Machine, script: &str) {
    server.write("/tmp/edit", script);
    server.run("sed -i -f /tmp/edit /etc/nginx/nginx.conf");
    server.reload("nginx");
}

/// The screen of an install that had nothing to warn of, and leaves nothing to do.
fn assert_is_calm(screen: &str) {
    assert!(screen.contains("PICORED OK") && screen.contains("The hand-over works"));
    for alarming in ["WARNING", "FAIL", "Note:", "Next,"] {
        assert!(!screen.contains(alarming), "it says {alarming}");
    }
    let mut notes = screen.lines().filter(|line| line.starts_with("  note  "));
    // A pool without `publish_max` is told the limits of a DNS answer and of the relay.
    assert!(notes.all(|note| note.contains("the placeholder example.com") || note.contains("any number of")));
}

fn name_of(server: &Machine) -> String {
    let status: Value = serde_json::from_str(&server.code("picored status --json").1).expect("JSON");
    status["node"].as_str().expect("a name").into()
}

/// The server whose application answers a visitor at this address.
fn served_by(desk: &Machine, address: &str) -> Option<String> {
    let request =
        format!("--cacert ~/ca.pem --resolve www.example.com:443:{address} https://www.example.com/");
    let (_, answer) = desk.code(&format!("curl -si {request}"));
    answer.lines().find_map(|line| line.strip_prefix("Served-By: ")).map(String::from)
}

/// `addresses` must be sorted.
fn wait_for_dns(net: &Net, addresses: &[&str]) {
    let what = format!("DNS to have {addresses:?}");
    wait_up_to(Duration::from_mins(3), &what, || (site::dns(net.at("desk")) == addresses).then_some(()));
}

/// The status has no warning, and so no difference in the set-up either.
fn wait_until_healthy(servers: &[&Machine]) {
    for server in servers {
        let mut shown = String::new();
        wait_up_to(Duration::from_mins(3), &format!("{} to be healthy", server.name), || {
            let (code, status) = server.code("picored status");
            let summary = status.lines().next().unwrap_or_default();
            if summary != shown {
                println!("{summary}");
                shown = summary.into();
            }
            (code == 0).then_some(())
        });
    }
}

/// The first code block of pool.md in this language.
fn block(language: &str) -> &'static str {
    PAGE.split("```").find_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).expect("a block")
}

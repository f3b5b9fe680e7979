//! Servers as people rent them, and what the plan says about a site that is not ready.

use crate::machines::{Net, wait_for};
use crate::site::{ADDRESSES, DEPLOY, FILTER, THREE, dns, edit, init, with_bind};

const SERVERS: [&str; 3] = ["fra1", "par1", "nyc1"];
const ADMIN: &str = "mkdir -p /home /etc/sudoers.d; useradd -m -N -s /usr/bin/SHELL operator1
    usermod -p $(openssl passwd -6 'pass word') operator1; cp -r ~/.ssh ~operator1; chown -R operator1 ~operator1
    echo 'operator1 ALL=(ALL) RULE' >/etc/sudoers.d/operator1";

/// All three are called debian. Each has another login shell, and two have a user with sudo.
fn rented() -> Option<Net> {
    Net::new(&["sudo", "fish", "tcsh", "script"])?;
    let net = with_bind(THREE, "@ A 203.0.113.10\nshop 3600 A 203.0.113.10")?;
    for server in SERVERS.map(|name| net.at(name)) {
        server.run("hostname debian; echo 127.0.1.1 debian >>/etc/hosts");
        server.run(&format!("{FILTER} tcp dport 22 tcp flags syn counter"));
    }
    net.at("fra1")
        .run("sed -i '/^root:/s|[^:]*$|/bin/bash|' /etc/passwd; echo 'echo Hi; printf there' >~/.bashrc");
    net.at("par1").run(&ADMIN.replace("SHELL", "fish").replace("RULE", "NOPASSWD: ALL"));
    net.at("nyc1").run(&ADMIN.replace("SHELL", "tcsh").replace("RULE", "ALL"));
    net.at("par1")
        .run("sed -i 's/^/command=\"echo Log in as operator1; exit 142\" /' ~/.ssh/authorized_keys");
    net.at("nyc1").run("nft add rule inet t in iifname eth0 tcp dport 443 drop");
    Some(net)
}

/// Starts deploy on a terminal, and types a wrong password and then the right one.
fn deploy_up_to_the_question(net: &Net) -> String {
    let desk = net.at("desk");
    desk.run(
        "cd; rm -f typed said; mkfifo typed; cp .ssh/config own
        script -qec '/srv/picored/scripts/deploy -F own picored.json; echo exit $?' /dev/null <>typed >said 2>&1 &",
    );
    for (count, password) in [(1, "wrong"), (2, "pass word")] {
        wait_for("the prompt", || (said(net).matches("sudo password").count() == count).then_some(()));
        desk.run(&format!("echo '{password}' >~/typed"));
    }
    wait_for("the question", || {
        Some(said(net)).filter(|said| said.contains("Go live?") || said.contains("\nexit"))
    })
}

fn said(net: &Net) -> String {
    net.at("desk").code("cat ~/said").1
}

#[test]
fn any_login_works_over_one_connection_and_an_interruption_leaves_no_secret() {
    let Some(net) = rented() else { return };
    let (desk, site) = (net.at("desk"), "www.example.com shop.example.com");
    init(desk, site, "fra1=203.0.113.10,par1=198.51.100.7,nyc1=operator1@192.0.2.5");
    let (code, refusal) = desk.code(&DEPLOY.replace("scripts/", "setsid -w scripts/"));
    assert!(
        code == 1 && refusal.contains("Log in as operator1") && refusal.contains("no terminal"),
        "{refusal}"
    );
    init(desk, site, "fra1=203.0.113.10,par1=operator1@198.51.100.7,nyc1=operator1@192.0.2.5");
    // nyc1's firewall is meant to be closed.
    edit(desk, |file| file["apps"]["web"]["outside"] = "off".into());
    desk.run("/srv/picored/target/static/picored-x86_64 -c ~/picored.json check-config");

    let plan = deploy_up_to_the_question(&net);
    for note in ["example.com points to", "shop.example.com has a TTL of 3600 s"] {
        assert!(plan.contains(&format!("Note: {note}")) && !plan.contains("pass word"), "{plan}");
    }
    assert_eq!(plan.matches("If picored crashes on nyc1").count(), 1, "{plan}");
    let has_files = |name: &&str| net.at(name).try_run("ls -d /etc/picored* || pgrep picored");
    assert!(SERVERS.iter().all(has_files));
    desk.run("pkill -9 -x ssh; pkill -9 -x script");
    wait_for("the servers to clean up", || (!SERVERS.iter().any(has_files)).then_some(()));

    deploy_up_to_the_question(&net);
    desk.run("echo y >~/typed");
    let end = wait_for("the end", || Some(said(&net)).filter(|said| said.contains("\nexit ")));
    assert!(end.contains("\nexit 0") && dns(desk) == ADDRESSES, "{end}");
    for name in SERVERS {
        assert!(net.at(name).run("picored status").contains(&format!("{name}: 3 of 3")));
        assert!(net.at(name).run("nft list ruleset").contains("packets 3 "), "one connection for each run");
    }
    desk.run("cd; /srv/picored/scripts/install -F own root@203.0.113.10 operator1@198.51.100.7");
}

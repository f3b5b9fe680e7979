//! What needs no engine: a proxy that picored does not know, and a container beside picored's systemd unit.

use serde_json::{Value, json};

use super::PAIR;
use crate::machines::{Net, wait_for};
use crate::one_file::stage::with_certbot;
use crate::one_file::terminal::converse;
use crate::{bare, site};

/// nginx with a root of its own, and the manual's mounts.
const START_CONTAINER: &str = "set -e; mkdir -p /box/usr /box/dev /box/run /box/var/log/nginx /box/var/lib/nginx /box/etc
    cd /box; cp -d /bin /sbin /lib /lib64 .; cp /etc/passwd /etc/group etc; mv /etc/nginx etc
    for folder in /usr /dev /etc/picored-web /var/lib/picored-web; do mkdir -p $folder .$folder; mount --rbind $folder .$folder; done
    chroot . nginx";

#[test]
fn an_unknown_proxy_gets_a_warning_before_dns_changes_and_the_offer_to_refuse() {
    let Some(net) = with_certbot() else { return };
    let fra1 = net.at("fra1");
    fra1.run("sed -i 's/listen 443/listen 8443/' /etc/nginx/80.site; cp $(command -v socat) /usr/local/bin/kamal-proxy");
    fra1.reload("nginx");
    fra1.run("kamal-proxy TCP-LISTEN:443,fork,reuseaddr TCP:127.0.0.1:8443 >/dev/null 2>&1 &");
    fra1.show(&bare::program().expect("the stage has it"), "/root/picored");

    let key = net.at("desk").run("cat ~/dns.env");
    let dialogue = [
        ("Site [", ""),
        ("Text that", ""),
        ("This server", ""),
        ("The other servers", "par1=198.51.100.7"),
        ("Refuse visitors while the application is down?", "y"),
        ("Primary server", ""),
        ("DNS provider", "bind"),
        ("name server", ""),
        ("(not shown)", key.trim()),
        ("for alerts", "none"),
        ("Add it?", "n"),
        ("Go live?", "y"),
    ];
    let screen = converse(fra1, "./picored install", &dialogue);

    let plan = screen.split("Go live?").next().unwrap_or_default();
    assert!(plan.contains("WARNING: kamal-proxy serves the site") && plan.contains("DNS-01"), "{plan}");
    assert!(fra1.run("cat /etc/picored.json").contains("/etc/picored/handlers/refuse"));

    let wait_for_protection = |word: &str| {
        wait_for(word, || {
            fra1.code("picored status --json").1.contains(&format!(r#""hand_over":"{word}""#)).then_some(())
        });
    };
    wait_for_protection("broken");
    assert!(fra1.code("picored doctor").1.contains(r#""without": ["hand-over", "relay"]"#));

    let mut file: Value = serde_json::from_str(&fra1.run("cat /etc/picored.json")).expect("JSON");
    file["safety"]["without"] = json!(["hand-over", "relay"]);
    fra1.write("/etc/picored.json", &file.to_string());
    let said = fra1.run("picored install --yes 2>&1; picored doctor || true");
    assert!(!said.contains("kamal-proxy") && !said.contains("renew"), "{said}");
    wait_for_protection("off");

    // An upgrade finds a file, and no plan.
    fra1.run(r#"rm /etc/picored-web/plan.json; sed -i 's/"hand-over",//' /etc/picored.json"#);
    let said = fra1.run("picored install --yes 2>&1; picored __hand-over test /etc/picored.json");
    assert!(said.contains(r#""protection":"off""#), "{said}");
}

#[test]
#[ignore = "make systemd"]
fn under_systemd_the_daemon_reads_a_containers_configuration() {
    let Some(net) = Net::new(&["systemctl"]).and_then(|_| site::with_bind(PAIR, "")) else { return };
    let (desk, servers) = (net.at("desk"), ["fra1", "par1"].map(|name| net.at(name)));
    site::init(desk, "www.example.com", "fra1=203.0.113.10,par1=198.51.100.7");

    for server in servers {
        for file in ["picored.json", "dns.env"] {
            server.write(&format!("~/{file}"), &desk.run(&format!("cat ~/{file}")));
        }
        server.show(&bare::program().expect("the stage has it"), "/root/picored");
        server.run("pkill -x nginx");
        server.switch_to_systemd("cron");
        server.run(START_CONTAINER);
        server.run("cd; ./picored install --yes --no-cron picored.json");
        server.run(
            "sed -i 's|listen 443 ssl;|& include /etc/picored-web/nginx.conf;|' /box/etc/nginx/nginx.conf",
        );
        server.run("chroot /box nginx -s reload");
    }
    for server in [servers, servers].concat() {
        server.run("picored install --yes --no-cron");
    }

    wait_for("the daemon's own test", || {
        let status: Value = serde_json::from_str(&servers[0].code("picored status --json").1).ok()?;
        (status["apps"][0]["hand_over"] == "on").then_some(())
    });
    assert!(servers[0].run("systemctl cat picored").contains("CAP_SYS_PTRACE"));
}

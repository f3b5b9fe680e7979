//! `--publish` and `--run` on a bad day, and `--uninstall` at the end.

use serde_json::json;

use super::rolling::deployed;
use crate::machines::{Net, wait_for};
use crate::site::{ADDRESSES, DEPLOY, FILTER, deploy, dns, edit};

const SERVERS: [&str; 3] = ["fra1", "par1", "nyc1"];
const PUBLISH: &str = "--drain 1s --to /var/site --publish";

#[test]
fn a_folder_gets_past_a_dead_server_and_a_bad_release_and_the_records_outlast_picored() {
    let Some(net) = deployed("1") else { return };
    set_up(&net);
    a_bad_release_stops_at_one_server(&net);
    a_dead_server_returns_only_with_the_release(&net);
    uninstall(&net);
}

fn set_up(net: &Net) {
    let desk = net.at("desk");
    desk.write("~/site/page", "first");
    desk.write("~/site/.git/config", "private");
    desk.write("~/site/a b/.git/config", "private");
    desk.write("~/site/a b/it's same", "same");
    desk.run("chmod -R go+rX ~/site; chmod 600 ~/site/page");
    assert!(deploy(desk, &format!("{PUBLISH} ~/site")).contains("these private files: page"));
    net.at("par1").run("cd /var/site/current; su -s /bin/sh www-data -c 'cat page a*/*'");
    assert_eq!(net.at("par1").run("find /var/site -name .git"), "");

    for server in SERVERS.map(|name| net.at(name)) {
        server.run("sed -i '/8080/s|return 200 OK;|root /var/site/current; try_files /page =500;|' /etc/nginx/nginx.conf");
        server.run("sed -i '/8080/s|location|location /files/ { alias /var/site/current/; } &|' /etc/nginx/nginx.conf");
        // Only this user can read the private page.
        server.run("sed -i '1i user www-data;' /etc/nginx/nginx.conf");
        server.reload("nginx");
    }
    desk.write("~/site/page", "second");
    let (code, said) = desk.code(&format!("{DEPLOY} {PUBLISH} ~/site"));
    assert!(code == 1 && said.contains(r#""version": "/var/site/current/.version""#), "{said}");

    edit(desk, |file| file["apps"]["web"]["version"] = json!("/var/site/current/.version"));
    deploy(desk, "");
    assert!(deploy(desk, "--dry-run --publish ~/site --to /var/stie").contains("write --to /var/site"));
}

fn a_bad_release_stops_at_one_server(net: &Net) {
    let desk = net.at("desk");
    for (spoil, why) in [
        ("chmod 600 ~/site/page; echo key >~/site/.env", "download private files: .env, page"),
        ("rm ~/site/.env; chmod 644 ~/site/page; : >~/site/page", "an empty page at the home page"),
        ("rm ~/site/page", "http 500"),
    ] {
        desk.run(spoil);
        let (code, said) = desk.code(&format!("{DEPLOY} {PUBLISH} ~/site 2>&1"));
        assert!(code == 1 && said.contains(why) && said.contains("Not touched: nyc1, par1"), "{said}");
        assert!(pages(net) == ["first"; 3] && dns(desk) == ADDRESSES, "{said}");
    }

    let earlier = net.at("fra1").run("ls /var/site/releases");
    let (code, said) = desk.code(&format!("{DEPLOY} {PUBLISH} 0123456789ab 2>&1"));
    assert!(code == 1 && said.contains(earlier.trim()), "{said}");
    assert!(net.at("fra1").code("picored doctor").1.contains(&format!("release {earlier}")));
}

fn a_dead_server_returns_only_with_the_release(net: &Net) {
    let [desk, nyc1, par1] = ["desk", "nyc1", "par1"].map(|name| net.at(name));
    nyc1.run(&format!("{FILTER} iif eth0 drop"));
    wait_for("nyc1 to leave DNS", || (dns(desk) == ADDRESSES[1..]).then_some(()));
    desk.write("~/site/page", "second");
    desk.run("chmod 644 ~/site/page");
    deploy(desk, &format!("--skip nyc1 {PUBLISH} ~/site --run 'cp page /run/seen'"));
    assert_eq!(par1.run("cat /run/seen"), "second");

    nyc1.run("nft flush ruleset");
    wait_for("its old copy to show", || {
        nyc1.code("picored status --json").1.contains("\"copy\":\"out\"").then_some(())
    });
    assert_eq!(dns(desk), ADDRESSES[1..]);

    assert!(deploy(desk, &format!("{PUBLISH} ~/site")).contains("Done on nyc1."));
    wait_for("nyc1 to return", || (dns(desk) == ADDRESSES).then_some(()));
    assert_eq!(pages(net), ["second"; 3]);
}

fn uninstall(net: &Net) {
    let desk = net.at("desk");
    net.at("nyc1").run("picored maint on");
    let said = deploy(desk, "--uninstall --purge");
    assert!(said.contains("nyc1 stays out of DNS"), "{said}");

    for server in SERVERS.map(|name| net.at(name)) {
        let left = "pgrep -x picored; ls -d /etc/picored /etc/picored.json /etc/cron.d/picored /usr/local/bin/picored";
        assert_eq!(server.run(&format!("{{ {left}; }} 2>/dev/null; true")), "", "{}", server.name);
    }
    assert_eq!(dns(desk), ADDRESSES[1..]);
    let plan = deploy(desk, "--skip nyc1 --dry-run");
    assert!(plan.contains("nyc1: remove from DNS") && !plan.contains("would add"), "{plan}");
    deploy(desk, "--uninstall");

    // Without `--purge`, the file stays.
    for server in SERVERS.map(|name| net.at(name)) {
        server.write("/etc/picored.json", &desk.run("cat ~/picored.json"));
    }
    desk.write("~/site/page", "third");
    deploy(desk, &format!("{PUBLISH} ~/site"));
    assert_eq!(pages(net), ["third"; 3]);
}

fn pages(net: &Net) -> [String; 3] {
    SERVERS.map(|name| net.at(name).run("cat /var/site/current/page 2>/dev/null; true"))
}

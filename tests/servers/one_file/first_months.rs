//! The ordinary changes of a cluster's first months, with `picored install` alone.

use serde_json::json;

use super::bad_days::{INSTALL, is_refused, pair};
use super::stage::SERVERS;
use super::terminal::converse;
use crate::certificates::moving::wait_for_dns;
use crate::machines::{Machine, wait_for};
use crate::site;

#[test]
fn a_new_server_with_another_site_stays_out_unless_the_operator_overrules() {
    let Some(net) = pair() else { return };
    let [fra1, par1] = SERVERS.map(|name| net.at(name));
    serve(fra1, "<title>The bakery</title>Bread");
    serve(par1, "<title>Welcome to nginx!</title>It works");

    fra1.run(INSTALL);
    is_refused(
        par1,
        INSTALL,
        r#""Welcome to nginx!" at the home page of web, instead of the page "The bakery""#,
    );
    par1.run(&format!("{INSTALL} --any-page"));
    wait_for_dns(&net, &SERVERS);

    // A published server's page holds up no change.
    par1.run(INSTALL);
}

#[test]
fn a_forgotten_server_shows_and_an_old_folder_undoes_nothing() {
    let Some(net) = pair() else { return };
    let [desk, fra1, par1] = ["desk", "fra1", "par1"].map(|name| net.at(name));
    let from_folder = "cd; ./picored install --yes picored-setup";
    for server in [fra1, par1] {
        server.run(&format!("cd; mkdir picored-setup; mv picored.json dns.env picored-setup; {from_folder}"));
    }

    fra1.run(r#"sed -i 's|"address": "{addr}"|&, "rise": 3|' /etc/picored.json"#);
    let said = fra1.run("cd; picored install --yes");
    assert!(said.contains("install the same file on par1"), "{said}");
    for server in [fra1, par1] {
        wait_for("a warning", || server.code("picored status").1.contains("(checks)").then_some(()));
    }

    // The printed commands bring par1 up to date.
    let commands =
        said.lines().map(str::trim).filter(|line| line.starts_with("scp ") || line.starts_with("ssh "));
    let screen =
        converse(desk, &Vec::from_iter(commands).join(" && "), &[("Add it?", "n"), ("Go live?", "y")]);
    assert!(screen.contains("add apps.web.checks[0].rise: 3") && screen.contains("PICORED OK"));
    assert!(!screen.contains("install the same") && !screen.contains("scp "), "fra1 is done");

    is_refused(fra1, from_folder, "It would remove apps.web.checks[0].rise");
    let said = fra1.run(&format!("{from_folder} --go-back && ! grep rise /etc/picored.json"));
    assert!(said.contains("picored install --go-back picored-setup"), "{said}");
    par1.run(&format!("{from_folder} --go-back"));

    // No tag shows this edit. The folder for the other server has an edit of its own by now.
    fra1.run(r#"cd; sed -i '1s/{/{"forget_after":"99h",/' picored-current/picored.json"#);
    let said =
        fra1.run(r#"cd; sed -i '1s/{/{"forget_after":"48h",/' /etc/picored.json; picored install --yes"#);
    assert!(said.contains("install the same change on par1") && said.contains("never installed"), "{said}");
    fra1.run("cd; grep 99h picored-current/picored.json && rm -r picored-current && picored install --yes --go-back picored-setup");

    // No tag shows a secret, so the other server is named in any case.
    fra1.run("cd ~/picored-setup; mkdir par1; cp dns.env par1");
    let said = fra1.run(&format!("echo A=1 >>~/picored-setup/dns.env; {from_folder}"));
    assert!(said.contains("install the same change on par1"), "{said}");
    fra1.run("echo B=2 >>/etc/picored/dns.env; echo mine >~/picored-setup/shop.env");
    is_refused(fra1, from_folder, "put an earlier secret back into /etc/picored/dns.env");

    for server in [fra1, par1] {
        server.run("cd /; picored uninstall --yes --purge");
        assert_eq!(server.code("grep -rl DNS_TSIG= ~/picored-*/").1.matches("dns.env").count(), 0);
    }
    assert_eq!(fra1.run("ls ~/picored-setup").trim(), "shop.env");
}

#[test]
fn a_running_server_that_has_left_the_file_leaves_dns() {
    let Some(net) = pair() else { return };
    let [fra1, par1] = SERVERS.map(|name| net.at(name));
    fra1.run(INSTALL);
    par1.run(INSTALL);
    wait_for_dns(&net, &SERVERS);

    site::edit(fra1, |file| file["nodes"] = json!({ "fra1": file["nodes"]["fra1"] }));
    let said = fra1.run(INSTALL);
    assert!(said.contains("retire par1 from DNS"), "{said}");
    wait_for_dns(&net, &["fra1"]);
}

#[test]
fn a_line_that_nginx_refuses_is_taken_out_again_and_yes_adds_none() {
    let Some(net) = pair() else { return };
    let server = net.at("fra1");
    let files = || server.run("cat /etc/nginx/nginx.conf; ls -A /etc/nginx");
    server
        .run("sed -i 's|server_name www.example.com;|& location = /.picored-web { }|' /etc/nginx/nginx.conf");
    let before = files();

    let said = server.run(INSTALL);
    assert!(said.contains("/etc/nginx/nginx.conf, line 5:"), "{said}");
    assert_eq!(files(), before);

    let screen = converse(server, "picored install; [ $? = 2 ]", &[("Add it?", "y"), ("Go live?", "y")]);
    assert!(
        screen.contains("the line was taken out of nginx again") && screen.contains("duplicate location")
    );
    assert_eq!(files(), before);

    server.run("sed -i 's|access_log off;|& error_page 404 /missing.html;|' /etc/nginx/nginx.conf");
    assert!(converse(server, "picored install", &[("Go live?", "y")]).contains("would hide the error_page"));
}

#[test]
fn a_daemon_in_the_foreground_gets_no_change_unless_the_operator_vouches_for_its_supervisor() {
    let Some(net) = pair() else { return };
    let server = net.at("fra1");
    server.run(&format!("{INSTALL} && rm /etc/cron.d/picored && picored stop"));
    server.run("setsid picored run >/dev/null 2>&1 &");
    wait_for("picored", || server.try_run("picored members").then_some(()));

    is_refused(server, INSTALL, "runs in the foreground");
    server.run(&format!("{INSTALL} --no-cron && test ! -e /etc/cron.d/picored"));
}

fn serve(server: &Machine, page: &str) {
    server.run(&format!(r#"sed -i 's|200 OK|200 "{page}"|' /etc/nginx/nginx.conf"#));
    server.reload("nginx");
}

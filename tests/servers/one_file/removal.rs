//! `picored uninstall` undoes what `install` did, and says what it cannot undo.

use std::time::Duration;

use serde_json::json;

use super::bad_days::{INSTALL, pair};
use super::stage::SERVERS;
use super::terminal::converse;
use crate::certificates::moving::wait_for_dns;
use crate::machines::{Machine, wait_for, wait_up_to};
use crate::site;

const MAIN_FILE: &str = "events { } pid /run/nginx.pid; error_log /var/log/nginx/error.log;
http { access_log off; ssl_certificate site.pem; ssl_certificate_key site.key; include conf.d/*.conf; include enabled/*;
    server {listen 80; server_name www.example.com; return 301 https://www.example.com$request_uri; } }";
const SITE_FILE: &str = "server { # the café\r\n\r\n\tlisten 443 ssl;\r\n\tserver_name www.example.com;\r\n\
    \tinclude rules;\r\n\tlocation / { return 200 OK; }\r\n}\r\n";
const TAKE_OUT: [(&str, &str); 2] = [("Take it out?", "y"), ("Remove picored", "y")];
const DROP_INS: &str = "/etc/systemd/system/picored.service.d";

#[test]
fn install_and_uninstall_leave_the_files_of_nginx_as_they_were() {
    let Some(net) = pair() else { return };
    let [fra1, par1] = SERVERS.map(|name| net.at(name));
    let before = [fra1, par1].map(install_with_line);
    wait_for_dns(&net, &SERVERS);

    // Without a terminal, the line stays.
    par1.run(&format!("mkdir -p {DROP_INS}; cd {DROP_INS}; touch refuse.conf hand-over.conf override.conf"));
    let with_line = web_files(par1);
    let said = par1.run("cd /; picored uninstall");
    assert!(said.contains("fra1, par1 stay in DNS"), "{said}");
    assert!(said.contains("stays in /etc/nginx/enabled/site, /etc/nginx/nginx.conf."), "{said}");
    assert_eq!(web_files(par1), with_line);
    assert_eq!(par1.run(&format!("ls {DROP_INS}; rm -r {DROP_INS}")), "override.conf\n");

    let screen = converse(par1, "cd /; ~/picored uninstall --purge", &TAKE_OUT);
    assert!(screen.contains("you can delete them: /etc/picored-web /etc/picored-acme\n"));
    // The manual asks for this in a location that has error pages of its own.
    fra1.run("echo 'error_page 502 = @picored;' >>/etc/nginx/rules");
    let screen = converse(fra1, "picored uninstall --purge", &TAKE_OUT);
    assert!(!screen.contains("WARNING"));

    for (server, before) in [fra1, par1].into_iter().zip(before) {
        server.run("rm -r /etc/picored-web /etc/picored-acme && nginx -t");
        assert_eq!(web_files(server), before);
        assert_eq!(
            server.run("find /etc /var/lib /var/log ~/ -maxdepth 1 -name 'picored*' ! -path ~/picored"),
            ""
        );
    }
}

#[test]
fn the_line_stays_if_nginx_needs_it_or_the_disk_is_full() {
    let Some(net) = pair() else { return };
    let server = net.at("fra1");
    install_with_line(server);
    let stays = |command: &str, cause: &str| {
        let before = web_files(server);
        let screen = converse(server, command, &TAKE_OUT);
        assert!(screen.contains(cause) && screen.contains("picored's line stays in"));
        assert_eq!(web_files(server), before);
    };

    // The site works only with the line. Removing picored's own files makes room for the attempt.
    server.write(
        "/etc/nginx/rules",
        "set $picored_facts $picored_facts; if ($picored_facts = '') { return 500; }",
    );
    server.reload("nginx");
    fill_disk(server, "/etc/picored");
    stays("picored uninstall", "http 500 at the home page");
    server.run("test ! -e /usr/local/bin/picored && test ! -e /etc/cron.d/picored");
    let visit = "printf 'GET / HTTP/1.0\\r\\nHost: www.example.com\\r\\n\\r\\n' | openssl s_client -quiet 127.0.0.1:443";
    wait_for("the page", || server.try_run(&format!("{visit} | grep '200 OK'")).then_some(()));

    server.write("/etc/nginx/rules", "set $mine $picored_facts;");
    stays("./picored uninstall", "unknown \"picored_facts\" variable");

    server.write("/etc/nginx/rules", "");
    fill_disk(server, "/etc/nginx");
    stays("./picored uninstall", "No space left");
}

#[test]
fn the_only_working_server_does_not_leave_and_the_site_is_not_called_down() {
    let Some(net) = pair() else { return };
    let [fra1, par1] = SERVERS.map(|name| net.at(name));
    let mail =
        json!({ "run": ["/etc/picored/handlers/mail", "ops@example.com"], "mode": "event", "group": "1s" });
    for server in [fra1, par1] {
        site::edit(server, |file| file["handlers"]["mail"] = mail.clone());
        server.run(INSTALL);
    }
    wait_for_dns(&net, &SERVERS);
    par1.run("nginx -s stop");
    wait_for_dns(&net, &["fra1"]);

    let said = fra1.run("picored uninstall --leave && test ! -e /usr/local/bin/picored");
    assert!(said.contains("fra1 is the only working server of web, so it stays in DNS"), "{said}");
    wait_up_to(Duration::from_mins(3), "an alert about the stopped picored", || {
        par1.try_run("grep 'unable to make changes' /var/mail/root").then_some(())
    });

    for server in [fra1, par1] {
        let mails = server.code("cat /var/mail/root").1;
        assert!(!mails.contains("SITE DOWN"), "{mails}");
    }
    par1.run(r#"picored status --json | grep '"site":"degraded"'"#);
    wait_for_dns(&net, &["fra1"]);

    // The operator does what the note says.
    par1.run("nginx");
    site::edit(par1, |file| file["nodes"] = json!({ "par1": file["nodes"]["par1"] }));
    par1.run(INSTALL);
    wait_for_dns(&net, &["par1"]);
}

/// Gives nginx a one-line block, and a linked file with Windows' line endings. Returns its files before the install.
fn install_with_line(server: &Machine) -> String {
    server.write("/etc/nginx/nginx.conf", MAIN_FILE);
    server.write("/etc/nginx/site", SITE_FILE);
    server.run("cd /etc/nginx; mkdir -p conf.d enabled; ln -s ../site enabled; : >rules; chmod 640 site");
    server.reload("nginx");
    let before = web_files(server);

    server.run("cd; mkdir picored-setup; mv picored.json dns.env picored-setup");
    converse(server, "./picored install", &[("Add it?", "y"), ("Go live?", "y")]);
    server.run(
        "cd /etc/nginx; grep picored-web nginx.conf && grep picored-web site && test -e conf.d/picored.conf",
    );
    before
}

fn web_files(server: &Machine) -> String {
    server.run("find /etc/nginx -printf '%p %y %m %u\\n' -type f -exec cksum {} + | sort")
}

/// Moves the folder to a disk of its own that has no room left.
fn fill_disk(server: &Machine, folder: &str) {
    server.run(&format!(
        "set -e; cp -a {folder} /tmp/moved; mount -t tmpfs -o size=4m,mode=755 small {folder}; cp -a /tmp/moved/. {folder}
         rm -r /tmp/moved; ! cat /dev/zero >{folder}/filler"
    ));
}

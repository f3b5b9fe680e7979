//! The scripts from the manual of version 0.8 keep working: the copy, a promotion, the old primary's return, and the way back.

use std::time::Duration;

use serde_json::json;

use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::recipes::code_blocks;
use crate::site::{DEPLOY, deploy, dns, edit, init, with_bind};

const FRA1: &str = "203.0.113.10";
const PAR1: &str = "198.51.100.7";
const PAIR: &str = "203.0.113.10 fra1\n198.51.100.7 par1";
const STOP_PICORED: &str = "pkill -x cron; pkill -9 -x picored";

#[test]
fn sqlite_loses_no_write_in_a_promotion_and_on_the_way_back() {
    let Some(net) = pair("VACUUM INTO") else { return };
    let [desk, fra1, par1] = ["desk", "fra1", "par1"].map(|name| net.at(name));

    write(desk, FRA1, 1);
    write(desk, PAR1, 2);
    fra1.run("echo one >/srv/data/uploads/copied");
    copy_on_both(&net);
    assert_eq!(entries(par1, "/srv/data/site.db"), "1 2");
    assert_eq!(par1.run("cat /srv/data/uploads/copied"), "one\n");

    write(desk, FRA1, 3);
    fra1.run(&format!("echo late >/srv/data/uploads/late; {STOP_PICORED}; pkill -x nginx"));
    wait_for_dns(desk, PAR1);
    assert_eq!(post(desk, PAR1, 0), "503");
    assert!(!par1.try_run(&copy_job(FRA1)), "fra1 cannot say that it is the primary");
    promote(desk, "par1", "--skip fra1");
    write(desk, PAR1, 4);

    fra1.run("nginx");
    assert!(!fra1.try_run(&copy_job(PAR1)), "it does not know its role yet");
    fra1.run("picored run --cron; cron");
    wait_for("fra1 to stand by", || (fra1.code("picored holds --writes web").0 == 1).then_some(()));
    wait_for("its proof", || {
        fra1.code("picored doctor").1.contains("has refused a test write").then_some(())
    });
    write(desk, FRA1, 5);
    copy_on_both(&net);
    assert_eq!([fra1, par1].map(|server| entries(server, "/srv/data/site.db")), ["1 2 4 5"; 2]);
    assert_eq!(entries(fra1, "/var/lib/copy-site/saved-*/database"), "1 2 3");
    assert_eq!(fra1.run("cat /var/lib/copy-site/saved-*/uploads/late"), "late\n");
    assert_eq!(dns(desk), [PAR1]);

    deploy(desk, "");
    write(desk, PAR1, 6);
    edit(desk, |file| file["apps"]["web"]["prefer"] = json!(["fra1"]));
    let (code, said) = desk.code(&format!("{DEPLOY} 2>&1"));
    assert!(code == 1 && said.contains("lacks the latest writes to par1"), "{said}");
    par1.run("picored maint on");
    assert_eq!([FRA1, PAR1].map(|address| post(desk, address, 0)), ["503"; 2]);
    fra1.run(&copy_job(PAR1));
    promote(desk, "fra1", "");
    par1.run("picored maint off");
    write(desk, PAR1, 7);
    copy_on_both(&net);
    assert_eq!([fra1, par1].map(|server| entries(server, "/srv/data/site.db")), ["1 2 4 5 6 7"; 2]);
}

#[test]
fn mariadb_is_copied_whole_or_not_at_all() {
    let Some(net) = Net::new(&["mariadbd", "mariadb-dump"]).and_then(|_| pair("mariadb-dump")) else {
        return;
    };
    let [fra1, par1] = ["fra1", "par1"].map(|name| net.at(name));
    for server in [fra1, par1] {
        server.run(
            "options='--no-defaults --user=root --datadir=/var/db --innodb-log-file-size=8M'; mkdir -p /run/mysqld
             mariadb-install-db $options; setsid mariadbd $options >/dev/null 2>&1 &",
        );
        wait_for("MariaDB", || server.try_run("mariadb -e 'CREATE DATABASE site'").then_some(()));
    }

    fra1.run(
        "mariadb site -e 'CREATE TABLE users (id INT PRIMARY KEY); INSERT INTO users SELECT seq FROM seq_1_to_2000;
         CREATE TABLE `order` (user INT, CONSTRAINT buyer FOREIGN KEY (user) REFERENCES users (id))'",
    );
    let orders = || par1.run("mariadb site -Ne 'SELECT count(*) FROM `order` JOIN users ON id = user'");
    for count in 1..=3 {
        fra1.run("mariadb site -e 'INSERT INTO `order` VALUES (1)'");
        copy_on_both(&net);
        assert_eq!(orders(), format!("{count}\n"));
    }

    par1.run("cd /srv/data/uploads; touch $(seq 30)");
    assert!(par1.code(&copy_job(FRA1)).1.contains("has shrunk"));
    par1.run("cd /srv/data/uploads; rm $(seq 30)");

    fra1.run("mariadb -e 'CREATE OR REPLACE DATABASE site'");
    assert!(par1.code(&copy_job(FRA1)).1.contains("has shrunk"));
    fra1.run("pkill -9 mariadbd");
    assert!(!par1.try_run(&copy_job(FRA1)));
    assert_eq!(orders(), "3\n");
}

/// `site_db` is a part of that script.
fn pair(site_db: &str) -> Option<Net> {
    Net::new(&["sqlite3", "rsync", "curl"])?;
    let net = with_bind(PAIR, "")?;
    let (desk, servers) = (net.at("desk"), ["fra1", "par1"].map(|name| net.at(name)));

    let key = desk.run("cd ~/.ssh; tar c . | base64");
    for server in servers {
        server.write("/usr/local/sbin/copy-site", script_with("on_standby"));
        server.write("/usr/local/sbin/site-db", script_with(site_db));
        server.write("/guest_book.py", include_str!("../../bench/guest_book.py"));
        server.run(&format!(
            "echo '{key}' | base64 -d | tar xC ~/.ssh; chmod 755 /usr/local/sbin/*; mkdir -p /srv/data/uploads
             setsid python3 /guest_book.py /srv/data/site.db 3000 >/dev/null 2>&1 &
             sed -i '/443/s|return 200 OK|proxy_pass http://127.0.0.1:3000|' /etc/nginx/nginx.conf
             until ss -Hltn | grep -q :3000; do sleep 0.1; done"
        ));
        server.reload("nginx");
    }

    init(desk, "www.example.com --primary fra1", &format!("fra1={FRA1},par1={PAR1}"));
    assert!(deploy(desk, "").contains("WARNING: the standby par1 may accept writes"));
    assert!(!servers[1].try_run("picored doctor"));
    wait_for("the warning", || {
        servers[0].code("picored status").1.contains("par1 may accept writes").then_some(())
    });

    for server in servers {
        server.run("sed -i 's|listen 443|include /etc/picored-web/nginx.conf; &|' /etc/nginx/nginx.conf");
        server.reload("nginx");
    }
    assert!(deploy(desk, "").contains("The standby par1 refuses writes."));
    Some(net)
}

fn script_with(part: &str) -> &'static str {
    code_blocks(include_str!("pasted.md")).find(|block| block.contains(part)).expect("the page has it")
}

fn copy_job(other: &str) -> String {
    script_with("flock").replace("* * * * * root ", "").replace(FRA1, other)
}

fn copy_on_both(net: &Net) {
    net.at("fra1").run(&copy_job(PAR1));
    net.at("par1").run(&copy_job(FRA1));
}

fn promote(desk: &Machine, server: &str, options: &str) {
    edit(desk, |file| file["apps"]["web"]["prefer"] = json!([server]));
    deploy(desk, options);
}

fn post(desk: &Machine, address: &str, number: u32) -> String {
    desk.code(&format!("curl -sk -o /dev/null -w '%{{http_code}}' -d {number} --connect-to ::{address}: https://www.example.com/")).1
}

fn write(desk: &Machine, address: &str, number: u32) {
    wait_for(&format!("write {number}"), || (post(desk, address, number) == "200").then_some(()));
}

fn entries(server: &Machine, database: &str) -> String {
    server.run(&format!("sqlite3 {database} 'SELECT * FROM entries' | xargs")).trim().into()
}

fn wait_for_dns(desk: &Machine, address: &str) {
    wait_up_to(Duration::from_secs(120), address, || (dns(desk) == [address]).then_some(()));
}

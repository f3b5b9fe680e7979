//! picored itself notices when a standby's data differs from the primary's, and keeps what the standby has written.

use serde_json::json;

use super::stage::{AS_SITE_USER, App, FRA1, PAR1, SAVES, Stage};
use crate::machines::wait_for;
use crate::site;

#[test]
fn mariadb_names_a_table_that_the_dump_has_spoilt() {
    spoil_the_dump(App::MariaDb, "mariadb");
}

#[test]
fn postgresql_names_a_table_that_the_dump_has_spoilt() {
    spoil_the_dump(App::PostgreSql, "pg_dump");
}

/// Both servers get the same fault, so it would cancel out if their dumps were compared.
fn spoil_the_dump(app: App, dumper: &str) {
    let Some(stage) = Stage::pair(app) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    app.sql(fra1, "CREATE TABLE colours (name VARCHAR(9)); CREATE TABLE users (name VARCHAR(9) PRIMARY KEY); INSERT INTO users VALUES ('ann');");
    stage.copy("par1");
    for server in [fra1, par1] {
        let filter = format!(
            "#!/bin/bash\nset -o pipefail\n/usr/bin/{dumper} \"$@\" | sed -u 's/green/grey/; s/bob/ann/'\n"
        );
        server.write(&format!("/usr/local/bin/{dumper}"), &filter);
        server.run(&format!("chmod 755 /usr/local/bin/{dumper}"));
    }

    // One table is loaded with another value, and the database refuses the rows of the other.
    app.sql(fra1, "INSERT INTO colours VALUES ('green'); INSERT INTO users VALUES ('bob');");
    let entries = stage.write(FRA1, 2);
    let (code, said) = par1.code("picored copy");
    assert!(code == 1 && said.contains("colours") && said.contains("users"), "{said}");
    assert_eq!((stage.stored("par1"), app.sql(par1, "SELECT name FROM users;")), (entries, "ann\n".into()));
    let status = par1.code("picored status").1;
    assert!(status.contains("differs from the primary's in"), "{status}");
    stage.wait_for_mail("differs from the primary's in");
    let (code, said) = par1.code("picored promote web");
    assert!(code == 1 && said.contains("colours") && said.contains("--force"), "{said}");

    fra1.run(&format!("rm /usr/local/bin/{dumper}"));
    par1.run(&format!("rm /usr/local/bin/{dumper}"));
    stage.copy("par1");
    assert_eq!(app.sql(par1, "SELECT name FROM colours;"), "green\n");
    stage.wait_until_well("par1");
}

#[test]
fn tables_without_transactions_arrive_as_they_were_at_one_moment() {
    let Some(stage) = Stage::pair(App::MariaDb) else { return };
    let (app, [fra1, par1]) = (stage.app, ["fra1", "par1"].map(|name| stage.at(name)));
    app.sql(
        fra1,
        "CREATE TABLE a (n INT) ENGINE MyISAM; CREATE TABLE b (n INT) ENGINE InnoDB; CREATE TABLE c (n INT) ENGINE Aria;",
    );
    fra1.run("(yes 'INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); INSERT INTO c VALUES (1); DO SLEEP(0.001);' | mariadb site) >/dev/null 2>&1 &");

    for _ in 0..5 {
        stage.copy("par1");
        let gaps = "SELECT a - b IN (0, 1) AND b - c IN (0, 1) AND a - c IN (0, 1)
            FROM (SELECT COUNT(*) a FROM a) a, (SELECT COUNT(*) b FROM b) b, (SELECT COUNT(*) c FROM c) c;";
        assert_eq!(app.sql(par1, gaps), "1\n");
    }
    assert_ne!(app.sql(par1, "SELECT COUNT(*) FROM c;"), "0\n");
}

#[test]
fn a_folder_is_compared_after_rsync_and_its_databases_are_found() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let shop = |statements: &str| {
        format!("{AS_SITE_USER} sqlite3 -init /dev/null '/srv/data/uploads/shop [1].data' '{statements}'")
    };
    fra1.run(&shop("PRAGMA journal_mode = WAL; CREATE TABLE orders (id); INSERT INTO orders VALUES (1)"));
    fra1.run("cd /srv/data; { printf 'SQLite format 3\\0'; head -c 4080 /dev/urandom; } >damaged.db");
    assert!(stage.copy("par1").contains("sqlite:/srv/data/uploads/shop [1].data"));
    assert_eq!(par1.run(&shop("SELECT id FROM orders")), "1\n");
    assert_eq!(par1.run("md5sum /srv/data/damaged.db"), fra1.run("md5sum /srv/data/damaged.db"));

    fra1.run("cd /srv/data; truncate -s 900M disk; head -c 9000000 /dev/urandom >one; ln one two");
    stage.copy("par1");
    assert_eq!(
        par1.run("cd /srv/data; du -cm disk one two | tail -n 1; stat -c %s disk"),
        "9\ttotal\n943718400\n"
    );

    par1.write("/usr/local/bin/rsync", "#!/bin/sh\nexec /usr/bin/rsync --exclude=missed \"$@\"\n");
    par1.run("chmod 755 /usr/local/bin/rsync");
    fra1.run("cd /srv/data; echo a >missed; echo b >other; rm uploads/shop*");
    let (code, said) = par1.code("picored copy");
    assert!(code == 1 && said.contains("/srv/data differs from the primary's in ./missed"), "{said}");
    assert_eq!(par1.run("cat /srv/data/other; ls /srv/data/uploads"), "b\n");

    stage.power_off("fra1");
    stage.fail_over_to(PAR1);
    let (code, said) = par1.code("picored promote web");
    assert!(code == 1 && said.contains("./missed") && said.contains("--force"), "{said}");
}

#[test]
fn sqlite_keeps_what_a_serving_standby_has_written() {
    write_while_serving(App::Sqlite);
}

#[test]
fn mariadb_keeps_what_a_serving_standby_has_written() {
    write_while_serving(App::MariaDb);
}

#[test]
fn postgresql_keeps_what_a_serving_standby_has_written() {
    write_while_serving(App::PostgreSql);
}

fn write_while_serving(app: App) {
    let Some(stage) = Stage::pair(app) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    site::edit(stage.at("desk"), |file| {
        let entries = file["apps"]["web"]["copy"].as_array_mut().expect("a list");
        entries.extend([json!("except:/srv/data/sessions"), json!("except:session*")]);
    });
    for name in ["fra1", "par1"] {
        assert_eq!(stage.install(name).0, 0);
    }
    app.sql(
        fra1,
        "CREATE TABLE sessions (id INT); INSERT INTO sessions VALUES (1);
         CREATE TABLE session_keys (id INT PRIMARY KEY); INSERT INTO session_keys VALUES (1);
         CREATE TABLE carts (id INT, FOREIGN KEY (id) REFERENCES session_keys (id));",
    );
    fra1.run("mkdir /srv/data/sessions; touch /srv/data/sessions/one");
    stage.write(FRA1, 1);
    stage.copy("par1");
    assert_eq!(app.sql(par1, "SELECT COUNT(*) FROM sessions; SELECT COUNT(*) FROM session_keys;"), "0\n1\n");
    par1.run("mkdir /srv/data/sessions");

    // What `copy` leaves out is no lost write.
    fra1.run("picored maint on");
    stage.fail_over_to(PAR1);
    app.sql(par1, "INSERT INTO sessions VALUES (2);");
    par1.run("touch /srv/data/sessions/two");
    stage.copy("par1");
    assert_eq!(par1.run(&format!("ls /srv/data/sessions; find {SAVES} -name LOST-WRITES.txt")), "two\n");

    let pause = stage.pause_copies("par1");
    app.sql(par1, "INSERT INTO entries (text) VALUES ('entry-own');");
    par1.run("echo entry-own >/srv/data/uploads/entry-own");
    fra1.run("picored maint off");
    stage.fail_over_to(FRA1);
    par1.run("picored restart");
    drop(pause);

    wait_for("a copy", || par1.try_run("picored copy").then_some(()));
    let search = format!("find {SAVES}/*-replaced -type f ! -name '*.txt' -exec zgrep -al entry-own {{}} +");
    assert_eq!(par1.run(&search).lines().count(), 2, "the row and the file");
    let notice = par1.run(&format!("cat {SAVES}/*/LOST-WRITES.txt"));
    assert!(notice.contains("entries") && notice.contains("uploads/entry-own"), "{notice}");
    assert_eq!(stage.stored("par1"), stage.stored("fra1"));
    stage.wait_for_mail("LOST-WRITES.txt");
}

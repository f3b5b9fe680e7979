//! What a copy replaces can be got back, and a primary that has lost its data is no primary.

use std::time::Duration;

use serde_json::json;

use super::stage::{App, FRA1, PAR1, SAVES, Stage};
use crate::machines::{Machine, wait_for, wait_up_to};
use crate::site;

#[test]
fn sqlite_can_be_got_back_after_a_restore() {
    restore_an_old_dump(App::Sqlite);
}

#[test]
fn mariadb_can_be_got_back_after_a_restore() {
    restore_an_old_dump(App::MariaDb);
}

#[test]
fn postgresql_can_be_got_back_after_a_restore() {
    restore_an_old_dump(App::PostgreSql);
}

fn restore_an_old_dump(app: App) {
    let Some(stage) = Stage::pair(app) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let (dump, restore, read) = match app {
        App::Sqlite => (
            "sqlite3 /srv/data/site.db '.backup /tmp/old'",
            "sqlite3 /srv/data/site.db '.timeout 9000' '.restore /tmp/old'",
            "sqlite3 /root/rescued.db 'SELECT COUNT(*) FROM entries'",
        ),
        App::PostgreSql => (
            "su postgres -c 'pg_dump --clean site' >/tmp/old",
            "su postgres -c 'psql -1 site' </tmp/old",
            "su postgres -c \"psql -At rescued -c 'SELECT COUNT(*) FROM entries, pg_largeobject, pg_indexes WHERE tablename = \\$\\$entries\\$\\$'\"",
        ),
        _ => (
            "mariadb-dump site >/tmp/old",
            "mariadb site </tmp/old",
            "mariadb -N rescued -e 'SELECT COUNT(*) FROM entries'",
        ),
    };
    if app == App::PostgreSql {
        app.sql(fra1, "SELECT lo_from_bytea(0, 'a');");
    }
    stage.write(FRA1, 20);
    fra1.run(&format!("cd /; {dump}"));
    stage.write(FRA1, 15);
    stage.copy("par1");

    let pause = stage.pause_copies("par1");
    fra1.run(&format!("cd /; {restore}"));
    drop(pause);
    stage.copy("par1");
    assert_eq!(stage.stored("par1").len(), 20);
    stage.wait_for_mail("par1 has writes that the site has lost");

    // The mail leads to the commands, and they restore the rows, the large object and the key.
    let mails = stage.mails();
    let notice = mails
        .split([' ', ')', '\n'])
        .find(|word| word.ends_with("LOST-WRITES.txt"))
        .expect("the mail has the path");
    par1.run(&format!("cd /; grep -E '^(zcat|echo|mariadb) ' {notice} | sh -e"));
    assert_eq!(par1.run(&format!("cd /; {read}")), "35\n");

    stage.write(FRA1, 1);
    stage.copy("par1");
    assert!(par1.code("picored doctor").1.contains(notice));
    par1.run(&format!("rm -r $(dirname {notice}); picored copy"));
    stage.wait_for_mail("the lost writes on par1 have been dealt with");
    assert_eq!(
        stage.mails().matches("Subject: picored: example.com: par1 has writes").count(),
        1,
        "{}",
        stage.mails()
    );
}

#[test]
fn the_store_has_each_replaced_file_and_a_dump_of_each_day_until_they_expire() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let change = |script: &str| {
        fra1.run(&format!("cd /srv/data/uploads; {script}"));
        stage.write(FRA1, 1);
        stage.copy("par1");
    };
    let saved = |name: &str| {
        par1.run(&format!("find {SAVES} -name '{name}' | sort -t / -k 8,8 -k 9,9 | xargs -r gzip -cdf"))
    };

    change("echo one >page; echo start >log; echo picture >gone");
    change("echo two >page; echo more >>log; rm gone");
    change("echo three >page; echo more >>log");
    assert_eq!([saved("page"), saved("gone"), saved("log")], ["one\ntwo\n", "picture\n", ""]);

    // Three days later, and then five more.
    let days = || par1.run(&format!("cd {SAVES}; ls -d ????-??-??/*/sqlite* | wc -l"));
    let age = |by: u32| {
        let pause = stage.pause_copies("par1");
        par1.run(&format!(
            "cd {SAVES}; for day in ????-??-??; do mv $day $(date -u -d \"$day -{by} days\" +%F); done
             sed -i 's/\"saved_at\":[0-9][0-9]*/\"saved_at\":1/' ../record.json"
        ));
        drop(pause);
        change("true");
    };
    let first_days: u32 = days().trim().parse().expect("a number");
    age(3);
    assert_eq!((days(), saved("gone")), (format!("{}\n", first_days + 1), "picture\n".into()));
    age(5);
    assert_eq!((days(), saved("gone")), ("2\n".into(), String::new()));

    site::edit(stage.at("desk"), |file| file["apps"]["web"]["copy_retention"] = json!("2d"));
    for name in ["fra1", "par1"] {
        assert_eq!(stage.install(name).0, 0);
    }
    assert_eq!(days(), "1\n");
}

#[test]
fn the_store_gives_way_and_a_copy_never_fills_a_disk() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    par1.run(&format!("mkdir -p {SAVES}/2020-01-01T00-00-00; echo old >{SAVES}/2020-01-01T00-00-00/of-format-1; mount -o remount,size=200m /var/lib"));

    for version in 1..=8 {
        fra1.run(&format!("(echo {version}; head -c 30000000 /dev/zero) >/srv/data/new; mv /srv/data/new /srv/data/uploads/film"));
        stage.copy("par1");
        assert!(free_megabytes(par1, "/var/lib") >= 90);
    }
    assert_eq!(
        par1.run(&format!("find {SAVES} -name film | xargs head -qn 1 | sort; cat {SAVES}/2020*/*")),
        "5\n6\n7\nold\n"
    );

    // More is deleted than the store's disk can take.
    let pause = stage.pause_copies("par1");
    fra1.run(
        "cd /srv/data/uploads; mkdir old; for n in $(seq 30); do head -c 10000000 /dev/zero >old/$n; done",
    );
    drop(pause);
    stage.copy("par1");
    fra1.run("cd /srv/data/uploads; mv old new");
    let (code, said) = par1.code("picored copy");
    assert!(code == 1 && said.contains("too little disk space"), "{said}");
    assert!(free_megabytes(par1, "/var/lib") > 0);
    par1.run("for try in 1 2 3 4 5; do picored copy && exit; done; false");
    assert_eq!(par1.run(&format!("ls /srv/data/uploads/new | wc -l; cat {SAVES}/2020*/*")), "30\nold\n");
}

#[test]
fn a_deletion_that_the_store_cannot_keep_is_held_back_and_pushes_no_day_out() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    fra1.run("cd /srv/data; mkdir films; for n in 1 2 3; do head -c 40000000 /dev/zero >films/$n; done; echo old >page");
    stage.copy("par1");
    fra1.run("rm /srv/data/page");
    stage.copy("par1");
    par1.run("mount -o remount,size=200m /var/lib");

    fra1.run("rm -r /srv/data/films");
    let (code, said) = par1.code("picored copy");
    assert!(code == 1 && said.contains("has shrunk by 1") && said.contains("no room to save"), "{said}");
    assert_eq!(par1.run("ls /srv/data/films"), "1\n2\n3\n");

    par1.run("picored copy web --force; test ! -e /srv/data/films");
    assert_eq!(par1.run(&format!("find {SAVES} -name page -o -name films | xargs cat")), "old\n");

    // Each of two deletions would fit alone.
    fra1.run("cd /srv/data; for n in 1 2; do head -c 60000000 /dev/zero >film-$n; done");
    stage.copy("par1");
    fra1.run("rm /srv/data/film-1");
    stage.copy("par1");
    fra1.run("rm /srv/data/film-2");
    assert!(par1.code("picored copy").1.contains("no room to save"));
    assert_eq!(par1.run(&format!("find {SAVES} /srv/data -name 'film-*' | wc -l")), "2\n");
}

#[test]
fn each_table_that_is_dropped_or_loaded_anew_gets_a_dump_of_its_own() {
    let Some(stage) = Stage::pair(App::MariaDb) else { return };
    let (app, [fra1, par1]) = (stage.app, ["fra1", "par1"].map(|name| stage.at(name)));
    let change = |statements: &str| {
        let pause = stage.pause_copies("par1");
        app.sql(fra1, statements);
        drop(pause);
        stage.copy("par1");
    };
    let is_saved = |word: &str| par1.try_run(&format!("zcat {SAVES}/*/*/*.sql.gz | grep -a {word}"));

    change(
        "CREATE TABLE orders (id CHAR(9) PRIMARY KEY); INSERT INTO orders VALUES ('old'); CREATE TABLE notes (a TEXT);",
    );
    fra1.run("mariadb-dump site orders >/tmp/old");
    change("INSERT INTO notes VALUES ('precious');");
    change("DROP TABLE notes; INSERT INTO orders VALUES ('paid');");
    assert!(is_saved("precious") && !is_saved("paid"));

    // A table's time of creation has whole seconds.
    let age = "SELECT create_time < NOW() FROM information_schema.tables WHERE table_name = 'orders';";
    wait_for("the next second", || (app.sql(fra1, age) == "1\n").then_some(()));
    change("source /tmp/old\n");
    assert!(is_saved("paid"));

    change("INSERT INTO orders VALUES ('again');");
    change("DELETE FROM orders;");
    assert!(is_saved("again"));
}

fn free_megabytes(server: &Machine, disk: &str) -> u64 {
    server.run(&format!("df -m --output=avail {disk} | tail -n 1")).trim().parse().expect("a size")
}

#[test]
fn sqlite_boots_without_its_volume_and_comes_back_with_it() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let fra1 = stage.at("fra1");
    let mut entries = stage.write(FRA1, 3);
    stage.copy("par1");

    stage.power_off("fra1");
    stage.fail_over_to(PAR1);
    fra1.run("mv /srv/data /srv/volume; mkdir -p /srv/data/uploads");
    stage.fill(fra1);
    fra1.run("chown -R www-data: /srv/data");
    stage.boot("fra1");
    stage.wait_for_mail("`picored promote web` on par1");
    assert_eq!([FRA1, PAR1].map(|address| stage.post(address, "-d a")), [None, None]);
    assert_eq!((site::dns(stage.at("desk")), stage.stored("par1")), (vec![PAR1.into()], entries.clone()));

    stage.power_off("fra1");
    fra1.run("rm -r /srv/data; mv /srv/volume /srv/data");
    stage.boot("fra1");
    stage.fail_over_to(FRA1);
    entries.extend(stage.write(FRA1, 1));
    stage.copy("par1");
    assert_eq!(stage.stored("par1"), entries);
}

#[test]
fn a_volume_that_returns_to_a_former_primary_is_saved_before_the_next_copy() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let fra1 = stage.at("fra1");
    stage.write(FRA1, 3);
    stage.copy("par1");
    let pause = stage.pause_copies("par1");
    let uncopied = stage.write(FRA1, 1).pop_first().expect("one");

    stage.power_off("fra1");
    drop(pause);
    fra1.run("mv /srv/data /srv/volume; install -d -o www-data /srv/data");
    stage.boot("fra1");
    stage.wait_for_mail("`picored promote web` on par1");
    stage.at("par1").run("picored promote web");
    stage.copy_as_standby("fra1");
    assert!(!stage.has_saved("fra1", &uncopied));

    fra1.run("mount --bind /srv/volume /srv/data");
    stage.copy("fra1");
    assert!(stage.has_saved("fra1", &uncopied) && stage.stored("fra1") == stage.stored("par1"));
    stage.wait_for_mail("fra1 has writes that the site has lost");
}

#[test]
fn mariadb_is_no_primary_once_it_is_created_anew() {
    recreate(App::MariaDb, "DROP DATABASE site; CREATE DATABASE site;");
}

#[test]
fn postgresql_is_no_primary_once_it_is_created_anew() {
    recreate(App::PostgreSql, "DROP TABLE entries; DROP SCHEMA shop CASCADE;");
}

fn recreate(app: App, statements: &str) {
    let Some(stage) = Stage::pair(app) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let mut entries = stage.write(FRA1, 5);

    // A purge is no loss, however much goes.
    super::costs::add_rows(app, fra1, 1);
    stage.copy("par1");
    app.sql(fra1, "TRUNCATE articles;");
    assert!(par1.code("picored copy").1.contains("has shrunk by half"));
    entries.extend(stage.write(FRA1, 1));
    app.sql(fra1, "DROP TABLE articles;");
    par1.run("picored copy web --force");

    let pause = stage.pause_copies("par1");
    app.sql(fra1, statements);
    stage.fill(fra1);
    app.sql(fra1, "INSERT INTO entries (text) VALUES ('welcome');");
    drop(pause);
    assert!(!par1.try_run("picored copy"));
    stage.fail_over_to(PAR1);
    assert_eq!(stage.post(FRA1, "-d a"), None);

    par1.run("picored promote web");
    entries.extend(stage.write(PAR1, 1));
    stage.copy_as_standby("fra1");
    assert_eq!(stage.stored("fra1"), entries);
    stage.wait_for_mail("fra1 has writes that the site has lost");
}

#[test]
fn a_missing_volume_or_a_cleared_cache_holds_back_only_the_deletions() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let count = |folder: &str| par1.run(&format!("ls /srv/data/{folder} | wc -l"));
    let fails_with = |words: &str| {
        let entries = stage.write(FRA1, 1);
        let (code, said) = par1.code("picored copy");
        assert!(code == 1 && said.contains(words), "{said}");
        assert!(entries.is_subset(&stage.stored("par1")), "new rows and files still arrive");
        assert!(par1.code("picored status").1.contains(words));
    };

    fra1.run(
        "cd /srv/data; mkdir /srv/volume pictures styles; mount --bind /srv/volume pictures
         touch pictures/1 pictures/2; for n in $(seq 100); do touch styles/$n; done",
    );
    stage.copy("par1");
    fra1.run("umount /srv/data/pictures");
    fails_with("the volume /srv/data/pictures is missing on fra1");
    stage.wait_for_mail("the volume /srv/data/pictures is missing on fra1");
    fails_with("is missing on fra1");
    assert_eq!(count("pictures"), "2\n");

    // The volume comes back, and hides an upload.
    fra1.run("echo picture >/srv/data/pictures/3");
    fails_with("is missing on fra1");
    fra1.run("mount --bind /srv/volume /srv/data/pictures");
    stage.copy("par1");
    stage.wait_for_mail("par1 has writes that the site has lost");
    assert_eq!(par1.run(&format!("cat {SAVES}/*-replaced/*/pictures/3")), "picture\n");

    // The operator does without the volume.
    fra1.run("umount /srv/data/pictures");
    fails_with("is missing on fra1");
    fra1.run("cp -p /srv/volume/* /srv/data/pictures");
    stage.copy("par1");
    stage.wait_until_well("par1");

    fra1.run("rm /srv/data/styles/*");
    fails_with("has shrunk by half");
    assert_eq!(count("styles"), "100\n");
    fra1.run("cd /srv/data; for n in $(seq 90); do touch styles/new-$n; done");
    stage.copy("par1");
    assert_eq!(count("styles"), "90\n");
}

#[test]
fn a_standby_that_loses_its_database_while_the_primary_is_dead_loads_it_again() {
    let Some(stage) = Stage::pair(App::PostgreSql) else { return };
    let entries = stage.write(FRA1, 3);
    stage.copy("par1");
    stage.power_off("fra1");
    wait_for("fra1 to fail", || {
        stage.at("par1").code("picored status").1.contains("fra1 failed").then_some(())
    });

    App::PostgreSql.sql(stage.at("par1"), "TRUNCATE entries;");
    wait_up_to(Duration::from_secs(150), "the rows", || (stage.stored("par1") == entries).then_some(()));
}

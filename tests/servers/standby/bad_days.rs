//! A primary that goes back in time, copies that fail, and an old primary that returns.

use std::time::{Duration, Instant};

use super::from_manual;
use super::stage::{App, FRA1, PAR1, Stage};
use crate::machines::wait_for;
use crate::site::{self, FILTER};

#[test]
fn sqlite_outlives_a_snapshot_and_a_reinstall() {
    lose_the_primary(App::Sqlite);
}

#[test]
fn wordpress_outlives_a_snapshot_and_a_reinstall() {
    lose_the_primary(App::WordPress);
}

fn lose_the_primary(app: App) {
    let Some(stage) = Stage::pair(app) else { return };
    let [desk, fra1, par1] = ["desk", "fra1", "par1"].map(|name| stage.at(name));
    let mut entries = stage.write(FRA1, 2);
    stage.copy("par1");

    // A plain reboot.
    stage.power_off("fra1");
    fra1.run(
        "mkdir /mnt; mount -t tmpfs -o size=1g snapshot /mnt; tar cf /mnt/snapshot /srv /var/lib/picored*",
    );
    stage.boot("fra1");
    entries.extend(stage.write(FRA1, 2));
    stage.copy("par1");

    stage.power_off("fra1");
    stage.fail_over_to(PAR1);
    stage.wait_for_mail("the copy of the data on par1 is ");
    fra1.run("rm -rf /srv/* /var/lib/picored*; tar xf /mnt/snapshot -C /");
    stage.boot("fra1");
    stage.wait_for_mail(from_manual("has older data").replace('\n', " ").trim());
    assert_eq!([FRA1, PAR1].map(|address| stage.post(address, "-d a")), [None, None]);
    assert!(!par1.try_run("picored copy") && !fra1.try_run("picored promote web"));
    assert_eq!((site::dns(desk), stage.stored("par1")), (vec![PAR1.into()], entries.clone()));

    par1.run("picored promote web");
    entries.extend(stage.write(PAR1, 1));
    stage.copy_as_standby("fra1");
    assert_eq!(stage.stored("fra1"), entries);

    // The file on the desk still names fra1.
    stage.power_off("fra1");
    stage.reinstall("fra1");
    // Without its tables, the application fails its check. With empty ones, it passes.
    let (code, said) = stage.install("fra1");
    assert!(code == 1 && said.contains("If the data is on a standby now"));
    if app == App::WordPress {
        stage.prefer("par1")
    } else {
        stage.fill(fra1)
    }
    stage.install("fra1");
    entries.extend(stage.write(PAR1, 1));
    stage.copy_as_standby("fra1");
    assert_eq!(site::dns(desk), [PAR1]);
    assert_eq!(["fra1", "par1"].map(|name| stage.stored(name)), [entries.clone(), entries]);
}

#[test]
fn sqlite_outlives_failing_copies() {
    fail_to_copy(App::Sqlite);
}

#[test]
fn wordpress_outlives_failing_copies() {
    fail_to_copy(App::WordPress);
}

#[test]
fn postgresql_outlives_failing_copies() {
    fail_to_copy(App::PostgreSql);
}

fn fail_to_copy(app: App) {
    let Some(stage) = Stage::pair(app) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    super::costs::add_rows(app, fra1, 10);
    let mut entries = stage.write(FRA1, 1);
    stage.copy("par1");

    for program in ["rsync", "sqlite3|mariadb|psql", "ssh"] {
        stage.write(FRA1, 1);
        kill_during(&stage, program);
        assert!(entries.is_subset(&stage.stored("par1")), "after a kill during {program}");
        stage.copy("par1");
        entries = stage.stored("fra1");
        assert_eq!(stage.stored("par1"), entries);
    }
    assert!(
        par1.run("cat /srv/data/site.db-wal 2>/dev/null | wc -c").trim().parse::<u32>().expect("a size")
            < 100_000
    );

    for (server, disk) in [(par1, "/srv"), (par1, "/var/lib"), (fra1, "/var/lib")] {
        stage.write(FRA1, 1);
        let used: u64 =
            server.run(&format!("df -k --output=used {disk} | tail -n 1")).trim().parse().expect("a size");
        server.run(&format!("mount -o remount,size={}k {disk}", used + 5_000));
        let (code, said) = par1.code("picored copy");
        assert!(code == 1 && said.contains("too little disk space"), "{said}");
        assert_eq!(stage.stored("par1"), entries);
        server.run(&format!("mount -o remount,size=4g {disk}"));
    }
    stage.wait_for_mail("too little disk space");
    stage.copy("par1");
    stage.wait_for_mail("is complete again");
    assert_eq!(fra1.run("find /var/lib/picored-copy -type f -name dump"), "");

    app.sql(fra1, "DROP TABLE articles;");
    assert!(par1.code("picored copy").1.contains("has shrunk by half"));
    assert!(par1.run("picored copy web --force").contains("saved what that has replaced"));

    // Somebody tidies the key away.
    fra1.run("sed -i /picored/d ~/.ssh/authorized_keys");
    par1.run("for try in 1 2 3; do ! picored copy; done");
    stage.wait_for_mail("no SSH login at fra1");
    assert!(fra1.code("picored status").1.contains("is incomplete") && !fra1.try_run("picored doctor"));

    stage.power_off("fra1");
    stage.fail_over_to(PAR1);
    stage.prefer("par1");
    let (code, said) = stage.install("par1");
    assert!(code == 1 && said.contains("the data on par1 is "));
    par1.run("picored promote web --force");
    stage.write(PAR1, 1);
}

/// Kills a copy with all its processes, while one of these programs runs.
fn kill_during(stage: &Stage, programs: &str) {
    stage.at("par1").run(&format!(
        "setsid picored copy & copy=$!
         until pgrep -s $copy -x '{programs}' || ! kill -0 $copy; do :; done; pkill -9 -s $copy; true"
    ));
}

#[test]
fn a_small_database_outlives_a_boot_without_its_volume_and_a_mistake_on_the_standby() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let entries = stage.write(FRA1, 15);
    stage.copy("par1");

    App::Sqlite.sql(par1, "DELETE FROM entries WHERE rowid > 1;");
    stage.copy("par1");
    assert_eq!(stage.stored("par1"), entries);

    stage.power_off("fra1");
    App::Sqlite.sql(fra1, "DELETE FROM entries WHERE rowid > 1;");
    stage.boot("fra1");
    stage.write(FRA1, 1);
    assert!(par1.code("picored copy").1.contains("has shrunk by half"));
    assert_eq!(stage.stored("par1"), entries);
}

#[test]
fn the_key_only_reads_the_data() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let ssh =
        "ssh -F /dev/null -o StrictHostKeyChecking=no -o IdentitiesOnly=yes -i /var/lib/picored-copy/key";
    let send = format!("rsync -r -e '{ssh}' --rsync-path='send web cGFyMQ== 0'");
    fra1.run("ln -s /etc/shadow /srv/data/link; echo a >/srv/data/kept");

    assert!(par1.code(&format!("{ssh} {FRA1} cat /etc/shadow")).1.contains("only copies the site's data"));
    assert!(!par1.try_run(&format!("{send} /etc/hostname {FRA1}:/srv/data/")));
    par1.code(&format!("{send} -L --remove-source-files {FRA1}:/etc/ /tmp/got"));
    assert_eq!(par1.run("ls /tmp/got | grep -v site.db | xargs"), "kept uploads\n");
    fra1.run("test -e /srv/data/kept && test ! -e /srv/data/hostname");

    par1.run("cd /srv/data; rm site.db; su -s /bin/sh www-data -c 'ln -s /etc/hostname site.db'");
    assert!(par1.code("picored copy").1.contains("a link to another user's file"));
}

#[test]
fn sqlite_takes_no_write_on_an_old_primary_that_is_cut_off() {
    return_cut_off(App::Sqlite);
}

#[test]
fn wordpress_takes_no_write_on_an_old_primary_that_is_cut_off() {
    return_cut_off(App::WordPress);
}

fn return_cut_off(app: App) {
    let Some(stage) = Stage::pair(app) else { return };
    let [desk, fra1, par1] = ["desk", "fra1", "par1"].map(|name| stage.at(name));
    stage.copy("par1");
    let pause = stage.pause_copies("par1");
    let uncopied = stage.write(FRA1, 1).pop_first().expect("one");
    stage.power_off("fra1");
    stage.fail_over_to(PAR1);
    drop(pause);
    stage.prefer("par1");
    stage.install("par1");
    let mut entries = stage.write(PAR1, 1);

    par1.run(&format!("{FILTER} ip saddr {FRA1} drop"));
    fra1.run(&format!("{FILTER} ip saddr {PAR1} drop"));
    stage.boot("fra1");
    wait_for("its marks", || fra1.try_run("test -f /var/lib/picored-web/apps/.read-only/_any").then_some(()));
    let booted = Instant::now();
    while booted.elapsed() < Duration::from_secs(70) {
        assert_eq!((site::dns(desk), stage.post(FRA1, "-m 2 -d a")), (vec![PAR1.into()], None));
        entries.extend(stage.post(PAR1, "-d a --limit-rate 1k"));
    }

    par1.run("nft delete table inet t");
    fra1.run("nft delete table inet t");
    entries.extend(stage.write(FRA1, 1));
    stage.copy_as_standby("fra1");
    assert_eq!(["fra1", "par1"].map(|name| stage.stored(name)), [entries.clone(), entries]);
    assert!(stage.has_saved("fra1", &uncopied));
}

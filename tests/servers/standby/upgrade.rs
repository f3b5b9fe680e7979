//! A pair of a released version is upgraded one server at a time, and goes on copying in between.

use super::stage::{App, FRA1, PAR1, SAVES, Stage};
use crate::{bare, support};

#[test]
fn sqlite_is_copied_to_and_from_0_9() {
    upgrade(App::Sqlite, "0.9");
}

#[test]
fn mariadb_is_copied_to_and_from_0_9() {
    upgrade(App::MariaDb, "0.9");
}

#[test]
fn postgresql_is_copied_to_and_from_0_9() {
    upgrade(App::PostgreSql, "0.9");
}

#[test]
fn sqlite_is_copied_to_and_from_0_10() {
    upgrade(App::Sqlite, "0.10");
}

fn upgrade(app: App, version: &str) {
    let Some((old, new)) = support::released(version).zip(bare::program()) else { return };
    let Some(stage) = Stage::with_program(app, &format!("{FRA1} fra1\n{PAR1} par1"), &old) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    app.sql(fra1, "CREATE VIEW texts AS SELECT text FROM entries;");
    let mut entries = stage.write(FRA1, 2);
    stage.copy("par1");
    entries.extend(stage.write(FRA1, 1));
    par1.run("picored copy web --force");
    let old_saves = format!("cd {SAVES}; find ????-??-??T??-??-??* -type f -exec md5sum {{}} +");
    let saved_before = par1.run(&old_saves);

    let mut write_and_copy = |primary: &str, standby: &str| {
        for _ in 0..2 {
            entries.extend(stage.write(primary, 1));
            stage.copy_as_standby(standby);
            assert_eq!(stage.stored(standby), entries);
        }
        assert!(stage.copy(standby).contains("is up to date"));
        assert_eq!(app.sql(stage.at(standby), "SELECT COUNT(*) FROM texts;"), format!("{}\n", entries.len()));
    };
    let upgrade = |name: &str| {
        stage.at(name).run("umount /root/picored");
        stage.at(name).show(&new, "/root/picored");
        assert_eq!(stage.install(name).0, 0);
    };

    upgrade("par1");
    write_and_copy(FRA1, "par1");
    par1.run("picored promote web");
    write_and_copy(PAR1, "fra1");
    upgrade("fra1");
    write_and_copy(PAR1, "fra1");

    assert_eq!(par1.run(&old_saves), saved_before);
    assert!(!stage.mails().contains("has lost"), "{}", stage.mails());
}

//! A pair of a released version is upgraded one server at a time, and loses nothing. The copy pauses in between.

use super::stage::{App, FRA1, PAR1, SAVES, Stage};
use crate::machines::wait_for;
use crate::{bare, support};

#[test]
fn sqlite_is_copied_again_after_an_upgrade_from_0_10() {
    upgrade(App::Sqlite, ["par1", "fra1"]);
}

#[test]
fn mariadb_is_copied_again_after_an_upgrade_from_0_10() {
    upgrade(App::MariaDb, ["fra1", "par1"]);
}

#[test]
fn postgresql_is_copied_again_after_an_upgrade_from_0_10() {
    upgrade(App::PostgreSql, ["par1", "fra1"]);
}

fn upgrade(app: App, order: [&str; 2]) {
    let Some((old, new)) = support::released().zip(bare::program()) else { return };
    let Some(stage) = Stage::with_program(app, &format!("{FRA1} fra1\n{PAR1} par1"), &old) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    app.sql(fra1, "CREATE VIEW texts AS SELECT text FROM entries;");
    if app == App::PostgreSql {
        app.sql(fra1, "CREATE MATERIALIZED VIEW stored AS SELECT 1 AS one;");
    }
    let mut entries = stage.write(FRA1, 2);
    stage.copy("par1");
    entries.extend(stage.write(FRA1, 1));
    par1.run("picored copy web --force");
    let old_saves = format!("cd {SAVES}; find ????-??-??T??-??-??* -type f -exec md5sum {{}} +");
    let saved_before = par1.run(&old_saves);

    let upgrade = |name: &str| {
        stage.at(name).run("umount /root/picored");
        stage.at(name).show(&new, "/root/picored");
        assert_eq!(stage.install(name).0, 0);
    };

    upgrade(order[0]);
    let copied = entries.clone();
    entries.extend(stage.write(FRA1, 1));
    let (code, said) = par1.code("picored copy");
    assert!(code == 1 && said.contains("the copy pauses until"), "{said}");
    assert!(!par1.try_run("picored promote web"));
    assert_eq!(stage.stored("par1"), copied);

    if order[0] == "par1" {
        // The new program loads the last dump of the old one.
        app.sql(par1, "DELETE FROM entries;");
        stage.power_off("fra1");
        wait_for("the repair", || {
            par1.code("picored copy");
            (stage.stored("par1") == copied).then_some(())
        });
        stage.boot("fra1");
        stage.fail_over_to(FRA1);
        entries.extend(stage.write(FRA1, 1));
    }

    upgrade(order[1]);
    for (primary, standby) in [(FRA1, "par1"), (PAR1, "fra1")] {
        entries.extend(stage.write(primary, 1));
        stage.copy_as_standby(standby);
        assert_eq!(stage.stored(standby), entries);
        assert!(stage.copy(standby).contains("is up to date"));
        assert_eq!(app.sql(stage.at(standby), "SELECT COUNT(*) FROM texts;"), format!("{}\n", entries.len()));
        par1.run("picored promote web");
    }

    let saved = par1.run(&old_saves);
    assert!(saved_before.lines().all(|line| saved.contains(line)), "{saved_before}\n{saved}");
    assert!(!stage.mails().contains("has lost"), "{}", stage.mails());
}

//! Releases that migrate a database which picored copies.

use std::thread;
use std::time::Duration;

use super::stage::{App, FRA1, PAR1, Stage};
use crate::machines::{wait_for, wait_up_to};

/// `migrate COLUMN` adds the column unless it is there, and says which it was. It then waits while /run/hold exists.
const MIGRATE: &str = r#"set -e
sql() { sqlite3 -cmd '.timeout 30000' /srv/data/site.db "$1"; }
if sql .schema | grep -q $1; then
    echo "$(hostname) has $1 already"
else
    sql "ALTER TABLE entries ADD $1 text"
    echo "$(hostname) adds $1"
fi
touch /run/$1
while [ -e /run/hold ]; do sleep 0.1; done
[ ! -e /run/fail ]"#;

#[test]
fn the_current_primary_migrates_first_and_its_standby_copies_that_only_in_its_own_turn() {
    let Some(stage) = pair() else { return };
    // The file still names fra1, and lists it first.
    stage.at("par1").run("picored promote web");
    wait_for("a copy from par1", || stage.at("fra1").code("picored copy").1.contains("par1").then_some(()));
    stage.write(PAR1, 1);
    wait_until_relieved(&stage, "par1");

    stage.at("par1").run("touch /run/hold");
    let (was_copied_early, (code, said)) = thread::scope(|scope| {
        let release = scope.spawn(|| migrate(&stage, "author", ""));
        let has_begun = || stage.at("par1").try_run("[ -e /run/author ]") || release.is_finished();
        wait_up_to(Duration::from_mins(2), "the migration", || has_begun().then_some(()));

        routine_copy(&stage, "fra1");
        let was_copied_early = has_column(&stage, "fra1", "author");
        stage.at("par1").run("rm /run/hold");
        (was_copied_early, release.join().expect("it does not panic"))
    });
    assert!(
        code == 0 && said.contains("par1 adds author") && said.contains("fra1 has author already"),
        "{said}"
    );
    assert!(!was_copied_early);

    // A copy that fails does not stop the release.
    stage.at("fra1").run("mount --bind /dev/null /usr/bin/rsync");
    let (code, said) = migrate(&stage, "title", "");
    assert!(code == 0 && said.contains("without a new copy") && said.contains("fra1 adds title"), "{said}");

    stage.at("fra1").run("umount /usr/bin/rsync");
    assert_copies_go_on(&stage, PAR1, "fra1");
    assert!(has_column(&stage, "fra1", "title"));
}

#[test]
fn a_standby_keeps_its_schema_while_the_primary_has_failed_a_release_or_missed_one() {
    let Some(stage) = pair() else { return };
    stage.at("fra1").run("touch /run/fail");
    let (code, said) = migrate(&stage, "author", "");
    assert!(code != 0 && said.contains("Not touched: par1"), "{said}");
    routine_copy(&stage, "par1");
    assert!(!has_column(&stage, "par1", "author"));

    stage.at("fra1").run("rm /run/fail");
    let (code, said) = migrate(&stage, "author", "");
    assert!(code == 0 && said.contains("par1 has author already"), "{said}");

    stage.power_off("fra1");
    stage.fail_over_to(PAR1);
    wait_for("par1 to miss fra1", || {
        stage.at("par1").run("picored members").contains("failed").then_some(())
    });
    let (code, said) = migrate(&stage, "title", "--skip fra1 --force");
    assert!(
        code == 0 && said.contains("because the primary is down") && said.contains("par1 adds title"),
        "{said}"
    );

    stage.boot("fra1");
    let is_kept_out = || stage.at("par1").run("picored members --json").contains(r#""w.d.web":"out""#);
    wait_up_to(Duration::from_mins(2), "fra1 to return with an old copy", || is_kept_out().then_some(()));
    routine_copy(&stage, "par1");
    assert!(has_column(&stage, "par1", "title"));

    let (code, said) = deploy(&stage, "--catch-up");
    assert!(code == 0 && said.contains("fra1 adds title"), "{said}");
    assert_copies_go_on(&stage, FRA1, "par1");
    assert!(has_column(&stage, "par1", "title"));
}

fn pair() -> Option<Stage> {
    let stage = Stage::pair(App::Sqlite)?;
    for name in ["fra1", "par1"] {
        stage.at(name).write("/migrate", MIGRATE);
    }
    Some(stage)
}

fn wait_until_relieved(stage: &Stage, primary: &str) {
    let is_relieved = || stage.at(primary).code("picored status --json").1.contains(r#""takes_over":true"#);
    wait_up_to(Duration::from_mins(2), "a standby", || is_relieved().then_some(()));
}

fn migrate(stage: &Stage, column: &str, options: &str) -> (i32, String) {
    deploy(stage, &format!("--run 'sh /migrate {column}' {options}"))
}

fn deploy(stage: &Stage, options: &str) -> (i32, String) {
    let (code, said) = stage.at("desk").code(&format!("{} --drain 1s {options}", crate::site::DEPLOY));
    println!("deploy {options} (exit {code})\n{said}");
    (code, said)
}

/// What the daemon starts every minute.
fn routine_copy(stage: &Stage, name: &str) {
    stage.at(name).run("picored __copy run /etc/picored.json");
}

fn has_column(stage: &Stage, name: &str, column: &str) -> bool {
    stage.app.sql(stage.at(name), ".schema").contains(column)
}

fn assert_copies_go_on(stage: &Stage, primary_address: &str, standby: &str) {
    let entries = stage.write(primary_address, 1);
    wait_for("a routine copy", || {
        routine_copy(stage, standby);
        entries.is_subset(&stage.stored(standby)).then_some(())
    });
}

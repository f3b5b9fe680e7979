//! Planned promotions while visitors write, and promotions after the primary's death.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use super::from_manual;
use super::stage::{App, Entries, FRA1, PAR1, Stage, Visitor};
use crate::machines::wait_for;
use crate::site::{self, THREE};

#[test]
fn sqlite_loses_no_write_there_and_back() {
    there_and_back(App::Sqlite);
}

#[test]
fn wordpress_loses_no_write_there_and_back() {
    there_and_back(App::WordPress);
}

#[test]
fn postgresql_loses_no_write_there_and_back() {
    there_and_back(App::PostgreSql);
}

fn there_and_back(app: App) {
    let Some(stage) = Stage::pair(app) else { return };
    let mut entries = &stage.write(FRA1, 1) | &stage.write(PAR1, 1);
    stage.copy("par1");
    assert_eq!(stage.stored("par1"), entries);
    // WordPress writes now and then on its own, when the check visits it.
    wait_for("a copy that changes nothing", || {
        stage.copy("par1").contains("is up to date with fra1").then_some(())
    });
    assert!(stage.at("fra1").run("picored status").contains("web on par1 is "));
    assert!(stage.at("par1").run("picored status --prometheus").contains("picored_app_copy_age_seconds{"));
    assert_eq!(["fra1", "par1"].map(|name| guard(&stage, name)), [0, 1]);

    stage.prefer("par1");
    entries.extend(while_visitors_write(&stage.visitor(), || {
        let (code, said) = stage.install("par1");
        assert!(code == 0 && said.contains("par1 is the primary"));
        assert_eq!(stage.install("fra1").0, 0);
    }));
    assert_has_all(&stage, "par1", &entries);
    assert_eq!(["fra1", "par1"].map(|name| guard(&stage, name)), [1, 0]);

    stage.prefer("fra1");
    entries.extend(while_visitors_write(&stage.visitor(), || drop(site::deploy(stage.at("desk"), ""))));
    assert_has_all(&stage, "fra1", &entries);
    if app == App::WordPress {
        let counted = app.sql(stage.at("fra1"), "SELECT COUNT(*) FROM `order`");
        assert_eq!(counted.trim(), stage.stored("fra1").len().to_string(), "the trigger has moved along");
    }

    stage
        .at("par1")
        .run("picored uninstall; ! grep picored ~/.ssh/authorized_keys && grep ssh- ~/.ssh/authorized_keys");
    assert_eq!(stage.at("par1").code("find /var/lib/picored-copy -name key -o -name dump 2>/dev/null").1, "");
}

/// Returns the acknowledged entries. Each upload takes 8 s, so one is always under way.
pub fn while_visitors_write(visitor: &Visitor<'_>, work: impl FnOnce()) -> Entries {
    visitor.desk.run("head -c 80000 /dev/zero >/tmp/upload");
    let is_over = AtomicBool::new(false);
    let visit = |address: &str, options: &str| {
        let mut entries = Entries::new();
        while !is_over.load(Ordering::Relaxed) {
            entries.extend(visitor.post(address, options));
        }
        entries
    };

    thread::scope(|scope| {
        let visitors = [FRA1, PAR1].map(|address| {
            ["--data-binary @/tmp/upload --limit-rate 10k", "-d a --limit-rate 1k"]
                .map(|options| scope.spawn(move || visit(address, options)))
        });
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        is_over.store(true, Ordering::Relaxed);
        assert!(result.is_ok());
        visitors.into_iter().flatten().flat_map(|visitor| visitor.join().expect("it ends")).collect()
    })
}

#[track_caller]
fn assert_has_all(stage: &Stage, primary: &str, entries: &Entries) {
    stage.wait_until_well(primary);
    stage.fail_over_to(if primary == "fra1" { FRA1 } else { PAR1 });
    let entries = entries | &stage.write(FRA1, 1);

    for name in ["fra1", "par1"] {
        stage.copy(name);
        assert_eq!(&entries - &stage.stored(name), Entries::new(), "on {name}");
    }
}

/// The exit code of the manual's guard, as cron runs it for the site's user.
fn guard(stage: &Stage, name: &str) -> i32 {
    let line = from_manual("holds --writes").trim_start_matches(['*', ' ']);
    let guard = line.split("&&").next().expect("a command");
    stage.at(name).code(&format!("su -s /bin/sh www-data -c 'PATH=/usr/bin:/bin; {guard}'")).0
}

#[test]
fn of_three_the_promoted_one_gets_the_newest_copy_and_the_other_follows_it() {
    let Some(stage) = Stage::new(App::Sqlite, THREE) else { return };
    let mut entries = stage.write(FRA1, 1);
    stage.copy("par1");

    let pause = stage.pause_copies("par1");
    let copied_at = stage.at("par1").run("date +%s");
    entries.extend(stage.write(FRA1, 1));
    wait_for("the next second", || (stage.at("par1").run("date +%s") != copied_at).then_some(()));
    stage.copy("nyc1");
    stage.power_off("fra1");
    wait_for("fra1 to fail", || {
        stage.at("par1").code("picored status").1.contains("fra1 failed").then_some(())
    });
    drop(pause);

    stage.prefer("par1");
    assert!(stage.install("par1").1.contains("lacks up to"));
    stage.fail_over_to(PAR1);
    entries.extend(stage.write(PAR1, 1));
    assert!(stage.copy("nyc1").contains("par1"));
    assert_eq!(["par1", "nyc1"].map(|name| stage.stored(name)), [entries.clone(), entries]);
}

#[test]
fn an_operators_own_copy_is_watched_by_its_age() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    site::edit(stage.at("desk"), |file| {
        file["apps"]["web"]["copy"] = serde_json::json!(["age:/usr/local/bin/lag"])
    });
    for name in ["fra1", "par1"] {
        stage.at(name).write("/usr/local/bin/lag", "#!/bin/sh\ncat /etc/lag\n");
        stage.at(name).run("chmod 755 /usr/local/bin/lag; echo 2.5 >/etc/lag");
        let drop_in = "/etc/systemd/system/picored.service.d/copy.conf";
        stage.at(name).run(&format!("mkdir -p $(dirname {drop_in}); touch {drop_in} ~/copy.conf"));
        assert_eq!(stage.install(name).0, 0);
        stage.at(name).run(&format!(
            "! grep picored ~/.ssh/authorized_keys && [ -e ~/copy.conf ] && [ ! -e {drop_in} ]"
        ));
    }

    stage.at("par1").run("echo 7200 >/etc/lag; for try in 1 2 3; do ! picored copy; done");
    stage.wait_for_mail("the data here is 2h old");
    stage.at("fra1").run("picored maint on");
    stage.prefer("par1");
    let (code, said) = stage.install("par1");
    assert!(code == 1 && said.contains("is 2h") && said.contains("picored promote web --force"));
}

//! The application and the database follow their server's role.

use serde_json::{Value, json};

use super::from_manual;
use super::stage::{AS_SITE_USER, App, FRA1, PAR1, Stage};
use crate::machines::{Machine, Net, wait_for};
use crate::one_file::terminal::converse;
use crate::site;

const GITEA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/tools/gitea");
const GITEA_SETTINGS: &str = "RUN_USER = www-data
WORK_PATH = /srv/data
[server]
ROOT_URL = https://www.example.com/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
INTERNAL_TOKEN = 0123456789abcdef0123456789abcdef
[oauth2]
ENABLED = false
[log]
ROOT_PATH = /tmp/gitea
";
/// Stands in for `systemctl restart gitea`, or for `stop` and `start`.
const SYSTEMCTL: &str = r#"#!/bin/sh
[ "$2" = gitea ] || exit 1
[ "$1" = start ] || { pkill -x gitea; while pgrep -x gitea >/dev/null; do sleep 0.1; done; }
[ "$1" != stop ] || exit 0
echo "$PICORED_ROLE" >>/tmp/starts
setsid AS_GITEA web >/tmp/gitea.log 2>&1 &
for try in $(seq 300); do curl -sfo /dev/null 127.0.0.1:3000 && exit; sleep 0.2; done
exit 1
"#;

/// Adds the manual's settings to the app, and installs them.
fn apply(stage: &Stage, settings: &str) {
    let settings: Value = serde_json::from_str(&format!("{{{settings}}}")).expect("JSON");
    site::edit(stage.at("desk"), |file| {
        for (key, value) in settings.as_object().expect("keys") {
            file["apps"]["web"][key] = value.clone();
        }
    });
    for name in ["fra1", "par1"] {
        assert_eq!(stage.install(name).0, 0);
    }
}

#[test]
fn gitea_loses_nothing_in_a_failover_a_promotion_a_restart_and_on_the_way_back() {
    let Some(stage) = Net::new(&[&format!("{GITEA}/bin/gitea")]).and_then(|_| Stage::pair(App::Sqlite))
    else {
        return;
    };
    let [desk, fra1, par1] = ["desk", "fra1", "par1"].map(|name| stage.at(name));
    let gitea = format!(
        "{AS_SITE_USER} env -i PATH=/usr/bin USER=www-data HOME=/tmp /srv/gitea/bin/gitea -c /srv/app.ini"
    );

    // A check that saw the change of application would make the later stop a relapse, after which a primary waits for long.
    for server in [par1, fra1] {
        server.stop_cron();
        server.run("picored stop");
    }
    for server in [fra1, par1] {
        server.show(GITEA.as_ref(), "/srv/gitea");
        server.write("/srv/app.ini", &GITEA_SETTINGS.replace("/srv/data", "/var/lib/gitea"));
        server.write("/usr/local/bin/systemctl", &SYSTEMCTL.replace("AS_GITEA", &gitea));
        server.run(
            "install -d -o www-data /var/lib/gitea; chown www-data /srv/app.ini; chmod 755 /usr/local/bin/systemctl; pkill -x python3
             systemctl start gitea; rm /tmp/starts",
        );
    }
    fra1.run(&format!("{gitea} admin user create --admin --username ann --password secret-secret --email ann@example.com --must-change-password=false"));
    for server in [fra1, par1] {
        server.run("cron; picored run --cron");
    }
    for server in [fra1, par1] {
        wait_for("both to be up", || server.code("picored status").1.contains("2 of 2 alive").then_some(()));
    }
    stage.fail_over_to(FRA1);
    apply(&stage, from_manual("/var/lib/gitea"));

    let api = |address: &str, path: &str, body: Option<Value>| -> Option<Value> {
        let post =
            body.map(|body| format!("-H content-type:application/json -d '{body}'")).unwrap_or_default();
        let (code, said) = desk.code(&format!("curl -skf -u ann:secret-secret --connect-to ::{address}: {post} 'https://www.example.com/api/v1/{path}'"));
        serde_json::from_str(&said).ok().filter(|_| code == 0)
    };
    let post =
        |address: &str, path: &str, body: Value| wait_for(path, || api(address, path, Some(body.clone())));
    // Each write is an issue and a commit.
    let write = |address: &str, word: &str| {
        post(address, "repos/ann/book/issues", json!({ "title": format!("lantern {word}") }));
        post(address, &format!("repos/ann/book/contents/{word}"), json!({ "content": "YQ==" }));
    };
    let count =
        |address: &str, path: &str| api(address, path, None).and_then(|list| Some(list.as_array()?.len()));
    let assert_shows = |address: &str, writes: usize| {
        wait_for("the search index", || {
            (count(address, "repos/issues/search?q=lantern") == Some(writes)).then_some(())
        });
        // The repository has a README too.
        assert_eq!(count(address, "repos/ann/book/contents"), Some(writes + 1));
    };
    let starts = |server: &Machine| server.code("cat /tmp/starts").1;

    post(FRA1, "user/repos", json!({ "name": "book", "auto_init": true }));
    write(FRA1, "one");
    stage.copy("par1");
    fra1.run("systemctl stop gitea");
    stage.fail_over_to(PAR1);
    assert!(starts(par1).starts_with("standby\n"));
    assert_shows(PAR1, 1);
    fra1.run("systemctl start gitea");
    stage.fail_over_to(FRA1);

    write(FRA1, "two");
    par1.run("picored promote web");
    assert!(starts(par1).ends_with("primary\n"));
    stage.fail_over_to(PAR1);
    write(PAR1, "three");
    par1.run("systemctl restart gitea");
    assert_shows(PAR1, 3);

    stage.copy_as_standby("fra1");
    fra1.run("picored promote web");
    stage.fail_over_to(FRA1);
    write(FRA1, "four");
    assert_shows(FRA1, 4);
    fra1.run(&format!(
        "cd /var/lib/gitea/data/gitea-repositories/ann/book.git; {AS_SITE_USER} env -i git fsck"
    ));
}

#[test]
fn a_program_with_a_replaced_file_needs_the_command_and_a_failing_command_stops_the_promotion() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    fra1.run("echo one >/srv/data/journal");
    stage.copy("par1");
    par1.run("setsid sleep 500 >>/srv/data/journal 2>&1 &");
    fra1.run("echo two >>/srv/data/journal");

    let (code, said) = par1.code("picored promote web");
    assert!(code == 1 && said.contains("sleep still has the old /srv/data/journal open"), "{said}");
    apply(&stage, r#""role_command": "test -e /may || { echo no way; exit 1; }; pkill -xf 'sleep 500'""#);
    let (code, said) = par1.code("picored promote web");
    assert!(code == 1 && said.contains("no way"), "{said}");
    stage.write(FRA1, 1);

    par1.run("touch /may; picored promote web; ! pgrep -xf 'sleep 500'");
    stage.write(PAR1, 1);
    stage.copy_as_standby("fra1");
    stage.wait_until_well("par1");
}

#[test]
fn a_promotion_waits_for_the_standbys_run_of_the_command() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let command = "mkdir /tmp/busy || exit 1; [ $PICORED_ROLE = primary ] || sleep 30; rmdir /tmp/busy";
    apply(&stage, &format!(r#""role_command": "{command}""#));
    stage.write(FRA1, 1);
    stage.copy("par1");

    fra1.run("pkill -x python3");
    wait_for("the standby's run", || par1.try_run("test -d /tmp/busy").then_some(()));
    par1.run("picored promote web");

    stage.fail_over_to(PAR1);
    stage.write(PAR1, 1);
}

#[test]
fn a_standby_runs_the_command_after_a_promotion_that_has_failed() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    apply(&stage, r#""role_command": "touch /tmp/$PICORED_ROLE""#);
    stage.write(FRA1, 1);
    stage.copy("par1");

    // This stands for a promotion that waits for the primary's sshd.
    par1.run("flock /var/lib/picored-copy/apps/web/role-command.lock sleep 600 >/dev/null 2>&1 &");
    fra1.run("pkill -x python3");
    wait_for("the standby to wait", || par1.try_run("grep -q -- '-> FLOCK' /proc/locks").then_some(()));
    par1.run("test ! -e /tmp/standby; pkill -f 'sleep 60[0]'");

    stage.fail_over_to(PAR1);
    wait_for("the standby's run", || par1.try_run("test -e /tmp/standby").then_some(()));
}

#[test]
fn the_command_promotes_postgresql_with_its_own_replication() {
    let Some(stage) = Stage::pair(App::PostgreSql) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    for server in [fra1, par1] {
        server.write("/usr/local/bin/replication-lag", "#!/bin/sh\necho 1\n");
        server.run("chmod 755 /usr/local/bin/replication-lag");
    }
    let version = fra1.run("ls /etc/postgresql");
    apply(&stage, &from_manual("pg_ctlcluster").replace("15", version.trim()));

    fra1.run(&format!(
        "cd /etc/postgresql/*/main; echo \"listen_addresses = '*'\" >>postgresql.conf; echo 'host replication postgres {PAR1}/32 trust' >>pg_hba.conf
         cd /; pg_ctlcluster $(ls /etc/postgresql) main restart"
    ));
    par1.run(&format!(
        "cd /; pg_ctlcluster $(ls /etc/postgresql) main stop; rm -r /srv/db/*
         su postgres -c 'pg_basebackup -h {FRA1} -D /srv/db -R -c fast -N'; pg_ctlcluster $(ls /etc/postgresql) main start"
    ));
    for name in ["fra1", "par1"] {
        stage.restart_application(name);
    }
    stage.fail_over_to(FRA1);
    let mut entries = stage.write(FRA1, 2);
    wait_for("the replication", || {
        (App::PostgreSql.sql(par1, "SELECT COUNT(*) FROM entries;") == "2\n").then_some(())
    });

    stage.power_off("fra1");
    stage.fail_over_to(PAR1);
    assert_eq!(App::PostgreSql.sql(par1, "SELECT pg_is_in_recovery();"), "t\n");
    stage.prefer("par1");
    assert_eq!(stage.install("par1").0, 0);
    entries.extend(stage.write(PAR1, 1));
    assert!(entries.is_subset(&stage.visitor().read(PAR1)));
}

#[test]
fn events_run_on_the_primary_alone_and_the_promotion_asks_before_it_loses_writes() {
    let Some(stage) = Stage::pair(App::MariaDb) else { return };
    let (app, [fra1, par1]) = (stage.app, ["fra1", "par1"].map(|name| stage.at(name)));
    app.sql(
        fra1,
        "SET GLOBAL event_scheduler = ON; CREATE TABLE runs (host TEXT);
         CREATE DEFINER = site@'127.0.0.1' EVENT billing ON SCHEDULE EVERY 1 SECOND DO INSERT INTO runs VALUES (@@hostname);",
    );
    let state = |server: &Machine| app.sql(server, "SELECT status, definer FROM information_schema.events;");
    stage.copy("par1");
    assert_eq!(state(par1), "SLAVESIDE_DISABLED\tsite@127.0.0.1\n");

    stage.power_off("fra1");
    stage.fail_over_to(PAR1);
    let advice = "run `picored promote web` on par1, which loses up to";
    stage.wait_for_mail("picored promote web");
    for command in ["picored status", "picored why"] {
        let said = Vec::from_iter(par1.code(command).1.split_whitespace().map(String::from)).join(" ");
        assert!(said.contains(advice), "{said}");
    }
    let question = "Make par1 the primary";
    converse(par1, "! picored promote web", &[(question, "")]);
    let screen = converse(par1, "picored promote web", &[(question, "y")]);
    let without_numbers = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "").replace("m s", "s");
    for line in from_manual(question).lines().skip(1) {
        assert!(
            without_numbers(&screen).contains(&without_numbers(line)),
            "standby.md has: {line}\n{screen}"
        );
    }

    assert_eq!(state(par1), "ENABLED\tsite@127.0.0.1\n");
    wait_for("the event", || (app.sql(par1, "SELECT MAX(host) FROM runs;") == "par1\n").then_some(()));
    stage.boot("fra1");
    stage.copy_as_standby("fra1");
    assert_eq!(state(fra1), "SLAVESIDE_DISABLED\tsite@127.0.0.1\n");
}

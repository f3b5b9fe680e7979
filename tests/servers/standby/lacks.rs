//! Whatever the primary stores arrives, and a standby that could not take over says why.

use serde_json::json;

use super::stage::{App, FRA1, PAR1, Stage};
use crate::machines::{Net, wait_for};
use crate::site;

const NEWER_POSTGRESQL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/tools/newest");

/// `picored copy` and `status` must name it.
#[track_caller]
fn assert_lacks(stage: &Stage, words: &str) {
    let (code, said) = stage.at("par1").code("picored copy");
    assert!(code == 1 && said.contains(words), "{said}");
    let (code, status) = stage.at("par1").code("picored status");
    assert!(code == 1 && status.contains(words), "{said}{status}");
}

#[test]
fn a_link_that_leads_out_is_not_followed_and_deletes_nothing() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    fra1.run("cd /srv/data; mkdir 2027; for n in $(seq 40); do echo picture >2027/$n; done; ln -s /usr/share/wordpress package; ln -s gone broken");
    stage.copy("par1");

    fra1.run("cd /srv/data; mv 2027 /srv/volume; ln -s /srv/volume 2027; su -s /bin/sh www-data -c 'ln -s /etc/shadow secret'");
    assert_lacks(&stage, "/srv/data/2027 is a link to /srv/volume, which is not copied");
    stage.wait_for_mail("/srv/data/2027 is a link to /srv/volume");
    assert_eq!(par1.run("cd /srv/data; ls 2027/ | wc -l; readlink secret"), "40\n/etc/shadow\n");
    assert!(stage.install("par1").1.contains("WARNING: this standby could not take over fully"));
    let (code, said) = par1.code("picored promote web");
    assert!(code == 1 && said.contains("is a link to /srv/volume"), "{said}");

    site::edit(stage.at("desk"), |file| {
        file["apps"]["web"]["copy"].as_array_mut().expect("a list").push(json!("/srv/volume"))
    });
    for name in ["fra1", "par1"] {
        assert_eq!(stage.install(name).0, 0);
    }
    stage.wait_until_well("par1");
    assert_eq!(par1.run("cd /srv/data; ls 2027/ | wc -l; readlink 2027"), "40\n/srv/volume\n");
}

#[test]
fn the_sites_user_must_be_able_to_write_on_the_standby() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));

    par1.run("chown root: /srv/data/site.db; chmod 600 /srv/data/site.db");
    stage.copy("par1");
    assert_eq!(par1.run("stat -c '%U %a' /srv/data/site.db"), fra1.run("stat -c '%U %a' /srv/data/site.db"));

    par1.run("chmod 700 /srv");
    assert_lacks(&stage, "www-data cannot write to /srv/data here");
    par1.run("chmod 755 /srv");

    par1.run("mount -o remount,size=16m /srv");
    assert_lacks(&stage, "too little disk space at /srv/data");
    par1.run("mount -o remount,size=1g,nr_inodes=2000 /srv; mkdir /srv/full; cd /srv/full; touch $(seq 2000) 2>/dev/null; cd /");
    assert_lacks(&stage, "inode");
    par1.run("rm -r /srv/full");

    fra1.run("useradd -u 4001 editor; install -o editor /dev/null /srv/data/page");
    assert_lacks(&stage, "the user editor owns files in /srv/data, but is missing here");
    par1.run("useradd --system editor");
    stage.copy("par1");
    assert_eq!(par1.run("stat -c %U /srv/data/page"), "editor\n");
}

#[test]
fn mariadb_brings_its_users_many_tables_and_large_rows() {
    let Some(stage) = Stage::pair(App::MariaDb) else { return };
    let (app, [fra1, par1]) = (stage.app, ["fra1", "par1"].map(|name| stage.at(name)));
    app.sql(
        fra1,
        "SET GLOBAL max_allowed_packet = 64 * 1024 * 1024; CREATE TABLE changes (at DATETIME); CREATE TABLE files (content LONGBLOB);
         CREATE USER owner@localhost IDENTIFIED BY 'secret'; GRANT ALL ON *.* TO owner@localhost;
         CREATE DEFINER = owner@localhost TRIGGER noted AFTER INSERT ON entries FOR EACH ROW INSERT INTO changes VALUES (NOW());
         CREATE TABLE gone (a INT); CREATE VIEW broken AS SELECT a FROM gone; DROP TABLE gone;
         CREATE ROLE writers; CREATE ROLE editors; GRANT ALL ON site.* TO writers; GRANT writers TO editors;
         CREATE USER editor@localhost IDENTIFIED BY 'secret'; GRANT editors TO editor@localhost; SET DEFAULT ROLE editors FOR editor@localhost;
         CREATE USER importer@localhost IDENTIFIED BY 'secret'; GRANT SELECT, INSERT ON *.* TO importer@localhost;",
    );
    app.sql(fra1, "INSERT INTO files VALUES (REPEAT(CONCAT(RANDOM_BYTES(999), 0x00), 20000));");
    app.sql(fra1, &many_tables());
    stage.copy("par1");
    let sum = "SELECT MD5(content) FROM files; SELECT * FROM table_600;";
    assert_eq!(app.sql(par1, sum), app.sql(fra1, sum));
    assert_eq!(app.sql(par1, "SELECT @@max_allowed_packet;"), "16777216\n");
    assert!(
        !par1.try_run("mariadb -uowner -psecret -e 'DO 0'"),
        "an administrator's password stays on his server"
    );

    par1.run("for user in editor importer; do mariadb -u$user -psecret site -e 'SELECT * FROM entries' || exit; done");
    assert!(!par1.try_run("mariadb -uimporter -psecret -e 'SELECT * FROM mysql.user'"));

    // A reader who keeps a transaction open neither holds the load up, nor sees its rows.
    app.sql(fra1, "UPDATE table_1 SET id = 7;");
    let script = "BEGIN; SELECT id FROM table_1; \nsystem picored copy >/dev/null\nSELECT id FROM table_1; COMMIT; SELECT id FROM table_1;";
    let seen = app.sql(par1, script);
    assert!(["1\n1\n7\n", "7\n7\n7\n"].contains(&&*seen), "{seen}");

    app.sql(
        fra1,
        "CREATE DATABASE other; CREATE TABLE other.a (a INT); CREATE VIEW far AS SELECT a FROM other.a;",
    );
    let entries = stage.write(FRA1, 1);
    assert_lacks(&stage, "cannot be created here");
    assert_eq!(stage.stored("par1"), entries);
    app.sql(par1, "CREATE DATABASE other; CREATE TABLE other.a (a INT); SET GLOBAL read_only = 1;");
    assert_lacks(&stage, "switch read_only off");
    app.sql(par1, "SET GLOBAL read_only = 0;");

    par1.run("picored promote web");
    stage.write(PAR1, 1);
    assert_eq!(app.sql(par1, "SELECT COUNT(*) FROM changes;"), "2\n");
}

#[test]
fn postgresql_brings_its_roles_many_tables_and_a_publication() {
    let Some(stage) = Stage::pair(App::PostgreSql) else { return };
    let (app, [fra1, par1]) = (stage.app, ["fra1", "par1"].map(|name| stage.at(name)));
    app.sql(fra1, &(many_tables() + "CREATE TABLE keyless (a int); INSERT INTO keyless VALUES (1);"));
    app.sql_as_admin(
        fra1,
        "CREATE PUBLICATION everything FOR ALL TABLES; CREATE ROLE readers; GRANT SELECT ON entries TO readers;
         CREATE USER report PASSWORD 'secret' IN ROLE readers; ALTER ROLE report SET search_path = shop, public;",
    );
    stage.copy("par1");
    par1.run("PGPASSWORD=secret psql -h 127.0.0.1 -U report site -Atc 'TABLE entries; SHOW search_path' | grep 'shop, public'");

    // A reader who keeps a transaction open holds no load up, and a migration leaves the other tables alone.
    let table_id = "SELECT 'table_2'::regclass::oid;";
    let id_before = app.sql(par1, table_id);
    app.sql(fra1, "INSERT INTO keyless VALUES (2); ALTER TABLE table_1 ADD COLUMN more int;");
    let script = "BEGIN; LOCK keyless, table_2 IN ACCESS SHARE MODE;\n\\! picored copy >/dev/null\nSELECT COUNT(*) FROM keyless; COMMIT;";
    par1.write("/tmp/script", script);
    let seen = par1.run(
        "su postgres -c 'psql -qc \"CREATE USER root SUPERUSER\"' 2>/dev/null; psql -XqAt site </tmp/script",
    );
    assert_eq!((&*seen, app.sql(par1, table_id)), ("2\n", id_before));
    assert_eq!(app.sql(par1, "SELECT pubname, pubdelete FROM pg_publication;"), "everything|t\n");

    app.sql_as_admin(fra1, "REVOKE readers FROM report; GRANT SELECT ON keyless TO report; CREATE USER boss SUPERUSER; ALTER TABLE keyless OWNER TO boss;");
    assert_lacks(&stage, "the role \"boss\" is no SUPERUSER here");
    assert_eq!(app.sql(par1, "SELECT pg_has_role('report', 'readers', 'member');"), "f\n");
    app.sql_as_admin(par1, "ALTER ROLE boss SUPERUSER;");

    app.sql_as_admin(fra1, "ALTER ROLE report SET search_path = public;");
    assert_lacks(&stage, "run `ALTER ROLE \"report\" SET search_path TO 'public'`");
    app.sql_as_admin(par1, "ALTER ROLE report SET search_path TO 'public';");
    stage.copy("par1");
}

fn many_tables() -> String {
    (1..=600).map(|n| format!("CREATE TABLE table_{n} (id INT PRIMARY KEY, words TEXT); INSERT INTO table_{n} VALUES ({n}, 'a');\n")).collect()
}

#[test]
fn another_version_of_postgresql_is_a_warning_and_is_copied_in_both_directions() {
    let Some(_) = Net::new(&[&format!("{NEWER_POSTGRESQL}/bin/initdb")]) else { return };
    let Some(stage) = Stage::pair(App::PostgreSql) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let mut entries = stage.write(FRA1, 2);
    App::PostgreSql.sql(fra1, "SELECT lo_from_bytea(0, 'a');");

    // The programs work only at the path at which they were installed.
    let home = std::fs::canonicalize(NEWER_POSTGRESQL).expect("it exists");
    let bin = format!("{}/bin", home.display());
    par1.show(&home, &home.to_string_lossy());
    let pause = stage.pause_copies("par1");
    par1.run(&format!(
        "pg_ctlcluster $(ls /etc/postgresql) main stop; ln -s {bin}/psql {bin}/pg_dump {bin}/pg_restore /usr/local/bin
         mkdir /srv/newer; chown postgres: /srv/newer; cd /
         su postgres -c '{bin}/initdb -N -A trust -E UTF8 /srv/newer; {bin}/pg_ctl -D /srv/newer -l /srv/newer/log -o \"-k /run/postgresql,/tmp\" start
                         {bin}/createuser www-data; {bin}/createdb -O www-data site'"
    ));
    drop(pause);
    par1.code("picored copy");
    stage.restart_application("par1");
    wait_for("the application's check", || (par1.code("picored status").0 == 1).then_some(()));
    assert_lacks(&stage, "install the same version on both");
    assert_eq!(stage.stored("par1"), entries);

    assert!(!par1.try_run("picored promote web"));
    par1.run("picored promote web --force");
    App::PostgreSql.sql(
        par1,
        "ALTER TABLE entries ADD COLUMN rank int NOT NULL DEFAULT 1; SELECT lo_from_bytea(0, 'b');",
    );
    entries.extend(stage.write(PAR1, 1));
    stage.wait_for_mail("par1 has PostgreSQL 1");
    // fra1 may not have heard of the promotion yet.
    let said = wait_for("a copy from par1", || {
        let (_, said) = fra1.code("picored copy");
        said.contains("install the same version").then_some(said)
    });
    assert_eq!(stage.stored("fra1"), entries, "{said}");
    assert_eq!(App::PostgreSql.sql(fra1, "SELECT COUNT(*) FROM pg_largeobject_metadata;"), "2\n");
}

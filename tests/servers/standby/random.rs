//! Random changes to rows, schemas and files. After each copy the standby equals the primary, as the databases' own tools see it.
//! Meanwhile a reader on the standby keeps its connection. `SEED=7` plays other changes, and `ROUNDS=100` more.

use std::collections::BTreeSet;

use picored::rng::Rng;

use super::stage::{AS_SITE_USER, App, Stage};
use crate::machines::{Machine, wait_for};

/// The reader's tables. Each round changes both in one transaction.
const WATCHED: &str = "CREATE TABLE stamp (round INT PRIMARY KEY); INSERT INTO stamp VALUES (0);
    CREATE TABLE marks (round INT PRIMARY KEY); INSERT INTO marks VALUES (0);
    CREATE VIEW summary AS SELECT (SELECT MAX(round) FROM stamp) AS a, (SELECT COUNT(*) - 1 FROM marks) AS b;";
const FILES: &str = "cd /srv/data/uploads; find . \\( -type d -printf '%p %m %u %g\\n' \\) -o -printf '%p %m %u %g %s %T@ %l\\n' | sort
    find . ! -type l -print0 | sort -z | xargs -0 getfattr -d -m '^(user|system)\\.' -e hex; find . -type f -size -9999k -exec md5sum {} + | sort";

/// In these, `{t}` and `{u}` stand for two tables that may exist, `{n}` for a new number, and `{c}` for one of the `COLUMNS`. A statement that the primary refuses changes nothing.
const COMMON_CHANGES: &[&str] = &[
    "INSERT INTO {t} (words) VALUES ('it''s {n}'), (NULL), ('NULL'), (''), ('größer 🙂')",
    "UPDATE {t} SET words = 'changed {n}' WHERE id % 2 = 0",
    "DELETE FROM {t} WHERE id % 3 = 0",
    "ALTER TABLE {t} ADD COLUMN extra INT DEFAULT {n}",
    "ALTER TABLE {t} DROP COLUMN extra",
    "ALTER TABLE {t} RENAME TO {u}",
    "DROP TABLE {t}",
    "CREATE INDEX index_{n} ON {t} (ratio)",
    "CREATE VIEW view_{t} AS SELECT id, words FROM {u}",
    "CREATE VIEW view_{t} AS SELECT id, words FROM view_{u}",
    "DROP VIEW view_{t}",
    "CREATE VIEW {t} AS SELECT 1 AS id, 'a' AS words",
    "DROP VIEW {t}",
    "ALTER TABLE marks ADD COLUMN extra_{n} INT",
];
const SQLITE_CHANGES: &[&str] = &[
    "CREATE TABLE {t} (id INTEGER PRIMARY KEY AUTOINCREMENT, words TEXT, ratio REAL, bytes BLOB)",
    "CREATE TABLE {t} (id INT DEFAULT {n} PRIMARY KEY, words TEXT, ratio REAL, bytes BLOB) WITHOUT ROWID",
    "INSERT INTO {t} (ratio, bytes) VALUES (1.0 / {n}, randomblob(3000))",
    "CREATE TRIGGER trigger_{n} AFTER INSERT ON {t} BEGIN SELECT {n}; END",
    "VACUUM",
    "ALTER TABLE {t} ADD COLUMN column_{n} {c}",
    "PRAGMA journal_mode = DELETE; PRAGMA page_size = 8192; VACUUM; PRAGMA journal_mode = WAL",
];
const MYSQL_CHANGES: &[&str] = &[
    "CREATE TABLE {t} (id INT AUTO_INCREMENT PRIMARY KEY, words TEXT, ratio FLOAT, bytes BLOB, parent INT) CHARSET utf8mb4 COMMENT ' AUTO_INCREMENT=5'",
    "CREATE TABLE {t} (id INT AUTO_INCREMENT PRIMARY KEY, words TEXT, ratio FLOAT, bytes BLOB, parent INT, flags BIT(9) DEFAULT 300, \
     seen TIMESTAMP(3) DEFAULT CURRENT_TIMESTAMP(3), place POINT DEFAULT (POINT(1, 2)), kind ENUM('2', '1') DEFAULT '1', facts JSON DEFAULT ('[1]'), \
     twice INT AS (parent * 2), hidden INT DEFAULT 7 INVISIBLE, CONSTRAINT check_{n} CHECK (ratio < 5)) CHARSET utf8mb4",
    "INSERT INTO {t} (ratio, bytes) VALUES (1 / 3e0 + 1e-7 * {n}, CONCAT(RANDOM_BYTES(1000), 0x5c270d0a001a09))",
    "SET sql_mode = NO_AUTO_VALUE_ON_ZERO; INSERT INTO {t} (id, words) VALUES (0, 'a\\\\b\\n;\\r\\n\\tend')",
    "TRUNCATE {t}",
    "ALTER TABLE {t} AUTO_INCREMENT = {n}00",
    "ALTER TABLE {t} ENGINE = MyISAM",
    "ALTER TABLE {t} ENGINE = InnoDB",
    "ALTER TABLE {t} ADD CONSTRAINT key_{t} FOREIGN KEY (parent) REFERENCES {u} (id) ON DELETE CASCADE",
    "ALTER TABLE {t} DROP FOREIGN KEY key_{t}",
    "UPDATE {t} SET parent = (SELECT lowest FROM (SELECT MIN(id) AS lowest FROM {u}) ids)",
    "CREATE TRIGGER trigger_{t} BEFORE INSERT ON {u} FOR EACH ROW SET NEW.words = CONCAT(NEW.words, ' {n}')",
    "CREATE TRIGGER trigger_{t} BEFORE INSERT ON {u} FOR EACH ROW PRECEDES trigger_{u} SET NEW.ratio = 0.{n}",
    "CREATE TRIGGER trigger_{t} BEFORE INSERT ON marks FOR EACH ROW SET @seen = {n}",
    "DROP TRIGGER trigger_{t}",
    "DROP FUNCTION IF EXISTS function_{t};\nDELIMITER //\nCREATE FUNCTION function_{t} () RETURNS TEXT DETERMINISTIC BEGIN -- a ;; comment\nRETURN 'a;;{n}'; END//\nDO 0",
    "CREATE VIEW view_{t} AS SELECT 1 AS id, function_{u}() AS words",
    "SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'; CREATE PROCEDURE \"procedure_{t}\" () SELECT 'a\\'",
    "DROP PROCEDURE procedure_{t}",
    "CREATE EVENT event_{t} ON SCHEDULE EVERY {n} YEAR DISABLE DO DELETE FROM stamp",
    "DROP EVENT event_{t}",
    "CREATE USER IF NOT EXISTS user_{t}@localhost IDENTIFIED BY 'secret'; GRANT SELECT, UPDATE (round) ON stamp TO user_{t}@localhost",
    "GRANT EXECUTE ON FUNCTION function_{u} TO user_{t}@localhost",
    "REVOKE SELECT ON stamp FROM user_{t}@localhost",
    "ALTER USER user_{t}@localhost IDENTIFIED BY 'secret {n}'",
    "CREATE EVENT event_{t} ON SCHEDULE EVERY {n} YEAR STARTS '2037-01-01' DO DELETE FROM stamp",
    "ALTER TABLE {t} ADD COLUMN column_{n} {c}",
    "ALTER TABLE {t} ADD COLUMN column_{n} {c}; INSERT INTO {t} (column_{n}) VALUES (1), (2)",
    "ALTER TABLE {t} ADD FULLTEXT KEY (words)",
    LOCAL_DATE,
];
const LOCAL_DATE: &str = "SET time_zone = DEFAULT; ALTER TABLE {t} ADD at TIMESTAMP NULL DEFAULT '2027-03-01 00:30:00', ADD day DATE AS (DATE(at)) STORED";
const MYSQL_COLUMNS: &[&str] = &[
    "ENUM('👍', '👎', 'why?') CHARSET utf8mb4 COLLATE utf8mb4_bin DEFAULT '👎'",
    "SET('🎉', '🙂', 'it''s') CHARSET utf8mb4 COLLATE utf8mb4_bin DEFAULT '🎉,it''s'",
    "ENUM('größer', '👍') CHARSET utf16 COLLATE utf16_bin DEFAULT '👍'",
    "ENUM('größer', 'ÿ') CHARSET latin1 DEFAULT 'ÿ'",
    "VARCHAR(9) CHARSET utf8mb4 DEFAULT 'é🙂'",
    "VARCHAR(9) CHARSET cp1251 DEFAULT x'98C0'",
    "VARCHAR(9) CHARSET sjis DEFAULT x'955C'",
    "CHAR(3) CHARSET ucs2 DEFAULT 'a'",
    "BINARY(3) DEFAULT x'FF0027'",
    "DECIMAL(40, 20) DEFAULT 1.5",
    "DOUBLE DEFAULT 0.30000000000000004",
    "DATETIME(6) DEFAULT '2027-03-28 02:30:00.000001'",
    "TIME(2) DEFAULT '-800:00:00.5'",
    "YEAR DEFAULT 2155",
    "BIGINT UNSIGNED DEFAULT 18446744073709551615",
    "LINESTRING DEFAULT (ST_GeomFromText(CONCAT('LINESTRING(0 0', REPEAT(',1 1', 20), ')')))",
];
const ONLY_MYSQL_CHANGES: &[&str] = &[
    "UPDATE {t} SET facts = JSON_OBJECT('price', {n}.50, 'it''s \\\\', JSON_ARRAY(1 / {n}e0, 12345678901234567890.123, 'a\\n🙂', NULL))",
    "CREATE ROLE zone_{t}; GRANT zone_{t} TO user_{t}@localhost; SET DEFAULT ROLE zone_{t} TO user_{t}@localhost",
];
const MARIADB_CHANGES: &[&str] = &[
    "CREATE SEQUENCE IF NOT EXISTS numbers NOCACHE; CREATE TABLE {t} (id INT DEFAULT NEXTVAL(numbers), words TEXT, ratio FLOAT, bytes BLOB) CHARSET utf8mb4",
    "ALTER TABLE {t} ADD SYSTEM VERSIONING",
    "ALTER TABLE {t} ENGINE = Aria",
    "ALTER TABLE {t} ADD COLUMN address INET6 DEFAULT '::1', ADD COLUMN token UUID DEFAULT UUID()",
    "ALTER DATABASE site CHARACTER SET utf8mb4",
];
const POSTGRESQL_CHANGES: &[&str] = &[
    "CREATE TABLE {t} (id serial PRIMARY KEY, words text, ratio real, bytes bytea, parent int, mood mood, size size, facts hstore DEFAULT 'a=>b')",
    "CREATE TABLE {t} (id int GENERATED ALWAYS AS IDENTITY, words text, ratio real, bytes bytea, twice int GENERATED ALWAYS AS (id * 2) STORED)",
    "CREATE TABLE {t} (id serial PRIMARY KEY, words text, ratio real, bytes bytea) PARTITION BY RANGE (id); \
     CREATE TABLE part_{n} PARTITION OF {t} FOR VALUES FROM (0) TO (1000)",
    "CREATE TABLE part_{n} PARTITION OF {t} FOR VALUES FROM ({n}000) TO ({n}999)",
    "CREATE TABLE {t} () INHERITS ({u})",
    "INSERT INTO {t} (ratio, bytes, words) VALUES (1.0 / {n}, '\\x5c2e0a00', E'\\\\.\\n-- Name: a; Type: TABLE; Schema: public; Owner: b')",
    "TRUNCATE {t} CASCADE",
    "DROP TABLE {t} CASCADE",
    "ALTER TABLE {t} ADD CONSTRAINT key_{t} FOREIGN KEY (parent) REFERENCES {u} (id) ON DELETE CASCADE",
    "ALTER TABLE {t} DROP CONSTRAINT key_{t}",
    "ALTER TABLE {t} ADD CONSTRAINT check_{n} CHECK (id > 2) NOT VALID",
    "ALTER TABLE {t} ALTER COLUMN words SET DEFAULT 'default {n}'",
    "CREATE VIEW view_{t} AS SELECT id, words FROM {u} GROUP BY id",
    "CREATE MATERIALIZED VIEW stored_{t} AS SELECT id FROM {u}",
    "CREATE UNIQUE INDEX ON stored_{t} (id)",
    "REFRESH MATERIALIZED VIEW stored_{t}",
    "CREATE OR REPLACE FUNCTION function_{t} () RETURNS trigger LANGUAGE plpgsql AS $body$ BEGIN\n--\n-- Name: a; Type: TABLE; Schema: public; Owner: b\n--\n\
     NEW.words := NEW.words || $$ {n};\n$$; RETURN NEW; END $body$",
    "CREATE TRIGGER trigger_{t} BEFORE INSERT ON {t} FOR EACH ROW EXECUTE FUNCTION function_{u}()",
    "ALTER TABLE {t} ENABLE ALWAYS TRIGGER trigger_{t}",
    "DROP FUNCTION function_{t} CASCADE",
    "CREATE TYPE type_{t} AS ENUM ('a'); ALTER TABLE {u} ADD COLUMN kind type_{t} DEFAULT 'a'",
    "ALTER TYPE type_{t} ADD VALUE 'value {n}'",
    "CREATE TYPE pair_{t} AS (a int, b mood[]); CREATE STATISTICS statistics_{t} ON id, words FROM {u}",
    "DROP TYPE pair_{t}; DROP STATISTICS statistics_{t}",
    "CREATE SCHEMA \"odd; {t}\" CREATE TABLE \"a \"\"b\" (id int); INSERT INTO \"odd; {t}\".\"a \"\"b\" VALUES ({n})",
    "DROP SCHEMA \"odd; {t}\" CASCADE",
    "COMMENT ON TABLE {t} IS E'it IS {n};\\n'",
    "COMMENT ON TABLE {t} IS NULL",
    "RESET ROLE; CREATE ROLE role_{t} LOGIN PASSWORD 'secret'; GRANT USAGE ON SCHEMA public TO role_{t}",
    "GRANT SELECT, UPDATE (words) ON {t} TO role_{u} WITH GRANT OPTION",
    "REVOKE SELECT ON {t} FROM role_{u}",
    "RESET ROLE; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO role_{t}",
    "RESET ROLE; ALTER ROLE role_{t} IN DATABASE site SET search_path = \"$user\", shop; GRANT CREATE ON DATABASE site TO role_{t}",
    "ALTER DATABASE site SET work_mem = '{n}MB'",
    "ALTER TABLE {t} ENABLE ROW LEVEL SECURITY; CREATE POLICY policy_{n} ON {t} USING (true)",
    "ALTER TABLE {t} DISABLE ROW LEVEL SECURITY",
    "RESET ROLE; CREATE PUBLICATION publication_{t} FOR TABLE {u}",
    "RESET ROLE; DROP PUBLICATION publication_{t}",
    "SELECT lo_from_bytea(0, 'object {n}')",
    "SELECT lo_unlink(min(oid)) FROM pg_largeobject_metadata",
    "ALTER TABLE {t} ADD COLUMN column_{n} {c}",
    "ALTER TABLE {t} ADD COLUMN column_{n} {c}",
    "CREATE TABLE {t} (id serial, words text, ratio real, bytes bytea, mood mood DEFAULT 'fine') PARTITION BY HASH (mood); \
     CREATE TABLE part_{n}_0 PARTITION OF {t} FOR VALUES WITH (MODULUS 2, REMAINDER 0); \
     CREATE TABLE part_{n}_1 PARTITION OF {t} FOR VALUES WITH (MODULUS 2, REMAINDER 1); INSERT INTO {t} (mood) SELECT unnest(enum_range(NULL::mood))",
    "CREATE INDEX ON {t} (outer_step(id))",
    "ALTER TABLE {t} ADD COLUMN stepped int GENERATED ALWAYS AS (outer_step(id)) STORED",
    "ALTER TABLE {t} ADD COLUMN until timestamptz DEFAULT clock_timestamp() CONSTRAINT future CHECK (until >= now()); \
     COMMENT ON CONSTRAINT future ON {t} IS 'no past'",
    "ALTER DATABASE site SET DateStyle = 'SQL, DMY'; ALTER DATABASE site SET extra_float_digits = -3",
];
const POSTGRESQL_COLUMNS: &[&str] = &[
    "double precision DEFAULT 0.1::float8 + 0.2",
    "numeric DEFAULT 1.500",
    "money DEFAULT 12.5",
    "interval DEFAULT '-1 day +2 hours'",
    "timestamptz DEFAULT '2027-02-03 04:05:06.7+09'",
    "char(4) DEFAULT 'é🙂'",
    "json DEFAULT '{ \"a\" : 1.50 }'",
    "xml DEFAULT 'a <b/>'",
    "int[] DEFAULT '[0:1]={1,NULL}'",
    "point DEFAULT '(1.5,2)'",
    "tsvector DEFAULT 'a:1 b'",
    "regclass DEFAULT 'stamp'",
    "text COLLATE \"POSIX\" DEFAULT ''",
];
const SQLITE_COLUMNS: &[&str] = &["DEFAULT x'ff00'", "TEXT DEFAULT '🙂'", "REAL AS (ratio * 2)"];
const FILE_CHANGES: &[&str] = &[
    "mkdir -p {t} && head -c {n} /dev/urandom >'{t}/a [file]*'",
    "echo {n} >>{t}.log",
    "echo {n} >{t}.log",
    "rm -r {t}",
    "mv {t} {u}",
    "rm -rf {t}; echo {n} >{t}",
    "ln -sfn {u}.log {t}.link && touch {u}.log",
    "chown -R www-data:mail {t}; chmod 2750 {t}; find {t} -type f -exec chmod g-s {} +",
    "setfacl -m u:mail:rw {t}.log",
    "setfacl -d -m g:www-data:rwx {t}",
    "setfacl -b -R .",
    "setfattr -n user.checked -v {n} {t}.log",
    "for name in {t} {u}; do head -c 9 /dev/urandom >$name.same; touch -d 2020-01-01 $name.same; done",
    "mv {t}.same swap && mv {u}.same {t}.same; mv swap {u}.same",
    "truncate -s 50M {t}.sparse; ln -f {t}.sparse {u}.hard",
];

#[test]
fn sqlite_follows_random_changes() {
    follow(App::Sqlite, SQLITE_CHANGES);
}

#[test]
fn mariadb_follows_random_changes() {
    follow(App::MariaDb, &[MYSQL_CHANGES, MARIADB_CHANGES].concat());
}

#[test]
fn mysql_follows_random_changes() {
    // Beside a `CHECK`, such a column does not always arrive (see `tools/standby/README.md`). So it goes into a table without one.
    let local_date = LOCAL_DATE.replace("{t}", "marks");
    let changes = MYSQL_CHANGES.iter().map(|&change| if change == LOCAL_DATE { &local_date } else { change });
    follow(App::MySql, &Vec::from_iter(changes.chain(ONLY_MYSQL_CHANGES.iter().copied())));
}

#[test]
fn postgresql_follows_random_changes() {
    follow(App::PostgreSql, POSTGRESQL_CHANGES);
}

/// The first two of `own_changes` create a table.
fn follow(app: App, own_changes: &[&str]) {
    let Some(stage) = Stage::pair(app) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let (seed, rounds) = (number_in("SEED", 1), number_in("ROUNDS", 20));
    let columns = match app {
        App::Sqlite => SQLITE_COLUMNS,
        App::PostgreSql => POSTGRESQL_COLUMNS,
        _ => MYSQL_COLUMNS,
    };
    let mut dice = Dice { rng: Rng::new(seed), last_number: 1, columns };

    app.sql(fra1, WATCHED);
    if app == App::PostgreSql {
        app.sql(fra1, "CREATE EXTENSION hstore; CREATE TYPE mood AS ENUM ('fine', 'a', 'b', 'c', 'd'); CREATE DOMAIN size AS varchar CHECK (VALUE IN ('s', 'm'));
            CREATE FUNCTION inner_step(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 + 1';
            CREATE FUNCTION outer_step(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT inner_step($1)';");
    } else if app != App::Sqlite {
        app.sql(fra1, "SET GLOBAL time_zone = '+09:00';");
        for server in [fra1, par1] {
            server.write("/root/.my.cnf", "[mysql]\nbinary-as-hex\n");
        }
    }
    stage.copy("par1");
    let types = type_ids(app, par1);
    par1.write("/reader.py", include_str!("reader.py"));
    par1.run(&format!(
        "chmod 644 /reader.py; setsid {AS_SITE_USER} env -i /usr/bin/python3 /reader.py {} 'SELECT * FROM summary' >/tmp/seen 2>&1 &",
        app.driver()
    ));

    let changes = [own_changes, &own_changes[..2], COMMON_CHANGES, &COMMON_CHANGES[..3]].concat();
    for round in 1..=rounds {
        // A copy in the middle of a round would be right too, but the test could not repeat it.
        let pause = stage.pause_copies("par1");
        // Each third round keeps the schema.
        let allowed = if round % 3 == 0 { &COMMON_CHANGES[..3] } else { &changes };
        let script = String::from_iter((0..25).map(|_| format!("{}\0", dice.draw(allowed))));
        run_each(app, fra1, &script);
        fra1.run(&format!(
            "cd /srv/data/uploads\n{}true",
            String::from_iter((0..4).map(|_| format!("({}) 2>/dev/null\n", dice.draw(FILE_CHANGES))))
        ));
        app.sql(
            fra1,
            &format!(
                "BEGIN; UPDATE stamp SET round = {round}; INSERT INTO marks (round) VALUES ({round}); COMMIT;"
            ),
        );
        if round % 4 == 0 {
            run_each(
                app,
                par1,
                &format!("{}\0{}\0", dice.draw(&COMMON_CHANGES[..3]), dice.draw(&COMMON_CHANGES[..8])),
            );
        }
        drop(pause);

        // The changes may take away half of all rows or files.
        let (code, said) = par1.code(
            "picored copy || { picored copy 2>&1 | grep -q 'shrunk by half' && picored copy web --force; }",
        );
        let context = format!("SEED={seed}, round {round}, after {}", script.replace('\0', ";\n"));
        assert_eq!(code, 0, "{said}\n{context}");
        assert_same(&contents(app, fra1), &contents(app, par1), &context);
        assert_same(&fra1.run(FILES), &par1.run(FILES), &context);
        let said = stage.copy("par1");
        assert!(said.contains("is up to date"), "a second copy changes something: {said}{context}");
        wait_for("the reader", || {
            par1.run("tail -n 1 /tmp/seen").starts_with(&format!("{round} ")).then_some(())
        });
    }

    assert_eq!(
        par1.run("cat /tmp/seen"),
        String::from_iter((0..=rounds).map(|round| format!("{round} {round}\n"))),
        "SEED={seed}"
    );
    assert_eq!(type_ids(app, par1), types, "no change has touched these types");
}

struct Dice {
    rng: Rng,
    last_number: u32,
    columns: &'static [&'static str],
}

impl Dice {
    fn draw(&mut self, changes: &[&str]) -> String {
        self.last_number += 1;
        let change = changes[self.rng.below(changes.len())].replace("{n}", &self.last_number.to_string());
        change
            .replace("{c}", self.columns[self.rng.below(self.columns.len())])
            .replace("{t}", &format!("t{}", self.rng.below(4)))
            .replace("{u}", &format!("t{}", self.rng.below(4)))
    }
}

/// Runs each change, which a zero byte ends, in a session of its own.
fn run_each(app: App, server: &Machine, changes: &str) {
    let client = match app {
        App::Sqlite => "sqlite3 -bail -cmd '.timeout 30000' /srv/data/site.db",
        App::PostgreSql => {
            "(echo 'SET ROLE \"www-data\";'; cat) | su postgres -c 'psql -X1q -v ON_ERROR_STOP=1 site'"
        }
        _ => "mysql --default-character-set=utf8mb4 --comments site",
    };
    server.write("/tmp/changes", changes);
    server.write("/tmp/client", client);
    server.run("cd /; xargs -0 -n 1 sh -c 'printf %s \"$0\" | sh /tmp/client; true' </tmp/changes");
}

/// All that the database has, as its own tools print it.
fn contents(app: App, server: &Machine) -> String {
    match app {
        App::Sqlite => server.run("sqlite3 -cmd '.timeout 30000' /srv/data/site.db .dump"),
        // PostgreSQL words the domain's check in another way once it has loaded it.
        // The rows of a hash partition lie in another one on each server, and pg_dump prints none of a materialized view.
        App::PostgreSql => {
            server.run("cd /; su postgres -c 'pg_dump --create site; pg_dumpall --roles-only' | grep -v '^.[un]*restrict\\|ARRAY\\['")
                + &app.sql_as_admin(server, "SELECT format('SELECT %L, * FROM %I', matviewname, matviewname) FROM pg_matviews \\gexec")
        }
        _ => {
            // A view whose table has gone cannot be created on the standby. MariaDB notices it only when asked for `create_time`.
            let broken = app.sql(server, "SELECT table_name, create_time FROM information_schema.tables WHERE table_schema = 'site' AND table_comment LIKE '%invalid%'");
            let ignored = String::from_iter(broken.lines().filter_map(|row| row.split_once('\t')).map(|(view, _)| format!(" --ignore-table=site.{view}")));
            let history = if app == App::MariaDb { "--dump-history" } else { "" };
            let floats = app.sql(server, "SELECT CONCAT('SELECT ', column_name, ' + 0e0 FROM ', table_name, ';') FROM information_schema.columns WHERE column_name IN ('ratio', 'day') AND table_schema = 'site'");
            // mysqldump prints `?` for what these values have outside its own character set.
            let bytes = app.sql(server, "SELECT CONCAT('SELECT HEX(', column_name, '), HEX(DEFAULT(', column_name, ')) FROM ', table_name, ';') FROM information_schema.columns WHERE column_name LIKE 'column%' AND character_set_name IS NOT NULL AND table_schema = 'site'");
            let rights = "SELECT * FROM information_schema.table_privileges WHERE table_schema = 'site';
                SELECT * FROM information_schema.column_privileges WHERE table_schema = 'site';
                SELECT User, Routine_name, Proc_priv FROM mysql.procs_priv WHERE Db = 'site';
                SELECT User, authentication_string FROM mysql.user WHERE User LIKE 'user_t%';
                SELECT trigger_name, action_order FROM information_schema.triggers WHERE trigger_schema = 'site';";
            let dump = format!("mysqldump {history} --databases site --routines --events --hex-blob --skip-comments --skip-extended-insert --single-transaction {ignored}");
            // A routine notes the database's character set at its creation, and a table that has left Aria shows an option that it ignores.
            // A standby pauses the events.
            server.run(&format!("{dump} >/tmp/dump && cat /tmp/dump | grep -av '^ALTER DATABASE' | sed 's/ PAGE_CHECKSUM=1//; s/ DISABLE ON [A-Z]* DO / ENABLE DO /'")) + &app.sql(server, &format!("{floats}{bytes}{rights}"))
        }
    }
}

/// The order of rows may differ.
#[track_caller]
fn assert_same(primary: &str, standby: &str, context: &str) {
    let sorted = |text| {
        let mut lines = Vec::from_iter(str::lines(text));
        lines.sort_unstable();
        lines
    };
    if sorted(primary) != sorted(standby) {
        let [here, there] = [primary, standby].map(|text| BTreeSet::from_iter(text.lines()));
        panic!(
            "only on the primary: {:#?}\nonly on the standby: {:#?}\n{context}",
            &here - &there,
            &there - &here
        );
    }
}

fn type_ids(app: App, server: &Machine) -> String {
    if app != App::PostgreSql {
        return String::new();
    }
    app.sql(server, "SELECT 'hstore'::regtype::oid, 'mood'::regtype::oid, 'size'::regtype::oid;")
}

fn number_in(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

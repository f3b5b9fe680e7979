//! The benchmark of `scripts/dev/copy-costs`, and a test of its most important figure.

use std::path::PathBuf;

use super::stage::{App, FRA1, PAR1, SAVES, Stage};
use crate::bare;
use crate::machines::Machine;

const COPIES_A_MONTH: f64 = 30.0 * 24.0 * 60.0;
/// Prints the CPU time of all of a machine's processes and their ended children, in hundredths of a second.
const TICKS: &str = "cat /proc/[0-9]*/stat 2>/dev/null | sed 's/.*) //' | awk '{ sum += $12 + $13 + $14 + $15 } END { print sum }'";
const DUMP_BYTES: &str = "du -sB1 /var/lib/picored-copy/apps/web/dumps | cut -f 1";
const BYTES: &str = "awk '/eth0/ { print $2 + $10 }' /proc/net/dev";

/// Those of one copy.
struct Costs {
    gigabytes_a_month: f64,
    primary_secs: f64,
    standby_secs: f64,
    memory_mib: f64,
}

#[test]
fn with_50_mb_and_a_write_a_minute_a_month_takes_less_than_20_gb() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    add_rows(stage.app, stage.at("fra1"), 50);
    let costs = measure(&stage, "", &|| drop(stage.write(FRA1, 1)));
    assert!(costs.gigabytes_a_month < 20.0, "{} GB", costs.gigabytes_a_month);
}

#[test]
#[ignore = "scripts/dev/copy-costs"]
fn table_of_copy_costs() {
    for (app, name) in
        [(App::Sqlite, "SQLite"), (App::WordPress, "MariaDB and wp-content"), (App::PostgreSql, "PostgreSQL")]
    {
        let program =
            std::env::var_os("PICORED").map(PathBuf::from).or_else(bare::program).expect("a program");
        let stage =
            Stage::with_program(app, &format!("{FRA1} fra1\n{PAR1} par1"), &program).expect("test machines");
        stage.at("par1").run("mount -o remount,size=8g /var/lib");
        for (megabytes, added) in [(50, 50), (500, 450)] {
            add_rows(app, stage.at("fra1"), added);
            let Costs { gigabytes_a_month, primary_secs, standby_secs, memory_mib } =
                measure(&stage, "/usr/bin/time -f %M -o /tmp/memory", &|| drop(stage.write(FRA1, 1)));
            let large = measure(&stage, "", &|| add_rows_by_count(app, stage.at("fra1"), 1)).standby_secs;
            let [dumps, week] =
                [number(stage.at("par1"), DUMP_BYTES), bytes_of_a_week(&stage)].map(|bytes| bytes / 1e6);
            println!(
                "\nrow\t{name}, {megabytes} MB\t{gigabytes_a_month:.1} GB\t{primary_secs:.1} s\t{standby_secs:.1} s\t{large:.1} s\t\
                 {memory_mib:.0} MiB\t{dumps:.0} MB\t{week:.0} MB"
            );
        }
    }
}

/// `COPIES=100` makes it shorter.
#[test]
#[ignore = "make test-long"]
fn many_copies_of_a_busy_site_leave_the_standbys_database_small() {
    let copies = std::env::var("COPIES").map_or(1_000, |text| text.parse().expect("a number"));
    std::thread::scope(|scope| {
        for app in [App::MariaDb, App::PostgreSql] {
            scope.spawn(move || copy_a_busy_site(app, copies));
        }
    });
}

/// MariaDB has a full-text index. PostgreSQL has a reader on the standby that keeps its snapshot for ten minutes.
fn copy_a_busy_site(app: App, copies: u32) {
    let Some(stage) = Stage::pair(app) else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let (schema, size) = if app == App::MariaDb {
        (
            "CREATE TABLE posts (id INT PRIMARY KEY, views INT, words TEXT, FULLTEXT (words)) SELECT seq id, 0 views, CONCAT_WS(' ', MD5(seq), SHA1(seq)) words FROM seq_1_to_500;
             CREATE TABLE visits (id INT PRIMARY KEY, views INT, words TEXT) SELECT seq id, 0 views, REPEAT(MD5(seq), 20) words FROM seq_1_to_3000;",
            "du -sB1 /srv/db/site /srv/db/ibdata1 | awk '{ sum += $1 } END { print sum }'",
        )
    } else {
        (
            "CREATE TABLE posts AS SELECT id, 0 AS views, repeat(md5(id::text), 20) AS words FROM generate_series(1, 3000) id;
             ALTER TABLE posts ADD PRIMARY KEY (id); CREATE TABLE visits AS TABLE posts;",
            "cd /; su postgres -c \"psql -Atc \\\"SELECT pg_database_size('site')\\\"\"",
        )
    };
    app.sql(fra1, schema);
    stage.copy("par1");
    if app == App::PostgreSql {
        par1.run("cd /; setsid su postgres -c \"psql site -c 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_sleep(600)'\" >/dev/null 2>&1 &");
    }

    for copy in 0..copies {
        let id = copy % 500 + 1;
        app.sql(fra1, &format!("UPDATE posts SET views = views + 1 WHERE id = {id}; UPDATE visits SET views = views + 1 WHERE id = {id};"));
        stage.copy("par1");
    }
    let [primary, standby] = [fra1, par1].map(|server| number(server, size) / 1e6);
    println!(
        "{}: after {copies} copies, the primary has {primary:.1} MB and the standby {standby:.1} MB",
        app.driver()
    );
    assert!(standby <= 2.0 * primary);
}

/// Plays seven days with one copy each, and returns the size of the store.
fn bytes_of_a_week(stage: &Stage) -> f64 {
    let par1 = stage.at("par1");
    par1.run(&format!("rm -rf {SAVES}"));
    for _ in 0..7 {
        let pause = stage.pause_copies("par1");
        par1.run(
            r#"sed -i 's/"saved_at":[0-9][0-9]*/"saved_at":1/' /var/lib/picored-copy/apps/web/record.json"#,
        );
        stage.write(FRA1, 1);
        drop(pause);
        stage.copy("par1");
    }
    assert_eq!(number(par1, &format!("find {SAVES} -name '*.gz' | wc -l")), 7.0);
    number(par1, &format!("du -sB1 {SAVES} | cut -f 1"))
}

pub fn add_rows(app: App, server: &Machine, megabytes: u32) {
    add_rows_by_count(app, server, megabytes * 490);
}

/// Each row has 2,000 random hexadecimal digits.
fn add_rows_by_count(app: App, server: &Machine, count: u32) {
    let (text, rows) = match app {
        App::Sqlite => ("hex(randomblob(1000))".into(), format!("generate_series(1, {count})")),
        App::WordPress | App::MariaDb | App::MySql => {
            ("hex(random_bytes(1000))".into(), format!("seq_1_to_{count}"))
        }
        App::PostgreSql => (["md5(random()::text)"; 62].join(" || "), format!("generate_series(1, {count})")),
    };
    app.sql(
        server,
        &format!(
            "CREATE TABLE IF NOT EXISTS articles (text TEXT); INSERT INTO articles SELECT {text} FROM {rows};"
        ),
    );
}

/// The lowest of three, because the daemon's own copy may fall into one. `timer` writes the peak memory.
fn measure(stage: &Stage, timer: &str, change: &dyn Fn()) -> Costs {
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    stage.copy("par1");

    let mut trials = Vec::new();
    while trials.len() < 3 {
        change();
        let before = [number(par1, BYTES), number(fra1, TICKS)];
        let said = par1
            .run(&format!("{TICKS}; echo 0 >/tmp/memory; {timer} picored copy; {TICKS}; cat /tmp/memory"));
        let numbers = Vec::from_iter(said.lines().filter_map(|line| line.parse::<f64>().ok()));

        trials.extend(said.contains("copied").then(|| Costs {
            gigabytes_a_month: (number(par1, BYTES) - before[0]) * COPIES_A_MONTH / 1e9,
            primary_secs: (number(fra1, TICKS) - before[1]) / 100.0,
            standby_secs: (numbers[1] - numbers[0]) / 100.0,
            memory_mib: numbers[2] / 1024.0,
        }));
    }

    let lowest = |of: fn(&Costs) -> f64| trials.iter().map(of).fold(f64::MAX, f64::min);
    Costs {
        gigabytes_a_month: lowest(|costs| costs.gigabytes_a_month),
        primary_secs: lowest(|costs| costs.primary_secs),
        standby_secs: lowest(|costs| costs.standby_secs),
        memory_mib: lowest(|costs| costs.memory_mib),
    }
}

fn number(server: &Machine, command: &str) -> f64 {
    server.run(command).trim().parse().expect("a number")
}

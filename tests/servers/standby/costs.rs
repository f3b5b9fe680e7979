//! The benchmark of `scripts/dev/copy-costs`, and a test of its most important figure.

use super::stage::{App, FRA1, SAVES, Stage};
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
fn table() {
    for (app, name) in
        [(App::Sqlite, "SQLite"), (App::WordPress, "MariaDB and wp-content"), (App::PostgreSql, "PostgreSQL")]
    {
        let stage = Stage::pair(app).expect("test machines");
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

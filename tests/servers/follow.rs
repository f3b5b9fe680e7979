//! Runs the recipe "Move a service and a floating IP" with the page's waits and picored's default timing.
//!
//! A move takes a minute, so each fault gets its own cluster, and all run at once.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::bare;
use crate::machines::{Machine, Net, wait_for};
use crate::recipes::{FRA1, PAR1, SERVERS, readme_config, recipe};

#[test]
fn the_service_and_the_address_move_and_are_never_on_two_servers() {
    let stories = [
        ("cut inbound", (|cluster| cut_and_heal(cluster, &["fra1"])) as fn(&Cluster)),
        ("killed", app_daemon_and_script_are_killed),
        ("cut outbound", |cluster| cut_and_heal(cluster, &["par1", "nyc1"])),
        ("cut both ways", |cluster| cut_and_heal(cluster, &ALL)),
        ("cut at return", backup_is_cut_off_as_the_primary_returns),
    ];
    thread::scope(|scope| {
        for (name, story) in stories {
            let Some(cluster) = Cluster::start() else { return };
            let run = move || {
                cluster.wait_for_primary("fra1");
                story(&cluster);
            };
            thread::Builder::new().name(name.into()).spawn_scoped(scope, run).expect("a thread starts");
        }
    });
}

fn app_daemon_and_script_are_killed(cluster: &Cluster) {
    let [fra1, par1, nyc1] = ALL.map(|name| cluster.net.at(name));
    fra1.run("kill $(cat /run/app.pid)");
    cluster.wait_for_primary("par1");
    par1.run(&format!("kill -KILL {}", par1.daemon()));
    cluster.wait_for_primary("nyc1");

    assert!(!nyc1.try_run("flock -n /run/follow.lock true"), "cron must not start a second script");
    nyc1.run("kill -KILL $(pgrep -ox follow)");
    cluster.watch_until("nyc1", Has { address: false, service: true });
    run_cron_job(nyc1);
    cluster.watch_until("nyc1", NOTHING);
}

/// The worst case for the script's wait: fra1 holds the app at once, and par1 does not hear of it.
fn backup_is_cut_off_as_the_primary_returns(cluster: &Cluster) {
    let [_, _, _, maint] = recipe(HEADING);
    let fra1 = cluster.net.at("fra1");
    fra1.run(maint);
    cluster.wait_for_primary("par1");
    cut(cluster, PAR1, &ALL);
    fra1.run("picored maint off >/dev/null 2>&1 &");
    cluster.wait_for_primary("fra1");
}

fn cut_and_heal(cluster: &Cluster, receivers: &[&str]) {
    cut(cluster, FRA1, receivers);
    cluster.wait_for_primary("par1");
    for name in receivers {
        cluster.net.at(name).run("nft delete table ip cut");
    }
    cluster.wait_for_primary("fra1");
}

/// The `receivers` drop packets to or from `address`. A rule on the sender would reveal the cut by a send error.
fn cut(cluster: &Cluster, address: &str, receivers: &[&str]) {
    for name in receivers {
        cluster.net.at(name).run(&format!(
            "nft 'table ip cut {{ chain input {{ type filter hook input priority 0; \
             iifname eth0 ip saddr {address} drop; iifname eth0 ip daddr {address} drop; }}; }}'"
        ));
    }
}

struct Cluster {
    net: Net,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Has {
    address: bool,
    service: bool,
}

impl Cluster {
    fn start() -> Option<Cluster> {
        let [app, script, _, _] = recipe(HEADING);
        let program = bare::program()?;
        let mut net = Net::new(&[
            "arping",
            "flock",
            "logger",
            "nft",
            "pgrep",
            "service",
            "socat",
            "start-stop-daemon",
        ])?;
        net.add("visitor", "192.0.2.53");
        for (name, address) in SERVERS {
            net.add(name, address);
            net.at(name).show(&program, "/usr/local/bin/picored");
        }
        let mut config = readme_config(net.at("fra1"));
        config["apps"] = serde_json::from_str(&format!("{{{app}}}")).expect("the entry is JSON");
        config["handlers"] = json!({});
        // The witness.
        net.at("visitor").run("socat TCP-LISTEN:53,fork /dev/null >/dev/null 2>&1 &");
        for name in ALL {
            let server = net.at(name);
            server.write("/etc/picored.json", &config.to_string());
            server.write("/etc/init.d/worker", WORKER);
            server.write("/usr/local/sbin/follow", script);
            server.run("chmod 755 /etc/init.d/worker /usr/local/sbin/follow");
            server.run("socat TCP-LISTEN:80,fork /dev/null >/dev/null 2>&1 & echo $! >/run/app.pid");
            server.run("picored check-config && picored run --cron");
            run_cron_job(server);
        }
        Some(Cluster { net })
    }

    /// Waits until `name` has the address and the service, and a visitor reaches it there.
    fn wait_for_primary(&self, name: &str) {
        self.watch_until(name, Has { address: true, service: true });
        let visitor = self.net.at("visitor");
        // The visitor has been idle since the last move, so only arping can have updated its cache.
        let cached = visitor.run(&format!("ip neighbour show {ADDRESS}"));
        let link = self.net.at(name).run("ip -brief link show eth0");
        let mac = link.split_whitespace().nth(2).expect("name, state and address");
        assert!(!cached.contains("lladdr") || cached.contains(mac), "{name} has {mac}, not {cached}");
        let request = format!("socat -u TCP:{ADDRESS}:7000,connect-timeout=5 -");
        wait_for(&format!("{name} to answer"), || (visitor.code(&request).1.trim() == name).then_some(()));
    }

    /// Samples all servers until `name` has what is `wanted`. Fails if two of them have anything.
    fn watch_until(&self, name: &str, wanted: Has) {
        let started = Instant::now();
        loop {
            let found = ALL.map(|server| (server, sample(self.net.at(server))));
            let active = found.iter().filter(|(_, has)| *has != NOTHING).count();
            assert!(active <= 1, "two servers are active after {:?}: {found:?}", started.elapsed());
            if found.contains(&(name, wanted)) {
                return;
            }
            assert!(started.elapsed() < MOVE_MAX, "waited for {name} with {wanted:?}: {found:?}");
            thread::sleep(Duration::from_millis(1500));
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if thread::panicking() {
            for name in ALL {
                eprintln!("--- {name}\n{}", self.net.at(name).code("picored why; picored events -n 20").1);
            }
        }
    }
}

fn run_cron_job(server: &Machine) {
    let [_, _, crontab, _] = recipe(HEADING);
    server.run(&format!("({}) >/dev/null 2>&1 &", crontab.replace("* * * * * root ", "")));
}

/// Uses only the shell's built-in commands, to save CPU time.
fn sample(server: &Machine) -> Has {
    let found = server.run(
        "while read -r line; do echo \"$line\"; done </proc/net/fib_trie
         if read -r pid </run/worker.pid && kill -0 $pid; then echo worker; fi",
    );
    Has { address: found.contains(ADDRESS), service: found.contains("worker") }
}

const HEADING: &str = "Move a service and a floating IP";
const ALL: [&str; 3] = ["fra1", "par1", "nyc1"];
const ADDRESS: &str = "192.0.2.100";
const NOTHING: Has = Has { address: false, service: false };
/// On a busy machine, each stall of picored starts the script's wait again.
const MOVE_MAX: Duration = Duration::from_mins(5);

/// A service that answers with its server's name. It inherits open files, as a careless daemon does.
/// It takes as long to stop as the page allows.
const WORKER: &str = "#!/bin/sh
case $1 in
start) socat -U TCP-LISTEN:7000,fork,reuseaddr OPEN:/etc/hostname & echo $! >/run/worker.pid ;;
stop) [ ! -e /run/worker.pid ] || sleep 8
    start-stop-daemon --stop --oknodo --retry 5 --pidfile /run/worker.pid --remove-pidfile ;;
esac
";

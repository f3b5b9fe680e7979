//! The benchmark of `scripts/dev/deploy-times`.

use std::time::Instant;

use crate::machines::Machine;
use crate::site::{init, with_bind};

#[test]
#[ignore = "scripts/dev/deploy-times"]
fn until_it_asks() {
    let hosts: Vec<String> = (1..=16).map(|n| format!("203.0.113.{n} n{n}")).collect();
    let net = with_bind(&hosts.join("\n"), "").expect("test machines");
    for round_trip_ms in [0, 30, 100] {
        let [few, many] = [3, 16].map(|count| median_secs(net.at("desk"), count, round_trip_ms));
        println!("\nrow\t{round_trip_ms} ms\t{few:.1} s\t{many:.1} s\t{:.1}", many / few);
    }
}

/// The answer is no, so each trial finds new servers. The time includes cleaning up.
fn median_secs(desk: &Machine, count: usize, round_trip_ms: u32) -> f64 {
    let nodes: Vec<String> = (1..=count).map(|n| format!("n{n}=root@203.0.113.{n}")).collect();
    init(desk, "www.example.com", &nodes.join(","));
    let proxy = format!("-o 'ProxyCommand python3 -S tests/servers/deploy/delay.py %h {round_trip_ms}'");
    let mut times = [(); 3].map(|()| {
        let start = Instant::now();
        let (_, said) = desk.code(&format!("cd /srv/picored; scripts/deploy {proxy} ~/picored.json"));
        assert!(said.contains("Go live?"), "{said}");
        start.elapsed()
    });
    times.sort();
    times[1].as_secs_f64()
}

//! Tests that the runs of many sites share what they know of their account, and keep within its limits. No name server
//! knows these zones; `tests/servers/providers.rs` has one that does.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use serde_json::json;

use super::clouds::{CLOUDFLARE, Cloud, DESEC, DIGITALOCEAN, Mock, fault};
use super::stage::Run;
use super::zones::{ALL, has_only, with_zones};
use crate::support::{Folder, Shell};

const BOTH: &str = "192.0.2.1 192.0.2.2";

/// One of three servers, which runs a third of the jobs.
struct Server<'a> {
    mock: &'a Mock,
    shell: &'a Shell,
    memory: Folder,
}

impl Server<'_> {
    fn run(&self, reason: &str, zone: &str, set: &str) -> Run {
        let run = self.mock.run(self.shell, set).without_zone(&format!("{zone} www.{zone}"));
        // The name servers get a fifth of the time, which counts on a machine whose resolver does not answer.
        run.env("TMPDIR", &self.memory.path.display().to_string())
            .env("DNS_TIMEOUT", "20")
            .env("PICORED_REASON", reason)
            .env("PICORED_SELF", "n1")
            .env("PICORED_SHARE", "1/3")
            .env("PICORED_ALL_NODES", "n1 n2 n3")
            .env("PICORED_UP_NODES", "n1 n2")
    }

    fn by_hand(&self, zone: &str, set: &str) -> Run {
        self.mock.run(self.shell, set).without_zone(&format!("{zone} www.{zone}"))
    }

    fn failover(&self, zone: &str) -> Run {
        self.run("change", zone, "192.0.2.1").env("PICORED_REMOVE", "192.0.2.2")
    }

    fn dry_run(&self, zone: &str) -> Run {
        self.run("manual", zone, BOTH).env("PICORED_DRY_RUN", "1")
    }

    fn files(&self) -> Vec<PathBuf> {
        let folders = fs::read_dir(&self.memory.path).expect("a folder").flatten();
        let files = folders.flat_map(|folder| fs::read_dir(folder.path()).expect("a folder").flatten());
        files.map(|file| file.path()).collect()
    }
}

/// Each of the zones has [`BOTH`] addresses at first.
fn with_server(clouds: &[Cloud], zones: &[&str], test: impl Fn(&Server<'_>) + Sync) {
    with_zones(clouds, zones, |mock, shell| {
        let names: Vec<String> = zones.iter().map(|zone| format!("{zone} www.{zone}")).collect();
        mock.run(shell, BOTH).without_zone(&names.join(" ")).ends_with(0);
        mock.log();
        test(&Server { mock, shell, memory: Folder::public() });
    });
}

fn numbered(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("z{number}.test")).collect()
}

#[test]
fn a_failover_looks_its_zone_up_again() {
    with_server(&ALL, &["a.test", "eu.a.test"], |server| {
        server.mock.plan(&json!({"hidden": ["eu.a.test"]}));
        server.run("manual", "a.test", BOTH).ends_with(0);
        server.mock.plan(&json!({}));
        // deSEC has no room for a second list within one minute.
        if server.mock.cloud.name != "desec" {
            server.failover("eu.a.test").ends_with(0).says("removed A 192.0.2.2").keeps_quiet_about("added");
        }

        for file in server.files() {
            assert!(!fs::read_to_string(&file).expect("text").contains(server.mock.cloud.token), "{file:?}");
        }
    });
}

/// The other one may be deleting the record that this one keeps.
#[test]
fn one_of_two_servers_reads_the_records_again() {
    with_server(&[CLOUDFLARE], &["a.test"], |server| {
        server.mock.plan(&fault("write", 2, &json!({"do": "rival"})));
        server
            .failover("a.test")
            .env("PICORED_ALL_NODES", "n1 n2")
            .env("PICORED_UP_NODES", "n1")
            .ends_with(0);
        assert!(has_only(server.mock, "a.test", "192.0.2.1"));
    });
}

#[test]
fn a_stale_or_damaged_memory_costs_only_requests() {
    with_server(&ALL, &["a.test", "eu.a.test", "b.test"], |server| {
        // The name is in the parent zone at first. Then that is deleted, and other zones come.
        server.mock.plan(&json!({"hidden": ["eu.a.test", "b.test"]}));
        server.failover("eu.a.test").ends_with(0);
        server.mock.plan(&json!({"hidden": ["a.test"]}));
        for zone in ["eu.a.test", "b.test"] {
            server.failover(zone).ends_with(0);
            assert!(has_only(server.mock, zone, "192.0.2.1"), "{zone}");
        }

        for file in server.files() {
            fs::write(file, "{\"log\": [[").expect("own file");
        }
        server.by_hand("b.test", BOTH).ends_with(0);
        server.failover("b.test").ends_with(0).says("removed");
    });
}

#[test]
fn a_folder_that_others_can_write_is_not_used() {
    with_server(&[DIGITALOCEAN], &["a.test"], |server| {
        let folder = server.memory.file(&format!("picored-accounts-{}", rustix::process::geteuid().as_raw()));
        fs::create_dir(&folder).expect("a folder");
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o777)).expect("own folder");

        server.failover("a.test").ends_with(0);
        assert_eq!(server.files(), [] as [PathBuf; 0]);
    });
}

#[test]
fn retry_after_holds_for_all_sites_of_the_account() {
    let busy = json!({"do": "status", "status": 429, "headers": {"Retry-After": "300"}});
    with_server(&[CLOUDFLARE, DESEC], &["a.test", "b.test"], |server| {
        server.mock.plan(&fault("write", 1, &busy));
        server.failover("a.test").ends_with(75).says("PICORED_RETRY_AFTER=300\n");
        server.mock.log();

        // deSEC limits the writes of each domain.
        if server.mock.cloud.name == "desec" {
            server.failover("b.test").ends_with(0);
            server.mock.plan(&fault("read", 1, &busy));
            server.failover("a.test").ends_with(75);
            server.mock.log();
        }
        server.failover("b.test").ends_with(75).says("PICORED_RETRY_AFTER=").says("nothing was sent");
        assert_eq!(server.mock.log().len(), 0);
    });
}

/// This server's part of Cloudflare's 1,200 requests is 80 for routine work, and 180 with a deploy.
#[test]
fn dry_runs_and_a_deploy_stop_at_their_parts_and_a_failover_goes_on() {
    let zones = numbered(45);
    with_server(&[CLOUDFLARE], &zones.iter().map(String::as_str).collect::<Vec<_>>(), |server| {
        let retests = zones.iter().map(|zone| server.dry_run(zone).env("PICORED_PURPOSE", "retest").ends());
        let (passed, waiting): (Vec<_>, Vec<_>) = retests.partition(|ended| ended.code == 0);
        assert_eq!(server.mock.count("DELETE"), passed.len(), "each has its own proof");
        for ended in &waiting {
            ended.says("PICORED_RETRY_AFTER=").says("not tested yet").says("1200 requests in 5m");
        }
        let routine = server.mock.log().len();
        assert!((78..=80).contains(&routine) && !waiting.is_empty(), "{routine}");

        let mut runs = zones.iter().map(|zone| server.run("manual", zone, "192.0.2.2 192.0.2.3").ends());
        runs.find(|ended| ended.code != 0).expect("a run has to wait").says("PICORED_RETRY_AFTER=");
        let spent = routine + server.mock.log().len();
        assert!((175..=185).contains(&spent), "{spent}");

        server.run("resync", "z44.test", BOTH).ends_with(0).says("not compared");
        assert_eq!(server.mock.log().len(), 0);
        server.failover("z44.test").ends_with(0).says("removed");
        assert_eq!(
            server.mock.log().last().expect("requests").method,
            "DELETE",
            "scarce requests confirm nothing"
        );
    });
}

#[test]
fn a_token_that_has_failed_is_tested_by_every_dry_run() {
    with_server(&[DESEC], &["a.test", "b.test", "c.test", "d.test"], |server| {
        server.mock.plan(&json!({"readonly": true}));
        for zone in ["a.test", "b.test", "c.test", "d.test"] {
            server.dry_run(zone).env("PICORED_SHARE", "1/1").ends_with(1).says("DESEC_API_TOKEN");
        }
    });
}

/// picored repeats it every ten minutes, which would use up deSEC's day.
#[test]
fn a_retest_that_keeps_failing_spends_only_its_part() {
    with_server(&[DIGITALOCEAN], &["a.test"], |server| {
        // With so many servers, this one's part of the hour is five requests.
        let servers = numbered(200).join(" ");
        let dry_run = || server.dry_run("gone.test").env("PICORED_ALL_NODES", &servers);
        dry_run().env("PICORED_PURPOSE", "retest").ends_with(1).says("no zone");
        for _ in 0..12 {
            assert_ne!(dry_run().env("PICORED_PURPOSE", "retest").ends().code, 0);
        }
        assert!(server.mock.log().len() <= 5);

        dry_run().ends_with(1);
        assert_ne!(server.mock.log().len(), 0, "an operator's own test asks again");
    });
}

#[test]
fn a_resync_without_name_servers_repairs_a_record_that_was_edited() {
    with_server(&ALL, &["a.test"], |server| {
        server.run("manual", "a.test", BOTH).ends_with(0);
        server.by_hand("a.test", "192.0.2.9").ends_with(0);
        server.run("resync", "a.test", BOTH).ends_with(0).says("removed A 192.0.2.9");
    });
}

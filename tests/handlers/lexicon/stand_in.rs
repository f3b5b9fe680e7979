//! Runs the library's code for several providers against `providers.py`.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::{CURRENT, DEBIAN, HELPERS, LIBRARIES, is_installed, redirected, run, serve};
use crate::api::stage::Run;
use crate::support::{Folder, Server, free_port};

/// Has characters that change in a URL and in JSON.
const SECRET: &str = "hush\"hush/of the+tests";
const WWW: &str = "www.example.test";
const PROVIDERS: [(&str, &[&str]); 6] = [
    ("ovh", &["APPLICATION_KEY", "APPLICATION_SECRET", "CONSUMER_KEY"]),
    ("porkbun", &["KEY", "SECRET"]),
    ("vultr", &["TOKEN"]),
    ("inwx", &["USERNAME", "PASSWORD"]),
    ("netcup", &["CUSTOMER_ID", "API_KEY", "API_PASSWORD"]),
    ("godaddy", &["KEY", "SECRET"]),
];

struct Api {
    _server: Server,
    folder: Folder,
    port: u16,
}

impl Api {
    fn start() -> Option<Api> {
        is_installed().then(|| {
            let (folder, port) = (Folder::public(), free_port());
            let mut command = Command::new("/usr/bin/python3");
            command.arg(format!("{HELPERS}/providers.py")).arg(port.to_string()).arg(&folder.path);
            Api { _server: serve(&mut command, &folder, port), folder, port }
        })
    }

    fn reset(&self, fault: &str, records: &Value) {
        self.folder
            .write("state.json", &json!({"fault": fault, "records": records, "writes": []}).to_string());
    }

    fn state(&self, part: &str) -> Value {
        serde_json::from_str::<Value>(&self.folder.read("state.json")).expect("JSON")[part].take()
    }

    fn run(&self, library: &str, provider: &str, set: &str) -> Run {
        let mut run = redirected(run(library, provider, set), self.port);
        for option in PROVIDERS.iter().filter(|(name, _)| *name == provider).flat_map(|(_, options)| *options)
        {
            run = run.env(&format!("LEXICON_{}_AUTH_{option}", provider.to_uppercase()), SECRET);
        }
        run.env("LEXICON_OVH_AUTH_ENTRYPOINT", "ovh-eu")
            .env("LEXICON_INWX_ENDPOINT", &format!("http://127.0.0.1:{}/inwx", self.port))
    }
}

fn www(addresses: &[&str]) -> Value {
    addresses.iter().map(|address| json!([WWW, "A", address])).collect()
}

/// The zone's own name is the hard case: the library finds nothing at Vultr, netcup and GoDaddy, and too much at OVH.
/// GoDaddy's module would also download the public suffix list.
#[test]
fn six_providers_change_only_our_records_and_never_empty_a_name() {
    let Some(api) = Api::start() else { return };
    let others =
        [json!(["example.test", "MX", "mail.example.test"]), json!(["www2.example.test", "A", "192.0.2.1"])];
    let before = json!([
        ["example.test", "A", "192.0.2.1"],
        others[0],
        [WWW, "A", "192.0.2.1"],
        [WWW, "A", "192.0.2.10"],
        [WWW, "AAAA", "2001:0DB8:0::1"],
        others[1],
    ]);
    let after = json!([["example.test", "A", "192.0.2.10"], others[0], [WWW, "A", "192.0.2.10"], others[1]]);
    for (library, (provider, _)) in LIBRARIES.into_iter().flat_map(|one| PROVIDERS.map(|other| (one, other)))
    {
        api.reset("", &before);
        let ended =
            api.run(library, provider, "192.0.2.10").env("DNS_NAME", "example.test www.example.test").ends();
        assert_eq!(
            (ended.code, ended.last_line()),
            (
                0,
                "example.test: added A 192.0.2.10, removed A 192.0.2.1; \
                 www.example.test: removed A 192.0.2.1, removed AAAA 2001:db8::1"
            ),
            "{provider} in {library}"
        );
        assert_eq!(api.state("records"), after, "{provider} in {library}");
        for records in api.state("writes").as_array().expect("a list") {
            let records = records.as_array().expect("a list");
            let has = |name: &str| records.iter().any(|record| record[0] == name && record[1] == "A");
            assert!(has("example.test") && has(WWW), "{provider} in {library}: {records:?}");
        }
    }
}

#[test]
fn the_last_address_stays_until_a_new_one_is_listed() {
    let Some(api) = Api::start() else { return };
    for (fault, code, why) in
        [("ignores additions", 75, "still differ: A 192.0.2.1"), ("refuses additions", 1, "the zone is full")]
    {
        api.reset(fault, &www(&["192.0.2.1"]));
        let ended = api.run(DEBIAN, "vultr", "192.0.2.2").ends_with(code);
        ended.says(why).keeps_quiet_about("already made");
        assert_eq!(api.state("records"), www(&["192.0.2.1"]));
        assert!(api.state("writes")[1].is_null(), "an addition is not repeated");
    }

    api.reset("refuses additions", &www(&["192.0.2.1", "192.0.2.3"]));
    let ended = api.run(DEBIAN, "vultr", "192.0.2.2 192.0.2.3").ends_with(1);
    ended.says("Changes already made: www.example.test: removed A 192.0.2.1");
    assert_eq!(api.state("records"), www(&["192.0.2.3"]));
}

#[test]
fn a_provider_that_changes_whole_sets_is_repaired_or_reported() {
    let Some(api) = Api::start() else { return };
    api.reset("a removal takes the set", &www(&["192.0.2.1", "192.0.2.2", "192.0.2.3"]));
    api.run(DEBIAN, "vultr", "192.0.2.3").ends_with(0);
    assert_eq!(api.state("records"), www(&["192.0.2.3"]));

    api.reset("a removal takes the set", &www(&["192.0.2.1"]));
    api.run(DEBIAN, "vultr", "192.0.2.3").ends_with(0);
    assert_eq!(api.state("records"), www(&["192.0.2.3"]));

    api.reset("an addition replaces the set", &www(&["192.0.2.1"]));
    api.run(DEBIAN, "vultr", "192.0.2.2 192.0.2.3").ends_with(75).says("still differ");
    assert_eq!(api.state("records").as_array().map(Vec::len), Some(1));
}

#[test]
fn a_retry_at_ovh_publishes_what_the_failed_run_wrote() {
    let Some(api) = Api::start() else { return };
    api.reset("does not refresh", &www(&["192.0.2.1", "192.0.2.2"]));
    api.run(CURRENT, "ovh", "192.0.2.2").ends_with(75).says("500");
    api.reset("", &api.state("records"));
    api.run(CURRENT, "ovh", "192.0.2.2").env("PICORED_REASON", "retry").ends_with(0).says("unchanged");
    assert_eq!(api.state("served"), www(&["192.0.2.2"]));
}

#[test]
fn a_zone_that_hangs_ends_the_run_in_time_and_does_not_block_another() {
    let Some(api) = Api::start() else { return };
    api.reset("other.test hangs", &www(&["192.0.2.1"]));
    let run = api.run(DEBIAN, "vultr", "192.0.2.2").env("DNS_NAME", "www.other.test www.example.test");
    let ended = run.env("DNS_TIMEOUT", "5").ends_with(75);
    ended.says("DNS_TIMEOUT (5 s) expired before www.other.test could").says("added A 192.0.2.2");
    assert!(ended.took < Duration::from_secs(15), "took {:?}", ended.took);
    assert_eq!(api.state("records"), www(&["192.0.2.2"]));
}

#[test]
fn a_temporary_failure_exits_with_75_and_does_not_pass_for_a_missing_zone() {
    let Some(api) = Api::start() else { return };
    for fault in ["www.example.test is busy", "shows a login page"] {
        api.reset(fault, &json!([]));
        api.run(DEBIAN, "porkbun", "192.0.2.1").ends_with(75);
        assert_eq!(api.state("writes"), json!([]));
    }
}

#[test]
fn credentials_in_an_answer_or_a_url_are_masked() {
    let Some(api) = Api::start() else { return };
    api.reset("echoes the request", &json!([]));
    for (provider, masked) in
        [("vultr", "Bearer ***"), ("porkbun", r#""apikey": "***""#), ("namesilo", "Info?...")]
    {
        let run =
            api.run(DEBIAN, provider, "192.0.2.1").env("LEXICON_NAMESILO_AUTH_TOKEN", "hush-in-the-url");
        run.ends_with(1).says(masked).keeps_quiet_about("hush");
    }
}

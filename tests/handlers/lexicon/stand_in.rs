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
const BOTH: &str = "example.test www.example.test";
const SLOW: &str = ". Failover of example.test www.example.test is slow with";
const DEFAULT_TTL: &str = "the zone's default TTL, often an hour (3600 s) or more; lower it at the provider";
const PROVIDERS: [(&str, &[&str]); 12] = [
    ("ovh", &["APPLICATION_KEY", "APPLICATION_SECRET", "CONSUMER_KEY"]),
    ("porkbun", &["KEY", "SECRET"]),
    ("vultr", &["TOKEN"]),
    ("inwx", &["USERNAME", "PASSWORD"]),
    ("netcup", &["CUSTOMER_ID", "API_KEY", "API_PASSWORD"]),
    ("godaddy", &["KEY", "SECRET"]),
    ("scaleway", &["SECRET_KEY"]),
    ("namesilo", &["TOKEN"]),
    ("linode4", &["TOKEN"]),
    ("luadns", &["USERNAME", "TOKEN"]),
    ("ionos", &[]),
    ("misaka", &["TOKEN"]),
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
            .env("LEXICON_IONOS_API_KEY", SECRET)
            .env("LEXICON_INWX_ENDPOINT", &format!("http://127.0.0.1:{}/inwx", self.port))
    }
}

fn www(addresses: &[&str]) -> Value {
    addresses.iter().map(|address| json!([WWW, "A", address])).collect()
}

/// The zone's own name is the hard case: the library finds nothing at Vultr, netcup and GoDaddy, and too much at OVH.
/// GoDaddy's module would also download the public suffix list.
#[test]
fn twelve_providers_change_only_our_records_and_never_empty_a_name() {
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
        if library == DEBIAN && ["ionos", "scaleway"].contains(&provider) {
            continue;
        }
        let warning = match provider {
            "namesilo" => String::new(),
            "linode4" | "ovh" => format!("{SLOW} {DEFAULT_TTL}"),
            "godaddy" | "porkbun" => format!("{SLOW} a TTL of 3600 s; lower it to 600 s at the provider"),
            "inwx" | "ionos" | "luadns" => {
                format!("{SLOW} a TTL of 3600 s; lower it to 300 s at the provider")
            }
            _ => format!("{SLOW} a TTL of 3600 s; lower it to 60 s at the provider"),
        };
        api.reset("", &before);
        let ended = api.run(library, provider, "192.0.2.10").env("DNS_NAME", BOTH).ends();
        assert_eq!(
            (ended.code, ended.last_line()),
            (
                0,
                &*format!(
                    "example.test: added A 192.0.2.10, removed A 192.0.2.1; \
                 www.example.test: removed A 192.0.2.1, removed AAAA 2001:db8::1{warning}"
                )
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

/// The stand-in plays another site's run, which changes its own name between any two requests.
#[test]
fn a_run_does_not_undo_the_change_of_another_site_in_the_zone() {
    let Some(api) = Api::start() else { return };
    let current = PROVIDERS.map(|(provider, _)| (CURRENT, provider));

    for (library, provider) in current.into_iter().chain([(DEBIAN, "godaddy")]) {
        api.reset("shop.example.test changes all the time", &www(&["192.0.2.1", "192.0.2.2"]));
        let ended = api.run(library, provider, "192.0.2.2 192.0.2.3").ends_with(0);

        ended.says("added A 192.0.2.3, removed A 192.0.2.1");
        assert!(api.state("undone").is_null(), "{provider} in {library}: {}", api.state("writes"));
    }
}

#[test]
fn a_second_way_to_log_in_does_not_stop_the_first() {
    let Some(api) = Api::start() else { return };
    api.reset("", &www(&["192.0.2.1"]));

    api.run(CURRENT, "vultr", "192.0.2.2").env("TEST_NEW_OPTION", "--auth-client-id").ends_with(0);

    assert_eq!(api.state("records"), www(&["192.0.2.2"]));
}

fn both(address: &str) -> Value {
    json!([["example.test", "A", address], [WWW, "A", address]])
}

#[test]
fn a_relative_name_that_ends_like_the_zone_is_another_name() {
    let Some(api) = Api::start() else { return };
    let stray = json!(["example.test.example.test", "A", "192.0.2.2"]);
    for provider in ["scaleway", "linode", "ovh", "vultr"] {
        api.reset("", &json!([["example.test", "A", "192.0.2.1"], stray]));
        let run = api.run(CURRENT, provider, "192.0.2.2").env("LEXICON_LINODE_AUTH_TOKEN", SECRET);
        run.env("DNS_NAME", "example.test").ends_with(0);
        assert_eq!(api.state("records"), json!([["example.test", "A", "192.0.2.2"], stray]), "{provider}");
    }
}

#[test]
fn namesilo_may_spell_names_in_any_way() {
    let Some(api) = Api::start() else { return };
    for spelling in ["lists full names", "lists an empty name"] {
        api.reset(spelling, &both("192.0.2.1"));
        api.run(DEBIAN, "namesilo", "192.0.2.2").env("DNS_NAME", BOTH).ends_with(0);
        assert_eq!(api.state("records"), both("192.0.2.2"), "{spelling}");
    }
}

#[test]
fn the_last_line_of_a_dry_run_warns_of_a_slow_ttl() {
    let Some(api) = Api::start() else { return };
    for (provider, records, why) in [
        ("ovh", both("192.0.2.1"), DEFAULT_TTL),
        ("netcup", json!([]), DEFAULT_TTL),
        ("vultr", both("192.0.2.2"), "a TTL of 3600 s; lower it to 60 s at the provider"),
        ("namesilo", json!([]), "a TTL of 3600 s, the provider's usual minimum"),
    ] {
        api.reset("", &records);
        let run = api.run(DEBIAN, provider, "192.0.2.1").env("DNS_NAME", BOTH);
        let ended = run.env("PICORED_DRY_RUN", "1").ends_with(0);
        assert!(ended.last_line().ends_with(&format!("{SLOW} {why}")), "{}", ended.output);
        assert_eq!(api.state("writes"), json!([]));
    }
}

#[test]
fn a_new_record_gets_a_ttl_that_the_provider_takes() {
    let Some(api) = Api::start() else { return };
    for (provider, ttl) in [("luadns", 300), ("linode4", 30)] {
        api.reset("", &json!([]));
        api.run(DEBIAN, provider, "192.0.2.1").env("DNS_TTL", "30").ends_with(0);
        assert_eq!(api.state("ttl"), ttl, "{provider}");
    }
}

#[test]
fn a_dry_run_refuses_a_cname_or_an_alias_even_beside_an_address() {
    let Some(api) = Api::start() else { return };
    for (provider, kind) in [("namesilo", "CNAME"), ("porkbun", "ALIAS")] {
        api.reset("", &json!([[WWW, kind, "parked.test"], [WWW, "A", "192.0.2.1"]]));
        let run = api.run(DEBIAN, provider, "192.0.2.1").env("PICORED_DRY_RUN", "1");
        run.ends_with(1).says(&format!("delete the {kind}"));
    }
}

#[test]
fn www_stays_a_cname_of_the_bare_domain() {
    let Some(api) = Api::start() else { return };
    let cname = json!([WWW, "CNAME", "example.test"]);
    for (variable, value) in [("DNS_NAME", "www.example.test example.test"), ("DNS_FOLLOW_WWW", "1")] {
        api.reset("", &json!([cname]));
        api.run(DEBIAN, "porkbun", "192.0.2.1").env(variable, value).ends_with(0);
        assert_eq!(api.state("records"), json!([["example.test", "A", "192.0.2.1"], cname]));
    }
}

#[test]
fn a_dry_run_refuses_a_bare_domain_that_the_library_cannot_change() {
    let Some(api) = Api::start() else { return };
    api.reset("", &json!([]));
    let run = api.run(CURRENT, "timeweb", "192.0.2.1").env("LEXICON_TIMEWEB_AUTH_TOKEN", SECRET);
    run.env("DNS_NAME", "example.test").env("PICORED_DRY_RUN", "1").ends_with(1).says("bare domain");
}

#[test]
fn porkbun_is_read_only_after_a_write_and_asked_again_when_busy() {
    let Some(api) = Api::start() else { return };
    for (fault, set, requests) in [("", "192.0.2.1", 2), ("the third request is too fast", "192.0.2.2", 11)] {
        api.reset(fault, &both("192.0.2.1"));
        api.run(DEBIAN, "porkbun", set).env("DNS_NAME", BOTH).ends_with(0);
        assert_eq!((api.state("records"), api.state("requests")), (both(set), json!(requests)));
    }
}

#[test]
fn the_last_address_stays_until_a_new_one_is_listed() {
    let Some(api) = Api::start() else { return };
    for (fault, code, why) in [
        ("ignores additions", 75, "still differ, www.example.test A: 192.0.2.1"),
        ("refuses additions", 1, "the zone is full"),
    ] {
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
    ended.says("no answer within DNS_TIMEOUT (5 s) (affects ").says("added A 192.0.2.2");
    assert!(ended.took < Duration::from_secs(15), "took {:?}", ended.took);
    assert_eq!(api.state("records"), www(&["192.0.2.2"]));
}

#[test]
fn a_temporary_failure_exits_with_75_and_does_not_pass_for_a_missing_zone() {
    let Some(api) = Api::start() else { return };
    for (provider, fault) in [("godaddy", "www.example.test is busy"), ("porkbun", "shows a login page")] {
        api.reset(fault, &json!([]));
        api.run(DEBIAN, provider, "192.0.2.1").ends_with(75);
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

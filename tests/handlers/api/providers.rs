//! Tests what only `digitalocean`, `gandi` and `desec` do. The scenarios for all clouds are in `clouds.rs` and
//! `answers.rs`.

use serde_json::{Value, json};

use super::clouds::{Cloud, DESEC, DIGITALOCEAN, GANDI, Mock, fault, set, with, with_sets};

const ALL: [Cloud; 3] = [DIGITALOCEAN, GANDI, DESEC];

#[test]
fn the_apex_gets_the_default_ttl_and_keeps_its_other_records() {
    let seed = with_sets(
        json!({}),
        &[
            ("@", "A", 10800, &["192.0.2.1", "192.0.2.2"]),
            ("@", "NS", 10800, &["ns.example.net."]),
            ("@", "TXT", 10800, &["192.0.2.66"]),
        ],
    );
    with(&ALL, &seed, |mock, shell| {
        mock.plan(&json!({"page": 1}));
        let ended = mock.run(shell, "192.0.2.1 192.0.2.2").env("DNS_NAME", "example.test").ends_with(0);
        assert_eq!(ended.last_line(), format!("example.test: TTL 10800 -> {}", mock.cloud.ttl));
        assert_eq!(
            mock.state()["published"][format!("{} example.test", mock.cloud.name)],
            json!(["A 192.0.2.1", "A 192.0.2.2", "NS ns.example.net.", "TXT 192.0.2.66"])
        );
        for item in items(mock) {
            assert_eq!(item["ttl"], if item["type"] == "A" { mock.cloud.ttl } else { 10800 }, "{item}");
        }
    });
}

#[test]
fn the_token_is_not_sent_over_plain_http() {
    with(&ALL, &json!({}), |mock, shell| {
        // This address reaches the mock, but the handlers do not know it as loopback.
        let url = format!("http://[::ffff:127.0.0.1]:{}/{}", mock.port, mock.cloud.path);
        let run = mock.run(shell, "192.0.2.1").env(&format!("{}_URL", mock.cloud.settings), &url);
        run.ends_with(78).says("the token would be readable");
        assert_eq!(mock.log().len(), 0);
    });
}

#[test]
fn a_refused_address_is_reported_and_the_old_ones_stay() {
    let seed = with_sets(json!({}), &[("www", "A", 3600, &["192.0.2.1"])]);
    with(&ALL, &seed, |mock, shell| {
        let body = match mock.cloud.name {
            "digitalocean" => json!({"id": "unprocessable_entity", "message": "not allowed"}),
            "gandi" => json!({"errors": [{"name": "rrset_values", "description": "not allowed"}]}),
            _ => json!([{}, {"non_field_errors": ["not allowed"]}]),
        };
        for new in ["192.0.2.2", "2001:db8::1"] {
            mock.plan(&fault("write", 1, &json!({"do": "answer", "body": body})));
            mock.run(shell, new).ends_with(1).says("not allowed").keeps_quiet_about("API_TOKEN");
            assert_eq!(mock.published(), set(&["A 192.0.2.1"]));
        }
    });
}

#[test]
fn digitalocean_removes_every_copy_of_a_dead_address() {
    let seed = with_sets(json!({}), &[("www", "A", 60, &["192.0.2.9", "192.0.2.1", "192.0.2.9"])]);
    with(&[DIGITALOCEAN], &seed, |mock, shell| {
        mock.plan(&json!({"page": 1}));
        mock.run(shell, "192.0.2.1").ends_with(0);
        let kept = json!({"id": 2, "type": "A", "name": "www", "data": "192.0.2.1", "ttl": 60});
        assert_eq!(items(mock), [kept]);
    });
}

#[test]
fn gandi_goes_on_after_a_locked_set() {
    let seed = with_sets(
        json!({}),
        &[("@", "A", 300, &["192.0.2.9"]), ("www", "A", 300, &["192.0.2.1", "192.0.2.9"])],
    );
    with(&[GANDI], &seed, |mock, shell| {
        mock.plan(&fault("write", 1, &json!({"do": "status", "status": 409})));
        let run = mock.run(shell, "192.0.2.1").env("DNS_NAME", "example.test www.example.test");
        run.ends_with(75).says("as planned").says("removed A 192.0.2.9");
        assert_eq!(mock.published(), set(&["A 192.0.2.1"]));
    });
}

#[test]
fn gandi_gets_a_label_as_it_has_stored_it() {
    for names in ["www.example.test", "example.test www.example.test"] {
        let seed = with_sets(json!({}), &[("WwW", "A", 300, &["192.0.2.1", "192.0.2.9"])]);
        with(&[GANDI], &seed, |mock, shell| {
            mock.run(shell, "192.0.2.1").env("DNS_NAME", names).ends_with(0);
            assert_eq!(mock.item(|item| item["name"] == "WwW")["values"], json!(["192.0.2.1"]));
            assert!(items(mock).iter().all(|item| item["name"] != "www"));
        });
    }
}

#[test]
fn gandi_creates_a_name_for_which_the_api_answers_404() {
    with(&[GANDI], &json!({}), |mock, shell| {
        mock.plan(&json!({"no_empty_list": true}));
        mock.run(shell, "192.0.2.1").ends_with(0);
        assert_eq!(mock.log()[0].status, 404);
        assert_eq!(mock.published(), set(&["A 192.0.2.1"]));
    });
}

#[test]
fn desec_needs_one_write_for_many_names_and_stops_at_the_limit() {
    let names: Vec<String> = (0..8).map(|number| format!("n{number}.example.test")).collect();
    with(&[DESEC], &json!({}), |mock, shell| {
        let run = |set: &str| mock.run(shell, set).env("DNS_NAME", &names.join(" "));
        mock.plan(&json!({"limit": {"read": 4, "write": 1}}));
        run("192.0.2.1 2001:db8::1").ends_with(0);
        let before = items(mock);
        assert_eq!(before.len(), 16);
        run("192.0.2.1 2001:db8::1").ends_with(0).says("unchanged");
        run("192.0.2.2").ends_with(75).says("throttled").says("try again after 42");
        let statuses: Vec<u64> = mock.writes().iter().map(|seen| seen.status).collect();
        assert_eq!(statuses, [200, 429]);
        assert_eq!(items(mock), before);
    });
}

#[test]
fn desec_reports_a_ttl_below_the_minimum_also_in_a_dry_run() {
    with(&[DESEC], &json!({}), |mock, shell| {
        let run = || mock.run(shell, "192.0.2.1").env("DNS_TTL", "60");
        for dry in ["1", "0"] {
            let ended = run().env("PICORED_DRY_RUN", dry).ends_with(1);
            ended.says("DNS_TTL: Ensure this value is greater than or equal to 3600");
        }
        mock.plan(&json!({"minimum_ttl": 60}));
        run().ends_with(0);
        assert_eq!(items(mock)[0]["ttl"], 60);
    });
}

#[test]
fn desec_tests_a_restricted_token_on_the_real_names() {
    with(&[DESEC], &json!({}), |mock, shell| {
        mock.plan(&json!({"writable": ["www"]}));
        let dry =
            |names: &str| mock.run(shell, "192.0.2.1").env("DNS_NAME", names).env("PICORED_DRY_RUN", "1");
        dry("www.example.test").ends_with(0).says("may write");
        dry("www.example.test example.test").ends_with(1).says("Insufficient token permissions");
        dry("a*.example.test").ends_with(1).says("subname: ");
        assert_eq!(items(mock), [] as [Value; 0]);
    });
}

/// deSEC's dynDNS service gives a set a TTL below the domain's minimum, which the API would refuse.
#[test]
fn desec_keeps_a_lower_ttl_unless_dns_ttl_says_otherwise() {
    let seed = with_sets(json!({}), &[("www", "A", 60, &["192.0.2.1", "192.0.2.9"])]);
    with(&[DESEC], &seed, |mock, shell| {
        let ttl = |kind: &str| mock.item(|item| item["type"] == kind)["ttl"].clone();
        mock.run(shell, "192.0.2.1 192.0.2.9").ends_with(0).says("unchanged");
        for dry in ["1", "0"] {
            mock.run(shell, "192.0.2.1").env("DNS_TTL", "60").env("PICORED_DRY_RUN", dry).ends_with(0);
        }
        mock.run(shell, "192.0.2.2 2001:db8::2").ends_with(0).keeps_quiet_about("TTL");
        assert_eq!([ttl("A"), ttl("AAAA")], [60, 3600]);
        mock.run(shell, "192.0.2.2").env("DNS_TTL", "3600").ends_with(0).says("TTL 60 -> 3600");
    });
}

/// The mock's records (DigitalOcean) or sets (Gandi and deSEC).
fn items(mock: &Mock) -> Vec<Value> {
    mock.state()[mock.cloud.name].as_array().expect("a list").clone()
}

//! Tests that a name stays proxied at Cloudflare, where one proxied record is enough for that.

use serde_json::{Value, json};

use super::clouds::{CLOUDFLARE, Mock, NAME, fault, set, with};
use crate::support::Folder;

/// Only the record of the first address is proxied.
fn mixed(addresses: &str) -> Value {
    let addresses = Vec::from_iter(addresses.split(' '));
    let records = addresses.iter().enumerate().map(|(index, address)| {
        let kind = if address.contains(':') { "AAAA" } else { "A" };
        let ttl = if index == 0 { 1 } else { 300 };
        json!({"name": NAME, "type": kind, "content": address, "ttl": ttl, "proxied": index == 0, "comment": "mine"})
    });
    // The mock lists the proxied record last, so that it is not the first that the handler finds.
    json!({"cloudflare": Vec::from_iter(records.rev())})
}

#[track_caller]
fn assert_always_proxied(mock: &Mock) {
    let log = mock.log();
    assert!(!log.is_empty() && log.iter().all(|seen| seen.is_proxied), "{log:#?}");
}

#[test]
fn a_name_is_proxied_after_every_request_of_a_failover_and_of_the_return() {
    for (before, during) in [
        ("192.0.2.1 192.0.2.2", "192.0.2.2"),
        ("192.0.2.1 192.0.2.2", "192.0.2.3"),
        ("192.0.2.1 192.0.2.2", "192.0.2.2 192.0.2.3"),
        ("192.0.2.1 192.0.2.2 192.0.2.3", "192.0.2.3"),
        ("192.0.2.1 2001:db8::2", "2001:db8::2"),
        ("2001:db8::1 192.0.2.1 192.0.2.2", "192.0.2.2"),
        ("2001:db8::1 192.0.2.1", "192.0.2.2"),
    ] {
        with(&[CLOUDFLARE], &mixed(before), |mock, shell| {
            for addresses in [during, before] {
                mock.run(shell, addresses).env("DNS_TTL", "120").ends_with(0);
                assert_eq!(mock.published().len(), addresses.split(' ').count(), "{before} to {during}");
                assert_always_proxied(mock);
            }
        });
    }
}

#[test]
fn a_run_that_breaks_off_at_any_write_leaves_the_name_proxied() {
    for does in ["drop", "lose"] {
        for nth in 1..=4 {
            with(&[CLOUDFLARE], &mixed("192.0.2.1 192.0.2.2 2001:db8::1"), |mock, shell| {
                let run = || mock.run(shell, "192.0.2.2 2001:db8::2");
                mock.plan(&fault("write", nth, &json!({"do": does})));
                run().ends_with(75);
                run().ends_with(0);
                assert_eq!(mock.published(), set(&["A 192.0.2.2", "AAAA 2001:db8::2"]));
                assert_always_proxied(mock);
            });
        }
    }
}

#[test]
fn the_proxied_record_stays_until_another_one_is_proxied() {
    with(&[CLOUDFLARE], &mixed("192.0.2.1 192.0.2.2"), |mock, shell| {
        mock.plan(&json!({"no_patch": true}));
        mock.run(shell, "192.0.2.2").ends_with(75).says("until 192.0.2.2 is proxied");
        assert_always_proxied(mock);

        mock.plan(&json!({}));
        let ended = mock.run(shell, "192.0.2.2").ends_with(0);
        assert_eq!(ended.last_line(), "www.example.test: removed A 192.0.2.1, TTL 300 -> 1");
        assert_eq!(mock.item(|record| record["proxied"] == true)["comment"], "mine");
    });
}

#[test]
fn an_automatic_ttl_is_lowered_only_on_request_and_never_at_a_proxied_name() {
    let automatic = json!({"cloudflare": [{"name": NAME, "type": "A", "content": "192.0.2.1", "ttl": 1, "comment": "mine"}]});
    with(&[CLOUDFLARE], &automatic, |mock, shell| {
        mock.run(shell, "192.0.2.1").env("DNS_TTL", "60").ends_with(0);
        assert!(mock.writes().is_empty());

        for _ in 0..2 {
            mock.run(shell, "192.0.2.1 192.0.2.2").env("CLOUDFLARE_LOWER_TTL", "1").ends_with(0);
        }
        let [old, new] =
            ["192.0.2.1", "192.0.2.2"].map(|address| mock.item(|record| record["content"] == address));
        assert!(old["ttl"] == 60 && old["comment"] == "mine" && new["ttl"] == 60 && mock.writes().len() == 2);
    });

    with(&[CLOUDFLARE], &mixed("192.0.2.1 192.0.2.2"), |mock, shell| {
        mock.run(shell, "192.0.2.1 192.0.2.2").env("CLOUDFLARE_LOWER_TTL", "1").ends_with(0);
        assert!(mock.writes().is_empty());
    });
}

#[test]
fn nothing_becomes_proxied_without_need() {
    with(&[CLOUDFLARE], &mixed("192.0.2.1 192.0.2.2 192.0.2.3"), |mock, shell| {
        mock.run(shell, "192.0.2.1 192.0.2.2 192.0.2.3").ends_with(0);
        mock.run(shell, "192.0.2.1 192.0.2.2").ends_with(0);
        mock.run(shell, "192.0.2.2").env("PICORED_DRY_RUN", "1").ends_with(0);
        assert!(mock.writes().iter().all(|seen| seen.method == "DELETE"));
    });
}

/// The other type may have a handler of its own, which deletes the same server's record at the same time.
#[test]
fn a_handler_for_one_type_does_not_rely_on_a_proxied_record_of_the_other() {
    let mut seed = mixed("192.0.2.1 192.0.2.2 2001:db8::1");
    seed["cloudflare"][0]["proxied"] = true.into();
    with(&[CLOUDFLARE], &seed, |mock, shell| {
        mock.run(shell, "192.0.2.2").env("DNS_TYPES", "A").ends_with(0);
        assert_eq!(mock.item(|record| record["content"] == "192.0.2.2")["proxied"], true);
    });
}

#[test]
fn a_name_that_was_emptied_on_purpose_returns_proxied() {
    for types in ["A", "A AAAA"] {
        with(&[CLOUDFLARE], &mixed("192.0.2.1 2001:db8::1"), |mock, shell| {
            let memory = Folder::public();
            for addresses in ["", "192.0.2.2"] {
                let run = mock.run(shell, addresses).env("DNS_TYPES", types).env("DNS_ALLOW_EMPTY", "1");
                run.env("TMPDIR", &memory.path.to_string_lossy()).ends_with(0);
            }
            let log = mock.log();
            assert!(log.iter().all(|seen| seen.is_proxied || seen.published.is_empty()), "{log:#?}");
        });
    }
}

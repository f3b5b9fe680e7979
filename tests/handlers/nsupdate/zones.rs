//! Tests `nsupdate` without `DNS_ZONE`.

use super::with_bind;
use crate::support::{free_port, run};

#[test]
fn each_name_is_written_to_the_zone_that_the_server_names() {
    with_bind(|bind, shell| {
        // www.to has a wildcard's CNAME, so the response to its SOA query is about another name.
        let names = ["www.example.test", "eu.example.test", "*.a.eu.example.test", "www.to.example.test"];
        let mut handler = bind.handler(shell, "192.0.2.1");
        handler.env_remove("DNS_ZONE").env("DNS_NAME", names.join(" ").to_uppercase());
        let before = bind.serial();
        let (exit, said) = run(&mut handler);
        let changes = names.map(|name| format!("{name}: added A 192.0.2.1")).join("; ");
        assert_eq!((exit, said.lines().last()), (0, Some(&*changes)));
        assert_eq!(bind.serial(), before + 1, "one transaction for each zone");
        for name in names {
            assert_eq!(bind.dig(name, "A", "+short").trim_end(), "192.0.2.1", "{name}");
        }
    });
}

#[test]
fn a_zone_that_is_refused_delegated_or_missing_does_not_stop_the_others() {
    with_bind(|bind, shell| {
        let names = "www.example.org www.far.example.test www.near.example.test www.example.test";
        let mut handler = bind.handler(shell, "192.0.2.1");
        let (exit, said) = run(handler.env_remove("DNS_ZONE").env("DNS_NAME", names));
        assert_eq!(exit, 1, "{said}");
        for part in [
            "127.0.0.1 answers REFUSED for www.example.org",
            "other servers for far.example.test",
            "says REFUSED for www.near.example.test",
            "must be the primary (affects near.example.test)",
            "Changes already made: www.example.test: added A 192.0.2.1",
        ] {
            assert!(said.contains(part), "{part:?} is missing: {said}");
        }
        assert_eq!(bind.records("A"), ["192.0.2.1"]);
        assert_eq!(run(handler.env("DNS_PORT", free_port().to_string())).0, 75);
    });
}

#[test]
fn the_bare_domain_is_written_in_place_of_a_www_that_has_a_cname_of_its_own() {
    with_bind(|bind, shell| {
        let mut handler = bind.handler(shell, "192.0.2.1");
        handler.env_remove("DNS_ZONE").env("DNS_TYPES", "A").env("DNS_NAME", "www.v4.example.test");
        assert_eq!(run(&mut handler).0, 1);

        handler.env("DNS_FOLLOW_WWW", "1").env("DNS_NAME", "www.v4.example.test www.wild.example.test");
        let (exit, said) = run(&mut handler);
        assert!(exit == 0 && said.contains("\nv4.example.test: added A 192.0.2.1"), "{said}");
        assert_eq!(bind.dig("www.v4.example.test", "A", "+short").trim_end(), "v4.example.test.\n192.0.2.1");
        assert_eq!(bind.dig("www.wild.example.test", "A", "+short").trim_end(), "192.0.2.1");
    });
}

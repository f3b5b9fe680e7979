//! `www` as a CNAME of the bare domain.

use serde_json::json;

use super::clouds::{NAME, set, with_all, with_sets};

#[test]
fn the_cname_stays_and_the_bare_domain_is_written_only_if_that_is_allowed() {
    let seed = json!({
        "cloudflare": [{"name": NAME, "type": "CNAME", "content": "example.test"}],
        "hetzner": [{"name": "www", "type": "CNAME", "ttl": 60, "records": [{"value": "example.test.", "comment": ""}]}],
    });
    let mut seed = with_sets(seed, &[("www", "CNAME", 3600, &["example.test."])]);
    seed["digitalocean"][0]["values"] = json!(["@"]);

    with_all(&seed, |mock, shell| {
        let cname = || mock.item(|item| item["type"] == "CNAME");
        let bare = || mock.of_name(&mock.state()["published"], "example.test");
        mock.run(shell, "192.0.2.1").ends_with(1).says("add its target example.test to DNS_NAME");
        let before = cname();
        assert!(mock.writes().is_empty() && !before.is_null());

        mock.run(shell, "192.0.2.1").env("DNS_NAME", "www.example.test example.test").ends_with(0);
        assert_eq!(bare(), set(&["A 192.0.2.1"]));

        mock.run(shell, "192.0.2.2")
            .env("DNS_FOLLOW_WWW", "1")
            .ends_with(0)
            .says("is a CNAME of example.test")
            .says("example.test: added A 192.0.2.2");
        assert_eq!((bare(), cname()), (set(&["A 192.0.2.2"]), before));
    });
}

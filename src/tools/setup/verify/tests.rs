use serde_json::{Value, json};

use super::name_servers::{answer_fault, describe};
use super::*;
use crate::config::Config;
use crate::control::Status;
use crate::encoding::json;
use crate::tools::lookup::{self, NameAnswer};

fn status(value: Value) -> Status {
    json::read(&value.to_string()).unwrap()
}

fn is_wrong(handler: &str, answered: &[&str]) -> bool {
    let env = json!({ "DNS_NAME": "www.a.test", "DNS_TYPES": "A" });
    let handlers = json!({ "dns": { "run": [format!("/etc/picored/handlers/{handler}")], "env": env } });
    let file =
        json!({ "insecure": true, "apps": { "web": { "checks": "always_up" } }, "handlers": handlers });
    let config = Config::parse(&file.to_string(), "a", Ok(()), &mut |_| Ok(String::new())).unwrap();

    let instances = json!([{ "addrs": ["192.0.2.1", "::1"] }, { "addrs": ["192.0.2.2"] }]);
    let status = status(
        json!({ "apps": [{ "name": "web", "publish": ["192.0.2.1", "::1"], "instances": instances }] }),
    );
    let mut answer = NameAnswer::default();
    answer.addresses.extend(answered.iter().map(|address| address.to_string()));
    answer_fault(&lookup::managed(&config)[0], &answer, &status, &["192.0.2.3".into()]).is_some()
}

#[test]
fn dns_must_have_the_published_set_unless_a_proxy_answers() {
    assert!(!is_wrong("nsupdate", &["192.0.2.1"]) && !is_wrong("cloudflare", &["192.0.2.9"]));
    assert!(is_wrong("nsupdate", &["192.0.2.9"]));
    for answered in [&[][..], &["192.0.2.1", "192.0.2.2"], &["192.0.2.2"], &["192.0.2.3"]] {
        assert!(is_wrong("nsupdate", answered) && is_wrong("cloudflare", answered), "{answered:?}");
    }
}

#[test]
fn a_dead_site_is_no_fault_of_a_server_that_does_not_have_it() {
    for (site, faults) in [("down", 0), ("well", 1)] {
        let app = json!({ "name": "shop", "state": "none", "site": site });
        assert_eq!(handler_faults(&status(json!({ "code": 2, "apps": [app] }))).len(), faults);
    }
}

#[test]
fn an_old_copy_is_no_fault() {
    for (copy, faults) in [("out", &[][..]), ("differs", &["web is down: why"])] {
        let app = json!({ "name": "web", "state": "down", "summary": "why", "copy": copy });
        assert_eq!(membership_faults(&status(json!({ "apps": [app] })), &Expected::default()), faults);
    }
}

#[test]
fn neither_silence_nor_a_proxy_confirms_the_records() {
    let mut answer = NameAnswer::default();
    answer.addresses.push("192.0.2.1".into());
    assert_eq!(describe(Some(&answer)), "DNS answers 192.0.2.1 for NAMES.");

    answer.is_proxied = true;
    assert!(describe(Some(&answer)).contains("only its API") && describe(None).contains("not confirmed"));
}

//! Settings are checked before anything is sent.

use std::fs;
use std::path::Path;

use super::stage::{INVALID_SETS, Run};
use crate::support::shells;

/// Each handler, with the names of its settings for the secret and the URL.
const HANDLERS: [(&str, &str, &str); 6] = [
    ("powerdns", "POWERDNS_API_KEY", "POWERDNS_URL"),
    ("cloudflare", "CLOUDFLARE_API_TOKEN", "CLOUDFLARE_URL"),
    ("hetzner", "HETZNER_API_TOKEN", "HETZNER_URL"),
    ("digitalocean", "DIGITALOCEAN_API_TOKEN", "DIGITALOCEAN_URL"),
    ("gandi", "GANDI_API_TOKEN", "GANDI_URL"),
    ("desec", "DESEC_API_TOKEN", "DESEC_URL"),
];

#[test]
fn wrong_settings_exit_with_78_and_name_the_setting() {
    for shell in shells() {
        for (handler, secret, url) in HANDLERS {
            let common = [
                ("DNS_ZONE", ""),
                ("DNS_ZONE", "a\"b"),
                ("DNS_ZONE", "a&b"),
                ("DNS_NAME", ""),
                ("DNS_NAME", "www"),
                ("DNS_NAME", "www.example.org"),
                ("DNS_NAME", "a/../b.example.test"),
                ("DNS_TTL", "1m"),
                ("DNS_TTL", "060"),
                ("DNS_TYPES", "A TXT"),
                ("DNS_TIMEOUT", "0"),
                ("DNS_TIMEOUT", "601"),
                (secret, ""),
                (secret, "a b"),
                (secret, "a\nurl = file:///etc/passwd"),
                (secret, "schlüssel"),
                (url, "ftp://127.0.0.1"),
                (url, "127.0.0.1:1"),
                (url, "http://"),
                (url, "https:///v1"),
                (url, "https://user:s3cr3t@127.0.0.1"),
                (url, "user:s3cr3t@127.0.0.1"),
                (url, "https://127.0.0.1/?a=b"),
                (url, "https://127.0.0.1\"\noutput = \"/x"),
            ];
            let own: &[(&str, &str)] = match handler {
                "powerdns" => &[("POWERDNS_SERVER_ID", "a/b")],
                "cloudflare" => &[
                    ("CLOUDFLARE_ZONE_ID", "a/b"),
                    ("DNS_TTL", "0"),
                    ("DNS_TTL", "29"),
                    ("DNS_TTL", "86401"),
                    (url, "http://192.0.2.1/client/v4"),
                    (url, "http://127.example.net"),
                ],
                "digitalocean" => &[("DNS_TTL", "29")],
                "gandi" => &[("DNS_TTL", "299"), ("DNS_TTL", "2592001")],
                "desec" => &[("DNS_TTL", "0"), ("DNS_TTL", "86401")],
                _ => &[
                    ("DNS_TTL", "59"),
                    (url, "http://localhost.example.net/v1"),
                    (url, "http://a:localhost:1"),
                ],
            };
            for &(name, value) in common.iter().chain(own) {
                let run = Run::new(&shell, handler, "192.0.2.1")
                    .env(url, "http://127.0.0.1:1")
                    .env(secret, "s3cr3t");
                let ended = run.env(name, value).ends();
                assert_eq!(ended.code, 78, "{handler} {name}={value:?}: {}", ended.output);
                ended.says(name).keeps_quiet_about("s3cr3t");
            }
            for set in INVALID_SETS {
                let run = Run::new(&shell, handler, set).env(url, "http://127.0.0.1:1").env(secret, "s3cr3t");
                run.ends_with(65).says("refused");
            }
        }
    }
}

/// Values with quotes, backslashes or dollar signs are refused or sent unchanged. They cause no shell error, and a
/// long value does not hide the message.
#[test]
fn no_setting_is_interpreted_by_the_shell() {
    let long = "x".repeat(5000);
    let texts =
        ["a\"b", "a'b", "a\\b", "a$HOME", "$(echo carried out)", "%s%n", "m\u{fc}ller", "a\nb", "*", &long];
    for shell in shells() {
        for (handler, secret, url) in HANDLERS {
            for text in texts {
                for name in ["DNS_ZONE", "DNS_NAME", "DNS_TTL", "DNS_TYPES", "DNS_TIMEOUT", url, secret] {
                    let run = Run::new(&shell, handler, "192.0.2.1").env(secret, "s3cr3t");
                    let ended = run.env(url, "http://127.0.0.1:1").env(name, text).ends();
                    let end = ended.last_line();
                    // Exit code 75 means that the value was accepted, because nothing listens at that address.
                    let sent = ended.code == 75 && [secret, url, "DNS_ZONE"].contains(&name);
                    assert!(
                        sent || (ended.code == 78 && end.contains(name)),
                        "{handler} {name}={text:?}: {end}"
                    );
                    assert!(end.len() < 3500 && !end.contains("handler: carried out"), "{end}");
                }
            }
        }
    }
}

#[test]
fn the_program_is_found_in_path_and_a_missing_one_is_reported() {
    let folder = Path::new(crate::support::picored_dns()).parent().expect("a folder").display();
    for shell in shells() {
        for (handler, secret, _) in HANDLERS {
            let run = || Run::new(&shell, handler, "192.0.2.1").env("PICORED_DNS_PROGRAM", "/gone");
            run().env("PATH", &format!("{}:{folder}", shell.path())).ends_with(78).says(secret);
            // Without sed, it cannot find an installed one either.
            let tools = shell.only(&[]);
            fs::remove_file(tools.file("sed")).expect("a link");
            run().env("PATH", &tools.path.display().to_string()).ends_with(78).says("picored-dns is missing");
        }
    }
}

//! Tests how `nsupdate` handles a name server's errors. It must still remove dead addresses where it can, report the
//! real cause, and list the changes in its last line.

use std::process::Command;

use super::{Bind, NAME, SECRET, with_bind};
use crate::api::stage::assert_begins_with_cause;
use crate::support::{Folder, Shell, code, skip, text};

/// Returns the exit code and the last line, which picored logs.
fn end(handler: &mut Command) -> (i32, String) {
    let output = handler.output().expect("the handler starts");
    let said = text(&output);
    (code(&output), said.lines().last().unwrap_or_default().to_owned())
}

fn with_tsig(bind: &Bind, shell: &Shell, tsig: &str) -> Command {
    let mut handler = bind.handler(shell, "192.0.2.1");
    handler.env_remove("DNS_KEY_FILE").env("DNS_TSIG", tsig);
    handler
}

/// A preloaded library that sets the clock ten minutes ahead. libfaketime would make dig hang.
const AHEAD: &str = r"
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = syscall(SYS_clock_gettime, clock, now);
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) now->tv_sec += 600;
    return result;
}
time_t time(time_t *at) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return at ? *at = now.tv_sec : now.tv_sec;
}
";

#[test]
fn a_wrong_clock_key_or_secret_is_named_as_the_cause() {
    let folder = Folder::public();
    let (source, library) = (folder.write("ahead.c", AHEAD), folder.path.join("ahead.so"));
    let built = Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status();
    assert!(built.expect("cc is here where Rust links").success());
    with_bind(|bind, shell| {
        let right = format!("picored:{SECRET}");
        for dry in ["", "1"] {
            let expect = |handler: &mut Command, exit: i32, word: &str| {
                let (code, said) = end(handler.env("PICORED_DRY_RUN", dry));
                assert!(code == exit && said.contains(word), "{word}: exit {code}, {said}");
                assert!(!said.contains(SECRET), "{said}");
            };
            expect(with_tsig(bind, shell, &right).env("LD_PRELOAD", &library), 75, "clocks differ");
            expect(
                &mut with_tsig(bind, shell, &format!("stranger:{SECRET}")),
                1,
                "does not know the TSIG key stranger",
            );
            expect(
                &mut with_tsig(bind, shell, "picored:d3Jvbmcgd3Jvbmcgd3Jvbmc="),
                1,
                "has a different secret",
            );
            expect(&mut with_tsig(bind, shell, "picored:SECRET"), 78, "DNS_TSIG");
            expect(&mut with_tsig(bind, shell, &format!("picored:{}", "A".repeat(5000))), 78, "too long");
        }
        assert!(bind.records("A").is_empty());
    });
}

#[test]
fn the_last_line_begins_with_the_cause_however_many_names_fail() {
    with_bind(|bind, shell| {
        for (tsig, names, cause) in [
            (format!("stranger:{SECRET}"), "www.example.test example.test", "unknown key"),
            ("picored:d3Jvbmcgd3Jvbmcgd3Jvbmc=".into(), "www.example.test example.test", "wrong key"),
            (format!("picored:{SECRET}"), "ns.example.test", "127.0.0.1 says REFUSED"),
        ] {
            let mut handler = with_tsig(bind, shell, &tsig);
            assert_begins_with_cause(&end(handler.env("DNS_NAME", names)).1, cause);
            assert_begins_with_cause(&end(handler.env_remove("DNS_ZONE")).1, cause);
        }
    });
}

/// A bad key must be found even if the records need no change yet.
#[test]
fn a_dry_run_tries_the_key_and_changes_nothing() {
    with_bind(|bind, shell| {
        assert_eq!(end(&mut bind.handler(shell, "192.0.2.1")).0, 0);
        let before = bind.serial();
        let dry = |set: &str, name: &str| {
            let mut handler = bind.handler(shell, set);
            handler.env("PICORED_DRY_RUN", "1").env("DNS_NAME", name);
            handler
        };
        assert_eq!(end(&mut dry("192.0.2.1", NAME)), (0, format!("unchanged: {NAME} already up to date")));
        let (exit, said) = end(&mut dry("127.0.0.1", "ns.example.test"));
        assert!(exit == 1 && said.contains("ns.example.test") && said.contains("policy"), "{exit}: {said}");
        // This key may write A there, and no AAAA.
        assert_eq!(end(&mut dry("192.0.2.1", "v4.example.test")).0, 0);
        assert_eq!(end(&mut dry("192.0.2.1 2001:db8::1", "v4.example.test")).0, 1);
        assert_eq!(end(dry("192.0.2.1", NAME).env_remove("DNS_KEY_FILE")).0, 1);
        assert_eq!(
            end(dry("192.0.2.2 2001:db8::1", NAME).env("DNS_TTL", "30")).1,
            format!("{NAME}: would add A 192.0.2.2, would add AAAA 2001:db8::1, would remove A 192.0.2.1")
        );
        assert_eq!((bind.serial(), bind.records("A")), (before, vec!["192.0.2.1".to_owned()]));
    });
}

#[test]
fn the_last_line_lists_the_changes_by_name() {
    with_bind(|bind, shell| {
        let run = |set: &str, ttl: &str| {
            let mut handler = bind.handler(shell, set);
            end(handler.env("DNS_NAME", "www.example.test example.test").env("DNS_TTL", ttl)).1
        };
        assert_eq!(
            run("192.0.2.1 2001:0db8:0::1", "300"),
            "www.example.test: added A 192.0.2.1, added AAAA 2001:db8::1; \
             example.test: added A 192.0.2.1, added AAAA 2001:db8::1"
        );
        assert_eq!(end(bind.handler(shell, "192.0.2.2").env("DNS_TTL", "300")).0, 0);
        assert_eq!(
            run("192.0.2.2 2001:db8::1", "60"),
            "www.example.test: added AAAA 2001:db8::1, TTL 300 -> 60; \
             example.test: added A 192.0.2.2, removed A 192.0.2.1, TTL 300 -> 60"
        );
    });
}

/// BIND 9.18.28 and later allows 100 records of a type, and answers SERVFAIL for more.
#[test]
fn dead_addresses_are_removed_even_if_the_set_is_too_large() {
    with_bind(|bind, shell| {
        assert_eq!(end(&mut bind.handler(shell, "203.0.113.9 192.0.2.200")).0, 0);
        let set: Vec<String> = (100..=220).map(|n| format!("192.0.2.{n}")).collect();
        let (exit, said) = end(&mut bind.handler(shell, &set.join(" ")));
        let there = bind.records("A");
        assert!(!there.contains(&"203.0.113.9".to_owned()), "{there:?}");
        if exit == 0 {
            assert_eq!(there, set, "an older BIND has no limit");
            return;
        }
        assert!(
            exit == 1 && said.contains("121 addresses") && said.contains("max-records-per-type"),
            "{said}"
        );
        assert!(there.len() == 100 && there.contains(&"192.0.2.200".to_owned()), "{there:?}");
        let before = bind.serial();
        assert_eq!(end(&mut bind.handler(shell, &set.join(" "))).0, 1);
        assert_eq!(bind.serial(), before, "what fits is there already");
    });
}

#[test]
fn an_unwritable_name_does_not_block_the_other_names() {
    with_bind(|bind, shell| {
        for other in ["ns.example.test", "alias.example.test"] {
            assert_eq!(end(&mut bind.handler(shell, "192.0.2.1 192.0.2.9")).0, 0);
            let names = format!("{other} {NAME}");
            let (exit, said) = end(bind.handler(shell, "192.0.2.1").env("DNS_NAME", names));
            assert!(exit == 1 && said.contains(&format!(" {other}")), "{said}");
            assert!(said.ends_with(&format!("{NAME}: removed A 192.0.2.9")), "{said}");
            assert_eq!(bind.records("A"), ["192.0.2.1"]);
        }
    });
}

/// The name is delegated, or belongs to another zone on this server. Resolvers would never see the update.
#[test]
fn a_name_in_another_zone_is_reported_and_does_not_block_the_others() {
    with_bind(|bind, shell| {
        for zone in ["far.example.test", "near.example.test"] {
            assert_eq!(end(&mut bind.handler(shell, "192.0.2.1 192.0.2.9")).0, 0);
            let run = |dry: &str| {
                let mut handler = bind.handler(shell, "192.0.2.1");
                end(handler.env("DNS_NAME", format!("www.{zone} {NAME}")).env("PICORED_DRY_RUN", dry))
            };
            for (dry, removed) in [("1", ""), ("", "removed A 192.0.2.9"), ("", "")] {
                let (exit, said) = run(dry);
                assert!(exit == 1 && said.contains(&format!("in {zone}")), "{exit}: {said}");
                assert!(said.ends_with(removed), "{said}");
            }
            assert_eq!(bind.records("A"), ["192.0.2.1"]);
        }
    });
}

/// When nsupdate falls back to a server's next address, it omits the zone and gets FORMERR.
#[test]
fn the_second_address_of_a_server_is_used_if_the_first_is_silent() {
    with_bind(|bind, shell| {
        let hosts = bind.folder.write("hosts", "::1 ns.example.test\n127.0.0.1 ns.example.test\n");
        let inner = bind.handler(shell, "192.0.2.1");
        let mut handler = Command::new("unshare");
        handler
            .args(["--mount", "sh", "-c", "mount --bind \"$0\" /etc/hosts || exit 99; exec \"$@\""])
            .arg(hosts);
        handler.arg(inner.get_program()).args(inner.get_args()).env_clear();
        handler.envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let (exit, said) = end(handler.env("DNS_SERVER", "ns.example.test"));
        if exit == 99 || said.starts_with("unshare: ") {
            return skip("this user may mount nothing, so a server has no second address");
        }
        assert_eq!((exit, &*said), (0, "www.example.test: added A 192.0.2.1"));
    });
}

/// 0.0.0.0 must not be published, but an existing record may hold it.
#[test]
fn a_parked_name_gets_its_addresses() {
    with_bind(|bind, shell| {
        let (exit, said) = end(bind.handler(shell, "192.0.2.1").env("DNS_NAME", "v4.example.test"));
        assert_eq!((exit, &*said), (0, "v4.example.test: added A 192.0.2.1, removed A 0.0.0.0"));
    });
}

#[test]
fn a_key_in_the_environment_is_never_written_to_a_file() {
    with_bind(|bind, shell| {
        // The handler has no temporary folder and cannot write files.
        let none = "ulimit -f 0; exec \"$@\"";
        let inner = with_tsig(bind, shell, &format!("HMAC-SHA256.:picored:{SECRET}"));
        let mut handler = Command::new("/bin/sh");
        handler.args(["-c", none, "sh"]).arg(inner.get_program()).args(inner.get_args()).env_clear();
        handler.envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let (exit, said) = end(handler.env("TMPDIR", "/nowhere").current_dir("/"));
        assert_eq!(exit, 0, "{said}");
        assert_eq!(bind.records("A"), ["192.0.2.1"]);
    });
}

#[test]
fn no_setting_is_interpreted_by_the_shell() {
    let long = "x".repeat(5000);
    let texts =
        ["a\"b", "a'b", "a\\b", "a$HOME", "$(echo carried out)", "%s%n", "m\u{fc}ller", "a\nb", "-n", &long];
    with_bind(|bind, shell| {
        let settings =
            ["DNS_SERVER", "DNS_ZONE", "DNS_NAME", "DNS_PORT", "DNS_TTL", "DNS_TYPES", "DNS_TIMEOUT"];
        for name in settings.into_iter().chain(["DNS_KEY_FILE", "DNS_TSIG"]) {
            for value in texts {
                let mut handler = bind.handler(shell, "192.0.2.1");
                let (exit, said) = end(handler.env_remove("DNS_KEY_FILE").env(name, value));
                assert!(exit == 78 && said.contains(name), "{name}={value:?}: exit {exit}, {said}");
                assert!(said.len() < 3500, "{name}: {} bytes", said.len());
            }
        }
        assert!(bind.records("A").is_empty());
    });
}

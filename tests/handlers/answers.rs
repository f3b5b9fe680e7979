//! What a nameserver answers besides yes. Whatever it is, the address of a dead server goes if it can, the real cause is
//! said, and the last line says what changed.

use std::process::Command;

use super::{Bind, NAME, SECRET, with_bind};
use crate::skip::skip;
use crate::support::{Folder, Shell, code, text};

/// Exit code and last line, which is what picored takes into its log.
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

/// Lays a date ten minutes ahead between a program and the clock. (libfaketime stops dig for ever.)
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
fn clock_key_and_secret_are_each_refused_by_their_own_name() {
    let folder = Folder::new();
    let (source, library) = (folder.write("ahead.c", AHEAD), folder.0.join("ahead.so"));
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

/// Today nothing is to be written, but the day will come.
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
fn the_last_line_says_all_that_changed_name_by_name() {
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

/// BIND 9.18.28 and later has 100 records of a type, and answers SERVFAIL for more.
#[test]
fn a_set_that_is_too_large_for_the_server_keeps_no_dead_address() {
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
fn a_name_that_cannot_be_written_keeps_no_dead_address_in_the_others() {
    with_bind(|bind, shell| {
        for other in ["ns.example.test", "alias.example.test"] {
            assert_eq!(end(&mut bind.handler(shell, "192.0.2.1 192.0.2.9")).0, 0);
            let names = format!("{other} {NAME}");
            let (exit, said) = end(bind.handler(shell, "192.0.2.1").env("DNS_NAME", names));
            assert!(exit == 1 && said.contains(&format!("{other}: ")), "{said}");
            assert!(said.ends_with(&format!("{NAME}: removed A 192.0.2.9")), "{said}");
            assert_eq!(bind.records("A"), ["192.0.2.1"]);
        }
    });
}

/// Its own servers answer for it, or this one does, but from another zone: what is written here nobody sees.
#[test]
fn a_name_of_another_zone_is_called_that_and_keeps_no_dead_address_in_the_others() {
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

/// nsupdate tries the next address of a name by an update without a zone, which is refused as FORMERR.
#[test]
fn a_server_with_an_address_that_does_not_answer_is_written_to_by_the_other() {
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

/// 0.0.0.0 is no address to publish, but may be there.
#[test]
fn a_parked_name_gets_its_addresses() {
    with_bind(|bind, shell| {
        let (exit, said) = end(bind.handler(shell, "192.0.2.1").env("DNS_NAME", "v4.example.test"));
        assert_eq!((exit, &*said), (0, "v4.example.test: added A 192.0.2.1, removed A 0.0.0.0"));
    });
}

#[test]
fn a_key_in_the_environment_is_in_no_file() {
    with_bind(|bind, shell| {
        // Neither a place for one nor the right to write one.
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
fn text_stays_text_in_every_setting() {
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

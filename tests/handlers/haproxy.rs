//! The haproxy handler with a real HAProxy.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::support::{
    Folder, Shell, called, executable, fail_at, failing, free_port, run, shells, signal_by_name, skip, soon,
    which,
};

#[test]
fn servers_follow_the_set_and_an_equal_set_sends_no_commands() {
    with_haproxy(|haproxy, shell| {
        let write = |set: &str| {
            let (exit, said) = run(&mut haproxy.recorded(shell, set));
            assert_eq!(exit, 0, "{set}: {said}");
            haproxy.orders()
        };
        assert!(write("192.0.2.1 192.0.2.2 2001:db8::3").is_empty(), "as it started");
        assert_eq!(write("192.0.2.1 2001:db8::3"), ["set server web/b state maint"]);
        assert_eq!(haproxy.states("web"), ["a ready", "b maint", "c ready"]);
        assert!(write("2001:db8::3 192.0.2.1").is_empty(), "an equal set must send no commands");
        assert!(write("2001:0DB8:0::0003 192.0.2.1").is_empty(), "another spelling is no change");
        assert_eq!(
            write("192.0.2.2"),
            ["set server web/b state ready", "set server web/a state maint", "set server web/c state maint"],
            "servers are enabled before others are disabled"
        );
        assert_eq!(haproxy.states("web"), ["a maint", "b ready", "c maint"]);

        haproxy.say("set server web/b state drain");
        assert_eq!(write("192.0.2.2"), ["set server web/b state ready"], "a drain is not ready");
        let (exit, said) = run(haproxy.recorded(shell, "192.0.2.1").env("PICORED_DRY_RUN", "1"));
        assert_eq!(exit, 0, "{said}");
        assert!(said.contains("set server web/a state ready"), "{said}");
        assert!(haproxy.orders().is_empty(), "a dry run sends no commands");
        assert_eq!(haproxy.states("web"), ["a maint", "b ready", "c maint"]);
    });
}

/// An observer polls HAProxy continuously while the handler goes through every possible set.
#[test]
fn there_is_a_ready_server_at_every_moment() {
    with_haproxy(|haproxy, shell| {
        let sets =
            ["192.0.2.1", "192.0.2.2", "2001:db8::3", "192.0.2.1 192.0.2.2", "2001:db8::3", "192.0.2.1"];
        let done = AtomicBool::new(false);
        let (ends, looks) = std::thread::scope(|scope| {
            let watcher = scope.spawn(|| {
                let mut looks = 0;
                while !done.load(Ordering::Relaxed) {
                    let states = haproxy.states("web");
                    assert!(states.iter().any(|state| state.ends_with(" ready")), "{states:?}");
                    looks += 1;
                }
                looks
            });
            let ends: Vec<_> = sets.iter().map(|set| run(&mut haproxy.handler(shell, set))).collect();
            done.store(true, Ordering::Relaxed);
            (ends, watcher.join())
        });
        assert!(ends.iter().all(|(exit, _)| *exit == 0), "{ends:?}");
        let looks = looks.expect("a ready server at every look");
        assert!(looks > 30, "only {looks} looks");
    });
}

#[test]
fn no_server_is_disabled_until_a_published_one_is_up() {
    with_haproxy(|haproxy, shell| {
        let state = || haproxy.say("show servers state checked");
        assert!(soon(|| state().contains(" down 127.0.0.1 0 ")), "the check fails: {}", state());
        let (exit, said) = run(haproxy.handler(shell, "127.0.0.1").env("HAPROXY_BACKEND", "checked"));
        assert_eq!(exit, 75, "{said}");
        assert!(said.contains("as up"), "{said}");
        assert_eq!(haproxy.states("checked"), ["up ready", "down ready"]);
    });
}

/// The server is up for its existing clients, but gets no new ones.
#[test]
fn no_server_is_disabled_while_the_published_one_takes_no_new_clients() {
    with_haproxy(|haproxy, shell| {
        let idle = |set: &str| run(haproxy.handler(shell, set).env("HAPROXY_BACKEND", "idle"));
        for dry in ["1", ""] {
            let mut handler = haproxy.handler(shell, "192.0.2.1");
            let (exit, said) = run(handler.env("HAPROXY_BACKEND", "idle").env("PICORED_DRY_RUN", dry));
            assert_eq!(exit, 75, "{said}");
            assert!(said.contains("a has weight 0"), "{said}");
        }
        haproxy.say("set server idle/a weight 1");
        haproxy.say("set server idle/a health stopping");
        let (exit, said) = idle("192.0.2.1");
        assert_eq!(exit, 75, "{said}");
        assert!(said.contains("a is stopping"), "{said}");
        assert_eq!(haproxy.states("idle"), ["a ready", "b ready"]);
        haproxy.say("set server idle/a health up");
        assert_eq!(idle("192.0.2.1").0, 0);
        assert_eq!(haproxy.states("idle"), ["a ready", "b maint"]);
        let (exit, said) = idle("192.0.2.1 192.0.2.9");
        assert_eq!(exit, 75, "{said}");
        assert!(said.contains("look up the address of later"), "{said}");
    });
}

/// HAProxy treats a newly enabled server as up until its first check fails.
#[test]
fn no_server_is_disabled_until_the_published_one_has_passed_a_check() {
    with_haproxy(|haproxy, shell| {
        haproxy.say("set server strange/dead state maint");
        let mut handler = haproxy.handler(shell, "127.0.0.1");
        let (exit, said) = run(handler.env("HAPROXY_BACKEND", "strange").env("HAPROXY_SERVERS", "a dead"));
        assert_eq!(exit, 75, "{said}");
        assert!(said.contains("(strange/dead: in)"), "{said}");
        assert_eq!(haproxy.states("strange")[..2], ["a ready", "dead ready"]);
    });
}

#[test]
fn a_drain_requested_by_the_agent_check_is_kept() {
    with_haproxy(|haproxy, shell| {
        let agent = TcpListener::bind(("127.0.0.1", haproxy.agent)).expect("the agent's port");
        std::thread::spawn(move || {
            for client in agent.incoming() {
                drop(client.and_then(|mut client| client.write_all(b"drain\n")));
            }
        });
        assert!(soon(|| haproxy.states("strange").contains(&"agent drain".to_owned())), "the agent is heard");
        let write = |set: &str| {
            let mut handler = haproxy.handler(shell, set);
            run(handler.env("HAPROXY_BACKEND", "strange").env("HAPROXY_SERVERS", "a agent"))
        };
        let (exit, said) = write("192.0.2.1 192.0.2.2");
        assert!(exit == 0 && said.starts_with("unchanged"), "{said}");
        let (exit, said) = write("192.0.2.2");
        assert_eq!(exit, 75, "{said}");
        assert!(said.contains("agent is draining"), "{said}");
    });
}

/// A backup server can be an error page, or a node of the app that serves when the others are down.
#[test]
fn a_backup_server_is_touched_only_if_it_is_a_node_of_the_app() {
    with_haproxy(|haproxy, shell| {
        let write = |set: &str| {
            let mut handler = haproxy.handler(shell, set);
            handler.env("PICORED_ALL_ADDRS", "192.0.2.1 192.0.2.2 192.0.2.3").env("HAPROXY_BACKEND", "pages");
            let (exit, said) = run(&mut handler);
            assert_eq!(exit, 0, "{said}");
            haproxy.states("pages").join(", ")
        };
        let pages = "page ready, page-at-a ready";
        assert_eq!(write("192.0.2.2"), format!("a maint, b ready, standby maint, {pages}"));
        assert_eq!(write("192.0.2.3"), format!("a maint, b maint, standby ready, {pages}"));
        assert_eq!(write("192.0.2.1 192.0.2.3"), format!("a ready, b maint, standby ready, {pages}"));
        let mut slots = haproxy.handler(shell, "192.0.2.1 192.0.2.2 192.0.2.3 192.0.2.4");
        slots.env("HAPROXY_BACKEND", "slots").env("HAPROXY_MODE", "addr");
        assert_eq!(run(&mut slots).0, 1, "three slots");
        assert_eq!(haproxy.addresses("slots").last().expect("a server"), "127.0.0.1 ready", "no slot");
    });
}

#[test]
fn the_last_line_says_what_was_changed() {
    with_haproxy(|haproxy, shell| {
        let last = |set: &str, backends: &str, dry: &str| {
            let mut handler = haproxy.handler(shell, set);
            let (exit, said) = run(handler.env("HAPROXY_BACKEND", backends).env("PICORED_DRY_RUN", dry));
            (exit, said.lines().next_back().unwrap_or_default().to_owned(), said.lines().count())
        };
        let both = "192.0.2.1 2001:db8::3";
        let (exit, said, _) = last(both, "web pages", "");
        assert!(exit == 0 && said.contains("2001:db8::3 skipped"), "{said}");
        let text = "web/b: in; web/a: out; web/c: out; pages/b: in; pages/a: out";
        let would = last("192.0.2.2", "web pages", "1");
        assert_eq!((would.0, would.1), (0, format!("would change {text}")));
        assert_eq!(last("192.0.2.2", "web pages", ""), (0, text.to_owned(), 1));
        let (exit, said, lines) = last("192.0.2.2", "web pages", "");
        assert!(exit == 0 && lines == 1 && said.starts_with("unchanged"), "{said}");
        let (exit, said, _) = last("192.0.2.1 192.0.2.9", "web", "");
        assert_eq!(exit, 1);
        assert!(said.contains("192.0.2.9") && said.ends_with("(web/a: in; web/b: out)"), "{said}");
    });
}

#[test]
fn states_lost_at_a_restart_or_reload_are_set_again() {
    with_haproxy(|haproxy, shell| {
        let write = || run(&mut haproxy.handler(shell, "192.0.2.1"));
        assert_eq!(write().0, 0);
        let out = ["a ready", "b maint", "c maint"];
        assert_eq!(haproxy.states("web"), out);

        haproxy.stop();
        let (exit, said) = write();
        assert_eq!(exit, 75, "no HAProxy: {said}");
        haproxy.start(&[]);
        assert_eq!(haproxy.states("web"), ["a ready", "b ready", "c ready"], "forgotten");
        assert_eq!(write().0, 0);
        assert_eq!(haproxy.states("web"), out);

        haproxy.reload();
        assert_eq!(haproxy.states("web"), ["a ready", "b ready", "c ready"], "forgotten");
        assert_eq!(write().0, 0);
        assert_eq!(haproxy.states("web"), out);
        assert!(write().1.contains("unchanged"));
    });
}

#[test]
fn a_published_address_without_a_server_exits_with_1_and_the_rest_is_done() {
    with_haproxy(|haproxy, shell| {
        let (exit, said) = run(&mut haproxy.handler(shell, "192.0.2.1 192.0.2.77"));
        assert_eq!(exit, 1, "{said}");
        assert!(said.contains("192.0.2.77"), "{said}");
        assert_eq!(haproxy.states("web"), ["a ready", "b maint", "c maint"]);
        let (exit, said) = run(&mut haproxy.handler(shell, "192.0.2.77"));
        assert_eq!(exit, 1, "{said}");
        assert_eq!(haproxy.states("web"), ["a ready", "b maint", "c maint"], "the last one stays");
    });
}

#[test]
fn only_the_servers_named_are_touched_and_they_may_have_other_addresses() {
    with_haproxy(|haproxy, shell| {
        let write =
            |set: &str, servers: &str| run(haproxy.handler(shell, set).env("HAPROXY_SERVERS", servers)).0;
        assert_eq!(write("203.0.113.1", "a=203.0.113.1 b=2001:DB8::2"), 0);
        assert_eq!(haproxy.states("web"), ["a ready", "b maint", "c ready"], "c is not ours");
        assert_eq!(write("2001:db8::2", "a=203.0.113.1 b=2001:DB8::2"), 0);
        assert_eq!(haproxy.states("web"), ["a maint", "b ready", "c ready"]);
        assert_eq!(write("2001:db8::3", "a c"), 0);
        assert_eq!(haproxy.states("web"), ["a maint", "b ready", "c ready"], "b is not ours now");
        assert_eq!(write("192.0.2.2", "b bb"), 1);
        // The node publishes an IPv4 and an IPv6 address, and HAProxy knows only the first.
        assert_eq!(write("192.0.2.1 2001:db8::1", "a b"), 0);
        assert_eq!(haproxy.states("web"), ["a ready", "b maint", "c ready"]);
        assert_eq!(write("192.0.2.77 2001:db8::77", "a b"), 1);
        assert_eq!(haproxy.states("web"), ["a ready", "b maint", "c ready"], "the last one stays");
    });
}

#[test]
fn slots_are_assigned_to_published_addresses_and_freed_again() {
    with_haproxy(|haproxy, shell| {
        let write = |set: &str| {
            let mut handler = haproxy.recorded(shell, set);
            let (exit, said) = run(handler.env("HAPROXY_BACKEND", "slots").env("HAPROXY_MODE", "addr"));
            (exit, said, haproxy.orders())
        };
        assert_eq!(write("192.0.2.1 2001:db8::1").0, 0);
        let slots = || haproxy.addresses("slots")[..3].to_vec();
        assert_eq!(slots(), ["192.0.2.1 ready", "2001:db8::1 ready", "0.0.0.0 maint"]);
        assert!(write("2001:db8::1 192.0.2.1").2.is_empty(), "an equal set must send no commands");

        assert_eq!(write("192.0.2.9 2001:db8::1").0, 0);
        let free_first = ["192.0.2.1 maint", "2001:db8::1 ready", "192.0.2.9 ready"];
        assert_eq!(slots(), free_first, "a free slot is used before a busy one");
        assert_eq!(write("192.0.2.5 192.0.2.6 192.0.2.7").0, 0);
        let mut all = slots();
        all.sort();
        assert_eq!(all, ["192.0.2.5 ready", "192.0.2.6 ready", "192.0.2.7 ready"]);

        let (exit, said, _) = write("192.0.2.5 192.0.2.6 192.0.2.7 192.0.2.8");
        assert_eq!(exit, 1, "{said}");
        assert!(said.contains("192.0.2.8"), "{said}");
    });
}

#[test]
fn several_backends_are_each_tried() {
    with_haproxy(|haproxy, shell| {
        let both = |set: &str| run(haproxy.handler(shell, set).env("HAPROXY_BACKEND", "checked web"));
        let (exit, said) = both("192.0.2.1");
        assert_eq!(exit, 0, "{said}");
        assert_eq!(haproxy.states("checked"), ["up ready", "down maint"]);
        assert_eq!(haproxy.states("web"), ["a ready", "b maint", "c maint"]);
        let (exit, said) = both("192.0.2.2");
        assert_eq!(exit, 1, "{said}");
        assert_eq!(haproxy.states("checked"), ["up ready", "down maint"], "no server has 192.0.2.2");
        let mut handler = haproxy.handler(shell, "192.0.2.1");
        let (exit, said) = run(handler.env("HAPROXY_BACKEND", "renamed web").env("HAPROXY_SERVERS", "a b"));
        assert_eq!(exit, 1, "{said}");
        assert!(said.contains("no backend 'renamed'") && said.contains("(web/a: in; web/b: out)"), "{said}");
        assert_eq!(haproxy.states("web"), ["a ready", "b maint", "c maint"]);
    });
}

#[test]
fn an_empty_set_and_invalid_addresses_are_refused() {
    with_haproxy(|haproxy, shell| {
        for set in ["", " ", "192.0.2.256", "www", "192.0.2.1\nshutdown", "192.0.2.1 ; set", "::"] {
            let (exit, said) = run(&mut haproxy.recorded(shell, set));
            assert_eq!(exit, 65, "{set:?}: {said}");
        }
        assert!(haproxy.orders().is_empty());
        let (exit, said) = run(haproxy.handler(shell, "").env("HAPROXY_ALLOW_EMPTY", "1"));
        assert_eq!(exit, 0, "{said}");
        assert_eq!(haproxy.states("web"), ["a maint", "b maint", "c maint"]);
    });
}

#[test]
fn a_refusal_exits_with_1_and_says_what_was_refused() {
    with_haproxy(|haproxy, shell| {
        let (exit, said) = run(haproxy.handler(shell, "192.0.2.1").env("HAPROXY_BACKEND", "wob"));
        assert_eq!(exit, 1, "{said}");
        assert!(said.contains("no backend 'wob'"), "{said}");
        let operator = haproxy.folder.path.join("operator.sock");
        for dry in ["", "1"] {
            let mut handler = haproxy.handler(shell, "192.0.2.1");
            let (exit, said) = run(handler.env("HAPROXY_SOCKET", &operator).env("PICORED_DRY_RUN", dry));
            assert_eq!(exit, 1, "{said}");
            assert!(said.contains("level admin"), "{said}");
        }
        // The refusal must be found even if no server needs a change yet.
        let mut handler = haproxy.handler(shell, "192.0.2.1 192.0.2.2 2001:db8::3");
        let (exit, said) = run(handler.env("HAPROXY_SOCKET", &operator).env("PICORED_DRY_RUN", "1"));
        assert!(exit == 1 && said.contains("level admin"), "{exit}: {said}");
        assert_eq!(haproxy.states("web"), ["a ready", "b ready", "c ready"]);
    });
}

#[test]
fn a_haproxy_that_hangs_exits_with_75_in_time() {
    with_haproxy(|haproxy, shell| {
        let pid = haproxy.pid();
        signal_by_name(pid, "STOP");
        let began = Instant::now();
        let (exit, said) = run(haproxy.handler(shell, "192.0.2.1").env("HAPROXY_TIMEOUT", "1"));
        let took = began.elapsed();
        signal_by_name(pid, "CONT");
        assert_eq!(exit, 75, "{said}");
        assert!(took < Duration::from_secs(15), "took {took:?}");
    });
}

/// Covers a Unix socket and a TCP port, each with only socat and with only curl.
#[test]
fn it_uses_socat_or_curl_and_reports_what_is_missing() {
    with_haproxy(|haproxy, shell| {
        let mut set = ["192.0.2.1", "192.0.2.2"].iter().cycle();
        for program in ["socat", "curl"] {
            if which(program).is_none() {
                skip(&format!("{program} is not installed; scripts/dev/setup does it"));
                continue;
            }
            let tools = shell.only(&[program]);
            for socket in [haproxy.socket().display().to_string(), format!("127.0.0.1:{}", haproxy.port)] {
                let set = set.next().expect("endless");
                let mut handler = haproxy.handler(shell, set);
                let (exit, said) = run(handler.env("PATH", &tools.path).env("HAPROXY_SOCKET", &socket));
                assert_eq!(exit, 0, "{program} {socket}: {said}");
                let ready = if *set == "192.0.2.1" { "a ready" } else { "b ready" };
                assert_eq!(haproxy.states("web").iter().filter(|state| state.ends_with(" ready")).count(), 1);
                assert!(haproxy.states("web").iter().any(|state| state == ready), "{program} {socket}");
            }
        }
        let none = shell.only(&[]);
        let (exit, said) = run(haproxy.handler(shell, "192.0.2.1").env("PATH", &none.path));
        assert_eq!(exit, 78, "{said}");
        assert!(said.contains("install socat"), "{said}");
    });
}

/// Each call of each tool fails in turn, with a new set and with an unchanged one. Empty sets are allowed
/// here, because refusing them could hide a fault. Commands sent before the failure stay in effect, so
/// servers must be enabled before others are disabled.
#[test]
fn a_failing_tool_disables_no_wanted_server_and_causes_no_false_success() {
    with_haproxy(|haproxy, shell| {
        if shell.name != "sh" {
            return; // The failing tools are the same in every shell.
        }
        let bin = failing(&["awk", "grep", "sed", "socat", "sort", "tr"]);
        let (old, new) = ("192.0.2.1", "192.0.2.2");
        let handler = |set: &str| {
            let mut handler = haproxy.handler(shell, set);
            handler.env("HAPROXY_SERVERS", "a b=192.0.2.2 c").env("HAPROXY_ALLOW_EMPTY", "1");
            handler
        };
        let write = |set: &str| {
            let (exit, said) = run(&mut handler(set));
            assert_eq!(exit, 0, "{said}");
            haproxy.states("web")
        };
        let (mut failed, after) = (0, write(new));
        for set in [old, new] {
            let before = write(set);
            let between = ["a ready", "b ready", "c maint"].map(str::to_owned).to_vec();
            let calls = Folder::public();
            assert_eq!(run(handler(new).envs(fail_at(usize::MAX, &bin, &calls))).0, 0);
            for at in 0..called(&calls) {
                if haproxy.states("web") != before {
                    write(set);
                }
                let (exit, said) = run(handler(new).envs(fail_at(at, &bin, &Folder::public())));
                let now = haproxy.states("web");
                assert!(exit == 75 || (exit == 0 && now == after), "call {at} ends with {exit}: {said}");
                assert!([&before, &between, &after].contains(&&now), "call {at}: {now:?}, {said}");
                assert!(set == old || now == after, "call {at}: {now:?}, {said}");
                failed += usize::from(exit != 0);
            }
        }
        assert!(failed > 30, "{failed} failed");
    });
}

#[test]
fn wrong_settings_exit_with_78_and_name_the_setting() {
    with_haproxy(|haproxy, shell| {
        for (name, value) in [
            ("HAPROXY_SOCKET", "relative"),
            ("HAPROXY_SOCKET", "host"),
            ("HAPROXY_SOCKET", "-x:1"),
            ("HAPROXY_SOCKET", "a b:1"),
            ("HAPROXY_SOCKET", "127.0.0.1:1,exec"),
            ("HAPROXY_SOCKET", "/dev/null"),
            ("HAPROXY_BACKEND", ""),
            ("HAPROXY_BACKEND", "web;shutdown"),
            ("HAPROXY_SERVERS", "a=nonsense"),
            ("HAPROXY_SERVERS", "a="),
            ("HAPROXY_SERVERS", "=192.0.2.1"),
            ("HAPROXY_SERVERS", "a/b"),
            ("HAPROXY_MODE", "both"),
            ("HAPROXY_TIMEOUT", "0"),
            ("HAPROXY_TIMEOUT", "5s"),
        ] {
            let (exit, said) = run(haproxy.recorded(shell, "192.0.2.1").env(name, value));
            assert_eq!(exit, 78, "{name}={value:?}: {said}");
            assert!(said.contains(name), "{name}={value:?}: {said}");
        }
        let mut handler = haproxy.recorded(shell, "192.0.2.1");
        assert_eq!(run(handler.env("HAPROXY_MODE", "addr").env("HAPROXY_SERVERS", "a=192.0.2.1")).0, 78);
        assert!(haproxy.orders().is_empty());
    });
}

/// A private HAProxy with a runtime socket. It is killed when dropped.
struct Haproxy {
    folder: Folder,
    port: u16,
    agent: u16,
    process: std::sync::Mutex<Option<Child>>,
}

/// Runs `test` with a fresh HAProxy for each shell.
fn with_haproxy(test: impl Fn(&Haproxy, &Shell)) {
    for shell in shells() {
        if which("haproxy").is_none() || which("socat").is_none() {
            return skip("haproxy or socat is not installed; scripts/dev/setup does it");
        }
        test(&Haproxy::new(), &shell);
    }
}

impl Haproxy {
    fn new() -> Self {
        let (folder, port, agent) = (Folder::public(), free_port(), free_port());
        let path = folder.path.display();
        folder.write(
            "haproxy.cfg",
            &format!(
                "global\n stats socket {path}/admin.sock level admin severity-output string\n stats socket {path}/operator.sock level operator\n \
                 stats socket ipv4@127.0.0.1:{port} level admin\n nbthread 1\n maxconn 100\n\
                 defaults\n mode tcp\n timeout connect 1s\n timeout client 1s\n timeout server 1s\n\
                 frontend f\n bind unix@{path}/front.sock\n default_backend web\n\
                 backend web\n server a 192.0.2.1:80\n server b 192.0.2.2:80\n server c [2001:db8::3]:80\n \
                 server local unix@{path}/sorry.sock backup\n\
                 backend checked\n server up 192.0.2.1:80\n server down 127.0.0.1:1 check inter 50ms fall 1\n\
                 backend slots\n server-template slot 3 0.0.0.0:80 disabled\n server sorry 127.0.0.1:81 backup\n\
                 backend pages\n server a 192.0.2.1:80\n server b 192.0.2.2:80\n server standby 192.0.2.3:80 backup\n \
                 server page 127.0.0.1:81 backup\n server page-at-a 192.0.2.1:81 backup\n\
                 backend strange\n server a [::ffff:192.0.2.1]:80\n server dead 127.0.0.1:1 check inter 1s\n \
                 server agent 192.0.2.2:80 agent-check agent-addr 127.0.0.1 agent-port {agent} agent-inter 50ms\n\
                 backend idle\n server a 192.0.2.1:80 weight 0\n server b 192.0.2.2:80\n \
                 server later nowhere.invalid:80 init-addr none\n"
            ),
        );
        // This wrapper records the handler's commands and passes them on.
        let (log, real) = (folder.path.join("said"), which("socat").expect("socat"));
        fs::create_dir(folder.path.join("bin")).expect("a folder");
        let script = format!("#!/bin/sh\ntee -a '{}' | '{}' \"$@\"\n", log.display(), real.display());
        executable(&folder.path.join("bin/socat"), &script);
        let haproxy = Self { folder, port, agent, process: std::sync::Mutex::new(None) };
        haproxy.start(&[]);
        haproxy
    }

    fn start(&self, args: &[&str]) {
        let log = fs::File::create(self.folder.path.join("haproxy.log")).expect("a log");
        let mut command = Command::new(which("haproxy").expect("haproxy"));
        command.arg("-db").arg("-f").arg(self.folder.path.join("haproxy.cfg")).args(args);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        let child = command.spawn().expect("haproxy starts");
        let pid = child.id();
        let old = self.process.lock().expect("no panic").replace(child);
        let answers = || self.ask("show info").is_ok_and(|info| info.contains(&format!("\nPid: {pid}\n")));
        let log = || fs::read_to_string(self.folder.path.join("haproxy.log")).unwrap_or_default();
        assert!(soon(answers), "haproxy does not start: {}", log());
        if let Some(mut old) = old {
            old.wait().expect("the old one ends by itself");
        }
    }

    fn stop(&self) {
        if let Some(mut child) = self.process.lock().expect("no panic").take() {
            child.kill().and_then(|()| child.wait()).expect("haproxy ends");
        }
    }

    /// Reloads as the service does: a new process takes over the sockets and tells the old one to finish.
    fn reload(&self) {
        let old = self.pid().to_string();
        self.start(&["-sf", &old]);
    }

    fn pid(&self) -> u32 {
        self.process.lock().expect("no panic").as_ref().expect("it runs").id()
    }

    fn socket(&self) -> PathBuf {
        self.folder.path.join("admin.sock")
    }

    fn handler(&self, shell: &Shell, set: &str) -> Command {
        let mut command = shell.handler("haproxy");
        command
            .env("HAPROXY_SOCKET", self.socket())
            .env("HAPROXY_BACKEND", "web")
            .env("HAPROXY_TIMEOUT", "3");
        command.env("PICORED_MODE", "sync").env("PICORED_APP", "web").env("PICORED_UP_ADDRS", set);
        command
    }

    /// Returns the handler, with its commands recorded for [`Self::orders`].
    fn recorded(&self, shell: &Shell, set: &str) -> Command {
        let mut command = self.handler(shell, set);
        command.env("PATH", format!("{}/bin:{}", self.folder.path.display(), shell.path()));
        command
    }

    /// Returns the commands that the handler sent since the last call, except queries.
    fn orders(&self) -> Vec<String> {
        let said = fs::read_to_string(self.folder.path.join("said")).unwrap_or_default();
        let _ = fs::remove_file(self.folder.path.join("said"));
        said.lines().filter(|line| !line.starts_with("show ")).map(str::to_owned).collect()
    }

    fn ask(&self, command: &str) -> std::io::Result<String> {
        let mut socket = UnixStream::connect(self.socket())?;
        socket.set_read_timeout(Some(Duration::from_secs(10)))?;
        socket.write_all(format!("{command}\n").as_bytes())?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer)?;
        Ok(answer)
    }

    fn say(&self, command: &str) -> String {
        self.ask(command).expect("HAProxy answers")
    }

    /// The fields of each server that has an address.
    fn servers(&self, backend: &str) -> Vec<Vec<String>> {
        let answer = self.say(&format!("show servers state {backend}"));
        let rows = answer.lines().skip(2).map(|line| line.split(' ').map(str::to_owned).collect());
        rows.filter(|row: &Vec<String>| row.len() > 6 && row[4] != "-").collect()
    }

    fn state(row: &[String]) -> &'static str {
        let admin: u32 = row[6].parse().expect("a number");
        if admin & 1 != 0 {
            "maint"
        } else if admin & 8 != 0 {
            "drain"
        } else {
            "ready"
        }
    }

    fn states(&self, backend: &str) -> Vec<String> {
        self.servers(backend).iter().map(|row| format!("{} {}", row[3], Self::state(row))).collect()
    }

    fn addresses(&self, backend: &str) -> Vec<String> {
        self.servers(backend).iter().map(|row| format!("{} {}", row[4], Self::state(row))).collect()
    }
}

impl Drop for Haproxy {
    fn drop(&mut self) {
        if let Some(mut child) = self.process.lock().ok().and_then(|mut process| process.take()) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

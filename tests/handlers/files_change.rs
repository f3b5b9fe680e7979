//! Tests how the file handlers report changes and obstacles, and what a killed run leaves behind.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::files::{Hosts, OTHERS, block, may_mount, names, with_hosts, wrapped};
use crate::support::{Folder, Server, executable, run, shells, skip, soon, which};

fn records(hosts: &Hosts, set: &str) -> Command {
    let mut handler = hosts.shell.handler("records-file");
    handler.env("RECORDS_FILE", hosts.folder.path.join("records")).env("PICORED_UP_ADDRS", set);
    handler
}

/// The exit code and the last line, which picored shows.
fn last(handler: &mut Command) -> (i32, String) {
    let (exit, said) = run(handler);
    (exit, said.lines().next_back().unwrap_or_default().to_owned())
}

#[test]
fn the_last_line_says_what_was_changed() {
    with_hosts(OTHERS, |hosts| {
        let file = hosts.path().display().to_string();
        let named = |address: &str| format!("{address} www.example.com www");
        let old = run(&mut hosts.handler("192.0.2.5 192.0.2.6"));
        assert_eq!(old.0, 0, "{}", old.1);
        let (new, gone) = (named("198.51.100.7"), named("192.0.2.5"));
        let set = "192.0.2.6 198.51.100.7";
        let would = last(hosts.handler(set).env("PICORED_DRY_RUN", "1"));
        assert_eq!(would, (0, format!("{file}: would add {new}, remove {gone}")));
        assert_eq!(last(&mut hosts.handler(set)), (0, format!("{file}: added {new}, removed {gone}")));
        for dry in ["", "1"] {
            let (exit, said) = run(hosts.handler(set).env("PICORED_DRY_RUN", dry));
            assert!(exit == 0 && said.starts_with("unchanged") && said.lines().count() == 1, "{said}");
        }

        let file = hosts.folder.path.join("records").display().to_string();
        assert_eq!(last(&mut records(hosts, "192.0.2.5")), (0, format!("{file}: added 192.0.2.5")));
        let would = last(records(hosts, set).env("PICORED_DRY_RUN", "1"));
        assert_eq!(would, (0, format!("{file}: would add 192.0.2.6, 198.51.100.7, remove 192.0.2.5")));
        assert_eq!(last(&mut records(hosts, "")).0, 65);
        let emptied = last(records(hosts, "").env("RECORDS_ALLOW_EMPTY", "1"));
        assert_eq!(emptied, (0, format!("{file}: removed 192.0.2.5")));
        assert_eq!(hosts.names(), ["hosts", "records"]);
    });
}

/// Resolvers return every matching line, so a line that the operator wrote can keep a dead server in use.
#[test]
fn other_lines_for_the_same_name_are_reported() {
    let others =
        "192.0.2.9 WWW # old\n192.0.2.1 www\n# picored db: begin\n192.0.2.8 www\n# picored db: end\n";
    with_hosts(others, |hosts| {
        let path = hosts.path().display().to_string();
        let also = " (outside of the block there is also 192.0.2.9 WWW)";
        let added = format!("{path}: added 192.0.2.1 www.example.com www{also}");
        assert_eq!(last(&mut hosts.handler("192.0.2.1")), (0, added));
        let unchanged = format!("unchanged: {path} already up to date{also}");
        assert_eq!(last(&mut hosts.handler("192.0.2.1")), (0, unchanged));
    });
}

/// The text is that of cloud-init's templates, hosts.*.tmpl.
#[test]
fn a_file_that_is_regenerated_at_boot_is_reported() {
    with_hosts("# Your system has configured 'manage_etc_hosts' as True.\n127.0.0.1 localhost\n", |hosts| {
        let (exit, said) = last(&mut hosts.handler("192.0.2.1"));
        assert!(exit == 0 && said.ends_with("set manage_etc_hosts to false)"), "{exit}: {said}");
    });
}

/// Somebody edited the block, and the editor gave its markers CRLF line endings.
#[test]
fn a_block_is_replaced_whatever_it_contains() {
    let odd = r#"192.0.2.7 "a" 'b' $HOME `id` %s \1 & \n für"#;
    let around = |block: &str| format!("{odd}\r\n# & \\0\t\r\n{block}# $(id)\r\nno end");
    let old = format!("# picored web: begin\r\n{odd}\r\n# picored web: end\r\n");
    with_hosts(&around(&old), |hosts| {
        let (exit, said) = last(&mut hosts.handler("192.0.2.1"));
        let path = hosts.path().display().to_string();
        assert_eq!((exit, said), (0, format!("{path}: added 192.0.2.1 www.example.com www, removed {odd}")));
        assert_eq!(hosts.read(), around(&block("192.0.2.1 www.example.com www\n")));
    });
}

#[test]
fn a_killed_run_leaves_no_permanent_files() {
    with_hosts(OTHERS, |hosts| {
        let tools = Folder::public();
        let cp = which("cp").expect("cp").display().to_string();
        executable(&tools.path.join("cp"), &format!("#!/bin/sh\n{cp} \"$@\"\nkill -KILL $PPID\n"));
        let path = format!("{}:{}", tools.path.display(), hosts.shell.path());
        let old = "192.0.2.7";
        assert_eq!(run(&mut records(hosts, old)).0, 0);
        let before = hosts.read();
        for set in [old, "192.0.2.8"] {
            assert_eq!(run(hosts.handler("192.0.2.9").env("PATH", &path)).0, -1, "killed");
            assert_eq!(run(records(hosts, "192.0.2.9").env("PATH", &path)).0, -1, "killed");
            assert!(hosts.names().len() > 2, "it was killed in the middle");
            assert!(hosts.read() == before || set != old, "the file is whole");
            assert_eq!(run(&mut hosts.handler(set)).0, 0);
            assert_eq!(run(&mut records(hosts, set)).0, 0, "with nothing to change, too");
            assert_eq!(hosts.names(), ["hosts", "records"]);
        }
    });
}

#[test]
fn a_dry_run_reports_what_would_prevent_a_change() {
    if !may_mount() {
        return skip("no mounts of one's own here (root and unshare are needed)");
    }
    let tries = |hosts: &Hosts, script: &str, exit: i32, cause: &str| {
        for dry in ["", "1"] {
            for mut handler in [hosts.handler("192.0.2.1"), records(hosts, "192.0.2.1")] {
                handler.env("PICORED_DRY_RUN", dry).env("FOLDER", &hosts.folder.path);
                let (code, said) = run(&mut wrapped(&["unshare", "-m"], script, &handler));
                assert_eq!(code, exit, "{script} dry: {dry:?}: {said}");
                assert!(said.contains(cause), "{said}");
            }
        }
        assert_eq!(hosts.read(), OTHERS);
        assert_eq!(hosts.names(), ["hosts", "records"]);
    };
    with_hosts(OTHERS, |hosts| {
        hosts.folder.write("records", "192.0.2.7\n");
        let itself = r#"for f in "$FOLDER"/*; do mount --bind "$f" "$f" || exit 1; done; "$@""#;
        tries(hosts, itself, 77, "is a mount point");
        // This also holds if the file needs no change yet.
        let mut handler = records(hosts, "192.0.2.7");
        handler.env("PICORED_DRY_RUN", "1").env("FOLDER", &hosts.folder.path);
        assert_eq!(run(&mut wrapped(&["unshare", "-m"], itself, &handler)).0, 77);
        let read_only = r#"mount --bind "$FOLDER" "$FOLDER" && mount -o remount,bind,ro "$FOLDER" && "$@""#;
        tries(hosts, read_only, 73, "ead-only");
        if which("chattr").is_none() {
            return skip("chattr is not installed (e2fsprogs)");
        }
        let chattr = |how: &str| {
            let files = ["hosts", "records"].map(|name| hosts.folder.path.join(name));
            let done = Command::new("chattr").arg(how).args(files).stderr(Stdio::null()).status();
            done.is_ok_and(|status| status.success())
        };
        if chattr("+i") {
            let fixed = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                tries(hosts, r#""$@""#, 73, "immutable");
            }));
            assert!(chattr("-i"));
            fixed.expect("an immutable file is said to be one");
        }
    });
}

#[test]
fn a_dry_run_finds_a_block_that_is_right_but_cannot_be_replaced() {
    if !may_mount() {
        return skip("no mounts of one's own here (root and unshare are needed)");
    }
    with_hosts(OTHERS, |hosts| {
        assert_eq!(run(&mut hosts.handler("192.0.2.1")).0, 0);
        let script = r#"mount --bind "$HOSTS_FILE" "$HOSTS_FILE" && exec "$@""#;
        let mut handler = hosts.handler("192.0.2.1");
        assert_eq!(run(handler.env("PICORED_DRY_RUN", "1")).0, 0);
        let (exit, said) = run(&mut wrapped(&["unshare", "-m"], script, &handler));
        assert!(exit == 77 && said.contains("is a mount point"), "{exit}: {said}");
        assert_eq!(hosts.names(), ["hosts"]);
    });
}

#[test]
fn a_reload_that_failed_is_tried_again_by_the_next_run() {
    with_hosts(OTHERS, |hosts| {
        let log = hosts.folder.path.join("log");
        let reload = |set: &str, end: &str, reason: &str| {
            let command = format!("echo reloads >>'{}'; {end}", log.display());
            let (exit, said) =
                last(hosts.handler(set).env("HOSTS_RELOAD", command).env("PICORED_REASON", reason));
            let times = fs::read_to_string(&log).map_or(0, |text| text.lines().count());
            let _ = fs::remove_file(&log);
            (exit, times, said)
        };
        let (exit, times, said) = reload("192.0.2.1", "exit 3", "change");
        assert_eq!((exit, times), (75, 1), "{said}");
        assert!(said.contains("HOSTS_RELOAD failed with exit 3"), "{said}");
        assert_eq!(hosts.read(), OTHERS.to_owned() + &block("192.0.2.1 www.example.com www\n"));
        assert_eq!(reload("192.0.2.1", "true", "retry").1, 1);
        let (exit, times, said) = reload("192.0.2.1", "true", "resync");
        assert_eq!((exit, times), (0, 0), "{said}");
        let (exit, times, said) = reload("192.0.2.2", "echo words", "resync");
        assert_eq!((exit, times), (0, 1));
        assert!(said.contains(": added 192.0.2.2 "), "{said}");
    });
}

/// Covers `hostsdir`, and a file that dnsmasq reads again only at SIGHUP.
#[test]
fn dnsmasq_answers_with_the_new_set() {
    let Some(dnsmasq) = which("dnsmasq") else {
        return drop(std::io::Write::write_all(
            &mut std::io::stderr(),
            b"\n*** dnsmasq is not installed ***\n",
        ));
    };
    for shell in shells() {
        let folder = Folder::public();
        let port = crate::support::free_port();
        let _server = start_dnsmasq(&dnsmasq, &folder, port);
        for (file, reload) in [("dir/hosts", false), ("hosts", true)] {
            let write = |set: &str| {
                let mut handler = shell.handler("hosts");
                handler
                    .env("HOSTS_FILE", folder.path.join(file))
                    .env("HOSTS_NAMES", format!("x{reload}.example"));
                handler.env("PICORED_UP_ADDRS", set);
                let pid = folder.path.join("pid").display().to_string();
                if reload {
                    handler.env("HOSTS_RELOAD", format!("kill -HUP $(cat '{pid}')"));
                }
                let (exit, said) = run(&mut handler);
                assert_eq!(exit, 0, "{said}");
            };
            for set in ["192.0.2.1 192.0.2.2", "192.0.2.3"] {
                write(set);
                let wanted: Vec<&str> = set.split(' ').collect();
                let is_so = || ask(port, &format!("x{reload}.example")) == wanted;
                assert!(soon(is_so), "{file}: {:?}", ask(port, &format!("x{reload}.example")));
            }
        }
        assert_eq!(names(&folder.path.join("dir")), ["hosts"]);
    }
}

fn start_dnsmasq(dnsmasq: &Path, folder: &Folder, port: u16) -> Server {
    fs::create_dir(folder.path.join("dir")).expect("a folder");
    folder.write("hosts", "");
    let path = folder.path.display();
    let mut command = Command::new(dnsmasq);
    command.args([
        "--keep-in-foreground",
        "--conf-file=/dev/null",
        "--no-resolv",
        "--no-hosts",
        "--user=root",
    ]);
    command.args(["--listen-address=127.0.0.1", "--bind-interfaces", "--log-facility=-"]);
    command.args([format!("--port={port}"), format!("--pid-file={path}/pid")]);
    command.args([format!("--hostsdir={path}/dir"), format!("--addn-hosts={path}/hosts")]);
    let child: Child = command.stdin(Stdio::null()).stderr(Stdio::null()).spawn().expect("dnsmasq starts");
    let server = Server(child);
    assert!(soon(|| folder.path.join("pid").exists()), "dnsmasq runs");
    server
}

/// The A records of `name`, sorted.
fn ask(port: u16, name: &str) -> Vec<String> {
    let server = format!("127.0.0.1:{port}");
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").expect("a socket");
    socket.set_read_timeout(Some(std::time::Duration::from_secs(1))).expect("a timeout");
    let mut query = vec![0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        query.push(u8::try_from(label.len()).expect("short"));
        query.extend(label.as_bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    let mut answer = [0; 512];
    let Ok(len) = socket.send_to(&query, server).and_then(|_| socket.recv(&mut answer)) else {
        return vec![];
    };
    // Each record is 16 bytes: a pointer to the name, type, class, lifetime, length and the address.
    let (records, _) = answer[..len].get(query.len()..).unwrap_or_default().as_chunks::<16>();
    let mut found: Vec<String> = records
        .iter()
        .map(|record| record[12..].iter().map(u8::to_string).collect::<Vec<_>>().join("."))
        .collect();
    found.sort();
    found
}

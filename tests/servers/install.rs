//! scripts/install and scripts/uninstall, run on one machine against sshd on others.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::machines::{Machine, Net, wait_for};

const HOSTS: &str = "192.0.2.1 desk\n192.0.2.11 n1\n192.0.2.12 n2\n192.0.2.13 n3";
const SSHD: [&str; 7] = ["ssh", "sshd", "dropbear", "cron", "busybox", "ip", "nsenter"];
/// The location of the sources on the operator's machine, `desk`.
const HOME: &str = "/srv/picored";

/// Creates the operator's machine, and a server with sshd for each of `names`.
fn net(names: &[&str]) -> Option<Net> {
    let mut net = Net::new(&SSHD)?;
    net.add("desk", "192.0.2.1");
    for name in names {
        net.add(name, &format!("192.0.2.1{}", &name[1..]));
    }
    net.trust("desk", HOSTS);
    for name in names {
        net.at(name).run("ssh-keygen -q -A && /usr/sbin/sshd");
    }
    furnish(net.at("desk"));
    Some(net)
}

/// Two daemons, of which the second is an upgrade of the first.
fn furnish(desk: &Machine) {
    desk.show(Path::new(env!("CARGO_MANIFEST_DIR")), HOME);
    let program = Path::new(env!("CARGO_BIN_EXE_picored"));
    desk.show(program, "/srv/program");
    desk.run(
        "cp /srv/program /usr/local/first && cp /srv/program /usr/local/second && echo >>/usr/local/second",
    );
}

fn install(desk: &Machine, words: &str) -> (i32, String) {
    desk.code(&format!("cd {HOME} && scripts/install --program /usr/local/first {words}"))
}

/// Configures a cluster of three with short timings and a log file.
fn configure(machine: &Machine) {
    let config = json!({
        "join": ["n1", "n2", "n3"], "keys": ["AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="],
        "profile": "local", "safety": { "settle": "1s" }, "log": { "file": "/var/log/picored.log" },
    });
    machine.write("/etc/picored.json", &config.to_string());
}

fn ask(machine: &Machine, words: &str) -> Option<Value> {
    let (_, said) = machine.code(&format!("picored {words} --json"));
    serde_json::from_str(&said).ok()
}

/// Returns how many other members this node sees as alive.
fn alive(machine: &Machine) -> usize {
    let members = ask(machine, "members").unwrap_or_default();
    let states = members["members"].as_array().into_iter().flatten();
    states.filter(|member| member["state"] == "alive").count()
}

/// Checks that the README and every guide are installed below `prefix`, and that their links lead to files.
pub fn assert_documentation(server: &Machine, prefix: &str) {
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let guides = fs::read_dir(source.join("etc/docs")).expect("the guides");
    let directory = format!("{prefix}/share/doc/picored");
    let files = guides.map(|entry| entry.expect("a guide").path());
    for page in
        files.filter(|file| file.extension().is_some_and(|it| it == "md")).chain([source.join("README.md")])
    {
        let is_index = page.ends_with("etc/docs/README.md");
        let name = if is_index { "index.md".as_ref() } else { page.file_name().expect("a file") }.display();
        let installed = server.run(&format!("cat {directory}/{name}"));
        let original = fs::read_to_string(&page).expect("text");
        assert_eq!(installed.lines().count(), original.lines().count(), "{name} is another file");
        for link in installed.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next()) {
            let works = link.contains(':') || server.try_run(&format!("test -e '{directory}/{link}'"));
            assert!(works, "{name} links to {link}, which is not installed");
        }
    }
}

/// One server with a writable copy of the sources in /srv/source. Nothing is built there.
fn server_with_sources() -> Option<Net> {
    let mut net = Net::new(&["ip", "nsenter", "make", "setpriv"])?;
    net.add("n1", "192.0.2.11");
    furnish(net.at("n1"));
    net.at("n1").run(&format!(
        "mkdir /srv/source && cd {HOME} && cp -R etc scripts Makefile README.md LICENSE* /srv/source"
    ));
    Some(net)
}

#[test]
fn make_install_gives_the_same_files_with_and_without_destdir() {
    let Some(net) = server_with_sources() else { return };
    let server = net.at("n1");
    server
        .run("mkdir -p /srv/source/target/release && ln -s /srv/program /srv/source/target/release/picored");
    server.write(
        "/srv/source/etc/docs/sample.md",
        "[a](etc/docs/dns.md#x) [b](../../README.md) [c](../picored.json) [d](https://example.org/tests/d.md)\n\
         [two\nlines](../../tests/README.md) [e](tests/FIGURES.md#x) [f](../handlers/mail)\n\
         PATH=/usr/local/bin:/bin /usr/local/bin/picored-mine /usr/local/bin/picored\n\
         /usr/local/bin/picored-dns\n",
    );
    server.run("chown -R nobody /srv/source");
    server.run("cd /srv/source && setpriv --reuid=nobody make install DESTDIR='my root' PREFIX=/opt");
    server.run("make -C /srv/source install PREFIX=/opt");
    server.run("cd '/srv/source/my root' && diff -r opt /opt && diff -r etc/cron.d/picored /etc/cron.d");
    server.run("diff -r -x .installed '/srv/source/my root/etc/picored' /etc/picored");
    assert_eq!(
        server.run("cat /opt/share/doc/picored/sample.md"),
        "[a](dns.md#x) [b](README.md) [c](picored.json) [d](https://example.org/tests/d.md)\n\
         two\nlines e f\nPATH=/usr/local/bin:/bin /usr/local/bin/picored-mine /opt/bin/picored\n\
         /opt/bin/picored-dns\n"
    );
    assert_documentation(server, "/opt");
    server.run("cmp /opt/bin/picored /opt/bin/picored-dns && /opt/bin/picored-dns --version");
    server.run(
        "nft add table inet own && PICORED_MODE=fence PICORED_LAPSE=99 /etc/picored/handlers/refuse 443",
    );
    server.run("sh /srv/source/scripts/lib/uninstall-here");
    assert_eq!(server.run("nft list tables").trim(), "table inet own");
    assert_eq!(server.run("find /opt -type f -o -name picored"), "");
}

#[test]
fn no_member_notices_an_upgrade_of_all_three() {
    let Some(net) = net(&["n1", "n2", "n3"]) else { return };
    let desk = net.at("desk");
    let servers = ["n1", "n2", "n3"].map(|name| net.at(name));
    let (code, said) = install(desk, "root@n1 root@n2 root@n3");
    assert_eq!(code, 0, "{said}");
    assert_eq!(said.matches("next: /etc/picored.json").count(), 3, "{said}");
    for server in servers {
        configure(server);
        server.run("picored run --cron");
    }
    for server in servers {
        wait_for("three members", || (alive(server) == 3).then_some(()));
    }
    let before = servers.map(|server| server.daemon());
    let (code, said) =
        desk.code(&format!("cd {HOME} && scripts/install --program /usr/local/second n1 n2 n3"));
    assert_eq!((code, said.matches("and restarted").count()), (0, 3), "{said}");
    for (server, before) in servers.into_iter().zip(before) {
        wait_for("three members", || (alive(server) == 3).then_some(()));
        assert_eq!(server.daemon(), before, "the process stays the same");
        assert!(
            server.try_run(&format!("cmp /proc/{}/exe /usr/local/bin/picored", server.daemon())),
            "it runs the new one"
        );
        assert_eq!(server.run("wc -c </usr/local/bin/picored"), desk.run("wc -c </usr/local/second"));
    }
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/install --program /usr/local/second n1"));
    assert!(code == 0 && said.contains("is already running"), "{said}");

    // Kill one node as a control. Once that is noticed, any failure during the upgrade would have been noticed too.
    servers[2].run(&format!("kill -9 {}", servers[2].daemon()));
    for server in &servers[..2] {
        let log = wait_for("n3 to be missed", || {
            Some(server.run("cat /var/log/picored.log"))
                .filter(|log| log.contains("event=node-failed node=n3"))
        });
        assert_eq!(log.matches("event=node-failed").count(), 1, "only this one: {log}");
        assert!(!log.contains("event=node-left"), "{log}");
    }
}

#[test]
fn what_an_operator_changed_stays() {
    let Some(net) = net(&["n1"]) else { return };
    let (desk, server) = (net.at("desk"), net.at("n1"));
    let (code, said) = install(desk, "n1");
    assert_eq!(code, 0, "{said}");
    assert_documentation(server, "/usr/local");
    let said =
        server.run("umask 077; picored init >/root/first.json; picored -c /root/first.json check-config");
    assert!(said.contains("first.json: ok"), "what init prints names what is installed: {said}");
    configure(server);
    server.run("echo '# mine' | tee -a /etc/picored/handlers/hosts /etc/picored/checks/https");
    server.run("sed -i 's/@reboot/#@reboot/' /etc/cron.d/picored");
    server.run("rm /etc/picored/handlers/hetzner; picored run --cron");
    let kept =
        "cat /etc/picored.json /etc/picored/handlers/hosts /etc/picored/checks/https /etc/cron.d/picored";
    let before = server.run(kept);

    // Reinstalling the same version is silent. A new version is put beside an edited file, and replaces an unedited
    // one.
    let (code, said) = install(desk, "n1");
    assert!(code == 0 && !said.contains("local changes"), "{said}");
    desk.run(&format!("mkdir /srv/next && cd {HOME} && cp -R etc scripts README.md LICENSE* /srv/next/"));
    desk.run("cd /srv/next/etc && echo '# new' | tee -a handlers/hosts handlers/mail handlers/hetzner checks/https cron.d/picored");
    let (code, said) = desk.code("/srv/next/scripts/install --program /usr/local/second n1");
    assert!(
        code == 0 && said.contains("hosts has local changes") && said.contains("and restarted"),
        "{said}"
    );
    assert!(said.contains("cron.d/picored has local changes"), "{said}");
    assert_eq!(server.run(kept), before);
    assert!(
        server.run("tail -n 1 /etc/picored/handlers/hosts.new /etc/picored/cron.d.new").contains("# new")
    );
    assert_eq!(server.run("tail -n 1 /etc/picored/checks/https.new"), "# new\n");
    assert_eq!(server.run("tail -n 1 /etc/picored/handlers/mail"), "# new\n");
    assert!(!server.try_run("test -e /etc/picored/handlers/hetzner"), "it was removed: {said}");
    assert_eq!(server.run("ls /etc/cron.d"), "picored\n", "nothing else that cron would read");
    assert!(!server.try_run("test -e /etc/picored/handlers/mail.new"));

    // Uninstalling keeps the operator's files, unless it purges.
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/uninstall n1"));
    assert!(code == 0 && said.contains("handlers/hosts has local changes and was kept"), "{said}");
    let left =
        server.run("ls /etc/picored.json /etc/picored/handlers /var/lib/picored /usr/local/bin /etc/cron.d");
    assert!(
        left.contains("hosts\n") && left.contains("picored.json") && left.contains("state.json"),
        "{left}"
    );
    assert!(
        !left.contains("mail") && !server.try_run("pidof picored || test -e /usr/local/bin/picored"),
        "{left}"
    );
    assert!(!server.try_run("test -e /etc/cron.d/picored"));

    let (code, said) = install(desk, "--prefix opt n1");
    assert!(code != 0 && said.contains("must be an absolute path"), "{said}");

    // An upgrade keeps a custom prefix. A failed uninstall must not leave the server without its cron line.
    assert_eq!(install(desk, "--prefix /opt n1").0, 0);
    server.write("/srv/supervisor", "while :; do /opt/bin/picored run; done");
    server.run("setsid sh /srv/supervisor >/dev/null 2>&1 &");
    wait_for("it to run", || server.try_run("/opt/bin/picored members").then_some(()));
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/uninstall n1"));
    assert!(code == 1 && said.contains("started picored again"), "{said}");
    server.run("pkill -f '[/]srv/supervisor'");
    let (code, said) = install(desk, "n1");
    assert!(code == 0 && server.try_run("grep -q /opt/bin/picored /etc/cron.d/picored"), "{said}");
    assert!(!server.try_run("test -e /usr/local/bin/picored"), "{said}");
    // Uninstalling also ends a hung daemon.
    server.run(&format!("kill -STOP {}", server.daemon()));
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/uninstall n1"));
    assert!(code == 0 && !server.try_run("pidof picored"), "{said}");
    assert_eq!(install(desk, "n1").0, 0);
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/uninstall --leave --purge n1"));
    assert_eq!(code, 0, "{said}");
    let left = server.run(
        "find / -xdev \\( -name 'picored*' -o -path '/etc/picored*' \\) ! -path '/proc/*' ! -path '/tmp/*'",
    );
    assert_eq!(left, "", "nothing is left");
}

#[test]
fn an_upgrade_that_cannot_run_changes_nothing() {
    let Some(net) = net(&["n1", "n2"]) else { return };
    let (desk, server) = (net.at("desk"), net.at("n1"));
    assert_eq!(install(desk, "n1").0, 0);
    configure(server);
    server.run("picored run --cron");
    let before = (server.run("sha256sum /usr/local/bin/picored"), server.daemon());
    // A program that cannot run here, like one for another architecture.
    desk.run("head -c 1000 /usr/local/second >/usr/local/broken && chmod +x /usr/local/broken");
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/install --program /usr/local/broken n1 n2"));
    assert!(
        code == 1 && said.contains("does not run on") && said.contains("after it were not touched"),
        "{said}"
    );
    assert_eq!((server.run("sha256sum /usr/local/bin/picored"), server.daemon()), before);
    assert!(!net.at("n2").try_run("test -e /usr/local/bin/picored"));
    // Only the new program refuses the configuration.
    desk.write("/usr/local/stricter", "#!/bin/sh\necho picored 9\n[ $1 = --version ] || exit 78\n");
    let (code, said) = desk.code(&format!(
        "cd {HOME} && chmod +x /usr/local/stricter && scripts/install --program /usr/local/stricter n1"
    ));
    assert!(code == 1 && said.contains("would not start"), "{said}");
    assert_eq!((server.run("sha256sum /usr/local/bin/picored"), server.daemon()), before);
    // Both refuse it. The old daemon keeps running, and the script reports that.
    server.run("echo '{ \"nonsense\": 1 }' >/etc/picored.json");
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/install --program /usr/local/second n1 n2"));
    assert!(
        code == 1 && said.contains("the old version is still running") && said.contains("nonsense"),
        "{said}"
    );
    assert!(server.try_run("pidof picored"));
    // After the configuration is fixed, the same command succeeds.
    configure(server);
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/install --program /usr/local/second n1 n2"));
    assert!(code == 0 && said.contains("and restarted"), "{said}");
    // No server listens, or the login is refused.
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/install -p 23 n1"));
    assert!(code == 1 && said.contains("n1: ssh failed"), "{said}");
}

#[test]
fn picored_dns_stays_a_link_to_the_program() {
    let Some(net) = net(&["n1"]) else { return };
    let (desk, server) = (net.at("desk"), net.at("n1"));
    for program in ["first", "first", "second"] {
        desk.run(&format!("cd {HOME}; scripts/install --program /usr/local/{program} n1"));
        server.run("cd /usr/local/bin; test picored -ef picored-dns");
        assert_eq!(server.run("ls /usr/local/bin"), "picored\npicored-dns\n");
    }
    desk.run(&format!("cd {HOME}; scripts/uninstall n1"));
    assert_eq!(server.run("ls /usr/local/bin"), "");
}

#[test]
fn it_runs_as_a_user_of_its_own() {
    let Some(net) = net(&["n1"]) else { return };
    let (desk, server) = (net.at("desk"), net.at("n1"));
    let (code, said) = install(desk, "--user picored n1");
    assert_eq!(code, 0, "{said}");
    let config = json!({
        "node": "n1", "bind": "192.0.2.11:7946", "keys": ["AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="],
        "profile": "local", "safety": { "settle": "1s" }, "control": "/var/lib/picored/picored.sock",
        "handlers": { "file": { "run": ["/etc/picored/handlers/records-file"], "mode": "sync",
            "debounce": "0s", "env": { "RECORDS_FILE": "/var/lib/picored/records" } } },
        "apps": { "web": { "checks": [{ "exec": ["/bin/true"] }], "interval": "1s", "rise": 1, "hold_up": "0s" } },
        "log": { "file": "/var/lib/picored/picored.log" },
    });
    server.write("/etc/picored.json", &config.to_string());
    server.run("chown picored /etc/picored.json");
    // Run the line as cron does, as the user that it names.
    let line = server.run("sed -n 's/^\\* \\* \\* \\* \\* picored //p' /etc/cron.d/picored");
    assert!(line.contains("picored run --cron"), "{line}");
    server.write("/srv/line", &line);
    server.run(
        "setpriv --reuid=picored --regid=picored --clear-groups --no-new-privs sh -c \"$(cat /srv/line)\"",
    );
    assert_eq!(server.run(&format!("stat -c %U /proc/{}", server.daemon())), "picored\n");
    wait_for("its handler to write", || {
        server.try_run("grep -qx 192.0.2.11 /var/lib/picored/records").then_some(())
    });
    assert_eq!(server.run("stat -c %U /var/lib/picored/records"), "picored\n");
    let before = server.daemon();
    // An upgrade needs no `--user`, because it reads the user from the cron line.
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/install --program /usr/local/second n1"));
    assert!(code == 0 && said.contains("and restarted"), "{said}");
    assert_eq!(server.run("sed -n 's/^\\* \\* \\* \\* \\* picored //p' /etc/cron.d/picored"), line);
    assert_eq!(server.daemon(), before);
    assert_eq!(
        server.run(&format!("stat -c %U /proc/{}", server.daemon())),
        "picored\n",
        "root said restart; it is who it was"
    );

    // The old daemon stays if the user cannot read a file, even though root can. A handler that the user owns is
    // accepted.
    let with_env =
        config.to_string().replace("\"debounce\"", "\"env_file\":\"/etc/picored/api.env\",\"debounce\"");
    server.write("/etc/picored.json", &with_env);
    server.run(
        "umask 077; echo TOKEN=x >/etc/picored/api.env; chown picored /etc/picored/handlers/records-file",
    );
    let (code, said) = server.code("picored restart");
    assert!(code == 78 && said.contains("api.env") && said.contains("nothing was done"), "{said}");
    assert_eq!(server.daemon(), before);
    server.run("chown picored /etc/picored/api.env && picored restart");
    assert_eq!(server.daemon(), before);

    server.run("cron; chown root /etc/picored.json; picored install --yes");
    assert_eq!(server.run("stat -c %U /etc/picored.json"), "picored\n");
    assert_eq!(server.daemon(), before);

    // Started as root by mistake, it leaves a state that the user can read.
    server.run(
        "chown root /etc/picored/handlers/records-file; picored stop && picored run --cron && picored stop",
    );
    let files = server.run("stat -c %U /var/lib/picored/state.json /var/lib/picored/picored.log");
    assert_eq!(files, "picored\npicored\n");
}

#[test]
fn another_supervisor_stays_the_only_one() {
    let Some(net) = net(&["n1"]) else { return };
    let (desk, server) = (net.at("desk"), net.at("n1"));
    let (code, said) = install(desk, "--no-cron n1");
    assert_eq!(code, 0, "{said}");
    desk.run(&format!("mkdir /srv/next && cd {HOME} && cp -R etc scripts README.md LICENSE* /srv/next/"));
    desk.run("echo '# new' >>/srv/next/etc/cron.d/picored");
    let (code, said) = desk.code("/srv/next/scripts/install --program /usr/local/second n1");
    assert_eq!((code, said.contains("cron starts it")), (0, false), "{said}");
    assert!(!server.try_run("test -e /etc/cron.d/picored"), "{said}");

    configure(server);
    server.write("/srv/supervisor", "while :; do picored run; done");
    server.run("setsid sh /srv/supervisor >/dev/null 2>&1 &");
    wait_for("it to run", || ask(server, "status"));
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/uninstall --purge n1"));
    assert!(code == 1 && said.contains("started picored again"), "{said}");
    assert!(server.try_run("test -e /usr/local/bin/picored && test -e /etc/picored.json"));
    server.run("pkill -f '[/]srv/supervisor'");
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/uninstall --purge n1"));
    assert_eq!(code, 0, "{said}");
    assert!(!server.try_run("pidof picored || test -e /usr/local/bin/picored"));
}

/// The server has only BusyBox and dropbear.
#[test]
fn a_small_machine_is_enough() {
    let Some(mut net) = net(&[]) else { return };
    net.add_small("n1", "192.0.2.11", &["dropbear", "dropbearkey"]);
    net.trust("desk", HOSTS);
    let (desk, server) = (net.at("desk"), net.at("n1"));
    server.run("sed -i 's|^root:.*|root:x:0:0:root:/root:/bin/sh|' /etc/passwd; mkdir -p /etc/dropbear && dropbear -R");
    // dropbear generates its host key at the first connection.
    wait_for("dropbear", || desk.try_run("ssh n1 true").then_some(()));
    let (code, said) = install(desk, "n1");
    assert!(code == 0 && said.contains("next: "), "{said}");
    configure(server);
    assert!(
        server
            .run("crontab -l")
            .contains("* * * * * [ ! -e /etc/picored.json ] || /usr/local/bin/picored run --cron")
    );
    server.run("picored run --cron");
    let before = server.daemon();
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/install --program /usr/local/second n1"));
    assert!(code == 0 && said.contains("and restarted"), "{said}");
    assert_eq!(server.daemon(), before);
    assert_eq!(server.run("crontab -l | grep -c picored"), "1\n");
    // Edits to the line are kept, even if one crontab folder is a link to the other (Alpine, OpenWrt).
    server.run("ln -s /var/spool/cron/crontabs /etc/crontabs; crontab -l | sed 's/^/# /' >/tmp/line; crontab /tmp/line");
    let (code, said) = install(desk, "n1");
    assert!(code == 0 && !said.contains("replacing the cron line"), "{said}");
    assert!(server.run("crontab -l").starts_with("# * * * * *"));
    server.run("rm /etc/crontabs; sed -i 's/^# //' /tmp/line; crontab /tmp/line");
    // The line moves to the crontab of the chosen user, and back.
    for (user, other) in [("nobody", "root"), ("root", "nobody")] {
        let (code, said) = install(desk, &format!("--user {user} n1"));
        assert!(
            code == 0 && said.contains(&format!("replacing the cron line of {other}: * * * * * [")),
            "{said}"
        );
        let lines = server
            .run("for user in root nobody; do crontab -u $user -l | sed -n \"s/.*--cron/$user/p\"; done");
        assert_eq!(lines, format!("{user}\n"));
    }
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/uninstall n1"));
    assert_eq!(code, 0, "{said}");
    let left = server.run("pidof picored; ls /usr/local/bin; crontab -l | grep picored; true");
    assert_eq!(left, "", "{said}");
    assert!(server.try_run("test -e /etc/picored.json && test -e /var/lib/picored/state.json"));

    // A dedicated user, a /tmp mounted noexec, and a folder that BusyBox's crond does not read.
    server.run("mkdir /etc/cron.d; mount -t tmpfs -o noexec,mode=1777 tmp /tmp");
    server.run(
        "echo picored:x:998:998::/var/lib/picored:/bin/sh >>/etc/passwd; echo picored:x:998: >>/etc/group",
    );
    let (code, said) = install(desk, "--user picored n1");
    assert!(code == 0 && said.contains("cron is not running") && !said.contains("cron starts it"), "{said}");
    let lines = server.run("crontab -u picored -l; ls /etc/cron.d");
    assert!(lines.ends_with("picored run --cron\n"), "{lines}");
    server.write("/etc/cron.d/picored", "* * * * * root picored run --cron\n");
    let (code, said) = desk.code(&format!("cd {HOME} && scripts/uninstall n1"));
    assert_eq!(code, 0, "{said}");
    assert_eq!(server.run("crontab -u picored -l; ls /etc/cron.d"), "", "{said}");
}

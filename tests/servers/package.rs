//! Tests the Debian package and the archive from `make dist`.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::install::assert_documentation;
use crate::machines::{Machine, Net, wait_for};
use crate::support::Folder;

const DPKG: [&str; 10] =
    ["dpkg", "dpkg-deb", "dpkg-split", "dpkg-query", "tar", "gzip", "busybox", "ip", "nsenter", "git"];
const CONFIG: &str = r#"{ "bind": "192.0.2.11:7946", "keys": ["AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="],
    "profile": "local", "log": { "file": "/var/log/picored.log" } }"#;

/// Returns a machine with an empty dpkg database, and a folder for the packages.
fn machine(name: &str) -> Option<(Net, Folder)> {
    let mut net = Net::new(&DPKG)?;
    net.add_small(name, "192.0.2.11", &DPKG[..6]);
    Some((net, Folder::new()))
}

/// Prefers the static program, which `make dist` ships. The tests also work with another build.
fn program() -> PathBuf {
    let built = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/static/picored-x86_64");
    if built.is_file() { built } else { env!("CARGO_BIN_EXE_picored").into() }
}

/// Packages `program` as version 1.0.`n`. `habits` is shell code that varies the builder's environment.
fn dist(out: &Path, program: &Path, n: u8, habits: &str) {
    let script =
        format!("umask {habits}; OUT='{0}' VERSION=1.0.{n} ARCH=x86_64 scripts/dev/dist", out.display());
    let mut command = Command::new("sh");
    command.args(["-ec", &script]).env("PROGRAM", program).current_dir(env!("CARGO_MANIFEST_DIR"));
    let output = command.env("SOURCE_DATE_EPOCH", "1700000000").output().expect("sh starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn the_package_installs_upgrades_and_uninstalls() {
    let Some((net, folder)) = machine("deb") else { return };
    let at = net.at("deb");
    let (first, second) = (folder.path.join("first"), folder.path.join("second"));
    let next = folder.path.join("picored");
    fs::copy(program(), &next).expect("it is built");
    let mut upgraded = fs::OpenOptions::new().append(true).open(&next).expect("own folder");
    upgraded.write_all(b"\n").expect("own folder");
    drop(upgraded);
    dist(&first, &program(), 1, "022");
    dist(&second, &next, 2, "077");
    at.show(&folder.path, "/packages");
    at.run("mkdir -p /var/lib/dpkg/info /var/lib/dpkg/updates && : >/var/lib/dpkg/status");
    // Use the full path, or BusyBox may run its own dpkg.
    let dpkg = "/bin/dpkg --force-bad-path --force-confold";
    at.run(&format!("{dpkg} -i /packages/first/*.deb"));
    let (code, said) = at.code("sh -c \"$(sed -n 's/^\\* \\* \\* \\* \\* root //p' /etc/cron.d/picored)\"");
    assert_eq!(
        (code, said.as_str(), at.daemon().as_str()),
        (0, "", ""),
        "nothing runs without a configuration"
    );
    at.write("/etc/picored.json", CONFIG);
    at.run("sh -c \"$(sed -n 's/^\\* \\* \\* \\* \\* root //p' /etc/cron.d/picored)\"");
    wait_for("it to answer", || [0, 1, 2].contains(&at.code("picored status").0).then_some(()));
    let before = at.daemon();
    assert_status_page(at, "/usr");
    assert_helpers(at, "/usr");
    at.run("echo '# mine' >>/etc/picored/handlers/hosts");

    at.run(&format!("{dpkg} -i /packages/second/*.deb"));
    assert_eq!(at.daemon(), before, "the process stays the same");
    wait_for("the new program", || {
        at.try_run(&format!("cmp /proc/{}/exe /packages/picored", at.daemon())).then_some(())
    });
    at.run("cmp /usr/bin/picored-dns /packages/picored");
    assert_eq!(at.run("cat /etc/picored.json"), CONFIG);
    assert_eq!(at.run("tail -n 1 /etc/picored/handlers/hosts"), "# mine\n");

    // The package's own program may configure the server, and no other may replace or remove it.
    at.run("echo '* 0 31 2 * picored run --cron' | crontab -");
    at.run("crond && picored install --yes && test ! -e /etc/picored/.installed && test ! -e /usr/local/bin/picored");
    for command in ["/packages/first/picored-x86_64 install --yes", "picored uninstall"] {
        let (code, said) = at.code(command);
        assert!(code == 1 && said.contains("as a package"), "{said}");
    }

    at.run(&format!("{dpkg} -r picored"));
    assert_eq!(at.daemon(), "", "who removes it wants it to end");
    let (code, said) = at.code("sh -c \"$(sed -n 's/^\\* \\* \\* \\* \\* root //p' /etc/cron.d/picored)\"");
    assert_eq!((code, said.as_str()), (0, ""), "the cron line that dpkg leaves says nothing");
    assert!(at.try_run("test -e /etc/picored.json && test -e /var/lib/picored/state.json"));
    at.run(&format!("{dpkg} -P picored"));
    let find = "find / -xdev -name '*picored*' ! -path '/proc/*' ! -path '/packages*' ! -path '/dev/*'";
    assert_eq!(at.run(find), "", "nothing is left");
}

#[test]
fn the_archive_installs_itself_and_is_the_same_each_time() {
    let Some((net, folder)) = machine("tar") else { return };
    let at = net.at("tar");
    let (first, again) = (folder.path.join("first"), folder.path.join("again"));
    dist(&first, &program(), 1, "022");
    dist(&again, &program(), 1, "077; export TZ=Asia/Tokyo LC_ALL=C.UTF-8");
    let names: Vec<_> =
        fs::read_dir(&first).expect("it was made").map(|entry| entry.expect("one").file_name()).collect();
    assert_eq!(names.len(), 4, "{names:?}");
    for name in names {
        let same = fs::read(first.join(&name)).ok() == fs::read(again.join(&name)).ok();
        assert!(same, "{} differs from the one made before", name.display());
    }
    at.show(&first, "/packages");
    at.run("cd /packages && sha256sum -c SHA256SUMS-x86_64 && grep -q ' picored-x86_64$' SHA256SUMS-x86_64");
    at.run("/packages/picored-x86_64 --version");
    at.run("mkdir -p /srv && cd /srv && tar -xzf /packages/picored-1.0.1-linux-x86_64.tar.gz");
    let home = "/srv/picored-1.0.1-linux-x86_64";
    at.run(&format!("cd {home} && sha256sum -c SHA256SUMS"));
    at.run(&format!("{home}/install"));
    assert_helpers(at, "/usr/local");
    assert_documentation(at, "/usr/local");
    assert_licences(&at.run("cat /usr/local/share/doc/picored/LICENSE-THIRD-PARTY"));
    at.write("/etc/picored.json", CONFIG);
    at.run("picored check-config && picored run --cron");
    wait_for("it to answer", || at.try_run("picored members").then_some(()));
    assert_status_page(at, "/usr/local");
    at.run(&format!("{home}/uninstall"));
    assert_eq!(at.daemon(), "");
    assert!(at.try_run("test -e /etc/picored.json && ! test -e /usr/local/bin/picored"));
    assert_eq!(at.run("find /usr/local -type f -o -name picored"), "");
}

/// Checks that picored-dns runs, and that a handler gets as far as picored-dns's check of its settings.
fn assert_helpers(at: &Machine, prefix: &str) {
    assert!(at.run(&format!("{prefix}/bin/picored-dns --version")).starts_with("picored-dns "));

    let (code, said) = at.code("DNS_NAME=www.example.test /etc/picored/handlers/powerdns");
    assert!(code == 78 && said.contains("POWERDNS_API_KEY"), "{said}");
}

/// Checks that the page is installed, and that its script finds the running picored without the help of PATH.
fn assert_status_page(at: &Machine, prefix: &str) {
    let folder = format!("{prefix}/share/picored/status");
    assert_eq!(at.run(&format!("cat {folder}/index.html")), include_str!("../../etc/status/index.html"));
    at.run(&format!("mkdir -p /srv/status && {folder}/write-status /srv/status"));
    at.run(r#"grep -q '"daemon":"running"' /srv/status/status.json"#);
    at.run(&format!("cmp {folder}/picored.js /srv/status/picored.js && rm -r /srv/status"));
}

/// Checks for the notices of direct and indirect dependencies, and that crates which are not linked have none.
fn assert_licences(text: &str) {
    let (_, manifest) = include_str!("../../Cargo.toml").split_once("[dependencies]\n").expect("a table");
    let direct = manifest
        .lines()
        .take_while(|line| !line.is_empty())
        .filter_map(|line| Some(line.split_once(" = ")?.0));
    let section = |name| text.split("\n===== ").find(|section| section.starts_with(&format!("{name} ")));
    for name in direct.filter(|name| *name != "domain").chain(["polyval", "Rust standard library", "musl"]) {
        assert!(section(name).is_some_and(|text| text.contains("Permission is hereby granted")), "{name}");
    }
    assert!(section("mio").is_some_and(|text| text.contains("Carl Lerche")), "each crate has its own notice");
    for (name, words) in [
        ("ring", "Brian Smith"),
        ("ring", "The OpenSSL Project Authors"),
        ("ring", "Apache License"),
        ("ring", "Permission to use, copy, modify"),
        ("rustls-webpki", "Permission to use, copy, modify"),
        ("untrusted", "Permission to use, copy, modify"),
        ("subtle", "Redistribution and use"),
        ("domain", "Redistribution and use"),
        ("foldhash", "Permission is granted to anyone"),
    ] {
        assert!(section(name).is_some_and(|text| text.contains(words)), "{name}: {words}");
    }
    for name in ["cc", "proptest", "serde_derive", "windows-sys"] {
        assert_eq!(section(name), None);
    }
    assert!(!text.contains(env!("CARGO_MANIFEST_DIR")) && !text.contains("/registry/"));
}

#[test]
fn the_package_documents_its_own_paths_licences_and_supervisor() {
    let Some((net, folder)) = machine("docs") else { return };
    let at = net.at("docs");
    dist(&folder.path, &program(), 1, "022");
    at.show(&folder.path, "/packages");
    at.run("mkdir -p /var/lib/dpkg/info /var/lib/dpkg/updates && : >/var/lib/dpkg/status");
    // The system under this machine may tell dpkg to leave out documentation.
    at.run("rm -rf /etc/dpkg/dpkg.cfg.d && /bin/dpkg --force-bad-path -i /packages/*.deb");
    assert_licences(&at.run("cat /usr/share/doc/picored/copyright"));

    assert_eq!(
        at.run("/bin/dpkg-deb -f /packages/*.deb Recommends"),
        "cron | cron-daemon, ca-certificates, curl\n"
    );
    assert_eq!(
        at.run("find /etc /usr/lib/systemd -name picored.service"),
        "/usr/lib/systemd/system/picored.service\n"
    );
    at.run("grep -q ^PATH=/usr/local/sbin:/usr/local/bin: /etc/cron.d/picored");

    let files = "/usr/share/man /usr/share/doc/picored /usr/lib/systemd /etc/picored /etc/cron.d";
    let text = at.run(&format!("/bin/gzip -cdf $(find {files} -type f)")).replace("\\-", "-");
    let words = text.split(|c: char| !c.is_alphanumeric() && !"/._-".contains(c));
    let paths: BTreeSet<_> =
        words.filter_map(|word| Some(word[word.find("/usr/")?..].trim_end_matches('.'))).collect();
    assert!(paths.contains("/usr/bin/picored"), "{paths:?}");
    for path in paths {
        // The examples keep the operator's own scripts in /usr/local/lib/picored.
        if path.contains("picored") && !path.starts_with("/usr/local/lib/picored") {
            assert!(at.try_run(&format!("test -e {path}")), "{path} is named but not in the package");
        }
    }
    assert_documentation(at, "/usr");
}

#[test]
fn the_package_warns_if_there_is_no_cron() {
    let Some(mut net) = Net::new(&["ip", "nsenter", "crontab"]) else { return };
    net.add("n1", "");
    let at = net.at("n1");
    at.write("/supervisor.sh", include_str!("../../scripts/lib/supervisor.sh"));
    at.write("/postinst", include_str!("../../scripts/lib/deb-postinst"));
    assert_eq!(at.code("/bin/sh /postinst configure"), (0, String::new()));
    let (code, said) = at.code("PATH=/usr/local/bin /bin/sh /postinst configure");
    assert!(code == 0 && said.contains("nothing will start picored"), "{said}");
}

/// `cargo install --git URL` searches the whole repository and refuses it if several packages have binaries.
#[test]
fn no_test_package_has_a_binary() {
    let script = "find tests -name Cargo.toml | xargs -n 1 cargo metadata --no-deps --format-version 1 --manifest-path";
    let output = Command::new("sh")
        .args(["-c", script])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("sh starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let packages = String::from_utf8_lossy(&output.stdout);
    assert!(
        packages.contains(r#""kind":["example"]"#) && !packages.contains(r#""kind":["bin"]"#),
        "{packages}"
    );
}

//! Tests the aarch64 programs. `make arm` builds them, and has the kernel run them with qemu-user.
//!
//! Only picored's programs are emulated. An "ARM" machine has this system's shell, sshd and nginx.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::bare::{self, number};
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::site::{ADDRESSES, NODES, THREE, deploy, dns, init, with_bind};
use crate::support::Folder;

const NYC1: &str = ADDRESSES[0];
const PAR1: &str = ADDRESSES[1];
const FRA1: &str = ADDRESSES[2];

#[test]
#[ignore = "make arm"]
fn the_program_is_static_and_fits_pages_of_up_to_64_kib() {
    const EM_AARCH64: usize = 183;

    let bytes = fs::read(program()).expect("it is built");

    assert_eq!(number(&bytes, 18, 2), EM_AARCH64);
    bare::assert_static_pie(&bytes);
    bare::assert_no_local_path(&bytes);
    for page_kib in [4, 16, 64] {
        assert_loadable(&bytes, page_kib * 1024);
    }
}

#[test]
#[ignore = "make arm"]
fn in_an_empty_root_it_runs_and_resolves_and_answers() {
    bare::run_in_an_empty_root(&program());
}

/// Two of the three servers are ARM. Once the third has died, one of them must be the runner, and it stays the runner.
#[test]
#[ignore = "make arm"]
fn one_deploy_installs_both_kinds_and_an_arm_node_runs_the_failovers() {
    let net = with_bind(THREE, "").expect("test machines");
    let [desk, fra1, nyc1, par1] = ["desk", "fra1", "nyc1", "par1"].map(|name| net.at(name));
    pose_as_arm(fra1);
    pose_as_arm(nyc1);

    init(desk, "https://www.example.com/", NODES);
    deploy(desk, "");
    assert_eq!(dns(desk), ADDRESSES);
    for (server, arch) in [(fra1, "aarch64"), (nyc1, "aarch64"), (par1, "x86_64")] {
        for name in ["picored", "picored-dns"] {
            let built = desk.run(&format!("sha256sum </srv/picored/target/static/{name}-{arch}"));
            assert_eq!(server.run(&format!("sha256sum </usr/local/bin/{name}")), built, "{}", server.name);
        }
    }

    par1.run("ip link set eth0 down");
    dns_becomes(desk, &[NYC1, FRA1]);
    par1.run("ip link set eth0 up; ip route add default dev eth0");
    dns_becomes(desk, &ADDRESSES);

    // From here on, only an ARM node can change DNS.
    wait_for("par1 to know an ARM node as the runner", || runner(par1).filter(|name| name != "par1"));
    par1.run("mount --bind /bin/false /etc/picored/handlers/nsupdate");

    // nginx still answers, so only the TLS code for ARM can notice this.
    nyc1.run(SELF_SIGNED);
    dns_becomes(desk, &[PAR1, FRA1]);
    let (_, why) = nyc1.code("picored why web");
    assert!(why.contains("certificate"), "{why}");

    nyc1.run("cd /etc/nginx && mv good.pem site.pem && nginx -s reload");
    dns_becomes(desk, &ADDRESSES);
}

#[test]
#[ignore = "make arm"]
fn the_package_and_the_archive_install_the_arm_programs() {
    let folder = Folder::new();
    let mut dist = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/dev/dist"));
    let output = dist.env("ARCH", "aarch64").env("OUT", &folder.path).output().expect("sh starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let dpkg = ["dpkg", "dpkg-deb", "dpkg-split", "dpkg-query", "tar", "gzip"];
    let mut net = Net::new(&["busybox", "dpkg", "ip", "nsenter"]).expect("test machines");
    for (name, install, prefix) in [("deb", INSTALL_PACKAGE, "/usr"), ("tar", INSTALL_ARCHIVE, "/usr/local")]
    {
        net.add_small(name, "", &dpkg);
        let server = net.at(name);
        server.show(&folder.path, "/packages");
        server.show(program().parent().expect("a folder"), "/built");

        server.run("cd /packages && sha256sum -c SHA256SUMS-aarch64");
        server.run(install);

        for program in ["picored", "picored-dns"] {
            server
                .run(&format!("cmp /built/{program}-aarch64 {prefix}/bin/{program} && {program} --version"));
        }
        let licences = server.run(&format!("cat {prefix}/share/doc/picored/LICENSE-THIRD-PARTY"));
        for notice in ["===== ring ", "===== cpufeatures ", "===== musl ", "src/string/aarch64/"] {
            assert!(licences.contains(notice), "{name}: {notice}");
        }
    }
}

fn program() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("target/static/picored-aarch64")
}

/// A segment must have the same place in a page of the file as in a page of memory, and must share no page of memory.
fn assert_loadable(bytes: &[u8], page: usize) {
    const PT_LOAD: usize = 1;
    let mut first_free_page = 0;

    for header in bare::program_headers(bytes).filter(|header| number(header, 0, 4) == PT_LOAD) {
        let [offset, address, size, alignment] = [8, 16, 40, 48].map(|at| number(header, at, 8));

        assert!(alignment >= page && offset % page == address % page, "{address:#x} with pages of {page}");
        assert!(address / page >= first_free_page, "{address:#x} shares a page of {page}");
        first_free_page = (address + size).div_ceil(page);
    }
    assert!(first_free_page > 0, "nothing is loaded");
}

fn pose_as_arm(server: &Machine) {
    server.write("/opt/uname", "#!/bin/sh\n/opt/real-uname \"$@\" | sed s/x86_64/aarch64/g\n");
    server.run(
        "chmod 755 /opt /opt/uname && cp /bin/uname /opt/real-uname && mount --bind /opt/uname /bin/uname",
    );

    assert_eq!(server.run("uname -m"), "aarch64\n");
}

fn runner(server: &Machine) -> Option<String> {
    let reply: Value =
        serde_json::from_slice(&server.output("picored sync dns --dry-run --json").stdout).ok()?;
    reply["jobs"][0]["runner"].as_str().map(str::to_owned)
}

fn dns_becomes(desk: &Machine, addresses: &[&str]) {
    let what = format!("DNS to have {addresses:?}");
    wait_up_to(Duration::from_mins(3), &what, || (dns(desk) == addresses).then_some(()));
}

const SELF_SIGNED: &str = "cd /etc/nginx && mv site.pem good.pem &&
    openssl req -x509 -key site.key -out site.pem -subj /CN=www.example.com \
        -addext subjectAltName=DNS:www.example.com -addext basicConstraints=CA:FALSE &&
    nginx -s reload";

const INSTALL_PACKAGE: &str =
    "mkdir -p /var/lib/dpkg/info /var/lib/dpkg/updates && : >/var/lib/dpkg/status &&
    /bin/dpkg --add-architecture arm64 && /bin/dpkg --force-bad-path -i /packages/*_arm64.deb &&
    /bin/dpkg-query --show picored:arm64";

const INSTALL_ARCHIVE: &str = "cd /tmp && tar -xzf /packages/*-linux-aarch64.tar.gz && picored-*/install";

//! The files that `picored install` installs, joined into one string. A NUL precedes each path and each file's content.
//!
//! This module is not part of the library crate, so editing a script or a page does not recompile the library. The
//! files are one string, because an array of strings would be a table of pointers, which every process must adjust at
//! its start and so keeps in memory.

// Joins the files at compile time. Its input is a list of `"folder/": "file" "file";`.
macro_rules! files {
    ($($folder:literal: $($name:literal)+;)+) => {
        concat!($($("\0", $folder, $name, "\0", include_str!(concat!("../", $folder, $name)),)+)+)
    };
}

/// Returns the shipped files. `scripts/dev/link` finds the string through this function, and keeps it out of the
/// daemon's memory.
#[inline(never)]
pub fn files() -> &'static str {
    core::hint::black_box(FILES)
}

/// The shipped files, by folder. `tests/servers/one_file/` fails if one is missing.
const FILES: &str = files! {
    "": "LICENSE-APACHE" "LICENSE-MIT" "LICENSE-THIRD-PARTY" "README.md";
    "etc/": "picored.json" "picored.schema.json";
    "etc/checks/": "https";
    "etc/completions/": "_picored" "picored.bash";
    "etc/cron.d/": "picored";
    "etc/docs/": "README.md" "addresses.md" "alerts.md" "certificates.md" "checks.md" "cloudflare.md" "concepts.md"
        "deploy.md" "dns.md" "docker.md" "drill.md" "exceptions.md" "first-cluster.md" "hand-over.md" "handlers.md"
        "install.md" "ipv6.md" "large-groups.md" "lexicon.md" "maintenance.md" "pool.md" "recipes.md" "refuse.md"
        "releases.md" "running.md" "safety.md" "serf.md" "server-down.md" "servers.md" "site-files.md" "sites.md"
        "standby.md" "status-page.md" "troubleshooting.md" "tutorial.md" "upgrading.md" "uptime.md" "web-servers.md";
    "etc/handlers/": "addresses-1.sh" "cloudflare" "desec" "digitalocean" "file-1.sh" "gandi"
        "haproxy" "hetzner" "hosts" "lexicon" "mail" "nsupdate" "powerdns" "records-file" "refuse" "webhook";
    "etc/man/": "picored.8" "picored.json.5";
    "etc/openrc/": "picored";
    "etc/runit/": "run";
    "etc/runit/log/": "run";
    "etc/s6/": "run";
    "etc/s6/log/": "run";
    "etc/status/": "index.html" "picored.css" "picored.js" "picored.svg" "upgrade.awk" "write-status";
    "etc/systemd/": "picored.service";
    "scripts/lib/": "deploy-here" "install-here" "relay-here" "stage" "standalone" "supervisor.sh" "undo-here"
        "uninstall-here";
};

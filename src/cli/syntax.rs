//! The commands. Do not edit: this is generated from `commands.md` by
//! `UPDATE=1 cargo test --test docs generated`.

pub struct CommandOption {
    pub command: &'static str,
    pub long: &'static str,
    pub short: Option<char>,
    pub has_value: bool,
}

pub const OPTIONS: [CommandOption; 49] = [
    CommandOption { command: "run", long: "cron", short: None, has_value: false },
    CommandOption { command: "install", long: "yes", short: None, has_value: false },
    CommandOption { command: "install", long: "node", short: None, has_value: true },
    CommandOption { command: "uninstall", long: "yes", short: None, has_value: false },
    CommandOption { command: "uninstall", long: "leave", short: None, has_value: false },
    CommandOption { command: "uninstall", long: "purge", short: None, has_value: false },
    CommandOption { command: "init", long: "dns", short: None, has_value: true },
    CommandOption { command: "init", long: "dns-server", short: None, has_value: true },
    CommandOption { command: "init", long: "zone", short: None, has_value: true },
    CommandOption { command: "init", long: "ttl", short: None, has_value: true },
    CommandOption { command: "init", long: "mail", short: None, has_value: true },
    CommandOption { command: "init", long: "chat", short: None, has_value: true },
    CommandOption { command: "init", long: "primary", short: None, has_value: true },
    CommandOption { command: "init", long: "refuse", short: None, has_value: false },
    CommandOption { command: "init", long: "each", short: None, has_value: false },
    CommandOption { command: "init", long: "status-page", short: None, has_value: true },
    CommandOption { command: "init", long: "nodes", short: None, has_value: true },
    CommandOption { command: "init", long: "output", short: Some('o'), has_value: true },
    CommandOption { command: "init", long: "join", short: None, has_value: true },
    CommandOption { command: "init", long: "node", short: None, has_value: true },
    CommandOption { command: "doctor", long: "user", short: None, has_value: true },
    CommandOption { command: "doctor", long: "staged", short: None, has_value: false },
    CommandOption { command: "doctor", long: "listen", short: None, has_value: false },
    CommandOption { command: "check-config", long: "show", short: None, has_value: false },
    CommandOption { command: "status", long: "verbose", short: Some('v'), has_value: false },
    CommandOption { command: "status", long: "prometheus", short: None, has_value: false },
    CommandOption { command: "events", long: "follow", short: Some('f'), has_value: false },
    CommandOption { command: "events", long: "lines", short: Some('n'), has_value: true },
    CommandOption { command: "uptime", long: "page", short: None, has_value: true },
    CommandOption { command: "holds", long: "writes", short: None, has_value: false },
    CommandOption { command: "app", long: "for", short: None, has_value: true },
    CommandOption { command: "maint", long: "app", short: None, has_value: true },
    CommandOption { command: "maint", long: "node", short: None, has_value: true },
    CommandOption { command: "maint", long: "for", short: None, has_value: true },
    CommandOption { command: "maint", long: "reason", short: None, has_value: true },
    CommandOption { command: "maint", long: "wait", short: None, has_value: true },
    CommandOption { command: "maint", long: "drain", short: None, has_value: true },
    CommandOption { command: "maint", long: "quick", short: None, has_value: false },
    CommandOption { command: "maint", long: "any-page", short: None, has_value: false },
    CommandOption { command: "maint", long: "reboot", short: None, has_value: false },
    CommandOption { command: "maint", long: "skip", short: None, has_value: true },
    CommandOption { command: "maint", long: "force", short: None, has_value: false },
    CommandOption { command: "sync", long: "dry-run", short: None, has_value: false },
    CommandOption { command: "sync", long: "force", short: None, has_value: false },
    CommandOption { command: "test-handler", long: "send", short: None, has_value: false },
    CommandOption { command: "test-handler", long: "event", short: None, has_value: true },
    CommandOption { command: "test-handler", long: "app", short: None, has_value: true },
    CommandOption { command: "test-handler", long: "node", short: None, has_value: true },
    CommandOption { command: "keygen", long: "from-raw", short: None, has_value: true },
];

pub const WITH_JSON: [&str; 9] =
    ["doctor", "status", "members", "events", "ping", "why", "uptime", "sync", "test-handler"];

/// The commands that take words.
pub const USAGES: [(&str, &str); 12] = [
    ("install", "[FILE] [--yes] [--node NAME]"),
    ("init", "SITE --dns PROVIDER --nodes NAME=ADDR,... [--mail ADDRESS]"),
    ("ping", "[NODE] [--json]"),
    ("join", "ADDR..."),
    ("forget", "NODE"),
    ("why", "[APP] [--json]"),
    ("holds", "APP [--writes]"),
    ("app", "APP up|down|auto [--for TIME]"),
    (
        "maint",
        "on|off|run [COMMAND...] [--app A] [--node N] [--for TIME] [--reason TEXT] [--wait TIME] [--drain TIME] [--quick] [--any-page] [--reboot] [--skip NODES] [--force]",
    ),
    ("sync", "[HANDLER] [--dry-run] [--force]"),
    ("test-handler", "NAME [--send] [--event E] [--app A] [--node N]"),
    ("log-level", "LEVEL"),
];

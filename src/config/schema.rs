//! The keys of each kind of object. Do not edit: this is generated from `settings.md` by
//! `UPDATE=1 cargo test --test docs generated`.

use super::key::Type::*;
use super::key::{Key, key};

pub const STATE_DEFAULT: &str = "/var/lib/picored/state.json";
pub const CONTROL_DEFAULT: &str = "/run/picored.sock";
pub const FASTINTER_DEFAULT: &str = "3s";

pub const FILE: &[Key] = &[
    key("$schema", Text(2048), ""),
    key("node", Text(128), ""),
    key("cluster", Text(64), "default"),
    key("bind", Text(64), ""),
    key("advertise", Text(64), ""),
    key("publish", List(8, &Text(64)), ""),
    key("join", List(1000, &Text(300)), ""),
    key("members", List(1000, &Text(300)), ""),
    key("nodes", Map(512), ""),
    key("profile", Word(&["picored", "lan", "wan", "local"]), "picored"),
    key("probe_interval", Duration(100, 3600000), "3s;lan=1s;local=1s;wan=5s"),
    key("probe_timeout", Duration(10, 600000), "1500ms;lan=500ms;wan=3s;local=200ms"),
    key("gossip_interval", Duration(10, 60000), "400ms;lan=200ms;wan=500ms;local=100ms"),
    key("gossip_nodes", Whole(1, 100), "4;lan=3;local=3"),
    key("suspicion_mult", Whole(1, 100), "4;wan=6;local=3"),
    key("indirect_checks", Whole(0, 100), "3;local=1"),
    key("push_pull_interval", Duration(1000, 86400000), "1m;lan=30s;local=15s"),
    key("reclaim_after", Duration(0, 31536000000), "0s"),
    key("keys_file", Path(4095), ""),
    key("keys", List(16, &Text(usize::MAX)), ""),
    key("label", Text(255), ""),
    key("peers", Word(&["serf", "memberlist"]), "serf"),
    key("insecure", Flag, "false"),
    key("allow", List(1000, &Text(64)), ""),
    key("tags", Map(usize::MAX), ""),
    key("sites", Map(64), ""),
    key("apps", Map(64), ""),
    key("handlers", Map(80), ""),
    key("safety", Other, ""),
    key("forget_after", Duration(1000, 315360000000), "72h"),
    key("state", Path(4095), "/var/lib/picored/state.json"),
    key("control", Path(107), "/run/picored.sock"),
    key("status_page", Other, ""),
    key("log", Other, ""),
];

pub const NODE: &[Key] = &[
    key("publish", List(8, &Text(64)), ""),
    key("advertise", Text(64), ""),
    key("bind", Text(64), ""),
    key("tags", Map(usize::MAX), ""),
    key("apps", List(usize::MAX, &Text(64)), ""),
    key("ssh", Text(300), ""),
];

pub const APP: &[Key] = &[
    key("interval", Duration(100, 86400000), "10s"),
    key("fastinter", Duration(100, 86400000), "3s"),
    key("timeout", Duration(10, 3600000), "5s"),
    key("rise", Whole(1, 1000), "2"),
    key("fall", Whole(1, 1000), "3"),
    key("grace", Duration(0, 86400000), "30s"),
    key("checks", List(16, &Other), ""),
    key("verify", Text(512), ""),
    key("outside", Duration(1000, 86400000), "off"),
    key("hold_up", Duration(0, 86400000), "15s"),
    key("min_up", Whole(0, 1000), "1"),
    key("all_down", List(usize::MAX, &Text(64)), "keep"),
    key("publish_max", Whole(1, 1000), ""),
    key("prefer", List(1000, &Text(300)), ""),
    key("publish", List(8, &Text(64)), ""),
];

pub const CHECK: &[Key] = &[
    key("http", Text(2048), ""),
    key("https", Text(2048), ""),
    key("tcp", Text(256), ""),
    key("unix", Path(107), ""),
    key("exec", List(usize::MAX, &Path(4095)), ""),
    key("host", Text(256), "").only(&["http"]),
    key("status", List(usize::MAX, &Whole(100, 599)), "").only(&["http", "https"]),
    key("headers", Map(16), "").only(&["http", "https"]),
    key("proxy_protocol", Flag, "false").only(&["http", "https"]),
    key("body_contains", Text(65536), "").only(&["http", "https"]),
    key("body_equals", Text(65536), "").only(&["http", "https"]),
    key("address", Text(64), "").only(&["https"]),
    key("ca_file", Path(4095), "").only(&["https"]),
    key("client_cert", Path(4095), "").only(&["https"]),
    key("any_certificate", Flag, "false").only(&["https"]),
    key("warn_ok", Flag, "false").only(&["exec"]),
    key("interval", Duration(100, 86400000), ""),
    key("fastinter", Duration(100, 86400000), ""),
    key("timeout", Duration(10, 3600000), ""),
    key("rise", Whole(1, 1000), ""),
    key("fall", Whole(1, 1000), ""),
];

pub const HANDLER: &[Key] = &[
    key("run", List(usize::MAX, &Path(4095)), ""),
    key("mode", Word(&["sync", "event", "picored1", "serf", "fence"]), "sync"),
    key("apps", List(usize::MAX, &Text(64)), "").only(&["sync", "event", "picored1", "fence"]),
    key("where", Word(&["one", "self", "all"]), "one;picored1=all;serf=all;fence=self"),
    key("quorum", Word(&["auto", "off"]), "auto"),
    key("timeout", Duration(100, 86400000), "30s;fence=5s"),
    key("debounce", Duration(0, 3600000), "3s").only(&["sync", "picored1"]),
    key("min_interval", Duration(0, 86400000), "5s;event=0s").only(&["sync", "event", "picored1"]),
    key("spacing", Duration(0, 60000), "100ms").only(&["sync"]),
    key("resync", Duration(1000, 2592000000), "10m").only(&["sync"]),
    key("remind", Duration(1000, 2592000000), "").only(&["event"]),
    key("group", Duration(1000, 3600000), "").only(&["event"]),
    key("after", Duration(0, 86400000), "0s").only(&["event"]),
    key("retest", Duration(1000, 2592000000), "").only(&["sync", "event", "picored1", "fence"]),
    key("events", List(usize::MAX, &Other), ""),
    key("env", Map(usize::MAX), ""),
    key("env_file", Path(4095), ""),
    key("user", Text(64), ""),
];

pub const SAFETY: &[Key] = &[
    key("quorum", Word(&["auto", "off"]), "auto"),
    key("witness", List(32, &Text(512)), ""),
    key("witness_min", Whole(1, 32), "1"),
    key("half_delay", Duration(0, 86400000), "15s"),
    key("minority_delay", Duration(0, 86400000), "never"),
    key("on_no_quorum", Word(&["freeze", "withdraw_self"]), "freeze"),
    key("node_down_after", Duration(0, 86400000), "5s"),
    key("deadtime", Duration(1000, 86400000), "8s"),
    key("settle", Duration(0, 3600000), "20s"),
    key("max_remove", Other, "off"),
    key("retired", List(1000, &Text(300)), ""),
];

pub const STATUS_PAGE: &[Key] = &[key("folder", Path(4095), ""), key("show", List(2, &Other), "")];

pub const LOG: &[Key] = &[
    key("level", Word(&["off", "error", "warn", "info", "debug", "trace"]), "info"),
    key("file", Path(4095), ""),
    key("max_size", Size(4096, 1073741824), "1MiB"),
];

//! The outages that the tests of `mail` and `webhook` describe.

/// The event, `PICORED_REMINDER`, `PICORED_DOWN_FOR`, and what the title says after the node's name.
pub const LENGTHS: [(&str, &str, &str, &str); 15] = [
    ("app-down", "0", "59", ": cause"),
    ("app-down", "0", "60", " for 1m 0s: cause"),
    ("app-down", "1", "86399", ", still down for 23h 59m: cause"),
    ("app-down", "1", "", ", still down: cause"),
    ("app-maint", "1", "86400", ", still in maintenance for 1d 0h: cause"),
    ("app-unreachable", "1", "3600", ", still unreachable for 1h 0m: cause"),
    ("node-failed", "1", "3599", ", still failed for 59m 59s: cause"),
    ("no-quorum", "1", "600", ", still without quorum for 10m 0s: cause"),
    ("handler-failing", "1", "9999999999", ", still failing for 115740d 17h: cause"),
    ("app-up", "0", "0", " after 0s, was: cause"),
    ("app-up", "0", "", ", was: cause"),
    ("app-reachable", "0", "9", " after 9s, was: cause"),
    ("node-joined", "0", "303", " after 5m 3s, was: cause"),
    ("quorum", "0", "7260", " after 2h 1m, was: cause"),
    ("node-address", "0", "", ": cause"),
];

/// An outage, as picored describes it. The time zone must not change the dates.
pub const OUTAGE: [(&str, &str); 6] = [
    ("PICORED_WHY", "3/3 failed: connection refused"),
    ("PICORED_SINCE", "1700000000"),
    ("PICORED_DOWN_FOR", "2"),
    ("PICORED_PUBLISHED", "mail: none; web: fra1 par1"),
    ("PICORED_REMINDER", "0"),
    ("TZ", "JST-9"),
];

pub const NOT_SECONDS: [&str; 9] =
    ["", "soon", "-5", "1.5", "1e3", "007", "12\n13", "1,\"x\":2", "99999999999999999999"];

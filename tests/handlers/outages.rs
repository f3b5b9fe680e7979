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

const LONG_NAME: (&str, &str) = ("PICORED_NODE", "ip-172-31-255-254.ap-southeast-2.compute.internal");
const EXPIRING: (&str, &str) = ("PICORED_EVENT", "certificate-expiring");
const EXPIRES: (&str, &str) = ("PICORED_WHY", "the certificate expires on 2027-01-05");

type Changes = &'static [(&'static str, &'static str)];

/// Changes to the [`OUTAGE`], the title, and a part of the text.
pub const TITLES: [(Changes, &str, &str); 7] = [
    (
        &[("PICORED_WHY", "this cause is just as long as the title lets")],
        "picored: app-down web nyc1: this cause is just as long as the title lets",
        "web: fra1 par1",
    ),
    (
        &[("PICORED_WHY", "this cause is one character too long to stay.")],
        "picored: app-down web nyc1: this cause is one character too long to s...",
        "too long to stay.",
    ),
    (
        &[LONG_NAME],
        "picored: app-down web ip-172-31-255-254.ap-southeast-2.compute.internal",
        "connection refused",
    ),
    (
        &[LONG_NAME, ("PICORED_EVENT", "app-up"), ("PICORED_OVER", "1")],
        "picored: app-up web ip-172-31-255-254.ap-sou... after 2s, NO LONGER TRUE",
        LONG_NAME.1,
    ),
    (
        &[EXPIRING, EXPIRES, ("PICORED_STATE", "down")],
        "picored: certificate-expiring web nyc1: expires on 2027-01-05",
        " web\nup now:",
    ),
    (
        &[EXPIRING, EXPIRES, ("PICORED_REMINDER", "1"), ("PICORED_DOWN_FOR", "86400")],
        "picored: certificate-expiring web nyc1: expires on 2027-01-05",
        "1d 0h",
    ),
    (
        &[("PICORED_EVENT", "certificate-renewed"), EXPIRES],
        "picored: certificate-renewed web nyc1, was: expires on 2027-01-05",
        EXPIRES.1,
    ),
];

/// `PICORED_SUMMARY` and `PICORED_TEXT`, whose first line is long.
pub fn grouped() -> (&'static str, String) {
    let summary = "web: par1 is down (connection refused) and was removed";
    (summary, format!("{}; 2 of 15 servers serve\n\ndetails", [summary; 13].join("; ")))
}

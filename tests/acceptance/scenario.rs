//! A scenario: whether it can run, and its row in the table.

use std::cell::RefCell;
use std::env;
use std::sync::OnceLock;
use std::time::Duration;

use crate::dns;
use crate::support::namespaces::net;
use crate::support::namespaces::results;
use crate::support::skip;
use crate::verdict::{Limits, Verdict};

/// A row of the table; written when dropped.
pub struct Row {
    what: &'static str,
    result: &'static str,
    columns: RefCell<Vec<String>>,
    remark: RefCell<String>,
}

/// Runs a scenario and adds its row to the table. A panic appears there as FAILED.
pub fn scenario(what: &'static str, body: impl FnOnce(&Row)) {
    if !available() {
        return;
    }
    let columns = RefCell::new(vec![String::new(); COLUMNS]);
    let mut row = Row { what, result: "FAILED", columns, remark: RefCell::default() };
    body(&row);
    row.result = "ok";
}

impl Row {
    /// Puts the verdict's figures in the row, and panics if they exceed the limits.
    pub fn judge(&self, verdict: &Verdict, limits: &Limits) {
        self.show(verdict, limits);
        let complaints = verdict.complaints(limits);
        assert!(complaints.is_empty(), "{}", complaints.join("; "));
    }

    /// Puts the verdict's figures in the row without checking them.
    pub fn show(&self, verdict: &Verdict, limits: &Limits) {
        *self.columns.borrow_mut() = verdict.columns(limits);
    }

    /// Appends to the row's remarks.
    pub fn remark(&self, text: &str) {
        let mut remark = self.remark.borrow_mut();
        if !remark.is_empty() {
            remark.push_str(", ");
        }
        remark.push_str(text);
    }
}

impl Drop for Row {
    fn drop(&mut self) {
        let (columns, remark) = (self.columns.borrow(), self.remark.borrow());
        let mut line = vec![self.what, self.result];
        line.extend(columns.iter().map(String::as_str));
        line.push(&remark);
        results::append("ACCEPT_RESULTS", &line);
    }
}

/// The length of [`Verdict::columns`].
const COLUMNS: usize = 7;

fn available() -> bool {
    static MISSING: OnceLock<Option<String>> = OnceLock::new();
    let programs: [(&str, &[&str]); 5] = [
        (dns::NAMED, &["-v"]),
        ("nginx", &["-v"]),
        ("dig", &["-v"]),
        ("nsupdate", &["-V"]),
        ("serf", &["version"]),
    ];
    let Some(missing) = MISSING.get_or_init(|| net::missing(&programs)) else { return true };
    skip(&format!("no acceptance scenarios: {missing}; scripts/dev/setup installs what is missing"));
    false
}

// How many seconds a dead server may stay published, with the settings in `world.rs`. Each limit is the sum of the
// steps listed, plus 50% for a busy machine.

/// The app is down. Two checks take 3 s. Gossip, debounce, `min_interval` and the handler take 1 s each.
pub const DEAD_APP: u64 = 11;
/// The whole server is gone, and a majority remains. Detection takes 8 s, `node_down_after` 2 s, and verify 5 to 7 s.
/// Debounce, `min_interval` and the handler take 1 s each.
pub const DEAD_NODE: u64 = 30;
/// The same, but exactly half of the servers remain. `half_delay` adds 5 s.
pub const DEAD_HALF: u64 = 37;
/// The web server dies after its picored. Verify is repeated every 30 s, and the run takes another 5 s.
pub const DEAD_LATER: u64 = 52;

/// The time limit for recovery: members reconnect, then `hold_up`, debounce, `min_interval` and the handler follow.
pub const BACK: Duration = Duration::from_secs(45);

/// Seconds that a cut lasts between healthy servers.
pub fn cut_secs() -> u64 {
    setting("ACCEPT_CUT_SECS", 60)
}

/// Reads a number from the environment.
pub fn setting(name: &str, default: u64) -> u64 {
    match env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}")),
        Err(_) => default,
    }
}

//! The simulated DNS records, and the history of the runs that wrote them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use picored::time::Instant;

use crate::engine::told::Told;
use crate::promises::mailbox::{Mail, Subject};

/// A run that was started somewhere.
#[derive(Clone, Debug)]
pub struct Start {
    pub at: Instant,
    pub by: String,
    pub told: Told,
}

/// A change of the records: a `sync` run that did its work.
#[derive(Clone, Debug)]
pub struct Write {
    pub at: Instant,
    /// When its run began.
    pub began: Instant,
    pub by: String,
    pub app: String,
    pub lc: u32,
    pub addrs: Vec<IpAddr>,
}

#[derive(Default)]
pub struct Outside {
    pub records: BTreeMap<String, Vec<IpAddr>>,
    /// What the name servers answer, if they no longer follow the records.
    pub stale_answer: Option<Vec<IpAddr>>,
    /// A proxy hides the records, so that they cannot be read back.
    pub is_hidden: bool,
    /// What `picored __audit` says about records that get no failover.
    pub unmanaged: Option<Box<str>>,
    /// How long the provider is known to take.
    pub patience_secs: u64,
    /// The sets of `where: all` handlers, by node, handler and app.
    pub own: BTreeMap<(String, String, String), Vec<IpAddr>>,
    /// Each node's table, as built by its `picored1` calls.
    pub called: BTreeMap<String, BTreeSet<IpAddr>>,
    pub starts: Vec<Start>,
    pub writes: Vec<Write>,
    /// When, and on which node.
    pub dry_runs: Vec<(Instant, String)>,
    pub mails: Vec<Mail>,
    /// Whether the last message about each subject left its alarm open, and its sender.
    pub last_words: BTreeMap<Subject, (bool, String)>,
}

impl Outside {
    pub fn started(&mut self, at: Instant, by: &str, told: &Told) {
        self.starts.push(Start { at, by: by.to_string(), told: told.clone() });
    }

    /// Applies a `sync` run with `where: all`.
    pub fn write_own(&mut self, by: &str, told: &Told) {
        let mut addrs = told.addrs.clone();
        addrs.sort_unstable();
        self.own.insert((by.to_string(), told.handler.clone(), told.app.clone()), addrs);
    }

    /// Applies a `picored1` call.
    pub fn call(&mut self, by: &str, addr: IpAddr, state: &str) {
        let table = self.called.entry(by.to_string()).or_default();
        match state {
            "up" => table.insert(addr),
            "down" => table.remove(&addr),
            other => panic!("{by} called {other}"),
        };
    }

    /// Formats the history of the records of `app`.
    pub fn history(&self, app: &str) -> Vec<String> {
        let of_app = self.writes.iter().filter(|write| write.app == app);
        of_app
            .map(|write| {
                format!("at {:?} {} wrote number {}: {:?}", write.at, write.by, write.lc, write.addrs)
            })
            .collect()
    }

    /// The addresses of `app`, sorted; empty also before anything was written.
    pub fn records(&self, app: &str) -> &[IpAddr] {
        self.records.get(app).map_or(&[], Vec::as_slice)
    }

    /// How often the records of the only app have changed after `since`.
    pub fn changes_since(&self, since: Instant) -> usize {
        self.writes.windows(2).filter(|two| two[1].at > since && two[0].addrs != two[1].addrs).count()
    }

    /// Who wrote the records of `app` last.
    pub fn last_writer(&self, app: &str) -> Option<&str> {
        self.writes.iter().rev().find(|write| write.app == app).map(|write| write.by.as_str())
    }

    /// Runs started after `since`, the periodic ones (`resync`) left out.
    pub fn starts_since(&self, since: Instant) -> impl Iterator<Item = &Start> {
        self.starts.iter().filter(move |start| start.at > since && start.told.reason != "resync")
    }
}

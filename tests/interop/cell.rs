//! A cell of the matrix: whether it can run, its cluster, and its line in the table.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

use crate::support::namespaces::bare;
use crate::support::namespaces::net::{self, Net};
use crate::support::namespaces::peer::{self, Kind, Options, Peer};
use crate::support::namespaces::results;
use crate::support::skip;

/// A key for tests only.
pub const KEY: &str = "cGljb3JlZCBhbmQgc2VyZiwgb25seSBmb3IgdGVzdHM=";

/// Two tests of one body, `fn(&Setting) -> String`: `cell!(name, "what it shows", body)` makes `name::plain` and
/// `name::encrypted`.
#[macro_export]
macro_rules! cell {
    ($name:ident, $what:expr, $body:path) => {
        mod $name {
            #[test]
            fn plain() {
                $crate::cell::run($what, false, $body);
            }
            #[test]
            fn encrypted() {
                $crate::cell::run($what, true, $body);
            }
        }
    };
}

/// Whether a cell runs in plain text or encrypted.
#[derive(Default)]
pub struct Setting {
    pub encrypted: bool,
    noted: RefCell<String>,
}

impl Setting {
    pub fn new(encrypted: bool) -> Self {
        Self { encrypted, ..Self::default() }
    }

    /// Returns the default options with this setting's key.
    pub fn options(&self) -> Options {
        let keys = if self.encrypted { vec![KEY.to_owned()] } else { Vec::new() };
        Options { keys, ..Options::default() }
    }

    /// Records figures that appear in the table even if the cell fails.
    pub fn note(&self, figures: &str) {
        figures.clone_into(&mut self.noted.borrow_mut());
    }
}

/// Runs a cell's body and records the figures that it returns. A panic is recorded as FAILED.
pub fn run(what: &'static str, encrypted: bool, body: fn(&Setting) -> String) {
    if !available() {
        return;
    }
    let mut line = Line { what, setting: Setting::new(encrypted), result: "FAILED" };
    let figures = body(&line.setting);
    line.setting.note(&figures);
    line.result = "ok";
}

/// A line of the table, written on drop.
struct Line {
    what: &'static str,
    setting: Setting,
    result: &'static str,
}

impl Drop for Line {
    fn drop(&mut self) {
        let setting = if self.setting.encrypted { "encrypted" } else { "plain" };
        let figures = self.setting.noted.borrow();
        // scripts/dev/interop builds the table from this file.
        results::append("INTEROP_RESULTS", &[self.what, setting, self.result, &figures]);
    }
}

/// Whether the real peers and the means to disturb them are here.
pub fn available() -> bool {
    static MISSING: OnceLock<Option<String>> = OnceLock::new();
    let Some(missing) = MISSING.get_or_init(missing) else { return true };
    skip(&format!("no real peers: {missing}; scripts/dev/setup installs what is missing"));
    false
}

fn missing() -> Option<String> {
    net::missing(&[("serf", &["version"])])
        .or_else(|| bare::program().err().map(|why| format!("the memberlist program cannot be built: {why}")))
}

/// The limit for a change to reach every member. Among five members, gossip misses one in a few hundred cases, and
/// the next push/pull repairs that. With the profile lan, the first push/pull comes within 60 s. The limit adds
/// half of that for a busy machine.
pub const EVENTUALLY: Duration = Duration::from_secs(90);
/// The limit for a change to reach every member if gossip misses nobody.
pub const SOON: Duration = Duration::from_secs(10);
/// The number of attempts where gossip may miss a member. Among six members that happens in a few percent of
/// starts, also with Serf agents alone. Three misses in a row are not chance.
pub const TRIES: usize = 3;

/// Tolerates a rare random failure: the first attempt must pass, or else both further ones. `attempt` returns its
/// figures and whether it passed. Returns the last figures, followed by those of failed attempts.
pub fn mostly(mut attempt: impl FnMut() -> (String, bool)) -> String {
    let (mut good, mut bad) = (0, Vec::new());
    loop {
        let (figures, is_good) = attempt();
        if is_good {
            good += 1;
        } else {
            bad.push(figures.clone());
        }
        assert!(2 * bad.len() < TRIES, "not by chance: {bad:?}");
        if good > bad.len() {
            return figures + &before(&bad);
        }
    }
}

/// Starts a cluster that agrees within [`SOON`]. Also returns the time taken and any slower attempts, as text.
pub fn agreeing(start: impl Fn() -> Cluster) -> (Cluster, String) {
    let mut late = Vec::new();
    while late.len() < TRIES {
        let cluster = start();
        let took = cluster.wait_for_agreement(EVENTUALLY);
        if took <= SOON {
            return (cluster, format!("agree after {}{}", seconds(took), before(&late)));
        }
        late.push(seconds(took));
    }
    panic!("no agreement within {SOON:?}, but after {late:?}");
}

/// For the table: the tries that took too long.
fn before(late: &[String]) -> String {
    if late.is_empty() { String::new() } else { format!(", before {}", late.join(", ")) }
}

/// Members in a network of their own; `n1` is at place 1, and so on.
pub struct Cluster {
    pub peers: Vec<Box<dyn Peer>>,
    pub net: Rc<Net>,
}

impl Cluster {
    /// Starts the members in order. All others join the first.
    pub fn start(kinds: &[Kind], options: &Options) -> Self {
        let net = Rc::new(Net::new(u8::try_from(kinds.len()).expect("few nodes")));
        let mut cluster = Self { peers: Vec::new(), net };
        kinds.iter().for_each(|&kind| cluster.add(kind, options));
        cluster
    }

    /// Starts another member at the next place, creating that if necessary. It joins the first member.
    pub fn add(&mut self, kind: Kind, options: &Options) {
        let n = u8::try_from(self.peers.len() + 1).expect("few nodes");
        if self.net.len() < usize::from(n) {
            self.net.add_node();
        }
        let first: Vec<_> = self.peers.first().map(|first| first.addr()).into_iter().collect();
        let peer = peer::start(kind, &self.net, n, &format!("n{n}"), options.join(&first));
        self.peers.push(peer);
    }

    /// Whether every running member sees exactly the running members as alive.
    pub fn agrees(&self) -> bool {
        self.disagreement().is_none()
    }

    /// Waits for [`Self::agrees`] and returns how long that took.
    pub fn wait_for_agreement(&self, limit: Duration) -> Duration {
        let started = Instant::now();
        while let Some(why) = self.disagreement() {
            assert!(started.elapsed() < limit, "no agreement within {limit:?}: {why}");
            thread::sleep(Duration::from_millis(50));
        }
        started.elapsed()
    }

    fn disagreement(&self) -> Option<String> {
        let there = || self.peers.iter().filter(|peer| peer.process().answers());
        let mut expected: Vec<&str> = there().map(|peer| peer.name()).collect();
        expected.sort_unstable();
        there().find_map(|peer| {
            let members = peer.members();
            let alive: Vec<_> =
                members.iter().filter(|(_, member)| member.state == "alive").map(|m| m.0).collect();
            (alive != expected)
                .then(|| format!("{} sees {alive:?} alive, there are {expected:?}", peer.name()))
        })
    }

    /// Waits until `says` holds for the running members, and returns how long that took.
    pub fn wait_for_all(&self, what: &str, limit: Duration, says: impl Fn(&dyn Peer) -> bool) -> Duration {
        let started = Instant::now();
        let mut waiting: Vec<_> = self.peers.iter().filter(|peer| peer.process().answers()).collect();
        loop {
            waiting.retain(|peer| !says(peer.as_ref()));
            if waiting.is_empty() {
                return started.elapsed();
            }
            let names: Vec<_> = waiting.iter().map(|peer| (peer.kind(), peer.name())).collect();
            assert!(started.elapsed() < limit, "waited {limit:?} in vain for {names:?} to say: {what}");
            thread::sleep(Duration::from_millis(50));
        }
    }
}

/// A figure of the table.
pub fn seconds(took: Duration) -> String {
    format!("{:.1} s", took.as_secs_f64())
}

//! One simulated server: its agent, its scripted apps and handlers, and its faults.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use picored::agent::{Agent, AttemptId, HistoryJob};
use picored::check::attempt::{Exit, Outcome};
use picored::delivery::inputs::tag::{Availability, Tag};
use picored::delivery::{Record, RunId};
use picored::membership::{ResolveId, Timing};
use picored::time::Instant;
use serde::{Deserialize, Serialize};

use crate::engine::disk::{Disk, Memory};
use crate::engine::event_loop::Entry;
use crate::engine::lines::Line;
use crate::engine::load::Queue;
use crate::engine::settings::{Settings, first_address, second_address};
use crate::engine::told::Told;
use crate::promises::doors::Door;
use crate::secs;

/// How an application answers its check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Health {
    Up,
    Down,
    /// Answers with 502.
    Wrong,
    /// Its kernel accepts connections, but a request times out.
    Hang,
}

/// How a run of the handler goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Behaviour {
    Succeed,
    /// Succeeds after some seconds.
    Slow,
    /// Succeeds after this time.
    Takes(Duration),
    /// Exits with this code without changing DNS.
    Fail(i32),
    /// Changes DNS, and then exits with this code.
    FailAfter(i32),
    /// Hangs until TERM.
    Hang,
    /// Hangs until KILL.
    IgnoreTerm,
    /// Hangs until the machine goes down, like a process that waits for a dead disk.
    IgnoreKill,
}

/// An input for the process. It is queued while the process is frozen.
#[derive(Clone, Debug)]
pub enum Input {
    Packet {
        from: SocketAddr,
        bytes: Vec<u8>,
    },
    /// The kernel has established a connection, which the process may accept.
    Accept {
        stream: u64,
        from: SocketAddr,
    },
    Stream {
        stream: u64,
        end: usize,
        segment: crate::engine::net::Segment,
    },
    Attempt {
        id: AttemptId,
        outcome: Outcome,
    },
    Exit {
        id: RunId,
        exit: Exit,
    },
    Audit(String),
    HandOver(picored::agent::HandOverJob, String),
    Standby(picored::agent::StandbyJob, String),
    /// A child of this job ends. It does its work only now, with this input.
    Upkeep(picored::agent::UpkeepJob, String),
    Persisted(Result<(), String>),
    History {
        job: HistoryJob,
        output: Result<String, String>,
    },
    Resolved {
        id: ResolveId,
        addresses: Vec<IpAddr>,
    },
}

/// The fields of a log line that tests use.
#[derive(Clone, Debug)]
pub struct Note {
    pub at: Instant,
    pub event: String,
    pub node: String,
}

/// A run that has not ended.
#[derive(Clone, Debug)]
pub struct Running {
    pub told: Told,
    pub behaviour: Behaviour,
    pub began: Instant,
}

/// An attempt under way.
#[derive(Clone, Copy, Debug)]
pub struct Underway {
    pub is_child: bool,
    /// It sends a request. Otherwise an accepted connection is enough.
    pub is_request: bool,
    /// The target, unless it is on this machine.
    pub public: Option<SocketAddr>,
    pub began: Instant,
    /// The index of the local app in whose hang it waits.
    pub hangs_in: Option<usize>,
}

/// Datagrams that a socket holds for a process that does not read (212,992 bytes on Linux, small ones
/// cost about 800 each).
pub const SOCKET_BUFFER: usize = 256;

/// The Unix time at which the simulation starts.
const FIRST_DAY: Duration = secs(1_800_000_000);

pub struct Node {
    pub index: usize,
    pub name: String,
    pub addr: SocketAddr,
    pub timing: Timing,
    /// `None`: the process does not run.
    pub agent: Option<Agent>,
    /// Counts the starts of the process.
    pub life: u32,
    /// Counts the starts of the machine.
    pub boots: u32,
    pub started: Instant,
    /// The machine is on. Otherwise not even its kernel answers.
    pub powered: bool,
    /// The process is stopped; the machine, its applications and handlers go on.
    pub frozen: bool,
    /// The whole machine is suspended.
    pub suspended: bool,
    /// Its only route is gone: the system refuses to send, and nothing arrives.
    pub no_uplink: bool,
    /// The system refuses to send to these.
    pub no_route: Vec<SocketAddr>,
    /// Its apps do not listen on its IPv6 address.
    pub refuses_ipv6: bool,
    /// How healthy apps answer a request at the public address, if not as they answer the check.
    pub public_answer: Option<Outcome>,
    /// It has no route to other servers' IPv6 addresses.
    pub lacks_ipv6_route: bool,
    /// The address in its configuration, if `addr` has changed since.
    pub stale_addr: Option<SocketAddr>,
    /// Set if its `publish` has a host name.
    pub line: Option<Line>,
    pub web_files: crate::stories::web_files::WebFiles,
    /// Its page is fine for visitors, but lacks the text that the checks look for.
    pub lacks_text: bool,
    /// In place of a page that lacks the text, checks and probes get a 403. Visitors notice nothing.
    pub blocks_robots: bool,
    /// Its checks fail from then, until they go by the status alone.
    pub text_lost_at: Option<Instant>,
    /// A further address, which is the source of all its gossip.
    pub sends_from: Option<SocketAddr>,
    /// It has reached its limit of processes, so checks and handlers cannot be started.
    pub cannot_fork: bool,
    pub door: Door,
    /// When its first app last hung or gave errors.
    pub misbehaved_at: Option<Instant>,
    /// Until then, its checks may remember that it has failed some requests or was slow.
    pub impaired_until: Option<Instant>,
    pub marks: crate::stories::hand_over::Marks,
    pub has_broken_line: bool,
    pub data: crate::data::children::Data,
    /// Its daemon has started the child that copies the data.
    pub is_copy_due: bool,
    pub is_inspection_due: bool,
    pub copy_fails: bool,
    /// Its web server does not pass the CA's requests on.
    pub lacks_relay: bool,
    /// The set-up has marked it for the admission rule.
    pub is_new: bool,
    /// The share of requests that its healthy apps answer with 502.
    pub failure_share: f64,
    /// How long they take for an answer, without any load.
    pub slowness: Duration,
    /// Its apps accept connections even while they hang or are slow, so none wait in the kernel.
    pub always_accepts: bool,
    /// The content of the apps' version file.
    pub site_version: &'static str,
    pub home_page: &'static str,
    /// The others' home page, as `picored __upkeep pages` has stored it.
    pub remembered_page: Option<&'static str>,
    pub queue: Queue,
    /// It never comes back.
    pub gone_for_good: bool,
    pub disk: Disk,
    /// The offset of its wall clock, in seconds.
    pub clock_off: i64,
    pub inbox: Vec<Input>,
    /// Children that would have ended while the machine was suspended.
    pub stalled: Vec<Entry>,
    /// When `handle_timeout` is due.
    pub wake: Option<Instant>,
    /// The longest delay of a wake-up.
    pub lateness: Duration,
    /// The time of the last wake-up, and the number of wake-ups at that instant.
    pub woken: (Instant, u32),
    pub minute: Minute,
    pub attempts: BTreeMap<AttemptId, Underway>,
    pub runs: BTreeMap<RunId, Running>,
    /// Handlers that outlived their picored process.
    pub orphans: BTreeMap<(u32, RunId), Running>,
    pub health: Vec<Health>,
    /// The behaviour of the next runs. After them [`Node::behaviour`] applies.
    pub script: VecDeque<Behaviour>,
    pub behaviour: Behaviour,
    /// The handler of this name always fails here.
    pub failing: Option<&'static str>,
    /// What its handlers print.
    pub says: &'static str,
    pub certificate: Option<picored::check::attempt::Expiry>,
    pub dry_runs_hang: bool,
    /// Its own settings, where they differ from the others'.
    pub settings: Option<Settings>,
    pub notes: Vec<Note>,
    /// When it last logged each node's join.
    pub joined: BTreeMap<String, Instant>,
    /// The process ended by itself, with this code.
    pub exited: Option<u8>,
    /// It asked to be replaced by the program that is on disk now.
    pub restarting: bool,
    /// The reply lines for each control client, and whether the reply is complete.
    pub replies: BTreeMap<u32, (Vec<String>, bool)>,
    /// The greatest incarnation that the current process has announced.
    pub incarnation: u64,
    /// Each member's address and incarnation at the last inspection of the current process.
    pub known: BTreeMap<String, (SocketAddr, u64)>,
    /// It has started without its state file at some time.
    pub forgot_all: bool,
    /// When it last started without its latest state file.
    pub lost_state_at: Option<Instant>,
    /// When an operator last ran `sync` in the current process.
    pub synced_at: Option<Instant>,
    pub has_left: bool,
    /// It has started with an outdated state file at some time.
    pub restored: bool,
    /// A handler of the current process exited with a code that means "never on this node".
    pub has_said_never: bool,
    /// How many runs in a row have failed here, and when the last one ended.
    pub failed_runs: Option<(u32, Instant)>,
    /// When its process last died or froze during a run, or before it had told of the end.
    pub run_interrupted_at: Option<Instant>,
    /// Every address that it ever had.
    pub addresses: Vec<IpAddr>,
}

/// Counters that are reset every minute.
#[derive(Clone, Copy, Default)]
pub struct Minute {
    pub began: Instant,
    pub wakes: u32,
    pub persists: u32,
    /// Events that justify an immediate write of the state file: runs, commands and stops.
    pub reasons: u32,
}

impl Node {
    pub fn record(&self, handler: &str, app: &str) -> Option<&Record> {
        let mut jobs = self.agent.as_ref()?.delivery().jobs();
        jobs.find(|(config, job)| *config.name == *handler && *job.app == *app).map(|(_, job)| job.record())
    }

    pub fn new(index: usize, timing: Timing) -> Self {
        Self {
            index,
            name: format!("n{}", index + 1),
            addr: first_address(index),
            timing,
            agent: None,
            life: 0,
            boots: 0,
            started: Instant::ZERO,
            powered: true,
            frozen: false,
            suspended: false,
            no_uplink: false,
            no_route: Vec::new(),
            refuses_ipv6: false,
            public_answer: None,
            lacks_ipv6_route: false,
            stale_addr: None,
            line: None,
            web_files: Default::default(),
            lacks_text: false,
            blocks_robots: false,
            text_lost_at: None,
            sends_from: None,
            cannot_fork: false,
            misbehaved_at: None,
            impaired_until: None,
            has_broken_line: false,
            data: Default::default(),
            is_copy_due: false,
            is_inspection_due: false,
            copy_fails: false,
            lacks_relay: false,
            is_new: false,
            marks: Default::default(),
            failure_share: 0.0,
            slowness: Duration::ZERO,
            always_accepts: false,
            site_version: "one",
            home_page: "summer",
            remembered_page: None,
            queue: Queue::default(),
            door: Door::default(),
            gone_for_good: false,
            disk: Disk::default(),
            clock_off: 0,
            inbox: Vec::new(),
            stalled: Vec::new(),
            wake: None,
            lateness: Duration::ZERO,
            woken: (Instant::ZERO, 0),
            minute: Minute::default(),
            attempts: BTreeMap::new(),
            runs: BTreeMap::new(),
            orphans: BTreeMap::new(),
            health: Vec::new(),
            script: VecDeque::new(),
            behaviour: Behaviour::Succeed,
            failing: None,
            says: "scripted\n",
            certificate: None,
            dry_runs_hang: false,
            settings: None,
            notes: Vec::new(),
            joined: BTreeMap::new(),
            exited: None,
            restarting: false,
            replies: BTreeMap::new(),
            incarnation: 0,
            known: BTreeMap::new(),
            forgot_all: false,
            lost_state_at: None,
            synced_at: None,
            has_left: false,
            restored: false,
            has_said_never: false,
            failed_runs: None,
            run_interrupted_at: None,
            addresses: vec![first_address(index).ip()],
        }
    }

    pub fn is_running(&self) -> bool {
        self.agent.is_some()
    }

    /// It runs and can be asked.
    pub fn is_awake(&self) -> bool {
        self.is_running() && !self.frozen
    }

    /// The Unix time on this machine.
    pub fn date(&self, now: Instant) -> Duration {
        let date = (FIRST_DAY + now.since(Instant::ZERO)).as_secs();
        Duration::from_secs(date.saturating_add_signed(self.clock_off))
    }

    pub fn start(
        &mut self,
        settings: &Settings,
        names: &[String],
        seed: picored::rng::Seed,
        now: Instant,
        memory: Memory,
    ) {
        let settings = self.settings.as_ref().unwrap_or(settings);
        let mut config = settings.config(self.index, names, self.advertised(), &self.timing);
        if let Some(line) = &self.line {
            config.publish = vec![line.used];
            config.changing_address = Some(line.used);
        }
        self.health.resize(settings.apps.len(), Health::Up);
        let saved = self.disk.read(memory);
        let is_intact = memory == Memory::Kept && !self.disk.failed;
        self.forgot_all |= saved.is_none() && self.life > 0;
        self.restored |= !is_intact;
        if memory != Memory::Kept || self.disk.is_stale || (saved.is_none() && self.life > 0) {
            self.lost_state_at = Some(now);
        }
        self.synced_at = None;
        self.has_said_never = false;
        let mut agent = Agent::with_state(config, seed, now, self.date(now), saved);
        agent.handle_wall_clock(now, self.date(now));
        self.boots += u32::from(!self.powered);
        agent.handle_boot(now, &self.boots.to_string());
        agent.keep_history(now, "history", now);
        self.agent = Some(agent);
        self.life += 1;
        self.started = now;
        self.powered = true;
        self.frozen = false;
        self.suspended = false;
        self.exited = None;
        self.has_left = false;
        self.woken = (now, 0);
        self.minute = Minute { began: now, ..Minute::default() };
        self.incarnation = 0;
        self.known.clear();
    }

    /// Ends the process. Its running handlers continue.
    pub fn clear(&mut self) {
        self.agent = None;
        self.frozen = false;
        self.suspended = false;
        self.wake = None;
        self.inbox.clear();
        self.attempts.clear();
        self.is_copy_due = false;
        self.is_inspection_due = false;
        for (id, running) in std::mem::take(&mut self.runs) {
            self.orphans.insert((self.life, id), running);
        }
        self.replies.clear();
    }

    /// Ends every process on this machine.
    pub fn cut_power(&mut self) {
        self.clear();
        self.orphans.clear();
        self.stalled.clear();
        self.powered = false;
        self.door.flush();
    }

    /// Records a log line such as `event=node-failed node=n3 …`.
    pub fn note(&mut self, at: Instant, line: &str) {
        let Some(event) = log_field(line, "event") else { return };
        let node = log_field(line, "node").unwrap_or("");
        if event == "node-joined" {
            self.joined.insert(node.to_string(), at);
        }
        self.notes.push(Note { at, event: event.to_string(), node: node.to_string() });
    }

    /// When this node first logged `event` about `node`, from `since` on.
    pub fn noted(&self, event: &str, node: &str, since: Instant) -> Option<Instant> {
        let is_it = |note: &&Note| note.at >= since && note.event == event && note.node == node;
        self.notes.iter().find(is_it).map(|note| note.at)
    }

    /// Whether `addr` is this node's IPv4 or IPv6 address.
    pub fn publishes(&self, addr: IpAddr) -> bool {
        addr == self.public_ip() || addr == second_address(self.index)
    }

    /// Whether its tag `h.KEY` offers to run that job.
    pub fn offers_to_run(&self, key: &str) -> bool {
        let own = self.agent.as_ref().and_then(|agent| agent.membership().member(&self.name));
        own.and_then(|member| Tag::of(member, key)).is_some_and(|tag| tag.state != Availability::Unable)
    }

    pub fn own_incarnation(&self) -> Option<u64> {
        Some(self.agent.as_ref()?.membership().member(&self.name)?.incarnation.into())
    }

    pub fn source(&self) -> SocketAddr {
        self.sends_from.unwrap_or(self.addr)
    }

    pub fn advertised(&self) -> SocketAddr {
        self.stale_addr.unwrap_or(self.addr)
    }

    /// When this node last logged `event` about `node`.
    pub fn last_noted(&self, event: &str, node: &str) -> Option<Instant> {
        self.notes.iter().rev().find(|note| note.event == event && note.node == node).map(|note| note.at)
    }

    /// Whether its log has the beginning of a maintenance or a turn, but not the end.
    pub fn is_logged_as_withdrawn(&self) -> bool {
        self.last_noted("maint", &self.name) > self.last_noted("maint-over", &self.name)
    }

    /// `picored sync` lapses after ten minutes.
    pub fn is_syncing(&self, now: Instant) -> bool {
        self.synced_at.is_some_and(|at| now.since(at) <= secs(600))
    }

    pub fn had(&self, addr: IpAddr) -> bool {
        self.addresses.contains(&addr)
    }

    pub fn count(&self, event: &str) -> usize {
        self.notes.iter().filter(|note| note.event == event).count()
    }
}

fn log_field<'a>(line: &'a str, key: &str) -> Option<&'a str> {
    let value = |word: &'a str| word.strip_prefix(key)?.strip_prefix('=');
    // A colon ends the fields and begins the sentence.
    let word = line.split_ascii_whitespace().find_map(value)?;
    Some(word.trim_suffix(':').trim_matches('"'))
}

#[cfg(test)]
mod tests {
    use super::log_field;

    #[test]
    fn the_fields_of_a_log_line_are_found() {
        let line = "event=node-failed from=n1 node=n3: n3 failed";
        assert_eq!(log_field(line, "event"), Some("node-failed"));
        assert_eq!(log_field(line, "node"), Some("n3"));
        assert_eq!(log_field(line, "app"), None);
    }
}

//! The servers of a scenario and their router. BIND, the witness and the observer run on the router.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::dns::{self, Scripts};
use crate::poller::{Poller, Sample, now};
use crate::runs::{self, Run};
use crate::support::namespaces::net::{self, Net, ROUTER, addr, pipe, rule};
use crate::support::namespaces::peer::{self, Kind, Options, PORT, Peer, Process};
use crate::support::namespaces::picored::Picored;
use crate::verdict::{Verdict, names, timeline};

/// For tests only.
const KEY: &str = "cGljb3JlZCBhbmQgc2VyZiwgb25seSBmb3IgdGVzdHM=";
const WITNESS_PORT: u16 = 9;

/// The quiet time before a scenario begins, in which views become stable and state files are written.
const QUIET: Duration = Duration::from_secs(6);
/// The time limit for the first publication.
const STARTED: Duration = Duration::from_mins(1);
/// How long nodes may take to find each other after a cut heals.
const REUNION_SECS: f64 = 10.0;

pub struct World {
    pub net: Rc<Net>,
    pub nodes: Vec<Node>,
    pub scripts: Scripts,
    poller: Poller,
    witness: RefCell<Option<Witness>>,
    apart: RefCell<Vec<(f64, f64)>>,
    began: Cell<f64>,
    _named: Process,
}

/// One server: a web server and its picored or Serf agent.
pub struct Node {
    pub n: u8,
    pub web: Process,
    pub agent: Box<dyn Peer>,
}

/// Describes the servers of a scenario.
pub struct Setup {
    pub nodes: u8,
    pub kind: Kind,
    /// Changes picored's configuration.
    pub change: fn(&mut Value),
    /// Another picored to start with, which the scenario can replace later. See [`install`].
    pub installed: Option<PathBuf>,
}

impl Setup {
    pub fn picored(nodes: u8) -> Self {
        Self { nodes, kind: Kind::Picored, change: |_| (), installed: None }
    }

    pub fn with(mut self, change: fn(&mut Value)) -> Self {
        self.change = change;
        self
    }
}

impl World {
    /// Starts everything, and waits until all servers are published and nothing happens any more.
    pub fn start(setup: &Setup) -> Self {
        let net = Rc::new(Net::new(setup.nodes));
        let named = dns::start(&net);
        let mut world = Self {
            scripts: Scripts::new(&named),
            poller: Poller::start(setup.nodes),
            witness: RefCell::new(Some(Witness::start())),
            nodes: Vec::new(),
            apart: RefCell::default(),
            began: Cell::new(now()),
            _named: named,
            net,
        };
        for n in 1..=setup.nodes {
            let mut web = Process::new(&world.net, n, &format!("web{n}"), Options::default());
            start_web(&mut web);
            let agent = world.start_agent(setup, n);
            world.nodes.push(Node { n, web, agent });
        }
        world.wait_for_records(&world.all(), STARTED);
        world.wait("all to agree", STARTED, || world.agree());
        assert!(
            world.wait_until_quiet(QUIET),
            "handlers kept running after the start:\n{}",
            world.timeline()
        );
        world.began.set(now());
        world
    }

    fn start_agent(&self, setup: &Setup, n: u8) -> Box<dyn Peer> {
        let (name, options) = (format!("n{n}"), self.options(setup, n));
        let Some(program) = &setup.installed else {
            return peer::start(setup.kind, &self.net, n, &name, options);
        };
        let mut process = Process::new(&self.net, n, &name, options);
        Picored::configure(&process);
        install(&process, program);
        start_installed(&mut process);
        Box::new(Picored::new(process))
    }

    fn options(&self, setup: &Setup, n: u8) -> Options {
        let others = (1..=setup.nodes).filter(|&other| other != n);
        let join = others.map(|other| SocketAddr::new(addr(other), PORT)).collect();
        let options = Options { keys: vec![KEY.into()], join, ..Options::default() };
        if setup.kind == Kind::Serf {
            let handler =
                format!("-event-handler=member-failed,member-join={}", self.scripts.serf().display());
            // Serf tries `-join` only once. It repeats `-retry-join`, by default every 30 s.
            let join = options.join.iter().map(|addr| format!("-retry-join={addr}"));
            let args = join.chain([handler, "-retry-interval=1s".into()]).collect();
            return Options { join: Vec::new(), args, ..options };
        }
        let mut config = settings(n, &self.scripts.picored());
        (setup.change)(&mut config);
        Options { config, ..options }
    }

    pub fn all(&self) -> Vec<u8> {
        self.nodes.iter().map(|node| node.n).collect()
    }

    pub fn others(&self, than: u8) -> Vec<u8> {
        self.all().into_iter().filter(|&n| n != than).collect()
    }

    pub fn node(&mut self, n: u8) -> &mut Node {
        &mut self.nodes[usize::from(n) - 1]
    }

    // --- trouble ---------------------------------------------------------------------------------

    /// Turns the router's forwarding on or off. Without it, nodes reach only BIND and the witness.
    pub fn forward(&self, forward: bool) {
        fs::write(net::FORWARDING, if forward { "1" } else { "0" })
            .expect("namespaces have settings of their own");
        if forward { self.together() } else { self.are_apart() }
    }

    /// Blocks the gossip port, UDP and TCP, between `n` and the others. `None` blocks it between all nodes.
    pub fn block_gossip(&self, n: Option<u8>) {
        let sides = match n {
            Some(n) => vec![format!("iifname n{n}"), format!("oifname n{n}")],
            None => vec![String::new()],
        };
        for side in sides {
            rule(&format!("cuts {side} meta l4proto {{ tcp, udp }} th dport {PORT} drop"));
        }
        self.are_apart();
    }

    /// Cuts `n` off from the other nodes. It still reaches BIND and the witness.
    pub fn cut(&self, n: u8) {
        self.net.cut(n);
        self.are_apart();
    }

    /// Silently drops all traffic from and to `n`.
    pub fn isolate(&self, n: u8) {
        rule(&format!("gone iifname n{n} drop"));
        rule(&format!("gone oifname n{n} drop"));
        self.are_apart();
    }

    /// Ends all cuts, and starts to forward again.
    pub fn heal(&self) {
        self.net.heal();
        self.together();
    }

    /// Takes the interface of `n` down, so that sending fails there.
    pub fn unplug(&self, n: u8) {
        self.net.within(n, || pipe("ip", &["-batch", "-"], "link set eth0 down\n"));
        self.are_apart();
    }

    pub fn plug(&self, n: u8) {
        let up = format!("link set eth0 up\nroute add default via {ROUTER}\n");
        self.net.within(n, || pipe("ip", &["-batch", "-"], &up));
        self.together();
    }

    pub fn stop_witness(&self) {
        self.witness.take();
    }

    /// Sends KILL to every process on `n`, optionally except its web server.
    pub fn kill_all(&mut self, n: u8, spare_web: bool) {
        // The agent goes first, or it may see its handler die and tell the others. Process ids wrap around, so their
        // order does not ensure that.
        self.node(n).agent.kill();
        let spared = self.nodes[usize::from(n) - 1].web.pid().filter(|_| spare_web);
        for pid in self.processes(n).into_iter().filter(|&pid| Some(pid) != spared) {
            let pid = i32::try_from(pid).ok().and_then(Pid::from_raw).expect("a process id");
            // It may have ended meanwhile.
            let _ = kill_process(pid, Signal::KILL);
        }
        if !spare_web {
            self.node(n).web.kill();
        }
    }

    pub fn start_web(&mut self, n: u8) {
        start_web(&mut self.node(n).web);
    }

    fn processes(&self, n: u8) -> Vec<u32> {
        let namespace = |of: String| fs::read_link(format!("/proc/{of}/ns/net")).ok();
        let wanted = self.net.within(n, || namespace("thread-self".into()));
        let all = fs::read_dir("/proc").expect("Linux").flatten();
        let pids = all.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
        pids.filter(|pid| namespace(pid.to_string()) == wanted).collect()
    }

    fn are_apart(&self) {
        self.apart.borrow_mut().push((now(), f64::INFINITY));
    }

    fn together(&self) {
        for (_, until) in self.apart.borrow_mut().iter_mut().filter(|(_, until)| until.is_infinite()) {
            *until = now() + REUNION_SECS;
        }
    }

    // --- what is seen ----------------------------------------------------------------------------

    /// What was seen since the scenario began.
    pub fn verdict(&self) -> Verdict {
        Verdict::new(&self.samples(), &self.runs(), &self.apart.borrow())
    }

    /// Restarts the measurement. Earlier samples and runs no longer count.
    pub fn begin(&self) {
        self.began.set(now());
    }

    fn samples(&self) -> Vec<Sample> {
        let mut samples = self.poller.samples();
        // Keep one earlier sample, which shows the initial state.
        let first = samples.iter().position(|sample| sample.at >= self.began.get()).unwrap_or(samples.len());
        samples.drain(..first.saturating_sub(1));
        samples
    }

    /// Returns the runs since the scenario began.
    pub fn runs(&self) -> Vec<Run> {
        let mut runs = runs::parse(&self.scripts.log());
        runs.retain(|run| run.began >= self.began.get());
        runs
    }

    /// While a node is missing, the Resync rule repeats the handler even if nothing changes.
    pub fn assert_only_resyncs(&self) {
        let only_resyncs = self.runs().iter().all(|run| run.reason == "resync");
        assert!(only_resyncs, "runs though nothing was to be changed:\n{}", self.timeline());
    }

    /// Returns the node that ran the handler last.
    pub fn runner(&self) -> u8 {
        runs::parse(&self.scripts.log()).last().expect("somebody published all").node
    }

    pub fn records(&self) -> BTreeSet<u8> {
        self.poller.last().map(|sample| sample.set).unwrap_or_default()
    }

    /// Returns the Unix time at which a different set was last seen, or 0 if there was none.
    pub fn last_other_than(&self, set: &BTreeSet<u8>) -> f64 {
        let others = self.samples().into_iter().rev().find(|sample| sample.set != *set);
        others.map_or(0.0, |sample| sample.at)
    }

    /// Waits until exactly these nodes are published, and returns how long that took.
    pub fn wait_for_records(&self, set: &[u8], limit: Duration) -> Duration {
        let wanted = set.iter().copied().collect();
        self.wait(&format!("{} to be published", names(&wanted)), limit, || self.records() == wanted)
    }

    /// Waits until `done` is true, and returns how long that took.
    pub fn wait(&self, what: &str, limit: Duration, mut done: impl FnMut() -> bool) -> Duration {
        let started = Instant::now();
        while !done() {
            assert!(started.elapsed() < limit, "waited {limit:?} in vain for {what}");
            thread::sleep(Duration::from_millis(100));
        }
        started.elapsed()
    }

    /// Lets the observer record for a fixed time: while a fault lasts, or while nothing must happen.
    pub fn observe(&self, secs: u64) {
        thread::sleep(Duration::from_secs(secs));
    }

    /// Waits until no handler has run for `quiet`. Returns false if that takes ten times as long.
    pub fn wait_until_quiet(&self, quiet: Duration) -> bool {
        let limit = Instant::now() + 10 * quiet;
        let busy = |run: &Run| run.ended.unwrap_or(run.began) > now() - quiet.as_secs_f64();
        let mut since = Instant::now();
        while since.elapsed() < quiet && Instant::now() < limit {
            if runs::parse(&self.scripts.log()).last().is_some_and(busy) {
                since = Instant::now();
            }
            thread::sleep(Duration::from_millis(100));
        }
        since.elapsed() >= quiet
    }

    /// Returns the state of node `of` as node `n` sees it: `alive`, `failed` and so on.
    pub fn state(&self, n: u8, of: u8) -> String {
        self.nodes[usize::from(n) - 1].agent.state(&format!("n{of}"))
    }

    /// Whether every running agent sees exactly the running agents as alive.
    pub fn agree(&self) -> bool {
        let runs = |n: &&Node| n.agent.process().answers();
        let running: BTreeSet<String> =
            self.nodes.iter().filter(runs).map(|node| node.agent.name().into()).collect();
        self.nodes.iter().filter(runs).all(|node| {
            let members = node.agent.members().into_iter();
            running == members.filter(|(_, member)| member.state == "alive").map(|(name, _)| name).collect()
        })
    }

    /// Seconds since the scenario began.
    pub fn age(&self) -> f64 {
        now() - self.began.get()
    }

    /// Waits until node `n` sees node `of` as failed.
    pub fn wait_for_failed(&self, n: u8, of: u8) {
        let what = format!("n{n} to say that n{of} failed");
        self.wait(&what, Duration::from_mins(1), || self.state(n, of) == "failed");
    }

    /// Runs a picored command on node `n` and returns its output.
    pub fn output(&self, n: u8, command: &[&str]) -> String {
        let agent = &self.nodes[usize::from(n) - 1].agent;
        if agent.kind() != Kind::Picored || !agent.process().answers() {
            return String::new();
        }
        let output = Picored::command(agent.process(), command);
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    /// Returns the agent's whole log, across restarts.
    pub fn log(&self, n: u8) -> String {
        self.nodes[usize::from(n) - 1].agent.log()
    }

    pub fn timeline(&self) -> String {
        timeline(&self.samples(), &self.runs())
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if !thread::panicking() {
            return;
        }
        eprintln!("seconds since the scenario began:\n{}", self.timeline());
        for n in self.all() {
            let said = [self.output(n, &["why", "web"]), self.output(n, &["status"])].concat();
            eprintln!(
                "n{n}, log in {}:\n{said}",
                self.nodes[usize::from(n) - 1].agent.process().folder.path.display()
            );
        }
    }
}

/// The settings added to those of [`Picored::configure`]. Checks and delays are short but realistic.
fn settings(n: u8, handler: &Path) -> Value {
    let url = format!("http://{}/health", addr(n));
    json!({
        "log": { "level": "debug" },
        "apps": { "web": {
            "interval": "1s", "timeout": "1s", "rise": 1, "fall": 2, "grace": "2s", "hold_up": "3s",
            "checks": [{ "http": url, "body_contains": "OK" }],
        } },
        "handlers": { "dns": {
            "run": [handler], "timeout": "20s", "debounce": "1s", "min_interval": "1s",
        } },
        "safety": {
            "settle": "10s", "half_delay": "5s", "node_down_after": "2s",
            "witness": [format!("tcp://{ROUTER}:{WITNESS_PORT}")],
        },
    })
}

/// Makes `program` the one that [`start_installed`] and `picored restart` start on this node.
pub fn install(process: &Process, program: &Path) {
    let link = process.folder.file("picored.new");
    symlink(program, &link).expect("own folder");
    fs::rename(link, process.folder.file("picored")).expect("own folder");
}

pub fn start_installed(process: &mut Process) {
    let config = process.folder.file("picored.json").display().to_string();
    process.spawn(&process.folder.file("picored"), &["-c".into(), config, "run".into()]);
    process.wait_until_ready(|process| Picored::ask(process, &["members"])["members"].is_array());
}

fn start_web(web: &mut Process) {
    let folder = web.folder.path.display().to_string();
    let kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary: String = kinds.map(|kind| format!("{kind}_temp_path {folder}/tmp;\n")).concat();
    let conf = format!(
        "user root; daemon off; master_process off; pid {folder}/nginx.pid; error_log stderr warn;\n\
         events {{ worker_connections 64; }}\n\
         http {{ access_log off; {temporary}\n\
         server {{ listen {}:80; default_type text/plain; root {folder}; }} }}\n",
        addr(web.place)
    );
    fs::write(web.folder.file("nginx.conf"), conf).expect("own folder");
    fs::write(web.folder.file("health"), "OK\n").expect("own folder");
    let args = ["-e", "stderr", "-p", &folder, "-c", &format!("{folder}/nginx.conf")];
    web.spawn(Path::new("nginx"), &args.map(str::to_owned));
}

/// A TCP listener on the router that serves as the nodes' witness until it is dropped.
struct Witness {
    ended: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Witness {
    const ADDR: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(ROUTER), WITNESS_PORT);

    fn start() -> Self {
        let listener = TcpListener::bind(Self::ADDR).expect("it is the router's");
        let ended = Arc::new(AtomicBool::new(false));
        let until = ended.clone();
        let thread = thread::spawn(move || {
            for stream in listener.incoming() {
                drop(stream);
                if until.load(Ordering::SeqCst) {
                    return;
                }
            }
        });
        Self { ended, thread: Some(thread) }
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::SeqCst);
        // Wakes the accept up.
        drop(TcpStream::connect(Self::ADDR));
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

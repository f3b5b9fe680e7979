//! What a plot of the swarm can say.

use serde::{Deserialize, Serialize};

use crate::engine::disk::Memory;
use crate::engine::node::{Behaviour, Health};
use crate::engine::settings::{Joins, Protocol};
use crate::engine::world::Down;
use crate::plot::{Cluster, Server};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Swarm {
    pub servers: usize,
    /// Without this, the settings are those that `init` writes.
    pub custom: Option<Custom>,
    /// The servers have the handler `refuse`.
    pub refuse: bool,
    pub publish_max: Option<usize>,
    pub prefer: Vec<Server>,
    /// This server and the later ones have long tags.
    pub long_tags_from: Option<Server>,
    /// The last server is new. The first has another file, and lacks the relay, until the faults stop.
    pub half_set_up: bool,
    /// The faults begin while the cluster is still forming.
    pub unsettled: bool,
    /// The processes wake up late.
    pub busy: bool,
    /// When everything is repaired.
    pub faults_secs: u64,
    /// The apps that are down from then on, with their indices.
    pub stay_down: Vec<(Server, usize)>,
    /// The restart at the very end, which must change nothing.
    pub last_restart: LastRestart,
}

impl Cluster for Swarm {
    type Change = Change;
}

/// The settings that differ from the defaults. They have the names of the file's settings, or of the simulator's.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Custom {
    /// With more than two, each has its own handler.
    pub apps: usize,
    pub resync_mins: u64,
    pub joins: Joins,
    pub protocol: Protocol,
    pub min_up: MinUp,
    pub all_down: AllDown,
    /// Which of the ways to set up the handler `mail`.
    pub mail: u64,
    pub with: Vec<Switch>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Switch {
    Key,
    Members,
    NoQuorum,
    WithdrawSelf,
    Witnesses,
    NoVerify,
    /// A handler with `"where": "all"`.
    Hosts,
    Outside,
    Patient,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MinUp {
    One,
    Two,
    Half,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AllDown {
    Best,
    Keep,
    All,
    Empty,
    Fallback,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LastRestart {
    pub server: Server,
    pub memory: Memory,
    pub away_millis: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum Change {
    Crash(Down),
    /// A crash, if the server offers to run the DNS handler.
    CrashRunner(Down),
    GoForGood,
    Start(Memory),
    Freeze,
    Suspend,
    Thaw,
    Leave,
    Stop,
    Restart,

    /// This one and the next three concern one direction.
    CutTo(Peer),
    CutFrom(Peer),
    HealTo(Peer),
    HealFrom(Peer),
    /// This server and the earlier ones are cut off from the others.
    Split,
    BlockGossip,
    /// Ends all cuts, blocks and firewalls.
    Heal,
    /// The server's apps drop the connections of this server, or else of all.
    Firewall(Option<Server>),
    OpenFirewalls,
    /// The shares are in thousandths, and the times in milliseconds.
    Links {
        loss: usize,
        duplicates: usize,
        reordered: usize,
        delay: u64,
        jitter: u64,
    },
    /// The index of a witness, and whether it answers.
    Witness(usize, bool),

    /// The index of an app. Requests that wait in a hang are lost.
    Health(usize, Health),
    /// The app is healthy again, and answers the requests that wait.
    Resume(usize),
    Handlers(Behaviour),
    ClockOffSecs(i64),
    DiskFull(bool),

    /// The operator runs `maint` on this server, about that one and an app.
    MaintOn(Server, usize),
    MaintOff(Server, usize),
    Sync,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Peer {
    Internet,
    #[serde(untagged)]
    Server(Server),
}

//! The gates between "the desired set differs from what is published" and "act" (`interfaces`, section 5).
//!
//! Gates 1 to 4 stop the node: [`settle`], [`doubt`], the witness and [`quorum`] over the [`electorate`]. 5, 6 and the
//! table hold single addresses, 7 looks at the set that results: [`table`]. 8 limits what may go at once:
//! [`max_remove`]. What others answer, for 3 and 5, is asked by [`verify`]. Each gives its [`Reason`] as a value.

pub mod addresses;
pub mod decide;
pub mod max_remove;
pub mod quorum;
mod reason;
pub mod self_check;
pub mod settle;
pub mod stranger;
pub mod verify;
pub mod voters;

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use crate::check::attempt::{Body, HttpTarget, Target, host_of};
use crate::time::Instant;
pub use addresses::{Address, Addresses};
pub use reason::Reason;
pub use voters::Saved;

/// The `safety` part of the configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// `quorum: auto`; false is `off`.
    pub quorum: bool,
    /// What a node asks to see whether it is itself cut off: tcp or http, literal addresses.
    pub witness: Vec<Target>,
    /// So many of them must answer.
    pub witness_min: usize,
    pub half_delay: Duration,
    /// `None`: never.
    pub minority_delay: Option<Duration>,
    pub on_no_quorum: OnNoQuorum,
    pub node_down_after: Duration,
    pub settle: Duration,
    /// Share in percent that may leave G within 5 min; `None`: off.
    pub max_remove: Option<u8>,
}

impl Default for Config {
    /// The defaults of the configuration file.
    fn default() -> Self {
        Self {
            quorum: true,
            witness: Vec::new(),
            witness_min: 1,
            half_delay: Duration::from_secs(15),
            minority_delay: None,
            on_no_quorum: OnNoQuorum::Freeze,
            node_down_after: Duration::from_secs(5),
            settle: Duration::from_secs(20),
            max_remove: None,
        }
    }
}

/// What a node without quorum does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnNoQuorum {
    Freeze,
    /// Takes its own addresses away, and nothing else.
    WithdrawSelf,
}

/// What the gates need to know of one app's settings.
#[derive(Clone, Debug, PartialEq)]
pub struct AppPolicy {
    pub min_up: MinUp,
    pub all_down: AllDown,
    /// How another node sees whether a failed node still serves the app; `None`: it cannot.
    pub verify: Option<Verify>,
    /// How long a member that was failed must be back before its address is.
    pub hold_up: Duration,
}

/// Where an app answers the public: a target without its address.
#[derive(Clone, Debug, PartialEq)]
pub enum Verify {
    Tcp {
        port: u16,
    },
    /// The request of a check: what a server of the application answers as the check wants it, and a stranger who was given
    /// the address of a dead one does not. `host`: the Host header; `None`: the address.
    Http {
        port: u16,
        host: Option<Box<str>>,
        path: Box<str>,
        status: Vec<u16>,
        body: Body,
    },
}

/// How many good instances there must be for a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MinUp {
    Count(u32),
    /// Of the app's known nodes not in maintenance, rounded up.
    Percent(u8),
}

/// What is published when there are fewer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllDown {
    Keep,
    All,
    Empty,
    Fallback(Vec<IpAddr>),
}

impl Verify {
    /// The endpoint at `addr`.
    pub fn target(&self, addr: IpAddr) -> Target {
        match self {
            Self::Tcp { port } => Target::Tcp(SocketAddr::new(addr, *port)),
            Self::Http { port, host, path, status, body } => {
                let addr = SocketAddr::new(addr, *port);
                let host = host.clone().unwrap_or_else(|| host_of(addr));
                let (path, status, body) = (path.clone(), status.clone(), body.clone());
                Target::Http(Box::new(HttpTarget { addr, host, path, status, body }))
            }
        }
    }
}

/// What the safety rules decide for one job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// The set to publish; `None` if it cannot be decided yet.
    pub desired: Option<Addresses>,
    /// The rule that made the set differ from the instances that are up.
    pub guard: Option<Reason>,
    /// Addresses that stay as they are, published or not, and why.
    pub held: Vec<(Address, Reason)>,
    /// What `withdraw_self` publishes now, if it applies.
    pub withdrawal: Option<Addresses>,
    /// When a hold ends, so that the decision must be made again.
    pub until: Option<Instant>,
}

impl Decision {
    /// The value of `PICORED_GUARD`.
    pub fn guard(&self) -> &'static str {
        self.guard.as_ref().map_or("", Reason::guard)
    }
}

#[cfg(test)]
mod tests;

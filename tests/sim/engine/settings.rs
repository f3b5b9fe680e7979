//! Cluster-wide settings, and the node configurations that are derived from them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use picored::agent::{self, AppConfig};
use picored::check::attempt::{Body, ExecTarget, HttpTarget, Target, Tls};
use picored::check::{self, CheckConfig};
use picored::delivery::{self, Mode, Place};
use picored::membership::{self, Timing};
use picored::safety::outside::Outside;
use picored::safety::ranking::publish_limit::{PublishLimit, Standby};
use picored::safety::{self, AllDown, AppPolicy, MinUp, OnNoQuorum, Verify};
use picored::wire::crypt::{Key, KeyRing};
use serde::{Deserialize, Serialize};

use crate::{hours, millis, mins, secs};

/// The port of the first app, on both the local and the public address.
pub const APP_PORT: u16 = 443;
pub const SITE: &str = "www.example.com";
/// Where witnesses answer.
const WITNESS_PORT: u16 = 53;

/// Which nodes each `join` list names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Joins {
    /// Every node names the first N nodes.
    First(usize),
    /// Each node names only its predecessor.
    Chain,
    /// Every node names all nodes and itself, as `nodes` does.
    All,
}

/// How `verify` asks a server. The app's own check uses HTTPS with `Https`, and otherwise HTTP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    Tcp,
    #[default]
    Http,
    Https,
}

/// Settings that all nodes share. [`Settings::config`] builds one node's configuration.
#[derive(Clone)]
pub struct Settings {
    pub timing: Timing,
    pub apps: Vec<String>,
    pub min_up: MinUp,
    pub all_down: AllDown,
    /// Enables the verify rule.
    pub verify: bool,
    pub protocol: Protocol,
    pub outside: Option<Outside>,
    pub backup: Option<PublishLimit>,
    /// Each node publishes an IPv6 address, too.
    pub dual_stack: bool,
    /// The index of a node that publishes only its IPv6 address.
    pub ipv6_only: Option<usize>,
    /// One `sync` handler named `dns` for all apps.
    pub handler: bool,
    /// Each further app has its own handler instead. See [`Settings::set_sites`].
    pub has_handler_for_each: bool,
    /// All apps have the first one's public port, and its answers there.
    pub has_one_port: bool,
    pub spacing: Duration,
    pub parallel: u8,
    /// The nodes from this index on have further apps, which need long tags. No handler publishes those.
    pub long_tags_from: usize,
    /// The web servers have picored's line.
    pub hands_over: bool,
    /// How long the test of the hand-over takes.
    pub hand_over_test: Duration,
    /// Other handlers, besides `dns`.
    pub handlers: Vec<delivery::Config>,
    /// Apps are checked by a program instead of a request.
    pub exec: bool,
    pub resync: Duration,
    /// For `dns`.
    pub retest: Option<Duration>,
    pub check_interval: Duration,
    /// A slower timing: no `fastinter`, no `deadtime`, and a `debounce` for every change.
    pub patient: bool,
    /// `flaky` and `overload` are on.
    pub judges_site: bool,
    /// The apps have the setting `version`.
    pub reads_version: bool,
    /// The file sets `half_delay` to its default.
    pub half_delay_is_set: bool,
    pub joins: Joins,
    /// Every node lists all nodes in `members`.
    pub members: bool,
    /// The indices of the nodes that the others join by a host name.
    pub hosts: Vec<usize>,
    /// Set for a pool: how many of the first nodes the file lists.
    pub listed: Option<usize>,
    pub forget_after: Duration,
    /// The file has `nodes`.
    pub has_nodes: bool,
    /// Apps that this node's file does not have, nor their handlers.
    pub dropped: Vec<String>,
    pub setup: Option<picored::agent::Setup>,
    /// Apps that this node knows, but does not serve.
    pub unserved: Vec<String>,
    /// Without a dot, the mails' subjects name the app.
    pub dns_name: &'static str,
    pub quorum: bool,
    pub on_no_quorum: OnNoQuorum,
    /// `minority_delay` is `never`.
    pub minority_never_acts: bool,
    /// The number of witnesses.
    pub witnesses: usize,
    pub witness_min: usize,
    /// In percent.
    pub max_remove: Option<u8>,
    pub key: Option<[u8; 16]>,
}

/// The timing of the default profile, `picored`.
pub fn picored_timing() -> Timing {
    picored::config::profile::timing("picored")
}

/// Reads a configuration file as the first node does.
pub fn parse(text: &str) -> agent::Config {
    let config = picored::config::Config::parse(text, "n1", Ok(()), &mut |_| Ok("TOKEN=secret".into()));
    config.unwrap_or_else(|problems| panic!("{problems:?}")).agent
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            timing: picored_timing(),
            apps: Vec::new(),
            min_up: MinUp::Count(1),
            all_down: AllDown::Best,
            verify: true,
            protocol: Protocol::default(),
            outside: None,
            backup: None,
            dual_stack: false,
            ipv6_only: None,
            handler: true,
            has_handler_for_each: false,
            has_one_port: false,
            spacing: Duration::from_millis(100),
            parallel: 4,
            long_tags_from: usize::MAX,
            hands_over: false,
            hand_over_test: millis(30),
            handlers: Vec::new(),
            exec: false,
            resync: mins(10),
            retest: None,
            check_interval: secs(10),
            patient: false,
            judges_site: true,
            reads_version: false,
            half_delay_is_set: false,
            joins: Joins::First(3),
            members: false,
            hosts: Vec::new(),
            listed: None,
            forget_after: hours(72),
            has_nodes: false,
            dropped: Vec::new(),
            setup: None,
            unserved: Vec::new(),
            dns_name: "www",
            quorum: true,
            on_no_quorum: OnNoQuorum::Freeze,
            minority_never_acts: false,
            witnesses: 0,
            witness_min: 1,
            max_remove: None,
            key: None,
        }
    }
}

/// Where the app with this index listens, on its own machine.
pub fn app_target(index: usize) -> SocketAddr {
    SocketAddr::new(Ipv4Addr::LOCALHOST.into(), app_port(index))
}

/// The port of the app with this index.
fn app_port(index: usize) -> u16 {
    APP_PORT + index as u16
}

/// The first gossip address of the node with this index.
pub fn first_address(index: usize) -> SocketAddr {
    SocketAddr::new(Ipv4Addr::new(10, 0, (index / 200) as u8, (index % 200) as u8 + 1).into(), 7_946)
}

/// The inverse of [`first_address`].
pub fn place(addr: SocketAddr) -> usize {
    match addr.ip() {
        IpAddr::V4(ip) => usize::from(ip.octets()[2]) * 200 + usize::from(ip.octets()[3]).wrapping_sub(1),
        IpAddr::V6(_) => usize::MAX,
    }
}

/// The dynamic DNS name of the node with this index.
pub fn host_of(index: usize) -> String {
    format!("home{}.example.net", index + 1)
}

/// The IPv6 address of a node in a dual-stack cluster.
pub fn second_address(index: usize) -> IpAddr {
    Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, index as u16 + 1).into()
}

pub fn witness_address(index: usize) -> SocketAddr {
    SocketAddr::new(Ipv4Addr::new(192, 0, 2, index as u8 + 1).into(), WITNESS_PORT)
}

/// Which witness answers there.
pub fn witness_at(addr: SocketAddr) -> Option<usize> {
    (0..16).find(|&index| witness_address(index) == addr)
}

impl Settings {
    /// Sets `web` and further apps. Their names are so long that six need long tags.
    pub fn set_sites(&mut self, count: usize) {
        let further = (1..count).map(|number| format!("www-site-{number:02}-of-a-customer"));
        self.apps = std::iter::once("web".into()).chain(further).collect();
        self.has_handler_for_each = true;
    }

    /// The name of the handler that publishes `app`.
    pub fn handler_of(&self, app: &str) -> String {
        if self.has_handler_for_each && app != "web" { format!("dns-{app}") } else { "dns".into() }
    }

    pub fn public_port(&self, app: usize) -> u16 {
        app_port(if self.has_one_port { 0 } else { app })
    }

    fn further_apps(&self, node: usize) -> impl Iterator<Item = AppConfig> {
        let count = if node >= self.long_tags_from { 13 } else { 0 };
        (0..count).map(|number| {
            let mut app = self.app(0);
            let name = format!("an-app-of-the-new-nodes-only-{number:03}").into();
            app.check = check::Config { name, checks: Vec::new(), always_up: true, ..app.check };
            app.policy = AppPolicy { verify: None, outside: None, publish_limit: None, ..app.policy };
            app
        })
    }

    /// The addresses in the `join` of the node with this index.
    pub fn join_of(&self, index: usize, advertise: SocketAddr, nodes: usize) -> Vec<SocketAddr> {
        let named: Vec<usize> = match self.joins {
            Joins::First(count) => (0..count.min(nodes)).collect(),
            Joins::All => return (0..nodes).map(first_address).collect(),
            Joins::Chain => index.checked_sub(1).into_iter().collect(),
        };
        named.into_iter().map(first_address).filter(|&addr| addr != advertise).collect()
    }

    fn listed_among<'a>(&self, names: &'a [String]) -> &'a [String] {
        &names[..self.listed.unwrap_or(names.len())]
    }

    /// The entry of `join` for the node whose first address is `addr`, on the node with the index `reader`.
    fn target(&self, addr: SocketAddr, reader: usize, advertise: SocketAddr) -> membership::Target {
        let index = place(addr);
        if !self.hosts.contains(&index) {
            membership::Target::Addr(addr)
        } else if index == reader {
            membership::Target::Addr(advertise)
        } else {
            membership::Target::Name { host: host_of(index).into(), port: addr.port() }
        }
    }

    /// Builds the configuration of the node with this index.
    pub fn config(
        &self,
        index: usize,
        names: &[String],
        advertise: SocketAddr,
        timing: &Timing,
    ) -> agent::Config {
        let listed = self.listed_among(names);
        let join = self.join_of(index, advertise, listed.len());
        let key = |bytes: [u8; 16]| Key::new(&bytes).expect("16 bytes are a key");
        let members = if self.members { listed } else { &[] };
        agent::Config {
            membership: membership::Config {
                node: names[index].as_str().into(),
                cluster: "default".into(),
                advertise,
                label: Box::default(),
                keys: KeyRing { keys: self.key.map(key).into_iter().collect() },
                delegate_versions: [2, 5, 5],
                timing: timing.clone(),
                join: join.into_iter().map(|addr| self.target(addr, index, advertise)).collect(),
                members: members.iter().map(|name| name.as_str().into()).collect(),
                allow: Vec::new(),
                forget_after: self.forget_after,
            },
            apps: self.apps_in_file().into_iter().chain(self.further_apps(index)).collect(),
            handlers: self.handlers_in_file(),
            safety: self.safety(),
            publish: match self.dual_stack {
                _ if self.ipv6_only == Some(index) => vec![second_address(index)],
                true => vec![advertise.ip(), second_address(index)],
                false => Vec::new(),
            },
            tags: Vec::new(),
            keys_file: None,
            status_page: None,
            changing_address: None,
            setup: self.setup,
        }
    }

    fn apps_in_file(&self) -> Vec<AppConfig> {
        let mut apps = Vec::new();
        for (index, name) in self.apps.iter().enumerate().filter(|(_, name)| !self.dropped.contains(name)) {
            let mut app = self.app(index);
            if self.unserved.contains(name) {
                app.check = app.check.unserved();
            }
            apps.push(app);
        }
        apps
    }

    fn handlers_in_file(&self) -> Vec<delivery::Config> {
        let mut handlers = self.all_handlers();
        handlers.retain(|handler| self.dropped.iter().all(|app| *handler.name != self.handler_of(app)));
        handlers
    }

    fn safety(&self) -> safety::Config {
        let defaults = parse(r#"{ "insecure": true }"#).safety;
        safety::Config {
            quorum: self.quorum,
            on_no_quorum: self.on_no_quorum,
            minority_repairs: self.minority_repairs(),
            witness: (0..self.witnesses).map(|index| Target::Tcp(witness_address(index))).collect(),
            witness_min: self.witness_min,
            max_remove: self.max_remove,
            retired: Vec::new(),
            without: Vec::new(),
            has_nodes: self.has_nodes,
            is_pool: self.listed.is_some(),
            pair_deadtime: !self.half_delay_is_set,
            deadtime: defaults.deadtime.filter(|_| !self.patient),
            ..defaults
        }
    }

    pub fn all_handlers(&self) -> Vec<delivery::Config> {
        let dns = (self.handler && !self.apps.is_empty()).then(|| self.handler());
        let dns = match dns {
            Some(mut dns) if self.has_handler_for_each => {
                let apps = std::mem::take(&mut dns.apps).into_iter();
                apps.map(|app| delivery::Config {
                    name: self.handler_of(&app).into(),
                    apps: vec![app],
                    ..dns.clone()
                })
                .collect()
            }
            dns => Vec::from_iter(dns),
        };
        dns.into_iter().chain(self.handlers.iter().cloned()).collect()
    }

    fn app(&self, index: usize) -> AppConfig {
        let program = || ExecTarget {
            argv: vec!["/usr/local/lib/picored/check".into(), index.to_string().into()],
            warn_ok: false,
        };
        let tls = |is_probe| {
            (self.protocol == Protocol::Https).then(|| Box::new(Tls { is_probe, ..Tls::default() }))
        };
        let request = HttpTarget {
            tls: tls(false),
            is_localhost: self.protocol == Protocol::Https,
            ..HttpTarget::new(app_target(index), SITE, "/")
        };
        let verify = match self.protocol {
            Protocol::Tcp => Verify::Tcp { port: self.public_port(index) },
            Protocol::Http | Protocol::Https => Verify::Http {
                port: self.public_port(index),
                host: Some(SITE.into()),
                path: "/".into(),
                status: Vec::new(),
                body: Body::Any,
                extras: Default::default(),
                tls: tls(true),
            },
        };
        let check = CheckConfig {
            target: match self.exec {
                true => Target::Exec(Box::new(program())),
                false => Target::Http(request.into()),
            },
            interval: self.check_interval,
            fastinter: if self.patient { self.check_interval } else { self.check_interval.min(secs(3)) },
            listener: (!self.patient).then(|| app_target(index)),
            timeout: secs(5),
            rise: 2,
            fall: 3,
            confirms_fall: true,
        };
        AppConfig {
            check: check::Config {
                name: self.apps[index].as_str().into(),
                checks: vec![check],
                always_up: false,
                grace: secs(30),
                hold_up: secs(15),
                removes_flaky: self.judges_site,
                keeps_overloaded: self.judges_site,
                version: self.reads_version.then(crate::stories::copies::version_file),
                names: check::names::Config { published: vec![SITE.into()], untested: Vec::new() },
            },
            policy: AppPolicy {
                min_up: self.min_up,
                all_down: self.all_down.clone(),
                verify: self.verify.then_some(verify.into()),
                hold_up: secs(15),
                outside: self.outside.filter(|_| self.verify),
                publish_limit: self.backup.clone().map(Box::new),
            },
            publish: Vec::new(),
        }
    }

    /// One `sync` handler named `dns` for all apps.
    pub fn handler(&self) -> delivery::Config {
        let mut apps: Vec<Box<str>> = self.apps.iter().map(|app| app.as_str().into()).collect();
        apps.sort_unstable();
        delivery::Config {
            name: "dns".into(),
            run: ["/etc/picored/handlers/nsupdate".into()].into(),
            mode: Mode::Sync,
            apps,
            place: Place::One,
            events: Vec::new(),
            member_events: Vec::new(),
            timeout: secs(30),
            debounce: secs(3),
            remind: None,
            group: None,
            retest: self.retest,
            after: Duration::ZERO,
            removal_debounce: secs(if self.patient { 3 } else { 0 }),
            min_interval: secs(5),
            spacing: self.spacing,
            parallel: self.parallel,
            resync: self.resync,
            later_half_resync: self.resync * 3 / 2,
            env: vec![("DNS_NAME".into(), self.dns_name.into())],
            own_env: Vec::new(),
            secrets: Vec::new(),
            env_file: None,
            user: None,
        }
    }

    /// Returns how many healthy instances `min_up` requires, out of `known` that are not in maintenance.
    pub fn needed(&self, known: usize) -> usize {
        match self.min_up {
            MinUp::Count(count) => count as usize,
            MinUp::Percent(percent) => (known * usize::from(percent)).div_ceil(100).max(1),
        }
    }

    pub fn read_only_standbys(&self) -> Option<&PublishLimit> {
        self.backup.as_ref().filter(|backup| backup.standby == Standby::ReadOnly)
    }

    pub fn may_be_empty(&self) -> bool {
        self.all_down == AllDown::Empty
    }

    /// Whether `all_down` removes the healthy servers too, if they are too few.
    pub fn gives_up_below_min_up(&self) -> bool {
        matches!(self.all_down, AllDown::Empty | AllDown::Fallback(_))
    }

    /// Whether one server is enough, and the least bad ones are published while none is up.
    pub fn keeps_the_best(&self) -> bool {
        self.all_down == AllDown::Best && self.min_up == MinUp::Count(1)
    }

    pub fn withdraws_self(&self) -> bool {
        self.on_no_quorum == OnNoQuorum::WithdrawSelf
    }

    /// Whether `minority_delay` is `auto`.
    pub fn minority_repairs(&self) -> bool {
        !self.minority_never_acts && !self.withdraws_self()
    }

    /// The fallback addresses of `all_down`, if any.
    pub fn fallback(&self) -> &[IpAddr] {
        match &self.all_down {
            AllDown::Fallback(list) => list,
            _ => &[],
        }
    }
}

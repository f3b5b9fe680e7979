//! Builds a handler's run without a daemon, as `doctor` needs it.
//!
//! A run's input describes the cluster. With no daemon to ask, a cluster is made up from a set of addresses: each of
//! their servers is a member, and has the app up.

use super::TestRequest;
use crate::delivery::Delivery;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::records::record::Record;
use crate::delivery::runs::run::{Run, RunInput, nodes};
use crate::membership::Member;
use crate::safety::ranking::Instance;
use crate::safety::{Address, Decision};
use crate::tags::Name;
use crate::time::Instant;
use crate::{tags, view};

/// The dry run of `doctor`, as if the servers of `set` were the cluster, and all were up. `app` is empty for an `event`
/// handler. With `sends`, that handler really delivers a test message.
pub fn without_daemon(
    config: &Config,
    node: &str,
    cluster: &str,
    app: &str,
    set: &[Address],
    sends: bool,
) -> Run {
    in_world_of(node, cluster, app, set, &|now, world| {
        let app = if app.is_empty() { None } else { Some(app) };
        let test = TestRequest { handler: &config.name, event: None, app, node: None, sends };
        // The 0 seeds the random numbers, which a test run does not use.
        let delivery = Delivery::new(node.into(), core::slice::from_ref(config), 0, now);
        delivery.test_run(now, world, test).expect("the handler and its app exist")
    })
}

/// A real run of a `sync` handler, which publishes `set`. The cluster is made up as in [`without_daemon`].
pub fn real_without_daemon(config: &Config, node: &str, cluster: &str, app: &str, set: &[Address]) -> Run {
    in_world_of(node, cluster, app, set, &|now, world| {
        // An empty record says that nothing is known to be published, so every address counts as added.
        let record = Record::default();
        let change = record.change_to(set);
        let input = RunInput::new(config, now, world, world.app(app), "manual");
        RunInput { publish: set, change: Some((&record, &change)), ..input }.run()
    })
}

/// Makes up a cluster that has the servers of `set` and wants to publish that set, and calls `build` with it.
fn in_world_of(
    node: &str,
    cluster: &str,
    app: &str,
    set: &[Address],
    build: &dyn Fn(Instant, &World<'_>) -> Run,
) -> Run {
    let now = Instant::ZERO;
    let members: Vec<Member> = nodes(set).iter().map(|name| healthy_member(name, app, set, now)).collect();
    let overall = Decision { desired: Some(set.into()), ..Decision::default() };
    let instances = Instance::all(app, members.iter());
    let apps = [AppDecision { name: app.into(), instances, overall, ..AppDecision::default() }];
    let world = World {
        node,
        cluster,
        unix_now: 0,
        members: &Vec::from_iter(&members),
        apps: &apps,
        may_act: Ok(()),
        acts_since: None,
        repairs_from: None,
        minority_repairs: false,
        is_half: false,
        is_later_half: false,
        peers_withdraw: false,
        is_past_settle: true,
        never_seen: None,
        witness: "",
    };
    build(now, &world)
}

/// Makes up a member that announces `app` as up, with its addresses from `set`.
fn healthy_member(name: &str, app: &str, set: &[Address], now: Instant) -> Member {
    let addrs: Vec<_> =
        set.iter().filter(|address| *address.node == *name).map(|address| address.addr).collect();
    let publish = Name::Publish.with(&view::publish_tag(&addrs, &[]).unwrap_or_default());
    // The member's gossip address is not used, so its port is 0.
    let mut member = Member::new(name, (addrs[0], 0).into(), now);
    member.meta = tags::encode(&[Name::App(app).with("up"), publish]).into();
    member
}

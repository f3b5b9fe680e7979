//! Invariants of the protocol and of the agent's resources, which hold under all faults. Most are checked at every drain, packet and run. Those that query the nodes
//! are checked every few seconds ([`World::inspect_every`]).

use std::net::SocketAddr;

use picored::limits::{META_MAX, PACKET_OUT_MAX};
use picored::wire::packet::{Envelope, open};
use picored::wire::{Error, Message};

use crate::engine::node::Minute;
use crate::engine::observe::Seen;
use crate::engine::told::Told;
use crate::engine::world::World;
use crate::secs;

/// More wake-ups than this at one instant mean a busy loop.
const WAKES_MAX: u32 = 64;
/// Packets and actions of one drain; a join of a large cluster makes a few hundred.
const DRAIN_MAX: u32 = 10_000;

/// In a minute a node has some 60 s / 400 ms gossip rounds, 20 probes with their deadlines, and checks.
const WAKES_A_MINUTE: u32 = 1_500;
/// Allows one write every 5 s. Writes for runs and commands are counted separately.
const PERSISTS_A_MINUTE: u32 = 14;
const MINUTE: std::time::Duration = secs(60);
/// The size limit of a small cluster's state file, in bytes.
const STATE_MAX: usize = 64 << 10;

/// One in this many inspections also checks the control socket's replies.
const ANSWERS_EVERY: u64 = 16;
/// The usual time between inspections. Large and long simulations take a longer one.
pub const INSPECT_EVERY: std::time::Duration = secs(10);

/// Type bytes of the packet wrappers; see src/wire/README.md.
const TYPE_COMPRESS: u8 = 9;
const TYPE_CRC: u8 = 12;

/// Fails if the node keeps waking up at the same instant.
pub fn count_wake(world: &mut World, index: usize) {
    let now = world.now;
    let (last, times) = world.nodes[index].woken;
    let times = if last == now { times + 1 } else { 1 };
    world.nodes[index].woken = (now, times);
    world.nodes[index].minute.wakes += 1;
    check_minute(world, index);
    assert!(times <= WAKES_MAX, "{}", world.blame(&format!("{} spins", world.nodes[index].name)));
}

/// The state file is written seldom and stays small.
pub fn check_state(world: &mut World, index: usize, text: &str) {
    let small = text.len() <= STATE_MAX + 256 * world.nodes.len();
    assert!(small, "{}", world.blame(&format!("{} bytes of state: {text}", text.len())));
    world.nodes[index].minute.persists += 1;
}

/// Compares the counters with their limits once a minute.
fn check_minute(world: &mut World, index: usize) {
    let (now, minute) = (world.now, world.nodes[index].minute);
    if now.since(minute.began) < MINUTE {
        return;
    }
    world.nodes[index].minute = Minute { began: now, ..Minute::default() };
    // The process may have been frozen for several minutes.
    let minutes = (now.since(minute.began).as_secs() / MINUTE.as_secs()) as u32 + 1;
    let name = &world.nodes[index].name;
    let wakes = minute.wakes <= WAKES_A_MINUTE * minutes;
    assert!(wakes, "{}", world.blame(&format!("{name} woke up {} times in a minute", minute.wakes)));
    let persists = minute.persists <= (PERSISTS_A_MINUTE + 2 * minute.reasons) * minutes;
    assert!(persists, "{}", world.blame(&format!("{name} wrote its state {} times", minute.persists)));
}

/// Fails if the agent produces actions without end.
pub fn check_drain(world: &World, index: usize, actions: u32) {
    assert!(actions <= DRAIN_MAX, "{}", world.blame(&format!("{} never drains", world.nodes[index].name)));
}

/// Checks a datagram's size and destination. The sender's metadata must fit the limit, and its incarnation must never
/// decrease.
pub fn check_packet(world: &mut World, index: usize, to: SocketAddr, bytes: &[u8]) {
    let name = &world.nodes[index].name;
    assert!(!bytes.is_empty(), "{}", world.blame(&format!("{name} sends an empty datagram")));
    let fits = bytes.len() <= PACKET_OUT_MAX;
    assert!(fits, "{}", world.blame(&format!("{name} sends {} bytes in a datagram", bytes.len())));
    assert!(to.port() != 0, "{}", world.blame(&format!("{name} sends to {to}")));
    let own = own_alive(world, index, bytes);
    let Some((incarnation, meta_len)) = own else { return };
    let node = &mut world.nodes[index];
    let (before, name) = (node.incarnation, node.name.clone());
    node.incarnation = before.max(incarnation);
    assert!(incarnation >= before, "{}", world.blame(&format!("{name} fell from {before} to {incarnation}")));
    assert!(meta_len <= META_MAX, "{}", world.blame(&format!("{name} has {meta_len} bytes of tags")));
}

/// Returns the incarnation and metadata length of the sender's own alive message.
///
/// Decoding every datagram would double the simulation time. Uncompressed ones are therefore first searched for a
/// field name that only alive messages have.
fn own_alive(world: &World, index: usize, bytes: &[u8]) -> Option<(u64, usize)> {
    let node = &world.nodes[index];
    if world.settings.key.is_some() {
        return None; // sealed; what is inside is looked at in the runs without a key
    }
    let compressed =
        bytes[0] == TYPE_COMPRESS || (bytes[0] == TYPE_CRC && bytes.get(5) == Some(&TYPE_COMPRESS));
    if !compressed && !bytes.windows(3).any(|window| window == b"Vsn") {
        return None;
    }
    let mut copy = bytes.to_vec();
    let (ip, port) = (node.advertised().ip(), node.advertised().port());
    let mut found = None;
    let mut broken: Option<Error> = None;
    let result = open(&Envelope::default(), &mut copy, &mut Vec::new(), &mut |message| match message {
        // The same name at another address is another node.
        Ok(Message::Alive(alive)) if alive.node == node.name && alive.port == port => {
            let own = match ip {
                std::net::IpAddr::V4(ip) => {
                    alive.addr == ip.octets() || alive.addr == ip.to_ipv6_mapped().octets()
                }
                std::net::IpAddr::V6(ip) => alive.addr == ip.octets(),
            };
            if own {
                found = Some((u64::from(alive.incarnation), alive.meta.len()));
            }
        }
        Ok(_) => {}
        Err(error) => broken = Some(error),
    });
    let broken = broken.or(result.err());
    assert!(broken.is_none(), "{}", world.blame(&format!("{} sends what is {broken:?}", node.name)));
    found
}

/// Checks a new run. A node runs each handler once at a time.
pub fn check_run(world: &World, index: usize, told: &Told) {
    let node = &world.nodes[index];
    let another =
        node.runs.values().any(|running| running.told.handler == told.handler && !running.told.is_dry);
    assert!(
        !another,
        "{}",
        world.blame(&format!("{} runs {} twice at once: {told:?}", node.name, told.handler))
    );
    let mut sorted = told.addrs.clone();
    sorted.sort_unstable();
    sorted.dedup();
    assert!(sorted.len() == told.addrs.len(), "{}", world.blame(&format!("doubled addresses: {told:?}")));
}

/// Checks each member table: it is bounded, has no duplicates and lists the node itself. Tags fit their limit, and
/// incarnations never decrease.
pub fn inspect(world: &mut World) {
    world.inspected += 1;
    for index in 0..world.nodes.len() {
        if !world.nodes[index].is_running() || world.nodes[index].frozen {
            continue;
        }
        // This costs more than all the other checks together.
        // A node that is stopping may exit instead of answering.
        let is_ending = world.nodes[index].agent.as_ref().is_some_and(|agent| agent.is_ending());
        if world.inspected.is_multiple_of(ANSWERS_EVERY) && !is_ending {
            world.check_answers(index);
        }
        let view = world.view(index);
        let name = world.nodes[index].name.clone();
        let mut names: Vec<&str> = view.iter().map(|seen| seen.name.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        assert!(
            names.len() == view.len(),
            "{}",
            world.blame(&format!("{name} lists a name twice: {view:?}"))
        );
        let known = names.iter().all(|seen| world.nodes.iter().any(|node| node.name == **seen));
        assert!(known, "{}", world.blame(&format!("{name} lists nodes that never were: {view:?}")));
        let itself = view.iter().find(|seen| seen.name == name);
        let Some(itself) = itself else { panic!("{}", world.blame(&format!("{name} does not list itself"))) };
        for seen in &view {
            let fits = seen.tags_len <= META_MAX;
            assert!(
                fits,
                "{}",
                world.blame(&format!("{name} knows {} bytes of tags: {seen:?}", seen.tags_len))
            );
            news_stay(world, index, seen);
        }
        // A node never shows itself as suspect or failed.
        let fine = ["alive", "left"].contains(&itself.state);
        assert!(fine, "{}", world.blame(&format!("{name} shows itself as {}", itself.state)));
    }
}

/// Checks that a member's incarnation never decreases, unless its address has changed.
fn news_stay(world: &mut World, index: usize, seen: &Seen) {
    let news = (seen.address, seen.incarnation);
    let Some((address, before)) = world.nodes[index].known.insert(seen.name.clone(), news) else { return };
    let falls = address == seen.address && seen.incarnation < before;
    let name = &world.nodes[index].name;
    assert!(!falls, "{}", world.blame(&format!("{name} forgot {before} of {seen:?}")));
}

//! Simulates a home line: its changing address, its dynamic DNS name, and the child that looks that name up.
//!
//! The server is behind NAT. After a change it sends from the new address, while it still advertises the old one.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use picored::control::children::upkeep::AddressQuestion;
use picored::safety::changing_address::{AddressMemory, SelfTest};
use picored::time::Instant;

use crate::engine::disk::Memory;
use crate::engine::event_loop::What;
use crate::engine::net::INTERNET;
use crate::engine::node::{Health, Node};
use crate::engine::settings::{Protocol, first_address, host_of};
use crate::engine::world::World;

/// The line of a server whose `publish` has a host name.
pub struct Line {
    /// The public address that the line has now.
    pub addr: IpAddr,
    /// The address that the server's picored takes for its own.
    pub used: IpAddr,
    /// The addresses that its picored has taken from DNS although the line had already lost them.
    pub mistaken: Vec<IpAddr>,
    /// A stranger has each former address. Its web port is open, with a certificate for another site.
    pub has_stranger: bool,
    /// The router lets the server reach its own public address.
    pub has_hairpin: bool,
    /// Gossip uses a fixed address in a VPN.
    pub has_vpn: bool,
    /// For this long after an update of the name, half of the answers still have the address before it.
    pub cache_time: Duration,
    /// When the name gets each address, in order.
    updates: Vec<(Instant, IpAddr)>,
    /// The file beside the state file.
    memory: Option<AddressMemory>,
}

impl Line {
    /// Whether the name has the line's address, and no cache has another.
    pub fn is_name_current(&self, now: Instant) -> bool {
        self.updates.last().is_some_and(|(at, _)| *at + self.cache_time <= now)
    }
}

impl World {
    /// Gives a server that has not started yet a host name instead of its address.
    pub fn give_host_name(&mut self, name: &str, has_vpn: bool) -> &mut Line {
        let index = self.index(name);
        let node = &mut self.nodes[index];
        let addr = if has_vpn { node.next_address() } else { first_address(index).ip() };
        if has_vpn {
            node.addresses.push(addr);
        } else {
            self.settings.hosts.push(index);
        }

        node.line.insert(Line {
            addr,
            used: addr,
            mistaken: Vec::new(),
            has_stranger: false,
            has_hairpin: false,
            has_vpn,
            cache_time: Duration::ZERO,
            updates: vec![(Instant::ZERO, addr)],
            memory: None,
        })
    }

    /// The line goes down for `outage`, and returns with a new address. The name follows `lag` later. Returns the old
    /// address.
    pub fn change_line(&mut self, name: &str, outage: Duration, lag: Duration) -> IpAddr {
        self.disturb();
        let (index, back_at) = (self.index(name), self.now + outage);
        self.net.set_offline(index, true);
        self.push(back_at, What::LineBack { node: index });

        let node = &mut self.nodes[index];
        let new = node.next_address();
        node.addresses.push(new);
        let line = node.line.as_mut().expect("it has a host name");
        let old = std::mem::replace(&mut line.addr, new);
        let last_update = line.updates.last().map(|(at, _)| *at).unwrap_or_default();
        line.updates.push((last_update.max(back_at + lag), new));
        node.follow_line();
        old
    }

    /// Whether a stranger answers at this address.
    pub fn is_strangers(&self, addr: IpAddr) -> bool {
        let has_lost_it = |node: &&Node| node.had(addr) && !node.publishes(addr);
        self.nodes.iter().filter(has_lost_it).flat_map(|node| &node.line).any(|line| line.has_stranger)
    }

    /// The answer that the server `asker` gets for the host name of the server `owner`.
    pub fn look_up_line(&mut self, asker: usize, owner: usize) -> Option<IpAddr> {
        let is_offline = self.net.is_cut(asker, INTERNET) || self.net.is_cut(INTERNET, asker);
        if is_offline { None } else { Some(self.answer_for_line(owner)) }
    }

    fn answer_for_line(&mut self, owner: usize) -> IpAddr {
        let line = self.nodes[owner].line.as_ref().expect("it has a host name");
        let done = &line.updates[..line.updates.partition_point(|(at, _)| *at <= self.now)];
        match done {
            [.., (_, cached), (at, _)] if self.now < *at + line.cache_time && self.rng.chance(0.5) => *cached,
            _ => done.last().expect("the name has an address from the start").1,
        }
    }

    /// Chooses the address for a starting process, as the driver does: the remembered one, or else that from DNS.
    pub fn load_address(&mut self, index: usize, memory: Memory) {
        let Some(line) = &mut self.nodes[index].line else { return };
        line.memory.take_if(|_| memory == Memory::Lost);
        let remembered = line.memory.as_ref().map(|memory| memory.addr);
        let addr = remembered.unwrap_or_else(|| self.answer_for_line(index));

        let node = &mut self.nodes[index];
        let line = node.line.as_mut().expect("it has a host name");
        if addr != line.used && addr != line.addr {
            line.mistaken.push(addr);
        }
        line.used = addr;
        node.follow_line();
    }

    /// Does what `tools/upkeep/locate.rs` does, and returns that child's output.
    pub fn locate(&mut self, index: usize, input: &str) -> Result<String, String> {
        let question = AddressQuestion::read(input).expect("the daemon has written it");
        let host = host_of(index);
        let found = self.look_up_line(index, index).ok_or(format!("DNS gives no address for {host}"));

        let node = &self.nodes[index];
        let stored = node.line.as_ref().and_then(|line| line.memory.as_ref());
        let mut memory = AddressMemory::at(&host, question.current, stored);
        let (now, self_test) = (node.date(self.now).as_secs(), |addr| self.self_test(node, addr));
        let result = found.and_then(|found| memory.follow(found, question.peers, now, &self_test));

        self.nodes[index].line.as_mut().expect("it has a host name").memory = Some(memory);
        Ok(result?.map(|addr| addr.to_string()).unwrap_or_default())
    }

    fn self_test(&self, node: &Node, addr: IpAddr) -> SelfTest {
        if self.is_strangers(addr) {
            return SelfTest::Stranger;
        }
        if !node.publishes(addr) || node.lacks_hairpin() {
            return SelfTest::Silence;
        }
        match node.health[0] {
            Health::Up if !node.lacks_text => SelfTest::Site,
            Health::Down => SelfTest::Silence,
            _ if self.settings.protocol == Protocol::Https => SelfTest::Site,
            Health::Up | Health::Wrong | Health::Hang => SelfTest::Stranger,
        }
    }
}

impl Node {
    /// The address at which visitors reach it.
    pub fn public_ip(&self) -> IpAddr {
        self.line.as_ref().map_or(self.addr.ip(), |line| line.addr)
    }

    /// The address that its picored wants published.
    pub fn announced_ip(&self) -> IpAddr {
        self.line.as_ref().map_or(self.advertised().ip(), |line| line.used)
    }

    /// Whether its picored has yet to follow a change of the line.
    pub fn is_behind_its_line(&self) -> bool {
        self.line.as_ref().is_some_and(|line| line.used != line.addr)
    }

    pub fn lacks_hairpin(&self) -> bool {
        self.line.as_ref().is_some_and(|line| !line.has_hairpin)
    }

    /// An address that nobody has had.
    fn next_address(&self) -> IpAddr {
        Ipv4Addr::new(10, 1, self.index as u8, self.addresses.len() as u8).into()
    }

    /// Brings the addresses for gossip into line with the public ones.
    fn follow_line(&mut self) {
        let Some(line) = self.line.as_ref().filter(|line| !line.has_vpn) else { return };
        self.addr.set_ip(line.addr);
        self.stale_addr = (line.used != line.addr).then(|| SocketAddr::new(line.used, self.addr.port()));
    }
}

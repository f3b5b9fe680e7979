//! Decides whether a server has moved to the address that DNS gives for its host name.
//!
//! DNS may give an outdated address, which a stranger has by now. Normally the peers test a new address before it is
//! published, so a wrong move only costs time. Without peers, this file's rules are the only protection.

use core::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::encoding::names::names;
use crate::view::is_private;

/// How many former addresses are remembered.
const FORMER_MAX: usize = 32;
/// For how many seconds resolvers may still have a former address in their caches.
const CACHED_SECS: u64 = 600;
/// The same time if the current address is lost, so that a wrong move costs only a restart.
const CACHED_SECS_IF_LOST: u64 = 120;
/// If the server leaves an address within this many seconds of taking it, DNS is giving two answers by turns. That lasts
/// for the name's TTL, which is usually a minute.
const BRIEF_SECS: u64 = 90;

/// The addresses that a server has and has had. A file beside the state file keeps them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AddressMemory {
    /// The host name in the configuration. The file is ignored once that has another.
    pub host: String,
    pub addr: IpAddr,
    /// When the server moved there, in Unix time. It is 0 before the first move.
    since: u64,
    /// The addresses that the server has had before, oldest first.
    former: Vec<FormerAddress>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct FormerAddress {
    addr: IpAddr,
    /// When the server left it, in Unix time.
    left_at: u64,
    /// It was left within [`BRIEF_SECS`], or for such an address, so it may have been the right one.
    was_brief: bool,
}

names! {
    /// What the other servers can tell about this server's address.
    pub enum PeerView {
        /// No other server runs, so nobody could test a new address before it is published.
        Alone = "alone",
        /// No other server runs, and none has tested the current address.
        Untested = "untested",
        /// Another server runs.
        Watched = "watched",
        /// Another server runs, and has found that the current address no longer leads here.
        Lost = "lost",
    }
}

/// What this server gets when it requests its site at a public address.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SelfTest {
    /// The site answers, or at least shows its certificate.
    Site,
    /// The port is open, but the answer is not the site's.
    Stranger,
    /// Nothing answers. That proves nothing, because many routers forward a port only from outside.
    Silence,
}

impl AddressMemory {
    /// The memory of a server that uses `addr` now. The former addresses are those of `stored`.
    pub fn at(host: &str, addr: IpAddr, stored: Option<&Self>) -> Self {
        let (since, former) = stored.map(|memory| (memory.since, memory.former.clone())).unwrap_or_default();
        Self { host: host.into(), addr, since, former }
    }

    /// Takes `found`, the answer from DNS. If the server has moved there, this records the move and returns the address.
    /// The error says why the answer is refused. `now` is the Unix time.
    pub fn follow(
        &mut self,
        found: IpAddr,
        peers: PeerView,
        now: u64,
        self_test: &dyn Fn(IpAddr) -> SelfTest,
    ) -> Result<Option<IpAddr>, String> {
        if !self.has_moved(found, peers, now, self_test)? {
            return Ok(None);
        }
        self.record_move(found, now);
        Ok(Some(found))
    }

    fn has_moved(
        &self,
        found: IpAddr,
        peers: PeerView,
        now: u64,
        self_test: &dyn Fn(IpAddr) -> SelfTest,
    ) -> Result<bool, String> {
        let Self { host, addr, former, .. } = self;
        let not_the_site =
            || format!("{host} has the address {found}, but something else than the site answers there");
        if found == *addr {
            // The server may have moved here while it still had peers, and so without a test of its own.
            let is_strangers = peers == PeerView::Untested && self_test(found) == SelfTest::Stranger;
            return if is_strangers { Err(not_the_site()) } else { Ok(false) };
        }
        if is_private(found) && !is_private(*addr) {
            return Err(format!(
                "{host} has the private address {found} here, so this server stays at {addr}"
            ));
        }

        let earlier = former.iter().find(|former| former.addr == found);
        if matches!(peers, PeerView::Watched | PeerView::Lost) {
            // A provider may assign a former address again. But soon after a move, the answer has come from a cache.
            let cached_secs = if peers == PeerView::Lost { CACHED_SECS_IF_LOST } else { CACHED_SECS };
            return Ok(earlier
                .is_none_or(|earlier| earlier.was_brief || now.abs_diff(earlier.left_at) >= cached_secs));
        }

        match self_test(found) {
            SelfTest::Site => Ok(true),
            SelfTest::Stranger => Err(not_the_site()),
            SelfTest::Silence if self_test(*addr) == SelfTest::Site => Ok(false),
            SelfTest::Silence if earlier.is_none_or(|earlier| earlier.was_brief) => Ok(true),
            SelfTest::Silence => Err(format!(
                "{host} has {found} again, which may be an outdated answer, and no other server can test it; \
                 if it is right, delete /var/lib/picored/state.json.address and run `picored restart`"
            )),
        }
    }

    fn record_move(&mut self, new: IpAddr, now: u64) {
        let is_by_turns = self.former.iter().any(|former| former.addr == new && former.was_brief);
        let was_brief = is_by_turns || now.abs_diff(self.since) < BRIEF_SECS;
        self.former.retain(|former| former.addr != new);
        self.former.push(FormerAddress { addr: self.addr, left_at: now, was_brief });
        if self.former.len() > FORMER_MAX {
            self.former.remove(0);
        }
        self.addr = new;
        self.since = now;
    }
}

#[cfg(test)]
mod tests {
    use super::PeerView::{Alone, Lost, Untested, Watched};
    use super::SelfTest::{Silence, Site, Stranger};
    use super::*;

    const OLD: &str = "198.51.100.1";
    const CURRENT: &str = "198.51.100.2";
    const NEW: &str = "198.51.100.3";

    /// The decision `secs` after a move from `OLD` to `CURRENT`. `tests` are the results at `found` and at `CURRENT`.
    fn decide(found: &str, peers: PeerView, secs: u64, tests: [SelfTest; 2]) -> Result<bool, String> {
        let mut memory = AddressMemory::at("home.example.net", OLD.parse().unwrap(), None);
        memory.record_move(CURRENT.parse().unwrap(), 1_000);
        let self_test = |addr| tests[usize::from(addr == memory.addr)];
        memory.has_moved(found.parse().unwrap(), peers, 1_000 + secs, &self_test)
    }

    #[test]
    fn with_peers_it_tries_any_address_that_is_not_from_a_cache() {
        for (found, secs, moves) in [(CURRENT, 0, false), (NEW, 0, true), (OLD, 599, false), (OLD, 600, true)]
        {
            assert_eq!(decide(found, Watched, secs, [Silence; 2]), Ok(moves), "{found} after {secs} s");
        }
    }

    #[test]
    fn it_returns_sooner_from_a_lost_address() {
        assert_eq!(decide(OLD, Lost, 119, [Silence; 2]), Ok(false));
        assert_eq!(decide(OLD, Lost, 120, [Silence; 2]), Ok(true));
    }

    #[test]
    fn alone_it_returns_to_a_former_address_only_if_the_site_answers_there() {
        assert!(decide(OLD, Alone, 86_400, [Silence; 2]).is_err());
        assert_eq!(decide(OLD, Alone, 86_400, [Silence, Site]), Ok(false));
        assert_eq!(decide(OLD, Alone, 0, [Site, Silence]), Ok(true));
    }

    #[test]
    fn alone_it_returns_to_an_address_that_an_outdated_answer_has_just_replaced() {
        let [first, outdated, right] = [OLD, CURRENT, NEW].map(|addr| addr.parse().expect("an address"));
        let mut memory = AddressMemory::at("home.example.net", first, None);
        for (found, now) in [(right, 1_000), (outdated, 1_060), (right, 1_075)] {
            assert_eq!(memory.follow(found, Alone, now, &|_| Silence), Ok(Some(found)));
        }
    }

    #[test]
    fn alone_it_takes_a_new_address_unless_a_test_speaks_against_it() {
        assert_eq!(decide(NEW, Alone, 0, [Silence, Stranger]), Ok(true));
        assert_eq!(decide(NEW, Alone, 0, [Silence, Site]), Ok(false));
        assert!(decide(NEW, Alone, 0, [Stranger, Silence]).is_err());
    }

    #[test]
    fn alone_it_tests_a_current_address_that_no_peer_has_tested() {
        assert!(decide(CURRENT, Untested, 0, [Site, Stranger]).is_err());
        assert_eq!(decide(CURRENT, Untested, 0, [Stranger, Silence]), Ok(false));
        assert_eq!(decide(CURRENT, Alone, 0, [Stranger; 2]), Ok(false));
    }

    #[test]
    fn the_routers_own_answer_for_its_network_is_refused() {
        assert!(decide("192.168.1.20", Watched, 0, [Site; 2]).is_err());
    }
}

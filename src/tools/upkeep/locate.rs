//! Looks up this server's host name, and decides whether the server has moved to the address that DNS gives.
//!
//! DNS may give an outdated address, which a stranger has by now. Normally the peers test a new address before it is
//! published, so a wrong move only costs time. Without peers, this file's rules are the only protection.

use core::net::IpAddr;
use core::time::Duration;
use std::fs;
use std::path::Path;

use crate::config::Config;
use crate::control::children::upkeep::AddressQuestion;
use crate::driver::blocking;
use crate::driver::disk::files::{self, AddressMemory, FormerAddress, look_up_host};
use crate::driver::os::clock;
use crate::encoding::json;
use crate::tools::host::file::{Access, Replacement};
use crate::view::is_private;

/// How many former addresses are remembered.
const FORMER_MAX: usize = 32;
/// For how many seconds resolvers may still have a former address in their caches.
const CACHED_SECS: u64 = 600;
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// What this server gets when it requests its site at a public address.
#[derive(Clone, Copy, Debug, PartialEq)]
enum SelfTest {
    /// The site answers.
    Site,
    /// The port is open, but the answer is not the site's.
    Stranger,
    /// Nothing answers. That proves nothing, because many routers forward a port only from outside.
    Silence,
}

/// Returns the server's new address, or `None` if it stays at its current one. The error says why the look-up has failed,
/// or why its result is refused.
pub fn run(path: &Path, question: AddressQuestion) -> Result<Option<IpAddr>, String> {
    // The daemon could not restart with an invalid file.
    let config =
        files::load(path).map_err(|error| format!("cannot follow the address: {}", error.text("")))?;
    let Some(host) = config.host.as_deref() else { return Ok(None) };

    let stored = AddressMemory::read(&config.state, host);
    let former = stored.as_ref().map(|memory| memory.former.clone()).unwrap_or_default();
    let mut memory = AddressMemory { host: host.into(), addr: question.current, former };
    let now = clock::unix_now().as_secs();

    let result = look_up_host(host).and_then(|found| {
        let has_moved = has_moved(&memory, found, question.has_peers, now, &|addr| self_test(&config, addr))?;
        Ok(has_moved.then_some(found))
    });
    if let Ok(Some(new)) = result {
        record_move(&mut memory, new, now);
    }
    if stored.as_ref() != Some(&memory) {
        store(&config, &memory)?;
    }
    result
}

/// Whether the server has moved to `found`. `now` is the Unix time.
fn has_moved(
    memory: &AddressMemory,
    found: IpAddr,
    has_peers: bool,
    now: u64,
    self_test: &dyn Fn(IpAddr) -> SelfTest,
) -> Result<bool, String> {
    let AddressMemory { host, addr, former } = memory;
    if found == *addr {
        return Ok(false);
    }
    if is_private(found) && !is_private(*addr) {
        return Err(format!("{host} has the private address {found} here, so this server stays at {addr}"));
    }

    let left_at = former.iter().find(|former| former.addr == found).map(|former| former.left_at);
    if has_peers {
        // A provider may assign a former address again. But soon after a move, the answer has come from a cache.
        return Ok(left_at.is_none_or(|at| now.abs_diff(at) >= CACHED_SECS));
    }

    match self_test(found) {
        SelfTest::Site => Ok(true),
        SelfTest::Stranger => {
            Err(format!("{host} has the address {found}, but something else than the site answers there"))
        }
        SelfTest::Silence => Ok(left_at.is_none() && self_test(*addr) != SelfTest::Site),
    }
}

/// Sends `addr` the request with which the other servers would verify this one.
fn self_test(config: &Config, addr: IpAddr) -> SelfTest {
    let served = config.agent.apps.iter().filter(|app| app.check.is_served());
    let mut result = SelfTest::Silence;
    for verify in served.filter_map(|app| app.policy.verify.as_deref()) {
        let port = verify.port_at(addr);
        if !blocking::attempt(&port, PROBE_TIMEOUT).passed() {
            break;
        }
        // If `verify` tests only the port, it cannot tell the site from a stranger.
        let request = verify.target(addr);
        if request != port {
            if blocking::attempt(&request, PROBE_TIMEOUT).passed() {
                return SelfTest::Site;
            }
            result = SelfTest::Stranger;
        }
    }
    result
}

fn record_move(memory: &mut AddressMemory, new: IpAddr, now: u64) {
    memory.former.retain(|former| former.addr != new);
    memory.former.push(FormerAddress { addr: memory.addr, left_at: now });
    if memory.former.len() > FORMER_MAX {
        memory.former.remove(0);
    }
    memory.addr = new;
}

/// Writes the file. If the disk is full, the file is deleted instead, so that the next start asks DNS.
fn store(config: &Config, memory: &AddressMemory) -> Result<(), String> {
    let path = AddressMemory::path(&config.state);
    let Err(error) = Replacement::of(&path, Access::Private).write(json::text(memory).as_bytes()) else {
        return Ok(());
    };
    let _ = fs::remove_file(&path);
    if path.exists() {
        Err(format!("cannot write {}: {}", path.display(), files::reason(&error)))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::SelfTest::{Silence, Site, Stranger};
    use super::*;

    const OLD: &str = "198.51.100.1";
    const CURRENT: &str = "198.51.100.2";
    const NEW: &str = "198.51.100.3";

    /// The decision `secs` after a move from `OLD` to `CURRENT`. `tests` are the results at `found` and at `CURRENT`.
    fn decide(found: &str, has_peers: bool, secs: u64, tests: [SelfTest; 2]) -> Result<bool, String> {
        let mut memory =
            AddressMemory { host: "home.example.net".into(), addr: OLD.parse().unwrap(), former: vec![] };
        record_move(&mut memory, CURRENT.parse().unwrap(), 1_000);
        let self_test = |addr| tests[usize::from(addr == memory.addr)];
        has_moved(&memory, found.parse().unwrap(), has_peers, 1_000 + secs, &self_test)
    }

    #[test]
    fn with_peers_it_tries_any_address_that_is_not_from_a_cache() {
        for (found, secs, moves) in [(CURRENT, 0, false), (NEW, 0, true), (OLD, 599, false), (OLD, 600, true)]
        {
            assert_eq!(decide(found, true, secs, [Silence; 2]), Ok(moves), "{found} after {secs} s");
        }
    }

    #[test]
    fn alone_it_returns_to_a_former_address_only_if_the_site_answers_there() {
        assert_eq!(decide(OLD, false, 86_400, [Silence; 2]), Ok(false));
        assert_eq!(decide(OLD, false, 0, [Site, Silence]), Ok(true));
    }

    #[test]
    fn alone_it_takes_a_new_address_unless_a_test_speaks_against_it() {
        assert_eq!(decide(NEW, false, 0, [Silence, Stranger]), Ok(true));
        assert_eq!(decide(NEW, false, 0, [Silence, Site]), Ok(false));
        assert!(decide(NEW, false, 0, [Stranger, Silence]).is_err());
    }

    #[test]
    fn the_routers_own_answer_for_its_network_is_refused() {
        assert!(decide("192.168.1.20", true, 0, [Site; 2]).is_err());
    }
}

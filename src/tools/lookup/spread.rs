//! Judges from the name servers' answers whether the removal of an address has reached them all. It does no I/O.
//!
//! A name server has *confirmed* once enough answers in a row lack the address. One that still has the address is waited
//! for. An unresponsive one is given up after a while, but only if another has confirmed. A *drain* is this whole wait, before a
//! server's maintenance. A *host* is a name server's name, and each of its addresses is followed separately.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use super::answer::NameServer;

/// How many answers in a row must lack the removed address. One is not enough, because several machines may answer at a name
/// server's address, and not all of them may have the change yet.
const CONFIRMATIONS: u32 = 2;
/// How long to wait for a name server that has never answered, not even before the drain.
const DEAD_AFTER: Duration = Duration::from_secs(20);
/// How long to wait for a name server that has answered before. It may only be restarting, and come back with the old
/// records.
const LOST_AFTER: Duration = Duration::from_mins(2);

/// How far a removal has spread among the name servers of one name.
pub struct Spread {
    servers: Vec<ServerProgress>,
}

/// What a name server has just answered about the removed addresses.
#[derive(Clone, Copy)]
pub enum RemovalAnswer {
    /// The answer still has this removed address.
    Has(IpAddr),
    /// The answer has none of the removed addresses.
    Removed,
    /// No reply, an error, or an answer without authority.
    NoAnswer,
}

/// What is known about one address of a name server.
struct ServerProgress {
    server: NameServer,
    /// Whether it has ever answered, before the drain or during it.
    has_answered: bool,
    state: RemovalState,
}

/// What a name server's latest answers in a row add up to.
#[derive(Clone, Copy, PartialEq)]
enum RemovalState {
    /// Its last answer still had this removed address.
    Has(IpAddr),
    /// This many answers in a row have lacked the removed addresses. It is 0 before the first question.
    Removed { times: u32 },
    /// It has stopped answering. The times are those of the first and of the latest unanswered question.
    Unresponsive { since: Duration, latest: Duration },
}

impl Spread {
    /// Starts to follow these name servers. `answered` has the ones that answered before the removal.
    pub fn new(servers: Vec<NameServer>, answered: &[SocketAddr]) -> Self {
        let state = RemovalState::Removed { times: 0 };
        let begin = |server: NameServer| ServerProgress {
            has_answered: answered.contains(&server.addr),
            server,
            state,
        };
        Self { servers: servers.into_iter().map(begin).collect() }
    }

    /// Takes the answer of the name server at `addr`. `now` counts from any fixed moment.
    pub fn handle_answer(&mut self, now: Duration, addr: SocketAddr, answer: RemovalAnswer) {
        let Some(progress) = self.servers.iter_mut().find(|it| it.server.addr == addr) else { return };

        progress.has_answered |= !matches!(answer, RemovalAnswer::NoAnswer);
        progress.state = match (answer, progress.state) {
            (RemovalAnswer::Has(removed), _) => RemovalState::Has(removed),
            (RemovalAnswer::Removed, RemovalState::Removed { times }) => {
                RemovalState::Removed { times: times + 1 }
            }
            (RemovalAnswer::Removed, _) => RemovalState::Removed { times: 1 },
            (RemovalAnswer::NoAnswer, RemovalState::Unresponsive { since, .. }) => {
                RemovalState::Unresponsive { since, latest: now }
            }
            (RemovalAnswer::NoAnswer, _) => RemovalState::Unresponsive { since: now, latest: now },
        };
    }

    /// The name servers that have not confirmed the removal yet.
    pub fn unconfirmed(&self) -> Vec<NameServer> {
        self.servers.iter().filter(|it| !it.has_confirmed()).map(|it| it.server.clone()).collect()
    }

    /// A message about a name server that is still waited for, or `None` if the wait is over. `name` is the DNS name.
    pub fn obstacle(&self, name: &str) -> Option<String> {
        for ServerProgress { server, state, .. } in &self.servers {
            if let RemovalState::Has(addr) = state {
                return Some(format!("the name server {} still has {addr} for {name}", server.host));
            }
        }

        let awaited = self.servers.iter().find(|it| !it.has_confirmed() && !self.is_given_up(it))?;
        let host = &awaited.server.host;
        Some(match awaited.state {
            RemovalState::Unresponsive { .. } => format!("the name server {host} does not answer for {name}"),
            _ => format!("the name server {host} has yet to confirm the change"),
        })
    }

    /// The hosts that have confirmed at none of their addresses.
    pub fn unconfirmed_hosts(&self) -> impl Iterator<Item = &str> {
        self.servers.iter().map(|it| it.server.host.as_str()).filter(|host| !self.has_host_confirmed(host))
    }

    /// Whether the wait for an unresponsive name server is over. It never is before another server has confirmed the removal.
    fn is_given_up(&self, progress: &ServerProgress) -> bool {
        let RemovalState::Unresponsive { since, latest } = progress.state else { return false };
        if !self.servers.iter().any(ServerProgress::has_confirmed) {
            return false;
        }
        if progress.has_answered {
            return latest - since >= LOST_AFTER;
        }
        latest - since >= DEAD_AFTER || self.is_family_unreachable(&progress.server)
    }

    /// Whether no server of this address family has answered, while the same host has confirmed in the other family. A
    /// machine with only IPv4 or only IPv6 must not wait for the other family in every drain.
    fn is_family_unreachable(&self, server: &NameServer) -> bool {
        let mut same_family =
            self.servers.iter().filter(|it| it.server.addr.is_ipv4() == server.addr.is_ipv4());
        same_family.all(|it| !it.has_answered) && self.has_host_confirmed(&server.host)
    }

    fn has_host_confirmed(&self, host: &str) -> bool {
        self.servers.iter().any(|it| it.server.host == host && it.has_confirmed())
    }
}

impl ServerProgress {
    fn has_confirmed(&self) -> bool {
        matches!(self.state, RemovalState::Removed { times } if times >= CONFIRMATIONS)
    }
}

#[cfg(test)]
mod tests {
    use core::net::Ipv4Addr;

    use super::RemovalAnswer::{NoAnswer, Removed};
    use super::*;

    const HAS: RemovalAnswer = RemovalAnswer::Has(IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)));
    const V4: &str = "192.0.2.2:53";
    const V6: &str = "[2001:db8::2]:53";

    /// Asks ns1 and a second server once a second, for up to an hour. Returns the second at which the wait ends.
    fn end(host: &str, addr: &str, findings: impl Fn(u64) -> [RemovalAnswer; 2]) -> Option<u64> {
        let servers = [("ns1", "192.0.2.1:53"), (host, addr)]
            .map(|(host, addr)| NameServer { host: host.into(), addr: addr.parse().unwrap() });
        let mut spread = Spread::new(servers.to_vec(), &[servers[0].addr]);

        (0..3_600).find(|&second| {
            for (server, answer) in servers.iter().zip(findings(second)) {
                spread.handle_answer(Duration::from_secs(second), server.addr, answer);
            }
            spread.obstacle("a.test").is_none()
        })
    }

    #[test]
    fn the_wait_ends_when_the_last_server_has_confirmed_twice() {
        assert_eq!(end("ns2", V4, |second| [Removed, if second < 900 { HAS } else { Removed }]), Some(901));
        assert_eq!(end("ns2", V4, |second| [Removed, if second % 2 == 1 { HAS } else { Removed }]), None);
    }

    #[test]
    fn lost_packets_are_not_agreement() {
        assert_eq!(end("ns2", V4, |second| [Removed, if second % 100 == 10 { HAS } else { NoAnswer }]), None);
        assert_eq!(end("ns2", V4, |_| [NoAnswer, NoAnswer]), None);
    }

    #[test]
    fn a_dead_server_is_given_up_and_later_if_it_had_the_address() {
        assert_eq!(end("ns2", V4, |_| [Removed, NoAnswer]), Some(20));
        assert_eq!(end("ns2", V4, |second| [Removed, if second < 5 { HAS } else { NoAnswer }]), Some(125));
    }

    #[test]
    fn only_the_unreachable_family_of_a_server_that_has_confirmed_costs_no_time() {
        for (host, addr, second) in [("ns1", V6, 1), ("ns1", V4, 20), ("ns2", V6, 20)] {
            assert_eq!(end(host, addr, |_| [Removed, NoAnswer]), Some(second));
        }
    }
}

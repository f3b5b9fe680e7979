//! Chooses among a host's addresses as curl does: it connects to them with a short delay between the attempts, and uses
//! the first that accepts ("Happy Eyeballs", RFC 8305). The HTTP client ureq alone would wait for each address in turn,
//! and would give up if a firewall rejects one.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;
use std::time::Instant;

use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::NextTimeout;
use ureq::{Error, Timeout};

use crate::dns::parallel::lock;

/// How long each address is tried alone before the next one starts, as in curl.
const ATTEMPT_DELAY: Duration = Duration::from_millis(200);

/// A resolver for ureq that puts the fastest address first. It finds that address by connecting to it. ureq cannot take
/// over that connection, so a host with several addresses gets one extra connection in each run.
#[derive(Debug, Default)]
pub struct HappyEyeballs {
    /// The ordered addresses of each host and port that was resolved so far.
    by_host: Mutex<BTreeMap<String, Vec<SocketAddr>>>,
}

impl Resolver for HappyEyeballs {
    fn resolve(
        &self,
        uri: &Uri,
        config: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, Error> {
        let deadline = Instant::now() + *timeout.after;
        let host = uri.authority().map(ToString::to_string).unwrap_or_default();

        if !lock(&self.by_host).contains_key(&host) {
            let mut addresses = DefaultResolver::default().resolve(uri, config, timeout)?.to_vec();
            alternate(&mut addresses);

            // Only race if this machine connects to the host itself: there is no proxy, or the host is the proxy. With
            // a SOCKS proxy, this machine also resolves the API's name, but must not connect to it.
            let is_first_hop = config.proxy().is_none_or(|proxy| proxy.uri().authority() == uri.authority());
            if addresses.len() > 1 && is_first_hop {
                let winner = race(&addresses, deadline)?;
                // Move the winner to the front, and keep the order of the others.
                addresses[..=winner].rotate_right(1);
            }
            lock(&self.by_host).insert(host.clone(), addresses);
        }

        let mut resolved = self.empty();
        for &address in &lock(&self.by_host)[&host] {
            resolved.push(address);
        }
        Ok(resolved)
    }
}

/// Returns the position of the first address that accepts a connection.
fn race(addresses: &[SocketAddr], deadline: Instant) -> Result<usize, Error> {
    let (mut poll, mut events) = (Poll::new()?, Events::with_capacity(addresses.len()));
    let mut untried = addresses.iter().enumerate();
    let mut attempts = BTreeMap::new();
    let mut last_error = io::Error::from(io::ErrorKind::ConnectionRefused);

    while let Some(left) = deadline.checked_duration_since(Instant::now()) {
        // Start the next attempt, if an address is left.
        match untried.next().map(|(position, &address)| (position, TcpStream::connect(address))) {
            Some((position, Ok(mut stream))) => {
                poll.registry().register(&mut stream, Token(position), Interest::WRITABLE)?;
                attempts.insert(position, stream);
            }
            Some((_, Err(error))) => {
                last_error = error;
                continue;
            }
            None if attempts.is_empty() => return Err(last_error.into()),
            None => {}
        }

        // Wait a moment for one of the attempts to end. A socket becomes writable when it has connected or failed.
        poll.poll(&mut events, Some(left.min(ATTEMPT_DELAY)))?;
        for Token(position) in events.iter().map(|event| event.token()) {
            let Some(stream) = attempts.remove(&position) else { continue };
            match stream.take_error()? {
                Some(error) => last_error = error,
                None => return Ok(position),
            }
        }
    }
    Err(Error::Timeout(Timeout::Connect))
}

/// Reorders the addresses so that IPv6 and IPv4 alternate. The first address stays first.
fn alternate(addresses: &mut [SocketAddr]) {
    for at in 1..addresses.len() {
        let was_ipv4 = addresses[at - 1].is_ipv4();
        if let Some(distance) = addresses[at..].iter().position(|address| address.is_ipv4() != was_ipv4) {
            addresses[at..=at + distance].rotate_right(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_address_is_of_the_other_family() {
        let [a, b, c, x, y] =
            ["[::1]:1", "[::2]:1", "[::3]:1", "127.0.0.1:1", "127.0.0.2:1"].map(|text| text.parse().unwrap());
        let mut addresses = [a, b, c, x, y];
        alternate(&mut addresses);
        assert_eq!(addresses, [a, x, b, y, c]);
    }
}

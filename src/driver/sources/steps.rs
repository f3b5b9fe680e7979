//! The two steps of the start-up that need the network: binding the gossip port, and finding the address to advertise.
//!
//! Each function makes one attempt. `Sources::open` repeats it while the answer is [`Readiness::NotYet`].

use core::net::SocketAddr;
use core::time::Duration;

use super::Failure;
use crate::agent::LogEvent;
use crate::config::Config;
use crate::driver::log::{self, Level};
use crate::driver::net::{BindError, Sockets, advertise};
use crate::driver::os::{clock, exit};
use crate::membership::Target;

/// How long after boot to wait for an IPv4 address, if only IPv6 is up. The wait is worthwhile because the running
/// daemon never switches to the other family, and the address may be published in DNS.
const IPV4_COMES_WITHIN: Duration = Duration::from_mins(1);

/// The result of a step of the start-up that needs the network.
pub(super) enum Readiness<T> {
    Ready(T),
    /// The step failed for this reason, but a later attempt may succeed.
    NotYet(String),
}

/// Makes one attempt to bind the gossip port.
pub(super) fn bind_once(bind: &[SocketAddr]) -> Result<Readiness<Sockets>, Failure> {
    match Sockets::bind(bind) {
        Ok(sockets) => Ok(Readiness::Ready(sockets)),
        Err(error @ BindError::NotYet(_)) => Ok(Readiness::NotYet(error.to_string())),
        Err(error) => Err(Failure { code: exit::SYSTEM, text: error.to_string() }),
    }
}

/// Returns the address to advertise, or the reason why there is none yet.
pub(super) fn find_advertise(config: &Config, local: SocketAddr, join: &[Target]) -> Readiness<SocketAddr> {
    if let Some(addr) = config.advertise {
        // The port is 0 if the setting names none.
        return Readiness::Ready(if addr.port() == 0 {
            SocketAddr::new(addr.ip(), local.port())
        } else {
            addr
        });
    }
    let found = advertise::find_advertise(local, join);
    let is_ipv6_only =
        local.ip().is_unspecified() && advertise::default_advertise(local).is_some_and(|at| at.is_ipv6());
    if is_ipv6_only && clock::now().since(clock::started()) < IPV4_COMES_WITHIN {
        let why = "no address to advertise yet: only IPv6 has a default route; waiting for IPv4 until one minute \
             after boot (set \"advertise\" to skip this)";
        return Readiness::NotYet(why.into());
    }
    match found {
        Some(addr) => Readiness::Ready(addr),
        None => Readiness::NotYet(
            "no address to advertise: no default route (yet), and \"advertise\" is not set".into(),
        ),
    }
}

/// Logs why the advertised address is not that of the default route, if they differ.
pub(super) fn explain_choice(advertise: SocketAddr, local: SocketAddr) {
    if let Some(default) = advertise::default_advertise(local).filter(|default| *default != advertise) {
        let text = format!(
            "advertising this address from \"join\", because the default route's address, {}, is private",
            default.ip()
        );
        log::event(Level::Info, LogEvent::Advertise, &[("addr", &advertise.to_string())], &text);
    }
}

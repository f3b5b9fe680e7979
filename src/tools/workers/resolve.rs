//! `picored __resolve HOST`: looks a host name up in a process of its own, so that the daemon never waits for a nameserver.

use core::net::IpAddr;

use crate::driver::disk::files::host_name;
use crate::driver::net::advertise::is_own;
use crate::driver::net::resolver::look_up;
use crate::driver::os::console::{print, print_then};
use crate::limits::MEMBERS_MAX;
use crate::membership::{THIS_MACHINE, Target};

/// Prints the addresses of `host`, one per line, or else an error with exit code 1. The daemon enforces the timeout.
pub fn run(host: &str) -> u8 {
    // A session of its own keeps the terminal's signals away.
    let _ = rustix::process::setsid();
    match look_up(host) {
        Ok(found) => {
            let own = is_own_name(host, &found);
            let lines: Vec<String> = in_order(found, own).iter().map(IpAddr::to_string).collect();
            print(&(lines.join("\n") + "\n"))
        }
        Err(text) => print_then(&(text + "\n"), 1),
    }
}

/// Whether `host`, which resolves to `found`, names this machine.
fn is_own_name(host: &str, found: &[IpAddr]) -> bool {
    host == "localhost"
        || host_name().is_some_and(|own| {
            // Names are alike if they differ only in letter case, or one lacks the domain.
            own == host || Target::are_alike(&own, host) || is_alias_of(&own, found)
        })
}

/// Whether a name with the addresses `found` is an alias of this machine's `own_name`, as in the line `127.0.1.1 par1 web` of
/// /etc/hosts. It must have only loopback addresses, and share one with `own_name`.
fn is_alias_of(own_name: &str, found: &[IpAddr]) -> bool {
    found.iter().all(IpAddr::is_loopback)
        && look_up(own_name).is_ok_and(|own_addresses| found.iter().any(|ip| own_addresses.contains(ip)))
}

/// The addresses to print, without duplicates.
///
/// If the name is this machine's own, its local addresses come first, and then [`THIS_MACHINE`]. That is no real
/// address. It tells the daemon that those before it belong to this machine. There may be many, because systemd's
/// `myhostname` returns every local address, including those of container bridges.
fn in_order(found: Vec<IpAddr>, is_own_name: bool) -> Vec<IpAddr> {
    let (mut own, mut others) = (Vec::new(), Vec::new());
    // 0.0.0.0 is dropped, because DNS filters return it for blocked names. One name may resolve to all servers, so the
    // limit is the number of members.
    for ip in found.into_iter().filter(|ip| !ip.is_unspecified()) {
        let list = if is_own_name && (ip.is_loopback() || is_own(ip)) { &mut own } else { &mut others };
        if !list.contains(&ip) && list.len() < MEMBERS_MAX {
            list.push(ip);
        }
    }
    if is_own_name {
        own.push(THIS_MACHINE);
    }
    own.extend(others);
    own
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_addresses_are_separated_from_those_of_other_servers() {
        let [own, other, blocked]: [IpAddr; 3] =
            [[127, 0, 1, 1].into(), [192, 0, 2, 9].into(), [0; 4].into()];
        let found = || vec![other, own, blocked, own, other];
        assert_eq!(in_order(found(), true), [own, THIS_MACHINE, other]);
        assert_eq!(in_order(found(), false), [other, own]);
        assert!(in_order(vec![blocked], false).is_empty());
    }
}

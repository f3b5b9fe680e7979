//! `picored __resolve HOST`: looks a host name up in a process of its own, so that the daemon never waits for a nameserver.

use core::net::IpAddr;
use std::net::ToSocketAddrs;
use std::process::{Command, Stdio};

use crate::driver::disk::files::host_name;
use crate::driver::net::advertise::is_own;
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

fn look_up(host: &str) -> Result<Vec<IpAddr>, String> {
    // musl's resolver takes the first answer from any nameserver and ignores /etc/nsswitch.conf. Prefer
    // getent there, so that names resolve as they do for other programs.
    let by_machine = if cfg!(target_env = "musl") { by_getent("getent", host) } else { None };
    by_machine.unwrap_or_else(|| by_libc(host))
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

/// Looks the host up with getent. Returns `None` if getent is missing or does not support `ahosts`.
fn by_getent(program: &str, host: &str) -> Option<Result<Vec<IpAddr>, String>> {
    // Not every getent supports `--`.
    if host.starts_with('-') {
        return None;
    }
    let mut command = Command::new(program);
    let done = command.args(["ahosts", host]).stdin(Stdio::null()).stderr(Stdio::null()).output().ok()?;
    let text = String::from_utf8_lossy(&done.stdout);
    // getent lists each address once per socket type.
    let found: Vec<IpAddr> =
        text.lines().filter_map(|line| line.split_whitespace().next()?.parse().ok()).collect();
    match done.status.code() {
        Some(0) if !found.is_empty() => Some(Ok(found)),
        Some(NOT_FOUND) => Some(Err(format!("no address found, nor does `getent ahosts {host}` find one"))),
        _ => None,
    }
}

/// The exit code of getent(1) for an unknown key.
const NOT_FOUND: i32 = 2;

/// Looks the host up with the C library. The standard library needs a port for that, which is ignored.
fn by_libc(host: &str) -> Result<Vec<IpAddr>, String> {
    let found = (host, 0u16).to_socket_addrs().map_err(|error| {
        let text = error.to_string();
        text.trim_prefix("failed to lookup address information: ").to_owned()
    })?;
    Ok(found.map(|addr| addr.ip()).collect())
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

    #[test]
    fn getent_is_preferred_to_the_built_in_resolver() {
        let found = by_getent("getent", "localhost").expect("Debian has getent").expect("an address");
        assert!(found.iter().all(IpAddr::is_loopback), "{found:?}");
        let error = by_getent("getent", "no.such.name.invalid").expect("an answer").expect_err("no address");
        assert!(error.contains("getent ahosts no.such.name.invalid"), "{error}");
        for (program, host) in
            [("/nonexistent/getent", "localhost"), ("false", "localhost"), ("getent", "-s")]
        {
            assert_eq!(by_getent(program, host), None, "{program} {host}");
        }
        assert!(by_libc("localhost").expect("an address").iter().all(IpAddr::is_loopback));
    }
}

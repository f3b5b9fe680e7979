//! Looks a host name up as other programs on this machine do. That blocks, so the daemon's loop never calls it.

use core::net::IpAddr;
use std::net::ToSocketAddrs;
use std::process::{Command, Stdio};

pub fn look_up(host: &str) -> Result<Vec<IpAddr>, String> {
    // musl's resolver takes the first answer from any nameserver, ignores /etc/nsswitch.conf, and fails if only the
    // AAAA query does. So getent is preferred there.
    let by_machine = if cfg!(target_env = "musl") { by_getent("getent", host) } else { None };
    by_machine.unwrap_or_else(|| by_libc(host))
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

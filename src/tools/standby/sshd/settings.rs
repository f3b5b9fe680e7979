//! The effective settings of an OpenSSH server, as `sshd -T` prints them. `server.rs` runs that command.

use core::net::{IpAddr, SocketAddr};

use crate::tools::host::program;

/// The criteria of a `Match` line that depend on the connection.
const CONNECTION_CRITERIA: [&str; 5] = ["address", "host", "localaddress", "localport", "rdomain"];

/// The output of `sshd -T`.
pub struct SshdSettings {
    /// Each line's keyword and value. The keyword is put into lower case, because OpenSSH prints it in mixed case since 10.4.
    lines: Vec<(String, String)>,
    /// Set if a `Match` block tests an address, a port or a host. NAT may change those, and then a real login gets
    /// other settings than the ones here.
    pub depends_on_connection: bool,
}

impl SshdSettings {
    /// Takes what `sshd -T` has printed, and its debug log.
    pub fn parse(printed: &str, debug_log: &str) -> Self {
        let pairs = printed.lines().filter_map(|line| line.split_once(' '));
        Self {
            lines: pairs.map(|(keyword, value)| (keyword.to_ascii_lowercase(), value.into())).collect(),
            depends_on_connection: debug_log.lines().any(tests_connection),
        }
    }

    /// The value of a keyword, which must be given in lower case. It is `None` if this version or build of sshd lacks
    /// the keyword.
    pub fn get(&self, keyword: &str) -> Option<&str> {
        self.all(keyword).next()
    }

    /// Like [`Self::get`], but also returns `None` for the value "none".
    pub fn unless_none(&self, keyword: &str) -> Option<&str> {
        self.get(keyword).filter(|value| !value.eq_ignore_ascii_case("none"))
    }

    /// All values of a keyword. sshd prints a list, such as `AllowUsers`, as one line for each entry.
    pub fn all(&self, keyword: &str) -> impl Iterator<Item = &str> {
        self.lines.iter().filter(move |(other, _)| other == keyword).map(|(_, value)| &**value)
    }

    /// The addresses and ports at which sshd listens.
    pub fn sockets(&self) -> impl Iterator<Item = SocketAddr> {
        self.all("listenaddress").filter_map(|value| value.split(' ').next()?.parse().ok())
    }

    /// Whether sshd listens at this address and port. Only the port is compared if `local` is unknown.
    pub fn listens_at(&self, local: Option<IpAddr>, port: u16) -> bool {
        self.sockets().filter(|socket| socket.port() == port).any(|socket| match local {
            // `0.0.0.0` and `::` stand for all addresses of their family.
            Some(local) if socket.ip().is_unspecified() => socket.is_ipv4() == local.is_ipv4(),
            Some(local) => socket.ip() == local,
            None => true,
        })
    }

    /// The name by which sshd knows a client. It looks the name up only with `UseDNS yes`.
    pub fn host_name(&self, remote: IpAddr) -> String {
        let address = remote.to_string();
        if self.get("usedns") != Some("yes") {
            return address;
        }
        let entry = program::run(program::command("getent").args(["hosts", &address])).unwrap_or_default();
        entry.split_whitespace().nth(1).map_or(address, str::to_ascii_lowercase)
    }
}

/// Whether a line of the debug log quotes a `Match` line that tests an address, a port or a host.
fn tests_connection(line: &str) -> bool {
    let quoted = line.split('\'').nth(1).unwrap_or_default().to_ascii_lowercase();
    let mut words = quoted.split([' ', '\t', '=']);
    words.next() == Some("match") && words.any(|word| CONNECTION_CRITERIA.contains(&word))
}

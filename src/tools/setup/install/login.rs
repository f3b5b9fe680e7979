//! Finds out how the operator has logged in to this server. `install` assumes the same kind of login on the other servers.

use std::fs;

pub const SSH_PORT: u16 = 22;
/// How many processes [`ssh_port`] searches. sudo and a shell or two stand between sshd and this program.
const PARENTS_MAX: usize = 8;

/// The port at which the operator has logged in, from `SSH_CONNECTION`. sudo drops that variable, so the parent
/// processes are searched too.
pub fn ssh_port() -> Option<u16> {
    let mut process = String::from("self");
    for _ in 0..PARENTS_MAX {
        let environment = fs::read(format!("/proc/{process}/environ")).ok()?;
        let environment = String::from_utf8_lossy(&environment);
        if let Some(value) = environment.split('\0').find_map(|entry| entry.strip_prefix("SSH_CONNECTION=")) {
            // The value is the client's address and port, and then the server's address and port.
            return value.rsplit(' ').next()?.parse().ok();
        }

        let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
        process = status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().into();
    }
    None
}

/// The user's home folder, where scp's relative paths begin. `HOME` does not help, because sudo replaces it.
pub fn home_of(user: &str) -> Option<String> {
    let passwd = fs::read_to_string("/etc/passwd").ok()?;
    let entry = passwd.lines().find(|line| line.split(':').next() == Some(user))?;
    entry.split(':').nth(5).map(String::from)
}

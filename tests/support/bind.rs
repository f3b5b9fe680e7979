//! A private BIND.

use std::net::SocketAddr;
use std::process::Command;

use super::{Folder, install, which};

/// A TSIG secret for tests only.
pub const SECRET: &str = "cGljb3JlZCB0ZXN0IGtleSBvZiAzMiBieXRlcyE9PT0=";

pub fn key(name: &str, secret: &str) -> String {
    format!("key \"{name}\" {{ algorithm hmac-sha256; secret \"{secret}\"; }};\n")
}

/// Returns the command for a server that lives in `folder` and logs to standard error. `zones` is the rest of its
/// configuration.
pub fn command(folder: &Folder, addr: SocketAddr, zones: &str) -> Command {
    let (path, ip, port) = (folder.path.display(), addr.ip(), addr.port());
    let options = format!(
        "options {{ directory \"{path}\"; listen-on port {port} {{ {ip}; }}; listen-on-v6 {{ none; }};
           pid-file none; lock-file none; session-keyfile \"{path}/session.key\";
           recursion no; notify no; dnssec-validation no; }};
         controls {{ }};\n"
    );
    // Debian confines /usr/sbin/named to its own folders by its path (AppArmor). A copy may read this one.
    install(&which("named").expect("named is installed"), &folder.file("named"));
    let mut command = Command::new(folder.file("named"));
    command
        .args(["-g", "-4", "-n", "1", "-U", "1", "-c"])
        .arg(folder.write("named.conf", &(options + zones)));
    command
}

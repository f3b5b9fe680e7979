//! Words why sshd would refuse the copy's login, with the lines that the operator should add to sshd_config. `mod.rs` calls it.

use core::net::IpAddr;

use super::obstacle::LoginObstacle;
use super::rules::{self, RefusingSetting};
use super::settings::SshdSettings;

/// Another server of the site.
pub struct PeerServer {
    pub name: String,
    /// The address from which that server would log in.
    pub address: IpAddr,
}

/// Words the settings that refuse these peers as one obstacle.
///
/// The remedy is a `Match` block for root and these servers only. So it changes nothing for the operator's own login, and
/// lets no key open a shell.
pub fn for_refusals(refusals: &[RefusingSetting], peers: &[PeerServer]) -> LoginObstacle {
    let names = Vec::from_iter(peers.iter().map(|peer| &*peer.name)).join(", ");
    let addresses = Vec::from_iter(peers.iter().map(|peer| peer.address.to_string())).join(",");
    let causes = Vec::from_iter(refusals.iter().map(|refusal| &*refusal.cause)).join(", and ");
    let is_certain = refusals.iter().any(|refusal| refusal.is_certain);

    let mut lines = vec![format!("Match User root Address {addresses}"), rules::ONLY_COMMANDS.into()];
    for refusal in refusals {
        if !lines.contains(&refusal.remedy) {
            lines.push(refusal.remedy.clone());
        }
    }

    let mut text = format!(
        "{names} {} log in here as root to copy the data, because sshd's {causes}. Add these lines to sshd_config, \
         before its first Match line or else at its end: `{}`. They give root no shell. Test them with `sshd -t`, and \
         reload sshd",
        if is_certain { "cannot" } else { "may be unable to" },
        lines.join("`, `"),
    );
    // A denial is `DenyUsers` or `DenyGroups`. The new block overrides the global list, but not that of another `Match`
    // block.
    if refusals.iter().any(|refusal| refusal.is_denial) {
        text += ". If another Match block denies root, remove root from that block too";
    }
    LoginObstacle { text, is_certain }
}

/// The obstacle that sshd does not listen where the copy connects. It is never certain, because a router may forward
/// the port.
///
/// `node` is this server's name. `local` is its address if that is known, and `port` the port that the copy connects
/// to.
pub fn for_wrong_port(
    node: &str,
    settings: &SshdSettings,
    local: Option<IpAddr>,
    port: u16,
) -> LoginObstacle {
    let host = match local {
        Some(IpAddr::V6(address)) => format!("[{address}]"),
        Some(IpAddr::V4(address)) => address.to_string(),
        None => "ADDRESS".into(),
    };
    let mut ports = settings.sockets().map(|socket| socket.port());
    // If sshd listens at another port of the same address, the copy can be told to use that port.
    let remedy = match ports.find(|other| settings.listens_at(local, *other)) {
        Some(other) => {
            format!(
                "name the port in the entry of {node} in \"nodes\", as in \"ssh\": \"ssh://root@{host}:{other}\""
            )
        }
        None => format!(
            "let sshd listen there too, with one more ListenAddress line for {host}:{port}. Keep its other addresses, and \
             limit the new one to your servers in the firewall"
        ),
    };

    let sockets = Vec::from_iter(settings.all("listenaddress")).join(", ");
    LoginObstacle::possible(format!(
        "the copy connects to {host}:{port}, but sshd listens at {sockets}. Unless that port is forwarded, {remedy}"
    ))
}

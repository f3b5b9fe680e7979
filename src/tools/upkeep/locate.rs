//! Looks up this server's host name, and remembers its address in a file. `safety/changing_address.rs` decides whether the
//! server has moved.

use core::net::IpAddr;
use core::time::Duration;
use std::fs;
use std::path::Path;

use crate::check::attempt::Target;
use crate::check::names;
use crate::config::Config;
use crate::control::children::upkeep::AddressQuestion;
use crate::driver::blocking;
use crate::driver::disk::files::{self, look_up_host};
use crate::driver::os::clock;
use crate::safety::changing_address::{AddressMemory, SelfTest};
use crate::tools::host::file::{Access, Replacement};

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the server's new address, or `None` if it stays at its current one. The error says why the look-up has failed,
/// or why its result is refused.
pub fn run(path: &Path, question: AddressQuestion) -> Result<Option<IpAddr>, String> {
    // The daemon could not restart with an invalid file.
    let config =
        files::load(path).map_err(|error| format!("cannot follow the address: {}", error.text("")))?;
    let Some(host) = config.host.as_deref() else { return Ok(None) };

    let stored = AddressMemory::read(&config.state, host).map_err(|why| set_aside(&config, &why))?;
    let mut memory = AddressMemory::at(host, question.current, stored.as_ref());
    let now = clock::unix_now().as_secs();

    let result = look_up_host(host)
        .and_then(|found| memory.follow(found, question.peers, now, &|addr| self_test(&config, addr)));
    if stored.as_ref() != Some(&memory) {
        store(&config, &memory)?;
    }
    result
}

/// Keeps an unreadable file under another name, so that the next look-up can go on. Returns the message about it.
fn set_aside(config: &Config, why: &str) -> String {
    let path = AddressMemory::path(&config.state);
    let kept = path.with_added_extension("damaged");
    let outcome = match fs::rename(&path, &kept) {
        Ok(()) => {
            format!("It is kept as {}, and the server's former addresses are forgotten", kept.display())
        }
        Err(error) => format!("Move it away; picored cannot: {}", files::reason(&error)),
    };
    format!("cannot read {}: {why}. {outcome}", path.display())
}

/// Tests `addr` at the endpoint at which the other servers would verify this one.
fn self_test(config: &Config, addr: IpAddr) -> SelfTest {
    let served = config.agent.apps.iter().filter(|app| app.check.is_served());
    let mut result = SelfTest::Silence;
    for verify in served.filter_map(|app| app.policy.verify.as_deref()) {
        let port = verify.port_at(addr);
        if !blocking::attempt(&port, PROBE_TIMEOUT).passed() {
            break;
        }
        // If `verify` tests only the port, it cannot tell the site from a stranger.
        let request = verify.target(addr);
        if request != port {
            if blocking::attempt(&proof_of_identity(request), PROBE_TIMEOUT).passed() {
                return SelfTest::Site;
            }
            result = SelfTest::Stranger;
        }
    }
    result
}

/// The least that tells the site from a stranger. Its certificate does, even while the application fails.
fn proof_of_identity(request: Target) -> Target {
    match &request {
        Target::Http(http) if http.tls.as_ref().is_some_and(|tls| !tls.any_certificate) => {
            names::handshake(http, &http.host)
        }
        _ => request,
    }
}

/// Writes the file. If the disk is full, the file is deleted instead, so that the next start asks DNS.
fn store(config: &Config, memory: &AddressMemory) -> Result<(), String> {
    let path = AddressMemory::path(&config.state);
    let Err(error) = Replacement::of(&path, Access::Private).write(memory.text().as_bytes()) else {
        return Ok(());
    };
    let _ = fs::remove_file(&path);
    if path.exists() {
        Err(format!("cannot write {}: {}", path.display(), files::reason(&error)))
    } else {
        Ok(())
    }
}

//! What the hand-over needs from systemd: more rights for picored's service, and a clean-up at each boot.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::ADAPTERS;
use crate::tools::host::file::{Access, Replacement};
use crate::tools::host::sandbox;
use crate::tools::web::facts::plan::HandOverPlan;
use crate::tools::web::marks;

/// The file with the rules that systemd applies at a boot, before it starts Docker or a web server. See tmpfiles.d(5).
const BOOT_RULES: &str = "/etc/tmpfiles.d/picored.conf";
const DROP_IN: &str = "hand-over.conf";
const RIGHTS: &str = "# picored has written this. It closes the web server's connections to a dead server, and ends its leases \
    when it stops.\n[Service]\nCapabilityBoundingSet=CAP_NET_ADMIN\nExecStopPost=-picored __upkeep release /etc/picored.json\n";
const CONTAINER_RIGHTS: &str = "# It reads the web server's configuration in a container, enters the container's network, and may \
    write to a folder of it.\nProtectHome=no\nRestrictNamespaces=net\nCapabilityBoundingSet=CAP_SYS_PTRACE CAP_SYS_ADMIN\n";

/// Writes the rules for a boot and the drop-in. The daemon must be running already, because only it renews a grant.
pub fn prepare(plan: &HandOverPlan) -> Result<(), String> {
    write_boot_rules(plan)?;
    let more = if plan.container.is_some() { CONTAINER_RIGHTS } else { "" };
    sandbox::widen(DROP_IN, &[RIGHTS, more].concat())
}

/// Stops taking the grants away, because no daemon will renew them.
pub fn remove_boot_rules() {
    let _ = fs::remove_file(BOOT_RULES);
}

fn write_boot_rules(plan: &HandOverPlan) -> Result<(), String> {
    let path = Path::new(BOOT_RULES);
    let owner = fs::metadata(&plan.marks).map_err(|error| format!("{}: {error}", plan.marks.display()))?;
    // Neither rule follows a link that the daemon's user has put there. `D` keeps the folder, because the disk may be full.
    let mut rules = vec![
        "# picored has written this. What it has permitted the web server lapses at a boot.".to_owned(),
        format!("D! {} 0755 {} {}", marks::grants_on_disk(plan).display(), owner.uid(), owner.gid()),
        format!("R! {}", marks::leases(plan).display()),
    ];
    rules.extend(ADAPTERS.iter().flat_map(|adapter| adapter.boot_rules(plan)));
    let text = rules.join("\n") + "\n";

    if !path.parent().is_some_and(Path::is_dir) || fs::read_to_string(path).is_ok_and(|old| old == text) {
        return Ok(());
    }
    Replacement::of(path, Access::Public)
        .write(text.as_bytes())
        .map_err(|error| format!("cannot write {BOOT_RULES}: {error}"))
}

//! Tests and reloads nginx.

use core::time::Duration;
use std::fs;
use std::path::Path;
use std::time::Instant;

use rustix::process::Signal;

use crate::tools::web::place::process::Process;
use crate::tools::web::servers::adapter::{Instance, run};
use crate::tools::web::servers::traces::HEADING;

/// It may have to resolve the names of its upstreams.
const RELOAD_TIME_MAX: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(100);
/// With the star, nginx also starts without picored's files.
const POOLS_LINE: &str = "include /etc/picored-web/nginx-http*.conf;";

/// Only the host's own program can test a file without loading it.
pub fn test(instance: &Instance, file: &Path) -> Result<String, String> {
    if !can_test(instance) {
        return Err("no nginx of this machine is running".into());
    }
    run(&["nginx", "-c", &file.to_string_lossy(), "-q", "-t"])
}

fn can_test(instance: &Instance) -> bool {
    !instance.place.is_container() && instance.process.is_some() && run(&["nginx", "-v"]).is_ok()
}

pub fn reload(instance: &Instance, file: &Path) -> Result<(), String> {
    match instance.front() {
        Some(master) if !can_test(instance) => reload_by_signal(master),
        _ => {
            test(instance, file)?;
            run(&["nginx", "-c", &file.to_string_lossy(), "-s", "reload"]).map(drop)
        }
    }
}

/// The master tests the new configuration itself. Only if that passes does it replace its workers.
fn reload_by_signal(master: &Process) -> Result<(), String> {
    let workers = || {
        let takes_requests =
            |child: &Process| child.arguments().concat().trim_end().ends_with("worker process");
        Vec::from_iter(master.children().into_iter().filter(takes_requests))
    };
    let old = workers();
    master.signal(Signal::HUP).map_err(|error| format!("cannot signal it: {error}"))?;

    let deadline = Instant::now() + RELOAD_TIME_MAX;
    while Instant::now() < deadline {
        let now = workers();
        if !now.is_empty() && now.iter().all(|worker| !old.contains(worker)) {
            return Ok(());
        }
        std::thread::sleep(PAUSE);
    }
    Err("it has refused its configuration; its log says why, as in `docker compose logs`".into())
}

/// A file that nginx refuses stays as a comment, and is not tried again.
pub fn add_pools(instance: &Instance, main_file: &Path, file: &Path) -> Result<(), String> {
    let write = |line: &str| {
        let text = format!("{HEADING}, to keep connections to the other servers.\n{line}\n");
        fs::write(file, text).map_err(|error| format!("cannot write {}: {error}", file.display()))
    };

    write(POOLS_LINE)?;
    if test(instance, main_file).is_err() {
        write(&format!("# nginx has refused: {POOLS_LINE}"))?;
    }
    Ok(())
}

//! Tests and reloads nginx. It also writes the file that includes the *pools*, the connections to the other servers
//! that nginx keeps open for the hand-over.

use core::time::Duration;
use std::fs;
use std::path::Path;
use std::time::Instant;

use rustix::process::Signal;

use crate::tools::host::place::process::Process;
use crate::tools::web::servers::adapter::{WebInstance, run};
use crate::tools::web::servers::directives::Directive;
use crate::tools::web::servers::traces::HEADING;

/// The default of the directive `pid` in the packages of nginx.
const PID_FILE: &str = "/run/nginx.pid";
/// The longest wait for a reload, in which nginx may have to resolve the names of its upstreams.
const RELOAD_TIME_MAX: Duration = Duration::from_secs(15);
/// The pause between two looks at nginx's workers.
const PAUSE: Duration = Duration::from_millis(100);
/// The line that includes the pools. It has a wildcard, so that nginx also starts if picored's file is missing.
const POOLS_LINE: &str = "include /etc/picored-web/nginx-http*.conf;";

/// Runs `nginx -t` on the main configuration `file`. That is possible only on the host, because picored runs no program
/// of a container.
pub fn test(instance: &WebInstance, file: &Path) -> Result<String, String> {
    if !can_test(instance) {
        return Err("no nginx of this machine is running".into());
    }
    run(&["nginx", "-c", &file.to_string_lossy(), "-q", "-t"])
}

/// Whether nginx is running on the host, and its program is on the PATH.
fn can_test(instance: &WebInstance) -> bool {
    !instance.place.is_container() && instance.process.is_some() && run(&["nginx", "-v"]).is_ok()
}

/// The master process of the nginx with the configuration `tree`. In systemd's sandbox, picored cannot see which process
/// takes the site's connections, and the machine may run several nginx. So the file with the process ID decides there.
pub fn master(instance: &WebInstance, tree: &Directive) -> Option<Process> {
    if let Some(front) = instance.front() {
        return Some(front.clone());
    }
    let file = tree.children("pid").first().map_or(PID_FILE, |pid| pid.word(1));
    let process = Process::with_pid(fs::read_to_string(file).ok()?.trim().parse().ok()?)?;
    (process.name == instance.name).then_some(process)
}

/// Reloads nginx with its own program, after a test. If that program cannot be run, as with a container, it signals the
/// master process instead.
pub fn reload(instance: &WebInstance, master: Option<&Process>, file: &Path) -> Result<(), String> {
    let old = master.map(workers).unwrap_or_default();
    // `front` is the master process, if this nginx takes the site's connections.
    if let Some(front) = instance.front().filter(|_| !can_test(instance)) {
        front.signal(Signal::HUP).map_err(|error| format!("cannot signal it: {error}"))?;
        return wait_for_workers(front, &old).map_err(|why| why + ", as in `docker compose logs`");
    }

    test(instance, file)?;
    run(&["nginx", "-c", &file.to_string_lossy(), "-s", "reload"])?;
    match master {
        Some(master) if !old.is_empty() => wait_for_workers(master, &old),
        _ => Ok(()),
    }
}

/// Waits until the `old` workers are replaced. The master tests a new configuration itself, and keeps them if that fails.
fn wait_for_workers(master: &Process, old: &[Process]) -> Result<(), String> {
    let deadline = Instant::now() + RELOAD_TIME_MAX;
    while Instant::now() < deadline {
        let now = workers(master);
        if !now.is_empty() && now.iter().all(|worker| !old.contains(worker)) {
            return Ok(());
        }
        std::thread::sleep(PAUSE);
    }
    Err("it has refused its configuration; its log says why".into())
}

/// The master's children that take requests. A worker that is shutting down has another title.
fn workers(master: &Process) -> Vec<Process> {
    let mut children = master.children();
    children.retain(|child| child.arguments().concat().trim_end().ends_with("worker process"));
    children
}

/// Writes the `file` that includes the pools, and tests the configuration. If nginx refuses it, the line in the file is
/// turned into a comment. The file itself stays, because a later set-up tries again only if it is missing.
pub fn add_pools(instance: &WebInstance, main_file: &Path, file: &Path) -> Result<(), String> {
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

//! What starts picored on this machine, as which user, and whether that user may write its files.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use rustix::process::geteuid;

use super::report::Report;
use crate::cli::{child, client};
use crate::config::Config;

/// Reports the supervisor, and goes on as the daemon's user. Returns that user's name, or `None` if that has failed.
pub fn become_user(report: &mut Report, config: &Path, named: Option<&str>) -> Option<String> {
    let supervised = supervisor(report);
    let running = client::named(config).control.metadata().ok().and_then(|it| child::user_name(it.uid()));
    let own = child::user_name(geteuid().as_raw()).unwrap_or_default();
    let user = named.map(str::to_owned).or(running).or(supervised).unwrap_or(own.clone());
    if user == own {
        return Some(user);
    }
    match child::become_user(OsStr::new(&user)) {
        Ok(()) => Some(user),
        Err(_) if named.is_none() && !geteuid().is_root() => {
            report.note("user", &format!("picored runs as {user}, but these tests run as {own}; use sudo"));
            Some(own)
        }
        Err(why) => {
            report.fail("user", &why, "");
            None
        }
    }
}

/// Returns the user that the supervisor starts picored as, if it names one.
fn supervisor(report: &mut Report) -> Option<String> {
    if let Some((file, user)) = cron_line() {
        match is_running(&["cron", "crond", "fcron", "busybox"]) || Path::new(SYSTEMD_CRON).exists() {
            true => report.ok("supervisor", &format!("cron starts picored as {user} ({})", file.display())),
            false => report.fail(
                "supervisor",
                &format!("{} has picored's line, but cron is not running", file.display()),
                "Install and start cron, or picored will not come back after a reboot.",
            ),
        }
        return Some(user);
    }
    let Some(service) = SERVICES.into_iter().find(|path| Path::new(path).exists()) else {
        let text = "no cron line or enabled service starts picored, so it may not come back after a reboot";
        report.note("supervisor", text);
        return None;
    };
    report.ok("supervisor", &format!("{service} is enabled"));
    let unit = fs::read_to_string(service).unwrap_or_default();
    unit.lines().find_map(|line| line.strip_prefix("User=")).map(str::to_owned)
}

/// The first crontab that starts picored, and the user.
fn cron_line() -> Option<(PathBuf, String)> {
    let folders = ["/etc/cron.d", "/var/spool/cron/crontabs", "/etc/crontabs"];
    let files = folders.into_iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
    files.chain(["/etc/crontab".into()]).find_map(|file: PathBuf| {
        let text = fs::read_to_string(&file).ok()?;
        let line = text
            .lines()
            .find(|line| line.starts_with('*') && line.contains("picored") && line.contains("--cron"))?;
        let user = match file.parent()?.ends_with("crontabs") {
            true => file.file_name()?.to_str()?,
            false => line.split_whitespace().nth(5)?,
        };
        Some((file.clone(), user.to_owned()))
    })
}

fn is_running(programs: &[&str]) -> bool {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut names = processes.filter_map(|entry| fs::read_to_string(entry.path().join("comm")).ok());
    names.any(|name| programs.contains(&name.trim_end()))
}

/// The daemon creates what is missing, so the nearest path that exists must be writable.
pub fn rights(report: &mut Report, config: &Config, user: &str) {
    let folder = |file: &str| Path::new(file).parent().unwrap_or(Path::new("/")).to_owned();
    let mut paths = vec![("state", folder(&config.state)), ("control", folder(&config.control))];
    paths.extend(config.log.file.as_deref().map(|file| ("log.file", file.into())));
    paths.retain(|(_, path)| {
        path.ancestors().find(|it| it.exists()).is_none_or(|it| access(it, Access::WRITE_OK).is_err())
    });
    for (key, path) in &paths {
        let advice = format!("Change its owner, or set \"{key}\" to a path below /var/lib/picored.");
        report.fail("user", &format!("{user} cannot write {}", path.display()), &advice);
    }
    if paths.is_empty() {
        report.ok("user", &format!("{user} can write the state, the log and the control socket"));
    }
}

/// The links that enable picored's service with systemd, runit, s6 and OpenRC.
const SERVICES: [&str; 5] = [
    "/etc/systemd/system/multi-user.target.wants/picored.service",
    "/etc/service/picored",
    "/var/service/picored",
    "/run/service/picored",
    "/etc/runlevels/default/picored",
];
/// systemd-cron turns crontabs into timers, and has no process.
const SYSTEMD_CRON: &str = "/etc/systemd/system/multi-user.target.wants/cron.target";

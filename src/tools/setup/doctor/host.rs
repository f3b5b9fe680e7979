//! Tests what starts picored on this machine, as which user, and whether that user may write picored's files.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{Access, access};
use rustix::process::geteuid;

use super::report::{DoctorReport, Test};
use crate::config::Config;
use crate::driver::disk::files;
use crate::tools::client;
use crate::tools::host::{program, users};

/// Reports the *supervisor*, the cron line or service that starts picored, and switches this process to the daemon's
/// user. `named` is the value of `--user`. Returns the user that the tests now run as, or `None` if the switch has
/// failed.
pub fn become_user(report: &mut DoctorReport, config: &Path, named: Option<&str>) -> Option<String> {
    let supervised = supervisor(report);
    report.begin(Test::User, "");
    // The daemon's user is taken from `--user`, or else from the owner of a running daemon's socket, or else from the
    // supervisor. If none of them tells, it is the current user.
    let running = client::named(config).control.metadata().ok().and_then(|it| users::user_name(it.uid()));
    let own = users::user_name(geteuid().as_raw()).unwrap_or_default();
    let user = named.map(str::to_owned).or(running).or(supervised).unwrap_or(own.clone());
    if user == own {
        return Some(user);
    }
    match users::switch_user(Some(OsStr::new(&user))) {
        Ok(_) => Some(user),
        Err(_) if named.is_none() && !geteuid().is_root() => {
            report.note(&format!("picored runs as {user}, but these tests run as {own}; use sudo"));
            Some(own)
        }
        Err(failure) => {
            report.fail(&failure.text, "");
            None
        }
    }
}

/// Reports what starts picored. Returns the user that it starts picored as, if it names one.
fn supervisor(report: &mut DoctorReport) -> Option<String> {
    // `crontabs` prints `USER FILE` for each crontab with a matching line.
    if let Some((user, file)) = ask("crontabs '^[*].*picored.*--cron'").split_once(' ') {
        let advice = "Install and start cron, or picored will not come back after a reboot.";
        if ask("cron_runs && echo yes") != "yes" {
            report.fail(&format!("{file} has picored's line, but cron is not running"), advice);
        } else if is_ignored_by_cron(Path::new(file)) {
            report.fail(
                &format!("cron ignores {file}, because another user than root may write it"),
                &format!("Run `chown root {file}; chmod 644 {file}`."),
            );
        } else {
            report.ok(&format!("cron starts picored as {user} ({file})"));
        }
        return Some(user.into());
    }
    // `enabled_service` prints `KIND PATH` if systemd or another service manager starts picored.
    let enabled = ask("enabled_service");
    let Some((_kind, service)) = enabled.split_once(' ') else {
        report.note("no cron line or enabled service starts picored, so it may not come back after a reboot");
        return None;
    };
    report.ok(&format!("{service} is enabled"));
    let unit = fs::read_to_string(service).unwrap_or_default();
    unit.lines().find_map(|line| line.strip_prefix("User=")).map(str::to_owned)
}

/// Whether cron refuses this table. By cron(8), the system's tables "must be owned by root, and must not be group- or
/// other-writable".
fn is_ignored_by_cron(table: &Path) -> bool {
    let is_of_system = table.starts_with("/etc/cron.d") || table == Path::new("/etc/crontab");
    is_of_system && table.metadata().is_ok_and(|file| file.uid() != 0 || file.mode() & 0o022 != 0)
}

/// Runs the shell `command` with the functions of `supervisor.sh`. Returns the first line of its output.
fn ask(command: &str) -> String {
    let script = [include_str!("../../../../scripts/lib/supervisor.sh"), command].concat();
    program::script_output(&script).lines().next().unwrap_or_default().into()
}

/// Checks the permissions of the folder into which deploy will install the programs. That matters only if the daemon
/// runs as root, and the configuration uses `picored-dns`.
pub fn install_folder(report: &mut DoctorReport, config: &Config, folder: &Path) {
    let is_used = config.programs.iter().any(|program| files::starts_dns_program(Path::new(&program.text)));

    if is_used
        && geteuid().is_root()
        && let Err(why) = files::check_program_folder(folder)
    {
        let folder = folder.display();
        report.fail(&why, &format!("Run `chown root:root {folder}; chmod 755 {folder}` there."));
    }
}

/// Tests whether the user can write the state, the log and the control socket. The daemon creates what is missing, so
/// the nearest existing path must be writable.
pub fn rights(report: &mut DoctorReport, config: &Config, user: &str) {
    report.begin(Test::User, "");
    let folder = |file: &str| Path::new(file).parent().unwrap_or(Path::new("/")).to_owned();
    let mut paths = vec![("state", folder(&config.state)), ("control", folder(&config.control))];
    paths.extend(config.log.file.as_deref().map(|file| ("log.file", file.into())));
    // Keep the paths that cannot be written.
    paths.retain(|(_, path)| {
        path.ancestors().find(|it| it.exists()).is_none_or(|it| access(it, Access::WRITE_OK).is_err())
    });
    for (key, path) in &paths {
        let advice = match user {
            "root" => "Its file system may be read-only. Repair or remount that.".into(),
            _ => format!("Change its owner, or set \"{key}\" to a path below /var/lib/picored."),
        };
        report.fail(&format!("{user} cannot write {}", path.display()), &advice);
    }
    if paths.is_empty() {
        report.ok(&format!("{user} can write the state, the log and the control socket"));
    }
}

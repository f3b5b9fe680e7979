//! What sshd requires of root's account and of its `authorized_keys`, whichever server connects.
//!
//! The copy logs in as root with an SSH key. An *obstacle* is a reason why that login would fail, with its remedy.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::obstacle::LoginObstacle;
use super::rules::ONLY_COMMANDS;
use super::settings::SshdSettings;
use crate::driver::os::clock::unix_now;
use crate::tools::standby::disk;

/// Checks root's shell, root's password entry and, if sshd has `StrictModes`, the permissions of `authorized_keys`.
pub fn obstacles(settings: &SshdSettings) -> Vec<LoginObstacle> {
    let has_pam = settings.get("usepam") == Some("yes");
    let mut found = Vec::from_iter(of_shell());
    found.extend(of_password(has_pam));

    if settings.get("strictmodes") == Some("yes") {
        found.extend(of_modes());
    }
    found
}

/// Checks that root's shell runs commands, because sshd starts the command of a key with it.
fn of_shell() -> Option<LoginObstacle> {
    // Field 6, counted from 0, is the login shell.
    let shell = roots_entry("/etc/passwd").get(6).filter(|shell| !shell.is_empty())?.clone();
    let is_program = fs::metadata(&shell).is_ok_and(|found| found.is_file() && found.mode() & 0o111 != 0);
    if is_program && !["/nologin", "/false", "/true"].iter().any(|name| shell.ends_with(name)) {
        return None;
    }

    let mut obstacle = disabled(&format!("root's shell {shell} runs no commands"), "usermod -s /bin/sh root");
    obstacle.text += ". If root has a password, that also lets it log in at the console";
    Some(obstacle)
}

/// Checks whether root's account is locked or has expired. Without PAM, sshd reads /etc/shadow itself
/// (`platform_locked_account`). With PAM, the effect depends on the modules.
fn of_password(has_pam: bool) -> Vec<LoginObstacle> {
    let entry = roots_entry("/etc/shadow");
    // These fields are the day of the password's last change, its longest life in days, and the day on which the account
    // expires. Days count from 1970. A last change on day 0 demands a new password.
    let [changed, age_max, expiry] = [2, 4, 7].map(|field| entry.get(field)?.parse::<u64>().ok());
    let today = unix_now().as_secs() / DAY_SECS;
    let mut found = Vec::new();

    // Field 1 is the password's hash. A `!` before it locks the account.
    if !has_pam && entry.get(1).is_some_and(|hash| hash.starts_with('!')) {
        // The remedy sets the hash to `*`. No password matches that, but sshd does not take it for a lock.
        found.push(disabled("root's account is locked, and sshd does not use PAM", "usermod -p '*' root"));
    }
    if expiry.is_some_and(|expiry| expiry < today) {
        found.push(LoginObstacle {
            is_certain: !has_pam,
            ..disabled("root's account has expired", "chage -E -1 root")
        });
    }

    let is_too_old =
        changed.zip(age_max).is_some_and(|(changed, age_max)| changed.saturating_add(age_max) < today);
    if has_pam && (changed == Some(0) || is_too_old) {
        let cause = "root's password has expired, so sshd may run no command";
        found.push(LoginObstacle::possible(format!(
            "{cause} for the copy. Change the password with `passwd root`. If root has none, set `{ONLY_COMMANDS}` in \
             sshd_config, reload sshd, and run `chage -d -1 -M -1 root`"
        )));
    }
    found
}

/// Words an obstacle that keeps root from logging in at all. `command` enables the account again.
///
/// The remedy first limits root's SSH logins to keys with a fixed command, so that enabling the account opens no shell.
/// That limit locks nobody out, because root cannot log in now anyway.
fn disabled(cause: &str, command: &str) -> LoginObstacle {
    let text = format!(
        "no other server can log in here as root to copy the data, because {cause}. First set `{ONLY_COMMANDS}` in \
         sshd_config and reload sshd, so that root gets no shell over SSH. Then run `{command}`"
    );
    LoginObstacle { text, is_certain: true }
}

/// The fields of root's line in /etc/passwd or /etc/shadow.
fn roots_entry(path: &str) -> Vec<String> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let line = text.lines().find(|line| line.starts_with("root:")).unwrap_or_default();
    line.split(':').map(String::from).collect()
}

/// Checks that only root may write to `authorized_keys`, and to each folder above it up to root's home (`safe_path` in
/// misc.c).
fn of_modes() -> Vec<LoginObstacle> {
    let folder = disk::roots_ssh_folder();
    let home = folder.parent().and_then(|home| home.canonicalize().ok());
    let file = folder.join("authorized_keys");
    // The file's path without links. If the file does not exist yet, that of the nearest folder above it.
    let real = file.ancestors().find_map(|path| path.canonicalize().ok()).unwrap_or_default();

    let mut found = Vec::new();
    for path in real.ancestors() {
        found.extend(of_mode(path, &file));
        if Some(path) == home.as_deref() {
            break;
        }
    }
    found
}

/// Checks that root owns `path`, and that neither its group nor others may write to it. `keys` is the path of
/// `authorized_keys`, for the message.
fn of_mode(path: &Path, keys: &Path) -> Option<LoginObstacle> {
    let found = path.metadata().ok()?;
    if found.uid() == 0 && found.mode() & 0o022 == 0 {
        return None;
    }

    let (path, keys) = (path.display(), keys.display());
    let text = format!(
        "other users than root can change {path}, so sshd's StrictModes can refuse the key of the copy. Remove any key \
         that you don't trust from {keys}, and then run `chown root {path}; chmod go-w {path}`"
    );
    // Two cases are not certain. A folder that only its group can write to may pass, because Debian's sshd allows that if
    // root is the group's only member. And the file's own mode may not matter, because `install` replaces the file.
    let has_other_owner = found.uid() != 0;
    let is_world_writable = found.mode() & 0o002 != 0;
    Some(LoginObstacle { text, is_certain: found.is_dir() && (has_other_owner || is_world_writable) })
}

const DAY_SECS: u64 = 24 * 3_600;

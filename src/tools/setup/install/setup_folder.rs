//! The folder with the operator's answers. He copies it to the next server, where `install` finds it.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, lchown};
use std::path::{Path, PathBuf};

use super::terminal::say;
use crate::config::Config;
use crate::driver::disk::files;
use crate::tools::setup::init;
use crate::tools::web::includes::Files;
use crate::tools::web::includes::relay::in_url;

pub const FOLDER: &str = "picored-setup";

pub fn file() -> PathBuf {
    Path::new(FOLDER).join("picored.json")
}

/// The file says what root runs, so a folder that another user has left in /tmp does not count.
pub fn exists() -> Result<bool, String> {
    match fs::symlink_metadata(FOLDER) {
        Err(_) => Ok(false),
        Ok(folder) if folder.uid() == 0 || Some(folder.uid()) == sudo_id("SUDO_UID") => Ok(true),
        Ok(_) => {
            Err(format!("{FOLDER} belongs to another user. If you trust it, install {}", file().display()))
        }
    }
}

pub fn is_newer_than(installed: &str) -> bool {
    let modified = |path: &Path| path.metadata().and_then(|file| file.modified()).ok();
    let mut entries = fs::read_dir(FOLDER).into_iter().flatten().flatten();
    entries.any(|entry| modified(&entry.path()) > modified(installed.as_ref()))
}

/// A login with sudo gets the folder, so that scp can read it.
pub fn write(contents: &Files) -> Result<(), String> {
    let give_away = |path: &Path| lchown(path, sudo_id("SUDO_UID"), sudo_id("SUDO_GID"));
    let fill = || -> io::Result<()> {
        for (installed, text) in contents {
            let path = Path::new(FOLDER).join(Path::new(installed).file_name().unwrap_or_default());
            init::write_private(&path, text)?;
            give_away(&path)?;
        }
        give_away(FOLDER.as_ref())
    };

    let created = DirBuilder::new().mode(0o700).create(FOLDER);
    let written = created.and_then(|()| fill().inspect_err(|_| drop(fs::remove_dir_all(FOLDER))));
    written.map_err(|error| format!("cannot write {FOLDER}: {}", files::reason(&error)))
}

/// A copy that has passed through Windows is readable by all.
pub fn protect() {
    let _ = rustix::fs::chmod(FOLDER, rustix::fs::Mode::RWXU);
}

/// They work in any shell, also on Windows. dropbear has no SFTP, which scp uses unless it gets `-O`.
pub fn show_commands(config: &Config, absent: &[String], has_dropbear: bool) {
    let user = std::env::var("SUDO_USER").unwrap_or("root".into());
    let sudo = if user == "root" { "" } else { "sudo " };
    let scp = if has_dropbear { "scp -O -r" } else { "scp -r" };
    let address =
        |name: &str| config.servers.iter().find(|entry| *entry.name == *name)?.addrs.first().copied();

    let own = std::env::current_exe().unwrap_or_default();
    let program = own.file_name().unwrap_or_default().display();
    let folder = std::path::absolute(FOLDER).unwrap_or_default();
    let folder = folder.strip_prefix(home_of(&user).unwrap_or_default()).unwrap_or(&folder);

    say("\nNext, run this on your own machine, in the folder with the program:\n");
    if let Some(addr) = address(&config.agent.membership.node) {
        say(&format!("  {scp} {user}@{}:{} .", in_url(addr), folder.display()));
    }
    for addr in absent.iter().filter_map(|name| address(name)) {
        say(&format!("  {scp} {program} {FOLDER} {user}@{}:", in_url(addr)));
        say(&format!("  ssh -t {user}@{addr} \"chmod +x {program} && {sudo}./{program} install\""));
    }
}

/// scp's relative paths begin there. sudo has replaced `HOME`.
fn home_of(user: &str) -> Option<String> {
    let passwd = fs::read_to_string("/etc/passwd").ok()?;
    let entry = passwd.lines().find(|line| line.split(':').next() == Some(user))?;
    entry.split(':').nth(5).map(String::from)
}

fn sudo_id(variable: &str) -> Option<u32> {
    std::env::var(variable).ok()?.parse().ok()
}

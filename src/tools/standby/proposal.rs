//! Searches this server's containers for databases and for WordPress's files, and finds the command that restarts the application.
//!
//! `install` asks the operator what the standbys should copy, and proposes what is found here. Each folder or database
//! is one *entry* of the app's setting `copy`, such as `mariadb:shop@db` for the database shop in the container db.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::database::{self, OmittedTables};
use super::docker::{self, Container};
use super::{disk, writers};
use crate::config::data::Data;

/// For each kind of database, the environment variables from which its official image takes the database's name. The
/// first variable that is set counts.
const NAME_VARIABLES: [(&str, [&str; 2]); 2] =
    [("mariadb", ["MARIADB_DATABASE", "MYSQL_DATABASE"]), ("postgresql", ["POSTGRES_DB", "POSTGRES_USER"])];
/// Where the official image has WordPress. Besides `wp-content`, that is its core, which updates itself, and `wp-config.php` with
/// the keys of its logins.
const WORDPRESS: &str = "/var/www/html";

/// The entries that `install` proposes for `copy`.
#[derive(Default)]
pub struct Proposal {
    pub folders: Vec<String>,
    pub databases: Vec<String>,
}

/// Looks through all running containers.
pub fn find() -> Proposal {
    let mut proposal = Proposal::default();
    for container in Container::running() {
        let content =
            container.on_host(&Path::new(WORDPRESS).join("wp-content")).filter(|folder| folder.is_dir());
        let whole = container
            .on_host(Path::new(WORDPRESS))
            .filter(|folder| content == Some(folder.join("wp-content")));
        proposal.folders.extend(whole.or(content).map(|folder| folder.display().to_string()));
        proposal.databases.extend(database_in(&container));
    }
    // A folder may have been found twice, because the web server's container may mount the same volume.
    proposal.folders.sort();
    proposal.folders.dedup();
    proposal
}

/// The entry of `copy` for the database in this container, if it has one.
///
/// An application's container often has the same variables, so the database must also answer there.
fn database_in(container: &Container) -> Option<String> {
    for (kind, variables) in NAME_VARIABLES {
        let mut name = variables.into_iter().find_map(|variable| container.variable(variable));
        // PostgreSQL's image always sets `PGDATA`. Without the other variables, its database is called `postgres`.
        if name.is_none() && kind == "postgresql" && container.variable("PGDATA").is_some() {
            name = Some("postgres");
        }
        let Some(name) = name else { continue };

        let entry = format!("{kind}:{name}@{}", container.name());
        if is_reachable(&entry) {
            return Some(entry);
        }
    }
    None
}

/// Whether the database that this entry of `copy` names answers a query.
fn is_reachable(entry: &str) -> bool {
    let database = Data::parse(entry).and_then(|data| database::open(data, OmittedTables::default()).ok());
    // Any query would do. `births`, which lists the oldest tables, is a quick one.
    database.is_some_and(|database| database.births().is_ok())
}

/// The proposal for `role_command`: the command that restarts the services and containers which have a file of these entries of
/// `copy` open for writing. It is empty if none of them can be named, and `None` if no program has such a file open.
pub fn restart_command(entries: &[String]) -> Option<String> {
    let (open, mut processes) = (writers::open_files(), BTreeSet::new());
    for entry in entries {
        let Some(Data::Folder(path) | Data::Sqlite(path)) = Data::parse(entry) else { continue };
        let Ok(path) = disk::resolve(path) else { continue };
        let _ = disk::walk(&path, &[], &mut |_, found| {
            let holders = open.iter().filter(|file| (file.device, file.inode) == (found.dev(), found.ino()));
            processes.extend(holders.map(|file| &file.process));
        });
    }
    if processes.is_empty() {
        return None;
    }
    let groups = processes.iter().filter_map(|process| fs::read_to_string(process.join("cgroup")).ok());
    let commands = BTreeSet::from_iter(groups.filter_map(|group| match owner(&group)? {
        Owner::Container(id) => {
            Some(format!("{} restart {}", docker::engine_name(), Container::named(id).ok()?.name()))
        }
        Owner::Service(unit) => Some(format!("systemctl restart {unit}")),
    }));
    Some(Vec::from_iter(commands).join(" && "))
}

/// What has started a process.
#[derive(Debug, PartialEq)]
enum Owner<'a> {
    /// The container with this ID.
    Container(&'a str),
    Service(&'a str),
}

/// Reads the owner from /proc/PID/cgroup. A service that only starts other programs does not count.
fn owner(cgroup: &str) -> Option<Owner<'_>> {
    let is_id = |word: &&str| word.len() == 64 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    if let Some(id) = cgroup.split(['/', '-', '.', '\n']).find(is_id) {
        return Some(Owner::Container(id));
    }
    let path = cgroup.lines().find_map(|line| line.split_once(":/system.slice/"))?.1;
    let unit = path.split('/').find_map(|name| name.strip_suffix(".service"))?;
    let is_plain = unit.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.@".contains(&byte));
    (is_plain && !["cron", "crond", "ssh", "sshd", "rc-local"].contains(&unit))
        .then_some(Owner::Service(unit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_belongs_to_its_container_or_service() {
        let id = "0123456789abcdef".repeat(4);
        for (cgroup, expected) in [
            (format!("0::/system.slice/docker-{id}.scope\n"), Some(Owner::Container(&id))),
            (format!("4:memory:/docker/{id}\n0::/\n"), Some(Owner::Container(&id))),
            ("0::/system.slice/gitea.service\n".into(), Some(Owner::Service("gitea"))),
            (
                "0::/system.slice/system-app.slice/app@shop.service/main\n".into(),
                Some(Owner::Service("app@shop")),
            ),
            ("0::/system.slice/cron.service\n".into(), None),
            ("0::/user.slice/user-1000.slice/user@1000.service/app.slice/a.service\n".into(), None),
        ] {
            assert_eq!(owner(&cgroup), expected, "{cgroup}");
        }
    }
}

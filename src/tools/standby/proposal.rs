//! Searches this server's containers for databases and for WordPress's uploads.
//!
//! `install` asks the operator what the standbys should copy, and proposes what is found here. Each folder or database
//! is one *entry* of the app's setting `copy`, such as `mariadb:shop@db` for the database shop in the container db.

use std::path::Path;

use super::database;
use super::docker::Container;
use crate::config::data::Data;

/// For each kind of database, the environment variables from which its official image takes the database's name. The
/// first variable that is set counts.
const NAME_VARIABLES: [(&str, [&str; 2]); 2] =
    [("mariadb", ["MARIADB_DATABASE", "MYSQL_DATABASE"]), ("postgresql", ["POSTGRES_DB", "POSTGRES_USER"])];
/// Where the official image of WordPress has its uploads, plugins and themes.
const WORDPRESS_CONTENT: &str = "/var/www/html/wp-content";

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
        let content = container.on_host(Path::new(WORDPRESS_CONTENT)).filter(|folder| folder.is_dir());
        proposal.folders.extend(content.map(|folder| folder.display().to_string()));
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
    let database = Data::parse(entry).and_then(|data| database::open(data).ok());
    // Any query would do. `births`, which lists the oldest tables, is a quick one.
    database.is_some_and(|database| database.births().is_ok())
}

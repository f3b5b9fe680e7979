//! The roles that a database needs. A standby creates those that it lacks, but gives none of them power over the whole server.
//!
//! If the standby already has a role, its password and settings are left as they are, because the application there may
//! depend on them. Once the password changes on the source, the standby takes the new one.
//!
//! The *source* is the server that gives the copy. What the standby does not change by itself becomes a *lack*: a sentence
//! that tells the operator what to run. `role_queries.rs` has the SQL that lists the roles.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::client::{Client, identifier, literal};
use super::role_queries::{self, OWN_ROLES, ROLES};
use crate::tools::standby::database::applied::Applied;

#[derive(Serialize, Deserialize)]
pub struct Role {
    name: String,
    /// The role's attributes that reach beyond one database, such as `SUPERUSER`, or empty.
    powers: String,
    /// The role's settings that decide which tables it can use. For example, the key `search_path` has the value
    /// `search_path TO 'shop'`.
    #[serde(default)]
    settings: BTreeMap<String, String>,
    /// The hash of its password. That of a superuser is never copied.
    password: Option<String>,
    /// The statements that create the role without its `powers`.
    creation: String,
    /// The roles that it is a member of, quoted where necessary.
    member_of: Vec<String>,
}

/// The roles that the database needs, for the source's dump.
pub fn read(client: &Client) -> Result<Vec<Role>, String> {
    select(client, ROLES)
}

fn select(client: &Client, query: &str) -> Result<Vec<Role>, String> {
    client.rows(&role_queries::expand(query))
}

/// Creates the missing roles and memberships. Returns what is left for the operator to do.
pub fn follow(client: &Client, source: &[Role], applied: &mut Applied) -> Result<Vec<String>, String> {
    let own = select(client, OWN_ROLES)?;
    let own = BTreeMap::from_iter(own.iter().map(|role| (&*role.name, role)));

    // Compare each role with ours. Collect the SQL that is safe to run, and leave the rest to the operator.
    let (mut creations, mut grants, mut lacks) = (String::new(), String::new(), Vec::new());
    for role in source {
        let (here, name) = (own.get(&*role.name), identifier(&role.name));
        match here {
            None => creations += &role.creation,
            Some(here) => lacks.extend(settings_lack(role, here)),
        }
        if let Some(password) = &role.password
            && here.is_some_and(|here| here.powers.is_empty())
            && applied.has_other_password(&role.name, password)
        {
            grants += &format!("ALTER ROLE {name} PASSWORD {};\n", literal(password));
        }
        if lacks_powers(role, here.copied()) {
            let powers = &role.powers;
            lacks.push(format!("the role {name} is no {powers} here; in psql, run `ALTER ROLE {name} {powers}`, and set its password"));
        }

        for group in &role.member_of {
            if here.is_some_and(|here| here.member_of.contains(group)) {
                continue;
            }
            if is_powerful(group, &own) {
                lacks.push(format!(
                    "the role {name} is no member of {group} here; in psql, run `GRANT {group} TO {name}`"
                ));
            } else {
                grants += &format!("GRANT {group} TO {name};\n");
            }
        }
    }
    if !creations.is_empty() || !grants.is_empty() {
        client.query(&format!("BEGIN READ WRITE;\n{creations}\n{grants}COMMIT;"))?;
    }
    for role in source {
        applied.note_password(&role.name, role.password.as_deref().unwrap_or_default());
    }

    revoke_ended_memberships(client, source, applied);
    Ok(lacks)
}

/// Revokes the memberships that the source had at an earlier load, which `applied` remembers, and no longer has.
fn revoke_ended_memberships(client: &Client, source: &[Role], applied: &mut Applied) {
    let mut revocations = BTreeSet::new();
    for role in source {
        let name = identifier(&role.name);
        revocations.extend(role.member_of.iter().map(|group| format!("REVOKE {group} FROM {name};")));
    }
    for revocation in applied.follow_rights(revocations) {
        // The operator may have dropped either role here too.
        let _ = client.query(&revocation);
    }
}

/// Whether the role has `powers` on the source that it does not have here. A superuser has all powers.
fn lacks_powers(source: &Role, here: Option<&Role>) -> bool {
    let has_them = here.is_some_and(|here| here.powers == source.powers || here.powers == "SUPERUSER");
    !source.powers.is_empty() && !has_them
}

/// Whether membership in the role `group` reaches beyond one database, so that only the operator may grant it. That is
/// so if the role is built in, or if it has `powers` here. `own` has this server's roles.
fn is_powerful(group: &str, own: &BTreeMap<&str, &Role>) -> bool {
    group.starts_with("pg_") || own.get(group.trim_matches('"')).is_some_and(|role| !role.powers.is_empty())
}

/// Tells the operator how to bring one of a role's settings in line with the source's, if any differs.
fn settings_lack(source: &Role, here: &Role) -> Option<String> {
    let missing = source.settings.iter().find(|(name, setting)| here.settings.get(*name) != Some(setting));
    let extra = here.settings.keys().find(|name| !source.settings.contains_key(*name));
    let change = match missing {
        Some((_, setting)) => format!("SET {setting}"),
        None => format!("RESET {}", extra?),
    };
    let name = identifier(&source.name);
    Some(format!("the role {name} has other settings here; in psql, run `ALTER ROLE {name} {change}`"))
}

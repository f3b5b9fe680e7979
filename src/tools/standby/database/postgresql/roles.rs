//! The roles that a database needs. A standby creates those that it lacks, but gives none of them power over the whole server.
//!
//! A role that the standby has keeps its password and its settings, because the application there may depend on them.
//!
//! The *source* is the server that gives the copy. What the standby does not change by itself becomes a *lack*: a sentence
//! that tells the operator what to run. In the queries, `POWERS`, `VITAL` and `SETTING` are replaced with the constants of
//! those names.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::client::{Client, identifier};
use crate::tools::standby::database::applied::Applied;

/// Turns the setting in `pair`, such as `work_mem=1MB`, into `work_mem TO '1MB'`. A list's items must be quoted one by one.
pub const SETTING: &str = r#"(SELECT format('%I TO %s', name, CASE
        WHEN name IN ('search_path', 'temp_tablespaces', 'session_preload_libraries', 'local_preload_libraries')
        THEN (SELECT COALESCE(string_agg(quote_literal(COALESCE(replace(item[1], '""', '"'), item[2])), ', '), '''''')
              FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^, ]+)', 'g') item)
        ELSE quote_literal(value) END)
    FROM split_part(pair, '=', 1) name, substr(pair, length(name) + 2) value)"#;
/// The attributes that reach beyond one database and matter to a site.
const POWERS: &str = "concat_ws(' ', CASE WHEN rolsuper THEN 'SUPERUSER' END, CASE WHEN rolbypassrls AND NOT rolsuper THEN 'BYPASSRLS' END)";
/// A role's settings for the whole server that decide which tables it finds, and whether it can write to them.
const VITAL: &str = "(SELECT COALESCE(json_object_agg(split_part(pair, '=', 1), SETTING), '{}') FROM pg_db_role_setting, unnest(setconfig) pair
    WHERE setrole = role.oid AND setdatabase = 0 AND pair ~ '^(search_path|role|default_transaction_read_only)=')";
/// The roles that own something in the database, have rights in it or settings for it, and their members. PostgreSQL keeps no
/// such record for its first role, whose OID is 10.
const ROLES: &str = "WITH RECURSIVE here AS (SELECT oid, datdba FROM pg_database WHERE datname = current_database()),
    needed (id) AS (
        SELECT refobjid FROM pg_shdepend, here WHERE refclassid = 'pg_authid'::regclass
            AND (dbid = here.oid OR (classid = 'pg_database'::regclass AND objid = here.oid))
        UNION SELECT 10::oid
        UNION SELECT setrole FROM pg_db_role_setting, here WHERE setdatabase = here.oid
        UNION SELECT member FROM pg_auth_members JOIN needed ON roleid = id)
    SELECT rolname AS name, POWERS AS powers, VITAL AS settings,
        format('CREATE ROLE %I %s %s %s CONNECTION LIMIT %s PASSWORD %L %s;', rolname,
            CASE WHEN rolcanlogin THEN 'LOGIN' END, CASE WHEN NOT rolinherit THEN 'NOINHERIT' END, CASE WHEN rolcreatedb THEN 'CREATEDB' END,
            rolconnlimit, CASE WHEN NOT rolsuper THEN rolpassword END, 'VALID UNTIL ' || quote_literal(rolvaliduntil))
        || COALESCE((SELECT string_agg(format('ALTER ROLE %I SET %s;', rolname, SETTING), '')
                     FROM pg_db_role_setting, unnest(setconfig) pair WHERE setrole = role.oid AND setdatabase = 0), '') AS creation,
        ARRAY(SELECT DISTINCT roleid::regrole::text FROM pg_auth_members WHERE member = role.oid
              AND (roleid IN (SELECT id FROM needed) OR pg_get_userbyid(roleid) ~ '^pg_(read|write)_all_data$') ORDER BY 1) AS member_of
    FROM pg_authid role WHERE oid IN (SELECT id FROM needed) AND rolname !~ '^pg_' ORDER BY rolname";
const OWN_ROLES: &str = "SELECT rolname AS name, POWERS AS powers, VITAL AS settings, '' AS creation,
    ARRAY(SELECT roleid::regrole::text FROM pg_auth_members WHERE member = role.oid) AS member_of FROM pg_authid role";

#[derive(Serialize, Deserialize)]
pub struct Role {
    name: String,
    /// The role's attributes from [`POWERS`], such as `SUPERUSER`, or empty.
    powers: String,
    /// The role's settings from [`VITAL`] by their names, such as `search_path TO 'shop'`.
    #[serde(default)]
    settings: BTreeMap<String, String>,
    /// The statements that create the role without its `powers`.
    creation: String,
    /// The roles that it is a member of, quoted where necessary.
    member_of: Vec<String>,
}

pub fn read(client: &Client) -> Result<Vec<Role>, String> {
    select(client, ROLES)
}

fn select(client: &Client, query: &str) -> Result<Vec<Role>, String> {
    client.rows(&query.replace("POWERS", POWERS).replace("VITAL", VITAL).replace("SETTING", SETTING))
}

/// Creates the missing roles and memberships. Returns what is left for the operator to do.
pub fn follow(client: &Client, source: &[Role], applied: &mut Applied) -> Result<Vec<String>, String> {
    let own = select(client, OWN_ROLES)?;
    let own = BTreeMap::from_iter(own.iter().map(|role| (&*role.name, role)));
    // Membership in a built-in role, or in one that has powers here, reaches beyond this database. Only the operator may
    // grant it.
    let is_powerful = |group: &str| {
        group.starts_with("pg_")
            || own.get(group.trim_matches('"')).is_some_and(|role| !role.powers.is_empty())
    };

    let (mut creations, mut grants, mut lacks) = (String::new(), String::new(), Vec::new());
    for role in source {
        let (here, name) = (own.get(&*role.name), identifier(&role.name));
        match here {
            None => creations += &role.creation,
            Some(here) => {
                if let Some(change) = other_setting(role, here) {
                    lacks.push(format!(
                        "the role {name} has other settings here; in psql, run `ALTER ROLE {name} {change}`"
                    ));
                }
            }
        }
        // The role has powers on the source, and here it is missing or has others. A superuser has them all.
        if !role.powers.is_empty()
            && here.is_none_or(|here| here.powers != role.powers && here.powers != "SUPERUSER")
        {
            let powers = &role.powers;
            lacks.push(format!("the role {name} is no {powers} here; in psql, run `ALTER ROLE {name} {powers}`, and set its password"));
        }

        for group in
            role.member_of.iter().filter(|group| here.is_none_or(|here| !here.member_of.contains(group)))
        {
            if is_powerful(group) {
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

    let memberships =
        source.iter().flat_map(|role| role.member_of.iter().map(|group| (group, identifier(&role.name))));
    for revocation in applied
        .follow_rights(memberships.map(|(group, name)| format!("REVOKE {group} FROM {name};")).collect())
    {
        // The operator may have dropped either role here too.
        let _ = client.query(&revocation);
    }
    Ok(lacks)
}

/// The end of an `ALTER ROLE` that brings one setting in line with the source's.
fn other_setting(source: &Role, here: &Role) -> Option<String> {
    let missing = source.settings.iter().find(|(name, setting)| here.settings.get(*name) != Some(setting));
    let extra = here.settings.keys().find(|name| !source.settings.contains_key(*name));
    missing.map(|(_, setting)| format!("SET {setting}")).or(extra.map(|name| format!("RESET {name}")))
}

//! The accounts that a database needs. A standby creates those that it lacks, and gives them rights only in that database.
//!
//! An account that the standby has keeps its password, because the application there may depend on it.
//!
//! The *source* is the server that gives the copy. A *lack* is something that this server would miss as the primary.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::client::{Client, identifier, literal};
use crate::tools::standby::database::applied::Applied;

/// The global privileges that can also be granted for one database.
const DATABASE_PRIVILEGES: &str = "'SELECT', 'INSERT', 'UPDATE', 'DELETE', 'CREATE', 'DROP', 'REFERENCES', 'INDEX', 'ALTER', \
    'CREATE TEMPORARY TABLES', 'LOCK TABLES', 'EXECUTE', 'CREATE VIEW', 'SHOW VIEW', 'CREATE ROUTINE', 'ALTER ROUTINE', 'EVENT', 'TRIGGER'";
/// Lists the rights in the database. Each row has `USER@HOST`, a privilege, and what it is for. Rights whose table is gone
/// are left out, because they could not be granted again.
const GRANTS: &str = "SELECT grantee, privilege_type, '*' FROM information_schema.schema_privileges WHERE DATABASE() LIKE table_schema
    UNION SELECT grantee, privilege_type, QUOTED(table_name) FROM information_schema.table_privileges
        JOIN information_schema.tables USING (table_schema, table_name) WHERE table_schema = DATABASE()
    UNION SELECT grantee, CONCAT(privilege_type, ' (', QUOTED(column_name), ')'), QUOTED(table_name) FROM information_schema.column_privileges
        JOIN information_schema.columns USING (table_schema, table_name, column_name) WHERE table_schema = DATABASE()";
const ROUTINE_GRANTS: &str =
    "SELECT User, Host, Routine_type, Routine_name, Proc_priv FROM mysql.procs_priv WHERE Db = DATABASE()";
/// Lists the members of all roles. Each row has a role's `USER@HOST`, and that of one of its members.
const MARIADB_MEMBERS: &str = "SELECT CONCAT(Role, '@'), CONCAT(User, '@', Host) FROM mysql.roles_mapping";
const MYSQL_MEMBERS: &str = "/*!80000 SELECT CONCAT(FROM_USER, '@', FROM_HOST), CONCAT(TO_USER, '@', TO_HOST) FROM mysql.role_edges */; DO 0";
/// The accounts whose rights the views, triggers, routines and events run with.
const DEFINERS: &str = "SELECT definer FROM information_schema.views WHERE table_schema = DATABASE();
    SELECT definer FROM information_schema.triggers WHERE trigger_schema = DATABASE();
    SELECT definer FROM information_schema.routines WHERE routine_schema = DATABASE();
    SELECT definer FROM information_schema.events WHERE event_schema = DATABASE()";

#[derive(Default, Serialize, Deserialize)]
pub struct Account {
    user: String,
    /// The host that the account logs in from. It is empty for a role of MariaDB.
    host: String,
    /// The statement that creates it.
    creation: String,
    /// Set if a view, trigger, routine or event of the database runs with this account's rights.
    is_definer: bool,
    /// Set if it has rights on the whole server.
    #[serde(skip)]
    is_admin: bool,
    /// Set if it was given rights in this database in particular, or may write to all without being an administrator.
    #[serde(skip)]
    has_own_grants: bool,
    /// Its rights in the database, such as `SELECT ON *` or ``EXECUTE ON FUNCTION `f` ``. The global ones count as rights on `*`,
    /// and those of its roles as its own.
    rights: BTreeSet<String>,
}

/// All accounts of the server, by `USER@HOST`.
type Accounts = BTreeMap<String, Account>;

/// The accounts that have rights in the database, or that something in it runs as.
pub fn read(client: &Client) -> Result<Vec<Account>, String> {
    let mut needed = Vec::from_iter(read_all(client)?.into_values());
    needed.retain(|account| !account.user.is_empty() && (account.is_definer || account.has_own_grants));

    // MySQL's hashes have bytes that are no text.
    let as_text = if client.server.version.is_mariadb {
        ""
    } else {
        "/*!80017 SET print_identified_with_as_hex = 1 */; "
    };
    for account in &mut needed {
        account.creation = if account.host.is_empty() {
            format!("CREATE ROLE {}", account.name())
        } else if account.is_admin {
            // An administrator's password stays on his server.
            format!("CREATE USER {} ACCOUNT LOCK", account.name())
        } else {
            client.query(&format!("{as_text}SHOW CREATE USER {}", account.name()))?.concat().concat()
        };
    }
    Ok(needed)
}

/// Creates the missing accounts. Returns what is left for the operator to do.
pub fn create_missing(client: &Client, source: &[Account]) -> Result<Vec<String>, String> {
    let (own, mut lacks) = (read_all(client)?, Vec::new());
    let is_from_source = |account: &Account| source.iter().any(|known| known.key() == account.key());

    for account in source.iter().filter(|account| !own.contains_key(&account.key())) {
        // A namesake is an account that only this server has, with the same user and another host. The application here
        // probably logs in with it. The server might prefer a second account of that name, with another password, so none is
        // created.
        let has_namesake =
            own.values().any(|other| other.user == account.user && !other.is_admin && !is_from_source(other));
        let result = match (has_namesake, account.is_definer) {
            (true, false) => Ok(()),
            (true, true) => Err("an account of that name has another host".into()),
            (false, _) => client.query(&account.creation).map(drop),
        };
        if let Err(why) = result {
            lacks.push(format!(
                "the database's account {} is missing here; create it as on the primary ({why})",
                account.key()
            ));
        }
    }
    Ok(lacks)
}

/// Grants the missing rights, and revokes those that the source has revoked. The tables and routines must exist.
pub fn follow_rights(
    client: &Client,
    source: &[Account],
    applied: &mut Applied,
) -> Result<Vec<String>, String> {
    let own = read_all(client)?;
    let (mut grants, mut revocations) = (String::new(), BTreeSet::new());

    for account in source {
        let Some(here) = own.get(&account.key()) else { continue };
        for right in account.rights.difference(&here.rights) {
            grants += &format!("GRANT {right} TO {};\n", account.name());
        }
        revocations
            .extend(account.rights.iter().map(|right| format!("REVOKE {right} FROM {};\n", account.name())));
    }

    let revocations = applied.follow_rights(revocations).concat();
    if !revocations.is_empty() {
        // A right that has gone with its table or its account gives an error.
        client.run_all(&revocations)?;
    }
    let errors = if grants.is_empty() { Vec::new() } else { client.run_all(&grants)? };
    Ok(errors
        .iter()
        .take(1)
        .map(|error| format!("an account lacks a right here; compare SHOW GRANTS on both servers ({error})"))
        .collect())
}

fn read_all(client: &Client) -> Result<Accounts, String> {
    let quoted = |column| format!("CONCAT('`', REPLACE({column}, '`', '``'), '`')");
    let grants = GRANTS
        .replace("QUOTED(table_name)", &quoted("table_name"))
        .replace("QUOTED(column_name)", &quoted("column_name"));
    let global = format!(
        "SELECT grantee, privilege_type FROM information_schema.user_privileges WHERE privilege_type IN ('SUPER', {DATABASE_PRIVILEGES})"
    );
    let members = if client.server.version.is_mariadb { MARIADB_MEMBERS } else { MYSQL_MEMBERS };
    let queries = ["SELECT User, Host FROM mysql.user", &global, &grants, ROUTINE_GRANTS, DEFINERS, members]
        .map(String::from);
    let [users, global, grants, routine_grants, definers, members] = &client.query_each(&queries)?[..] else {
        return Err("the database server has not answered all queries".into());
    };

    let mut accounts = Accounts::new();
    for row in users {
        let account = Account { user: row[0].clone(), host: row[1].clone(), ..Account::default() };
        accounts.insert(account.key(), account);
    }
    for row in global {
        let Some(account) = accounts.get_mut(&key_of_grantee(&row[0])) else { continue };
        match &*row[1] {
            "SUPER" => account.is_admin = true,
            privilege => _ = account.rights.insert(format!("{privilege} ON *")),
        }
    }

    // An account that may insert into every database, and is no administrator, is probably that of the site.
    for row in global.iter().filter(|row| row[1] == "INSERT") {
        accounts.entry(key_of_grantee(&row[0])).and_modify(|writer| writer.has_own_grants = !writer.is_admin);
    }

    let mut rights = Vec::from_iter(
        grants.iter().map(|row| (key_of_grantee(&row[0]), format!("{} ON {}", row[1], row[2]))),
    );
    for row in routine_grants {
        let [user, host, kind, name, privileges] = &row[..] else { continue };
        let privileges = privileges.split(',').filter(|privilege| !matches!(*privilege, "" | "Grant"));
        rights.extend(privileges.map(|privilege| {
            (format!("{user}@{host}"), format!("{privilege} ON {kind} {}", identifier(name)))
        }));
    }
    for (key, right) in rights {
        if let Some(account) = accounts.get_mut(&key)
            && !right.starts_with("USAGE")
        {
            account.has_own_grants = true;
            account.rights.insert(right);
        }
    }
    for row in definers {
        accounts.entry(row[0].clone()).and_modify(|account| account.is_definer = true);
    }
    // A role can be a member of another role, so repeat until no account gains a right.
    let mut has_gained = true;
    while has_gained {
        has_gained = false;
        for row in members {
            has_gained |= inherit(&mut accounts, &row[0], &row[1]);
        }
    }
    Ok(accounts)
}

/// Gives a member its role's rights. Returns whether it has gained any.
fn inherit(accounts: &mut Accounts, role: &str, member: &str) -> bool {
    let Some(role) = accounts.get(role).filter(|role| role.has_own_grants) else { return false };
    let rights = role.rights.clone();
    let Some(member) = accounts.get_mut(member).filter(|member| !member.is_admin) else { return false };

    let has_gained = !member.has_own_grants || !rights.is_subset(&member.rights);
    member.has_own_grants = true;
    member.rights.extend(rights);
    has_gained
}

/// Turns `'USER'@'HOST'` into `USER@HOST`.
fn key_of_grantee(grantee: &str) -> String {
    let inner = grantee.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).unwrap_or(grantee);
    inner.replace("'@'", "@")
}

impl Account {
    fn key(&self) -> String {
        format!("{}@{}", self.user, self.host)
    }

    /// The account's name, quoted for a statement.
    fn name(&self) -> String {
        match &*self.host {
            "" => literal(&self.user),
            host => format!("{}@{}", literal(&self.user), literal(host)),
        }
    }
}

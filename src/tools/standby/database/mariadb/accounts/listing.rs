//! Lists all accounts of a MariaDB or MySQL server, with their rights in one database.
//!
//! An account can have such a right in three ways: on the whole server, by a grant for the database or something in it, or
//! through a role. All three end up in `Account::rights`, in the form that `GRANT` takes, such as `SELECT ON *`.

use std::collections::BTreeMap;

use super::Account;
use crate::tools::standby::database::mariadb::client::{Client, Row, identifier};

/// The global privileges that can also be granted for one database.
const DATABASE_PRIVILEGES: &str = "'SELECT', 'INSERT', 'UPDATE', 'DELETE', 'CREATE', 'DROP', 'REFERENCES', 'INDEX', 'ALTER', \
    'CREATE TEMPORARY TABLES', 'LOCK TABLES', 'EXECUTE', 'CREATE VIEW', 'SHOW VIEW', 'CREATE ROUTINE', 'ALTER ROUTINE', 'EVENT', 'TRIGGER'";
/// Lists the rights in the database. Each row has `'USER'@'HOST'`, a privilege, and its table or `*`. Rights whose
/// table is gone are left out, because they could not be granted again. [`read_all`] replaces `QUOTED(…)` by
/// [`quoted`].
const GRANTS: &str = "SELECT grantee, privilege_type, '*' FROM information_schema.schema_privileges WHERE DATABASE() LIKE table_schema
    UNION SELECT grantee, privilege_type, QUOTED(table_name) FROM information_schema.table_privileges
        JOIN information_schema.tables USING (table_schema, table_name) WHERE table_schema = DATABASE()
    UNION SELECT grantee, CONCAT(privilege_type, ' (', QUOTED(column_name), ')'), QUOTED(table_name) FROM information_schema.column_privileges
        JOIN information_schema.columns USING (table_schema, table_name, column_name) WHERE table_schema = DATABASE()";
/// Lists the rights on the database's functions and procedures.
const ROUTINE_GRANTS: &str =
    "SELECT User, Host, Routine_type, Routine_name, Proc_priv FROM mysql.procs_priv WHERE Db = DATABASE()";
/// Lists the members of all roles. Each row has a role's `USER@HOST`, and that of one of its members.
const MARIADB_MEMBERS: &str = "SELECT CONCAT(Role, '@'), CONCAT(User, '@', Host) FROM mysql.roles_mapping";
/// The same for MySQL. Only version 8 and later have roles and execute the comment. `DO 0` does nothing.
const MYSQL_MEMBERS: &str = "/*!80000 SELECT CONCAT(FROM_USER, '@', FROM_HOST), CONCAT(TO_USER, '@', TO_HOST) FROM mysql.role_edges */; DO 0";
/// The accounts whose rights the views, triggers, routines and events run with.
const DEFINERS: &str = "SELECT definer FROM information_schema.views WHERE table_schema = DATABASE();
    SELECT definer FROM information_schema.triggers WHERE trigger_schema = DATABASE();
    SELECT definer FROM information_schema.routines WHERE routine_schema = DATABASE();
    SELECT definer FROM information_schema.events WHERE event_schema = DATABASE()";

/// All accounts of the server, by `USER@HOST`.
type Accounts = BTreeMap<String, Account>;

/// Reads all accounts, with their rights in the client's database.
pub fn read_all(client: &Client) -> Result<Accounts, String> {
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
    add_global_rights(&mut accounts, global);
    add_grants(&mut accounts, grants, routine_grants);
    // A definer is an account with whose rights a view, trigger, routine or event runs.
    for row in definers {
        accounts.entry(row[0].clone()).and_modify(|account| account.is_definer = true);
    }
    add_rights_of_roles(&mut accounts, members);
    Ok(accounts)
}

/// Adds the rights on the whole server. Each row in `global` has an account and one such privilege.
fn add_global_rights(accounts: &mut Accounts, global: &[Row]) {
    for row in global {
        let Some(account) = accounts.get_mut(&key_of_grantee(&row[0])) else { continue };
        match &*row[1] {
            "SUPER" => account.is_admin = true,
            privilege => _ = account.rights.insert(format!("{privilege} ON *")),
        }
    }

    // An account that may insert into every database, and is no administrator, is probably that of the site. So it gets
    // `has_own_grants`, which marks the accounts that a standby needs for this database.
    for row in global.iter().filter(|row| row[1] == "INSERT") {
        accounts.entry(key_of_grantee(&row[0])).and_modify(|writer| writer.has_own_grants = !writer.is_admin);
    }
}

/// Adds the answers to [`GRANTS`] and [`ROUTINE_GRANTS`].
fn add_grants(accounts: &mut Accounts, grants: &[Row], routine_grants: &[Row]) {
    for row in grants {
        add_grant(accounts, &key_of_grantee(&row[0]), format!("{} ON {}", row[1], row[2]));
    }
    for row in routine_grants {
        let [user, host, kind, name, privileges] = &row[..] else { continue };
        // `Grant` stands for `GRANT OPTION`, which is not copied.
        for privilege in privileges.split(',').filter(|privilege| !matches!(*privilege, "" | "Grant")) {
            add_grant(
                accounts,
                &format!("{user}@{host}"),
                format!("{privilege} ON {kind} {}", identifier(name)),
            );
        }
    }
}

fn add_grant(accounts: &mut Accounts, key: &str, right: String) {
    // `USAGE` stands for no right at all.
    if let Some(account) = accounts.get_mut(key)
        && !right.starts_with("USAGE")
    {
        account.has_own_grants = true;
        account.rights.insert(right);
    }
}

/// Gives each account the rights of its roles. Each row in `members` has a role and one of its members.
fn add_rights_of_roles(accounts: &mut Accounts, members: &[Row]) {
    // A role can be a member of another role, so repeat until no account gains a right.
    let mut has_gained = true;
    while has_gained {
        has_gained = false;
        for row in members {
            has_gained |= inherit(accounts, &row[0], &row[1]);
        }
    }
}

/// Gives a member its role's rights, and returns whether it has gained any. A role without grants for this database
/// passes nothing on, and an administrator needs nothing.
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
    let inner = grantee.strip_circumfix('\'', '\'').unwrap_or(grantee);
    inner.replace("'@'", "@")
}

/// The SQL expression that puts a column's value into backquotes.
fn quoted(column: &str) -> String {
    format!("CONCAT('`', REPLACE({column}, '`', '``'), '`')")
}

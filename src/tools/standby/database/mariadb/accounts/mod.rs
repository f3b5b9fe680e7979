//! The accounts that a database needs. A standby creates those that it lacks, and gives them rights only in that database.
//!
//! If the standby already has an account, its password is left as it is, because the application there may depend on
//! it. Once the password changes on the source, the standby takes the new one.
//!
//! The *source* is the server that gives the copy. It calls [`read`], and puts the result into its dump. The standby calls
//! [`create_missing`] before the load, and [`follow_rights`] after it. `listing.rs` reads the accounts of either server.

mod listing;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::client::{Client, literal};
use crate::tools::standby::database::applied::Applied;
use listing::read_all;

/// A user or a role of the database server.
#[derive(Default, Serialize, Deserialize)]
pub struct Account {
    user: String,
    /// The host that the account logs in from. It is empty for a role of MariaDB.
    host: String,
    /// The statement that creates it.
    creation: String,
    /// Set if a view, trigger, routine or event of the database runs with this account's rights.
    is_definer: bool,
    /// Set if it is an administrator, which means that it has the privilege `SUPER`.
    #[serde(skip)]
    is_admin: bool,
    /// Set if the site may be using it: it was given rights in this very database, or it may write to all databases
    /// without being an administrator.
    #[serde(skip)]
    has_own_grants: bool,
    /// Its rights in the database, such as `SELECT ON *` or ``EXECUTE ON FUNCTION `f` ``. A right on the whole server
    /// is listed as one on `*`. The rights of its roles are included.
    rights: BTreeSet<String>,
}

/// The accounts that a standby needs: those with rights in the database, and those that a view or a routine runs as.
pub fn read(client: &Client) -> Result<Vec<Account>, String> {
    let mut needed = Vec::from_iter(read_all(client)?.into_values());
    needed.retain(|account| !account.user.is_empty() && (account.is_definer || account.has_own_grants));

    // MySQL's password hashes are binary, so they must be printed in hex.
    let as_text = if client.server.version.is_mariadb {
        ""
    } else {
        "/*!80017 SET print_identified_with_as_hex = 1 */; "
    };
    for account in &mut needed {
        account.creation = if account.host.is_empty() {
            format!("CREATE ROLE {}", account.name())
        } else if account.is_admin {
            // An administrator's password is never copied, so the standby gets a locked account.
            format!("CREATE USER {} ACCOUNT LOCK", account.name())
        } else {
            let rows = client.query(&format!("{as_text}SHOW CREATE USER {}", account.name()))?;
            without_default_role(&rows.first().map(|row| row.concat()).unwrap_or_default())
        };
    }
    Ok(needed)
}

/// Removes `DEFAULT ROLE …` from MySQL's statement, in which `REQUIRE` follows it. The standby may lack that role, and gives the
/// account the role's rights directly.
fn without_default_role(creation: &str) -> String {
    match creation
        .split_once(" DEFAULT ROLE ")
        .and_then(|(start, rest)| Some((start, rest.split_once(" REQUIRE ")?.1)))
    {
        Some((start, rest)) => format!("{start} REQUIRE {rest}"),
        None => creation.into(),
    }
}

/// Takes the passwords that have changed on the source since the last load. Returns what is left for the operator to do.
pub fn follow_passwords(client: &Client, source: &[Account], applied: &mut Applied) -> Vec<String> {
    let mut lacks = Vec::new();
    for account in source {
        // The rest of the statement has the account's name, its password and its limits.
        let Some(login) = account.creation.strip_prefix("CREATE USER ") else { continue };
        let (key, has_password) = (account.key(), login.contains(" IDENTIFIED "));
        if has_password
            && applied.has_other_password(&key, login)
            && let Err(why) = client.query(&format!("ALTER USER IF EXISTS {login}"))
        {
            // The error may quote the statement, with the hash of the password.
            let code = why.split(" at line ").next().unwrap_or_default();
            lacks.push(format!(
                "the account {key} has a new password on the primary; set it here too ({code})"
            ));
        } else {
            applied.note_password(&key, login);
        }
    }
    lacks
}

/// Creates the missing accounts. Returns what is left for the operator to do.
pub fn create_missing(client: &Client, source: &[Account]) -> Result<Vec<String>, String> {
    let (own, mut lacks) = (read_all(client)?, Vec::new());
    let is_from_source = |account: &Account| source.iter().any(|known| known.key() == account.key());

    for account in source.iter().filter(|account| !own.contains_key(&account.key())) {
        // A namesake is an account that only this server has, with the same user name and another host. The application
        // here probably logs in with it. If we created the source's account beside it, the database server might match
        // the login to that one, whose password differs. So we create none.
        let has_namesake =
            own.values().any(|other| other.user == account.user && !other.is_admin && !is_from_source(other));
        // A namesake can replace the account for logins, but not for a view or routine that runs as exactly that
        // account.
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

/// Grants the missing rights, and revokes those that the source has revoked. The tables and routines must exist. Returns what is
/// left for the operator to do.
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

    // `applied` remembers how to revoke each right that the source grants now. It returns the remembered statements for
    // the rights that the source has dropped since the last load.
    let revocations = applied.follow_rights(revocations).concat();
    if !revocations.is_empty() {
        // The statements' errors are ignored: a right may have gone already, with its table or its account.
        client.run_all(&revocations)?;
    }
    let errors = if grants.is_empty() { Vec::new() } else { client.run_all(&grants)? };
    let warning = errors
        .first()
        .map(|error| format!("an account lacks a right here; compare SHOW GRANTS on both servers ({error})"));
    Ok(Vec::from_iter(warning))
}

impl Account {
    /// `USER@HOST`, which identifies the account.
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

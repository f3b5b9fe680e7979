//! Finds the settings of sshd that refuse the copy's login, each with the line that overrides it in a `Match` block.
//!
//! A standby logs in to the primary as root, with a key that has a fixed command. `doctor` uses these findings to say why that
//! would fail, such as "AllowUsers does not list root". The keywords are looked up in lower case, as `sshd -T` prints them.

use super::key_files;
use super::patterns::{matches, matches_client};
use super::server::RootLogin;
use super::settings::SshdSettings;
use crate::tools::host::program;
use crate::tools::standby::disk;

/// The line of sshd_config that lets root log in only with a key that has a fixed command.
pub const ONLY_COMMANDS: &str = "PermitRootLogin forced-commands-only";
/// The algorithm of the copy's key.
const ALGORITHM: &str = "ssh-ed25519";

/// One setting that refuses the login.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct RefusingSetting {
    /// The reason in words, such as "AllowUsers does not list root".
    pub cause: String,
    /// The line for sshd_config that overrides the setting.
    pub remedy: String,
    /// False if the login may work anyway, for example because NAT changes the address that sshd sees.
    pub is_certain: bool,
    /// Set for `DenyUsers` and `DenyGroups`. The remedy's `Match` block overrides such a list if it is global, but not
    /// if it stands in another `Match` block. The advice must then say so.
    pub is_denial: bool,
}

/// All settings that refuse this login.
pub fn refusals(settings: &SshdSettings, connection: &RootLogin) -> Vec<RefusingSetting> {
    let mut found = of_switches(settings);
    found.extend(of_users(settings, connection));
    found.extend(of_groups(settings));
    found.extend(of_methods(settings));
    found.extend(of_algorithms(settings));
    found.extend(of_key_files(settings));
    found.extend(of_session(settings));

    // If a `Match` block tests the client's address, NAT may make other blocks apply than those that were read here.
    for refusal in &mut found {
        refusal.is_certain &= !settings.depends_on_connection;
    }
    found
}

impl RefusingSetting {
    fn new(cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { cause: cause.into(), remedy: remedy.into(), is_certain: true, is_denial: false }
    }

    /// Sets `is_certain`.
    fn certain_if(self, is_certain: bool) -> Self {
        Self { is_certain, ..self }
    }

    /// Sets `is_denial`.
    fn denial(self) -> Self {
        Self { is_denial: true, ..self }
    }
}

/// Checks the simple settings, each of which refuses the login if it has one particular value.
fn of_switches(settings: &SshdSettings) -> Vec<RefusingSetting> {
    let mut found = Vec::new();
    for (keyword, bad, remedy) in [
        ("PermitRootLogin", "no", ONLY_COMMANDS),
        ("PubkeyAuthentication", "no", "PubkeyAuthentication yes"),
        ("RefuseConnection", "yes", "RefuseConnection no"),
        ("MaxSessions", "0", "MaxSessions 10"),
    ] {
        if settings.get(&keyword.to_ascii_lowercase()) == Some(bad) {
            found.push(RefusingSetting::new(format!("{keyword} is \"{bad}\""), remedy));
        }
    }
    found
}

/// Checks `DenyUsers` and `AllowUsers`. A refusal by an entry like `root@HOST` is never certain, because NAT may change the
/// address that sshd sees.
fn of_users(settings: &SshdSettings, connection: &RootLogin) -> Vec<RefusingSetting> {
    let mut found = Vec::new();

    let denied = clients_of_root(settings, "denyusers");
    if denied.iter().any(|clients| matches_client(clients, &connection.host, connection.remote)) {
        let refusal = RefusingSetting::new("DenyUsers lists root", "DenyUsers none").denial();
        found.push(refusal.certain_if(denied.contains(&"*")));
    }

    let allowed = clients_of_root(settings, "allowusers");
    let is_allowed =
        allowed.iter().any(|clients| matches_client(clients, &connection.host, connection.remote));
    if settings.get("allowusers").is_some() && !is_allowed {
        found.push(if allowed.is_empty() {
            RefusingSetting::new("AllowUsers does not list root", "AllowUsers root")
        } else {
            RefusingSetting::new("AllowUsers lists root only for other hosts", "AllowUsers root")
                .certain_if(false)
        });
    }
    found
}

/// The HOST of each entry `USER@HOST` in the list `keyword` whose USER matches root. An entry without a host gives `*`,
/// which means every client.
fn clients_of_root<'a>(settings: &'a SshdSettings, keyword: &str) -> Vec<&'a str> {
    let entries = settings.all(keyword).map(|entry| entry.rsplit_once('@').unwrap_or((entry, "*")));
    entries.filter(|(user, _)| matches(user, "root")).map(|(_, clients)| clients).collect()
}

/// Checks `DenyGroups` and `AllowGroups` against root's groups.
fn of_groups(settings: &SshdSettings) -> Vec<RefusingSetting> {
    let mut found = Vec::new();
    if settings.get("denygroups").is_none() && settings.get("allowgroups").is_none() {
        return found;
    }
    // Unlike /etc/group, `id` also knows the groups from LDAP.
    let Ok(groups) = program::run(program::command("id").args(["-Gn", "root"])) else { return found };

    if let Some(group) = listed_group(settings, "denygroups", &groups) {
        found.push(
            RefusingSetting::new(format!("DenyGroups lists the group {group}"), "DenyGroups none").denial(),
        );
    }
    if settings.get("allowgroups").is_some() && listed_group(settings, "allowgroups", &groups).is_none() {
        found.push(RefusingSetting::new("AllowGroups lists none of root's groups", "AllowGroups *"));
    }
    found
}

/// The first of the `groups`, which are separated by spaces, that matches an entry of the list `keyword`.
fn listed_group<'a>(settings: &SshdSettings, keyword: &str, groups: &'a str) -> Option<&'a str> {
    groups.split_whitespace().find(|group| settings.all(keyword).any(|pattern| matches(pattern, group)))
}

/// Checks that `AuthenticationMethods` accepts a key alone. Its value has alternatives, such as `publickey,password`,
/// and all methods of one alternative must succeed.
fn of_methods(settings: &SshdSettings) -> Option<RefusingSetting> {
    let mut lists = settings.get("authenticationmethods")?.split(' ');
    if lists.any(|list| list == "any" || list == "publickey") {
        return None;
    }
    Some(RefusingSetting::new(
        "AuthenticationMethods does not accept a key alone",
        "AuthenticationMethods publickey",
    ))
}

/// Checks that sshd accepts the key's algorithm. OpenSSH 8.5 has renamed the keyword, so both names are tried.
fn of_algorithms(settings: &SshdSettings) -> Option<RefusingSetting> {
    for keyword in ["PubkeyAcceptedAlgorithms", "PubkeyAcceptedKeyTypes"] {
        let accepted = settings.get(&keyword.to_ascii_lowercase());
        if accepted.is_some_and(|list| !list.split(',').any(|pattern| matches(pattern, ALGORITHM))) {
            return Some(RefusingSetting::new(
                format!("{keyword} lacks {ALGORITHM}"),
                format!("{keyword} {ALGORITHM}"),
            ));
        }
    }
    None
}

/// Checks that `AuthorizedKeysFile` names a file that has the copy's key.
fn of_key_files(settings: &SshdSettings) -> Option<RefusingSetting> {
    let ours = disk::roots_ssh_folder().join("authorized_keys");
    let files = key_files::paths(settings.get("authorizedkeysfile")?);
    if files.iter().any(|file| key_files::provides_key(file, &ours)) {
        return None;
    }

    // The refusal is not certain if sshd may find the key in another way: by `AuthorizedKeysCommand`, by a file name
    // with wildcards, or by a link to a file that `install` has yet to create.
    let has_other_way = settings.unless_none("authorizedkeyscommand").is_some()
        || files.iter().any(|file| file.is_symlink() || file.to_string_lossy().contains(['*', '?', '[']));
    let cause = format!("AuthorizedKeysFile does not name {}", ours.display());
    Some(RefusingSetting::new(cause, "AuthorizedKeysFile .ssh/authorized_keys").certain_if(!has_other_way))
}

/// Checks `ForceCommand` and `ChrootDirectory`. These are rarely certain, because the operator's command may start picored's,
/// and a chroot may contain picored and the data.
fn of_session(settings: &SshdSettings) -> Vec<RefusingSetting> {
    let mut found = Vec::new();
    if let Some(command) = settings.unless_none("forcecommand") {
        let refusal =
            RefusingSetting::new("ForceCommand replaces the command of the key", "ForceCommand none");
        found.push(refusal.certain_if(command.starts_with("internal-sftp")));
    }
    if let Some(folder) = settings.unless_none("chrootdirectory").filter(|folder| *folder != "/") {
        let refusal = RefusingSetting::new(
            format!("ChrootDirectory confines root to {folder}"),
            "ChrootDirectory none",
        );
        found.push(refusal.certain_if(false));
    }
    found
}

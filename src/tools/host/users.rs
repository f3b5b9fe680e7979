//! Looks users up, and becomes one.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use rustix::process::{Gid, Uid, getgid, getuid};

use super::exec_failure::{TEMPORARY_FAILURE, cannot_run, is_temporary};
use crate::driver::Failure;
use crate::driver::disk::files;

/// The size limit for `/etc/passwd` and `/etc/group`.
const PASSWD_MAX: usize = 1 << 20;

pub fn user_name(uid: u32) -> Option<String> {
    let passwd = read_limited("/etc/passwd").ok()?;
    accounts(&passwd).find(|account| account.uid.as_raw() == uid).map(|account| account.name.to_owned())
}

pub struct User {
    pub uid: u32,
    pub gid: u32,
    pub home: String,
}

pub fn find(name: &str) -> Option<User> {
    let passwd = read_limited("/etc/passwd").ok()?;
    let account = accounts(&passwd).find(|account| account.name == name)?;
    Some(User { uid: account.uid.as_raw(), gid: account.gid.as_raw(), home: account.home.into() })
}

pub fn group_name(gid: u32) -> Option<String> {
    let file = read_limited("/etc/group").ok()?;
    groups(&file).find(|(_, id)| *id == gid).map(|(name, _)| name.into())
}

pub fn group_id(name: &str) -> Option<u32> {
    let file = read_limited("/etc/group").ok()?;
    groups(&file).find(|(known, _)| *known == name).map(|(_, id)| id)
}

/// `USER:GROUP`, with a number in place of an unknown name.
pub fn owner_names(uid: u32, gid: u32) -> String {
    format!("{}:{}", user_name(uid).unwrap_or(uid.to_string()), group_name(gid).unwrap_or(gid.to_string()))
}

/// Turns `USER:GROUP` back into IDs. The text comes from [`owner_names`], which may have run on another server.
pub fn owner_ids(names: &str) -> Option<(u32, u32)> {
    let (user, group) = names.split_once(':')?;
    Some((find(user).map(|user| user.uid).or(number(user))?, group_id(group).or(number(group))?))
}

/// Switches to `user` and that user's groups, and returns the home directory. With `None`, it stays the current user,
/// and returns that one's home.
pub fn switch_user(user: Option<&OsStr>) -> Result<OsString, Failure> {
    let own = Account { name: "", uid: getuid(), gid: getgid(), home: "/" };
    let passwd = read_limited("/etc/passwd")?;
    let Some(user) = user.map(OsStr::to_string_lossy) else {
        let account = accounts(&passwd).find(|account| account.uid == own.uid).unwrap_or(own);
        return Ok(account.home.into());
    };
    let account = accounts(&passwd)
        .find(|account| account.name == user)
        .ok_or_else(|| cannot_run(format!("user {user} is not in /etc/passwd")))?;
    // Only root can switch. Anyone else succeeds only by being that user already.
    if !own.uid.is_root() {
        return match account.uid == own.uid {
            true => Ok(account.home.into()),
            false => Err(cannot_run(format!("cannot become user {user}: picored does not run as root"))),
        };
    }
    let mut groups = groups_of(&read_limited("/etc/group")?, account.name);
    groups.push(account.gid);
    // Change the uid last, because the other calls need root.
    let done = rustix::thread::set_thread_groups(&groups)
        .and_then(|()| rustix::thread::set_thread_gid(account.gid))
        .and_then(|()| rustix::thread::set_thread_uid(account.uid));
    done.map_err(|error| cannot_run(format!("cannot become user {user}: {error}")))?;
    Ok(account.home.into())
}

/// A line of `/etc/passwd`.
struct Account<'a> {
    name: &'a str,
    uid: Uid,
    gid: Gid,
    home: &'a str,
}

/// The accounts in `/etc/passwd`, without damaged lines. A static musl binary has no NSS, so this file is the only
/// source of users.
fn accounts(passwd: &str) -> impl Iterator<Item = Account<'_>> {
    passwd.lines().filter_map(|line| {
        let mut fields = line.split(':');
        let (name, _password) = (fields.next()?, fields.next()?);
        let (uid, gid) = (number(fields.next()?)?, number(fields.next()?)?);
        let (_gecos, home) = (fields.next()?, fields.next()?);
        // An empty home would make `~/.ssh` a path in the current folder.
        let home = if home.starts_with('/') { home } else { "/" };
        Some(Account { name, uid: Uid::from_raw(uid), gid: Gid::from_raw(gid), home })
    })
}

/// The names and IDs in `/etc/group`.
fn groups(file: &str) -> impl Iterator<Item = (&str, u32)> {
    file.lines().filter_map(|line| {
        let mut fields = line.split(':');
        Some((fields.next()?, number(fields.nth(1)?)?))
    })
}

/// The groups whose member lists name `user`.
fn groups_of(group: &str, user: &str) -> Vec<Gid> {
    let with_user = |line: &str| {
        let mut fields = line.split(':').skip(2);
        let gid = number(fields.next()?)?;
        fields.next()?.split(',').any(|member| member == user).then(|| Gid::from_raw(gid))
    };
    group.lines().filter_map(with_user).collect()
}

/// Parses a user or group ID. It rejects `u32::MAX`, which means "none" to the kernel.
fn number(text: &str) -> Option<u32> {
    text.parse().ok().filter(|&n| n != u32::MAX)
}

/// Reads up to [`PASSWD_MAX`] bytes of a file. A missing file counts as empty.
fn read_limited(path: &str) -> Result<String, Failure> {
    match files::head_of(Path::new(path), PASSWD_MAX) {
        Err(error) if is_temporary(&error) => {
            Err(Failure { code: TEMPORARY_FAILURE, text: format!("cannot read {path} now: {error}") })
        }
        read => Ok(String::from_utf8_lossy(&read.unwrap_or_default()).into_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWD: &str =
        "root:x:0:0:root:/root:/bin/sh\nbroken\nweb:x:33:34::/var/www:/bin/false\nodd:x:x:1::/:\n";
    const GROUP: &str = "root:x:0:\nadm:x:4:syslog,web\nweb:x:34:\nwebs:x:35:webs\nlog:x:7:web\n";

    #[test]
    fn users_are_found_and_damaged_lines_passed_over() {
        let found: Vec<_> = accounts(PASSWD).map(|account| (account.name, account.uid.as_raw())).collect();
        assert_eq!(found, [("root", 0), ("web", 33)]);
        let web = accounts(PASSWD).find(|account| account.name == "web").unwrap();
        assert_eq!((web.gid.as_raw(), web.home), (34, "/var/www"));
    }

    #[test]
    fn a_home_is_never_relative() {
        assert_eq!(accounts("root:x:0:0:root::/bin/sh").next().unwrap().home, "/");
    }

    #[test]
    fn group_members_match_by_their_whole_name() {
        let groups: Vec<_> = groups_of(GROUP, "web").iter().map(|gid| gid.as_raw()).collect();
        assert_eq!(groups, [4, 7]);
    }
}

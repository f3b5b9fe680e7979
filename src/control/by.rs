//! Writes and reads the field `by`, which says which operator has given a command, such as `anna (uid 1000)`. It
//! appears in replies, events and the state file. Other versions read this format.

/// Combines the name that the client claims with the uid that the kernel reports. If both are missing, the result is
/// empty.
pub fn encode(name: Option<&str>, uid: Option<u32>) -> String {
    match (name.unwrap_or_default(), uid) {
        (name, None) => name.into(),
        ("", Some(uid)) => format!("uid {uid}"),
        (name, Some(uid)) => format!("{name} (uid {uid})"),
    }
}

/// Reads the operator's name from the field `by`. If the field has only a uid, that text is returned, except that `uid
/// 0` becomes `root`. An empty field gives `None`.
pub fn name(by: &str) -> Option<&str> {
    let name = by.rsplit_once(" (uid ").map_or(by, |(name, _)| name);
    Some(if name == "uid 0" { "root" } else { name }).filter(|name| !name.is_empty())
}

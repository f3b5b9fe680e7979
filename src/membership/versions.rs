//! Version vectors, and the check that the members of two member lists can form one cluster.
//!
//! Each member announces a *version vector* (`vsn`) of six bytes. The first three are the lowest and the highest version of
//! memberlist's protocol that it understands, and the version that it speaks. The last three say the same for the delegate,
//! the application on top of memberlist, such as Serf.

/// Whether a node with the vector `own` understands the two versions that a member with the vector `vsn` speaks.
pub fn speaks(vsn: &[u8; 6], own: &[u8; 6]) -> bool {
    let [min, max, _, delegate_min, delegate_max, _] = *own;
    let [_, _, spoken, _, _, delegate_spoken] = *vsn;
    (min..=max).contains(&spoken) && (delegate_min..=delegate_max).contains(&delegate_spoken)
}

/// Whether the version vector of an alive message is acceptable. Very old peers send none.
pub fn is_valid(vsn: &[u8]) -> bool {
    match vsn {
        [] => true,
        [min, max, _, _, _, _] => *min != 0 && min <= max,
        _ => false,
    }
}

/// A member's versions, for [`verify_protocol`].
pub struct Versions<'a> {
    pub name: &'a str,
    pub alive: bool,
    pub vsn: [u8; 6],
    /// The entry has a version vector. Entries without one do not narrow the allowed ranges.
    pub known: bool,
}

/// Checks that every member speaks a version that all alive members understand (memberlist's verifyProtocol).
pub fn verify_protocol<'a>(all: impl Iterator<Item = Versions<'a>> + Clone) -> Result<(), Box<str>> {
    // Check each half of the vector. The lowest version is at `base`, the highest at `base + 1`, and the spoken one at
    // `base + 2`.
    for (base, what) in [(0, "protocol"), (3, "delegate protocol")] {
        let living = || all.clone().filter(|v| v.alive && v.known);
        // Find the versions from `min` to `max` that all alive members understand. `oldest` is the member whose range
        // ends first, and `newest` the one whose range begins last.
        let oldest = living().min_by_key(|v| v.vsn[base + 1]);
        let newest = living().max_by_key(|v| v.vsn[base]);
        let max = oldest.as_ref().map_or(u8::MAX, |v| v.vsn[base + 1]);
        let min = newest.as_ref().map_or(0, |v| v.vsn[base]);
        if let (Some(oldest), Some(newest)) = (oldest, newest)
            && max < min
        {
            let (a, b) = (oldest.name, newest.name);
            let (least, greatest) = (oldest.vsn[base], newest.vsn[base + 1]);
            return Err(format!(
                "{a} understands {what} versions {least} to {max} and {b} {min} to {greatest}: they cannot \
                 be in one cluster (see \"peers\")"
            )
            .into());
        }
        // Every member, alive or not, must speak one of those versions.
        if let Some(v) = all.clone().find(|v| !(min..=max).contains(&v.vsn[base + 2])) {
            let (name, current) = (v.name, v.vsn[base + 2]);
            let text =
                format!("{name} speaks {what} version {current}, the others understand {min} to {max}");
            return Err(text.into());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn version_checks_match_memberlist() {
        let file: Value = serde_json::from_str(include_str!("../../tests/vectors/verify_protocol.json"))
            .expect("vector is JSON");
        for case in file["cases"].as_array().expect("a list") {
            let list = |key: &str, name: &'static str| -> Vec<Versions<'static>> {
                let nodes = case[key].as_array().cloned().unwrap_or_default();
                let versions = |node: Value| {
                    let vsn: Vec<u8> = serde_json::from_value(node["vsn"].clone()).unwrap_or_default();
                    Versions {
                        name,
                        alive: node["state"] == "alive",
                        known: vsn.len() == 6,
                        vsn: vsn.try_into().unwrap_or([0; 6]),
                    }
                };
                nodes.into_iter().map(versions).collect()
            };
            let (local, remote) = (list("local", "local"), list("remote", "remote"));
            let verdict = verify_protocol(local.iter().chain(&remote).map(|v| Versions { ..*v }));
            // Where the old library panics, use the result of the newest one.
            let ok = case["ok"].as_bool().or(case["newest"]["ok"].as_bool()).expect("a verdict");
            assert_eq!(verdict.is_ok(), ok, "{}: {verdict:?}", case["name"]);
        }
    }
}

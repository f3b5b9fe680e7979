//! Hashes the parts of the file that all servers must share, so that nodes can notice that their files differ.
//!
//! A [`Setup`] has the number of servers and three hashes: of `nodes`, of the apps' checks, and of the `event` handlers,
//! which send the alerts. Hashes of an object's members are added up, so that their order does not matter. Other versions
//! compare these hashes, so what goes into one must never change.

use super::file::{Kind, Value};
use crate::agent::Setup;
use crate::encoding::hash::Fnv;

/// The keys that are left out of the hashes, because they may hold a secret or matter only to deploy.
const IGNORED: [&str; 3] = ["headers", "env", "ssh"];

/// Hashes the shared parts of the file. Returns `None` without `nodes`, because each server then has a file of its own.
pub fn read(file: &Value<'_>) -> Option<Setup> {
    let nodes = member(file, "nodes")?;

    let mut checks: u32 = 0;
    for (name, app) in members(file, "apps") {
        checks = checks.wrapping_add(member(app, "checks").map_or(0, |list| named(name, list)));
    }

    let mut alerts: u32 = 0;
    for (name, handler) in members(file, "handlers") {
        let mode = member(handler, "mode").and_then(Value::text).unwrap_or_default();
        if mode.trim().eq_ignore_ascii_case("event") {
            alerts = alerts.wrapping_add(named(name, handler));
        }
    }

    let servers = members(file, "nodes").count();
    (servers > 0).then(|| Setup::new(servers, [hash(nodes), checks, alerts]))
}

/// The value at `key` in an object.
fn member<'a>(object: &'a Value<'a>, key: &str) -> Option<&'a Value<'a>> {
    entries(object).find(|(name, _)| *name == key).map(|(_, value)| value)
}

/// The keys and values of the inner object at `key`. There are none if that key is missing.
fn members<'a>(object: &'a Value<'a>, key: &str) -> impl Iterator<Item = (&'a str, &'a Value<'a>)> + use<'a> {
    member(object, key).into_iter().flat_map(entries)
}

/// The keys and values of an object. Any other value has none.
fn entries<'a>(object: &'a Value<'a>) -> impl Iterator<Item = (&'a str, &'a Value<'a>)> {
    let all = if let Kind::Object(all) = &object.kind { &all[..] } else { &[] };
    all.iter().map(|entry| (&*entry.key, &entry.value))
}

/// Hashes a value together with its key.
fn named(name: &str, value: &Value<'_>) -> u32 {
    Fnv::start().field(name.as_bytes()).write(&hash(value).to_be_bytes()).hash()
}

/// Hashes a value. Neither the layout nor the order of keys affects the result.
fn hash(value: &Value<'_>) -> u32 {
    let of_text = |text: &str| Fnv::start().write(text.as_bytes()).hash();
    match &value.kind {
        Kind::Null => 0,
        Kind::Bool(is_set) => u32::from(*is_set),
        Kind::Number(digits) => of_text(digits),
        Kind::Text(text) => of_text(without_secrets(text)),
        // In a list the order does matter. Multiplying by 31, an arbitrary odd factor, makes the hash depend on it.
        Kind::List(items) => items.iter().fold(0, |sum, item| sum.wrapping_mul(31).wrapping_add(hash(item))),
        Kind::Object(_) => {
            let counted = entries(value).filter(|(key, _)| !IGNORED.contains(key));
            counted.fold(0, |sum, (key, value)| sum.wrapping_add(named(key, value)))
        }
    }
}

/// Cuts the login and the query off a URL. Any other text is returned unchanged.
fn without_secrets(text: &str) -> &str {
    if !text.contains("://") {
        return text;
    }
    let place = text.rsplit('@').next().unwrap_or(text);
    place.split('?').next().unwrap_or(place)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"{ "nodes": { "a": { "publish": ["192.0.2.1"], "ssh": "me@a" }, "b": {} },
        "apps": { "web": { "checks": [{ "https": "https://me:pw@a.test/up?t=1", "headers": { "A": "x" } }] } },
        "handlers": { "dns": { "run": ["dns"] }, "mail": { "mode": "event", "run": ["mail", "ops@a.test"], "env": {} } } }"#;

    fn differences(old: &str, new: &str) -> Vec<&'static str> {
        let edited = FILE.replace(old, new);
        assert_ne!(edited, FILE);
        let [one, other] =
            [FILE, &edited].map(|text| read(&crate::config::file::parse(text).unwrap()).unwrap());
        one.differences(other).collect()
    }

    #[test]
    fn a_change_shows_in_its_own_part() {
        assert_eq!(differences(r#""b": {}"#, r#""b": {}, "c": {}"#), ["nodes"]);
        assert_eq!(differences("192.0.2.1", "192.0.2.2"), ["nodes"]);
        assert_eq!(differences("/up", "/health"), ["checks"]);
        assert_eq!(differences("ops@", "me@"), ["alerts"]);
    }

    #[test]
    fn secrets_comments_order_and_a_servers_own_settings_make_no_difference() {
        for (old, new) in [
            ("me:pw", "me:other"),
            ("t=1", "t=2"),
            (r#""x""#, r#""y""#),
            (r#""env": {}"#, r#""env": { "TOKEN": "x" }"#),
            ("me@a", "root@a"),
            (r#"{ "nodes": {"#, r#"{ "node": "b", "nodes": { "// a": "first","#),
            (
                r#""mode": "event", "run": ["mail", "ops@a.test"]"#,
                r#""run":["mail","ops@a.test"],"mode":"event""#,
            ),
        ] {
            assert_eq!(differences(old, new), [""; 0], "{new}");
        }
    }
}

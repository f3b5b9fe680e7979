//! Describes how two files' settings differ, without any secret.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::encoding::json::{self, members};
use crate::text::shortened;

/// The keys whose values may contain a secret, at any depth.
const SECRET_KEYS: [&str; 5] = ["keys", "env", "headers", "run", "exec"];
/// The variables in `env` that are shown anyway, because they say which DNS records change.
const PUBLIC_KEYS: [&str; 4] = ["DNS_NAME", "DNS_ZONE", "DNS_TYPES", "DNS_TTL"];
/// The length to which a long value is shortened in a line.
const VALUE_WIDTH_MAX: usize = 50;

/// Returns one line for each setting that differs, such as `remove handlers.mail`.
pub fn between(old: &Value, new: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    // Start at the top of the file, where the path is empty and nothing is secret.
    compare("", old, new, false, &mut lines);
    lines
}

/// Adds a line for each difference at or below `path`, such as `apps.web`. `is_secret` is set below a secret key. A
/// missing value is `Null`.
fn compare(path: &str, old: &Value, new: &Value, is_secret: bool, lines: &mut Vec<String>) {
    match (old, new) {
        _ if old == new => {}
        (Value::Object(_), Value::Object(_)) => {
            for key in BTreeSet::from_iter(members(old).chain(members(new)).map(|(key, _)| key)) {
                let is_secret = (is_secret || SECRET_KEYS.contains(&key)) && !PUBLIC_KEYS.contains(&key);
                let path = if path.is_empty() { key.into() } else { format!("{path}.{key}") };
                compare(&path, &old[key], &new[key], is_secret, lines);
            }
        }
        (Value::Array(before), Value::Array(after)) if before.len() == after.len() => {
            for (position, (old, new)) in before.iter().zip(after).enumerate() {
                compare(&format!("{path}[{position}]"), old, new, is_secret, lines);
            }
        }
        (_, Value::Null) => lines.push(format!("remove {path}")),
        (Value::Null, _) => lines.push(match shown(new, is_secret) {
            Some(new) => format!("add {path}: {new}"),
            None => format!("add {path}"),
        }),
        _ => lines.push(match shown(old, is_secret).zip(shown(new, is_secret)) {
            Some((old, new)) => format!("change {path} from {old} to {new}"),
            None => format!("change {path}"),
        }),
    }
}

/// The value as text for the operator. `None` if it may contain a secret, as any URL or object may.
fn shown(value: &Value, is_secret: bool) -> Option<String> {
    let text = json::text(value);
    let has_url = text.contains("://");
    let has_object = text.contains("\":");
    let is_public = !is_secret && !has_url && !has_object;
    is_public.then(|| shortened(&text, VALUE_WIDTH_MAX).into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_setting_that_changes_is_named_and_no_secret_is_shown() {
        let file = |secret: &str, every: &str, name: &str| {
            let check = json!({ "https": format!("https://a.test/{secret}"), "headers": { "A": secret }, "interval": every });
            let dns = json!({ "run": ["dns", secret], "env": { "TOKEN": secret, "DNS_NAME": name } });
            json!({ "// note": secret, "keys": [secret], "checks": [check], "dns": dns, name: { "a": secret } })
        };
        assert_eq!(
            between(&file("old-secret", "10s", "www"), &file("new-secret", "5s", "shop")),
            [
                "change checks[0].headers.A",
                "change checks[0].https",
                r#"change checks[0].interval from "10s" to "5s""#,
                r#"change dns.env.DNS_NAME from "www" to "shop""#,
                "change dns.env.TOKEN",
                "change dns.run[1]",
                "change keys[0]",
                "add shop",
                "remove www",
            ]
        );
    }
}

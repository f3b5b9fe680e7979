//! Lets an operator add further sites to a configuration that was written for one. They are set up like the first.
//!
//! `sites` maps the name of each further site to its DNS names. It needs *templates*: an app and a handler with `{site}` in
//! their names, which the parser repeats for each site. In a template, `{names}` stands for the site's DNS names, and
//! `{host}` for the first of them. This file makes the templates from the first site's app and handler.
//!
//! Deploy has the same logic in `second_site.py`, because it makes releases and answers `--status` without running this
//! program. Both are tested with `tests/servers/deploy/second_sites.json`.

use serde_json::{Value, json};

use super::json_edit::{keys, member, with_last_member, with_member};
use crate::encoding::json::{self, members};

/// Adds an app and a handler with `{site}` in their names, if the valid file `text` has `sites` but no such template
/// yet.
pub fn with_templates(text: &str) -> Result<String, String> {
    let file: Value = json::read(text).unwrap_or_default();
    let [apps, handlers] = ["apps", "handlers"].map(|key| member(text, key).unwrap_or_default());
    let has_template = [keys(apps), keys(handlers)].concat().iter().any(|name| name.contains("{site}"));
    if has_template || members(&file["sites"]).next().is_none() {
        return Ok(text.into());
    }

    // The first site is the one of the first handler that can be copied.
    let name = keys(handlers).into_iter().find(|name| is_of_one_site(&file["handlers"][name])).ok_or(
        "\"sites\" would get no records: no handler has DNS_NAME in its \"env\" and one app in \"apps\", so there is no \
         site to copy. See sites.md",
    )?;
    let handler = &file["handlers"][&name];
    let names = dns_names(&handler["env"]["DNS_NAME"]);
    refuse_taken(&file, &names)?;

    let app = app_template(&file["apps"], handler["apps"][0].as_str().unwrap_or_default(), &names)?;
    let apps = with_last_member(apps, "{site}", &json::text(&app));
    let handlers =
        with_last_member(handlers, &format!("{name}-{{site}}"), &json::text(&handler_template(handler)));
    Ok(with_member(&with_member(text, "apps", &apps), "handlers", &handlers))
}

/// Whether the handler has DNS names and exactly one app, so that it can be copied for other sites.
fn is_of_one_site(handler: &Value) -> bool {
    !dns_names(&handler["env"]["DNS_NAME"]).is_empty()
        && handler["apps"].as_array().is_some_and(|apps| apps.len() == 1)
}

fn dns_names(value: &Value) -> Vec<String> {
    let names = value.as_str().unwrap_or_default().split_whitespace();
    names
        .map(|name| name.trim_end_matches('.').to_ascii_lowercase())
        .filter(|name| !name.is_empty())
        .collect()
}

/// Fails if `sites` repeats the name of an app, or a DNS name of the first site.
fn refuse_taken(file: &Value, first_names: &[String]) -> Result<(), String> {
    for (site, names) in members(&file["sites"]) {
        let name = dns_names(names).into_iter().find(|name| first_names.contains(name));
        let taken = if file["apps"].get(site).is_some() { Some(site) } else { name.as_deref() };
        if let Some(taken) = taken {
            return Err(format!(
                "\"sites\" has {taken}, which belongs to an app already. List only the further sites there"
            ));
        }
    }
    Ok(())
}

/// Makes the template for the further sites' handlers from the first site's `handler`.
fn handler_template(handler: &Value) -> Value {
    let mut template = handler.clone();
    template["apps"] = json!(["{site}"]);
    template["env"]["DNS_NAME"] = "{names}".into();
    // The zone's name and ID belong to the first site. Without them, the handler looks up the zone of each name.
    remove(&mut template["env"], "DNS_ZONE");
    remove(&mut template["env"], "CLOUDFLARE_ZONE_ID");
    template
}

/// Makes the template for the further sites' apps from the first site's `app`, whose DNS names are `names`.
fn app_template(apps: &Value, app: &str, names: &[String]) -> Result<Value, String> {
    let mut template: Value = json::read(&with_host(&json::text(&apps[app]), names)).unwrap_or_default();
    let has_host = |value: &Value| json::text(value).contains("{host}");

    if !has_host(&template["checks"]) {
        return Err(format!(
            "the checks of {app} do not name {}, so a copy for \"sites\" would check the wrong site. Write an app for \
             the other sites, as sites.md shows",
            names[0]
        ));
    }
    // A `version` setting that does not mention the site's name would report the first site's version.
    if !has_host(&template["version"]) {
        remove(&mut template, "version");
    }
    // `copy` lists the data that a standby gets. An entry without {host} names the first site's data, and must go. The
    // rest of the list goes with it: a list that kept a folder but lost the database would look complete, and not be.
    remove(&mut template, "copy");
    Ok(template)
}

/// Puts `{host}` in place of each of the names, unless it is a part of a longer one.
fn with_host(mut text: &str, names: &[String]) -> String {
    // Whether the character can be in a label, which is the part of a DNS name between two dots.
    let is_of_label = |letter: char| letter.is_alphanumeric() || "_-".contains(letter);
    let mut result = String::new();

    while let Some(letter) = text.chars().next() {
        let is_start = !result.ends_with(is_of_label) && !result.ends_with('.');
        // The text after `name`, if the text begins with that whole name.
        let rest_after = |name: &String| {
            let (head, rest) = text.split_at_checked(name.len())?;
            (is_start && head.eq_ignore_ascii_case(name) && !rest.starts_with(is_of_label)).then_some(rest)
        };

        if let Some(rest) = names.iter().find_map(rest_after) {
            result += "{host}";
            text = rest;
        } else {
            result.push(letter);
            text = &text[letter.len_utf8()..];
        }
    }
    result
}

fn remove(object: &mut Value, key: &str) {
    if let Value::Object(members) = object {
        members.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_agrees_with_deploy() {
        let cases = include_str!("../../../../tests/servers/deploy/second_sites.json");
        for claim in keys(cases) {
            let text = member(cases, &claim).unwrap();
            let case: Value = json::read(text).unwrap();
            let made = with_templates(member(text, "file").unwrap());

            if let Some(refusal) = case["refusal"].as_str() {
                assert!(made.unwrap_err().contains(refusal), "{claim}");
                continue;
            }
            let mut expected = case["file"].clone();
            expected["apps"]["{site}"] = case["app"].clone();
            expected["handlers"]["dns-{site}"] = case["handler"].clone();
            assert_eq!(made.as_deref().map(with_templates), Ok(made.clone()));
            assert_eq!(json::read::<Value>(&made.unwrap()).unwrap(), expected, "{claim}");
        }
    }
}

//! Compares the apps' lists in `copy` with each other. It does no I/O.
//!
//! An app's `copy` lists the folders and databases that its standbys get from its primary. Two apps *overlap* if both list
//! the same data, such as /srv and /srv/shop. With different primaries, one app's copy would overwrite the other's writes.
//!
//! Older configuration files may have overlaps, because every added site got the same list as the first site. The
//! daemon must still start with such a file, so an overlap is only a warning. `install` and deploy refuse a file that adds one.

use std::path::Path;

use crate::agent::AppConfig;
use crate::config::data::Data;
use crate::config::{Config, Problem};
use crate::safety::ranking::publish_limit::Copying;
use crate::text::alike;

/// An entry of one app's `copy` whose data an earlier app lists too.
pub struct Overlap<'a> {
    app: &'a str,
    entry: &'a str,
    earlier_app: &'a str,
    earlier_entry: &'a str,
}

/// Refuses an overlap that none of the `installed` files has.
pub fn refuse_new_overlap(new: &Config, installed: &[&Config]) -> Result<(), String> {
    let known = Vec::from_iter(installed.iter().flat_map(|config| overlaps(config)));
    match overlaps(new).into_iter().find(|overlap| !known.iter().any(|old| old.has_same_pair(overlap))) {
        Some(overlap) => Err(format!("\"copy\" of {} {}", overlap.app, overlap.text())),
        None => Ok(()),
    }
}

/// The warnings about overlaps, and about sites that were left out of the copy.
pub fn notes(config: &Config) -> Vec<Problem> {
    let mut notes = Vec::new();
    let mut overlaps = overlaps(config);
    overlaps.dedup_by_key(|overlap| overlap.app);
    for overlap in overlaps {
        notes.push(Problem::unplaced(&format!("apps.{}.copy", overlap.app), overlap.text()));
    }

    // Warn about the apps that have standbys but no `copy`, provided that another app has one. If none has, the
    // operator copies the data in some other way.
    let uncopied = with_copying(config, Copying::Unknown).map(|app| app.check.name.to_string());
    let names = Vec::from_iter(uncopied);
    let has_any_copy = with_copying(config, Copying::Made).next().is_some();
    if has_any_copy && let Some(first) = names.first() {
        let text = format!(
            "is not set, so the standbys get none of the data of {}. If a site has a database or uploads, list them in \
             the \"copy\" of its own app. For \"sites\", write a template with a list like [\"/srv/{{site}}/uploads\", \
             \"mariadb:{{site}}\"]; see sites.md",
            alike::few(&names)
        );
        notes.push(Problem::unplaced(&format!("apps.{first}.copy"), text));
    }
    notes
}

/// This server's apps that have read-only standbys, and whose way of copying data is `copying`. With `Made`, picored copies
/// what `copy` lists. With `Unknown`, the app has no `copy`.
fn with_copying(config: &Config, copying: Copying) -> impl Iterator<Item = &AppConfig> {
    let served = config.agent.apps.iter().filter(|app| app.check.is_served());
    served.filter(move |app| app.policy.has_read_only_standby() && app.policy.copying() == copying)
}

/// All overlaps, in the order of the apps.
fn overlaps(config: &Config) -> Vec<Overlap<'_>> {
    let mut found = Vec::new();
    let mut listed: Vec<(&str, &str)> = Vec::new();

    for app in with_copying(config, Copying::Made) {
        let (name, entries) = (&*app.check.name, app.policy.copied());
        for entry in entries {
            for &(earlier_app, earlier_entry) in listed.iter().filter(|(_, other)| share_data(entry, other)) {
                found.push(Overlap { app: name, entry, earlier_app, earlier_entry });
            }
        }
        listed.extend(entries.iter().map(|entry| (name, &**entry)));
    }
    found
}

/// Whether two entries are the same, or one lies in the folder of the other. Links are not followed.
fn share_data(one: &str, other: &str) -> bool {
    match (path_of(one), path_of(other)) {
        (Some(one), Some(other)) => one.starts_with(other) || other.starts_with(one),
        _ => one == other && !matches!(Data::parse(one), Some(Data::Except(_))),
    }
}

/// The path in an entry for a folder or an SQLite file. Other databases have none.
fn path_of(entry: &str) -> Option<&Path> {
    match Data::parse(entry)? {
        Data::Folder(path) | Data::Sqlite(path) => Some(Path::new(path)),
        _ => None,
    }
}

impl Overlap<'_> {
    /// Whether both overlaps are between the same entries of the same apps, in any order.
    fn has_same_pair(&self, other: &Overlap<'_>) -> bool {
        let own = [(self.app, self.entry), (self.earlier_app, self.earlier_entry)];
        own.contains(&(other.app, other.entry)) && own.contains(&(other.earlier_app, other.earlier_entry))
    }

    /// The warning's text. It begins with a verb, because the name of the setting is put before it.
    fn text(&self) -> String {
        let Self { entry, earlier_app, earlier_entry, .. } = self;
        let what = if entry == earlier_entry { "too".into() } else { format!("in part, as {earlier_entry}") };
        format!(
            "lists {entry}, which {earlier_app} lists {what}. If the two apps get different primaries, one copy overwrites \
             the other app's writes. List only each app's own data, and put {{site}} into the entries of a template. If two \
             sites share their data, make them one app with both names in DNS_NAME"
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The sites `a` and `b` from a template, and the app `web`. Of two apps that overlap, the later name is warned.
    fn config(web: &[&str], template: &[&str]) -> Config {
        let app = |copy: &[&str]| -> Value {
            json!({ "checks": "always_up", "publish_max": 1, "prefer": ["fra1"], "standby": "read-only", "copy": copy })
        };
        let apps = format!(r#"{{ "web": {}, "{{site}}": {} }}"#, app(web), app(template));
        let text =
            format!(r#"{{ "insecure": true, "sites": {{ "a": "a.test", "b": "b.test" }}, "apps": {apps} }}"#);
        Config::parse(&text, "fra1", Ok(()), &mut |_| Err("no file".into())).expect("the daemon accepts it")
    }

    #[test]
    fn two_apps_overlap_in_an_equal_entry_or_in_a_path_inside_a_folder() {
        for (web, template, warned) in [
            ("/srv/web", "/srv/{site}", ""),
            ("/srv/a", "/srv/{site}b", ""),
            ("mariadb:a", "postgresql:{site}", ""),
            ("age:/bin/lag", "age:/bin/lag", ""),
            ("/srv/web", "mariadb:shop", "b"),
            ("mariadb:a", "mariadb:{site}", "web"),
            ("/srv//b/", "/srv/{site}", "web"),
            ("/srv", "sqlite:/srv/{site}.db", "web"),
            ("/srv/a/uploads", "/srv/{site}", "web"),
        ] {
            let paths = notes(&config(&[web], &[template])).into_iter().map(|note| note.path);
            let expected = warned.split_whitespace().map(|app| format!("apps.{app}.copy"));
            assert_eq!(Vec::from_iter(paths), Vec::from_iter(expected), "{web} and {template}");
        }
        assert!(notes(&config(&["/srv/web", "sqlite:/srv/web/db"], &["/srv/{site}"])).is_empty());
    }

    #[test]
    fn only_an_overlap_that_no_server_has_yet_is_refused() {
        let inherited = config(&["/srv/web"], &["/srv/web"]);
        assert_eq!(refuse_new_overlap(&inherited, &[&inherited]), Ok(()));

        let refusal = refuse_new_overlap(&inherited, &[&config(&["/srv/web"], &[])]).unwrap_err();
        assert!(refusal.starts_with("\"copy\" of b lists /srv/web, which a lists too"), "{refusal}");
    }

    #[test]
    fn sites_without_a_list_are_named_only_beside_one_that_is_copied() {
        let notes_of = |web| notes(&config(web, &[]));
        assert!(notes_of(&[]).is_empty());
        assert!(notes_of(&["/srv/web"])[0].text.contains("none of the data of a, b"));
    }
}

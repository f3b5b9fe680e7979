//! Reads a handler's `apps`, the list of apps for which it runs. Without that key it runs for all apps.
//!
//! A *spot* is a value with its place in the file. `report.at` and `reject` report errors, and `report.note` a warning.

use crate::agent::AppConfig;
use crate::config::report::{Report, quoted};
use crate::config::schema::handler::{self, Handler};
use crate::config::section::Section;
use crate::delivery::Mode;

/// Returns the sorted names of the handler's apps. `apps` are all apps in the file, sorted by name.
pub fn read(
    report: &mut Report,
    section: &Section<'_, Handler>,
    apps: &[AppConfig],
    mode: Mode,
) -> Vec<Box<str>> {
    // A `serf` handler is only told about members, and has no apps.
    if mode == Mode::Serf {
        return Vec::new();
    }
    let all: Vec<&str> = apps.iter().map(|app| &*app.check.name).collect();
    let field = section.field(&handler::APPS);
    if !field.is_set() {
        warn_of_default(report, section, apps, mode);
        return all.iter().map(|&name| name.into()).collect();
    }

    let mut names: Vec<Box<str>> = Vec::new();
    for (name, spot) in field.texts(report, "apps") {
        if names.iter().any(|known| known.as_ref() == name) {
            report.at(&spot, "is the same app again; remove it");
        } else if all.contains(&name) {
            names.push(name.into());
        } else {
            let what = format!("there is no app {} in this file", quoted(name));
            report.unknown(spot.value.at, &spot.path, &what, name, &all);
        }
    }
    if mode.publishes() && field.is_empty_list() {
        field.reject(report, "names no app, so it would never run; leave it out for all apps");
    }
    names.sort_unstable();
    names
}

/// Warns about a handler without `apps` in two cases. If the file has no apps, a handler that publishes addresses never
/// runs. If it has several, a `sync` handler runs for each, and might write all their addresses to one DNS name.
fn warn_of_default(report: &mut Report, section: &Section<'_, Handler>, apps: &[AppConfig], mode: Mode) {
    if apps.is_empty() && mode.publishes() {
        report.note(section.at, &section.path, "never runs: there are no apps in this file");
    }
    if apps.len() > 1 && mode == Mode::Sync {
        // For the example in the message, prefer an app that has checks.
        let example = apps.iter().find(|app| !app.check.always_up).unwrap_or(&apps[0]);
        let text = format!(
            "is not set, so this handler runs for each of the {} apps, with that app's addresses; if \
             it updates one DNS name, list only that name's app, such as [{}], otherwise list them all",
            apps.len(),
            quoted(&example.check.name)
        );
        report.note(section.at, &section.field(&handler::APPS).path(), text);
    }
}

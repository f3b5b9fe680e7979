//! Reads the settings of an app that is published on only some of its servers.
//!
//! `publish_max` limits how many servers are in DNS at once. The others are *spares*, and `prefer` gives the order of
//! choice. With `"standby": "read-only"`, the first preferred server is the primary and the others refuse writes. `copy`
//! lists the data that they fetch from the primary.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints.

use core::time::Duration;

use crate::config::data::{self, Data};
use crate::config::lists;
use crate::config::report::Report;
use crate::config::schema::app::{self, App};
use crate::config::section::Section;
use crate::safety::ranking::publish_limit::{PublishLimit, Standby};

/// Reads these settings. Returns `None` if the app has no `publish_max`, so that all its healthy servers are published.
pub fn read(report: &mut Report, app: &Section<'_, App>) -> Option<PublishLimit> {
    let standby = app.get(&app::STANDBY, report);
    // `copy_retention` is how long a standby keeps the data that its copies have replaced. Its default only applies to
    // an app with `copy`.
    let is_retention_used = app.is_set(&app::COPY) || app.is_set(&app::COPY_RETENTION);
    let copy_retention =
        if is_retention_used { app.get(&app::COPY_RETENTION, report) } else { Duration::ZERO };

    let limit = if app.is_set(&app::PUBLISH_MAX) {
        // The key is set, so the 0 only stands in for an invalid value, which is reported.
        let publish_max = app.field(&app::PUBLISH_MAX).get_or(report, 0);
        Some(PublishLimit {
            publish_max: usize::try_from(publish_max).unwrap_or(usize::MAX),
            prefer: lists::node_names(report, app.field(&app::PREFER)),
            standby,
            copy: copy_entries(report, app),
            copy_retention,
            role_command: app.get(&app::ROLE_COMMAND, report).map(Into::into),
        })
    } else {
        let text = "has no effect, because all healthy servers are published; add \"publish_max\": 1";
        app.field(&app::PREFER).reject(report, text);
        None
    };
    check_standby(report, app, standby, limit.as_ref());
    limit
}

/// Reports a read-only standby without a primary, and a `copy` to servers that take writes.
fn check_standby(
    report: &mut Report,
    app: &Section<'_, App>,
    standby: Standby,
    limit: Option<&PublishLimit>,
) {
    if standby == Standby::ReadOnly && limit.and_then(PublishLimit::named_primary).is_none() {
        let text = "needs a primary; set \"publish_max\": 1, and name that server first in \"prefer\"";
        app.field(&app::STANDBY).reject(report, text);
    }
    if standby != Standby::ReadOnly && !app.field(&app::COPY).is_empty_list() {
        let text = "would overwrite a standby's writes; set \"standby\": \"read-only\"";
        app.field(&app::COPY).reject(report, text);
    }
    if standby != Standby::ReadOnly {
        app.field(&app::ROLE_COMMAND).reject(report, "has no effect; set \"standby\": \"read-only\"");
    }
}

/// Reads the entries of `copy`.
fn copy_entries(report: &mut Report, app: &Section<'_, App>) -> Vec<Box<str>> {
    let entries = app.field(&app::COPY).texts(report, "entries");
    let mut valid: Vec<Box<str>> = Vec::new();
    for (text, spot) in &entries {
        match Data::parse(text) {
            None => report.at(spot, data::FORMS),
            // With `age:PROGRAM`, the operator copies all the data, so picored has nothing else to copy.
            Some(Data::Age(_)) if entries.len() > 1 => report.at(spot, "must be the only entry"),
            Some(Data::Except(name)) if !entries.iter().any(|(other, _)| could_have(other, name)) => {
                report.at(spot, "is in none of the listed folders and databases")
            }
            Some(_) if valid.contains(&(*text).into()) => {
                report.at(spot, "is the same entry again; remove it")
            }
            Some(_) => valid.push((*text).into()),
        }
    }
    if !valid.is_empty() {
        report.show_list(&app::COPY, &valid);
    }
    valid
}

/// Whether the data of this entry can include what follows `except:`, which is a path or a table.
fn could_have(entry: &str, excepted: &str) -> bool {
    match Data::parse(entry) {
        Some(Data::Folder(folder)) => {
            let within =
                excepted.strip_prefix(folder.trim_end_matches('/')).and_then(|rest| rest.strip_prefix('/'));
            within.is_some_and(|within| !within.is_empty() && within.split('/').all(|name| name != ".."))
        }
        Some(Data::Sqlite(_) | Data::MariaDb(_) | Data::PostgreSql(_)) => !excepted.starts_with('/'),
        Some(Data::Age(_) | Data::Except(_)) | None => false,
    }
}

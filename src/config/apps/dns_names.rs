//! The DNS names of an app. They come from the variable `DNS_NAME` of its handlers. picored tests the web server's
//! certificate for each name, except for those that the app lists in `untested_names`.

use crate::agent::AppConfig;
use crate::config::report::Report;
use crate::config::schema::app::{self, App};
use crate::config::section::Section;
use crate::delivery;

/// Gives each app the names in `DNS_NAME` of the handlers that publish it.
pub fn add_names(apps: &mut [AppConfig], handlers: &[delivery::Config]) {
    // Only the shared handlers count: those that publish addresses, and run on one node for the whole cluster.
    for handler in handlers.iter().filter(|handler| handler.mode.publishes() && handler.place.is_one()) {
        let Some((_, names)) = handler.env.iter().find(|(key, _)| **key == *"DNS_NAME") else { continue };
        for app in apps.iter_mut().filter(|app| handler.has_app(&app.check.name)) {
            let published = &mut app.check.names.published;
            for name in names.split_ascii_whitespace().map(dns_name) {
                if !published.contains(&name) {
                    published.push(name);
                }
            }
        }
    }
}

/// Reads `untested_names`.
pub fn untested_names(report: &mut Report, app: &Section<'_, App>) -> Vec<Box<str>> {
    let mut names = Vec::new();
    for (name, _) in app.field(&app::UNTESTED_NAMES).texts(report, "names") {
        names.push(dns_name(name));
    }
    if !names.is_empty() {
        report.show_list(&app::UNTESTED_NAMES, &names);
    }
    names
}

/// The form in which names are compared: lower case, without the final dot.
fn dns_name(text: &str) -> Box<str> {
    text.trim_end_matches('.').to_ascii_lowercase().into()
}

//! Writes the details of an alert message. The message begins with sentences about what has happened. The lines below
//! them give each outage's times and full cause, the DNS handlers' output, advice, and what is published.
//!
//! An *item* is one event of the message. It is *firing* if it is an alarm whose outage still lasts. `shown` are the
//! items that have a sentence in the message. With many apps, lines that say the same are collected in `groups`, and
//! each group is printed once with the names of its apps.

use core::net::IpAddr;
use core::time::Duration;

use super::AlertMessage;
use crate::delivery::event::batch::Item;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::server_status::copy_age;
use crate::delivery::inputs::world::AppDecision;
use crate::tags::{Name, to_text};
use crate::text::{alike, duration, rfc3339, visible};

const OVERLOAD_ADVICE: &str = "Too few servers are healthy, because of load or a fault, so picored keeps every server that still answers.";
const UNEXPECTED_ADVICE: &str = "Until a server answers as expected, picored accepts any status below 500, and failover goes on. \
    But if the web server itself gives this answer, picored cannot see a fault of the application behind it.";

impl AlertMessage<'_> {
    /// Returns all lines of the details.
    pub(super) fn details(&self, shown: &[&Item]) -> Vec<String> {
        let mut groups = Vec::new();
        for item in shown {
            self.add_outage(&mut groups, &item.event);
        }
        // Add the handlers' output for each app that an item is about. An item about a whole node concerns all apps.
        for app in self.publication.apps(self.config) {
            if shown.iter().any(|item| item.event.app.as_ref().is_none_or(|name| *name == app.name)) {
                self.add_handler_output(&mut groups, app, shown);
            }
        }
        let mut lines: Vec<String> = groups.iter().map(alike::line).collect();

        if shown.iter().any(|item| item.is_firing() && item.event.kind == EventKind::SiteOverloaded) {
            lines.push(OVERLOAD_ADVICE.into());
        }
        if shown.iter().any(|item| item.is_firing() && item.event.unexpected().is_some()) {
            lines.push(UNEXPECTED_ADVICE.into());
        }

        if let Some(records) = self.unmanaged_records() {
            lines.push(format!("DNS: {}", visible(&records)));
        }
        if let Some(advice) = self.failed_turn_advice(shown) {
            lines.push(advice);
        }
        lines.extend(self.copy_ages(shown));

        let published =
            if self.world.has_many_apps() { self.published_by_set() } else { self.published_by_app() };
        if !published.is_empty() {
            lines.push(format!("published: {}", visible(&published)));
        }
        lines
    }

    /// Describes *unmanaged* DNS records: those that no handler updates, so that they may still point to a server whose
    /// failure the message reports.
    ///
    /// A node that finds such records announces them in a tag. The tags of the running members are searched, and those
    /// of the failed server too, because it may be the one that found them.
    pub(super) fn unmanaged_records(&self) -> Option<String> {
        // `latest` has the last event about each subject. `servers` are the instances that such an event affects.
        for item in self.latest.iter().filter(|item| item.is_firing()) {
            let servers = self.publication.servers(self.config, &item.event);
            let members = self.world.members.iter();
            for member in members.filter(|member| member.state.is_running() || member.name == item.event.node)
            {
                let mut jobs = servers.iter().flat_map(|server| self.publication.jobs_of(&server.app.name));
                if let Some(text) = jobs.find_map(|(job, _)| member.tags().get(Name::Unmanaged(&job.name))) {
                    return Some(to_text(text));
                }
            }
        }
        None
    }

    /// Returns a line for each standby that serves in place of a failed primary, with the age of its copy of the data.
    fn copy_ages(&self, shown: &[&Item]) -> Vec<String> {
        let alarms = shown.iter().filter(|item| item.is_firing());
        let mut groups = Vec::new();
        for server in alarms.flat_map(|item| self.publication.servers(self.config, &item.event)) {
            if !server.app.has_copy_ages {
                continue;
            }
            let Some(standby) = server.stand_in() else { continue };
            let Some(age) = copy_age(standby.instance, self.world.unix_now) else { continue };

            let (app, age) = (&server.app.name, duration(Duration::from_secs(age)));
            let line = format!("{app}: the copy of the data on {} is {age} old", standby.node);
            self.add_line(&mut groups, standby.node, app, &visible(&line));
        }
        groups.iter().map(alike::line).collect()
    }

    /// Returns advice if a site is down although one of its servers runs, and is only out of DNS because its turn has
    /// failed.
    fn failed_turn_advice(&self, shown: &[&Item]) -> Option<String> {
        let mut failed = self.outages.iter().filter(|alarm| alarm.is_failed_turn());
        let alarm = failed
            .find(|alarm| reports_site_down(shown, alarm.app_name()) && self.world.is_running(&alarm.node))?;
        Some(format!(
            "{} is still out of DNS, because its release or reboot failed. If the site works there, run `picored maint off` on it.",
            visible(&alarm.node)
        ))
    }

    /// Adds the line about an outage, such as `web on par1, since 2026-07-14 09:26:53 UTC: 3/3 failed: HTTP 502`.
    fn add_outage(&self, groups: &mut Vec<alike::Group>, event: &Occurrence) {
        let Some(outage) = event.dated_outage() else { return };
        let app = event.app_name();
        let node = &event.node;

        let subject = match &event.app {
            Some(app) if event.kind.is_about_site() => format!("site {app}"),
            Some(app) => format!("{app} on {node}"),
            None => node.to_string(),
        };
        let period = match outage.ended {
            Some(ended) => format!("from {} until {}", date(outage.since), date(ended)),
            None => format!("since {}", date(outage.since)),
        };

        // `pattern` is the cause without the names of the app and its handlers, so that equal causes get equal keys.
        let key =
            format!("{node} {} {} {}", event.kind, outage.ended.is_some(), self.pattern(app, &outage.why));
        self.add_line(groups, &key, app, &format!("{}, {period} UTC: {}", visible(&subject), outage.why));
    }

    /// Adds what each handler of `site` has printed in its last run (`said`). The output of a successful run is left
    /// out if it is only about other servers than the message.
    fn add_handler_output(&self, groups: &mut Vec<alike::Group>, site: &AppDecision, shown: &[&Item]) {
        let app = &site.name;
        for (handler, job) in self.publication.jobs_of(app) {
            let Some(said) = job.said().filter(|said| !said.words().is_empty()) else { continue };
            if said.ok && is_about_other_servers(said.words(), site, shown) {
                continue;
            }
            let verb = if said.ok { "reported".into() } else { format!("failed on {}", said.node) };

            let key = format!("{} {}", said.ok, self.pattern(app, said.words()));
            self.add_line(groups, &key, app, &format!("{} for {app} {verb}: {}", handler.name, said.words()));
        }
    }

    /// Adds a line about `app`. With many apps, only the first line with each `key` is shown. With few apps, only
    /// identical lines are merged.
    pub(super) fn add_line(&self, groups: &mut Vec<alike::Group>, key: &str, app: &str, line: &str) {
        let key = if self.world.has_many_apps() { key } else { line };
        alike::add(groups, key, &visible(app), line);
    }
}

/// Whether the message says that the site `app` is down.
fn reports_site_down(shown: &[&Item], app: &str) -> bool {
    shown.iter().any(|item| {
        item.is_firing() && item.event.kind == EventKind::SiteDown && item.event.app_name() == app
    })
}

/// Whether a handler's output `words` is only about other servers than the message. That is so if it has the address of
/// at least one server of the site, and no item in `shown` is about any of those servers.
fn is_about_other_servers(words: &str, site: &AppDecision, shown: &[&Item]) -> bool {
    let addrs: Vec<IpAddr> = words.split([' ', ',', ';']).filter_map(|word| word.parse().ok()).collect();
    let mut named = site
        .instances
        .iter()
        .filter(|server| server.addrs.iter().any(|addr| addrs.contains(addr)))
        .peekable();
    named.peek().is_some() && !named.any(|server| shown.iter().any(|item| item.event.node == server.node))
}

/// A date and time in UTC, such as `2026-07-14 09:26:53`.
fn date(unix: u64) -> String {
    // The first 19 characters end with the seconds.
    rfc3339(Duration::from_secs(unix))[..19].replace('T', " ")
}

//! Turns the history into the two lists of outages in a report.
//!
//! The history has a *row* for each app on each server, and one for each site. If a site goes down with its three
//! servers, the list `outages` has three entries, one for each server. The list `incidents` has only one, for the site.
//! In both lists, apps that failed together on one server share an entry.
//!
//! An outage's *loss* (`lost_ms`) is what it has cost the visitors: ten seconds down for half of them count as 5,000
//! ms.
//!
//! `outages/finding.rs` finds the outages in one row, and `outages/outage.rs` says which of them belong together.

mod finding;
mod outage;

use crate::history::row::Row;
use finding::{outages_of, times_on_standby};
pub use outage::Outage;

/// The most entries in each list. The oldest are dropped.
const LISTED_MAX: usize = 20;

/// The report's lists `outages` and `incidents`, while they are built.
#[derive(Default)]
pub(super) struct OutageLists<'a> {
    pub outages: Vec<Outage<'a>>,
    pub incidents: Vec<Outage<'a>>,
}

impl<'a> OutageLists<'a> {
    /// Adds the outages of one app between the Unix times `from` and `now`. If the site has its own row, that is the
    /// first of `rows`.
    pub(super) fn add_app(&mut self, rows: &'a [Row], from: u32, now: u32) {
        let (of_site, servers) = match rows {
            [site, servers @ ..] if site.is_site() => (outages_of(site, from, now), servers),
            servers => (Vec::new(), servers),
        };

        // Lost visitors are normally counted in the row of the server that they were sent to. The site's own row has a
        // loss only while they were sent to no server at all, as when DNS has only a fallback address. No server's
        // outage shows that loss, so the site's outage is put into `outages`.
        for outage in of_site.iter().filter(|outage| outage.lost_ms > 0) {
            insert(&mut self.outages, outage.clone());
        }

        // Each server's outage goes into `outages`. In `incidents`, it is added to the site's outage if it is part of
        // one, and is otherwise an entry of its own.
        let mut site_incidents = of_site.clone();
        for outage in servers.iter().flat_map(|server| outages_of(server, from, now)) {
            match of_site.iter().position(|site| outage.is_part_of(site)) {
                Some(at) => site_incidents[at].add_server(&outage),
                None => insert(&mut self.incidents, outage.clone()),
            }
            insert(&mut self.outages, outage);
        }

        // A time in which the standby served the site is an incident too.
        site_incidents.extend(rows.first().into_iter().flat_map(|site| times_on_standby(site, from, now)));
        for incident in site_incidents {
            insert(&mut self.incidents, incident);
        }
    }
}

/// Adds an outage of one app to a list that has the newest first. If the list has the same outage for another app, the
/// two become one entry.
fn insert<'a>(list: &mut Vec<Outage<'a>>, mut outage: Outage<'a>) {
    if let Some(at) = list.iter().position(|listed| listed.coincides_with(&outage)) {
        outage = list.remove(at).with_app(outage);
    }

    list.insert(list.partition_point(|listed| listed.began >= outage.began), outage);
    list.truncate(LISTED_MAX);
}

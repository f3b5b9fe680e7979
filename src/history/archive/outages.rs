//! Turns the history into the two lists of outages in a report.
//!
//! The history has a *row* for each app on each server, and one for each site. If a site goes down with its three servers,
//! `outages` has three entries, and `incidents` has one for the site. In both, the apps that failed together on one server
//! share an entry. The *loss* (`lost_ms`) is the time for which the whole site would have had to be down to fail as many
//! visitors.
//!
//! `outages/finding.rs` finds the outages in one row, and `outages/outage.rs` says which of them belong together.

mod finding;
mod outage;

use crate::history::row::Row;
use finding::{outages_of, times_on_standby};
pub use outage::Outage;

const LISTED_MAX: usize = 20;

/// The report's lists `outages` and `incidents`, while they are built.
#[derive(Default)]
pub(super) struct OutageLists<'a> {
    pub outages: Vec<Outage<'a>>,
    pub incidents: Vec<Outage<'a>>,
}

impl<'a> OutageLists<'a> {
    /// Adds the outages of one app. If the site has its own row, that is the first of `rows`.
    pub(super) fn add_app(&mut self, rows: &'a [Row], from: u32, now: u32) {
        let (of_site, servers) = match rows {
            [site, servers @ ..] if site.is_site() => (outages_of(site, from, now), servers),
            servers => (Vec::new(), servers),
        };

        // Lost visitors are normally counted at the server that they were sent to. The site's own row has a loss only if
        // they were sent to none, and only then does it belong in `outages`.
        for outage in of_site.iter().filter(|outage| outage.lost_ms > 0) {
            insert(&mut self.outages, outage.clone());
        }

        let mut site_incidents = of_site.clone();
        for outage in servers.iter().flat_map(|server| outages_of(server, from, now)) {
            match of_site.iter().position(|site| outage.is_part_of(site)) {
                Some(at) => site_incidents[at].add_server(&outage),
                None => insert(&mut self.incidents, outage.clone()),
            }
            insert(&mut self.outages, outage);
        }

        site_incidents.extend(rows.first().into_iter().flat_map(|site| times_on_standby(site, from, now)));
        for incident in site_incidents {
            insert(&mut self.incidents, incident);
        }
    }
}

/// Adds an outage of one app to a list that has the newest first.
fn insert<'a>(list: &mut Vec<Outage<'a>>, mut outage: Outage<'a>) {
    if let Some(at) = list.iter().position(|listed| listed.coincides_with(&outage)) {
        outage = list.remove(at).with_app(outage);
    }

    list.insert(list.partition_point(|listed| listed.began >= outage.began), outage);
    list.truncate(LISTED_MAX);
}

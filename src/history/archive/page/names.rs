//! Hides the names of apps and servers on the public status page: `shop` becomes "Site 1", and `par1` becomes "Server 2".
//!
//! The history has a *row* for each app on each server, and one for each site. The numbers follow the alphabetical order.

use super::FORMER_SERVER;
use crate::history::Page;
use crate::history::archive::History;
use crate::history::archive::report::is_recent;
use crate::history::row::Row;

/// Replaces the names of the apps and of the servers with numbers, unless `page`, the setting `status_page`, allows
/// showing them. It also drops the rows that have nothing from the last 90 days.
pub fn conceal(page: &Page, history: &mut History, now: u32) {
    history.rows.retain(|row| is_recent(row, now));
    if !page.names_apps {
        number_sites(&mut history.rows);
    }
    if !page.names_servers {
        number_servers(&mut history.rows);
    }
}

/// Names the apps "Site 1", "Site 2" and so on. An app that has no row for a whole site is dropped.
fn number_sites(rows: &mut Vec<Row>) {
    let sites: Vec<String> = rows.iter().filter(|row| row.is_site()).map(|row| row.app.clone()).collect();

    rows.retain_mut(|row| {
        let Ok(index) = sites.binary_search(&row.app) else { return false };
        row.app = format!("Site {}", index + 1);
        true
    });
}

/// Names the servers "Server 1", "Server 2" and so on. A removed server already has the neutral name [`FORMER_SERVER`].
fn number_servers(rows: &mut [Row]) {
    let mut servers = Vec::new();
    for row in rows.iter().filter(|row| !row.is_site() && row.node != FORMER_SERVER) {
        if let Err(index) = servers.binary_search(&row.node) {
            servers.insert(index, row.node.clone());
        }
    }

    for row in rows {
        if let Ok(index) = servers.binary_search(&row.node) {
            row.node = format!("Server {}", index + 1);
        }
    }
}

//! Hides the names of apps and servers on the public status page: `shop` becomes "Site 1", and `par1` becomes "Server 2".
//!
//! The history has a *row* for each app on each server, and one for each site. The numbers follow the alphabetical order.

use super::FORMER_SERVER;
use crate::history::Page;
use crate::history::archive::History;
use crate::history::archive::report::is_recent;
use crate::history::row::Row;

/// Replaces the names that the operator has not chosen to publish. Of unnamed apps, only the sites stay.
pub fn conceal(page: &Page, history: &mut History, now: u32) {
    history.rows.retain(|row| is_recent(row, now));
    if !page.names_apps {
        number_sites(&mut history.rows);
    }
    if !page.names_servers {
        number_servers(&mut history.rows);
    }
}

fn number_sites(rows: &mut Vec<Row>) {
    let sites: Vec<String> = rows.iter().filter(|row| row.is_site()).map(|row| row.app.clone()).collect();

    rows.retain_mut(|row| {
        let Ok(index) = sites.binary_search(&row.app) else { return false };
        row.app = format!("Site {}", index + 1);
        true
    });
}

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

//! Hides on the status page the apps and servers that the operator has removed. The history's file keeps them.
//!
//! The history has a *row* for each app on each server, and a *site row* for the app as a whole. A row is a list of
//! *spans*, periods with one state, so its end shows when it was last recorded. A row is *abandoned* if it ends well
//! before the newest row of its app.
//!
//! The configuration usually tells whether a server was removed. If it does not list the servers, an abandoned row
//! counts as that of a removed server. A site row is dropped if it is abandoned and no handler publishes the app any
//! more.

use crate::config::Config;
use crate::history::archive::History;
use crate::history::archive::page::FORMER_SERVER;
use crate::history::row::Row;
use crate::history::span::State;

/// A row is abandoned if it ends more than this long before the newest row of its app. The time allows for a slow
/// start.
const ABANDONED_SECS: u32 = 15 * 60;

/// Drops the rows of removed apps from this copy of the history. The row of a removed server stays, because its outages
/// still count for the site, but the server's name is replaced with "A former server".
pub fn hide(config: &Config, history: &mut History) {
    history.rows.retain(|row| config.agent.apps.iter().any(|app| *app.check.name == row.app));

    let mut unpublished = Vec::new();
    for rows in history.rows.chunk_by_mut(|a, b| a.app == b.app) {
        let app_end = rows.iter().map(end).max().unwrap_or(0);
        for row in rows {
            let is_abandoned = app_end - end(row) > ABANDONED_SECS;
            if row.is_site() {
                if is_abandoned && !has_handler(config, &row.app) {
                    unpublished.push(row.app.clone());
                }
            } else if is_removed(config, row, app_end).unwrap_or(is_abandoned) {
                row.node = FORMER_SERVER.into();
            }
        }
    }

    history.rows.retain(|row| !(row.is_site() && unpublished.contains(&row.app)));
}

/// Whether the row's server was removed, or no longer has the app. It is `None` if the configuration does not list the
/// servers. `app_end` is the end of the app's newest row.
fn is_removed(config: &Config, row: &Row, app_end: u32) -> Option<bool> {
    // The setting `retired` lists servers that are out of service for good.
    if config.agent.safety.retired.iter().any(|name| **name == row.node) {
        return Some(true);
    }
    if let Some(server) = config.servers.iter().find(|server| *server.name == row.node) {
        return Some(server.apps.iter().all(|(app, _)| **app != row.app));
    }

    // Without an entry for the server, the list of the expected members decides, if the configuration has one.
    let members = &config.agent.membership.members;
    if members.is_empty() {
        return None;
    }
    // A server that runs can have visitors, whether it is listed or not.
    let is_listed = members.iter().any(|name| **name == row.node);
    Some(!is_listed && !is_running(row, app_end))
}

/// Whether the row's server was running at `app_end`, the latest time that is recorded for its app.
fn is_running(row: &Row, app_end: u32) -> bool {
    let Some(last) = row.spans.last() else { return false };
    last.to == app_end && !matches!(last.observation.state, State::Left | State::Off | State::Failed)
}

/// Whether some handler publishes the app's addresses.
fn has_handler(config: &Config, app: &str) -> bool {
    config.agent.handlers.iter().any(|handler| handler.mode.publishes() && handler.has_app(app))
}

/// The time up to which the row is recorded, in Unix seconds. Old spans are added up into totals, so a row may have
/// none left. It then ends where its totals do, at `summed`.
fn end(row: &Row) -> u32 {
    row.spans.last().map_or(row.summed, |span| span.to)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::span::{Authority, Observation, Span};

    const NOW: u32 = 1_800_000_000;

    /// Each row of the app `web` is its node, its last state, and how many seconds ago that ended.
    fn shown(settings: &str, rows: &[(&str, State, u32)]) -> Vec<String> {
        let text = format!(
            r#"{{ {settings}, "keys": ["AAECAwQFBgcICQoLDA0ODw=="], "apps": {{ "web": {{ "checks": "always_up" }} }} }}"#
        );
        let config = Config::parse(&text, "fra1", Ok(()), &mut |_| Ok(String::new())).unwrap();

        let mut history = History::default();
        for &(node, state, ago) in rows {
            let observation = Observation::new(Authority::Majority, state);
            let spans = vec![Span { from: NOW - 9000, to: NOW - ago, observation }];
            history.restore(Row { app: "web".into(), node: node.into(), spans, ..Row::default() });
        }

        hide(&config, &mut history);
        history.rows.into_iter().map(|row| row.node).filter(|node| node != FORMER_SERVER).collect()
    }

    #[test]
    fn a_listed_server_stays_however_long_it_is_dead_and_another_only_while_it_runs() {
        let nodes =
            r#""nodes": { "fra1": { "publish": ["192.0.2.1"] }, "par1": { "publish": ["192.0.2.2"] } }"#;
        let rows = [
            ("dead", State::Failed, 0),
            ("forgotten", State::Up, 5),
            ("fra1", State::Up, 0),
            ("new", State::Down, 0),
            ("par1", State::Failed, 5000),
            ("stopped", State::Left, 0),
        ];
        for list in [nodes, r#""members": ["fra1", "par1"]"#] {
            assert_eq!(shown(list, &rows), ["fra1", "new", "par1"], "{list}");
        }
    }

    #[test]
    fn without_a_list_a_row_goes_once_it_is_retired_or_no_longer_recorded() {
        let rows = [
            ("", State::Up, 5000),
            ("dead", State::Failed, 0),
            ("forgotten", State::Failed, 5000),
            ("osa1", State::Maintenance, 0),
            ("starting", State::Up, 60),
        ];
        assert_eq!(shown(r#""safety": { "retired": ["osa1"] }"#, &rows), ["dead", "starting"]);
    }
}

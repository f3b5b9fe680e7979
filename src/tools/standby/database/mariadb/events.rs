//! Lets the database's scheduled events run on the primary alone.
//!
//! A standby has them in the state `DISABLE ON SLAVE`, as a replica does. A dump has the same state for every event that is
//! not disabled, so the definitions are equal on both servers.

use super::client::{Client, identifier, literal};

const PAUSED: &str = "DISABLE ON SLAVE";

/// The `CREATE` statement of an event as a standby has it. The state follows `ON COMPLETION [NOT] PRESERVE`.
pub fn paused(name: &str, creation: &str) -> String {
    let start = creation.find(&identifier(name)).map_or(0, |at| at + identifier(name).len());
    let Some((before, rest)) = creation[start..].split_once(" PRESERVE ") else { return creation.into() };
    match ["ENABLE", "DISABLE ON REPLICA"].iter().find_map(|state| rest.strip_prefix(state)) {
        Some(rest) => format!("{}{before} PRESERVE {PAUSED}{rest}", &creation[..start]),
        None => creation.into(),
    }
}

pub fn pause(client: &Client) -> Result<(), String> {
    change(client, "status = 'ENABLED'", PAUSED)
}

/// Enables the paused events, and starts the scheduler if that is wanted and has an event to run.
pub fn resume(client: &Client, starts_scheduler: bool) -> Result<(), String> {
    change(client, "status LIKE '%SIDE_DISABLED'", "ENABLE")?;
    if starts_scheduler && !client.server.runs_events && !select(client, "status = 'ENABLED'")?.is_empty() {
        client.query_server("SET GLOBAL event_scheduler = ON")?;
    }
    Ok(())
}

fn change(client: &Client, condition: &str, state: &str) -> Result<(), String> {
    for row in select(client, condition)? {
        let [name, definer, mode] = &row[..] else { continue };
        // `ALTER EVENT` gives the event the session's account and mode, so both are repeated. A role has no host.
        let definer = match definer.rsplit_once('@') {
            Some((user, host)) if !host.is_empty() => format!("{}@{}", identifier(user), identifier(host)),
            _ => identifier(definer.trim_end_matches('@')),
        };
        let (mode, name) = (literal(mode), identifier(name));
        client.query(&format!("SET sql_mode = {mode}; ALTER DEFINER = {definer} EVENT {name} {state}"))?;
    }
    Ok(())
}

fn select(client: &Client, condition: &str) -> Result<Vec<Vec<String>>, String> {
    client.query_server(&format!(
        "SELECT event_name, definer, sql_mode FROM information_schema.events WHERE event_schema = {} AND {condition}",
        literal(&client.database)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standby_pauses_all_events_that_are_not_disabled() {
        let event = |state| {
            format!(
                "CREATE EVENT `a PRESERVE ENABLE` ON SCHEDULE EVERY 1 DAY ON COMPLETION NOT PRESERVE {state} DO SELECT ' PRESERVE ENABLE'"
            )
        };
        for (state, expected) in
            [("ENABLE", PAUSED), ("DISABLE ON REPLICA", PAUSED), (PAUSED, PAUSED), ("DISABLE", "DISABLE")]
        {
            assert_eq!(paused("a PRESERVE ENABLE", &event(state)), event(expected));
        }
    }
}

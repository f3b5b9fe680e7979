//! The wording of the events in the log and in `picored events`. Each function builds one event, and each file in this
//! folder has those of one subject. The events of the handlers' runs are in `run_text.rs`.

mod apps;
mod gossip;
mod node;
mod overrides;
mod reload;

use core::net::IpAddr;

use crate::limits::REASON_MAX;

pub use apps::{
    SILENT, not_reached, of_app, of_fault, of_guard, of_own_app, of_reachability, published, still_serves,
};
pub use gossip::{LogAs, conflict, of_membership, packet_loss};
pub use node::{
    ended, leaving, log_level, log_not_written, may_act, may_not_act, of_quorum, of_witnesses, restarting,
    restored, started, state_not_stored, state_of_another_cluster, state_stored, stopping,
};
pub use overrides::{apps_of, forced, maint_off, maint_on, override_dropped, override_expired, turn_over};
pub use reload::{keys_not_stored, keys_reloaded, keys_stored_with_warning, not_reloaded, reloaded};

/// Joins as many whole addresses as fit into an event's field, and counts the rest, as in `192.0.2.1,192.0.2.2,+3`.
pub fn list<'a>(addrs: impl Iterator<Item = &'a IpAddr>) -> String {
    // The room that is kept free for the count.
    const MORE: usize = ",+65536".len();
    let mut list = String::new();
    let mut more = 0;
    for addr in addrs.map(IpAddr::to_string) {
        if more > 0 || list.len() + addr.len() + 1 + MORE > REASON_MAX {
            more += 1;
            continue;
        }
        if !list.is_empty() {
            list.push(',');
        }
        list.push_str(&addr);
    }
    if more > 0 {
        list.push_str(&format!(",+{more}"));
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::LogEvent;
    use crate::agent::logging::events::Event;
    use crate::control::Level;
    use crate::time::Instant;

    #[test]
    fn a_long_list_of_addresses_ends_with_a_whole_one_and_how_many_more_there_are() {
        let addrs: Vec<IpAddr> = (10..74).map(|n| IpAddr::from([203, 0, 113, n])).collect();
        assert_eq!(list(addrs[..2].iter()), "203.0.113.10,203.0.113.11");
        let event =
            Event::new(Instant::ZERO, Level::Info, LogEvent::Publish, "").with("addrs", &list(addrs.iter()));
        let (_, shown) = &event.fields[0];
        assert!(shown.ends_with(",203.0.113.23,+50"), "{shown}");
    }
}

//! `doctor`'s tests of the DNS handlers that need no run: whether DNS follows them, and whether rate limits would slow them.

use std::path::Path;

use super::report::{DoctorReport, Test};
use crate::config::Config;
use crate::control::{Member, Members, Request};
use crate::membership::State;
use crate::tags::{Name, to_text};
use crate::tools::client;
use crate::tools::lookup::limits::slow_failovers;

/// Reports where the daemons have found that DNS differs from what they published. It does not ask DNS itself, because
/// a single look-up cannot tell a fault from a change that is still spreading.
pub fn name_servers(report: &mut DoctorReport, config: &Config, is_staged: bool) {
    let reply = client::reply_to(Path::new(&*config.control), &Request::Members);
    let Ok(Members { mut members }) = reply.and_then(|reply| reply.parse()) else { return };
    members.retain(|member| member.state.known().is_some_and(State::is_running));

    for handler in &config.agent.handlers {
        report.begin(Test::Handler, &handler.name);
        // This tag names the handler's records that get no failover. It is skipped for a staged file, because the
        // set-up prints its own notes about those.
        if !is_staged && let Some(records) = announced(&members, Name::Unmanaged(&handler.name)) {
            report.note(&records);
        }

        // This tag says how the name servers' answers keep differing from the published set.
        let Some(fault) = announced(&members, Name::DnsDiffers(&handler.name)) else { continue };
        let text = format!("its runs succeed, but {fault}");
        if is_staged {
            // The new file may be the repair.
            report.note(&text);
        } else {
            report.fail(
                &text,
                "Failover does not work. Check that the handler updates the zone that these servers have.",
            );
        }
    }
}

/// The text of this tag, from the first member that has the tag.
fn announced(members: &[Member], tag: Name<'_>) -> Option<String> {
    let tag = tag.to_string();
    members.iter().find_map(|member| member.tags.get(&tag)).map(|value| to_text(value))
}

/// Warns if a provider's rate limits would slow a failover down.
pub fn limits(report: &mut DoctorReport, config: &Config) {
    report.begin(Test::Limit, "");
    for warning in slow_failovers(config) {
        report.note(&warning);
    }
}

//! What the recipient of a message should do next.
//!
//! `latest` has the message's last event about each subject. One is *firing* if it is an alarm whose outage still
//! lasts, and *planned* if a maintenance explains it. `is_over` means that a later event has replaced it. DNS has
//! *followed* an event once the failed server is out, or the recovered one is in.

use super::AlertMessage;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::server_status::StandIn;
use crate::text::{alike, visible};
use crate::view;

/// The first step if DNS has not followed an event.
const ASK_WHY: &str = "Run `picored why` to see why DNS has not followed.";

impl AlertMessage<'_> {
    /// One step for each kind of alarm, the most urgent first. Planned outages and recoveries need none.
    pub(super) fn next_steps(&self) -> Vec<String> {
        let mut steps = Vec::new();
        if self.latest.iter().any(|item| self.is_behind(&item.event) && !item.is_over) {
            steps.push(ASK_WHY.into());
        }

        let mut advised = Vec::new();
        for item in self.latest.iter().filter(|item| item.is_firing() && !item.event.is_planned()) {
            let step = self.step(&item.event);
            if !advised.contains(&step) {
                advised.push(step);
                let step = step.replace("{node}", &item.event.node).replace("{app}", item.event.app_name());
                steps.push(visible(&step).into());
            }
        }
        steps.extend(self.promotions());
        steps
    }

    /// The advice for the sites whose primary has died. Those that it has in common share a line.
    fn promotions(&self) -> Vec<String> {
        let mut groups = Vec::new();
        for item in self.latest.iter().filter(|item| item.is_firing() && !item.event.is_planned()) {
            for server in self.publication.servers(self.config, &item.event) {
                if let Some(StandIn { node, promotion: Some(promotion), .. }) = server.stand_in() {
                    self.add_line(&mut groups, node, &server.app.name, &visible(&format!("{promotion}.")));
                }
            }
        }
        groups.iter().map(alike::line).collect()
    }

    /// Whether DNS has not followed `event` although the message has waited for it. Only a message with `group` waits.
    fn is_behind(&self, event: &Occurrence) -> bool {
        // A server `lags` if DNS has not followed its state. One that `still_serves` has lost only its picored, and
        // stays in DNS on purpose.
        let servers = self.publication.servers(self.config, event);
        self.config.group.is_some() && servers.iter().any(|server| server.lags() && !server.still_serves())
    }

    /// The advice for an alarm, with the placeholders `{node}` and `{app}`.
    fn step(&self, alarm: &Occurrence) -> &'static str {
        match alarm.kind {
            // The servers answer, but not as the check expects.
            EventKind::SiteDown if alarm.unexpected().is_some() => {
                "Look at the page. If it is fine, correct the check on all servers."
            }
            EventKind::SiteDown | EventKind::SiteOverloaded => {
                "Run `picored status`, and look for a cause that all servers share, such as a release, the database \
                 or a traffic spike."
            }
            EventKind::SparesLow => {
                "Run `picored status` to see which servers are down. Repair them, or add servers."
            }
            EventKind::AppDown if alarm.is_failed_turn() => {
                "Fix the cause and repeat the command, or run `picored maint off` on {node}."
            }
            EventKind::AppDown => "Run `picored doctor` on {node}, and read its error logs.",
            EventKind::NodeFailed => self.step_for_failed_node(alarm),
            EventKind::AppUnreachable => {
                "Check the firewalls and the addresses of {node}. If it is still in DNS, `picored maint on` there \
                 takes it out."
            }
            EventKind::PacketLoss => "Confirm the loss with `mtr`, and report it to the provider of {node}.",
            EventKind::DiskFailing => "Run `df` on {node}, and free some space or repair the disk.",
            EventKind::NoQuorum => "Run `picored ping` on {node} to see which servers it cannot reach.",
            // The site's names have DNS records that no handler updates.
            EventKind::HandlerFailing if alarm.is_about_unmanaged_records() => {
                "Correct the DNS records or the configuration, and then run `picored sync`."
            }
            EventKind::CertificateExpiring | EventKind::NameFailing => {
                "Renew the certificate for all of the site's names, reload the web server, and run `picored doctor` on \
                 {node}."
            }
            EventKind::SetupDiffers => "Run `picored install` with the same file and version on all servers.",
            EventKind::CopyDiffers => "Run `picored why` to see whether visitors get the copy on {node}.",
            EventKind::DataCopyFailing => "Run `picored copy {app}` on {node} to see the whole error.",
            EventKind::WritesLost => "On {node}, read the file that this message names.",
            EventKind::PrimaryFailing => {
                "Run `picored promote {app}` on the server whose data you want to keep."
            }
            // `doctor` tests the handlers, the witnesses, the hand-over, the relay and the standby.
            _ => "Run `picored doctor` on {node}.",
        }
    }

    /// The advice for `node-failed`, which depends on what is still heard of the server.
    fn step_for_failed_node(&self, alarm: &Occurrence) -> &'static str {
        // The node's packets come from another address than the one that the cluster knows.
        if self.world.member(&alarm.node).and_then(view::new_address).is_some() {
            return "Correct the address of {node} in \"nodes\", and run `picored install` on all servers.";
        }
        // The server's site still answers, so only its picored has failed.
        if self.publication.servers(self.config, alarm).iter().any(|server| server.still_serves()) {
            return "Start picored on {node}. If it is running, `picored ping {node}` shows what is blocked.";
        }
        "Check {node} in its provider's control panel. If it is running, `picored ping {node}` shows what is blocked."
    }
}

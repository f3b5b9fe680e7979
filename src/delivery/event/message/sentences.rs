//! The sentences about servers, such as `web: par1 is down (HTTP 502) and was removed; 2 of 3 servers serve`.
//!
//! A sentence has the server's state, and then what has become of its addresses. DNS *lags* if it does not match that state
//! yet, and the *obstacle* is the reason. A server is *expected* in DNS if its node runs and its app may be up. It *still
//! serves* if only its picored has failed. The *pool* counts the site's servers. `detail` shortens a sentence for the
//! subject line.

use super::{AlertMessage, Detail, SiteNaming};
use crate::check::cause::Cause;
use crate::collections::sorted_set;
use crate::delivery::event::batch::Item;
use crate::delivery::event::outages::{with_certificate, without_count};
use crate::delivery::event::publication::PublishedServer;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::runs::run::join;
use crate::safety::ranking::Verdict;
use crate::text::{alike, shortened, visible};
use crate::view;

/// Causes in a sentence are cut to this many bytes, so that a phone shows the whole sentence. The details have them in full.
const CAUSE_MAX: usize = 90;
/// Every subject line has this much room for the names of its sites.
const NAMES_WIDTH: usize = 16;
/// Outages whose lengths differ by less than this count as equally long.
const SAME_LENGTH_SECS: u64 = 30;

impl AlertMessage<'_> {
    /// The sentences about `items`. Sentences that differ only in the app become one, such as `api, web: par1 is down`.
    pub(super) fn sentences(&self, items: &[&Item], detail: Detail) -> Vec<String> {
        let mut groups = Vec::new();
        for item in items.iter().filter(|item| !item.event.kind.is_about_site()) {
            self.add_sentences(&mut groups, item, detail);
        }
        for app in groups.iter_mut().flat_map(|group| &mut group.names) {
            *app = self.title(app);
        }
        groups.into_iter().map(|group| visible(&with_apps(group, self.naming)).into()).collect()
    }

    /// One sentence for each published app that the event concerns, or else a single one.
    fn add_sentences(&self, groups: &mut Vec<alike::Group>, item: &Item, detail: Detail) {
        let event = &item.event;

        // The other server was running all the time, and this node could not reach it.
        if event.outage.as_ref().is_some_and(|outage| outage.was_cut) {
            let after = duration_phrase("after", self.outage_secs(event));
            let text = format!("{} can reach {} again{after}", self.world.node, event.node);
            alike::add(groups, &text, "", &text);
            return;
        }

        let servers = self.publication.servers(self.config, event);
        if item.is_over || servers.is_empty() {
            let is_past = item.is_over && event.is_alarm();
            let text = if is_past { self.past_state(event, detail) } else { self.state(event, detail) };
            alike::add(groups, &text, event.app_name(), &text);
            return;
        }

        for server in &servers {
            let text = self.state_and_dns(event, server, detail);
            let groups_loosely = self.world.has_many_apps() && !server.still_serves();
            let key = if groups_loosely { &self.loose_key(event, server, detail) } else { &text };
            alike::add(groups, key, &server.app.name, &text);
        }
    }

    fn state_and_dns(&self, event: &Occurrence, server: &PublishedServer<'_>, detail: Detail) -> String {
        if server.still_serves() && !event.is_planned() {
            let new_address = self.world.member(&event.node).and_then(view::new_address);
            if let Some(new) = new_address
                && server.instance.has_moved()
            {
                return format!("an address of {} seems to have changed to {new}", event.node);
            }

            let stays =
                if detail == Detail::All && !server.is_removed() { " and stays published" } else { "" };
            return format!("picored on {} does not answer, but its site is still up{stays}", event.node);
        }
        self.state(event, detail) + &dns_outcome(event, server, detail)
    }

    /// A key for sentences that say the same, although their causes and obstacles name the site or its handler.
    fn loose_key(&self, event: &Occurrence, server: &PublishedServer<'_>, detail: Detail) -> String {
        let app = &server.app.name;
        let state = self.state(event, Detail::Fact) + &self.pattern(app, event.why());

        if server.lags() {
            state + &dns_outcome(event, server, Detail::Fact) + &self.pattern(app, &server.obstacle())
        } else {
            state + &dns_outcome(event, server, detail)
        }
    }

    /// The sentence about the event's state, such as `par1 is down (HTTP 502)`.
    fn state(&self, event: &Occurrence, detail: Detail) -> String {
        let node = &event.node;
        let cause = short_cause(event);
        let because = detail.aside(&cause);

        let length = self.shared_outage_secs(event);
        let after = duration_phrase("after", length);
        let so_far = if event.is_reminder() { duration_phrase("for", length) } else { String::new() };
        let is = if so_far.is_empty() { "is" } else { "has been" };

        match event.kind {
            EventKind::AppMaint => {
                format!("{node} {is} in maintenance{so_far}{}", maintenance_reason(&cause, detail))
            }
            EventKind::NodeFailed if event.is_planned() => format!("{node} is down as planned{because}"),
            EventKind::NodeFailed if self.world.lacks_quorum() => {
                format!("{node} {is} unreachable from {}{so_far}", self.world.node)
            }
            EventKind::AppDown if event.is_failed_turn() && !event.is_reminder() => {
                format!("{node} failed its release or reboot{because}")
            }
            EventKind::AppDown | EventKind::NodeFailed => {
                format!(
                    "{node} {is} {}{so_far}{because}",
                    self.verdict(event).unwrap_or(Verdict::Down).words()
                )
            }
            EventKind::AppUnreachable => format!("{node} {is} unreachable from outside{so_far}{because}"),
            EventKind::PacketLoss => format!("{node} has heavy packet loss{so_far}{because}"),
            EventKind::DiskFailing => format!("{node} cannot write to its disk{so_far}{because}"),
            EventKind::NoQuorum => format!("{node} {is} unable to make changes{so_far}{because}"),
            EventKind::RetestFailing => format!("{node} {is} unable to take over{so_far}{because}"),
            EventKind::HandlerFailing | EventKind::WitnessFailing => format!("on {node}{so_far}, {cause}"),
            EventKind::CertificateExpiring => self.expiry(event, detail),
            EventKind::CopyDiffers | EventKind::SetupDiffers => event.why().into(),
            EventKind::HandOverFailing => format!("the hand-over on {node} {is} broken{so_far}{because}"),
            EventKind::RenewalFailing => format!("certificates would fail to renew on {node}{because}"),
            EventKind::StandbyWritable => format!("the standby {node} may accept writes{because}"),
            EventKind::DataCopyFailing => {
                format!("the copy on {node} {is} incomplete{so_far}{}", detail.aside(event.why()))
            }
            EventKind::WritesLost => {
                format!("{node} has writes that the site has lost{}", detail.aside(event.why()))
            }
            EventKind::PrimaryFailing => "no server accepts writes until you promote one".into(),
            EventKind::NameFailing => {
                format!("on {node}{so_far}, {}", event.why())
            }

            EventKind::NodeLeft => format!("{node} has left the cluster"),
            EventKind::NodeAddress => format!("{node} has moved to {}", join(&event.addrs)),
            EventKind::CertificateRenewed => "the certificate was renewed".into(),
            EventKind::AppRemoved => format!("{node} no longer has this app"),
            EventKind::AppUp | EventKind::NodeJoined if event.is_planned() => {
                format!("{node} is back{after} as planned{because}")
            }

            _ if self.unreported_alarm(event).is_some() => {
                self.past_state(event, detail) + ", but is fine again"
            }
            EventKind::AppUp | EventKind::NodeJoined => format!("{node} is back{after}"),
            EventKind::AppReachable => format!("{node} is reachable again{after}"),
            EventKind::PacketLossOver => format!("{node} no longer loses packets{after}"),
            EventKind::DiskRecovered => format!("{node} can write to its disk again{after}"),
            EventKind::Quorum => format!("{node} has a quorum again{after}"),
            EventKind::HandlerRecovered => format!("the handlers on {node} no longer fail{after}"),
            EventKind::WitnessRecovered => format!("{node} can reach the witnesses again{after}"),
            EventKind::CopyRecovered => format!("{node} no longer serves a different copy{after}"),
            EventKind::HandOverRecovered => format!("the hand-over alarm on {node} is over"),
            EventKind::StandbyRecovered => format!("the standby alarm on {node} is over"),
            EventKind::DataCopyRecovered => format!("the copy on {node} is complete again{after}"),
            EventKind::WritesRecovered => format!("the lost writes on {node} have been dealt with"),
            EventKind::PrimaryRecovered => format!("{node} no longer waits for a promotion{after}"),
            EventKind::SetupRecovered => format!("all servers have the same set-up again{after}"),
            EventKind::RenewalRecovered => format!("certificates can renew on {node} again{after}"),
            EventKind::NameRecovered => format!("no domain fails on {node} any more{after}"),
            EventKind::RetestRecovered => format!("{node} passes its dry runs again{after}"),

            // `sites.rs` has the sentences for these.
            EventKind::SiteDown | EventKind::SiteOverloaded | EventKind::SiteRecovered => String::new(),
        }
    }

    /// The server's current verdict, if that explains an alarm about the app. The server may have recovered by now, or
    /// be in a turn.
    fn verdict(&self, event: &Occurrence) -> Option<Verdict> {
        let app = self.world.app(event.app_name())?;
        let verdict = app.status(app.instance(&event.node)?).verdict;
        (Verdict::Flapping..=Verdict::Down).contains(&verdict).then_some(verdict)
    }

    /// The sentence about an outage that is over, such as `par1 was down for 3 min (HTTP 502)`.
    fn past_state(&self, event: &Occurrence, detail: Detail) -> String {
        if self.unreported_alarm(event).unwrap_or(event).is_failed_turn() {
            return format!(
                "{} failed its release or reboot{}",
                event.node,
                detail.aside(&short_cause(event))
            );
        }

        let state = match event.kind.topic() {
            _ if event.is_planned() => "was in maintenance",
            EventKind::AppDown | EventKind::NodeFailed => "was down",
            EventKind::AppUnreachable => "was unreachable",
            EventKind::NoQuorum => "was unable to make changes",
            EventKind::PacketLoss => "had heavy packet loss",
            EventKind::DiskFailing => "could not write to its disk",
            _ => "had a fault",
        };
        let length = duration_phrase("for", self.outage_secs(event));
        format!("{} {state}{length}{}", event.node, detail.aside(&short_cause(event)))
    }

    /// The sentence about an expiring certificate. It is the same for all servers that share the certificate, so they
    /// get one line.
    fn expiry(&self, event: &Occurrence, detail: Detail) -> String {
        let nodes = with_certificate(self.world, event.app_name(), event.key()).join(", ");
        let nodes = detail.aside(&shortened(&nodes, CAUSE_MAX));

        let expires_at: u64 = event.key().parse().unwrap_or_default();
        match expires_at.checked_sub(self.world.unix_now) {
            Some(left) => format!("the certificate expires in {}{nodes}", spoken(left)),
            None => format!("the certificate has expired{nodes}"),
        }
    }

    /// The length of the outage. Apps that failed and returned together get the same length, and so the same sentence.
    fn shared_outage_secs(&self, event: &Occurrence) -> Option<u64> {
        let own = self.outage_secs(event)?;
        let similar =
            self.batch.events().filter(|other| other.kind == event.kind && other.node == event.node);
        let lengths = similar.filter_map(|other| self.outage_secs(other));
        lengths.filter(|length| length.abs_diff(own) < SAME_LENGTH_SECS).max()
    }
}

impl Detail {
    /// `text` in brackets, unless only the fact is wanted.
    fn aside(self, text: &str) -> String {
        if self >= Self::Fact { String::new() } else { format!(" ({text})") }
    }
}

/// Puts the names of its apps before a sentence.
fn with_apps(group: alike::Group, naming: SiteNaming) -> String {
    let mut apps = sorted_set(group.names);
    apps.retain(|app| !app.is_empty());
    let names = alike::few(&apps);

    if apps.is_empty() {
        return group.text;
    }
    if matches!(naming, SiteNaming::Apps | SiteNaming::Domains)
        || apps.len() == 1
        || names.len() <= NAMES_WIDTH
    {
        return format!("{names}: {}", group.text);
    }

    let width = if naming == SiteNaming::ShortDomain { NAMES_WIDTH } else { usize::MAX };
    format!("{} +{}: {}", shortened(&apps[0], width), apps.len() - 1, group.text)
}

/// What has become of the server's addresses. It continues the sentence about its state.
fn dns_outcome(event: &Occurrence, server: &PublishedServer<'_>, detail: Detail) -> String {
    let should_go = event.is_alarm() || event.kind == EventKind::NodeLeft;
    if should_go { removal(server, detail) } else { addition(server, detail) }
}

fn removal(server: &PublishedServer<'_>, detail: Detail) -> String {
    if server.lags() && !server.is_expected() {
        return format!(" and is STILL PUBLISHED{}", obstacle(server, detail));
    }
    if server.lags() || !server.is_removed() || detail == Detail::Least {
        return String::new();
    }

    let outcome = if server.app.has_backups { " and is not published" } else { " and was removed" };
    match server.stand_in() {
        _ if detail != Detail::All => outcome.into(),
        Some(standby) => format!("{outcome}; {standby}"),
        None => format!("{outcome}; {}", server.pool()),
    }
}

fn addition(server: &PublishedServer<'_>, detail: Detail) -> String {
    let verdict = server.status().verdict;
    if verdict == Verdict::Maintenance {
        return ", in maintenance".into();
    }
    if !server.is_expected() {
        return format!(", but the app is {} there", verdict.words());
    }
    if server.lags() {
        return format!(" but is NOT PUBLISHED yet{}", obstacle(server, detail));
    }
    if verdict == Verdict::Mismatch {
        return ", but lacks the expected text".into();
    }
    if server.is_backup() && detail != Detail::Least {
        return " and is on standby".into();
    }
    if detail != Detail::All {
        return String::new();
    }

    let pool = server.pool();
    if pool.serving < pool.size { format!(" and is published; {pool}") } else { " and is published".into() }
}

fn obstacle(server: &PublishedServer<'_>, detail: Detail) -> String {
    if detail == Detail::All {
        format!(": {}", shortened(&server.obstacle(), CAUSE_MAX))
    } else {
        String::new()
    }
}

fn maintenance_reason(cause: &str, detail: Detail) -> String {
    match Cause::decode(cause) {
        Some(Cause::Maintenance { reason }) => detail.aside(reason),
        _ => String::new(),
    }
}

pub(super) fn short_cause(event: &Occurrence) -> String {
    shortened(without_count(event.why()), CAUSE_MAX).into()
}

/// A phrase such as ` after 3 min`, or nothing if the length is unknown.
pub(super) fn duration_phrase(preposition: &str, secs: Option<u64>) -> String {
    secs.map(|secs| format!(" {preposition} {}", spoken(secs))).unwrap_or_default()
}

/// A length of time as one would say it.
fn spoken(secs: u64) -> String {
    // Hours and days are rounded to the nearest, by adding half a unit.
    match secs {
        0..120 => format!("{secs} s"),
        120..7_200 => format!("{} min", secs / 60),
        7_200..172_800 => format!("{} h", (secs + 1_800) / 3_600),
        _ => format!("{} days", secs.saturating_add(43_200) / 86_400),
    }
}

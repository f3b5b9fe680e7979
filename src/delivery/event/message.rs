//! The variables that only `event` handlers get, and the sentences of a grouped message.

use core::time::Duration;

use super::backlog::Item;
use super::causes::{has_many_apps, with_certificate};
use super::outages::Outages;
use super::publication::{Publication, Server};
use crate::check::cause::Cause;
use crate::collections::sorted_set;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::env_file::Variables;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::records::told::Told;
use crate::delivery::runs::run::join;
use crate::membership::State;
use crate::text::{alike, rfc3339, shortened, visible};
use crate::view::Instance;

/// Causes in a sentence are cut to this many bytes, so that a phone shows its end. The details have them whole.
const CAUSE_MAX: usize = 90;
/// With "picored: " before it, a summary has at most 72 characters.
const SUMMARY_MAX: usize = 63;
/// A short sentence counts its apps if their names are longer than this.
const APPS_WIDTH_MAX: usize = 16;

/// How much a sentence says. The summary takes the first that fits.
#[derive(Clone, Copy, PartialEq)]
pub enum Detail {
    All,
    Cause,
    Fact,
}

/// What one run tells.
#[derive(Clone, Copy)]
pub struct Message<'a> {
    pub config: &'a Config,
    pub publication: Publication<'a>,
    pub outages: &'a Outages,
    pub told: &'a Told,
    /// In order. At least one is wanted.
    pub items: &'a [Item],
    pub detail: Detail,
}

impl<'a> Message<'a> {
    /// The last wanted event of each subject, the most urgent first.
    fn latest(&self) -> Vec<&'a Item> {
        let wanted = |items: &'a [Item]| items.iter().filter(|item| item.is_wanted);
        let mut latest: Vec<&Item> = Vec::new();
        for item in wanted(self.items) {
            latest.retain(|earlier| !item.event.replaces(&earlier.event));
            latest.insert(latest.partition_point(|it| urgency(it) >= urgency(item)), item);
        }
        latest
    }

    /// The event that the usual variables describe.
    pub fn main(&self) -> &'a Item {
        self.latest().first().copied().unwrap_or(&self.items[0])
    }

    pub fn variables(&self) -> Variables {
        let Item { event, is_over, .. } = self.main();
        let dated = event.outage.as_ref().filter(|it| it.since > 0);
        let number = |value: Option<u64>| value.map(|value| value.to_string()).unwrap_or_default();
        let flag = |is_set: bool| u8::from(is_set).to_string();
        let (summary, text) = self.config.group.map(|_| self.text()).unwrap_or_default();
        let variables = [
            ("PICORED_WHY", event.why().into()),
            ("PICORED_SINCE", number(dated.map(|it| it.since))),
            ("PICORED_DOWN_FOR", number(self.length(event))),
            ("PICORED_REMINDER", flag(event.is_reminder())),
            ("PICORED_PLANNED", flag(event.is_planned())),
            ("PICORED_OVER", flag(*is_over)),
            ("PICORED_PUBLISHED", self.publication.describe(self.config, false)),
            ("PICORED_SUBJECTS", self.subjects()),
            ("PICORED_SUMMARY", summary),
            ("PICORED_TEXT", text),
        ];
        variables.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
    }

    /// In seconds.
    fn length(&self, event: &Occurrence) -> Option<u64> {
        let outage = event.outage.as_ref().filter(|it| it.since > 0)?;
        Some(outage.ended.unwrap_or(self.publication.world.unix_now).saturating_sub(outage.since))
    }

    /// Whether `item` is a recovery, and people hear of its outage only now.
    fn is_news(&self, item: &Item) -> bool {
        let is_alarm =
            |it: &Item| it.is_wanted && it.event.is_alarm() && it.event.has_subject_of(&item.event);
        !item.event.is_alarm()
            && self.items.iter().any(is_alarm)
            && !self.told.open(&item.event).any(|word| word.is_sure())
    }

    /// One line for each subject whose state the message sets, so that a pager can keep one incident for each.
    fn subjects(&self) -> String {
        let latest = self.latest();
        let mut lines = String::new();
        for item in &latest {
            let event = &item.event;
            let state = match event.is_alarm() {
                _ if event.is_planned() && event.is_alarm() => "planned",
                true if !item.is_over => "alarm",
                true => "over",
                false if self.is_news(item) && !event.is_planned() => "over",
                false => "closed",
            };
            let mut closed = vec![event];
            for alarm in self.told.open(event).map(|word| &word.event) {
                // A server that has left may be back, with an alarm that has its own line.
                let mut listed = latest.iter().map(|it| &it.event).chain(closed.iter().copied());
                let has_line = listed.any(|it| it.has_subject_of(alarm));
                closed.extend((!has_line).then_some(alarm));
            }
            let sentence = self.config.group.map(|_| self.lines(&[item]).join("; ")).unwrap_or_default();
            for (index, subject) in closed.iter().enumerate() {
                let app = visible(subject.app.as_deref().unwrap_or_default());
                let node = visible(&subject.node);
                let (state, sentence) = if index == 0 { (state, &*sentence) } else { ("closed", "") };
                let topic = subject.kind.topic();
                lines += &format!("{state}\t{topic}\t{app}\t{node}\t{}\n", shortened(sentence, 300));
            }
        }
        lines.trim_end_matches('\n').into()
    }

    /// The summary on one line, and the whole text.
    fn text(&self) -> (String, String) {
        let latest = self.latest();
        // A server that is off needs no word about its maintenance, and one whose apps are back none about its return.
        let is_implied = |event: &Occurrence| {
            latest.iter().map(|other| &other.event).filter(|other| other.node == event.node).any(|other| {
                (event.kind == EventKind::AppMaint && other.kind == EventKind::NodeFailed)
                    || (event.kind == EventKind::NodeJoined && other.kind == EventKind::AppUp)
            })
        };
        let shown: Vec<&Item> = latest.iter().copied().filter(|it| !is_implied(&it.event)).collect();
        let mut lines = self.lines(&shown);
        let is_closed = |alarm: &Occurrence| self.items.iter().any(|it| it.event.replaces(alarm));
        let is_well = self.outages.iter().next().is_none()
            && latest.iter().all(|it| !self.publication.lags(self.config, &it.event))
            && self.told.iter().all(|word| !word.event.is_alarm() || is_closed(&word.event));
        let summary = self.summary(&shown, is_well);
        lines.push(String::new());
        self.add_details(&shown, &mut lines);
        (summary, lines.join("\n"))
    }

    /// Makes one line of the sentences that differ only in the app, such as `api, web: par1 is down`.
    fn lines(&self, shown: &[&Item]) -> Vec<String> {
        let (mut groups, mut lines) = (Vec::new(), Vec::new());
        shown.iter().for_each(|item| self.add_sentences(item, &mut groups));
        for alike::Group { mut names, text, .. } in groups {
            names.retain(|name| !name.is_empty());
            let apps = sorted_set(names);
            let mut names = alike::few(&apps);
            if self.detail != Detail::All && apps.len() > 1 && names.len() > APPS_WIDTH_MAX {
                names = format!("{} apps", apps.len());
            }
            let line = if apps.is_empty() { text } else { format!("{names}: {text}") };
            lines.push(visible(&line).into());
        }
        lines
    }

    /// What `text` says apart from `app` and its handlers.
    fn pattern(&self, app: &str, text: &str) -> String {
        let mut names = vec![app];
        self.publication.jobs_of(app).for_each(|(config, _)| names.push(&config.name));
        alike::pattern(text, &names)
    }

    /// The first sentence, as long as a subject may be.
    fn summary(&self, shown: &[&Item], is_well: bool) -> String {
        let mut summary = String::new();
        for detail in [Detail::All, Detail::Cause, Detail::Fact] {
            let lines = Self { detail, ..*self }.lines(shown);
            let Some((first, others)) = lines.split_first() else { break };
            let more =
                if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
            let end = more + if is_well { "; all is well" } else { "" };
            summary = shortened(first, SUMMARY_MAX - end.len()).into_owned() + &end;
            if first.len() + end.len() <= SUMMARY_MAX {
                break;
            }
        }
        summary
    }

    /// The causes and times, the handlers' own words, and what is published.
    fn add_details(&self, shown: &[&Item], lines: &mut Vec<String>) {
        let (is_short, mut groups) = (has_many_apps(self.publication.world), Vec::new());
        let mut add = |key: String, app: &str, line: String| {
            alike::add(&mut groups, if is_short { &key } else { &line }, &visible(app), &line);
        };
        for Item { event, .. } in shown {
            let Some(outage) = event.outage.as_ref().filter(|it| it.since > 0) else { continue };
            let of_app = event.app.as_ref().map(|app| format!("{} on ", visible(app))).unwrap_or_default();
            let until = outage.ended.map(|at| format!(" until {}", date(at))).unwrap_or_default();
            let from = if until.is_empty() { "since" } else { "from" };
            let node = visible(&event.node);
            let since = date(outage.since);
            let app = event.app.as_deref().unwrap_or_default();
            let key = [&*node, from, event.kind.as_str()].concat() + &self.pattern(app, &outage.why);
            add(key, app, format!("{of_app}{node}, {from} {since}{until} UTC: {}", outage.why));
        }
        for app in self.publication.apps(self.config) {
            let concerns = |it: &&Item| it.event.app.as_ref().is_none_or(|name| *name == app.name);
            if !shown.iter().any(concerns) {
                continue;
            }
            for (config, job) in self.publication.jobs_of(&app.name) {
                if let Some(said) = job.said().filter(|said| !said.words().is_empty()) {
                    let how = if said.ok { "said".into() } else { format!("failed on {}", said.node) };
                    let key = self.pattern(&app.name, said.words()) + if said.ok { "" } else { "!" };
                    add(key, &app.name, format!("{} for {} {how}: {}", config.name, app.name, said.words()));
                }
            }
        }
        groups.iter().for_each(|group| lines.push(alike::line(group)));
        let published = self.publication.describe(self.config, is_short);
        lines.extend((!published.is_empty()).then(|| format!("published: {}", visible(&published))));
    }

    /// One sentence for each published app that the event concerns, or else a single one.
    fn add_sentences(&self, item: &Item, groups: &mut Vec<alike::Group>) {
        let event = &item.event;
        let is_past = item.is_over && event.is_alarm();
        let servers = if item.is_over { Vec::new() } else { self.publication.servers(self.config, event) };
        if event.outage.as_ref().is_some_and(|outage| outage.was_cut) {
            let after = self.length(event).map(|secs| format!(" after {}", spoken(secs))).unwrap_or_default();
            let text = format!("{} reaches {} again{after}", self.publication.world.node, event.node);
            return alike::add(groups, &text, "", &text);
        }
        if servers.is_empty() {
            let state = if is_past { self.past(event) } else { self.state(item) };
            alike::add(groups, &state, event.app.as_deref().unwrap_or_default(), &state);
        }
        let text = |server: &Server<'_>| match server.site_answers() {
            Some(true) if !event.is_planned() => {
                let says_more = !server.is_removed() && self.detail == Detail::All;
                let stays = if says_more { " and stays published" } else { "" };
                format!("picored on {} does not answer, but its site still serves{stays}", event.node)
            }
            _ => self.state(item) + &self.outcome(event, server),
        };
        for server in &servers {
            let (app, text) = (&server.app.name, text(server));
            let mut key = text.clone();
            // Causes and obstacles may name the site or its handler.
            if has_many_apps(self.publication.world) && server.site_answers() != Some(true) {
                let fact = Self { detail: Detail::Fact, ..*self };
                key = fact.state(item) + &self.pattern(app, event.why());
                key += &match server.lags() {
                    true => fact.outcome(event, server) + &self.pattern(app, &server.obstacle()),
                    false => self.outcome(event, server),
                };
            }
            alike::add(groups, &key, app, &text);
        }
    }

    /// Such as `par1 is down (HTTP 502)`.
    fn state(&self, item: &Item) -> String {
        let event = &item.event;
        let world = self.publication.world;
        let node = &event.node;
        let cause = cause(event);
        let because = self.because(&cause);
        // Apps that went and came together get the same length, and so the same sentence.
        let lengths =
            self.items.iter().map(|it| &it.event).filter(|it| (it.kind, &it.node) == (event.kind, node));
        let lengths = lengths.filter_map(|it| self.length(it));
        let length =
            self.length(event).and_then(|own| lengths.filter(|it| it.abs_diff(own) < 30).max()).map(spoken);
        let after = length.as_ref().map(|length| format!(" after {length}")).unwrap_or_default();
        let (is, so_far) = match length {
            Some(length) if event.is_reminder() => ("has been", format!(" for {length}")),
            _ => ("is", String::new()),
        };
        let is_cut = world.may_act.as_ref().is_err_and(|reason| reason.is_no_quorum());
        match event.kind {
            EventKind::NodeLeft => format!("{node} has left the cluster"),
            EventKind::NodeAddress => format!("{node} has moved to {}", join(&event.addrs)),
            EventKind::CertificateExpiring => self.expiry(event),
            EventKind::CertificateRenewed => "the certificate was renewed".into(),
            EventKind::AppRemoved => format!("{node} no longer has this app"),
            EventKind::AppUp | EventKind::NodeJoined if event.is_planned() => {
                format!("{node} is back{after} as planned{because}")
            }
            _ if self.is_news(item) => format!("{}, is fine again", self.past(event)),
            EventKind::AppUp | EventKind::NodeJoined => format!("{node} is back{after}"),
            EventKind::AppReachable => format!("{node} is reachable again{after}"),
            EventKind::Quorum => format!("{node} has a quorum again{after}"),
            EventKind::HandlerRecovered => format!("the handlers on {node} no longer fail{after}"),
            EventKind::WitnessRecovered => format!("the witnesses answer {node} again{after}"),
            EventKind::RetestRecovered => format!("{node} passes its dry runs again{after}"),
            EventKind::RetestFailing => format!("{node} {is} unable to take over{so_far}{because}"),
            EventKind::AppMaint => match Cause::decode(&cause) {
                Some(Cause::Maintenance { reason }) => {
                    format!("{node} {is} in maintenance{so_far}{}", self.because(reason))
                }
                _ => format!("{node} {is} in maintenance{so_far}"),
            },
            EventKind::NodeFailed if event.is_planned() => format!("{node} is off as planned{because}"),
            EventKind::NodeFailed if is_cut => format!("{node} {is} unreachable from {}{so_far}", world.node),
            EventKind::AppDown | EventKind::NodeFailed => format!("{node} {is} down{so_far}{because}"),
            EventKind::AppUnreachable => format!("{node} {is} unreachable from outside{so_far}{because}"),
            EventKind::PacketLoss => format!("{node} has heavy packet loss{so_far}{because}"),
            EventKind::PacketLossOver => format!("{node} no longer loses packets{after}"),
            EventKind::NoQuorum => format!("{node} {is} unable to act{so_far}{because}"),
            EventKind::HandlerFailing | EventKind::WitnessFailing => format!("on {node}{so_far}, {cause}"),
        }
    }

    /// Such as `par1 was down for 3 min (HTTP 502)`.
    fn past(&self, event: &Occurrence) -> String {
        let what = match event.kind.topic() {
            _ if event.is_planned() => "was in maintenance",
            EventKind::NoQuorum => "was unable to act",
            EventKind::HandlerFailing
            | EventKind::WitnessFailing
            | EventKind::RetestFailing
            | EventKind::CertificateExpiring => "had a fault",
            EventKind::AppUnreachable => "was unreachable",
            EventKind::PacketLoss => "had heavy packet loss",
            _ => "was down",
        };
        let length = self.length(event).map(|secs| format!(" for {}", spoken(secs))).unwrap_or_default();
        format!("{} {what}{length}{}", event.node, self.because(&cause(event)))
    }

    fn because(&self, cause: &str) -> String {
        if self.detail == Detail::Fact { String::new() } else { format!(" ({cause})") }
    }

    /// It is the same for all servers that share the certificate, which thus get one line.
    fn expiry(&self, event: &Occurrence) -> String {
        let world = self.publication.world;
        let nodes = with_certificate(world, event.app.as_deref().unwrap_or_default(), event.key());
        let nodes = self.because(&shortened(&nodes.join(", "), CAUSE_MAX));
        match event.key().parse::<u64>().unwrap_or_default().checked_sub(world.unix_now) {
            Some(left) => format!("the certificate expires in {}{nodes}", spoken(left)),
            None => format!("the certificate has expired{nodes}"),
        }
    }

    /// What has become of the server's addresses. It continues the sentence of [`Self::state`].
    fn outcome(&self, event: &Occurrence, server: &Server<'_>) -> String {
        let servers = server.app.instances.iter().filter(|it| it.member != State::Left);
        let serves = |instance: &&Instance| {
            let Some(server) = self.publication.server(server.app, &instance.node) else { return false };
            server.is_published() && (instance.is_good() || server.site_answers() == Some(true))
        };
        let serving = servers.clone().filter(serves).count();
        let all = servers.count();
        let in_full = |text: String| if self.detail == Detail::All { text } else { String::new() };
        let count = in_full(format!("; {serving} of {all} servers serve"));
        let obstacle = || in_full(format!(": {}", shortened(&server.obstacle(), CAUSE_MAX)));
        let goes = event.is_alarm() || event.kind == EventKind::NodeLeft;
        match server.lags() {
            true if goes && !server.is_expected() => format!(" and is STILL PUBLISHED{}", obstacle()),
            false if goes && server.is_removed() => {
                let has_backups = server.app.has_backups;
                format!(" and {}{count}", if has_backups { "is not published" } else { "was removed" })
            }
            _ if goes => String::new(),
            _ if !server.is_expected() => {
                format!(", but the app is {} there", server.instance.effective().as_str())
            }
            true => format!(" but is NOT PUBLISHED yet{}", obstacle()),
            false if server.is_backup() => " and stands by".into(),
            false if self.detail != Detail::All => String::new(),
            false => format!(" and published again{}", if serving < all { &count } else { "" }),
        }
    }
}

fn urgency(item: &Item) -> (bool, bool, bool) {
    let event = &item.event;
    let is_open = event.is_alarm() && !item.is_over;
    let is_warning = matches!(event.kind.topic(), EventKind::CertificateExpiring | EventKind::RetestFailing);
    // A node without a quorum may be wrong about the others.
    let is_outage = !event.kind.is_local() && !is_warning;
    (is_open && !event.is_planned(), is_open && event.kind == EventKind::NoQuorum, is_outage)
}

/// The cause, without the count of a check's failures.
fn cause(event: &Occurrence) -> String {
    let text = match Cause::decode(event.why()) {
        Some(Cause::Check { outcome, .. }) => outcome,
        _ => event.why(),
    };
    shortened(text, CAUSE_MAX).into()
}

/// A length of time as one would say it.
fn spoken(secs: u64) -> String {
    match secs {
        0..120 => format!("{secs} s"),
        120..7_200 => format!("{} min", secs / 60),
        7_200..172_800 => format!("{} h", (secs + 1_800) / 3_600),
        _ => format!("{} days", secs.saturating_add(43_200) / 86_400),
    }
}

/// Such as `2026-07-14 09:26:53`.
fn date(unix: u64) -> String {
    rfc3339(Duration::from_secs(unix))[..19].replace('T', " ")
}

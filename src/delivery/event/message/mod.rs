//! The variables that only `event` handlers get. With `group`, they include a finished message: a summary for the
//! subject line, and a text. The text has the headlines about `sites`, the `sentences` about servers, the `details`,
//! and the `next_steps`.
//!
//! A message reports a *batch* of events. An *alarm* begins an outage, and is *firing* while that lasts; a *recovery* ends
//! it. An event's *subject* is what it is about, such as an app on a node; the mail's subject is always called the subject
//! line. `log` has what earlier messages have said, and `publication` tells what is in DNS.

mod details;
mod next_steps;
mod sentences;
mod sites;

use super::OutageFindings;
use super::batch::{Batch, Item};
use super::outages::Outages;
use super::publication::Publication;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::env_file::Variables;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::records::alert_log::{AlertLog, SentAlert};
use crate::safety::copies;
use crate::text::{alike, shortened, visible};
use sites::Headline;

/// The longest summary. With "picored: " before it, the subject line has at most 72 characters.
const SUMMARY_MAX: usize = 63;
/// The longest domain in a summary. A longer one would leave no room to say what has happened.
const DOMAIN_MAX: usize = 32;
/// The longest sentence in a line of `PICORED_SUBJECTS`.
const INCIDENT_TITLE_MAX: usize = 300;

/// What one run reports.
pub struct AlertMessage<'a> {
    config: &'a Config,
    world: &'a World<'a>,
    publication: Publication<'a>,
    outages: &'a Outages,
    log: &'a AlertLog,
    batch: &'a Batch,
    /// The last wanted event of each subject, the most urgent first.
    latest: Vec<&'a Item>,
    naming: SiteNaming,
}

/// How a sentence names its sites. A subject line uses domains, because the app is `web` in every cluster.
#[derive(Clone, Copy, PartialEq)]
enum SiteNaming {
    Apps,
    Domains,
    /// The first domain and the number of the others, such as `example.com +63`.
    FirstDomain,
    /// Like [`SiteNaming::FirstDomain`], but a long domain is shortened.
    ShortDomain,
}

/// How much a sentence says, from most to least. The summary takes the first that fits. `All` has the cause and the effect
/// on the site, such as how many servers are left. `Cause` leaves out that effect, and `Fact` also the cause.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Detail {
    All,
    Cause,
    Fact,
    /// Like [`Detail::Fact`], but without a removal that went well.
    Least,
}

/// How urgent an event is. The fields are compared in this order.
#[derive(PartialEq, PartialOrd)]
struct Urgency {
    needs_attention: bool,
    /// A node without a quorum may be wrong about the others, so it says that first.
    is_lost_quorum: bool,
    affects_visitors: bool,
    /// Older scripts choose their priority by `PICORED_EVENT`, and know no site events. The text still begins with the site.
    is_about_server: bool,
    is_site_down: bool,
}

impl<'a> AlertMessage<'a> {
    /// Prepares the message. The handler must want at least one event of `batch`.
    pub fn new(
        config: &'a Config,
        findings: OutageFindings<'a>,
        log: &'a AlertLog,
        batch: &'a Batch,
    ) -> Self {
        let mut latest: Vec<&Item> = Vec::new();
        for item in batch.wanted() {
            latest.retain(|earlier| !item.event.replaces(&earlier.event));
            let position = latest.partition_point(|other| Urgency::of(other) >= Urgency::of(item));
            latest.insert(position, item);
        }

        let OutageFindings { outages, publication, .. } = findings;
        Self {
            config,
            world: publication.world,
            publication,
            outages,
            log,
            batch,
            latest,
            naming: SiteNaming::Apps,
        }
    }

    /// The event that the usual variables describe.
    pub fn main_item(&self) -> &'a Item {
        self.latest[0]
    }

    pub fn variables(&self) -> Variables {
        let Item { event, is_over, .. } = self.main_item();
        let is_grouped = self.config.group.is_some();

        let variables = [
            ("PICORED_WHY", event.why().into()),
            ("PICORED_SINCE", number(event.dated_outage().map(|outage| outage.since))),
            ("PICORED_DOWN_FOR", number(self.outage_secs(event))),
            ("PICORED_REMINDER", flag(event.is_reminder())),
            ("PICORED_PLANNED", flag(event.is_planned())),
            ("PICORED_OVER", flag(*is_over)),
            ("PICORED_PUBLISHED", self.published_by_app()),
            ("PICORED_SUBJECTS", self.incidents()),
            ("PICORED_NEXT_STEPS", self.next_steps().join("\n")),
            ("PICORED_SUMMARY", if is_grouped { self.subject() } else { String::new() }),
            ("PICORED_TEXT", if is_grouped { self.text() } else { String::new() }),
        ];
        variables.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
    }

    /// One line for each subject whose state the message sets, so that a pager can keep one incident for each.
    fn incidents(&self) -> String {
        let mut lines = Vec::new();
        for item in &self.latest {
            let title = match self.config.group {
                Some(_) if item.event.kind.is_about_site() => self.site_sentence(item),
                Some(_) => self.sentences(&[item], Detail::All).join("; "),
                None => String::new(),
            };
            lines.push(incident_line(self.incident_state(item), &item.event, &title));

            for alarm in self.also_closed_by(&item.event) {
                lines.push(incident_line("closed", alarm, ""));
            }
        }
        lines.join("\n")
    }

    /// The first field of a line in `PICORED_SUBJECTS`. `closed` ends an incident. `over` is an outage that had ended
    /// before the recipients heard of it.
    fn incident_state(&self, item: &Item) -> &'static str {
        let event = &item.event;
        if event.is_planned() {
            if event.is_alarm() { "planned" } else { "closed" }
        } else if item.is_firing() {
            "alarm"
        } else if event.is_alarm() || self.unreported_alarm(event).is_some() {
            "over"
        } else {
            "closed"
        }
    }

    /// The alarms of other subjects that `event` closes, as `node-left` does.
    fn also_closed_by(&self, event: &'a Occurrence) -> Vec<&'a Occurrence> {
        let mut closed: Vec<&Occurrence> = Vec::new();
        for SentAlert { event: alarm, .. } in self.log.open_alarms(event) {
            // A server that has left may be back, with an alarm that has its own line.
            let has_line = self.latest.iter().any(|item| item.event.has_subject_of(alarm));
            if !has_line && !closed.iter().any(|other| other.has_subject_of(alarm)) {
                closed.push(alarm);
            }
        }
        closed
    }

    /// The subject line. If it is too long, details are left out first, and then domains.
    fn subject(&self) -> String {
        let mut subject = String::new();
        for naming in [SiteNaming::Domains, SiteNaming::FirstDomain, SiteNaming::ShortDomain] {
            match (Self { naming, latest: self.latest.clone(), ..*self }).summary() {
                Ok(whole) => return whole,
                Err(cut) => subject = cut,
            }
        }
        subject
    }

    /// The first sentence, with as much detail as fits into a subject line. If even the shortest form is too long, the
    /// error has it cut to fit.
    fn summary(&self) -> Result<String, String> {
        let headlines = self.headlines();
        let mut other_news = self.shown();
        other_news.retain(|item| !headlines.iter().any(|headline| headline.explains(&item.event)));

        let mut summary = String::new();
        for detail in [Detail::All, Detail::Cause, Detail::Fact, Detail::Least] {
            let sentences = self.opening(&headlines, &other_news, detail);
            let Some((first, others)) = sentences.split_first() else { break };

            let mut ending = String::new();
            if !others.is_empty() {
                ending += &format!(" (and {} more)", others.len());
            }
            if self.is_all_well() {
                ending += "; all is well";
            } else if headlines.is_empty() {
                ending += self.consequence();
            }

            let room = SUMMARY_MAX - ending.len();
            summary = shortened(first, room).into_owned() + &ending;
            if first.len() <= room {
                return Ok(summary);
            }
        }
        Err(summary)
    }

    /// What a sentence calls the site of `app`.
    fn title(&self, app: &str) -> String {
        let has_domains = self.naming != SiteNaming::Apps;
        let handlers =
            self.publication.jobs_of(app).filter(|(handler, _)| has_domains && handler.apps.len() == 1);
        let names = handlers.flat_map(|(handler, _)| &handler.env).find(|(key, _)| **key == *"DNS_NAME");
        let first =
            names.and_then(|(_, names)| names.split_ascii_whitespace().find(|name| name.contains('.')));
        let domain = first.map(|name| name.trim_start_matches("www.").trim_end_matches('.'));
        visible(&domain.map_or(app.into(), |domain| shortened(domain, DOMAIN_MAX))).into()
    }

    /// What the failures mean for the site, to end a subject line. It may be empty.
    fn consequence(&self) -> &'static str {
        let alarms = self.latest.iter().filter(|item| item.is_firing());
        let mut servers = alarms.flat_map(|item| self.publication.servers(self.config, &item.event));

        match servers.find_map(|server| server.stand_in()) {
            Some(standby) if standby.is_read_only => "; standby serves, read-only",
            Some(_) => "; standby serves",
            None if self.unmanaged_records().is_some() => "; check DNS",
            None if self.leaves_one_server() => "; 1 server left",
            None => "",
        }
    }

    /// Whether the message tells of a failure after which a site has no spare server.
    fn leaves_one_server(&self) -> bool {
        let failures = self.latest.iter().filter(|item| item.is_firing() && !item.event.is_planned());
        let mut servers = failures.flat_map(|item| self.publication.servers(self.config, &item.event));
        servers.any(|server| {
            let serving = server.app.statuses().filter(|other| other.may_serve);
            server.is_removed() && serving.count() == 1
        })
    }

    fn text(&self) -> String {
        let shown = self.shown();
        let mut lines = self.opening(&self.headlines(), &shown, Detail::All);
        lines.push(String::new());
        lines.extend(self.details(&shown));
        lines.extend(self.next_steps().iter().map(|step| format!("next step: {step}")));
        lines.join("\n")
    }

    fn opening(&self, headlines: &[Headline<'_>], items: &[&Item], detail: Detail) -> Vec<String> {
        let mut lines: Vec<String> =
            headlines.iter().map(|headline| self.headline_sentence(headline, detail)).collect();
        lines.extend(self.sentences(items, detail));
        lines
    }

    /// The events that get a sentence.
    fn shown(&self) -> Vec<&'a Item> {
        self.latest.iter().copied().filter(|item| !self.is_implied(&item.event)).collect()
    }

    /// Whether another event of this message makes a sentence about `event` redundant. "Down as planned" implies the
    /// server's maintenance, and an app that is back implies its server's return.
    fn is_implied(&self, event: &Occurrence) -> bool {
        let implied_by = match event.kind {
            EventKind::AppMaint => EventKind::NodeFailed,
            EventKind::NodeJoined => EventKind::AppUp,
            _ => return false,
        };
        self.latest.iter().any(|other| other.event.kind == implied_by && other.event.node == event.node)
    }

    /// Whether nothing is wrong or suspected, DNS has followed, and this message closes the last alarms.
    fn is_all_well(&self) -> bool {
        let mut sent_alarms = self.log.iter().map(|alert| &alert.event).filter(|event| event.is_alarm());
        let mut servers = self.world.apps.iter().flat_map(AppDecision::statuses);

        self.outages.is_all_well()
            && !self.world.members.iter().any(|member| copies::differs(member))
            && !servers.any(|server| server.is_unsteady())
            && !self.latest.iter().any(|item| self.publication.lags(self.config, &item.event))
            && sent_alarms.all(|alarm| self.batch.events().any(|event| event.replaces(alarm)))
    }

    /// The alarm that `recovery` ends, if the recipients hear of its outage only now.
    fn unreported_alarm(&self, recovery: &Occurrence) -> Option<&'a Occurrence> {
        if recovery.is_alarm() || self.log.open_alarms(recovery).any(SentAlert::is_confirmed) {
            return None;
        }
        let mut events = self.batch.wanted().map(|item| &item.event);
        events.find(|event| event.is_alarm() && event.has_subject_of(recovery))
    }

    fn outage_secs(&self, event: &Occurrence) -> Option<u64> {
        let outage = event.dated_outage()?;
        Some(outage.ended.unwrap_or(self.world.unix_now).saturating_sub(outage.since))
    }

    /// A key that is the same for texts that differ only in the names of `app` and its handlers.
    fn pattern(&self, app: &str, text: &str) -> String {
        let mut names = vec![app];
        for (handler, _) in self.publication.jobs_of(app) {
            names.push(&handler.name);
        }
        alike::pattern(text, &names)
    }
}

impl Urgency {
    fn of(item: &Item) -> Self {
        let kind = item.event.kind;
        let is_warning = matches!(
            kind.topic(),
            EventKind::CertificateExpiring | EventKind::RetestFailing | EventKind::DiskFailing
        );
        Self {
            needs_attention: item.is_firing() && !item.event.is_planned(),
            is_lost_quorum: item.is_firing() && kind == EventKind::NoQuorum,
            affects_visitors: !kind.is_local() && !is_warning,
            is_about_server: !kind.is_about_site(),
            is_site_down: kind == EventKind::SiteDown,
        }
    }
}

fn incident_line(state: &str, subject: &Occurrence, title: &str) -> String {
    let topic = subject.kind.topic();
    let app = visible(subject.app_name());
    let node = visible(&subject.node);
    format!("{state}\t{topic}\t{app}\t{node}\t{}", shortened(title, INCIDENT_TITLE_MAX))
}

fn number(value: Option<u64>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

fn flag(is_set: bool) -> String {
    u8::from(is_set).to_string()
}

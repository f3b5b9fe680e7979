//! The variables that only `event` handlers get. With the setting `group`, they include a finished message.
//!
//! A message reports a *batch* of events. An *alarm* begins an outage, and a *recovery* ends it. An event's *subject*
//! is what it is about, such as an app on a node. `log` has what earlier messages have said, and `publication` tells
//! what is in DNS.
//!
//! | File | Part of the message |
//! | --- | --- |
//! | `subject_line` | The mail's subject line. |
//! | `sites` | The headlines about whole sites, with which the text begins. |
//! | `sentences`, `states`, `dns_outcome`, `phrases` | The sentences about servers, in the order of their `urgency`. |
//! | `details`, `published`, `next_steps` | The rest of the text. |
//! | `incidents` | The same news as lines for a pager. |

mod details;
mod dns_outcome;
mod incidents;
mod next_steps;
mod phrases;
mod published;
mod sentences;
mod sites;
mod states;
mod subject_line;
mod urgency;

use super::OutageFindings;
use super::batch::{Batch, Item};
use super::outages::Outages;
use super::publication::Publication;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::env_file::Variables;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::World;
use crate::delivery::records::alert_log::{AlertLog, SentAlert};
use crate::text::alike;
use sites::Headline;
use urgency::Urgency;

/// What one run reports.
pub struct AlertMessage<'a> {
    /// The handler's settings.
    config: &'a Config,
    world: &'a World<'a>,
    publication: Publication<'a>,
    /// The outages that are open now.
    outages: &'a Outages,
    log: &'a AlertLog,
    batch: &'a Batch,
    /// The batch's last event about each subject, the most urgent first. Events that the handler does not want are left
    /// out.
    latest: Vec<&'a Item>,
    naming: SiteNaming,
}

/// How a sentence names its sites. The body uses the apps' names. A subject line uses domains, because many clusters
/// call their app `web`, and the reader could not tell them apart.
#[derive(Clone, Copy, PartialEq)]
enum SiteNaming {
    /// The names of the apps, such as `web`.
    Apps,
    /// Each site's domain, such as `example.com`.
    Domains,
    /// The first domain and the number of the others, such as `example.com +63`.
    FirstDomain,
    /// Like [`SiteNaming::FirstDomain`], but a long domain is shortened.
    ShortDomain,
}

/// How much a sentence says, from most to least. The subject line uses the first level with which it fits. `All` has
/// the cause and the effect on the site, such as how many servers are left. `Cause` leaves out that effect, and `Fact`
/// also the cause.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Detail {
    All,
    Cause,
    Fact,
    /// Like [`Detail::Fact`], but without a removal that went well.
    Least,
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

    /// The most urgent event. `PICORED_EVENT`, `PICORED_NODE` and the other variables about a single event describe
    /// this one.
    pub fn main_item(&self) -> &'a Item {
        self.latest[0]
    }

    /// The variables that only `event` handlers get.
    pub fn variables(&self) -> Variables {
        // `is_over` is set if a later event, such as the recovery, has already replaced this one.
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
            ("PICORED_SUMMARY", if is_grouped { self.subject_line() } else { String::new() }),
            ("PICORED_TEXT", if is_grouped { self.text() } else { String::new() }),
        ];
        variables.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
    }

    /// The body of the message.
    fn text(&self) -> String {
        let shown = self.shown();
        let mut lines = self.opening(&self.headlines(), &shown, Detail::All);
        lines.push(String::new());
        lines.extend(self.details(&shown));
        lines.extend(self.next_steps().iter().map(|step| format!("next step: {step}")));
        lines.join("\n")
    }

    /// The sentences at the top of the text: first those about whole sites, and then those about servers.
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

    /// Whether another event of this message makes a sentence about `event` redundant. If the message says that a
    /// server is down, it need not say that the server's apps are in maintenance. If it says that an app is back, it
    /// need not say that the app's server has joined.
    fn is_implied(&self, event: &Occurrence) -> bool {
        let implied_by = match event.kind {
            EventKind::AppMaint => EventKind::NodeFailed,
            EventKind::NodeJoined => EventKind::AppUp,
            _ => return false,
        };
        self.latest.iter().any(|other| other.event.kind == implied_by && other.event.node == event.node)
    }

    /// The alarm that `recovery` ends, if both are in this batch and no earlier message has delivered the alarm. The
    /// recipients then hear of the outage for the first time, although it is over.
    fn unreported_alarm(&self, recovery: &Occurrence) -> Option<&'a Occurrence> {
        if recovery.is_alarm() || self.log.open_alarms(recovery).any(SentAlert::is_confirmed) {
            return None;
        }
        let mut events = self.batch.wanted().map(|item| &item.event);
        events.find(|event| event.is_alarm() && event.has_subject_of(recovery))
    }

    /// How long the event's outage has lasted, up to its end or up to now. `None` if its start is unknown.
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

/// A number as the value of a variable. `None` becomes the empty string.
fn number(value: Option<u64>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// `1` or `0`.
fn flag(is_set: bool) -> String {
    u8::from(is_set).to_string()
}

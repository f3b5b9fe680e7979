//! The sentences about whole sites, such as `SITE DOWN: no server serves web (HTTP 502)`.
//!
//! Each begins with the state, so that a subject line keeps it however long the names are.
//!
//! Such a sentence is a *headline*, and comes before those about single servers. Sites with the same news share one.

use super::phrases::{duration_phrase, short_cause};
use super::{AlertMessage, Detail};
use crate::check::attempt::Unexpected;
use crate::delivery::event::batch::Item;
use crate::delivery::event::filter;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::safety::ranking::Verdict;
use crate::text::alike;

/// The sites that share one sentence.
pub(super) struct Headline<'a> {
    news: News,
    /// One event for each site. There is at least one.
    events: Vec<&'a Occurrence>,
}

/// What a headline says about its sites. The most urgent comes first.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum News {
    Down,
    StillDown,
    /// Servers answer, but not as the check expects.
    Unexpected(Unexpected),
    Overloaded,
    StillOverloaded,
    /// The outage was over before its alarm could be sent.
    WasDown,
    WasOverloaded,
    Recovered,
    /// This node's configuration no longer has the app.
    Removed,
}

impl<'a> AlertMessage<'a> {
    /// The headlines of the message, the most urgent first. While a site is down, every message about one of its
    /// servers begins by saying so. Otherwise "par1 is down and was removed" would read like a successful failover.
    pub(super) fn headlines(&self) -> Vec<Headline<'a>> {
        let mut headlines = Vec::new();
        // The sites that this message has events about.
        for item in self.latest.iter().filter(|item| item.event.kind.is_about_site_outage()) {
            add(&mut headlines, self.news(item), &item.event);
        }

        // The sites that an earlier message has reported, and that are still down. If another site has just gone down,
        // they are all listed in its headline.
        let has_new_outage = headlines.iter().any(|headline| headline.news == News::Down);
        let down = self.outages.of_kind(EventKind::SiteDown).filter(|alarm| alarm.unexpected().is_none());
        for alarm in down.filter(|alarm| self.was_reported(alarm)) {
            if has_new_outage {
                add(&mut headlines, News::Down, alarm);
            } else if self.latest.iter().any(|item| item.event.is_about_server_of(alarm.app_name())) {
                add(&mut headlines, News::StillDown, alarm);
            }
        }
        headlines
    }

    /// Whether an earlier message has told the recipients of `alarm`, and this message has no event about the same
    /// site.
    fn was_reported(&self, alarm: &Occurrence) -> bool {
        let is_in_batch = self.batch.events().any(|event| event.has_subject_of(alarm));
        !is_in_batch && self.log.has_sent(alarm) && filter::wants(self.config, alarm)
    }

    /// What a site's event says about the site.
    fn news(&self, item: &Item) -> News {
        let event = &item.event;
        // The event is an alarm whose outage still lasts. Its kind is `SiteDown` or `SiteOverloaded`.
        if item.is_firing() {
            return match (event.kind, event.is_reminder()) {
                _ if let Some(answer) = event.unexpected() => News::Unexpected(answer),
                (EventKind::SiteDown, false) => News::Down,
                (EventKind::SiteDown, true) => News::StillDown,
                (_, false) => News::Overloaded,
                (_, true) => News::StillOverloaded,
            };
        }

        // The outage is over. If the recipients have never heard of it, the headline says what it was.
        match self.unreported_alarm(event).unwrap_or(event).kind {
            EventKind::SiteDown => News::WasDown,
            EventKind::SiteOverloaded => News::WasOverloaded,
            _ if self.world.app(event.app_name()).is_none() => News::Removed,
            _ => News::Recovered,
        }
    }

    /// The sentence about one site alone.
    pub(super) fn site_sentence(&self, item: &Item) -> String {
        self.headline_sentence(&Headline { news: self.news(item), events: vec![&item.event] }, Detail::All)
    }

    /// The text of a headline. With the least `detail` (`Fact` or `Least`), it has only the label and the sites' names.
    pub(super) fn headline_sentence(&self, headline: &Headline<'_>, detail: Detail) -> String {
        let label = headline.label();
        let names =
            alike::few(&Vec::from_iter(headline.events.iter().map(|event| self.title(event.app_name()))));
        if detail >= Detail::Fact {
            return format!("{label}: {names}");
        }

        let because = match headline.common_cause() {
            Some(cause) if detail == Detail::All => format!(" ({cause})"),
            _ => String::new(),
        };
        let longest = headline.events.iter().filter_map(|event| self.outage_secs(event)).max();
        let lasting = duration_phrase("for", longest);

        let statement = match headline.news {
            News::Down => format!("no server serves {names}{because}"),
            News::StillDown => format!("no server serves {names}{}", duration_phrase("after", longest)),
            News::Unexpected(answer) => {
                let fault = if answer == Unexpected::Text { "lack the text" } else { "fail the check" };
                if headline.events.iter().all(|event| self.do_all_answer(event)) {
                    format!("all servers answer for {names}, but {fault}{because}")
                } else {
                    format!("the servers that still answer for {names} {fault}{because}")
                }
            }
            News::Overloaded | News::StillOverloaded => format!("some requests to {names} fail{because}"),
            News::WasDown => format!("no server served {names}{lasting}{because}"),
            News::WasOverloaded => format!("some requests to {names} failed{lasting}{because}"),
            News::Recovered => format!("{names}{}", duration_phrase("after", longest)),
            News::Removed => names,
        };
        format!("{label}: {statement}")
    }

    /// Whether every server of the site answers, though not as expected.
    fn do_all_answer(&self, site: &Occurrence) -> bool {
        let app = self.world.app(site.app_name());
        app.is_some_and(|app| app.statuses().all(|status| status.verdict == Verdict::Mismatch))
    }
}

impl Headline<'_> {
    /// Whether the sentence accounts for `event`, so that the subject line need not count it separately.
    pub(super) fn explains(&self, event: &Occurrence) -> bool {
        // `News` is ordered by urgency, and the variants up to `StillOverloaded` are outages that still last. Such a
        // headline accounts for any event about the site's servers. Other headlines account only for events that are no
        // alarms.
        let is_alarm = self.news <= News::StillOverloaded;
        (is_alarm || !event.is_alarm())
            && self.events.iter().any(|site| event.is_about_server_of(site.app_name()))
    }

    /// The start of the sentence, such as `SITE DOWN` or `3 sites recovered`.
    fn label(&self) -> String {
        let state = match self.news {
            News::Down => "down",
            News::StillDown => "still down",
            News::Unexpected(Unexpected::Text) => "without the expected text",
            News::Unexpected(Unexpected::Status) => "without the expected status",
            News::Overloaded => "overloaded",
            News::StillOverloaded => "still overloaded",
            News::WasDown | News::WasOverloaded | News::Recovered => "recovered",
            News::Removed => "removed",
        };
        let label = match self.events.len() {
            1 => format!("site {state}"),
            count => format!("{count} sites {state}"),
        };

        // The most urgent kinds of news are in capitals.
        if self.news < News::Overloaded { label.to_ascii_uppercase() } else { label }
    }

    /// The cause, if all of the headline's sites have the same one.
    fn common_cause(&self) -> Option<String> {
        let first = self.events[0];
        if self.events.iter().all(|event| event.why() == first.why()) {
            Some(short_cause(first))
        } else {
            None
        }
    }
}

/// Adds the site of `event` to the headline with this `news`, or inserts a new headline in the order of urgency.
fn add<'a>(headlines: &mut Vec<Headline<'a>>, news: News, event: &'a Occurrence) {
    let position = headlines.partition_point(|headline| headline.news < news);
    match headlines.get_mut(position) {
        Some(headline) if headline.news == news => headline.events.push(event),
        _ => headlines.insert(position, Headline { news, events: vec![event] }),
    }
}

//! The subject line of a message, `PICORED_SUMMARY`, such as `example.com: par1 is down; 1 server left`.
//!
//! It is the message's first sentence, with an ending that says what that means for the site. It must fit into a mail's
//! subject line, so it is written several times, with less detail and shorter names of sites, until one version fits. A
//! *headline* is a sentence about a whole site. An alarm is *firing* while its outage lasts.

use super::sites::Headline;
use super::{AlertMessage, Detail, SiteNaming};
use crate::delivery::inputs::world::AppDecision;
use crate::safety::versions;
use crate::text::{shortened, visible};

/// The greatest length of the *summary*, the value of `PICORED_SUMMARY`. With "picored: " before it, the subject line
/// has at most 72 characters.
const SUMMARY_MAX: usize = 63;

/// The longest domain in a summary. A longer one would leave no room to say what has happened.
const DOMAIN_MAX: usize = 32;

/// One attempt at a subject line.
enum Summary {
    /// The first sentence fits without being cut.
    Whole(String),
    /// Even the sentence with the least detail was too long, and was cut to fit.
    Cut(String),
}

impl AlertMessage<'_> {
    /// The subject line. If it is too long, details are left out first. If that is not enough, the list of domains is
    /// abbreviated, and then the remaining domain.
    pub(super) fn subject_line(&self) -> String {
        let mut line = String::new();
        for naming in [SiteNaming::Domains, SiteNaming::FirstDomain, SiteNaming::ShortDomain] {
            let message = Self { naming, latest: self.latest.clone(), ..*self };
            match message.summary() {
                Summary::Whole(text) => return text,
                Summary::Cut(text) => line = text,
            }
        }
        line
    }

    /// The first sentence, with as much detail as fits into a subject line.
    fn summary(&self) -> Summary {
        let headlines = self.headlines();
        // The events that get a sentence, except those that a headline already accounts for.
        let mut other_news = self.shown();
        other_news.retain(|item| !headlines.iter().any(|headline| headline.explains(&item.event)));

        let mut text = String::new();
        // From the most detail to the least.
        for detail in [Detail::All, Detail::Cause, Detail::Fact, Detail::Least] {
            let sentences = self.opening(&headlines, &other_news, detail);
            let Some((first, others)) = sentences.split_first() else { break };

            let ending = self.ending(others.len(), &headlines);
            let room = SUMMARY_MAX - ending.len();
            text = shortened(first, room).into_owned() + &ending;
            if first.len() <= room {
                return Summary::Whole(text);
            }
        }
        Summary::Cut(text)
    }

    /// What follows the first sentence, such as ` (and 2 more); all is well`.
    fn ending(&self, other_sentences: usize, headlines: &[Headline<'_>]) -> String {
        let mut ending = String::new();
        if other_sentences > 0 {
            ending += &format!(" (and {other_sentences} more)");
        }
        if self.is_all_well() {
            ending += "; all is well";
        } else if headlines.is_empty() {
            ending += self.consequence();
        }
        ending
    }

    /// Whether nothing is wrong or suspected, DNS matches the events, and this message closes every alarm that earlier
    /// messages have sent.
    fn is_all_well(&self) -> bool {
        let mut sent_alarms = self.log.iter().map(|alert| &alert.event).filter(|event| event.is_alarm());
        let mut servers = self.world.apps.iter().flat_map(AppDecision::statuses);

        self.outages.is_all_well()
            // No server says that its copy of a site differs from the others'.
            && !self.world.members.iter().any(|member| versions::differs(member))
            // No server that is in use has failed checks lately.
            && !servers.any(|server| server.is_unsteady())
            // The handlers have updated DNS for every event of this message.
            && !self.latest.iter().any(|item| self.publication.lags(self.config, &item.event))
            && sent_alarms.all(|alarm| self.batch.events().any(|event| event.replaces(alarm)))
    }

    /// What the failures mean for the site, to end a subject line. It may be empty.
    fn consequence(&self) -> &'static str {
        let alarms = self.latest.iter().filter(|item| item.is_firing());
        let mut servers = alarms.flat_map(|item| self.publication.servers(self.config, &item.event));

        // `stand_in` is the standby that DNS has in place of a failed primary.
        match servers.find_map(|server| server.stand_in()) {
            Some(standby) if standby.is_read_only => "; standby serves, read-only",
            Some(_) => "; standby serves",
            // DNS records that no handler updates may still point to the failed server.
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

    /// What a sentence calls the site of `app`: its domain in a subject line, if that is known, and otherwise the app's
    /// name.
    pub(super) fn title(&self, app: &str) -> String {
        let domain = if self.naming == SiteNaming::Apps { None } else { self.domain_of(app) };
        visible(&domain.map_or(app.into(), |domain| shortened(domain, DOMAIN_MAX))).into()
    }

    /// The site's domain, without `www.`. It is the first domain in the variable `DNS_NAME` of a handler that publishes
    /// only `app`.
    fn domain_of<'s>(&'s self, app: &'s str) -> Option<&'s str> {
        let handlers = self.publication.jobs_of(app).filter(|(handler, _)| handler.apps.len() == 1);
        let (_, names) =
            handlers.flat_map(|(handler, _)| &handler.env).find(|(key, _)| **key == *"DNS_NAME")?;
        let first = names.split_ascii_whitespace().find(|name| name.contains('.'))?;
        Some(first.trim_start_matches("www.").trim_end_matches('.'))
    }
}

//! Compares this server's answer with those of the others, in case it is not the one that the checks expect. An answer that
//! all servers share is more likely a changed site than a broken one.

use super::Ranking;
use super::instance::Instance;
use super::need::OtherAnswers;
use super::site::Site;
use super::verdict::Rank;
use crate::check::attempt::Unexpected;

impl Ranking<'_> {
    /// Case `unexpected`: whether another usable server has a better answer than this one, were this one's unexpected.
    pub(super) fn other_answers(&self, site: &Site<'_>) -> OtherAnswers {
        let own = site.instances.iter().find(|server| *server.node == *self.me);
        let own_answer = own.and_then(|own| own.report.unexpected).unwrap_or(Unexpected::Text);
        let is_better =
            |other: &&Instance| *other.node != *self.me && other.report.unexpected < Some(own_answer);
        let others = site.instances.iter().filter(is_better).map(|other| self.answer_of(site, other));

        // A node that may not act may be cut off from a better server. And a server in a turn reports nothing, so a
        // release that breaks the last server's page still fails.
        let is_reported = |server: &Instance| {
            server.report.unexpected.is_some() && (server.member.is_running() || server.serves_unchecked())
        };
        let is_certain = self.may_act.is_ok() && site.instances.iter().any(is_reported);
        others.fold(if is_certain { OtherAnswers::NoBetter } else { OtherAnswers::Undecided }, Ord::min)
    }

    /// What a server counts for that has not reported an answer as bad as this one's.
    fn answer_of(&self, site: &Site<'_>, other: &Instance) -> OtherAnswers {
        match other.verdict().rank() {
            Rank::Well | Rank::Impaired if site.has(other) && !self.is_out_on_suspicion(site, other) => {
                if other.may_have_failed() {
                    OtherAnswers::Undecided
                } else {
                    OtherAnswers::Better
                }
            }
            Rank::Unknown if !other.fails_to_start() => OtherAnswers::Undecided,
            Rank::Excluded if self.has_in_dns(other) && other.may_serve_though_excluded() => {
                OtherAnswers::Undecided
            }
            _ => OtherAnswers::NoBetter,
        }
    }
}

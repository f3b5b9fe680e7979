//! Starts the child that finds an old copy by its home page, for the sites without a `version`.
//!
//! Once an hour, the child remembers the page that the other servers show. After an absence, it compares: if their page has
//! changed and this server still shows the remembered one, it is an old copy (`old_copy.rs`).

use core::time::Duration;

use super::logging::Outbox;
use super::{Action, Facts, OwnApp, UpkeepJob};
use crate::check::AppState;
use crate::check::version::Reading;
use crate::control::children::pages::{PageFinding, PageQuestion};
use crate::delivery::AppDecision;
use crate::membership::State;
use crate::safety::ranking::Instance;
use crate::safety::versions::{self, HomePage};
use crate::time::Instant;

const REMEMBER_EVERY: Duration = Duration::from_hours(1);
/// The pause between comparisons while this server shows a former page.
const RETRY_EVERY: Duration = Duration::from_secs(30);
/// With how many servers a page is compared.
const LIVE_MAX: usize = 3;

/// The state of the child.
#[derive(Default)]
pub struct HomePages {
    /// The numbers of the apps that the running child was asked about. It is empty while none runs.
    asked: Vec<usize>,
    /// When the others' pages are remembered next.
    remember_at: Instant,
    /// When the former pages are compared again.
    retry_at: Option<Instant>,
    last_pass: Instant,
}

impl HomePages {
    /// The next time at which a child may be due. If it cannot start then, a later pass starts it.
    pub fn deadline(&self) -> Option<Instant> {
        [Some(self.remember_at), self.retry_at].into_iter().flatten().filter(|at| *at > self.last_pass).min()
    }

    pub fn start_if_due(&mut self, now: Instant, facts: &Facts, apps: &mut [OwnApp], outbox: &mut Outbox) {
        self.last_pass = now;
        let is_routine = self.remember_at <= now;
        let mut input = String::new();
        let can_start = self.asked.is_empty() && facts.rules.may_act.is_ok() && !facts.delivery.lacks_runs();

        for (own, app) in apps.iter_mut().zip(&facts.decisions) {
            if !is_compared(own) {
                own.site_version.home_page = HomePage::Current;
                continue;
            }
            let checks = own.checks.findings().state;
            if checks == AppState::Down {
                own.site_version.doubt_home_page();
            }
            // In a maintenance, the operator may be changing the site. It is compared as soon as that has ended.
            if own.is_forced() && own.site_version.home_page == HomePage::Former {
                own.site_version.home_page = HomePage::Unverified;
            }
            let is_due = match own.site_version.home_page {
                HomePage::Current => is_routine,
                HomePage::Unverified => !own.is_forced(),
                HomePage::Former => self.retry_at <= Some(now),
            };
            if !can_start || !is_due || checks != AppState::Up {
                continue;
            }

            let servers = app.instances.iter().filter(|server| is_live(facts, app, server));
            let live =
                Vec::from_iter(servers.filter_map(|server| server.addrs.first().copied()).take(LIVE_MAX));
            if !live.is_empty() {
                let was_away = own.site_version.home_page != HomePage::Current;
                input += &PageQuestion { app: own.name(), was_away, live }.to_string();
                self.asked.push(own.number);
            }
        }

        if !input.is_empty() {
            if is_routine {
                self.remember_at = now + REMEMBER_EVERY;
            }
            outbox.push(Action::Upkeep { job: UpkeepJob::Pages, input });
        }
    }

    /// Takes the child's output, which is empty if it has failed. A page that could not be compared holds no server out.
    pub fn handle_end(&mut self, now: Instant, output: &str, apps: &mut [OwnApp]) {
        let asked = core::mem::take(&mut self.asked);
        for own in apps.iter_mut().filter(|own| asked.contains(&own.number)) {
            let finding = PageFinding::of(output, own.name());
            let page = &mut own.site_version.home_page;
            *page = match (finding, *page) {
                // `picored caught-up` has come meanwhile.
                (_, HomePage::Current) => HomePage::Current,
                (Some(PageFinding::Former), _) | (None, HomePage::Former) => HomePage::Former,
                (Some(PageFinding::Current), _) | (None, HomePage::Unverified) => HomePage::Current,
            };
        }

        let has_former = apps.iter().any(|own| own.site_version.home_page == HomePage::Former);
        self.retry_at = has_former.then(|| now + RETRY_EVERY);
    }
}

/// Whether the app is a website that only its page can tell from an old copy. The page of a site with a primary also depends
/// on its data, and holding the primary out would stop the writes.
fn is_compared(own: &OwnApp) -> bool {
    own.checks.version() == Reading::Unused
        && !own.checks.config().checks.is_empty()
        && !own.checks.config().names.published.is_empty()
        && !own.policy.has_primary()
}

/// Whether visitors get today's site from this other server.
fn is_live(facts: &Facts, app: &AppDecision, server: &Instance) -> bool {
    let is_old =
        facts.membership.member(&server.node).is_some_and(|member| versions::differs_in(member, &app.name));
    server.node != facts.identity.node
        && server.member == State::Alive
        && server.is_good()
        && app.published.as_ref().is_some_and(|set| server.is_in(set))
        && !is_old
}

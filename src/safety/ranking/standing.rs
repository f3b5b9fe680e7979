//! Step 2 of the ranking: this server judges itself, and announces `up` or `down`. It is *in*, and so wants to be
//! published, while it is well, or while it is *impaired* (slow, flaky or an old copy) but the site needs it. Because the
//! server itself decides this, it does not matter which node runs the handler, or which version that node has.
//!
//! Each update turns the site's [`Need`] into a `Demand`, once for failed checks and once for an old copy. A [`Damping`]
//! follows each demand: the server enters at once, and leaves late. For example, a slow server enters in a rush. The others
//! recover, perhaps only because it helps. So it remains for a *stay* of 15 minutes. If it is needed again within
//! `calm_time` after leaving, that is a *relapse*, and its next stay lasts 4 hours.
//!
//! - `calm_time` is how long the checks must pass until their failures are forgotten: 5 minutes by default.
//! - A *success* is a right answer, even a late one. `checks.still_answers` says that there was one lately.
//! - `checks.has_trouble` says that a check has lately failed at an open port. `checks.is_strained` says more: the failures
//!   repeat or the answers are late, and there are still successes.
//! - A *backup* is a server that `publish_max` leaves out of DNS. It gets no visitors, so its checks see no load.
//! - `config.keeps_overloaded` and `config.removes_flaky` are the settings `"overload": "keep"` and `"flaky": "remove"`.

use core::time::Duration;

use super::outage::OutageSigns;
use super::site::{Need, SiteState, Strained};
use super::tags::{Latest, SelfReport};
use super::verdict::Verdict;
use crate::check::{self, AppState, Findings, Held, Strain, Trend};
use crate::time::{Instant, earliest};

/// How long a server stays in after load has last needed it, in multiples of `calm_time`: 15 minutes by default.
const STAY: u32 = 3;
/// How long a server stays in if the site needed it again right after it had left, in multiples of `calm_time`: 4 hours by
/// default.
const STAY_AFTER_RELAPSE: u32 = 48;

/// What this server has found about itself.
#[derive(Clone, Copy)]
pub struct OwnFacts<'a> {
    pub config: &'a check::Config,
    pub checks: Findings,
    /// The app's state, as its checks or the operator have set it.
    pub state: AppState,
    /// This server serves the app, and the operator has not set its state.
    pub follows_checks: bool,
    pub has_old_copy: bool,
}

impl<'a> OwnFacts<'a> {
    pub fn of(app: &'a check::App, has_old_copy: bool) -> Self {
        Self {
            config: app.config(),
            checks: app.findings(),
            state: app.state(),
            follows_checks: app.has_instance() && !app.is_forced() && app.state() != AppState::Maint,
            has_old_copy,
        }
    }
}

/// What the last pass has found about the site.
#[derive(Clone, Copy, Debug, Default)]
pub struct Situation {
    pub need: Need,
    pub outage: OutageSigns,
    /// The node rules let this node act. If they do not, it may be cut off while the other servers are well.
    pub may_act: bool,
    /// The published set is known, and has no address of this server.
    pub is_unpublished: bool,
    /// The desired set has an address of this server.
    pub is_desired: bool,
}

/// What this server remembers in order to decide whether it announces one app as `up`.
#[derive(Default)]
pub struct Standing {
    pub situation: Situation,
    /// Keeps this server in although it fails checks.
    pub despite_failures: Damping,
    /// Keeps this server in although it has an old copy of the site.
    pub despite_copy: Damping,
    /// When this server last had visitors, or was needed for them.
    used_at: Instant,
    /// Set while the servers that `publish_max` admits are under strain, and for `calm_time` afterwards. During that time,
    /// the load may only be moving to the next server.
    loaded_until: Option<Instant>,
}

/// Keeps a server in for a while after the need has ended. The others may be well only because it carries its share of the
/// load.
#[derive(Default)]
pub struct Damping {
    is_in: bool,
    /// The server is needed now, and there are signs of load.
    carries_load: bool,
    /// The end of the *stay*: the time for which the server remains in after load has last needed it.
    stays_until: Option<Instant>,
    /// The end of the time in which a new need shows that the server has left too early.
    on_trial_until: Option<Instant>,
    /// The server was needed again before `on_trial_until`, so its next stay is longer.
    has_relapsed: bool,
}

/// What the site wants from an impaired server.
#[derive(Clone, Copy, PartialEq)]
enum Demand {
    Needed,
    /// The server stays in if it is in, and out if it is out.
    Indifferent,
    /// The server is not needed, and leaves when its stay is over.
    Spare,
    /// The server passes its checks and gets visitors in an overload, so its stay ends early. The visitors will show
    /// whether it is well.
    Trial,
    /// The server is well again, or of no help at all. Its checks alone decide.
    Void,
}

impl Standing {
    /// Applies the latest checks and the latest `situation`, and tells the checks what follows for them.
    pub fn review(&mut self, now: Instant, app: &mut check::App, has_old_copy: bool) {
        app.set_ignores_text(now, self.situation.need.ignores_text);
        self.update(now, OwnFacts::of(app, has_old_copy));

        if self.ends_hold(app.findings()) {
            app.end_hold(now);
        }
        if self.despite_failures.is_in {
            app.forget_flaps();
        }
        app.set_in_demand(now, self.despite_failures.is_in || self.situation.need.is_high());
        app.set_hurried(now, self.situation.outage.hurries(app.findings().state));
    }

    pub(in crate::safety) fn update(&mut self, now: Instant, facts: OwnFacts<'_>) {
        let need = self.situation.need;
        if !self.is_out_of_dns() || need.is_high() {
            self.used_at = now;
        }

        // Strain on any server is the sign of load. Only a need that comes with load is followed by a stay.
        let is_load =
            facts.config.keeps_overloaded && (need.strained != Strained::None || facts.checks.is_strained);
        let calm_time = facts.config.calm_time();
        if self.loaded_until.is_some_and(|until| until <= now) {
            self.loaded_until = None;
        }
        if need.has_loaded_places {
            self.loaded_until = Some(now + calm_time);
            self.despite_failures.prolong_trial(now, calm_time);
        }

        self.despite_failures.update(now, self.demand_despite_failures(now, facts), is_load, calm_time);
        self.despite_copy.update(now, self.demand_despite_copy(facts), is_load, calm_time);
    }

    /// Whether the site wants this server although it fails checks. The first case that applies decides.
    fn demand_despite_failures(&self, now: Instant, facts: OwnFacts<'_>) -> Demand {
        let OwnFacts { config, checks, .. } = facts;
        let need = self.situation.need;

        // Case `no-success`: a server without a success for 60 s is broken, however much the site needs it.
        if !checks.still_answers {
            return Demand::Void;
        }
        // Case `idle-backup`: if a backup fails after it has had no visitors for `calm_time`, load is not the cause.
        if checks.state == AppState::Down && now.since(self.used_at) > config.calm_time() {
            return Demand::Void;
        }
        if !checks.has_trouble {
            if self.loaded_until.is_none() {
                return Demand::Void;
            }
            // Case `untested-backup`: in an overload, passes without visitors do not make a backup well.
            if self.is_out_of_dns() {
                return Demand::Spare;
            }
            // Case `backup-trial`: a backup that gets visitors in an overload has a relapse if it fails them.
            return Demand::Trial;
        }
        // Case `load-follows`: this backup was under strain, and passes now that it is out of DNS, while the server that
        // replaced it is under strain. So load was the cause, and it is needed again.
        let has_passed_strain_on =
            checks.is_strained && checks.trend == Trend::Passes && need.has_loaded_places;
        if config.keeps_overloaded
            && has_passed_strain_on
            && self.is_out_of_dns()
            && !self.despite_failures.is_in
        {
            return Demand::Needed;
        }
        // Case `passing-stays`: a server that passes between its failures stays in or out, until those failures are forgotten.
        if checks.state != AppState::Down {
            return Demand::Indifferent;
        }

        // Case `no-room`: a strained server does not leave DNS while it would leave its visitors to busy ones.
        let has_no_room =
            config.keeps_overloaded && checks.is_strained && need.is_crowded && !self.is_out_of_dns();
        if has_no_room || is_worth_its_failures(facts, need) { Demand::Needed } else { Demand::Spare }
    }

    /// Case `rank-old`: an old copy is in while the need for it is proven. It enters only if it works and may act.
    fn demand_despite_copy(&self, facts: OwnFacts<'_>) -> Demand {
        if !facts.has_old_copy {
            return Demand::Void;
        }

        let may_enter = self.despite_copy.is_in || (self.situation.may_act && self.can_serve(facts.checks));
        if may_enter && self.situation.need.is_proven() { Demand::Needed } else { Demand::Spare }
    }

    fn is_out_of_dns(&self) -> bool {
        self.situation.is_unpublished && !self.situation.is_desired
    }

    /// Whether the app's wait after a recovery ends early, because the site cannot wait or the server is in DNS anyway.
    pub(in crate::safety) fn ends_hold(&self, checks: Findings) -> bool {
        let Situation { need, outage, may_act, is_desired, .. } = self.situation;

        let is_needed = match checks.held {
            None => return false,
            // Case `return-together`: a server that is in DNS anyway does not wait once another is up.
            Some(_) if is_desired && need.site != SiteState::Down => true,
            // Case `hold-app-last`: the wait ends while visitors lose requests for lack of servers. But a server that is
            // still in DNS goes on waiting if others may recover too. As the only one that is up, it would get all
            // visitors.
            Some(Held::ForHoldUp) => need.is_urgent() && (self.is_out_of_dns() || !outage.may_recover),
            // Case `hold-app-flaps`: flaps count only while the site can do without the server.
            Some(Held::ForFlaps) => need.is_high(),
        };
        self.despite_failures.is_in || (is_needed && may_act)
    }

    /// The value of `a.APP`.
    pub fn state(&self, facts: OwnFacts<'_>) -> AppState {
        if !facts.follows_checks {
            facts.state
        } else if self.is_out_for_copy(facts) {
            AppState::Down
        } else if self.despite_failures.is_in {
            AppState::Up
        } else {
            facts.state
        }
    }

    /// The tags in which this server says more about the app than `a.APP` does.
    pub fn report(&self, facts: OwnFacts<'_>) -> SelfReport {
        if !facts.follows_checks {
            return SelfReport { latest: self.latest(facts, None), ..SelfReport::default() };
        }

        let finding = self.finding(facts);
        SelfReport {
            finding,
            strain: self.strain(facts, finding),
            latest: self.latest(facts, finding),
            lacks_text: facts.checks.lacks_text,
        }
    }

    /// The strain that the state file keeps for the next process. There is none for a server that has recovered and stays
    /// in DNS, because the next process would report an overload.
    pub fn strain_to_save(&self, facts: OwnFacts<'_>) -> Option<Strain> {
        let report = self.report(facts);
        let has_recovered = report.latest == Some(Latest::Well) && self.situation.is_desired;
        if has_recovered { None } else { report.strain }
    }

    /// The value of `w.q.APP`: this server's verdict on itself, or `None` if `a.APP` says it all.
    fn finding(&self, facts: OwnFacts<'_>) -> Option<Verdict> {
        let OwnFacts { config, checks, has_old_copy, .. } = facts;
        let has_failed = checks.state == AppState::Down || self.despite_failures.is_in;

        Some(match checks.held {
            // The first arm that applies decides. `held` is set while the checks pass again, but the hold is not over.
            _ if has_failed && checks.is_flaky && config.removes_flaky => Verdict::Flaky,
            _ if has_failed && checks.is_slow && config.keeps_overloaded => Verdict::Slow,
            _ if self.despite_failures.is_in => Verdict::Strained,
            None if checks.is_mismatch => Verdict::Mismatch,
            None if has_failed && (checks.gives_errors || (checks.still_answers && checks.has_trouble)) => {
                Verdict::Failing
            }
            // Without this finding, the peers would take the old copy for the reason why the app is down.
            None if has_failed && has_old_copy => Verdict::Down,
            None if has_failed => return None,
            _ if has_old_copy => Verdict::OldCopy,
            Some(Held::ForHoldUp) => Verdict::Recovered,
            Some(Held::ForFlaps) => Verdict::Flapping,
            None => return None,
        })
    }

    /// The value of `w.s.APP`. See [`SelfReport::strain`].
    fn strain(&self, facts: OwnFacts<'_>, finding: Option<Verdict>) -> Option<Strain> {
        match finding {
            _ if self.is_out_for_copy(facts) => None,
            _ if self.despite_failures.is_in => Some(Strain::Kept),
            Some(Verdict::Flaky) => Some(Strain::Flaky),
            _ if facts.checks.is_strained => Some(Strain::Suspected),
            _ => None,
        }
    }

    /// The value of `w.l.APP`: what the latest checks say, where the verdict hides that.
    fn latest(&self, facts: OwnFacts<'_>, finding: Option<Verdict>) -> Option<Latest> {
        let checks = facts.checks;
        let is_down = checks.state == AppState::Down;

        match self.state(facts) {
            AppState::Maint if is_down && checks.has_just_failed => Some(Latest::Failing),
            AppState::Maint => None,
            _ if !facts.follows_checks => None,
            state if finding.is_some_and(Verdict::fails_some_requests) => trend_of(facts, state),
            AppState::Up | AppState::Unknown if checks.has_just_failed => Some(Latest::JustFailed),
            AppState::Up if checks.is_busy => Some(Latest::Busy),
            AppState::Up | AppState::Unknown => None,
            // It is an old copy, or waits for `hold_up`.
            AppState::Down if !is_down || checks.held.is_some() => None,
            AppState::Down if checks.is_closed => Some(Latest::Closed),
            AppState::Down if !checks.still_answers => None,
            AppState::Down if checks.has_just_failed => Some(Latest::JustDown),
            AppState::Down => Some(Latest::Passing),
        }
    }

    pub fn can_serve(&self, checks: Findings) -> bool {
        checks.state == AppState::Up || self.despite_failures.is_in
    }

    pub fn is_out_for_copy(&self, facts: OwnFacts<'_>) -> bool {
        facts.has_old_copy && !self.despite_copy.is_in
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest([self.despite_failures.stays_until, self.despite_copy.stays_until, self.loaded_until])
    }
}

/// The value of `w.l.APP` for a server under strain. It follows the trend of the checks, because single results say nothing
/// and would keep changing the tags.
fn trend_of(facts: OwnFacts<'_>, state: AppState) -> Option<Latest> {
    match facts.checks.trend {
        Trend::Mixed => None,
        Trend::Passes if facts.has_old_copy => Some(Latest::OldCopy),
        Trend::Passes if state == AppState::Up => Some(Latest::Well),
        Trend::Passes => Some(Latest::Recovered),
        Trend::Fails => Some(Latest::Failing),
    }
}

/// Whether the site is better off with this server than without it, although it fails some requests. `need.is_short` says
/// that too few other servers are well.
fn is_worth_its_failures(OwnFacts { config, checks, .. }: OwnFacts<'_>, need: Need) -> bool {
    if !config.keeps_overloaded {
        return need.is_short && checks.is_flaky && config.removes_flaky;
    }
    // Case `rank-impaired`: a last server must be known to be flaky or slow. Two outages in a row are no such proof.
    need.strained == Strained::Most || (need.is_short && (checks.is_flaky || checks.is_slow))
}

impl Damping {
    /// The damping of a server that was in when picored stopped. It stays in until the new process has seen the site.
    pub fn resumed(until: Instant) -> Self {
        Self { is_in: true, stays_until: Some(until), ..Self::default() }
    }

    pub fn is_in(&self) -> bool {
        self.is_in
    }

    fn update(&mut self, now: Instant, demand: Demand, is_load: bool, calm_time: Duration) {
        match demand {
            Demand::Needed => self.enter(now, is_load),
            Demand::Indifferent | Demand::Spare | Demand::Trial => self.begin_stay(now, calm_time),
            Demand::Void => *self = Self { on_trial_until: self.on_trial_until, ..Self::default() },
        }
        self.stays_until = self.stays_until.filter(|until| *until > now);

        let leaves = demand == Demand::Trial || (demand == Demand::Spare && self.stays_until.is_none());
        if self.is_in && leaves {
            *self = Self { on_trial_until: Some(now + calm_time), ..Self::default() };
        }
    }

    /// Extends `on_trial_until` unless it has passed, so that a later need still counts as a relapse.
    fn prolong_trial(&mut self, now: Instant, calm_time: Duration) {
        if self.on_trial_until >= Some(now) {
            self.on_trial_until = Some(now + calm_time);
        }
    }

    fn enter(&mut self, now: Instant, is_load: bool) {
        if !self.is_in {
            self.has_relapsed = self.on_trial_until > Some(now);
        }
        self.is_in = true;
        self.carries_load = is_load;
    }

    /// Case `rank-damping`: a server that load has brought in stays for 15 minutes after the need has ended.
    fn begin_stay(&mut self, now: Instant, calm_time: Duration) {
        if self.carries_load {
            // Case `relapse`: it stays for 4 hours if it was needed again within a calm time after it had left.
            let stay = if self.has_relapsed { STAY_AFTER_RELAPSE } else { STAY };
            self.stays_until = Some(now + calm_time * stay);
            self.carries_load = false;
        }
    }
}

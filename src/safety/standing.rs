//! Applies the ranking to this server: it is in while it is well, or impaired and needed.
//!
//! Each server does that for itself, and announces the result as `up` or `down`. So the damping has one memory, whichever
//! node runs the handler, and older versions publish the same servers.

use core::time::Duration;

use super::site::{Need, SiteState, Strained};
use crate::check::{self, AppState, Findings, Held, Strain};
use crate::time::{Instant, earliest};
use crate::view::Verdict;

/// For how many calm times a server stays after load has last needed it: 15 minutes by default.
const STAY: u32 = 3;
/// The same if the site has needed it again as soon as it had left: 4 hours.
const STAY_AFTER_RELAPSE: u32 = 48;

/// How much later than the first server the others may notice the beginning or the end of a shared outage.
const SPREAD: Duration = Duration::from_secs(40);

/// What this server has found about itself.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    pub config: &'a check::Config,
    pub checks: Findings,
    pub has_old_copy: bool,
}

/// What the last pass has found about the site.
#[derive(Clone, Copy, Debug, Default)]
pub struct Situation {
    pub need: Need,
    /// Otherwise this node may be cut off, and the others well.
    pub may_act: bool,
    pub is_unpublished: bool,
    pub is_desired: bool,
}

#[derive(Default)]
pub struct Standing {
    pub despite_failures: Damping,
    pub despite_copy: Damping,
    outage: OwnOutage,
    /// When it last had visitors, or was needed for them.
    used_at: Instant,
}

/// Whether this server's outage is its own, or that of the whole site.
#[derive(Default)]
struct OwnOutage {
    since: Option<Instant>,
    /// Others have gone on serving, so its recovery says nothing about them.
    is_alone: bool,
    /// Until then, the site has just been down.
    is_shared_until: Instant,
}

/// The damping rule. The others may be well only because this server carries its part. So if load has brought it in, it
/// stays for a while, and much longer if an attempt to do without it has failed.
#[derive(Default)]
pub struct Damping {
    is_in: bool,
    /// It is needed now, and there are signs of load.
    carries_load: bool,
    stays_until: Option<Instant>,
    /// A need before this time shows that it has left too early.
    on_trial_until: Option<Instant>,
    has_relapsed: bool,
}

impl Standing {
    pub fn update(&mut self, now: Instant, facts: Facts<'_>, situation: Situation) {
        let Facts { config, checks, has_old_copy } = facts;
        let need = situation.need;
        let is_load = config.keeps_overloaded && (need.strained != Strained::None || checks.is_strained);
        let calm_time = config.calm_time();
        self.outage.update(now, checks.state, need.site);

        // A backup has no visitors, so its passes say nothing about the load.
        let is_backup = situation.is_unpublished && !situation.is_desired;
        let is_untested = is_backup && need.site == SiteState::Overloaded && need.is_short;
        if !is_backup || need.is_high() {
            self.used_at = now;
        }
        let fails_without_load = checks.state == AppState::Down && now.since(self.used_at) > calm_time;

        if !checks.still_answers || fails_without_load || (!checks.has_trouble && !is_untested) {
            self.despite_failures.end();
        } else {
            let is_needed =
                checks.state == AppState::Down && checks.has_trouble && is_worth_its_failures(facts, need);
            // Leaving changes nothing while it passes, and the site is overloaded until it is calm.
            let may_leave = checks.state == AppState::Down || !checks.has_trouble;
            self.despite_failures.handle_need(now, is_needed, is_load, calm_time);
            if may_leave && !is_needed {
                self.despite_failures.leave_if_due(now, calm_time);
            }
        }

        let may_enter = self.despite_copy.is_in || (situation.may_act && self.can_serve(checks));
        let is_needed = may_enter && need.is_proven();
        self.despite_copy.handle_need(now, is_needed, is_load, calm_time);
        if !has_old_copy {
            self.despite_copy.end();
        } else if !is_needed {
            self.despite_copy.leave_if_due(now, calm_time);
        }
    }

    /// Whether the site cannot wait for the rest of the app's hold.
    ///
    /// After an outage of the whole site, the first server that is in DNS waits for `hold_up`, which gives the others
    /// time to pass. They then return with it.
    pub fn ends_hold(&self, now: Instant, checks: Findings, situation: Situation) -> bool {
        let Situation { need, may_act, is_unpublished, is_desired } = situation;
        let is_site_down = need.site == SiteState::Down;

        let is_needed = match checks.held {
            None => return false,
            Some(_) if !is_site_down && now < self.outage.is_shared_until => true,
            Some(Held::ForHoldUp) => {
                is_site_down && (self.outage.is_alone || (is_unpublished && !is_desired))
            }
            Some(Held::ForFlaps) => need.is_high(),
        };
        self.despite_failures.is_in || (is_needed && may_act)
    }

    /// The value of `a.APP`, for an app whose checks alone would give `state`.
    pub fn state(&self, facts: Facts<'_>, state: AppState) -> AppState {
        if self.is_out_for_copy(facts) {
            AppState::Down
        } else if self.despite_failures.is_in {
            AppState::Up
        } else {
            state
        }
    }

    /// The value of `w.q.APP`: this server's part of its verdict.
    pub fn finding(&self, facts: Facts<'_>) -> Option<Verdict> {
        let Facts { config, checks, has_old_copy } = facts;
        let has_failed = checks.state == AppState::Down || self.despite_failures.is_in;

        Some(match checks.held {
            _ if has_failed && checks.is_flaky && config.removes_flaky => Verdict::Flaky,
            _ if has_failed && checks.is_slow && config.keeps_overloaded => Verdict::Slow,
            _ if self.despite_failures.is_in => Verdict::Strained,
            None if has_failed && (checks.gives_errors || (checks.still_answers && checks.has_trouble)) => {
                Verdict::Failing
            }
            // Without the tag, its copy would be taken for the reason.
            None if has_failed => return has_old_copy.then_some(Verdict::Down),
            _ if has_old_copy => Verdict::OldCopy,
            Some(Held::ForHoldUp) => Verdict::Recovered,
            Some(Held::ForFlaps) => Verdict::Flapping,
            None => return None,
        })
    }

    /// The value of `w.s.APP`.
    pub fn strain(&self, facts: Facts<'_>) -> Option<Strain> {
        match self.finding(facts) {
            _ if self.is_out_for_copy(facts) => None,
            _ if self.despite_failures.is_in => Some(Strain::Kept),
            Some(Verdict::Flaky) => Some(Strain::Flaky),
            _ => facts.checks.is_strained.then_some(Strain::Suspected),
        }
    }

    pub fn can_serve(&self, checks: Findings) -> bool {
        checks.state == AppState::Up || self.despite_failures.is_in
    }

    pub fn is_out_for_copy(&self, facts: Facts<'_>) -> bool {
        facts.has_old_copy && !self.despite_copy.is_in
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest([self.despite_failures.stays_until, self.despite_copy.stays_until])
    }
}

/// A last server needs proof that it serves some visitors. Two outages in a row are none.
fn is_worth_its_failures(Facts { config, checks, .. }: Facts<'_>, need: Need) -> bool {
    if config.keeps_overloaded {
        need.strained == Strained::Most || (need.is_short && (checks.is_flaky || checks.is_slow))
    } else {
        need.is_short && checks.is_flaky && config.removes_flaky
    }
}

impl OwnOutage {
    fn update(&mut self, now: Instant, state: AppState, site: SiteState) {
        if site == SiteState::Down {
            self.is_shared_until = now + SPREAD;
        }

        if state == AppState::Down {
            let since = *self.since.get_or_insert(now);
            self.is_alone |= site == SiteState::Degraded && now.since(since) > SPREAD;
        } else {
            self.since = None;
            self.is_alone = false;
        }
    }
}

impl Damping {
    /// For a server that was in when picored stopped. It stays until the new process has seen the site.
    pub fn resumed(until: Instant) -> Self {
        Self { is_in: true, stays_until: Some(until), ..Self::default() }
    }

    pub fn is_in(&self) -> bool {
        self.is_in
    }

    fn handle_need(&mut self, now: Instant, is_needed: bool, is_load: bool, calm_time: Duration) {
        if is_needed {
            if !self.is_in {
                self.has_relapsed = self.on_trial_until > Some(now);
            }
            self.is_in = true;
            self.carries_load = is_load;
        } else if core::mem::take(&mut self.carries_load) {
            self.stays_until =
                Some(now + calm_time * if self.has_relapsed { STAY_AFTER_RELAPSE } else { STAY });
        }
        self.stays_until.take_if(|until| *until <= now);
    }

    fn leave_if_due(&mut self, now: Instant, calm_time: Duration) {
        if self.is_in && self.stays_until.is_none() {
            *self = Self { on_trial_until: Some(now + calm_time), ..Self::default() };
        }
    }

    /// The server is well, or no longer answers.
    fn end(&mut self) {
        *self = Self { on_trial_until: self.on_trial_until, ..Self::default() };
    }
}

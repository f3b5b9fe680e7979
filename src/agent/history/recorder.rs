//! Turns each pass's view of the instances into spans. A failure is dated back to when it probably began.

use super::open::{Open, find};
use crate::agent::decisions::rule_state::WITNESS_EVERY;
use crate::agent::{Agent, OwnApp};
use crate::check::AppState;
use crate::delivery::{AppDecision, Place, Verified};
use crate::history::BACKDATE_MAX;
use crate::history::span::{Account, Standing, State};
use crate::membership::State as Member;
use crate::time::Instant;
use crate::view::{Fault, Instance};

impl Agent {
    /// Runs in every pass.
    pub(crate) fn record_history(&mut self, now: Instant) {
        if self.history.file.is_empty() || !self.rules.has_settled {
            return;
        }
        let (time, has_majority) = (self.history.time(now), self.standing(false) == Standing::Majority);
        if core::mem::replace(&mut self.history.had_majority, has_majority) && !has_majority {
            // A server that is cut off notices that after some probes.
            self.history.alone_since = Some(self.history.time(now - 3 * self.membership.probe_interval()));
        } else if has_majority || self.rules.quorum.lost_since().is_some_and(|at| at + WITNESS_EVERY <= now) {
            self.history.alone_since = None;
        }
        for index in 0..self.apps.len() {
            let (own, app) = (&self.apps[index], &self.decisions[index]);
            let mut rows = self.observe_rows(now, own, app);
            let has_ended = |old: &&Open| find(&rows, &old.node).is_none_or(|new| !new.is_like(old));
            let ended = own.history.iter().filter(has_ended);
            let mut lines: String = ended.map(|old| old.line(&app.name, time)).collect();
            for new in &mut rows {
                let Some(old) = find(&own.history, &new.node) else { continue };
                if old.is_like(new) {
                    new.since = old.since;
                } else if let Some(since) = self.onset(now, own, old, new) {
                    // Its address may have been removed by now.
                    let account = Account { published: old.account.published, ..new.account };
                    let since = since.max(time.saturating_sub(BACKDATE_MAX));
                    lines += &Open { since, account, ..new.clone() }.line(&app.name, time);
                }
            }
            if !lines.is_empty() || rows.len() != own.history.len() {
                self.history.add_to_journal(&lines);
                self.hurry_history(now);
            }
            self.apps[index].history = rows;
        }
    }

    /// Ends all spans, because this process has not seen the time since `at`.
    pub(crate) fn interrupt_history(&mut self, at: Instant) {
        self.history.journal = self.pending_history(at).spans;
        self.apps.iter_mut().for_each(|own| own.history.clear());
    }

    fn standing(&self, is_own: bool) -> Standing {
        let (rules, answered) = (&self.rules, self.rules.witnesses().answered);
        match rules.quorum.lost_since() {
            None if rules.may_act.is_ok() && rules.votes.has_unsuspected_majority() => Standing::Majority,
            Some(_) if is_own && answered >= Some(rules.config.witness_min as u64) => Standing::Witnessed,
            _ => Standing::Alone,
        }
    }

    /// The rows of the site and its instances, as if they began now.
    fn observe_rows(&self, now: Instant, own: &OwnApp, app: &AppDecision) -> Vec<Open> {
        // With `where: self`, no record has the whole set.
        let jobs = self.delivery.jobs_of(&app.name).filter(|(config, _)| config.place != Place::SelfOnly);
        let job = jobs.min_by_key(|(config, _)| !config.place.is_one());
        let set = job.and_then(|(_, job)| job.record().published.as_deref());
        let has_address = |it: &&Instance| set.unwrap_or_default().iter().any(|one| one.node == it.node);
        let count = app.instances.iter().filter(has_address).count() as u16;
        let (since, mut rows) = (self.history.time(now), Vec::with_capacity(app.instances.len() + 1));
        if set.is_some() {
            let state = if count > 0 { State::Up } else { State::Down };
            let account = Account { standing: self.standing(false), state, published: 1, ttl: 0 };
            rows.push(Open { node: self.history.site.clone(), since, doubt: None, account });
        }
        for instance in &app.instances {
            let (old, is_own) = (find(&own.history, &instance.node), instance.node == self.identity.node);
            let probe = app.verified.iter().find(|it| it.node == instance.node);
            let published = if has_address(&instance) { count } else { 0 };
            let before = old.map(|old| old.account);
            let state = match state_of(instance, probe, before, published > 0) {
                Some(State::Down) if is_own && own.app.is_held() && !instance.forced => State::Recovered,
                Some(state) => state,
                None => continue,
            };
            let mut account = Account { standing: self.standing(is_own), state, published, ttl: 0 };
            // A server that regains the majority has not checked its old accusations yet.
            if let Some(accused) = before.filter(|it| it.state == state && state == State::Failed) {
                account.standing = account.standing.min(accused.standing);
            }
            let doubt = self.doubt(instance, probe, old.and_then(|old| old.doubt));
            rows.push(Open { node: instance.node.clone(), since, doubt, account });
        }
        rows
    }

    fn doubt(&self, instance: &Instance, probe: Option<&Verified>, before: Option<u32>) -> Option<u32> {
        // A suspicion begins one interval after the first unanswered ping, which follows the failure by half of one.
        let silent = self.history.time(instance.since - self.membership.probe_interval() * 3 / 2);
        match probe.filter(|it| it.answered).and_then(|it| it.last) {
            Some((_, answered)) => Some(self.history.time(answered)),
            None => {
                matches!(instance.member, Member::Suspect | Member::Dead).then(|| before.unwrap_or(silent))
            }
        }
    }

    /// When the change from `old` to `new` has probably happened, if that was before now.
    fn onset(&self, now: Instant, own: &OwnApp, old: &Open, new: &Open) -> Option<u32> {
        let (before, after, is_own) = (old.account, new.account, new.node == self.identity.node);
        let at = match (before.state, after.state) {
            // The news has taken a moment. That must not overrule the server's own account.
            (state, State::Up) if state.fails() && !is_own => now - self.membership.probe_interval(),
            (state, _) if state.fails() => return None,
            (_, State::Failed | State::Off) => return new.doubt,
            (_, State::Unreachable) => now - own.policy.outside?.interval * 3 / 2,
            (_, State::Down) if is_own => own.app.failing_since()?,
            // A witness that answers the first probe confirms the time before that too.
            (old, new) if old == new && before.standing != after.standing => {
                return self.history.alone_since.filter(|_| before.standing != Standing::Witnessed);
            }
            _ => return None,
        };
        Some(self.history.time(at))
    }
}

/// `None` is time that was not seen. While the verdict on a member is open, it stays as it was `before`.
fn state_of(
    it: &Instance,
    probe: Option<&Verified>,
    before: Option<Account>,
    is_published: bool,
) -> Option<State> {
    Some(match (it.member, it.effective()) {
        (Member::Left, _) => State::Left,
        (Member::Dead, AppState::Maint) => State::Off,
        (_, AppState::Maint) => State::Maintenance,
        _ if it.is_silent() => State::Failed,
        _ if it.fault == Some(Fault::Unreachable) && it.is_up() => State::Unreachable,
        _ if probe.is_some_and(|probe| probe.answered) => State::Up,
        _ if probe.is_some_and(|probe| probe.last.is_none()) => before?.state,
        (Member::Dead, _) => State::Failed,
        // Only the node that runs the handler finds a suspect silent.
        (Member::Suspect, AppState::Up) if !is_published && before?.published > 0 => State::Failed,
        (Member::Suspect, _) => before?.state,
        (_, AppState::Down) => State::Down,
        (_, AppState::Up) => State::Up,
        (_, AppState::Unknown) => probe.and(Some(State::Down))?,
    })
}

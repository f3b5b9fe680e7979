//! The rows of `status` about each server: whether it is alive, how its apps are, whether it is published, and whether
//! it could take over as the runner of the shared jobs. This file also finds the failed retests, which are one reason
//! why it could not.

use super::problem::Problem;
use super::view::View;
use crate::control;
use crate::delivery::inputs::line;
use crate::delivery::inputs::server_status::{Placement, VerdictCause};
use crate::delivery::inputs::tag::{self, Availability, Tag};
use crate::delivery::inputs::world::why_failed;
use crate::delivery::{AppDecision, Config};
use crate::membership::{Member, PacketLoss};
use crate::safety::ranking::Verdict;
use crate::tags::{Name, to_text};

impl<'a> View<'a> {
    /// The row of one of the `members`.
    pub fn server(&self, members: &[&Member], member: &Member) -> control::Server {
        let is_published = |app: &&AppDecision| {
            let (Some(set), Some(instance)) = (&app.published, app.instance(&member.name)) else {
                return false;
            };
            app.has_jobs && instance.is_in(set)
        };
        let shared = || self.delivery.jobs().filter(|(config, _)| config.place.is_one());
        let obstacle = shared().find_map(|(config, job)| self.obstacle(members, member, config, &job.app));
        let is_in_reserve = obstacle.is_none()
            && shared().any(|(config, job)| is_in_reserve(members, member, config, &job.app));
        control::Server {
            node: member.name.to_string(),
            state: member.state.into(),
            apps: self.decisions.iter().filter_map(|app| self.app_text(member, app)).collect(),
            published: self.decisions.iter().filter(is_published).map(|app| app.name.to_string()).collect(),
            // `None` if there is no shared job to take over, or if the member does not say whether it could.
            takes_over: shared().next().filter(|_| !is_in_reserve).map(|_| obstacle.is_none()),
            is_in_reserve,
            // Whether all shared handlers have periodic dry runs.
            is_retested: shared().all(|(config, _)| config.retest.is_some()),
            obstacle,
            packet_loss: matches!(self.packet_loss(member), PacketLoss::Heavy { .. }),
        }
    }

    /// The state of one app on `member` in words, such as `web down: connection refused`.
    fn app_text(&self, member: &Member, app: &AppDecision) -> Option<String> {
        let status = app.status(app.instance(&member.name)?);
        // `Kept` is a failing server that stays in DNS because the site needs it. `Held` is a healthy one that has to
        // wait.
        let placement = match status.placement {
            Placement::Kept => " but kept",
            Placement::Held => " and held out",
            Placement::Published | Placement::Backup | Placement::Out => "",
        };

        let cause = match status.cause {
            VerdictCause::Forced => Some("forced".into()),
            _ if status.verdict == Verdict::Well => {
                return Some([&app.name, " ", status.verdict.words()].concat());
            }
            // The cause comes from the member's tags, which are current only while it is in contact.
            _ if status.is_heard() => self.cause(&member.name, &app.name),
            _ => None,
        };
        let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
        Some(format!("{} {}{placement}{cause}", app.name, status.verdict.words()))
    }

    /// Why `member` could not run this job.
    fn obstacle(&self, members: &[&Member], member: &Member, config: &Config, app: &str) -> Option<String> {
        let name = &config.name;
        if !member.state.is_running() {
            return Some(why_failed(&self.decisions, &member.name).into());
        }
        if member.tags().has(Name::Retest(name)) {
            return Some(format!("its dry run of {name} fails"));
        }
        // Each node announces in a tag whether it is able to run the job.
        match Tag::of(member, &tag::key(name, Some(app))).map(|tag| tag.state) {
            None => Some(format!("it has no handler {name} for {app}")),
            Some(Availability::Paused) => Some(format!("its last runs of {name} failed")),
            Some(Availability::Unable) if is_in_reserve(members, member, config, app) => None,
            Some(Availability::Unable) => Some(format!("it may not make changes, or {name} gave up there")),
            Some(Availability::Idle | Availability::Running) => None,
        }
    }

    /// The dry runs that fail on this node or on another running one.
    pub fn failed_retests(&'a self) -> Vec<Problem<'a>> {
        let mut failed = Vec::new();
        for (handler, words) in self.delivery.failed_retests() {
            failed.push(Problem::Retest { node: &self.identity.node, handler, words: words.into() });
        }
        let others = self.membership.members().filter(|it| it.name != self.identity.node);
        for member in others.filter(|it| it.state.is_running()) {
            for (handler, words) in member.tags().each(Name::Retest) {
                failed.push(Problem::Retest { node: &member.name, handler, words: to_text(words) });
            }
        }
        failed
    }
}

/// Whether `member` stands behind the first few in line for this job, and so makes no offer to run it.
fn is_in_reserve(members: &[&Member], member: &Member, config: &Config, app: &str) -> bool {
    let key = tag::key(&config.name, Some(app));
    Tag::of(member, &key).is_some_and(|tag| line::is_in_reserve(members, &key, &member.name, tag))
}

//! Which node runs a job.
//!
//! Each node says in its tag whether it is available for the job, and all nodes compute the runner from those tags. A
//! node that cannot make a useful run now, for example because its checks have no results yet, asks the others to take
//! over. The node that is next in line also watches that the runner really starts the runs that are due.

use super::{Job, first_run};
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::tag::Tag;
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::peers::overdue::Overdue;
use crate::delivery::runs::context::{HandlerContext, Pass};
use crate::delivery::runs::waiting::FirstRunWait;
use crate::safety::ranking::Instance;

impl Job {
    /// Updates what this node's tag says about its availability. Returns what the job's first run is waiting for, if anything.
    pub(super) fn update_availability(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        app: &AppDecision,
    ) -> Option<FirstRunWait> {
        let is_first = self.record().published.is_none() && !self.manual.is_requested();
        let first_run =
            if is_first { first_run::wait(pass, handler.config, app, self.created) } else { None };
        let first_run = first_run.or_else(|| self.wait_for_same_file(handler.config, app));

        // Another node may know more about the earlier runs, and so be able to decide.
        let is_undecided =
            app.decision_for(&handler.config.name).desired.is_none() && self.record().newest_run().is_some();
        let wants_takeover =
            handler.wants_takeover || is_undecided || first_run.is_some() || app.awaits_checks;
        let is_running = self.current.is_some() && !handler.run_is_stuck;
        self.state.update_availability(pass, is_running, wants_takeover);
        first_run
    }

    /// The wait for a member whose configuration lacks the app. The rollout rule can only keep that member in DNS if
    /// the record says whether it is published.
    fn wait_for_same_file(&self, config: &Config, app: &AppDecision) -> Option<FirstRunWait> {
        let knows_published = self.is_record_trusted && self.record().published.is_some();
        if knows_published || self.manual.is_requested() || !config.place.is_one() {
            return None;
        }
        app.other_file.clone().map(|node| FirstRunWait::OtherFile { node })
    }

    /// Finds the runner. One that is silent is replaced without waiting for gossip to declare it failed.
    pub(super) fn find_runner<'w>(
        &self,
        config: &Config,
        world: &'w World<'w>,
        app: &AppDecision,
    ) -> Option<&'w str> {
        self.state.runner_without(config, world, self.tag(), &|member| {
            app.instance(&member.name).is_some_and(Instance::is_silent)
        })
    }

    /// The Overdue rule: if this node is next in line, it watches that `runner` starts the run that is due. `previous` is
    /// the watch of the last pass.
    pub(super) fn watch_runner(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        runner: &str,
        previous: Option<Overdue>,
    ) {
        if handler.other_run.is_none() && self.is_next(handler.config, pass.world, runner) {
            let mut overdue = previous.unwrap_or(Overdue::new(pass.now, handler.config));
            overdue.update(pass, runner);
            self.overdue = Some(overdue);
        }
    }

    /// Whether this node would be the runner without `runner`.
    fn is_next(&self, config: &Config, world: &World<'_>, runner: &str) -> bool {
        self.state.runner_without(config, world, self.tag(), &|member| *member.name == *runner)
            == Some(world.node)
    }

    /// Whether the job's next run would be on this node.
    pub fn runs_here(&self) -> bool {
        self.is_runner || self.manual.is_pending()
    }

    /// Whether this node would make the run that removes another node, if all suspects failed.
    pub fn would_remove(&self, config: &Config, world: &World<'_>) -> bool {
        self.state.would_run(config, world, self.tag())
    }

    pub(in crate::delivery) fn tag(&self) -> Tag {
        self.replica.tag(self.state.availability)
    }
}

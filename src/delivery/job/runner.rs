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

        // The safety rules have no desired set here, although the job has run before. Another node may know more about
        // those runs, and so be able to decide.
        let is_undecided =
            app.decision_for(&handler.config.name).desired.is_none() && self.record().newest_run().is_some();
        // This node also asks for a takeover if its first run has to wait, or if its own checks of the app have no
        // result yet.
        let wants_takeover =
            handler.wants_takeover || is_undecided || first_run.is_some() || app.awaits_checks;
        // A run is stuck if its process has survived KILL. The other nodes should not wait for it.
        let is_running = self.current.is_some() && !handler.run_is_stuck;
        self.state.update_availability(pass, is_running, wants_takeover, self.tag().number);
        first_run
    }

    /// The wait for a running member whose configuration file should have the app, but lacks it. While a new file is
    /// being rolled out, the safety rules keep such a member in DNS if it is published. They can only do that if this
    /// node knows the published set, so without that knowledge the run waits.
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

    /// If this node is next in line, it watches that `runner` starts the run that is due. If that takes too long, it
    /// asks the runner for its tags, which may be out of date here (`peers/overdue.rs`). `previous` is the watch of the
    /// last pass.
    pub(super) fn watch_runner(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        runner: &str,
        previous: Option<Overdue>,
    ) {
        // The runner is not late while some run of the handler is still under way.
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

    /// Whether the job's next run would be on this node, because it is the runner or the operator has run `picored
    /// sync` here.
    pub fn runs_here(&self) -> bool {
        self.is_runner || self.manual.is_pending()
    }

    /// Whether this node would make the run that removes another node, if all suspects failed.
    pub fn would_remove(&self, config: &Config, world: &World<'_>) -> bool {
        self.state.would_run(config, world, self.tag())
    }

    /// This node's tag for the job.
    pub(in crate::delivery) fn tag(&self) -> Tag {
        self.replica.tag(self.state.availability)
    }
}

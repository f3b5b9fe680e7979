//! The Patience rule: no run of a handler starts while another node's tag announces one.
//!
//! Two runs at once could undo each other's changes. So this file lists the runs that the peers' tags show as `Running`,
//! each with the time at which this node stops waiting for it. A run for any of the handler's apps delays all of its jobs.

use std::rc::Rc;

use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::tag::{self, Availability, Tag};
use crate::delivery::runs::context::Pass;
use crate::delivery::runs::waiting::Waiting;
use crate::limits::PEER_RUNS_MAX;
use crate::tags::Name;
use crate::time::Instant;

/// Other nodes' runs of one handler.
///
/// A run ends when its tag says so, or after [`Config::patience`]. It does not end when the node fails or the tag
/// disappears, because a handler can outlive its daemon.
#[derive(Default)]
pub struct PeerRuns(Vec<PeerRun>);

struct PeerRun {
    node: Rc<str>,
    /// Which of the node's tags shows the run: `HANDLER.APP`, or `HANDLER` for an `event` handler.
    key: Box<str>,
    /// The run's number in that tag. Each new run has a greater one.
    number: u32,
    /// When this node stops waiting for the run.
    until: Instant,
}

impl PeerRuns {
    /// Drops the runs that have ended, and adds those that the peers' tags newly announce.
    pub fn read_tags(&mut self, pass: &mut Pass<'_>, config: &Config) {
        self.0.retain(|run| {
            let expired = pass.has_reached(run.until);
            match pass.world.member(&run.node).and_then(|member| Tag::of(member, &run.key)) {
                // The tag still shows a run. If it is the same one, keep the entry even after it has expired. Without the
                // entry, the loop below would take the tag for a new run, and the wait would begin again.
                Some(tag) if tag.state == Availability::Running => tag.number == run.number,
                // The node says that this run, or a later one, has ended.
                Some(tag) if tag.number >= run.number => false,
                // The tag is gone or is older than the run, so only the time limit ends the wait.
                _ => !expired,
            }
        });
        // Add the new runs. `patience` is the handler's timeout plus the time to kill its process.
        let until = pass.now + config.patience();
        let is_ours = |key: &str| *tag::split_key(key).0 == *config.name;
        for member in pass.world.others() {
            // `starting` matches by prefix, so it also finds the tags of `dns2` for the handler `dns`. `is_ours` drops
            // those.
            let tags = member.tags().starting(Name::Handler(&config.name));
            for (key, value) in tags.filter(|(key, _)| is_ours(key)) {
                if let Some(Tag { state: Availability::Running, number, .. }) = Tag::parse(value)
                    && self.find(&member.name, key).is_none()
                    && self.0.len() < PEER_RUNS_MAX
                {
                    self.0.push(PeerRun { node: member.name.clone(), key: key.into(), number, until });
                    pass.wake_at(Some(until));
                }
            }
        }
        self.0.shrink_to_fit();
    }

    /// One wait for each run, in the form that `Waiting::longest` takes. Waits that have expired are included.
    pub fn waits(&self) -> Vec<Option<Waiting>> {
        self.0.iter().map(|run| Some(Waiting::PeerRun { node: run.node.clone(), until: run.until })).collect()
    }

    /// Whether this node still waits for a run of `node` under the tag `key`.
    pub fn is_running(&self, now: Instant, node: &str, key: &str) -> bool {
        self.find(node, key).is_some_and(|run| now < run.until)
    }

    fn find(&self, node: &str, key: &str) -> Option<&PeerRun> {
        self.0.iter().find(|run| *run.node == *node && *run.key == *key)
    }
}

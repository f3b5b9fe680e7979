//! The Patience rule: no run of a handler starts while another node's tag announces one.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::config::Config;
use super::context::Turn;
use super::tag::{self, Availability, Tag};
use super::waiting::Waiting;
use crate::limits::PEER_RUNS_MAX;
use crate::time::Instant;
use crate::wire::serf;

/// Other nodes' runs of one handler, by node and tag name.
///
/// A run ends when its tag says so, or after [`Config::patience`]. It does not end when the node fails or the tag
/// disappears, because a handler can outlive its daemon.
#[derive(Default)]
pub struct PeerRuns(BTreeMap<(Rc<str>, Box<str>), PeerRun>);

struct PeerRun {
    number: u32,
    until: Instant,
}

impl PeerRuns {
    pub fn read_tags(&mut self, turn: &mut Turn<'_>, config: &Config) {
        self.0.retain(|(node, key), run| {
            let expired = turn.has_reached(run.until);
            match turn.world.member(node).and_then(|member| Tag::of(member, key)) {
                // An expired run stays while its tag does, or it would be taken for a new one.
                Some(tag) if tag.state == Availability::Running => tag.number == run.number,
                Some(tag) if tag.number >= run.number => false,
                _ => !expired,
            }
        });
        let (prefix, until) = (tag::key(&config.name, None), turn.now + config.patience());
        let is_ours =
            |key: &str| key.strip_prefix(&prefix).is_some_and(|app| app.is_empty() || app.starts_with('.'));
        for member in turn.world.others() {
            for (key, value) in serf::tags(&member.meta).filter(|(key, _)| is_ours(key)) {
                if let Some(Tag { state: Availability::Running, number, .. }) = Tag::parse(value)
                    && self.0.len() < PEER_RUNS_MAX
                {
                    let run =
                        self.0.entry((member.name.clone(), key.into())).or_insert(PeerRun { number, until });
                    turn.wake_at(Some(run.until));
                }
            }
        }
    }

    pub fn waits(&self) -> impl Iterator<Item = Option<Waiting>> {
        self.0.iter().map(|((node, _), run)| Some(Waiting::PeerRun { node: node.clone(), until: run.until }))
    }

    pub fn is_running(&self, now: Instant, node: &Rc<str>, key: &str) -> bool {
        self.0.get(&(node.clone(), key.into())).is_some_and(|run| now < run.until)
    }
}

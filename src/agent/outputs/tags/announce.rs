//! Gives this node's tags to gossip. A pass does that twice: before it decides, and after it has started handlers.

use super::{Encoded, TagSource};
use crate::agent::Agent;
use crate::agent::logging::throttle::Kind;
use crate::delivery::MemberEvent;
use crate::time::Instant;

impl Agent {
    /// Builds the tags, and announces them if they have changed.
    pub(crate) fn update_tags(&mut self, now: Instant) {
        // `meta` has the tags that gossip carries. `long` has all tags if they do not fit there, and members fetch it
        // over TCP.
        let Encoded { meta, long, problem } = self.encoded_tags();
        self.note_tags_problem(now, problem);
        let has_changed = meta != self.announced_meta;
        if has_changed && self.holds_back(now, &meta) {
            return;
        }
        self.minor_tags_due = None;
        if !has_changed {
            return;
        }
        self.state_file.note_change();
        self.membership.set_meta(now, &meta, &long);
        self.announced_meta = meta;

        // Treat the change like that of any other member's tags.
        let node = self.identity.node.clone();
        self.delivery.handle_member(now, MemberEvent::Update, &node, self.membership.member(&node));
        self.compare_app_tags(now, &node);
    }

    /// Collects all of this node's tags, and fits them into the room that gossip has.
    fn encoded_tags(&self) -> Encoded {
        // The retired servers that are still members. This node announces them as in maintenance.
        let mut retired: Vec<&str> = self.rules.config.retired.iter().map(|name| &**name).collect();
        retired.retain(|name| self.membership.member(name).is_some());
        let source = TagSource {
            identity: &self.identity,
            apps: &self.apps,
            delivery: &self.delivery,
            overrides: &self.operator.overrides,
            retired: &retired,
            is_leaving: self.shutdown.is_leaving(),
        };
        let mut tags = source.collect();
        tags.add_hints(self.status_hints());

        tags.encode(self.membership.members().len() - 1)
    }

    /// Stores the message that some tags do not fit, so that `status` shows it. Logs it if it is new.
    fn note_tags_problem(&mut self, now: Instant, problem: Option<String>) {
        if problem == self.operator.tags_problem {
            return;
        }
        if let Some(text) = &problem {
            let occurrences = 1;
            let event = self.log_throttle.hit(now, Kind::TagsTooLong, occurrences, || text.clone());
            self.log_throttled(event);
        }
        self.operator.tags_problem = problem;
    }
}

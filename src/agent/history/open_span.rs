//! All that the daemon keeps of a row of the history.

use std::rc::Rc;

use crate::history::row::Row;
use crate::history::span::{Observation, Span};
use crate::text::printable;

/// The span of one row that has not ended yet. Times are by the process's clock.
#[derive(Clone)]
pub(super) struct OpenSpan {
    /// The server's name. Empty in the site's own row.
    pub node: Rc<str>,
    /// The start of the part that is not in the journal or in the file yet.
    pub since: u32,
    /// When a suspected or failed server has probably given its last answer.
    pub silent_since: Option<u32>,
    pub observation: Observation,
}

impl OpenSpan {
    /// The span up to `to`, as a row's line. It lasts at least a second if the TTL counts from it.
    pub(super) fn line(&self, app: &str, to: u32) -> String {
        let observation = self.observation.rounded();
        let from = if observation.needs_ttl() { self.since.min(to.saturating_sub(1)) } else { self.since };

        let spans = vec![Span { from, to, observation }];
        Row { app: app.into(), node: printable(&self.node).into(), spans, ..Row::default() }.to_string()
    }

    pub(super) fn continues(&self, earlier: &Self) -> bool {
        self.observation.rounded() == earlier.observation.rounded()
    }
}

/// Finds the span of `node` in `spans`, which are sorted by node.
pub(super) fn find<'a>(spans: &'a [OpenSpan], node: &str) -> Option<&'a OpenSpan> {
    spans.get(spans.binary_search_by(|span| (*span.node).cmp(node)).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::span::{Authority, State};

    #[test]
    fn a_server_that_fails_and_is_removed_within_a_second_has_a_published_span() {
        let secs = |state| {
            let observation =
                Observation { published: Some(3), ..Observation::new(Authority::Majority, state) };
            let span = OpenSpan { node: "n1".into(), since: 100, silent_since: None, observation };
            Row::parse(&span.line("web", 100)).expect("a row").spans[0].secs()
        };
        assert_eq!([secs(State::Down), secs(State::Up)], [1, 0]);
    }
}

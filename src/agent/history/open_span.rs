//! The last entry of one row of the history of uptime, which is all that the daemon keeps of that row.

use std::rc::Rc;

use crate::history::row::Row;
use crate::history::span::{Observation, Span};
use crate::text::printable;

/// The span of one row that has not ended yet. Times are Unix seconds by the process's clock.
#[derive(Clone)]
pub(super) struct OpenSpan {
    /// The server's name. Empty in the site's own row.
    pub node: Rc<str>,
    /// Where the next line for this span begins. The time before that is in the file already, or is waiting to be
    /// written.
    pub since: u32,
    /// When a suspected or failed server has probably given its last answer.
    pub last_answer_at: Option<u32>,
    pub observation: Observation,
}

impl OpenSpan {
    /// The span up to `to`, as a line of the history file.
    pub(super) fn line(&self, app: &str, to: u32) -> String {
        let observation = self.observation.rounded();
        // `needs_ttl` is true if the server is published but not healthy. Its address may be removed next, and the lost
        // visitors are then computed from this span and the DNS TTL. So make such a span at least a second long.
        let from = if observation.needs_ttl() { self.since.min(to.saturating_sub(1)) } else { self.since };

        let spans = vec![Span { from, to, observation }];
        Row { app: app.into(), node: printable(&self.node).into(), spans, ..Row::default() }.to_string()
    }

    /// Whether this span goes on from the `earlier` one, because the file would store the same observation for both.
    /// For a healthy server, the file has the number of published servers rounded. So a small change of that number
    /// begins no new span.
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
            let span = OpenSpan { node: "n1".into(), since: 100, last_answer_at: None, observation };
            Row::parse(&span.line("web", 100)).expect("a row").spans[0].secs()
        };
        assert_eq!([secs(State::Down), secs(State::Up)], [1, 0]);
    }
}

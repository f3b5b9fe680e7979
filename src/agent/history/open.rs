//! All that the daemon keeps of a row of the history.

use std::rc::Rc;

use crate::history::row::Row;
use crate::history::span::{Account, Span};
use crate::text::printable;

/// The span of one row that has not ended yet. Times are those of [`super::Keeper::time`].
#[derive(Clone)]
pub struct Open {
    /// Empty for the site.
    pub(super) node: Rc<str>,
    pub(super) since: u32,
    /// When its server stopped answering, while it is open whether it has failed.
    pub(super) doubt: Option<u32>,
    pub(super) account: Account,
}

impl Open {
    /// The span up to `to`, as a row's line. A published one lasts at least a second, because the TTL counts from it.
    pub(super) fn line(&self, app: &str, to: u32) -> String {
        let account = self.account.essential();
        let from = if account.published > 0 { self.since.min(to.saturating_sub(1)) } else { self.since };
        let spans = vec![Span { from, to, account }];
        Row { app: app.into(), node: printable(&self.node).into(), spans, ..Row::default() }.to_string()
    }

    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.account.essential() == other.account.essential()
    }
}

/// `rows` are sorted by node.
pub(super) fn find<'a>(rows: &'a [Open], node: &str) -> Option<&'a Open> {
    rows.get(rows.binary_search_by(|row| (*row.node).cmp(node)).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::span::{Standing, State};

    #[test]
    fn a_server_that_fails_and_is_removed_within_a_second_has_a_published_span() {
        let secs = |state| {
            let account = Account { standing: Standing::Majority, state, published: 3, ttl: 0 };
            let line = Open { node: "n1".into(), since: 100, doubt: None, account }.line("web", 100);
            Row::parse(&line).expect("a row").spans[0].secs()
        };
        assert_eq!([secs(State::Down), secs(State::Up)], [1, 0]);
    }
}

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
    /// The span up to `to`, as a row's line.
    pub(super) fn line(&self, app: &str, to: u32) -> String {
        let spans = vec![Span { from: self.since, to, account: self.account.essential() }];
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

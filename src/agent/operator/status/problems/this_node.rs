//! The problems of this node for `status`, most of which the other nodes cannot see: its files, its addresses and the
//! overrides that were set here.

use crate::agent::logging::throttle::Kind;
use crate::agent::operator::status::problem::Problem;
use crate::agent::operator::status::view::View;
use crate::check::AppState;
use crate::control;

impl<'a> View<'a> {
    /// Adds this node's problems. `Problem::Logged` carries a finished sentence.
    pub(super) fn of_node(&'a self, overrides: &'a [control::Override], problems: &mut Vec<Problem<'a>>) {
        problems.extend(self.rules.witnesses().problem().map(|text| Problem::Logged(text.to_string())));
        // A server that publishes another server's address.
        problems.extend(self.published_by_others());
        problems.extend(self.identity.addresses.lost().map(Problem::LostAddress));
        let of_children = self.address_search.problem.iter().chain(self.web_files.problems());
        problems.extend(of_children.map(|text| Problem::Logged(text.to_string())));
        problems.extend(self.state_file.problem().map(Problem::Logged));
        problems.extend(self.key_source.problem(self.membership.keys()).map(Problem::Logged));
        if let Some(control::Quorum { has: false, alive, electorate }) = self.rules.quorum() {
            problems.push(Problem::NoQuorum { alive, electorate, awaited: self.rules.awaited() });
        }
        // `apps.rs` reports the apps that are forced down.
        problems
            .extend(overrides.iter().filter(|entry| entry.state != AppState::Down).map(Problem::Override));
        // Tags that are too long for gossip, and the history or the log that cannot be written.
        problems.extend(self.operator.tags_problem.clone().map(Problem::Logged));
        problems.extend(self.history.problem.clone().map(Problem::Logged));
        problems.extend(self.state_file.log_problem().map(Problem::Logged));
        // A recent warning that two servers have the same name, or nearly the same.
        problems.extend(
            self.log_throttle.recent(self.now, Kind::Conflict).map(|text| Problem::Logged(text.into())),
        );
    }
}

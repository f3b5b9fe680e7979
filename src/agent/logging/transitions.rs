//! Decides which changes of the `a.APP` tags are logged, and how.
//!
//! - A change between `up`, `down` and `maint` is a transition.
//! - `unknown` never replaces a result, so a restart (`up`, `unknown`, `up`) is no transition.
//! - An instance's first result is a transition only if this node saw it as `unknown` and has settled.
//!
//! A *transition* is a change that is logged as news. A node has *settled* once its wait after the start is over.

use std::rc::Rc;

use crate::check::AppState;

/// How a tag compares with the last known state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TagChange {
    /// The state is the same, or the tag has no result.
    Nothing,
    /// The instance's first result as far as this node knows. It is logged, but not as a change.
    Learned,
    /// The state has changed.
    Transition,
    /// The first result of a new instance is `up`. Handlers get this event too, although it ends no outage.
    FirstUp,
}

/// The last known state of one instance.
struct KnownState {
    node: Rc<str>,
    app: Rc<str>,
    state: AppState,
    /// Set if the state comes from the state file. A saved `unknown` may stem from a restart of that node, and the
    /// instance may have been up before. So its next `up` is no [`TagChange::FirstUp`].
    is_restored: bool,
}

/// The last known state of every instance, sorted by node and app.
#[derive(Default)]
pub struct Transitions(Vec<KnownState>);

impl Transitions {
    /// Records the state of `app` on `node`, and returns how it compares with the last one. `settled` says whether this
    /// node has settled.
    pub fn learn(&mut self, node: &Rc<str>, app: &str, state: AppState, settled: bool) -> TagChange {
        let place = self.0.binary_search_by(|known| (&*known.node, &*known.app).cmp(&(&**node, app)));
        let known = match place {
            Ok(_) if state == AppState::Unknown => return TagChange::Nothing,
            Ok(index) => &mut self.0[index],
            Err(index) => {
                // Share the name, because most nodes have the same few apps.
                let same = self.0.iter().find(|known| *known.app == *app).map(|known| known.app.clone());
                let app = same.unwrap_or_else(|| app.into());
                // The list lasts and seldom grows, so it gets no spare room.
                self.0.reserve_exact(1);
                self.0.insert(index, KnownState { node: node.clone(), app, state, is_restored: false });
                return if state == AppState::Unknown { TagChange::Nothing } else { TagChange::Learned };
            }
        };
        match core::mem::replace(&mut known.state, state) {
            previous if previous == state => TagChange::Nothing,
            AppState::Unknown if !settled => TagChange::Learned,
            AppState::Unknown if state == AppState::Up && !known.is_restored => TagChange::FirstUp,
            _ => TagChange::Transition,
        }
    }

    /// Marks all states that are known so far as coming from the state file.
    pub fn mark_restored(&mut self) {
        for known in &mut self.0 {
            known.is_restored = true;
        }
    }

    /// Returns the last known results of `node`'s apps.
    pub fn check_results(&self, node: &str) -> impl Iterator<Item = (&str, &'static str)> {
        let results =
            self.0.iter().filter(move |known| *known.node == *node && known.state != AppState::Unknown);
        results.map(|known| (&*known.app, known.state.as_str()))
    }

    /// Keeps only those apps of `node` for which `has` is true, so that changing names cannot fill the memory.
    pub fn keep(&mut self, node: &str, has: impl Fn(&str) -> bool) {
        let from = self.0.partition_point(|known| *known.node < *node);
        let count = self.0.iter().skip(from).take_while(|known| *known.node == *node).count();
        for at in (from..from + count).rev() {
            if !has(&self.0[at].app) {
                self.0.remove(at);
            }
        }
    }

    /// Forgets all apps of `node`.
    pub fn forget(&mut self, node: &str) {
        self.0.retain(|known| *known.node != *node);
    }
}

#[cfg(test)]
mod tests {
    use super::AppState::{Down, Maint, Unknown, Up};
    use super::*;

    fn changes(settled: bool, states: &[AppState]) -> Vec<TagChange> {
        let mut transitions = Transitions::default();
        states.iter().map(|&state| transitions.learn(&"fra1".into(), "web", state, settled)).collect()
    }

    #[test]
    fn the_first_result_of_a_new_instance_is_only_logged() {
        assert_eq!(
            changes(true, &[Up, Up, Down]),
            [TagChange::Learned, TagChange::Nothing, TagChange::Transition]
        );
        assert_eq!(changes(false, &[Down]), [TagChange::Learned]);
    }

    #[test]
    fn a_restart_in_between_is_no_transition() {
        assert_eq!(changes(true, &[Up, Unknown, Up])[1..], [TagChange::Nothing, TagChange::Nothing]);
        assert_eq!(changes(true, &[Up, Unknown, Down])[1..], [TagChange::Nothing, TagChange::Transition]);
    }

    #[test]
    fn a_result_after_unknown_is_an_event_once_settled() {
        assert_eq!(changes(true, &[Unknown, Up]), [TagChange::Nothing, TagChange::FirstUp]);
        assert_eq!(changes(true, &[Unknown, Down]), [TagChange::Nothing, TagChange::Transition]);
        assert_eq!(
            changes(false, &[Unknown, Up, Maint]),
            [TagChange::Nothing, TagChange::Learned, TagChange::Transition]
        );
    }

    #[test]
    fn instances_are_kept_apart_and_forgotten_with_their_node() {
        let mut transitions = Transitions::default();
        transitions.learn(&"a".into(), "web", Up, true);
        transitions.learn(&"b".into(), "web", Up, true);
        assert_eq!(transitions.learn(&"a".into(), "db", Down, true), TagChange::Learned);
        transitions.forget("a");
        assert_eq!(transitions.learn(&"a".into(), "web", Down, true), TagChange::Learned);
        assert_eq!(transitions.learn(&"b".into(), "web", Down, true), TagChange::Transition);
    }

    #[test]
    fn a_node_that_shows_ever_new_apps_does_not_fill_the_memory() {
        let mut transitions = Transitions::default();
        transitions.learn(&"b".into(), "web", Up, true);
        for n in 0..1_000 {
            let app = format!("app{n}");
            transitions.learn(&"a".into(), &app, Up, true);
            transitions.keep("a", |known| known == app);
        }
        assert_eq!(transitions.0.len(), 2);
    }
}

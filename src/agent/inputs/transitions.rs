//! Decides which changes of the `a.APP` tags are logged, and how.
//!
//! - A change between `up`, `down` and `maint` is a transition.
//! - `unknown` never replaces a result, so a restart (`up`, `unknown`, `up`) is none.
//! - An instance's first result is one only if this node saw it as `unknown` and has settled.

use std::rc::Rc;

use crate::check::AppState;

/// How a tag compares with the last known state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Nothing,
    /// A first result.
    Learned,
    Transition,
    /// An event for handlers too, although it ends no outage.
    FirstUp,
}

struct Known {
    node: Rc<str>,
    app: Rc<str>,
    state: AppState,
    /// It is from the state file, so its `unknown` may be a restart whose `up` only the previous process saw.
    is_restored: bool,
}

/// The last known state of every instance, sorted by node and app.
#[derive(Default)]
pub struct Transitions(Vec<Known>);

impl Transitions {
    /// Records the state of `app` on `node`. `settled` is true once this node has passed the settle rule.
    pub fn learn(&mut self, node: &Rc<str>, app: &str, state: AppState, settled: bool) -> Change {
        let place = self.0.binary_search_by(|known| (&*known.node, &*known.app).cmp(&(&**node, app)));
        let known = match place {
            Ok(_) if state == AppState::Unknown => return Change::Nothing,
            Ok(index) => &mut self.0[index],
            Err(index) => {
                // Share the name, because most nodes have the same few apps.
                let same = self.0.iter().find(|known| *known.app == *app).map(|known| known.app.clone());
                let app = same.unwrap_or_else(|| app.into());
                self.0.insert(index, Known { node: node.clone(), app, state, is_restored: false });
                return if state == AppState::Unknown { Change::Nothing } else { Change::Learned };
            }
        };
        match core::mem::replace(&mut known.state, state) {
            previous if previous == state => Change::Nothing,
            AppState::Unknown if !settled => Change::Learned,
            AppState::Unknown if state == AppState::Up && !known.is_restored => Change::FirstUp,
            _ => Change::Transition,
        }
    }

    /// All that is known so far is from the state file.
    pub fn mark_restored(&mut self) {
        self.0.iter_mut().for_each(|known| known.is_restored = true);
    }

    /// Returns the last known results of `node`'s apps.
    pub fn check_results(&self, node: &str) -> impl Iterator<Item = (&str, &'static str)> {
        let its = self.0.iter().filter(move |known| *known.node == *node && known.state != AppState::Unknown);
        its.map(|known| (&*known.app, known.state.as_str()))
    }

    /// Forgets the apps that `node` no longer has, so that changing names cannot fill the memory.
    pub fn keep(&mut self, node: &str, has: impl Fn(&str) -> bool) {
        let from = self.0.partition_point(|known| *known.node < *node);
        let count = self.0.iter().skip(from).take_while(|known| *known.node == *node).count();
        for at in (from..from + count).rev() {
            if !has(&self.0[at].app) {
                self.0.remove(at);
            }
        }
    }

    pub fn forget(&mut self, node: &str) {
        self.0.retain(|known| *known.node != *node);
    }
}

#[cfg(test)]
mod tests {
    use super::AppState::{Down, Maint, Unknown, Up};
    use super::*;

    fn changes(settled: bool, states: &[AppState]) -> Vec<Change> {
        let mut transitions = Transitions::default();
        states.iter().map(|&state| transitions.learn(&"fra1".into(), "web", state, settled)).collect()
    }

    #[test]
    fn the_first_result_of_a_new_instance_is_only_logged() {
        assert_eq!(changes(true, &[Up, Up, Down]), [Change::Learned, Change::Nothing, Change::Transition]);
        assert_eq!(changes(false, &[Down]), [Change::Learned]);
    }

    #[test]
    fn a_restart_in_between_is_no_transition() {
        assert_eq!(changes(true, &[Up, Unknown, Up])[1..], [Change::Nothing, Change::Nothing]);
        assert_eq!(changes(true, &[Up, Unknown, Down])[1..], [Change::Nothing, Change::Transition]);
    }

    #[test]
    fn a_result_after_unknown_is_an_event_once_settled() {
        assert_eq!(changes(true, &[Unknown, Up]), [Change::Nothing, Change::FirstUp]);
        assert_eq!(changes(true, &[Unknown, Down]), [Change::Nothing, Change::Transition]);
        assert_eq!(
            changes(false, &[Unknown, Up, Maint]),
            [Change::Nothing, Change::Learned, Change::Transition]
        );
    }

    #[test]
    fn instances_are_kept_apart_and_forgotten_with_their_node() {
        let mut transitions = Transitions::default();
        transitions.learn(&"a".into(), "web", Up, true);
        transitions.learn(&"b".into(), "web", Up, true);
        assert_eq!(transitions.learn(&"a".into(), "db", Down, true), Change::Learned);
        transitions.forget("a");
        assert_eq!(transitions.learn(&"a".into(), "web", Down, true), Change::Learned);
        assert_eq!(transitions.learn(&"b".into(), "web", Down, true), Change::Transition);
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

//! Finds the apps whose state has changed on a member, which may be this node, and logs each change. A member announces
//! the state of each app in a tag, such as `a.web=down`. `transitions.rs` remembers the last states.

use crate::agent::Agent;
use crate::agent::inputs::transitions::TagChange;
use crate::agent::logging::event_text;
use crate::check::AppState;
use crate::delivery::{EventKind, Occurrence};
use crate::membership::Member;
use crate::tags::Name;
use crate::time::Instant;
use crate::view;

impl Agent {
    /// Compares the app tags of `node` with the last known states, and reports the changes.
    pub(crate) fn compare_app_tags(&mut self, now: Instant, node: &str) {
        let Some(member) = self.membership.member(node) else { return };
        // A node has settled once its wait after the start is over. What it learns before that is not news.
        let settled = self.rules.has_settled;
        // Collect the changes first, because logging them needs the whole agent.
        let mut changes = Vec::new();
        for (app, value) in member.tags().each(Name::App) {
            let Some((state, forced)) = view::parse_state(value) else { continue };
            let change = self.transitions.learn(&member.name, app, state, settled);
            if change != TagChange::Nothing {
                changes.push((change, app_occurrence(member, app, state), forced));
            }
        }
        // Forget the apps that the member no longer has.
        self.transitions.keep(node, |app| member.tags().has(Name::App(app)));
        for (change, occurrence, forced) in changes {
            // A check's output does not explain a state that an operator set.
            let is_by_operator = forced || occurrence.state == AppState::Maint;
            let why = if is_by_operator { None } else { self.own_summary(now, &occurrence) };
            let event = event_text::of_app(now, &occurrence, forced, change, why.as_deref());
            self.emit_about(node, event);
            // A new instance has come up for the first time. That ends no outage, so the event handlers are told
            // separately.
            if change == TagChange::FirstUp {
                self.delivery.handle_news(occurrence);
            }
            self.note_news_of(node);
        }
    }

    /// Returns the summary of the checks if the instance is on this node.
    fn own_summary(&self, now: Instant, occurrence: &Occurrence) -> Option<String> {
        if *occurrence.node != *self.identity.node {
            return None;
        }
        let name = occurrence.app.as_deref()?;
        self.apps.iter().find(|own| own.name() == name).map(|own| own.summary(now))
    }
}

/// The event that `app` on `member` has reached `state`.
fn app_occurrence(member: &Member, app: &str, state: AppState) -> Occurrence {
    let kind = match state {
        AppState::Up => EventKind::AppUp,
        AppState::Down | AppState::Unknown => EventKind::AppDown,
        AppState::Maint => EventKind::AppMaint,
    };
    Occurrence::new(kind, member, Some(app))
}

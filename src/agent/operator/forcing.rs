//! The command `app NAME up|down|auto`, which overrules the checks of an app on this node, or lets them decide again.

use core::time::Duration;

use crate::agent::Agent;
use crate::agent::logging::event_text;
use crate::agent::operator::Result;
use crate::agent::operator::overrides::Override;
use crate::check::AppState;
use crate::control::ForceTo;
use crate::text::duration;
use crate::time::Instant;

impl Agent {
    /// Forces the state of the local instance of the app `name`, or lets its checks decide again. `time` says for how
    /// long, and `by` names the operator. Returns the reply.
    pub(super) fn force(
        &mut self,
        now: Instant,
        name: &str,
        to: ForceTo,
        time: Option<Duration>,
        by: &str,
    ) -> Result<String> {
        let time = if to == ForceTo::Auto { None } else { time };
        if to != ForceTo::Auto {
            self.check_own_instance(name)?;
            let state = if to == ForceTo::Up { AppState::Up } else { AppState::Down };
            let entry = self.new_override(now, state, time, by);
            // `None` also withdraws this node's claim to a turn, if it has one.
            self.set_overrides(&[Override { app: Some(name.into()), ..entry }], None)?;
            if to == ForceTo::Up {
                // If this node has found its gossip address lost, the operator thereby says that it works again.
                self.membership.reclaim_address();
            }
        } else {
            let was_forced = self.operator.overrides.unforce(name);
            // If nothing was forced, the name may be wrong.
            if !was_forced {
                self.check_own_instance(name)?;
            }
        }
        self.emit(event_text::forced(now, name, to.as_str(), time, by));
        self.apply_overrides(now);

        let mut message = match (to, time) {
            (ForceTo::Auto, _) => format!("{name} follows its checks again"),
            (_, Some(time)) => format!("{name} is forced {} for {}", to.as_str(), duration(time)),
            (_, None) => format!("{name} is forced {} until `picored app {name} auto`", to.as_str()),
        };
        // A maintenance takes precedence over a forced state.
        let in_effect = self.operator.overrides.of_own(name);
        if in_effect.is_some_and(|entry| entry.state == AppState::Maint) {
            message.push_str(" as soon as its maintenance is over (`picored maint off`)");
        }
        Ok(message)
    }
}

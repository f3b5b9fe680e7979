//! The command `forget`, which removes a member that is gone for good from this node's list, so that it loses its vote.

use crate::agent::Agent;
use crate::agent::operator::Result;
use crate::membership::NotForgotten;
use crate::text::{nearest, typed, visible};
use crate::time::Instant;

impl Agent {
    /// Removes `node` from the member list, and returns the reply.
    pub(super) fn forget_member(&mut self, now: Instant, node: &str) -> Result<String> {
        let name = typed(node);
        match self.membership.forget_member(now, node) {
            Ok(is_in_config) => {
                // Handle the membership's event now. That takes the member's vote away before the state file is
                // written.
                self.drain_membership(now);
                let advice = "Remove it from \"members\", \"nodes\" and \"join\", or the next start expects it again. ";
                let here = if is_in_config { advice } else { "" };
                Ok(format!(
                    "{name} is forgotten here. {here}Other nodes remember it: run the same command on each \
                     node that has handlers"
                ))
            }
            Err(NotForgotten::Unknown) => Err(self.no_such_member(node)),
            Err(NotForgotten::Oneself) => {
                Err(format!("{name} is this node itself; `picored leave` takes it out of the cluster"))
            }
            Err(NotForgotten::Running(state)) => Err(format!(
                "{name} is {}: run `picored leave` there first, or stop it and wait until it is listed as failed",
                state.as_str()
            )),
        }
    }

    /// Returns an error message that suggests existing members.
    pub(crate) fn no_such_member(&self, node: &str) -> String {
        const SHOWN_MAX: usize = 10;
        let names = || self.membership.members().map(|member| &*member.name);
        let name = typed(node);
        if let Some(near) = nearest(node, names()) {
            return format!("no member {name}; did you mean {}?", visible(near));
        }
        let mut known: Vec<_> = names().take(SHOWN_MAX).map(visible).collect();
        if names().nth(SHOWN_MAX).is_some() {
            known.push("…".into());
        }
        format!("no member {name}; members: {}", known.join(", "))
    }
}

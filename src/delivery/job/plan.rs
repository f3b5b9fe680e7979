//! Works out what a job's next run would publish, and which addresses it would add and remove.
//!
//! Normally that is the difference between the desired set and the job's record of what is published. A node without a
//! quorum has two smaller runs: `withdraw_self` removes its own addresses, and the Minority rule makes a step.

use super::{Job, Mandate, NextRun};
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::records::record::Change;
use crate::delivery::runs::context::Pass;
use crate::safety::addresses::{Addresses, contains};

impl Job {
    /// The next run, if it started now. `None` if the safety rules have not decided on a set.
    pub(super) fn plan(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        app: &AppDecision,
        runner: Option<&str>,
    ) -> Option<NextRun> {
        let world = pass.world;
        let decision = app.decision_for(&config.name);

        if self.current.is_none()
            && let Some(set) =
                self.minority.step(pass, app, decision.desired.as_ref(), &mut self.replica.record)
        {
            let change = self.record().change_to(&set);
            return Some(NextRun { desired: set, change, mandate: Mandate::Minority });
        }

        // A shared job only withdraws while there is no runner. A runner that can see this node would add its addresses
        // again.
        let is_alone = runner.is_none() || !config.place.is_one();
        let may_withdraw = config.mode == Mode::Sync && is_alone;
        // `withdrawal` is set if this node should withdraw. It is the set that remains without this node's addresses.
        if may_withdraw && let Some(remaining) = decision.withdrawal.clone() {
            let change = Change::between(self.record().addresses(), &remaining);
            return Some(NextRun { desired: remaining, change, mandate: Mandate::Withdrawal });
        }

        // With `where: self`, the handler publishes only this node's part of the set.
        let desired = config.own_part(world.node, decision.desired.as_ref()?);
        let mut change = self.record().change_to(&desired);
        self.adjust_for_picored1(world, config, app, &desired, &mut change);
        Some(NextRun { desired, change, mandate: Mandate::Quorum })
    }

    /// A `picored1` handler is called once for each address of `change`. This adds the calls that `picored sync` asks
    /// for, and drops those that would add a server that is *out of service*, because it has left or is in maintenance.
    /// It does nothing in mode `sync`.
    fn adjust_for_picored1(
        &mut self,
        world: &World<'_>,
        config: &Config,
        app: &AppDecision,
        desired: &Addresses,
        change: &mut Change,
    ) {
        let Some(calls) = &mut self.calls else { return };
        if self.manual.is_pending() {
            calls.repeat_all(world.node, config.place, app, desired);
        }
        calls.plan(change, desired, app.decision_for(&config.name));

        // The desired set can have such a server. The safety rule `min_up` keeps addresses in it so that DNS does not
        // run empty, even those that a failed run may have added or removed. Such an address gets no call to add it,
        // unless it is known to be published.
        let out_of_service = app.addresses(&|instance| !instance.is_in_service());
        let published = self.record().addresses();
        change.add.retain(|address| !out_of_service.contains(address) || contains(published, address.addr));
    }
}

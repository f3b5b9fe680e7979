//! The operator's commands that take a server out of DNS, as they pass the control socket.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::engine::world::World;
use crate::mins;

/// The index of a server, and an app.
type Instance = (usize, String);

#[derive(Default)]
pub struct Orders {
    /// Those that the operator has not taken back, each with the server on which it was given.
    open: BTreeSet<(Instance, usize)>,
    /// Those that some node may still follow.
    lasting: BTreeSet<Instance>,
    /// An old state file can bring any of these back.
    all: BTreeSet<Instance>,
}

impl Orders {
    pub fn may_withdraw(&self, server: usize, app: &str) -> bool {
        self.lasting.iter().any(|(index, name)| *index == server && name == app)
    }

    pub fn handle_old_state(&mut self) {
        self.lasting.clone_from(&self.all);
    }
}

impl World {
    pub fn note_order(&mut self, by: usize, request: &str) {
        if !request.contains("maint") && !request.contains("-turn") {
            return;
        }
        let request: Value = serde_json::from_str(request).expect("the tests write JSON");
        let server = request["node"].as_str().map_or(by, |name| self.index(name));
        let is_withdrawal = request["cmd"] == "take-turn" || request["to"] == "on";
        let is_end =
            request["cmd"] == "end-turn" || request["cmd"] == "cancel-turn" || request["to"] == "off";

        for app in self.settings.apps.clone() {
            if request["app"].as_str().is_some_and(|named| named != app) {
                continue;
            }
            if is_withdrawal {
                self.orders.open.insert(((server, app.clone()), by));
                self.note_withdrawal(server, &app);
            } else if is_end {
                self.orders.open.remove(&((server, app), by));
            }
        }
    }

    /// The app may be out of DNS on this server until it is back there in a calm cluster.
    pub fn note_withdrawal(&mut self, server: usize, app: &str) {
        self.orders.lasting.insert((server, app.into()));
        self.orders.all.insert((server, app.into()));
    }

    /// Forgets the orders whose end all nodes must have learned of.
    pub fn end_orders(&mut self) {
        let is_calm = self.now.since(self.disturbed_at) > mins(2) && self.watch.contacts.are_all_together();
        let Orders { open, lasting, .. } = &mut self.orders;
        lasting.retain(|instance| {
            let (server, app) = instance;
            !is_calm
                || open.iter().any(|(open, _)| open == instance)
                || !self.outside.records(app).contains(&self.nodes[*server].public_ip())
        });
    }
}

//! Operator commands, sent through a node's control socket.

use serde_json::{Value, json};

use crate::engine::world::World;

impl World {
    /// `picored sync` on this node.
    pub fn sync(&mut self, name: &str) {
        let index = self.index(name);
        self.nodes[index].synced_at = Some(self.now);
        self.command(index, &json!({"cmd": "sync"}));
    }

    /// `picored sync --force`, which overrides `max_remove`.
    pub fn force(&mut self, name: &str) {
        let index = self.index(name);
        self.nodes[index].synced_at = Some(self.now);
        self.command(index, &json!({"cmd": "sync", "force": true}));
    }

    /// Runs `picored maint on|off` for `node` on the node `by`.
    pub fn maint(&mut self, by: &str, node: &str, app: &str, on: bool) -> Said {
        let index = self.index(by);
        let to = if on { "on" } else { "off" };
        let about = if by == node { Value::Null } else { json!(node) };
        let entry = (node.to_string(), app.to_string(), by.to_string());
        match on {
            true => self.maint.insert(entry),
            false => self.maint.remove(&entry),
        };
        self.command(index, &json!({"cmd": "maint", "to": to, "app": app, "node": about}))
    }

    /// Runs `picored forget` on every running node.
    pub fn forget_everywhere(&mut self, whom: &str) {
        let known = self.node(whom).addresses.clone();
        self.forgotten.extend(known);
        for index in 0..self.nodes.len() {
            self.nodes[index].known.remove(whom);
            if self.nodes[index].is_awake() && self.nodes[index].name != whom {
                self.command(index, &json!({"cmd": "forget", "node": whom}));
            }
        }
    }

    pub fn command(&mut self, index: usize, request: &Value) -> Said {
        self.nodes[index].minute.reasons += 1;
        self.disturb();
        let client = self.say(index, &request.to_string());
        Said { index, life: self.nodes[index].life, client }
    }

    /// The answer to a command, once it came.
    pub fn reply_to(&mut self, said: Said) -> Option<Value> {
        if self.has_ended(said) { None } else { self.answer(said.index, said.client) }
    }

    /// Whether the process that got the command has ended.
    pub fn has_ended(&self, said: Said) -> bool {
        self.nodes[said.index].life != said.life || !self.nodes[said.index].is_running()
    }
}

/// A command that was sent.
#[derive(Clone, Copy, Debug)]
pub struct Said {
    pub index: usize,
    life: u32,
    client: u32,
}

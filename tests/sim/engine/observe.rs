//! Observes the cluster: each node's members, the DNS records, and the conditions that scenarios wait for.

use std::net::{IpAddr, SocketAddr};

use picored::membership::State;
use picored::safety::AllDown;
use picored::safety::ranking::publish_limit::PublishLimit;
use picored::tags::Name;
use picored::wire::serf;
use serde_json::Value;

use crate::engine::node::{Health, Node};
use crate::engine::world::World;

/// A member as one node shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    pub name: String,
    pub address: SocketAddr,
    /// The state as `members` prints it.
    pub state: &'static str,
    /// False if the member is known only from the state file.
    pub heard: bool,
    pub incarnation: u64,
    /// The total length of its tag names and values.
    pub tags_len: usize,
    /// Its tags offer to run a DNS handler.
    pub offers: bool,
}

fn is_offer((key, tag): (&str, &str)) -> bool {
    key.starts_with("dns") && !tag.starts_with("n:")
}

/// What the control socket answers to `members`, for [`World::check_answers`].
fn members_of(reply: &Value) -> Vec<(String, String, String, u64)> {
    let text = |member: &Value, key: &str| member[key].as_str().unwrap_or_default().to_string();
    let list = reply["members"].as_array().unwrap_or_else(|| panic!("no members in {reply}"));
    let member = |member: &Value| {
        let incarnation = member["incarnation"].as_u64().expect("a member has an incarnation");
        (text(member, "name"), text(member, "address"), text(member, "state"), incarnation)
    };
    list.iter().map(member).collect()
}

impl Seen {
    pub fn is(&self, states: &[&str]) -> bool {
        states.contains(&self.state)
    }
    /// Whether the quorum rule counts it as alive. Suspects count, but members known only from the state file do not.
    pub fn is_alive(&self) -> bool {
        self.heard && self.is(&["alive", "suspect"])
    }
}

impl World {
    /// A request to a running, unfrozen node's control socket; the answer may come later.
    pub fn say(&mut self, index: usize, request: &str) -> u32 {
        let now = self.now;
        let client = (self.sequence % u64::from(u32::MAX)) as u32;
        self.sequence += 1;
        self.note_order(index, request);
        let agent = self.nodes[index].agent.as_mut().expect("only a running node is asked");
        agent.handle_request(now, client, request.as_bytes());
        self.drain(index);
        client
    }

    /// The answer, once it is complete.
    pub fn answer(&mut self, index: usize, client: u32) -> Option<Value> {
        let replies = &mut self.nodes[index].replies;
        if !replies.get(&client)?.1 {
            return None;
        }
        let text = replies.remove(&client)?.0.concat();
        Some(serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error} in {text}")))
    }

    /// Like [`World::say`], for requests that are answered at once.
    pub fn ask(&mut self, index: usize, request: &str) -> Value {
        let client = self.say(index, request);
        let answer = self.answer(index, client);
        answer.unwrap_or_else(|| panic!("{} did not answer {request} at once", self.nodes[index].name))
    }

    /// What a running node knows of its members.
    pub fn view(&self, index: usize) -> Vec<Seen> {
        let node = &self.nodes[index];
        let agent = node.agent.as_ref().expect("only a running node is looked at");
        let members = agent.membership().members().map(|member| {
            let joined = || node.joined.get(&*member.name);
            Seen {
                name: member.name.to_string(),
                address: member.addr,
                state: member.state.as_str(),
                heard: *member.name == *node.name || joined().is_some_and(|at| *at >= node.started),
                incarnation: member.incarnation.into(),
                tags_len: serf::tags(&member.meta).map(|(name, value)| name.len() + value.len()).sum(),
                offers: member.tags().each(Name::Handler).any(is_offer),
            }
        });
        members.collect()
    }

    /// Checks that a node's replies match its internal state.
    pub fn check_answers(&mut self, index: usize) {
        let text = |seen: Seen| (seen.name, seen.address.to_string(), seen.state.into(), seen.incarnation);
        let known = |world: &Self| world.view(index).into_iter().map(text).collect::<Vec<_>>();
        let before = known(self);
        let answer = members_of(&self.ask(index, r#"{"cmd":"members"}"#));
        // The request itself can change the state, for example if the node notices that it is late.
        let is_known = answer == before || answer == known(self);
        assert!(
            is_known,
            "{}",
            self.blame(&format!("{} answers otherwise: {answer:?}", self.nodes[index].name))
        );
        let waiting = self.ask(index, r#"{"cmd":"status"}"#)["waiting"].is_string();
        let waits = self.nodes[index].agent.as_ref().is_some_and(|agent| agent.waits());
        assert_eq!(waiting, waits, "{}", self.blame(&format!("{} waits?", self.nodes[index].name)));
    }

    /// Returns how `who` sees `whom`, or `None` if `who` does not know it or is not running.
    pub fn sees(&mut self, who: &str, whom: &str) -> Option<Seen> {
        let index = self.index(who);
        if !self.nodes[index].is_running() || self.nodes[index].frozen {
            return None;
        }
        self.view(index).into_iter().find(|member| member.name == whom)
    }

    fn can_be_asked(&self) -> Vec<usize> {
        let awake = self.nodes.iter().filter(|node| node.is_running() && !node.frozen);
        awake.map(|node| node.index).collect()
    }

    /// Whether all other running nodes show `whom` in one of `states`.
    pub fn all_see(&mut self, whom: &str, states: &[&str]) -> bool {
        let others: Vec<usize> =
            self.can_be_asked().into_iter().filter(|&i| self.nodes[i].name != whom).collect();
        others.into_iter().all(|index| {
            let view = self.view(index);
            view.iter().any(|seen| seen.name == whom && states.contains(&seen.state))
        })
    }

    /// Every running node shows exactly the running ones as alive, each at its address.
    pub fn all_see_all(&mut self) -> bool {
        let running = self.nodes.iter().filter(|node| node.is_running());
        let mut expected: Vec<(&str, SocketAddr)> = running.map(|node| (&*node.name, node.addr)).collect();
        expected.sort_unstable();
        // Members are sorted by name, too.
        self.nodes.iter().filter(|node| !node.frozen).filter_map(|node| node.agent.as_ref()).all(|agent| {
            let alive = agent.membership().members().filter(|member| member.state == State::Alive);
            alive.map(|member| (&*member.name, member.addr)).eq(expected.iter().copied())
        })
    }

    /// Returns the records of `app` as node names, in node order. An address without a node is returned as it is.
    pub fn records(&self, app: &str) -> Vec<String> {
        self.names_of(self.outside.records(app))
    }

    fn names_of(&self, addrs: &[IpAddr]) -> Vec<String> {
        let is_of = |node: &crate::engine::node::Node, addr: &IpAddr| {
            node.publishes(*addr) || node.announced_ip() == *addr
        };
        let mut found: Vec<String> = Vec::new();
        for node in &self.nodes {
            if addrs.iter().any(|addr| is_of(node, addr)) {
                found.push(node.name.clone());
            }
        }
        for addr in addrs {
            if !self.nodes.iter().any(|node| is_of(node, addr)) {
                found.push(addr.to_string());
            }
        }
        found
    }

    /// Returns the nodes that should be published for `app`: picored runs, the app is up, and it is not in
    /// maintenance. A published server that still serves also counts if its picored is dead.
    pub fn good(&self, app: &str) -> Vec<String> {
        let published = self.records(app);
        let app_index = self.settings.apps.iter().position(|known| known == app).expect("the app is known");
        let is_good = |node: &&Node| {
            let is_up = node.health.get(app_index).is_none_or(|health| *health == Health::Up);
            let stays = || {
                let silent = node.life > 0 && node.powered && !node.has_left && self.settings.verify;
                silent && published.contains(&node.name)
            };
            is_up && !self.is_withdrawn(&node.name, app) && (node.is_running() || stays())
        };
        self.nodes.iter().filter(is_good).map(|node| node.name.clone()).collect()
    }

    /// Whether the records of all apps match the healthy nodes and the settings.
    pub fn records_are_right(&self) -> bool {
        self.settings.apps.iter().all(|app| self.record_is_right(app))
    }

    /// Whether each node's own table (`where: all`) holds the healthy nodes, provided that there are enough.
    pub fn own_records_are_right(&self) -> bool {
        let running = |by: &String| self.nodes.iter().any(|node| node.name == *by && node.is_running());
        self.outside.own.iter().filter(|((by, ..), _)| running(by)).all(|((_, _, app), addrs)| {
            let names = self.names_of(addrs);
            let good = self.good(app);
            let count = self.settings.backup.as_ref().map_or(usize::MAX, |it| it.publish_max).min(good.len());
            (names.len() == count && names.iter().all(|name| good.contains(name)))
                || good.len() < self.settings.needed(self.nodes.len())
        })
    }

    /// Accepts several results. A newcomer does not learn of deaths that its peers know only second-hand (see
    /// src/wire/README.md), so such a node counts for some runners only. A removed node's last tags may also be lost.
    fn record_is_right(&self, app: &str) -> bool {
        let knows = |by: &Node, whom: &Node| {
            by.agent.as_ref().is_none_or(|agent| agent.membership().member(&whom.name).is_some())
        };
        let is_known = |node: &Node| !node.gone_for_good || self.nodes.iter().all(|by| knows(by, node));
        let right_if = |heard| {
            self.record_is_right_if(app, heard, |_| true) || self.record_is_right_if(app, heard, is_known)
        };
        right_if(true) || right_if(false)
    }

    /// Checks one case. `heard` means that the last tags of removed nodes arrived.
    fn record_is_right_if(&self, app: &str, heard: bool, is_known: impl Fn(&Node) -> bool) -> bool {
        let (records, good) = (self.records(app), self.good(app));
        let is_forgotten = |node: &Node| {
            node.gone_for_good && node.addresses.iter().any(|addr| self.forgotten.contains(addr))
        };
        let counts = |node: &&Node| {
            let is_there = node.life > 0 && !node.has_left && !is_forgotten(node) && is_known(node);
            is_there && !((heard || !node.gone_for_good) && self.is_withdrawn(&node.name, app))
        };
        let known = self.nodes.iter().filter(counts).count();
        let are_the_first = |backup: &PublishLimit| {
            let place =
                |name: &String| backup.prefer.iter().position(|it| **it == **name).unwrap_or(usize::MAX);
            let mut first = good.clone();
            first.sort_by_key(|name| (place(name), !records.contains(name)));
            first.iter().take(backup.publish_max).all(|name| records.contains(name))
                && records.iter().filter(|name| self.names().contains(name)).count() <= backup.publish_max
        };
        if good.len() >= self.settings.needed(known) {
            let only_good = records.iter().all(|name| good.contains(name));
            return self
                .settings
                .backup
                .as_ref()
                .map_or(records == good, |it| only_good && are_the_first(it));
        }
        match &self.settings.all_down {
            AllDown::Best | AllDown::Keep | AllDown::All
                if self.settings.backup.as_ref().is_some_and(are_the_first) =>
            {
                true
            }
            // Nothing can be kept if nothing was published, or if no node remembers it.
            AllDown::Best | AllDown::Keep => {
                records.is_empty()
                    || good.iter().all(|name| records.contains(name))
                    || !self.nodes.iter().any(|node| node.is_running() && node.disk.knows_outside(app))
            }
            AllDown::All => self.nodes.iter().filter(counts).all(|node| records.contains(&node.name)),
            AllDown::Empty => records.is_empty(),
            AllDown::Fallback(list) => {
                let mut list: Vec<IpAddr> = list.clone();
                list.sort_unstable();
                self.outside.records(app) == list
            }
        }
    }

    /// How often anybody logged `event`.
    pub fn count(&self, event: &str) -> usize {
        self.nodes.iter().map(|node| node.count(event)).sum()
    }

    /// Counts the logged node failures. They are false alarms if no fault was injected.
    pub fn failures(&self) -> usize {
        self.count("node-failed")
    }

    /// Summarises the world for a failed test. `TRACE=1` adds all recorded log lines, and all writes to DNS.
    pub fn picture(&self) -> String {
        let mut lines = Vec::new();
        for node in &self.nodes {
            let process = match (node.is_running(), node.frozen, node.exited) {
                (_, _, Some(code)) => format!("exited {code}"),
                (_, true, _) => "frozen".to_string(),
                (true, ..) => "runs".to_string(),
                (false, ..) => "down".to_string(),
            };
            let runs = node.runs.len();
            let mut line =
                format!("  {} {} {process}, apps {:?}, runs {runs}", node.name, node.addr, node.health);
            if let Some(note) = node.notes.last() {
                line += &format!(", last said {} {} at {:?}", note.event, note.node, note.at);
            }
            lines.push(line);
            if lines.len() == 12 {
                break;
            }
        }
        for app in &self.settings.apps {
            lines.push(format!("  records of {app}: {:?}, good: {:?}", self.records(app), self.good(app)));
        }
        let is_traced = std::env::var_os("TRACE").is_some();
        if is_traced {
            for node in &self.nodes {
                let notes = node.notes.iter();
                lines.extend(
                    notes.map(|note| format!("  {} {:?} {} {}", node.name, note.at, note.event, note.node)),
                );
            }
        }
        for app in &self.settings.apps {
            let history = self.outside.history(app);
            let newest = &history[if is_traced { 0 } else { history.len().saturating_sub(5) }..];
            lines.extend(newest.iter().map(|write| format!("  {app}: {write}")));
        }
        for start in self.outside.starts.iter().rev().take(5) {
            lines.push(format!("  run at {:?} by {}: {:?}", start.at, start.by, start.told));
        }
        lines.join("\n")
    }

    /// Like [`World::picture`], with each node's members.
    pub fn full_picture(&mut self) -> String {
        let mut lines = vec![self.picture()];
        for index in self.can_be_asked() {
            let name = self.nodes[index].name.clone();
            let view = self.view(index);
            let odd = view.iter().filter(|seen| seen.state != "alive");
            let odd: Vec<String> = odd.map(|seen| format!("{} {}", seen.name, seen.state)).collect();
            lines.push(format!("  {name} knows {}, not alive: {odd:?}", view.len()));
            let notes = &self.nodes[index].notes;
            for note in &notes[notes.len().saturating_sub(6)..] {
                lines.push(format!("    at {:?}: {} {}", note.at, note.event, note.node));
            }
        }
        lines.join("\n")
    }
}

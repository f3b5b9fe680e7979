//! Simulates handler processes. They can outlive picored, and they need the network to update DNS.

use std::net::IpAddr;

use picored::check::attempt::Exit;
use picored::delivery::{Run, RunId, Signal};

use crate::engine::event_loop::{Entry, What};
use crate::engine::invariants;
use crate::engine::net::INTERNET;
use crate::engine::node::{Behaviour, Input, Running};
use crate::engine::outside::Write;
use crate::engine::told::Told;
use crate::engine::world::World;
use crate::promises::mailbox::{self, Mail};
use crate::promises::{self, no_harm};
use crate::{millis, secs};

impl World {
    pub fn start_run(&mut self, index: usize, id: RunId, run: &Run) {
        let told = Told::read(run);
        invariants::check_run(self, index, &told);
        no_harm::judge_start(self, &self.nodes[index], &told);
        let (now, life) = (self.now, self.nodes[index].life);
        let node = &mut self.nodes[index];
        let behaviour = match node.cannot_fork || node.failing == Some(&told.handler) {
            true => Behaviour::Fail(1),
            false if told.is_dry && node.dry_runs_hang => Behaviour::Hang,
            false => node.script.pop_front().unwrap_or(node.behaviour),
        };
        node.minute.reasons += 1;
        node.runs.insert(id, Running { told: told.clone(), behaviour, began: now });
        let name = node.name.clone();
        if told.is_dry {
            self.outside.dry_runs.push((now, name));
        } else if told.mode == "fence" {
            node.door.handle_run(now, run, behaviour);
        } else {
            self.outside.started(now, &name, &told);
        }
        let (from, to, code) = match behaviour {
            Behaviour::Succeed => (50, 1_500, 0),
            Behaviour::Slow => (2_000, 12_000, 0),
            Behaviour::Takes(time) => (time.as_millis() as u64, time.as_millis() as u64 + 10, 0),
            Behaviour::Fail(code) | Behaviour::FailAfter(code) => (50, 1_500, code),
            Behaviour::Hang | Behaviour::IgnoreTerm | Behaviour::IgnoreKill => return,
        };
        let at = now + millis(from) + self.rng.duration_below(millis(to - from));
        self.push(at, What::Exit { node: index, life, id, exit: Exit::Code(code) });
    }

    pub fn signal(&mut self, index: usize, id: RunId, signal: Signal) {
        let life = self.nodes[index].life;
        let Some(running) = self.nodes[index].runs.get(&id) else { return };
        let exit = match (signal, running.behaviour) {
            (Signal::Term, Behaviour::IgnoreTerm) | (_, Behaviour::IgnoreKill) => return,
            (Signal::Term, _) => Exit::Signal(15),
            (Signal::Kill, _) => Exit::Signal(9),
        };
        let at = self.now + millis(1) + self.rng.duration_below(millis(20));
        self.push(at, What::Exit { node: index, life, id, exit });
    }

    /// Ends a handler process, whether or not its parent still runs.
    pub fn child_ends(&mut self, index: usize, life: u32, id: RunId, exit: Exit) {
        let node = &mut self.nodes[index];
        if node.suspended {
            let what = What::Exit { node: index, life, id, exit };
            node.stalled.push(Entry { at: self.now, sequence: 0, what });
            return;
        }
        let has_parent = node.life == life && node.is_running();
        let running = match has_parent {
            true => node.runs.remove(&id),
            false => node.orphans.remove(&(life, id)),
        };
        let Some(running) = running else { return };
        let exit = self.do_its_work(index, &running, exit);
        if running.told.handler.starts_with("dns") {
            let count = self.nodes[index].failed_runs.map_or(1, |(count, _)| count + 1);
            self.nodes[index].failed_runs = (exit != Exit::Code(0)).then_some((count, self.now));
        }
        if has_parent {
            self.nodes[index].has_said_never |= matches!(exit, Exit::Code(77 | 78 | 126 | 127));
            self.deliver(index, Input::Exit { id, exit });
        }
    }

    /// Applies the run to DNS. The run fails if the network is cut.
    fn do_its_work(&mut self, index: usize, running: &Running, exit: Exit) -> Exit {
        let works = exit == Exit::Code(0)
            || matches!((running.behaviour, &exit), (Behaviour::FailAfter(_), Exit::Code(_)));
        let (told, name) = (&running.told, self.nodes[index].name.clone());
        let is_local = matches!(&*told.mode, "picored1" | "fence") || self.is_for_all(&told.handler);
        let no_uplink = self.nodes[index].no_uplink;
        let sends = is_local || !(no_uplink || self.net.is_cut(index, INTERNET));
        let hears = is_local || !(no_uplink || self.net.is_cut(INTERNET, index));
        if works && sends && !told.is_dry {
            match (&told.call, told.is_sync()) {
                (Some((addr, state)), _) => self.outside.call(&name, *addr, state),
                (None, true) if is_local => self.outside.write_own(&name, told),
                (None, true) => {
                    self.write_dns(index, running);
                }
                (None, false) if told.mode == "event" => {
                    mailbox::deliver(self, Mail { at: self.now, by: name, told: told.clone() });
                }
                (None, false) => {}
            }
        }
        match exit {
            Exit::Code(0) if !(sends && hears) => Exit::Code(1),
            exit => exit,
        }
    }

    fn write_dns(&mut self, index: usize, Running { told, began, .. }: &Running) {
        let mut addrs = told.addrs.clone();
        addrs.sort_unstable();
        let by = self.nodes[index].name.clone();
        let write = Write { at: self.now, began: *began, by, app: told.app.clone(), lc: told.lc, addrs };
        promises::judge_write(self, &write);

        let is_back =
            |addr: &IpAddr| self.nodes.iter().any(|node| node.is_running() && node.publishes(*addr));
        self.forgotten.retain(|addr| !(told.add.contains(addr) && is_back(addr)));
        self.outside.records.insert(write.app.clone(), write.addrs.clone());
        self.outside.writes.push(write);
    }

    fn is_for_all(&self, handler: &str) -> bool {
        let all = self.settings.all_handlers();
        let is_it = |config: &&picored::delivery::Config| *config.name == *handler;
        all.iter().find(is_it).is_some_and(|config| config.place == picored::delivery::Place::All)
    }

    /// Finishes the handlers that would have ended while the machine was suspended.
    pub fn resume_children(&mut self, index: usize) {
        for entry in std::mem::take(&mut self.nodes[index].stalled) {
            self.push(self.now, entry.what);
        }
    }

    /// How long nodes wait for an unfinished run of this handler: its `timeout` plus 10 s.
    pub fn patience(&self, handler: &str) -> std::time::Duration {
        let all = self.settings.all_handlers();
        let timeout = all.iter().find(|config| *config.name == *handler).map(|config| config.timeout);
        timeout.unwrap_or_default() + secs(10)
    }
}

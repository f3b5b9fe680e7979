//! The children of `tools/standby/`, step by step against the real daemons. The data is a set of numbered writes.

use std::collections::BTreeSet;

use picored::agent::StandbyJob;
use picored::control::Role;
use picored::control::children::look_up::Published;
use picored::control::copy::{CopyStep, Exported};
use picored::safety::ranking::position::Stage;
use picored::time::Instant;
use serde_json::Value;

use crate::engine::node::Input;
use crate::engine::world::World;
use crate::{millis, secs};

#[derive(Clone, Default)]
pub struct Data {
    pub writes: BTreeSet<u32>,
    /// The writes that copies have replaced here, as after a change of primary.
    pub saved: BTreeSet<u32>,
    /// The term of the last copy.
    pub term: u64,
    /// A number that counts up when the database is created anew.
    pub birth: u32,
    /// What the primary had at the last copy that it gave.
    pub served: Option<Served>,
    /// The birth of the source's database at the last copy.
    pub source_birth: u32,
    /// The writes on a volume that is not mounted. It has either the whole database, or only the uploads.
    pub unmounted: BTreeSet<u32>,
    pub lacks_uploads: bool,
    /// Set from a boot with older data or none, until the next copy or promotion.
    pub is_damaged: bool,
    /// Set if a standby has mounted other data than it has copied. Its next copy then saves that.
    is_replaced: bool,
    /// Set once a save has writes that the primary lacks.
    pub has_lost_writes: bool,
    /// When the last run of the `role_command` on this standby has ended, or will end.
    pub restarted_at: Option<Instant>,
}

#[derive(Clone, Copy)]
pub struct Served {
    term: u64,
    birth: u32,
    count: usize,
}

impl Data {
    /// Takes the database's volume away. The application then finds no database, and creates one.
    pub fn unmount_database(&mut self) {
        self.unmounted.append(&mut self.writes);
        self.birth += 1;
        self.is_damaged = true;
    }

    /// Takes the volume with the uploads away. Each fifth write is an upload.
    pub fn unmount_uploads(&mut self) {
        self.unmounted.extend(self.writes.iter().filter(|write| write.is_multiple_of(5)));
        self.writes.retain(|write| !write.is_multiple_of(5));
        self.lacks_uploads = true;
    }

    /// Mounts the volume again. The operator keeps what was written meanwhile.
    pub fn mount(&mut self) {
        self.is_replaced |= !self.unmounted.is_empty() && !self.is_original();
        self.writes.append(&mut self.unmounted);
        self.lacks_uploads = false;
    }

    /// The term of the last copy that it has made or given.
    pub fn newest_term(&self) -> u64 {
        self.served.map_or(self.term, |served| served.term.max(self.term))
    }

    /// Whether it is a primary's data, and no copy.
    pub fn is_original(&self) -> bool {
        self.served.is_some_and(|served| served.term > self.term)
    }

    /// Whether the database was created anew in this term, and has less than half of the writes that it last gave a standby.
    pub fn is_lost(&self, term: u64) -> bool {
        let is_recreated = |served: &Served| served.term == term && served.birth != self.birth;
        self.served.filter(is_recreated).is_some_and(|served| served.count > 2 * self.writes.len())
    }

    fn note_served(&mut self, term: u64) {
        self.is_damaged &= self.is_lost(term);
        self.served = Some(Served { term, birth: self.birth, count: self.writes.len() });
    }
}

/// The result of a step of a child. The error says why the step could not be taken.
pub type StepResult<T> = Result<T, String>;

impl World {
    /// Starts a child. A copy or an inspection takes many steps, so it is only marked as due for [`World::run_due_copies`].
    pub fn start_standby_job(&mut self, index: usize, job: StandbyJob) {
        match job {
            StandbyJob::Copy => self.nodes[index].is_copy_due = true,
            StandbyJob::Inspect => self.nodes[index].is_inspection_due = true,
            StandbyJob::Restart => {
                let millis = 500 + self.rng.below(20_000) as u64;
                self.nodes[index].data.restarted_at = Some(self.now + crate::millis(millis));
                self.later(index, millis, millis + 1, Input::Standby(job, String::new()));
            }
            StandbyJob::LookUp => {
                let servers = if self.hides_dns { Vec::new() } else { self.records("web") };
                let published =
                    Published { app: "web", servers: servers.iter().map(|name| &**name).collect() };
                let line = published.to_line();
                self.later(index, 20, 200, Input::Standby(job, line));
            }
        }
    }

    pub fn run_due_copies(&mut self) {
        for index in 0..self.nodes.len() {
            if std::mem::take(&mut self.nodes[index].is_inspection_due) && self.nodes[index].is_awake() {
                let _ = self.inspect(index);
                self.later(index, 1, 2, Input::Standby(StandbyJob::Inspect, String::new()));
            }
            if std::mem::take(&mut self.nodes[index].is_copy_due) && self.nodes[index].is_awake() {
                let _ = self.follow_primary(index);
                self.later(index, 1, 2, Input::Standby(StandbyJob::Copy, String::new()));
            }
        }
    }

    pub fn role(&mut self, index: usize) -> StepResult<Role> {
        let reply = self.step_on(index, CopyStep::Ask)?;
        Ok(serde_json::from_value(reply).expect("a role"))
    }

    /// Tells the daemon whether its data is lost, and returns that.
    fn inspect(&mut self, index: usize) -> StepResult<bool> {
        let term = self.role(index)?.term;
        let is_lost = self.nodes[index].data.is_lost(term);
        self.step_on(index, if is_lost { CopyStep::Emptied } else { CopyStep::Intact }).map(|_| is_lost)
    }

    fn follow_primary(&mut self, index: usize) -> StepResult<()> {
        let role = self.role(index)?;
        match role.primary.as_deref().map(|name| self.index(name)) {
            Some(primary) if primary == index => Ok(()),
            _ if role.is_called => self.promote(index, false),
            Some(primary) => self
                .fetch(index, primary)
                .inspect_err(|why| drop(self.step_on(index, CopyStep::Fail { why }))),
            None => Ok(()),
        }
    }

    fn fetch(&mut self, index: usize, primary: usize) -> StepResult<()> {
        let role = self.role(index)?;
        let name = self.nodes[index].name.clone();
        self.reach_by_ssh(index, primary)?;

        let Data { writes: mut dump, birth, lacks_uploads, .. } = self.nodes[primary].data.clone();
        let was_lost = self.inspect(primary)?;
        let reply =
            self.step_on(primary, CopyStep::Export { standby: &name, term: role.term, serial: role.serial })?;
        let message = reply["message"].as_str().expect("a message");
        let Exported { term, serial } = Exported::from_message(message).ok_or("not saved")?;

        self.nodes[primary].data.note_served(term);
        if was_lost {
            self.inspect(primary)?;
        }

        let data = &self.nodes[index].data;
        let (is_change_of_direction, is_recreated) =
            (data.term != term || data.is_replaced, data.source_birth != birth);
        let is_held = lacks_uploads && !is_change_of_direction;
        if is_held {
            dump.extend(data.writes.iter().filter(|write| write.is_multiple_of(5)));
        }

        if dump != self.nodes[index].data.writes || term != role.term {
            self.step_on(index, CopyStep::Begin { term, serial })?;
            let replaced = &self.nodes[index].data.writes - &dump;
            assert!(
                is_change_of_direction || (is_recreated && !was_lost) || replaced.is_empty(),
                "{}",
                self.blame(&format!("older data replaces the writes {replaced:?} on {name}"))
            );

            let data = &mut self.nodes[index].data;
            data.has_lost_writes |= !replaced.is_empty();
            data.saved.extend(replaced);
            data.is_replaced = false;
            (data.writes, data.term, data.source_birth) = (dump, term, birth);
        }

        self.nodes[index].data.is_damaged = false;
        let place = if self.nodes[index].data.has_lost_writes { Some("read LOST-WRITES.txt") } else { None };
        self.step_on(index, CopyStep::LostWrites { place })?;
        if is_held {
            self.step_on(index, CopyStep::Lacks { age_secs: 0, lack: "the volume is missing" })?;
        } else {
            self.step_on(index, CopyStep::Done { age_secs: 0, fault: None })?;
        }
        Ok(())
    }

    /// `picored promote`.
    pub fn promote(&mut self, index: usize, is_forced: bool) -> StepResult<()> {
        let role = self.role(index)?;
        let primary = role.primary.as_deref().map(|name| self.index(name));
        if !role.has_settled || (primary == Some(index) && role.stage == Stage::Ready) {
            return Err("there is nothing to do".into());
        }

        let is_planned =
            primary.is_some_and(|primary| primary != index && self.take_over(index, primary).is_ok());
        let has_data = primary != Some(index) && role.stage != Stage::NoData;
        if !is_planned && !is_forced && (!has_data || role.has_writes || role.is_stale) {
            return Err("it needs --force".into());
        }

        self.has_promoted_blindly |= !is_planned;
        self.step_on(index, CopyStep::Promote)?;
        let term = self.role(index)?.term;
        self.nodes[index].data.note_served(term);
        Ok(())
    }

    /// Makes the copies of a planned promotion, and has the primary resign.
    fn take_over(&mut self, index: usize, primary: usize) -> StepResult<()> {
        self.fetch(index, primary)?;
        if self.nodes[primary].data.lacks_uploads {
            return Err("it would lack something".into());
        }
        self.step_on(index, CopyStep::Freeze)?;
        let result = self.copy_last(index, primary);
        self.step_on(index, CopyStep::Thaw).and(result)
    }

    /// Waits until the primary refuses writes, makes the last copy, and asserts that no write is lost.
    fn copy_last(&mut self, index: usize, primary: usize) -> StepResult<()> {
        for _ in 0..10 {
            self.visit_for(secs(1));
            let role = self.role(primary)?;
            if role.stage != Stage::Frozen || !self.nodes[primary].marks.is_read_only {
                continue;
            }

            self.fetch(index, primary)?;
            // A slow load outlasts the lease if the link fails meanwhile.
            let load = secs([1, 1, 1, 30][self.rng.below(4)]);
            self.visit_for(load);
            self.step_on(primary, CopyStep::Resign { freeze: role.freezes })?;

            self.visit_for(secs(1));
            let lost = &self.nodes[primary].data.writes - &self.nodes[index].data.writes;
            assert!(
                lost.is_empty(),
                "{}",
                self.blame(&format!("a planned promotion loses the writes {lost:?}"))
            );
            return Ok(());
        }
        Err("the primary has not stopped its writes".into())
    }

    fn reach_by_ssh(&self, from: usize, to: usize) -> StepResult<()> {
        let is_cut = self.net.is_cut(from, to) || self.net.is_cut(to, from);
        if is_cut || self.nodes[from].copy_fails { Err("no SSH login".into()) } else { Ok(()) }
    }

    /// Sends a step to a node's daemon, and returns the reply.
    fn step_on(&mut self, index: usize, step: CopyStep<'_>) -> StepResult<Value> {
        if !self.nodes[index].is_awake() {
            return Err("no daemon answers".into());
        }
        self.nodes[index].minute.reasons += 1;
        let client = self.say(index, &step.to_request("web").to_line());
        self.run_for(millis(5));

        let reply = self.answer(index, client).ok_or("no reply")?;
        reply["error"].as_str().map_or(Ok(reply.clone()), |error| Err(error.into()))
    }
}

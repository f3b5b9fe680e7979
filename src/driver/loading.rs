//! Reads the configuration and writes the key file through children, so that the loop never waits for a disk.

use core::time::Duration;
use std::collections::VecDeque;

use super::children::{Job, Purpose};
use super::disk::Disk;
use super::{Driver, Slot, files, log};
use crate::agent::ClientId;
use crate::check::attempt::Exit;
use crate::delivery::Signal;
use crate::membership::QueryId;
use crate::time::Instant;
use crate::wire::crypt::KeyRing;

/// After this time the disk counts as hung. It must be shorter than the command line's timeout.
const DISK_MAX: Duration = Duration::from_secs(7);

/// Why the configuration is read.
pub enum ReadRequest {
    /// `picored reload`, or HUP.
    Reload(Option<ClientId>),
    /// The server's address has changed. The daemon restarts only if the file is valid.
    Restart,
}

#[derive(Default)]
pub struct Loading {
    /// Requests that the running child will answer.
    asked: Vec<ReadRequest>,
    /// Later requests. They need a new child, because the running one may have read an older file.
    next: Vec<ReadRequest>,
    /// Pending writes of the key file, which run one at a time.
    keys: VecDeque<KeysToWrite>,
}

/// A pending write of the key file.
pub struct KeysToWrite {
    pub id: QueryId,
    pub path: Box<str>,
    pub keys: KeyRing,
    /// What the file held when it was last read or written.
    pub known: KeyRing,
}

impl Driver {
    /// The request is answered when the file has been read or the disk has timed out.
    pub(super) fn read_config(&mut self, now: Instant, request: ReadRequest) {
        match self.slots.find(is_reader) {
            Some(_) if self.loading.asked.is_empty() => self.answer_read(now, request, Err(hangs(DISK_MAX))),
            Some(_) => self.loading.next.push(request),
            None => self.start_reader(now, vec![request]),
        }
    }

    fn start_reader(&mut self, now: Instant, requests: Vec<ReadRequest>) {
        let purpose = Purpose::Read { until: Some(now + DISK_MAX) };
        let job = Job::read(&self.reader.path, &log::opened().unwrap_or_default());
        let started = self
            .start_child(job, purpose)
            .map_err(|error| format!("no process can be started to read the configuration: {error}"));
        self.loading.asked = requests;
        if let Err(why) = started {
            self.answer_reads(now, &Err(why));
        }
    }

    pub(super) fn config_read(&mut self, now: Instant, exit: &Exit, output: &[u8]) {
        let notes = match exit {
            Exit::Code(0) => Ok(output.to_vec()),
            exit => Err(format!("the process that reads it ended too early ({exit:?})")),
        };
        self.answer_reads(now, &notes);
        let next = core::mem::take(&mut self.loading.next);
        if !next.is_empty() {
            self.start_reader(now, next);
        }
    }

    fn answer_reads(&mut self, now: Instant, notes: &Result<Vec<u8>, String>) {
        for request in core::mem::take(&mut self.loading.asked) {
            self.answer_read(now, request, notes.clone());
        }
        self.drain(now);
    }

    fn answer_read(&mut self, now: Instant, request: ReadRequest, notes: Result<Vec<u8>, String>) {
        let disk = notes.map(|notes| Disk::Replay(notes, 0));
        match request {
            ReadRequest::Reload(client) => {
                let words = self.agent.maintenance_tags();
                let follows = |why| format!("{why}; nothing was changed");
                let result = disk.map_err(follows).and_then(|disk| (self.reader.reload)(disk, &words));
                self.agent.handle_reload(now, client, result);
                self.notify.ready(&self.ready_text());
            }
            ReadRequest::Restart => {
                let result = disk.and_then(|mut disk| {
                    let loaded = files::load_from(&self.reader.path, &mut disk);
                    loaded.map(drop).map_err(|failure| failure.text(""))
                });
                self.restart_for_address(now, result);
            }
        }
    }

    pub(super) fn write_keys(&mut self, now: Instant, keys: KeysToWrite) {
        self.loading.keys.push_back(keys);
        self.write_next_keys(now);
    }

    fn write_next_keys(&mut self, now: Instant) {
        let writer = self.slots.iter().find_map(|(_, slot)| match slot {
            Slot::Child(child) => match &child.purpose {
                Purpose::Keys { until, .. } => Some(until.is_none()),
                _ => None,
            },
            _ => None,
        });
        if writer == Some(false) {
            return;
        }
        while let Some(next) = self.loading.keys.pop_front() {
            let purpose = Purpose::Keys { id: next.id, keys: next.keys.clone(), until: Some(now + DISK_MAX) };
            let started = match writer {
                Some(_) => Err(hangs(DISK_MAX)),
                None => self
                    .start_child(Job::keys(&next.path, &next.keys, &next.known), purpose)
                    .map_err(|error| format!("no process can be started to write them: {error}")),
            };
            match started {
                Ok(()) => return,
                Err(why) => self.agent.handle_keys_written(now, next.id, next.keys, Err(why)),
            }
        }
    }

    pub(super) fn keys_written(
        &mut self,
        now: Instant,
        id: QueryId,
        keys: KeyRing,
        result: Result<Option<String>, String>,
    ) {
        if result.is_ok() {
            self.loading.keys.iter_mut().for_each(|next| next.known.clone_from(&keys));
        }
        self.agent.handle_keys_written(now, id, keys, result);
        self.write_next_keys(now);
    }

    /// Kills a child whose file I/O has timed out, and fails its requests. A hung disk can keep the child alive.
    /// Further requests then fail at once until it has exited.
    pub(super) fn disk_timeout(&mut self, now: Instant, index: usize) {
        let Some(Slot::Child(child)) = self.slots.get_mut(index) else { return };
        child.signal(Signal::Kill);
        match &mut child.purpose {
            Purpose::Read { until } => {
                *until = None;
                self.loading.asked.append(&mut self.loading.next);
                self.answer_reads(now, &Err(hangs(DISK_MAX)));
            }
            Purpose::Secrets { handler, until } => {
                *until = None;
                let handler = handler.clone();
                self.secrets_timeout(now, &handler);
                self.drain(now);
            }
            Purpose::Keys { id, keys, until } => {
                *until = None;
                let (id, keys) = (*id, keys.clone());
                self.keys_written(now, id, keys, Err(hangs(DISK_MAX)));
                self.drain(now);
            }
            _ => {}
        }
    }
}

fn is_reader(slot: &Slot) -> bool {
    matches!(slot, Slot::Child(child) if matches!(child.purpose, Purpose::Read { .. }))
}

pub fn hangs(since: Duration) -> String {
    format!("the disk has not responded for {} s", since.as_secs())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use super::*;
    use crate::driver::streams::tests::driver;

    /// `yes` stands in for a reader that hangs, and `true` for one that succeeds.
    #[test]
    fn a_reload_times_out_on_a_hung_disk_and_never_uses_an_earlier_read() {
        let (mut driver, now) = (driver(), Instant::ZERO);
        let reloads = Rc::new(Cell::new(0));
        let count = Rc::clone(&reloads);
        driver.reader.reload = Box::new(move |_, _| {
            count.set(count.get() + 1);
            Err("as it was".into())
        });
        driver.trampoline = "/usr/bin/yes".into();
        for _ in 0..3 {
            driver.read_config(now, ReadRequest::Reload(None));
        }
        assert_eq!((driver.loading.asked.len(), driver.loading.next.len()), (1, 2));
        driver.handle_timeouts(now + DISK_MAX);
        assert_eq!((driver.loading.asked.len(), driver.loading.next.len(), reloads.get()), (0, 0, 0));
        // While the killed reader exists, requests fail at once.
        driver.read_config(now + DISK_MAX, ReadRequest::Reload(None));
        assert!(driver.loading.asked.is_empty() && driver.loading.next.is_empty());
        let until = |driver: &mut Driver, done: &dyn Fn(&Driver) -> bool| {
            let start = std::time::Instant::now();
            while !done(driver) {
                driver.reap(now + DISK_MAX);
                assert!(start.elapsed() < Duration::from_secs(60), "children end");
                std::thread::yield_now();
            }
        };
        until(&mut driver, &|driver| driver.slots.find(is_reader).is_none());
        driver.slots.release_closed();
        // A later request gets a read of its own.
        driver.trampoline = "/usr/bin/true".into();
        driver.read_config(now + DISK_MAX, ReadRequest::Reload(None));
        driver.read_config(now + DISK_MAX, ReadRequest::Reload(None));
        assert_eq!((driver.loading.asked.len(), driver.loading.next.len()), (1, 1));
        until(&mut driver, &|_| reloads.get() == 2);
    }
}

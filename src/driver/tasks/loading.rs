//! Reads the configuration and writes the key file through children, so that the loop never waits for a disk.

use std::collections::VecDeque;

use super::disk_jobs::DiskResult;
use crate::agent::ClientId;
use crate::agent::reload::Reload;
use crate::driver::children::{ChildCommand, DiskJob, stored};
use crate::driver::disk::whole_output;
use crate::driver::parsers::NewConfig;
use crate::driver::{Driver, log};
use crate::membership::QueryId;
use crate::time::Instant;
use crate::wire::crypt::KeyRing;

/// Why the configuration is read.
pub enum ReadRequest {
    /// `picored reload`, or HUP.
    Reload(Option<ClientId>),
    /// The server's address has changed. The daemon restarts only if the file is valid.
    Restart,
}

/// The pending reads of the configuration and writes of the key file.
#[derive(Default)]
pub struct Loading {
    /// The requests to read the configuration that the running child will answer.
    asked: Vec<ReadRequest>,
    /// The requests that came after that child had started. They need a new child, because the file may have been
    /// edited since.
    next: Vec<ReadRequest>,
    /// The pending writes of the key file, oldest first. If a child is writing the file, it works on the first entry.
    keys: VecDeque<KeysToWrite>,
}

/// A pending write of the key file.
struct KeysToWrite {
    /// The Serf query that has asked for the change, and is answered after the write.
    id: QueryId,
    path: Box<str>,
    keys: KeyRing,
    /// What the file held when it was last read or written.
    known: KeyRing,
}

impl Driver {
    /// Has a child read the configuration. The request is answered when the file has been read or the disk has timed
    /// out.
    pub fn read_config(&mut self, now: Instant, request: ReadRequest) {
        self.loading.next.push(request);
        self.start_reader(now);
    }

    /// Starts a child for the waiting requests, unless one is already reading the configuration.
    fn start_reader(&mut self, now: Instant) {
        if self.loading.next.is_empty() || self.is_busy(&DiskJob::ReadConfig) {
            return;
        }
        self.loading.asked = core::mem::take(&mut self.loading.next);
        let open_log = log::opened().unwrap_or_default();
        let job = ChildCommand::read(&self.reader.path, &open_log, &self.trampoline, &self.build);
        if let Err(why) = self.start_disk_job(now, DiskJob::ReadConfig, job) {
            self.config_read(now, Err(why));
        }
    }

    /// Answers the requests that have waited for this child, and starts another for the requests that came meanwhile.
    pub fn config_read(&mut self, now: Instant, result: DiskResult<'_>) {
        let output = whole_output(result);
        for request in core::mem::take(&mut self.loading.asked) {
            self.answer_read(now, request, output.clone());
        }
        self.perform_actions(now);
        self.start_reader(now);
    }

    fn answer_read(&mut self, now: Instant, request: ReadRequest, output: Result<&[u8], String>) {
        match request {
            ReadRequest::Reload(client) => {
                let with_consequence = |why| format!("{why}; nothing was changed");
                let result = output.map_err(with_consequence).and_then(|output| self.changes_in(output));
                self.agent.handle_reload(now, client, result);
                // Tell systemd that the reload is over.
                self.notify.ready(&self.ready_text());
            }
            ReadRequest::Restart => {
                let result = output.and_then(|output| {
                    let loaded = NewConfig::unpack(&self.reader.path, output);
                    loaded.map(drop).map_err(|failure| failure.text(""))
                });
                self.restart_for_address(now, result);
            }
        }
    }

    /// Applies the configuration in a child's output, and returns the changes for the agent. It checks everything
    /// first, so that a failed reload changes nothing.
    fn changes_in(&mut self, output: &[u8]) -> Result<Box<Reload>, String> {
        let path = &self.reader.path;
        let loaded = NewConfig::unpack(path, output);
        let NewConfig { config, log_problem } =
            loaded.map_err(|failure| failure.text(", nothing was changed"))?;
        if let Some(why) = log_problem {
            return Err(format!("{}: log.file: {why}; nothing was changed", path.display()));
        }

        Ok((self.reader.reload)(config, &self.agent))
    }

    /// Queues a write of `keys` to the key file. It will fail if the file no longer holds `known`, because the operator
    /// has edited it.
    pub fn write_keys(&mut self, now: Instant, id: QueryId, path: Box<str>, keys: KeyRing, known: KeyRing) {
        self.loading.keys.push_back(KeysToWrite { id, path, keys, known });
        self.write_next_keys(now);
    }

    fn write_next_keys(&mut self, now: Instant) {
        if self.is_busy(&DiskJob::WriteKeys) {
            return;
        }
        let Some(next) = self.loading.keys.front() else { return };
        let job = ChildCommand::keys(&next.path, &next.keys, &next.known);
        if let Err(why) = self.start_disk_job(now, DiskJob::WriteKeys, job) {
            self.keys_written(now, Err(why));
        }
    }

    /// Reports the result of the oldest write to the agent, and starts the next.
    pub fn keys_written(&mut self, now: Instant, result: DiskResult<'_>) {
        let Some(KeysToWrite { id, keys, .. }) = self.loading.keys.pop_front() else { return };
        let result = result.and_then(|(exit, output)| stored(exit, output));
        if result.is_ok() {
            // The file now holds these keys. Tell the queued writes, which would otherwise take the new content for an
            // operator's edit.
            for next in &mut self.loading.keys {
                next.known.clone_from(&keys);
            }
        }
        self.agent.handle_keys_written(now, id, keys, result);
        self.write_next_keys(now);
    }
}

//! Simulates the state file and disk failures.

use std::collections::VecDeque;

use picored::agent::state::Saved;
use picored::history::archive::History;
use serde::{Deserialize, Serialize};

/// How many old state files are kept as backups.
const OLDER_MAX: usize = 8;

/// What a restarted process finds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Memory {
    /// The state file as it was written last.
    #[default]
    Kept,
    /// Nothing: a reinstalled machine.
    Lost,
    /// An older one: a restored backup.
    Older,
    /// Half of the last one, and the one before it.
    Damaged,
}

#[derive(Default)]
pub struct Disk {
    current: Option<String>,
    /// Kept as `.previous`.
    previous: Option<String>,
    older: VecDeque<String>,
    /// Full, or mounted read-only.
    pub broken: bool,
    /// The disk was broken at some time.
    pub failed: bool,
    /// The last write has failed.
    pub is_stale: bool,
    pub writes: u64,
    pub history: History,
    pub history_writes: u64,
}

impl Disk {
    pub fn write(&mut self, text: String) -> Result<(), String> {
        self.is_stale = self.broken;
        if self.broken {
            self.failed = true;
            return Err("no space left on device".to_string());
        }
        self.writes += 1;
        self.previous = self.current.replace(text.clone());
        self.older.push_back(text);
        if self.older.len() > OLDER_MAX {
            self.older.pop_front();
        }
        Ok(())
    }

    /// Makes `text` the file that [`Memory::Older`] finds.
    pub fn keep_only(&mut self, text: &str) {
        self.older = [text.to_owned()].into();
    }

    /// Reads the state file as the driver does at startup.
    pub fn read(&mut self, memory: Memory) -> Option<Saved> {
        match memory {
            Memory::Kept => {}
            Memory::Lost => (self.current, self.previous, self.history) = Default::default(),
            Memory::Older => self.current = self.older.front().cloned(),
            Memory::Damaged => {
                self.current = self.current.take().map(|text| text[..text.len() / 2].to_string());
            }
        }
        if let Some(saved) = self.current.as_deref().and_then(|text| Saved::parse(text).ok()) {
            return Some(saved);
        }
        self.current = self.previous.clone();
        let saved = Saved::parse(self.previous.as_deref()?);
        Some(saved.expect("what was written whole can be read"))
    }

    /// Whether the state file holds the published set of `app`. Handlers that keep a table per node do not count.
    pub fn knows_outside(&self, app: &str) -> bool {
        self.knows_write(app, 0)
    }

    /// Like [`Disk::knows_outside`], but the set must come from run `lc` or a later one.
    pub fn knows_write(&self, app: &str, lc: u32) -> bool {
        let saved = self.text().and_then(|text| serde_json::from_str::<serde_json::Value>(text).ok());
        let handlers = saved.as_ref().and_then(|saved| saved["delivery"]["handlers"].as_array());
        let common = handlers
            .into_iter()
            .flatten()
            .filter(|handler| handler["name"].as_str().is_some_and(|name| name.starts_with("dns")));
        let jobs = common.filter_map(|handler| handler["jobs"].as_array()).flatten();
        let is_it = |job: &&serde_json::Value| {
            let record = &job["record"];
            record["published"].is_array()
                && record["generation"].as_u64().is_some_and(|told| told >= lc.into())
        };
        jobs.filter(|job| job["app"] == app).any(|job| is_it(&job))
    }

    pub fn text(&self) -> Option<&str> {
        self.current.as_deref()
    }
}
